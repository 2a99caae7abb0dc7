//! Access keys with a name, an expiry and a policy.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{allow, document, statement};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use super::{Account, put};
use crate::census::run;

/// Returns the statuses of a read and a write.
fn access(caller: &Caller) -> [u16; 2] {
    [Request::new("GET", "/bucket/key"), put("/bucket/key")]
        .map(|request| caller.send(request).status)
}

fn key_of_ann(account: &Account, term: (&str, &str)) -> Caller {
    let root = &account.root;
    root.with_credentials(&root.iam("CreateAccessKey", &[("UserName", "ann"), term]))
}

#[test]
fn key_policy_grants_nothing_and_no_grant_or_session_exceeds_it() {
    let account = Account::start(&[]);
    let key = key_of_ann(&account, ("PolicyDocument", &allow("s3:GetObject", "*")));
    assert_eq!(access(&key), [403, 403]);

    account.permit(&[statement("Allow", "*", "*")]);
    let grant = statement("Allow", "s3:*", "arn:aws:s3:::bucket/*");
    let grant = format!("{grant},'Principal':{{'AWS':'{}'}}", account.ann.arn());
    account
        .root
        .put_bucket_policy("bucket", &document(&[grant]));
    assert_eq!(access(&account.ann), [200, 200]);
    assert_eq!(access(&key), [200, 403]);

    for issued in [
        key.sts("GetSessionToken", &[]),
        key.sts("AssumeRole", &[("Policy", &allow("*", "*"))]),
    ] {
        assert_eq!(access(&key.with_credentials(&issued)), [200, 403]);
    }
    let role = account.root.create_role("trusting", &account.ann);
    let assumed = key.sts(
        "AssumeRole",
        &[("RoleArn", &role), ("RoleSessionName", "job")],
    );
    assert_eq!(assumed.status, 403);
}

#[test]
fn limited_key_cannot_create_its_successor() {
    let account = Account::start(&[]);
    account.permit(&[statement("Allow", "*", "*")]);
    for (term, status) in [
        (("PolicyDocument", allow("iam:*", "*").as_str()), 403),
        (("Expiration", "2099-01-01T00:00:00Z"), 403),
        (("KeyName", "only a name"), 200),
    ] {
        assert_eq!(
            key_of_ann(&account, term)
                .iam("CreateAccessKey", &[])
                .status,
            status,
            "{term:?}"
        );
    }
}

#[test]
fn key_in_use_stops_at_its_expiry() {
    let account = Account::start(&[]);
    account.permit(&[statement("Allow", "*", "*")]);
    let lasting = run(&account.server, "access-key create ann --expires 1h", 0);
    let ending = run(&account.server, "access-key create ann --expires 15s", 0);
    let [lasting, ending] = [lasting, ending].map(|key| {
        let part = |name: &str| key[name].as_str().unwrap();
        account
            .root
            .with_key(part("access_key"), part("secret_key"))
    });
    let is_refused = || ending.send(Request::new("HEAD", "/bucket")).status == 403;
    assert!(wait::until(Duration::from_mins(1), is_refused));
    assert_eq!(access(&lasting), [200, 200]);
    let listed = account.server.admin(&["access-key", "list", "ann"]).stdout;
    assert_eq!(listed.matches("expired").count(), 1, "{listed}");
}

#[test]
fn invalid_terms_create_no_key() {
    let account = Account::start(&[]);
    for (option, value, reason) in [
        ("--expires", "2020-01-01", "in the past"),
        ("--expires", "90", "such as 90d"),
        ("--name", "two\nlines", "control character"),
        ("--name", &"n".repeat(65), "more than 64"),
        ("--policy-file", "/dev/null", "policy is malformed"),
    ] {
        let ran = account
            .server
            .admin(&["access-key", "create", "ann", option, value]);
        assert!(
            !ran.status.success() && ran.stderr.contains(reason),
            "{}",
            ran.stderr
        );
    }
    assert_eq!(
        run(&account.server, "access-key list ann", 0)
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn provisioned_key_of_a_standalone_user_follows_its_file_across_a_restart() {
    let scratch = Scratch::new("key-terms");
    let options = Options::new(&scratch, scratch.disks(1));
    let provision = |server: &Server, terms: &str| {
        let path = scratch.path().join("store.yaml");
        let text = format!(
            "users: [{{id: bob, access_key: bob, secret_key: secret-of-bob}}]\n\
             buckets: [{{name: bucket, owner: bob}}]\n\
             keys: [{{user: bob, access_key: job, secret_key: secret-of-job, {terms}}}]"
        );
        fs::write(&path, text).unwrap();
        let results = run(server, &format!("provision {} --yes", path.display()), 0);
        results
            .as_array()
            .unwrap()
            .iter()
            .any(|result| result["changed"] == true)
    };
    let reading = format!("name: reader, policy: {}", allow("s3:GetObject", "*"));
    let server = Server::start(&options);
    assert!(provision(&server, &reading));
    server.kill();

    let server = Server::start(&options);
    assert!(!provision(&server, &reading));
    server
        .root()
        .with_key("bob", "secret-of-bob")
        .send(put("/bucket/key"))
        .ok();
    let key = server.root().with_key("job", "secret-of-job");
    let session = key.with_credentials(&key.sts("GetSessionToken", &[]));
    assert_eq!(run(&server, "access-key list bob", 0)[1]["name"], "reader");
    let wrong = scratch.path().join("wrong.yaml");
    fs::write(&wrong, "keys: [{user: eve, access_key: job, absent: true}]").unwrap();
    let refusal = server.admin(&["provision", wrong.to_str().unwrap()]).stderr;
    assert!(refusal.contains("the key belongs to bob"), "{refusal}");
    for (terms, of_key, of_session) in [
        (reading.as_str(), [200, 403], [200, 403]),
        ("expires: 2020-01-01", [403, 403], [400, 400]),
        ("expires: 2099-01-01", [200, 200], [200, 200]),
        ("absent: true", [403, 403], [400, 400]),
    ] {
        provision(&server, terms);
        assert_eq!(
            (access(&key), access(&session)),
            (of_key, of_session),
            "{terms}"
        );
    }
}
