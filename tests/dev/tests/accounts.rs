//! `cairn admin` and provisioning files with accounts and IAM users.

pub(crate) mod limits;
mod namesakes;
mod provisioned;

use std::time::Duration;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, deny};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use serde_json::Value;

use crate::fixture::one_disk_server;

pub(crate) const ACME: &str = "111122223333";

/// Runs a command of `cairn admin` that must succeed, and returns its JSON.
#[track_caller]
pub(crate) fn admin(server: &Server, command: &str) -> Value {
    let ran = server.admin(&command.split(' ').chain(["--json"]).collect::<Vec<_>>());
    assert!(ran.status.success(), "{command}: {}", ran.stderr);
    serde_json::from_str(&ran.stdout).unwrap()
}

/// Runs a command of `cairn admin` that must fail for this reason.
#[track_caller]
pub(crate) fn assert_refused(server: &Server, command: &str, reason: &str) {
    let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(ran.status.code(), Some(1), "{command}: {}", ran.stdout);
    assert!(ran.stderr.contains(reason), "{command}: {}", ran.stderr);
}

/// Runs a command that creates an access key, and returns the key's holder.
#[track_caller]
fn new_key(server: &Server, command: &str) -> Caller {
    let added = admin(server, command);
    let field = |name: &str| added[name].as_str().unwrap();
    server
        .root()
        .with_key(field("access_key"), field("secret_key"))
}

fn is_accepted(caller: &Caller) -> bool {
    caller.sts("GetCallerIdentity", &[]).status == 200
}

#[test]
fn account_is_suspended_and_removed_with_its_users_and_sessions() {
    let (_scratch, server) = one_disk_server("account-life", &[]);
    let root = new_key(&server, "account create acme --email it@example.com");
    let listed = admin(&server, "account list");
    let number = listed[0]["id"].as_str().unwrap();
    assert_eq!(listed[0]["email"], "it@example.com");
    assert_eq!(root.arn(), format!("arn:aws:iam::{number}:root"));
    let second = new_key(&server, "access-key create --account acme");
    assert_eq!(second.arn(), root.arn());
    admin(
        &server,
        &format!("access-key delete {}", second.signer.access_key),
    );
    assert!(!is_accepted(&second));
    let user = root.create_user("alice");
    let session = user.assume_role(&root.create_role("reader", &user), &[]);
    let accepted = || [&root, &user, &session].map(is_accepted);

    assert_refused(&server, "user set alice --suspended true", ":user/alice");
    let suspended = admin(&server, "account set ACME --name renamed --suspended true");
    assert!(suspended["done"].to_string().contains("is suspended"));
    assert_eq!(accepted(), [false; 3]);
    admin(&server, &format!("account set {number} --suspended false"));
    root.send(Request::new("PUT", "/reports")).ok();
    assert_refused(&server, "account delete renamed", "owns bucket reports");
    assert_refused(&server, &format!("user delete {number}"), "does not exist");
    assert_eq!(accepted(), [true; 3]);

    root.send(Request::new("DELETE", "/reports")).ok();
    admin(&server, "account delete renamed");
    server.add_account("acme", number);
    assert_eq!(accepted(), [false; 3]);
    assert_eq!(admin(&server, "user list").to_string(), "[]");
}

#[test]
fn names_numbers_and_keys_that_collide_are_refused_without_any_effect() {
    let (_scratch, server) = one_disk_server("account-collisions", &[]);
    server.add_account("acme", ACME);
    admin(
        &server,
        "user create --standalone 555555555555 --tenant 444444444444",
    );
    let key = server.root().create_user("alice").signer.access_key;
    let state = || [admin(&server, "user list"), admin(&server, "account list")];
    let before = state();
    for (command, reason) in [
        ("account create Acme", "already has the name acme"),
        ("account create b --id 111122223333", "already exists"),
        ("account create b --id 555555555555", "user 555555555555"),
        ("account create b --id 444444444444", "is the tenant of"),
        ("account create b --id 000000000000", "default account"),
        ("account create b --id 123", "12 digits"),
        ("account create 111122223333", "number of another account"),
        (&format!("account create b --access-key {key}"), "in use"),
        ("account delete 555555555555", "does not exist"),
        ("access-key create --account alice", "does not exist"),
        ("user create --standalone ALICE", "already exists"),
        (
            "user create --standalone 111122223333",
            "account 111122223333",
        ),
        (
            "user create --standalone b --tenant 111122223333",
            "number of an account",
        ),
        (
            "user create --standalone 111122223333$b",
            "number of an account",
        ),
        (
            &format!("user create --standalone b --access-key {key}"),
            "in use",
        ),
        ("access-key create alice --access-key acmekey", "in use"),
        ("user set alice --email a@example.com", "no display name"),
    ] {
        assert_refused(&server, command, reason);
    }
    assert_eq!(state(), before);
}

