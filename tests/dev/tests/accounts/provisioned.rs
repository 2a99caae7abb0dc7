//! Provisioning files and the reset, beside the entities of the IAM API.

use std::fs;

use cairn_dev_tests::policy::deny;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};

use super::{ACME, admin, assert_refused, is_accepted};
use crate::quotas::provisioned;

const FILE: &str = r#"
[[account]]
id = 111122223333
name = "acme"
access_key = "acme-key"
secret_key = "acme-secret"

[[user]]
id = "bob"
access_key = "bob-key"
secret_key = "bob-secret"

[[bucket]]
name = "reports"
owner = 111122223333

[[bucket]]
name = "shared"
[bucket.policy.Statement]
Effect = "Allow"
Principal.AWS = ["arn:aws:iam::111122223333:root", "arn:aws:iam::000000000000:user/bob"]
Action = "s3:ListBucket"
Resource = "arn:aws:s3:::shared"
"#;

fn start(scratch: &Scratch) -> Server {
    let options = Options::new(scratch, Vec::new()).args(&["--in-memory"]);
    Server::start(&provisioned(scratch, options, FILE))
}

/// Writes a file, and returns the command that applies it.
fn provision(scratch: &Scratch, content: &str) -> String {
    let file = scratch.path().join("file");
    fs::write(&file, content).unwrap();
    format!("provision {}", file.display())
}

#[test]
fn account_of_a_file_owns_buckets_and_goes_with_its_users() {
    let scratch = Scratch::new("provisioned-account");
    let server = start(&scratch);
    let acme = server.root().with_key("acme-key", "acme-secret");
    let user = acme.create_user("alice");
    let buckets = acme.send(Request::new("GET", "/"));
    assert_eq!(
        [buckets.field("ID"), buckets.field("Name")],
        [ACME, "reports"]
    );
    acme.send(Request::new("GET", "/shared")).ok();
    let again = admin(&server, &provision(&scratch, FILE));
    assert!(!again.to_string().contains("true"), "{again}");

    let absent = format!("accounts: [{{id: {ACME}, absent: true}}]");
    assert_refused(
        &server,
        &provision(&scratch, &absent),
        "owns bucket reports",
    );
    assert!(is_accepted(&user));
    let both = provision(
        &scratch,
        &(absent + "\nbuckets: [{name: reports, absent: true}]"),
    );
    assert_eq!(admin(&server, &both)[1]["changed"], true);
    assert_eq!([&acme, &user].map(is_accepted), [false; 2]);
    assert_eq!(admin(&server, &both)[1]["changed"], false);
}

#[test]
fn file_that_collides_with_an_iam_user_or_an_account_changes_nothing() {
    let scratch = Scratch::new("provisioned-collisions");
    let server = start(&scratch);
    let key = server.root().create_user("alice").signer.access_key;
    let state = || [admin(&server, "user list"), admin(&server, "account list")];
    let before = state();
    let first = "accounts: [{id: 444444444444, access_key: first, secret_key: 12345678}]";
    for (user, reason) in [
        ("id: alice, access_key: new", "IAM user alice"),
        (&format!("id: new, access_key: {key}"), "in use"),
        ("id: 111122223333, access_key: new", "account 111122223333"),
        ("id: new, tenant: 444444444444, access_key: new", "tenant"),
    ] {
        let content = format!("{first}\nusers: [{{{user}, secret_key: 12345678}}]");
        assert_refused(&server, &provision(&scratch, &content), reason);
    }
    let absent = "users: [{id: alice, absent: true}, {id: 111122223333, absent: true}]";
    admin(&server, &provision(&scratch, absent));
    assert_eq!(state(), before);
}

#[test]
fn file_does_not_activate_a_deactivated_key() {
    let scratch = Scratch::new("provisioned-inactive");
    let server = start(&scratch);
    let root = server.root();
    let parameters = [
        ("UserName", "bob"),
        ("AccessKeyId", "bob-key"),
        ("Status", "Inactive"),
    ];
    root.iam("UpdateAccessKey", &parameters).ok();
    admin(&server, &provision(&scratch, FILE));
    assert!(!is_accepted(&root.with_key("bob-key", "bob-secret")));
}

#[test]
fn reset_removes_iam_entities_and_keeps_accounts_and_standalone_users() {
    let scratch = Scratch::new("reset-iam");
    let server = start(&scratch);
    let root = server.root();
    let acme = root.with_key("acme-key", "acme-secret");
    let bob = root.with_key("bob-key", "bob-secret");
    for _ in 0..2 {
        let users = [root.create_user("alice"), acme.create_user("alice")];
        let session = bob.assume_role(&root.create_role("reader", &bob), &[]);
        root.put_policy("User", "bob", &deny("s3:*", "*"));
        admin(&server, &provision(&scratch, FILE));
        assert_eq!(bob.send(Request::new("GET", "/shared")).status, 403);

        admin(&server, "reset");
        assert!(!users.iter().chain([&session]).any(is_accepted));
        bob.send(Request::new("GET", "/shared")).ok();
    }
}
