//! Secrets of IAM users and sessions: where they never appear, and the rotation of the keys that seal them.

use std::fs;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::allow;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use crate::encryption_at_rest::files_with;
use crate::encryption_keys::{
    TIMEOUT, admin_json, assert_refused, get, put, put_kms, start_with_bucket, succeed,
};

const IDENTITY_KEY: &str = "cairn/identity";

/// Starts a server with one object. Returns an IAM user and a standalone user who may read it.
fn start(scratch: &Scratch) -> (Server, [Caller; 2]) {
    let options = Options::new(scratch, scratch.disks(1)).env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = start_with_bucket(&options.env("CAIRN_LOG_FILTER", "trace,openraft=info"));
    succeed(&server, put("object"));
    let users = [
        server.root().create_user("alice"),
        server.add_standalone_user("bob"),
    ];
    for name in ["alice", "bob"] {
        server
            .root()
            .put_policy("User", name, &allow("s3:GetObject", "*"));
    }
    (server, users)
}

/// Starts a session, and uses it in a header and in a presigned URL.
fn session(user: &Caller) -> Caller {
    let session = user.with_credentials(&user.sts("GetSessionToken", &[]));
    session.send(get("object")).ok();
    session.send_as_is(session.presign(get("object"))).ok();
    session
}

#[test]
fn no_file_or_log_has_a_secret_or_a_token() {
    let scratch = Scratch::new("identity-secrets");
    let (server, users) = start(&scratch);
    let sessions = users.each_ref().map(session);
    let mut mistyped = sessions[0].clone();
    mistyped.signer.secret_key.push('x');
    mistyped
        .send(get("object"))
        .assert_error(403, "SignatureDoesNotMatch");
    mistyped
        .sts("GetCallerIdentity", &[])
        .assert_error(403, "SignatureDoesNotMatch");
    assert!(server.log().contains("DEBUG"));
    let options = server.options().clone();
    server.kill();
    assert_ne!(files_with(&options, &users[0].signer.access_key), 0);
    for caller in users.iter().chain(&sessions) {
        for secret in caller.token.iter().chain([&caller.signer.secret_key]) {
            assert_eq!(files_with(&options, secret), 0, "{secret}");
        }
    }
}

#[test]
fn keys_and_sessions_survive_a_rotation_of_the_master_key_and_a_crash() {
    let scratch = Scratch::new("identity-master-key");
    let (server, users) = start(&scratch);
    let sessions = users.each_ref().map(session);
    let options = server.options().clone();
    let key_file = options.disks[0].join("master.key");
    let old_key = fs::read_to_string(&key_file).unwrap();
    let new_key = "5a".repeat(32);
    let assert_all_can_read = || {
        for caller in users.iter().chain(&sessions) {
            caller.send(get("object")).ok();
        }
    };
    fs::write(&key_file, format!("{new_key}\n{old_key}")).unwrap();
    assert!(wait::until(TIMEOUT, || {
        assert_all_can_read();
        admin_json(&server, &["status"])["master_keys"][1]["state"] == "unused"
    }));
    server.kill();
    fs::write(&key_file, new_key).unwrap();
    let _server = Server::start(&options);
    assert_all_can_read();
}

#[test]
fn rotation_of_the_identity_key_ends_all_sessions_and_keeps_access_keys() {
    let scratch = Scratch::new("identity-key");
    let (server, users) = start(&scratch);
    let sessions = users.each_ref().map(session);
    let unused = server.root().create_user("carol");
    admin_json(&server, &["key", "rotate", IDENTITY_KEY]);
    for (user, ended) in users.iter().zip(sessions) {
        ended.send(get("object")).assert_error(400, "InvalidToken");
        session(user);
    }
    assert!(unused.arn().ends_with("/carol"));
    assert_refused(
        &server,
        &["key", "disable", IDENTITY_KEY],
        "cannot be disabled",
    );
    assert_eq!(
        server.root().send(put_kms("other", IDENTITY_KEY)).status,
        400
    );
}
