//! Audit log: its records for all APIs, its outputs, and the secrets that neither log has.

use std::fs;

use cairn_dev_tests::caller::query_request;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY, Server};
use cairn_dev_tests::wait;
use cairn_dev_tests::webhook::Webhook;
use serde_json::{Value, json};

use crate::access_log::{delete_all, log_with, put, start};
use crate::encryption_keys::TIMEOUT;
use crate::fixture::{BUCKET, one_disk_server};
use crate::wire::{Protocol, Wire};

const FILE: &str = "audit.jsonl";
const TO_FILE: (&str, &str) = ("CAIRN_AUDIT_FILE", FILE);

fn text_of(server: &Server, file: &str) -> String {
    fs::read_to_string(server.options().home.join(file)).unwrap_or_default()
}

/// Waits for a record with the given fields. `null` stands for an absent field.
#[track_caller]
fn record_with(server: &Server, fields: &Value) -> Value {
    let matches = |record: &Value| {
        fields
            .as_object()
            .unwrap()
            .iter()
            .all(|(name, value)| record[name] == *value)
    };
    let found = wait::poll(TIMEOUT, || {
        text_of(server, FILE)
            .lines()
            .flat_map(serde_json::from_str)
            .find(matches)
    });
    found.unwrap_or_else(|| panic!("no record has {fields}:\n{}", text_of(server, FILE)))
}

fn id_of(response: &Response) -> &str {
    response.header("x-amz-request-id").unwrap()
}

fn get(key: &str) -> Request {
    Request::key("GET", BUCKET, key)
}

#[test]
fn calls_of_all_apis_are_recorded_with_caller_and_outcome() {
    let (_scratch, server, root) = start("audit-calls", &[TO_FILE], "");
    let check = |response: Response, mut fields: Value| {
        fields["request_id"] = id_of(&response).into();
        fields["status"] = response.status.into();
        fields["sent_bytes"] = response.body.len().into();
        fields["client"] = "127.0.0.1".into();
        record_with(&server, &fields);
    };
    let ann = root.create_user("ann");
    let arn = root.arn();
    let mistyped = root.with_key(ACCESS_KEY, "wrong");
    let url = format!("http://{}/{BUCKET}/key", server.options().s3);
    let sum = Request::new("POST", "/v2/sum").header("content-type", "application/json");
    let sum = sum
        .body(json!({"interface_type": "s3", "url": url, "dtype": "int32", "size": 4}).to_string());
    check(
        root.send(put("key")),
        json!({"operation": "PutObject", "principal": arn, "received_bytes": 5}),
    );
    check(
        root.send(get("key")),
        json!({"bucket": BUCKET, "key": "key", "outcome": "success"}),
    );
    check(
        root.send(get("none")),
        json!({"error": "NoSuchKey", "outcome": "failed"}),
    );
    check(
        ann.send(get("key")),
        json!({"principal": ann.arn(), "outcome": "denied"}),
    );
    check(
        mistyped.send(get("key")),
        json!({"principal": null, "access_key": ACCESS_KEY}),
    );
    check(
        root.send(sum),
        json!({"api": "active-storage", "key": "key", "outcome": "success"}),
    );
    check(
        ann.send(delete_all(&["key"])),
        json!({"objects": [{"key": "key", "status": 403, "error": "AccessDenied"}]}),
    );
    check(
        ann.iam("DeleteUser", &[("UserName", "ann")]),
        json!({"api": "iam", "error": "AccessDenied", "parameters": {"UserName": "ann"}}),
    );
    check(
        ann.sts("GetSessionToken", &[]),
        json!({"api": "sts", "operation": "GetSessionToken"}),
    );
    check(
        root.send(query_request("sns", "ListTopics", &[])),
        json!({"api": "sns"}),
    );
    server.admin_status();
    record_with(
        &server,
        &json!({"api": "admin", "access_key": ACCESS_KEY, "outcome": "success"}),
    );
}