#[test]
fn user_commands_handle_iam_users_by_name_and_by_arn() {
    let (_scratch, server) = one_disk_server("iam-user-commands", &[]);
    server.add_standalone_user("zoe");
    let own = server.root().create_user("alice");
    let foreign = server.add_account("acme", ACME).create_user("alice");
    let listed = admin(&server, "user list");
    let column = |name: &str| -> Vec<_> {
        listed
            .as_array()
            .unwrap()
            .iter()
            .map(|user| user[name].as_str())
            .collect()
    };
    assert_eq!(column("id"), ["zoe", &own.arn(), &foreign.arn()].map(Some));
    assert_eq!(column("account"), [None, Some("000000000000"), Some(ACME)]);

    for (user, name) in [(&own, "alice"), (&foreign, &foreign.arn())] {
        assert_eq!(
            admin(&server, &format!("user show {name}"))["id"],
            user.arn()
        );
        let second = new_key(&server, &format!("access-key create {name}"));
        assert_eq!(second.arn(), user.arn());
        admin(
            &server,
            &format!("access-key delete {}", user.signer.access_key),
        );
        assert!(!is_accepted(user));
        for is_suspended in [true, false] {
            admin(
                &server,
                &format!("user set {name} --suspended {is_suspended}"),
            );
            assert_eq!(is_accepted(&second), !is_suspended);
        }
        admin(&server, &format!("user delete {name}"));
        assert!(!is_accepted(&second));
        assert_refused(&server, &format!("user delete {name}"), "does not exist");
    }
}

#[test]
fn policies_of_a_standalone_user_go_with_it_and_not_before() {
    let (_scratch, server) = one_disk_server("standalone-policies", &[]);
    let list = |caller: &Caller| caller.send(Request::new("GET", "/")).status;
    let bob = server.add_standalone_user("bob");
    server
        .root()
        .put_policy("User", "bob", &deny("s3:ListAllMyBuckets", "*"));
    bob.send(Request::new("PUT", "/photos")).ok();
    assert_refused(&server, "user delete bob", "bucket");
    assert_eq!(list(&bob), 403);

    bob.send(Request::new("DELETE", "/photos")).ok();
    admin(&server, "user delete bob");
    assert_eq!(list(&server.add_standalone_user("bob")), 200);
}

#[test]
fn only_the_root_key_reaches_the_admin_api_and_the_test_controls() {
    let (_scratch, server) = one_disk_server("admin-callers", &[("CAIRN_DEV_TEST_CONTROLS", "on")]);
    let root = server.root();
    let user = root.create_user("administrator");
    root.put_policy("User", "administrator", &allow("*", "*"));
    let session = root.with_credentials(&root.sts("GetSessionToken", &[]));
    let account = server.add_account("acme", ACME);
    for (caller, status) in [(user, 403), (session, 403), (account, 403), (root, 200)] {
        for path in ["/admin/v1/accounts", "/admin/v1/stop", "/_cairn/faults"] {
            let request = Request::new("GET", path).service("cairn-admin");
            let response = caller.at(server.options().console).send(request.unsigned());
            assert_eq!(response.status, status, "{} {path}", caller.arn());
        }
    }
}

#[test]
fn rotation_of_the_identity_key_ends_sessions_and_keeps_access_keys() {
    let (_scratch, server) = one_disk_server("identity-key", &[]);
    let user = server.root().create_user("alice");
    let new_session = || user.with_credentials(&user.sts("GetSessionToken", &[]));
    let session = new_session();
    assert_refused(&server, "key disable cairn/identity", "cannot be disabled");
    assert!(is_accepted(&session));

    assert_eq!(admin(&server, "key rotate cairn/identity")["version"], 2);
    assert!(!is_accepted(&session));
    assert!(is_accepted(&new_session()));
}

#[test]
fn iam_user_gets_new_keys_after_the_loss_of_the_master_key() {
    let (_scratch, server) = one_disk_server(
        "identity-key-lost",
        &[("CAIRN_MASTER_KEY", &"1a".repeat(32))],
    );
    let user = server.root().create_user("alice");
    let options = server
        .options()
        .clone()
        .env("CAIRN_MASTER_KEY", &"2b".repeat(32));
    server.terminate(Duration::from_secs(20));
    let refusal = Server::try_start(&options).err().unwrap().to_string();
    assert!(refusal.contains("access keys of IAM users"), "{refusal}");

    let server = Server::start(&options.env("CAIRN_CLUSTER_REPLACE_LOST_MASTER_KEY", "true"));
    assert!(!is_accepted(&user));
    assert!(is_accepted(&new_key(&server, "access-key create alice")));
}
