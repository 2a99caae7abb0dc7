//! Access control among several users, and the settings that affect it.

mod condition_keys;
mod etag_conditions;
mod grants;
mod policy_documents;

use std::fmt::Write;
use std::fs;

use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::xml;

/// Server with the users `ann`, `ben` and `cleo`. Ann owns `bucket` with the object `key`. Cleo belongs to the
/// tenant `research`.
struct TeamServer {
    server: Server,
    _scratch: Scratch,
}

impl TeamServer {
    fn start(environment: &[(&str, &str)]) -> Self {
        let scratch = Scratch::new("access");
        let mut users = String::new();
        for id in ["ann", "ben", "cleo"] {
            writeln!(users, "[[user]]\nid = '{id}'").unwrap();
            writeln!(users, "access_key = '{id}key'\nsecret_key = '{id}-secret'").unwrap();
        }
        let file = scratch.path().join("users.toml");
        fs::write(&file, users + "tenant = 'research'\n").unwrap();
        let mut options =
            Options::new(&scratch, scratch.disks(1)).args(&["--provision", file.to_str().unwrap()]);
        for (name, value) in environment {
            options = options.env(name, value);
        }
        let team = Self {
            server: Server::start(&options),
            _scratch: scratch,
        };
        let create =
            Request::new("PUT", "/bucket").header("x-amz-bucket-object-lock-enabled", "true");
        for request in [create, object("PUT")] {
            let response = team.send("ann", request);
            assert_eq!(response.status, 200, "{}", response.text());
        }
        team
    }

    /// Sends a request as a user, as `root` or as `anonymous`.
    fn send(&self, caller: &str, request: Request) -> Response {
        let address = self.server.options().s3;
        let mut signer = self.server.signer();
        if caller != "root" {
            signer.access_key = format!("{caller}key");
            signer.secret_key = format!("{caller}-secret");
        }
        let request = if caller == "anonymous" {
            let len = request.body.len().to_string();
            request
                .host(&address.to_string())
                .header("content-length", len)
        } else {
            request.signed(&signer, &address.to_string())
        };
        Connection::connect(address).exchange(&request)
    }

    /// Returns the callers who may read the object.
    fn readers(&self) -> Vec<&'static str> {
        let mut callers = vec!["ann", "ben", "cleo", "anonymous"];
        callers.retain(|caller| self.send(caller, object("GET")).status == 200);
        callers
    }

    #[track_caller]
    fn set_policy(&self, statements: &[&str]) {
        let response = self.send("ann", put_policy(statements));
        assert_eq!(response.status, 204, "{}", response.text());
    }
}

const ALLOW_ALL: &str = "'Effect': 'Allow', 'Principal': '*'";

/// Returns a policy statement that allows all actions to all principals if a condition holds.
fn allow_if(operator: &str, key: &str, value: &str) -> String {
    format!("{ALLOW_ALL}, 'Condition': {{'{operator}': {{'{key}': '{value}'}}}}")
}

fn object(method: &'static str) -> Request {
    Request::key(method, "bucket", "key")
}

fn setting(method: &'static str, name: &str) -> Request {
    Request::new(method, "/bucket").query(name, "")
}

/// Creates a `PutBucketPolicy` request. Each statement, written with single quotes, applies to all actions on
/// the bucket and its objects.
fn put_policy(statements: &[&str]) -> Request {
    let scope = "'Action': 's3:*', 'Resource': ['arn:aws:s3:::bucket', 'arn:aws:s3:::bucket/*']";
    let statements: Vec<_> = statements
        .iter()
        .map(|own| format!("{{{own}, {scope}}}"))
        .collect();
    let policy = format!(
        "{{'Version': '2012-10-17',\r\n'Statement': [{}]}}",
        statements.join(",")
    );
    setting("PUT", "policy").body(policy.replace('\'', "\""))
}

#[track_caller]
fn assert_error(response: &Response, code: &str, part_of_message: &str) {
    let message = xml::text(&response.body, "Message").unwrap_or_default();
    assert_eq!(response.status_and_code().1, code, "{part_of_message}");
    assert!(message.contains(part_of_message), "{message}");
}