#[test]
fn broken_transfers_are_recorded_with_the_bytes_that_passed() {
    let wire = Wire::start_with("audit-broken", Protocol::Http1, |options| {
        options.env(TO_FILE.0, FILE)
    });
    let server = &wire.server;
    let root = wire.server.root();
    wire.ok(Request::new("PUT", format!("/{BUCKET}")));
    let mut connection = Connection::connect(server.options().s3);
    connection.send(&[&root.sign(put("partial")).head()[..], b"123"].concat());
    connection.finish_sending().unwrap();
    let partial = record_with(
        server,
        &json!({"key": "partial", "received_bytes": 3, "size": null}),
    );
    assert_ne!(partial["outcome"], "success");

    let len = 24 << 20;
    wire.ok(put("large").body(vec![7; len]));
    let mut connection = Connection::connect(server.options().s3);
    connection.send(&root.sign(get("large")).head());
    connection.read_head().unwrap();
    drop(connection);
    let left = record_with(
        server,
        &json!({"status": 200, "outcome": "aborted", "size": len}),
    );
    assert!(
        left["sent_bytes"].as_u64() < left["size"].as_u64(),
        "{left}"
    );

    wire.set_faults(&[json!({"action": "cut-body", "after": 1000})]);
    record_with(server, &json!({"api": "admin", "path": "/_cairn/faults"}));
    wire.try_send(get("large"));
    record_with(server, &json!({"outcome": "aborted", "sent_bytes": 1000}));
    wire.set_faults(&[json!({"action": "lose-response", "operation": "PutObject"})]);
    wire.try_send(put("lost"));
    record_with(
        server,
        &json!({"key": "lost", "outcome": "aborted", "status": null}),
    );
}

#[test]
fn neither_log_has_a_secret() {
    let (_scratch, server, root) = start("audit-secrets", &[TO_FILE], "");
    let bob = server.add_standalone_user("bob");
    let session = root.with_credentials(&root.sts("GetSessionToken", &[]));
    let name = "x-amz-server-side-encryption-customer";
    let key = "A".repeat(43) + "=";
    let encrypted = get("key")
        .query(&format!("{name}-algorithm"), "AES256")
        .query(&format!("{name}-key"), &key);
    let presigned =
        session.presign(encrypted.query(&format!("{name}-key-md5"), md5_base64(&[0; 32])));
    let url = presigned.target();
    session.send_as_is(presigned);
    session.send(get("key").header("referer", format!("http://localhost{url}")));
    root.send(get(&url[url.find("X-Amz-Signature").unwrap()..][..80]));
    let swapped = root.with_key(SECRET_KEY, ACCESS_KEY);
    swapped.send(get("key"));
    swapped.send_as_is(swapped.presign(get("key")));
    root.sts(
        "AssumeRoleWithLDAPIdentity",
        &[("LDAPUsername", "ann"), ("LDAPPassword", "hunter2")],
    );
    root.send(
        Request::new("GET", "/")
            .query("Action", "SetTopicAttributes")
            .query("AttributeValue", "hunter2")
            .service("sns"),
    );
    let last = root.send(put("last"));
    record_with(&server, &json!({"request_id": id_of(&last)}));

    let signature = &url.split_once("X-Amz-Signature=").unwrap().1[..64];
    let token = &url.split_once("X-Amz-Security-Token=").unwrap().1[..40];
    let secret_keys = [&root, &bob, &session].map(|caller| caller.signer.secret_key.as_str());
    for log in [log_with(&root, id_of(&last)), text_of(&server, FILE)] {
        assert!(log.contains("X-Amz-Signature=XXXX"), "{log}");
        for secret in secret_keys
            .into_iter()
            .chain([signature, token, &key[..43], "hunter2"])
        {
            assert!(!log.contains(secret), "{secret} is in {log}");
        }
    }
}

#[test]
fn outputs_are_complete_after_a_rotation_an_outage_and_a_stop() {
    let webhook = Webhook::start();
    let environment = [
        TO_FILE,
        ("CAIRN_AUDIT_STDOUT", "true"),
        ("CAIRN_AUDIT_TARGET", "siem"),
        ("CAIRN_EVENTS_TARGETS_SIEM_TYPE", "webhook"),
        ("CAIRN_EVENTS_TARGETS_SIEM_URL", &webhook.url),
    ];
    let (_scratch, server) = one_disk_server("audit-outputs", &environment);
    let root = server.root();
    let home = server.options().home.clone();
    webhook.reject(Some("first"));
    root.send(get("first"));
    webhook.wait_for_rejections(1);
    record_with(&server, &json!({"key": "first", "sequence": 1}));
    fs::rename(home.join(FILE), home.join("rotated")).unwrap();
    webhook.reject(None);
    assert!(wait::until(TIMEOUT, || !webhook.posts().is_empty()));
    root.send(get("second"));
    assert!(server.terminate(TIMEOUT).success());

    let keys_in = |file| -> Vec<_> {
        let text = fs::read_to_string(home.join(file)).unwrap();
        text.lines()
            .flat_map(serde_json::from_str::<Value>)
            .map(|record| record["key"].clone())
            .collect()
    };
    assert_eq!([keys_in("rotated"), keys_in(FILE)], [["first"], ["second"]]);
    assert_eq!(keys_in("stdout.log"), ["first", "second"]);
    let sent: Vec<_> = webhook
        .posts()
        .iter()
        .map(|post| post.json["key"].clone())
        .collect();
    assert_eq!(sent, ["first", "second"]);
}
