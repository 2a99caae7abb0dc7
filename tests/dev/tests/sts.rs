//! Issuing of temporary credentials: which callers get a session, with which rights, and for how long.

mod chains;
mod issuer;
mod own_sessions;
mod provider_keys;
mod remotes;
mod roles;
mod web_identity;

use cairn_dev_tests::caller::{Caller, query_request};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::policy::{allow, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};

const ACCOUNT: &str = "arn:aws:iam::000000000000";

/// Server with the object `data/file`.
struct Fixture {
    server: Server,
    root: Caller,
    _scratch: Scratch,
}

impl Fixture {
    fn start(settings: &[(&str, &str)]) -> Self {
        let scratch = Scratch::new("sts");
        let options = Options::new(&scratch, scratch.disks(1));
        let options = settings
            .iter()
            .fold(options, |options, (name, value)| options.env(name, value));
        let server = Server::start(&options);
        let root = server.root();
        root.send(Request::new("PUT", "/data")).ok();
        root.send(Request::new("PUT", "/data/file")).ok();
        Self {
            server,
            root,
            _scratch: scratch,
        }
    }

    /// Creates a user who may perform `actions`, separated by spaces, on everything.
    fn user(&self, name: &str, actions: &str) -> Caller {
        let user = self.root.create_user(name);
        let statements: Vec<_> = actions
            .split(' ')
            .map(|action| statement("Allow", action, "*"))
            .collect();
        self.root.put_policy("User", name, &document(&statements));
        user
    }

    /// Creates a role with all rights in S3, and returns its ARN.
    fn role(&self, name: &str, trust: &str) -> String {
        let parameters = [
            ("RoleName", name),
            ("AssumeRolePolicyDocument", trust),
            ("MaxSessionDuration", "7200"),
        ];
        let arn = self.root.iam("CreateRole", &parameters).field("Arn");
        self.root.put_policy("Role", name, &allow("s3:*", "*"));
        arn
    }

    /// Registers a provider with the client id `app`, and returns its ARN.
    fn register(&self, url: &str) -> String {
        let parameters = [("Url", url), ("ClientIDList.member.1", "app")];
        self.root
            .iam("CreateOpenIDConnectProvider", &parameters)
            .field("OpenIDConnectProviderArn")
    }

    fn login(&self, role: &str, token: &str) -> Response {
        let parameters = [
            ("RoleArn", role),
            ("RoleSessionName", "web"),
            ("WebIdentityToken", token),
        ];
        self.root.send_as_is(query_request(
            "sts",
            "AssumeRoleWithWebIdentity",
            &parameters,
        ))
    }
}

/// Returns a trust policy for a principal or a provider. `condition` may be empty.
fn trust(principal: &str, action: &str, condition: &str) -> String {
    let kind = if principal.contains(":oidc-provider/") {
        "Federated"
    } else {
        "AWS"
    };
    let statement =
        format!("'Effect':'Allow','Principal':{{'{kind}':'{principal}'}},'Action':'{action}'");
    match condition {
        "" => document(&[statement]),
        _ => document(&[format!("{statement},'Condition':{{{condition}}}")]),
    }
}

fn assume(caller: &Caller, role: &str, further: &[(&str, &str)]) -> Response {
    let parameters = [("RoleArn", role), ("RoleSessionName", "session")];
    caller.sts("AssumeRole", &[&parameters, further].concat())
}

fn tag<'a>(key: &'a str, value: &'a str) -> [(&'a str, &'a str); 2] {
    [("Tags.member.1.Key", key), ("Tags.member.1.Value", value)]
}

/// Returns the status of reading and of writing `data/file`: 403 without the right, 400 for an ended session.
fn access(caller: &Caller) -> [u16; 2] {
    ["GET", "PUT"].map(|method| caller.send(Request::new(method, "/data/file")).status)
}

/// Returns the rounded lifetime of new credentials.
#[track_caller]
fn minutes(issued: &Response) -> i64 {
    let end: jiff::Timestamp = issued.field("Expiration").parse().unwrap();
    (end.as_second() - jiff::Timestamp::now().as_second() + 30) / 60
}

#[track_caller]
fn assert_denied(response: &Response) {
    response.assert_error(403, "AccessDenied");
}
