//! Users with their own keys and buckets, provisioned from a file or created by an operator.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, REGION, Server, run_until_exit};
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::{wait, xml};
use tokio::runtime::Runtime;

use crate::fixture::runtime;

const ALICE: [&str; 2] = [
    "0555b35654ad1656d804",
    "h7GhxuBLTrlhVUyxSPUKUV8r2EI4ngqJxD7iBdBYLhwluN30",
];
const BOB: [&str; 2] = [
    "HIJKLMNOPQRSTUVWXYZA",
    "opqrstuvwxyzabcdefghijklmnopqrstuvwxyzab",
];

const USERS: &str = r#"
[[user]]
id = "testid"
display_name = "M. Tester"
email = "tester@example.com"
access_key = "0555b35654ad1656d804"
secret_key = "h7GhxuBLTrlhVUyxSPUKUV8r2EI4ngqJxD7iBdBYLhwluN30"

[[user]]
id = "testx$9876543210abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
tenant = "testx"
display_name = "testx$tenanteduser"
access_key = "HIJKLMNOPQRSTUVWXYZA"
secret_key = "opqrstuvwxyzabcdefghijklmnopqrstuvwxyzab"
"#;

/// Time for which a removed key may still work, with a margin for a slow machine.
const LEASE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Creates options for a server on three directories that provisions the users of [`USERS`].
fn options_with_users(label: &str) -> (Scratch, Options) {
    let scratch = Scratch::new(label);
    let options = Options::new(&scratch, scratch.disks(3));
    let file = scratch.path().join("users.toml");
    fs::write(&file, USERS).unwrap();
    let options = options.args(&["--provision", file.to_str().unwrap()]);
    (scratch, options)
}

fn client(server: &Server, [access_key, secret_key]: [&str; 2]) -> S3Client {
    let signer = Signer {
        access_key: access_key.to_owned(),
        secret_key: secret_key.to_owned(),
        region: REGION.to_owned(),
    };
    S3Client::new(server.options().s3.to_string(), signer)
}

/// S3 client of one user, with methods that block.
struct UserClient<'a>(&'a Runtime, S3Client);

impl UserClient<'_> {
    fn send(&self, request: Request) -> (u16, String) {
        self.0
            .block_on(self.1.send(request))
            .unwrap()
            .status_and_code()
    }

    fn body(&self, request: Request) -> Vec<u8> {
        let response = self.0.block_on(self.1.send(request)).unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        response.body
    }

    fn buckets(&self) -> Vec<String> {
        let mut names = Vec::new();
        let mut token: Option<String> = None;
        loop {
            let mut request = Request::new("GET", "/").query("max-buckets", "2");
            if let Some(token) = token {
                request = request.query("continuation-token", token);
            }
            let page = self.body(request);
            let found = xml::texts(&page, "Name");
            assert!(found.len() <= 2);
            names.extend(found);
            token = xml::text(&page, "ContinuationToken");
            if token.is_none() {
                return names;
            }
        }
    }
}

fn ok() -> (u16, String) {
    (200, String::new())
}

fn denied() -> (u16, String) {
    (403, "AccessDenied".to_owned())
}

#[test]
fn only_other_accounts_are_charged_in_requester_pays_bucket() {
    let (_scratch, options) = options_with_users("requester-pays");
    let server = Server::start(&options);
    let runtime = runtime();
    let alice = UserClient(&runtime, client(&server, ALICE));
    let put = || Request::new("PUT", "/paid");
    let create = put().header("x-amz-object-ownership", "ObjectWriter");
    assert_eq!(
        alice.send(create.header("x-amz-acl", "authenticated-read")),
        ok()
    );
    let is_charged = |keys| {
        let list = Request::new("GET", "/paid").header("x-amz-request-payer", "requester");
        let response = runtime.block_on(client(&server, keys).send(list)).unwrap();
        assert_eq!(response.status, 200);
        response.header("x-amz-request-charged") == Some("requester")
    };
    assert!(!is_charged(BOB));
    let payment =
        "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>";
    assert_eq!(
        alice.send(put().query("requestPayment", "").body(payment)),
        ok()
    );
    assert!(is_charged(BOB));
    assert!(!is_charged(ALICE));
}