#[test]
fn rejected_signature_version_2_names_the_remedies() {
    let team = TeamServer::start(&[("CAIRN_S3_SIGNATURE_V2", "off")]);
    let response = team.send("anonymous", object("GET").query("AWSAccessKeyId", "annkey"));
    for remedy in ["s3v4", "s3.signature_v2"] {
        assert_error(&response, "InvalidRequest", remedy);
    }
}

#[test]
fn withdrawal_by_mc_fails_while_the_acl_keeps_the_bucket_public() {
    let team = TeamServer::start(&[]);
    let by_mc = |request: Request| {
        let agent = "MinIO (linux; amd64) minio-go/v7.0.83 mc/RELEASE.2025-01-17T23-25-50Z";
        team.send("ann", request.header("user-agent", agent))
    };
    let set_acl = |acl: &str| team.send("ann", setting("PUT", "acl").header("x-amz-acl", acl));
    for name in ["publicAccessBlock", "ownershipControls"] {
        team.send("ann", setting("DELETE", name)).ok();
    }
    set_acl("public-read").ok();

    let denial = "'Effect': 'Deny', 'Principal': '*', 'Condition': {'StringEquals': {'aws:Referer': 'other'}}";
    by_mc(put_policy(&[ALLOW_ALL, denial])).ok();
    for withdrawal in [put_policy(&[denial]), setting("DELETE", "policy")] {
        assert_error(&by_mc(withdrawal), "InvalidBucketState", "through its ACL");
        assert!(!team.readers().contains(&"anonymous"));
    }
    team.send("ann", setting("DELETE", "policy")).ok();
    set_acl("private").ok();
    by_mc(setting("DELETE", "policy")).ok();
}

#[test]
fn withdrawal_by_mc_fails_while_another_statement_keeps_the_bucket_public() {
    let team = TeamServer::start(&[]);
    team.send("ann", setting("DELETE", "publicAccessBlock"))
        .ok();
    let sent_back = r#"{"Version":"2012-10-17","Statement":[{"Action":["s3:Get*"],"Effect":"Allow","Principal":{"AWS":["*"]},"Resource":["arn:aws:s3:::bucket/*"],"Sid":""}]}"#;
    let put_by = |program: &str| {
        let agent = format!("MinIO (linux; amd64) minio-go/v7.0.83 {program}");
        let request = setting("PUT", "policy").header("user-agent", agent);
        team.send("ann", request.body(sent_back.to_owned()))
    };
    let mc = "mc.exe/RELEASE.2025-01-17T23-25-50Z";
    // `set-json` can be repeated.
    put_by(mc).ok();
    put_by(mc).ok();
    let by_hand = sent_back.replace(r#","Sid":"""#, "");
    team.send("ann", setting("PUT", "policy").body(by_hand))
        .ok();
    for _ in 0..2 {
        assert_error(
            &put_by(mc),
            "InvalidBucketState",
            "another of its statements",
        );
    }
    put_by("application/1.0").ok();
    assert!(team.readers().contains(&"anonymous"));
}

#[test]
fn setting_blocks_public_access_from_the_creation_of_a_bucket() {
    let team = TeamServer::start(&[("CAIRN_S3_BLOCK_PUBLIC_ACCESS", "true")]);
    let block = |method| team.send("ann", setting(method, "publicAccessBlock"));
    assert_eq!(block("GET").text().matches(">true<").count(), 4);
    assert_eq!(team.send("ann", put_policy(&[ALLOW_ALL])).status, 403);

    let public = Request::new("PUT", "/public")
        .header("x-amz-object-ownership", "ObjectWriter")
        .header("x-amz-acl", "public-read");
    let code = "InvalidBucketAclWithBlockPublicAccessError";
    assert_error(&team.send("ann", public), code, "public ACLs");
    assert_eq!(
        team.send("ann", Request::new("HEAD", "/public")).status,
        404
    );

    assert_eq!(block("DELETE").status, 204);
    team.set_policy(&[ALLOW_ALL]);
    assert!(team.readers().contains(&"anonymous"));
}