#[test]
fn users_access_only_their_own_buckets() {
    let (_scratch, options) = options_with_users("users");
    let server = Server::start(&options);
    let runtime = runtime();
    let alice = UserClient(&runtime, client(&server, ALICE));
    let bob = UserClient(&runtime, client(&server, BOB));
    let root = UserClient(&runtime, server.client());
    for name in ["a-1", "a-3", "a-5", "a-7", "a-9"] {
        assert_eq!(alice.send(Request::new("PUT", format!("/{name}"))), ok());
    }
    for name in ["a-2", "a-4", "b-1"] {
        assert_eq!(bob.send(Request::new("PUT", format!("/{name}"))), ok());
    }
    assert_eq!(root.send(Request::new("PUT", "/of-root")), ok());
    assert_eq!(alice.buckets(), ["a-1", "a-3", "a-5", "a-7", "a-9"]);
    assert_eq!(bob.buckets(), ["a-2", "a-4", "b-1"]);
    assert_eq!(root.buckets(), ["of-root"]);
    let taken = (409, "BucketAlreadyExists".to_owned());
    assert_eq!(bob.send(Request::new("PUT", "/a-1")), taken);
    // Creating a bucket that the user already owns succeeds in us-east-1, which is the default region.
    assert_eq!(alice.send(Request::new("PUT", "/a-1")), ok());

    let put = || Request::key("PUT", "a-1", "key").body("of alice's");
    assert_eq!(alice.send(put()), ok());
    for request in [
        put(),
        Request::key("GET", "a-1", "key"),
        Request::key("DELETE", "a-1", "key"),
        Request::key("POST", "a-1", "key").query("uploads", ""),
        Request::new("GET", "/a-1"),
        Request::new("GET", "/a-1").query("location", ""),
        Request::new("DELETE", "/a-3"),
        Request::key("PUT", "b-1", "copy").header("x-amz-copy-source", "a-1/key"),
    ] {
        let what = format!("{} {}", request.method, request.path);
        assert_eq!(bob.send(request), denied(), "{what}");
    }
    let gone = (404, "NoSuchBucket".to_owned());
    assert_eq!(bob.send(Request::new("GET", "/a-0")), gone);
    let copy = Request::key("PUT", "a-3", "copy").header("x-amz-copy-source", "a-1/key");
    assert_eq!(alice.send(copy), ok());
    assert_eq!(root.body(Request::key("GET", "a-3", "copy")), b"of alice's");

    // The listed owner is the bucket owner, whoever sends the request.
    for user in [&alice, &root] {
        let listing = user.body(Request::new("GET", "/a-1"));
        assert_eq!(xml::text(&listing, "ID").as_deref(), Some("testid"));
    }
    for (user, bucket, name) in [
        (&alice, "a-1", "M. Tester"),
        (&bob, "b-1", "testx$tenanteduser"),
    ] {
        user.body(Request::key("POST", bucket, "key").query("uploads", ""));
        let uploads = user.body(Request::new("GET", format!("/{bucket}")).query("uploads", ""));
        assert_eq!(xml::texts(&uploads, "DisplayName"), [name]);
    }

    let wrong = UserClient(&runtime, client(&server, [ALICE[0], BOB[1]]));
    let mismatch = (403, "SignatureDoesNotMatch".to_owned());
    assert_eq!(wrong.send(Request::new("GET", "/")), mismatch);
    let nobody = UserClient(&runtime, client(&server, ["NOBODYHASTHISKEY", BOB[1]]));
    let unknown = (403, "InvalidAccessKeyId".to_owned());
    assert_eq!(nobody.send(Request::new("GET", "/")), unknown);
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn users_survive_restart_and_lost_directory_and_no_secret_is_stored() {
    let (scratch, mut options) = options_with_users("users-restart");
    let runtime = runtime();
    let server = Server::start(&options);
    let put = Request::new("PUT", "/of-alice");
    assert_eq!(UserClient(&runtime, client(&server, ALICE)).send(put), ok());
    server.kill();

    // Provisioning the same file again changes nothing.
    let server = Server::start(&options);
    let again = server.log();
    let again = again
        .lines()
        .filter(|line| line.contains("provisioned a user"));
    let changed: Vec<bool> = again.map(|line| line.contains("changed=true")).collect();
    assert_eq!(changed, [true, true, false, false]);
    assert!(server.terminate(Duration::from_secs(20)).success());

    let kept = options
        .disks
        .iter()
        .find(|disk| disk.join("master.key").exists());
    fs::remove_dir_all(kept.unwrap()).unwrap();
    options.arguments.clear();
    let server = Server::start(&options.clone().args(&["--replace-lost"]));
    let buckets = UserClient(&runtime, client(&server, ALICE)).buckets();
    assert_eq!(buckets, ["of-alice"]);
    for [_, secret] in [ALICE, BOB] {
        assert!(!server.log().contains(secret), "{}", server.log_tail());
    }
    assert!(server.terminate(Duration::from_secs(20)).success());
    // The access key id is stored in plain text. Finding it proves that this search would also find a leaked
    // secret.
    let files = files(&options.disks);
    assert!(files.iter().any(|file| has(file, ALICE[0])));
    for file in files {
        for [_, secret] in [ALICE, BOB] {
            assert!(!has(&file, secret), "{}", file.display());
        }
    }
    drop(scratch);
}

#[test]
fn operator_creates_users_and_revokes_their_keys() {
    let (_scratch, options) = options_with_users("users-admin");
    let server = Server::start(&options);
    let runtime = runtime();
    let json = server.admin(&[
        "user",
        "create",
        "--standalone",
        "carol",
        "--email",
        "c@example.com",
        "--json",
    ]);
    let text = |name: &str| text_of(&json.stdout, name).unwrap_or_else(|| panic!("{json:?}"));
    let access_key = text("access_key");
    let secret_key = text("secret_key");
    let carol = UserClient(&runtime, client(&server, [&access_key, &secret_key]));
    // The new key works immediately.
    assert_eq!(carol.send(Request::new("PUT", "/of-carol")), ok());

    let shown = server.admin(&["user", "show", "carol", "--json"]);
    assert!(shown.stdout.contains(&access_key), "{}", shown.stdout);
    assert!(!shown.stdout.contains(&secret_key), "{}", shown.stdout);
    let listed = server.admin(&["user", "list"]);
    assert!(listed.stdout.contains("M. Tester"), "{}", listed.stdout);

    assert_conflicts_with_carol_are_refused(&server);

    let more = server.admin(&["access-key", "create", "carol", "--json"]);
    let second = [
        text_of(&more.stdout, "access_key").unwrap(),
        text_of(&more.stdout, "secret_key").unwrap(),
    ];
    let second = UserClient(&runtime, client(&server, [&second[0], &second[1]]));
    assert_eq!(second.buckets(), ["of-carol"]);
    assert!(
        server
            .admin(&["access-key", "delete", &access_key])
            .status
            .success()
    );
    assert_rejected_within_lease(&carol);
    assert_eq!(second.buckets(), ["of-carol"]);

    let suspended = ["user", "set", "carol", "--suspended", "true"];
    assert!(server.admin(&suspended).status.success());
    assert_rejected_within_lease(&second);
    let back = ["user", "set", "carol", "--suspended", "false"];
    assert!(server.admin(&back).status.success());
    assert_eq!(
        second.send(Request::new("DELETE", "/of-carol")),
        (204, String::new())
    );
    assert!(server.admin(&["user", "delete", "carol"]).status.success());
    assert_rejected_within_lease(&second);
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

fn assert_conflicts_with_carol_are_refused(server: &Server) {
    for (arguments, message) in [
        (&["user", "create", "--standalone", "carol"][..], "already"),
        (
            &[
                "user",
                "create",
                "--standalone",
                "dave",
                "--email",
                "C@example.com",
            ],
            "e-mail",
        ),
        (
            &["access-key", "create", "carol", "--access-key", ALICE[0]],
            "already in use",
        ),
        (
            &["access-key", "create", "nobody"],
            "user nobody does not exist",
        ),
        (&["user", "delete", "carol"], "owns buckets"),
        (&["user", "show", "nobody"], "user nobody does not exist"),
    ] {
        let refused = server.admin(arguments);
        assert!(
            !refused.status.success(),
            "{arguments:?}: {}",
            refused.stdout
        );
        assert!(refused.stderr.contains(message), "{}", refused.stderr);
    }
}

#[test]
fn invalid_users_file_is_rejected_with_line_number() {
    let (scratch, options) = options_with_users("users-bad");
    fs::write(
        scratch.path().join("users.toml"),
        USERS.replace("tester@", "tester"),
    )
    .unwrap();
    let ended = run_until_exit(&options, Duration::from_secs(20)).unwrap();
    assert!(!ended.status.success());
    let stdout = &ended.stderr;
    assert!(
        stdout.contains("users.toml") && stdout.contains("line 5") && stdout.contains("email"),
        "{stdout}"
    );
    assert!(!stdout.contains(ALICE[1]), "{stdout}");
}

/// Waits until a key is rejected, and asserts that this took no longer than a lease.
#[track_caller]
fn assert_rejected_within_lease(user: &UserClient<'_>) {
    let started = Instant::now();
    let ended = wait::until(Duration::from_secs(20), || {
        user.send(Request::new("GET", "/")) == (403, "InvalidAccessKeyId".to_owned())
    });
    let took = started.elapsed();
    assert!(ended && took <= LEASE_TIMEOUT, "it took {took:?}");
}

/// Returns a text field of JSON that is formatted with one field per line.
fn text_of(json: &str, name: &str) -> Option<String> {
    let line = json
        .lines()
        .find(|line| line.contains(&format!("\"{name}\":")))?;
    let value = line.split_once(": ")?.1;
    Some(value.trim_matches([',', '"']).to_owned())
}

pub(crate) fn files(directories: &[PathBuf]) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut open = directories.to_vec();
    while let Some(directory) = open.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                files.push(path);
            }
        }
    }
    files
}

pub(crate) fn has(file: &Path, text: &str) -> bool {
    let bytes = fs::read(file).unwrap();
    let text = text.as_bytes();
    bytes.windows(text.len()).any(|window| window == text)
}
