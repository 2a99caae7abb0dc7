//! The change feed as programs read it: `?changes` and `?change-feed`.

use std::time::{Duration, Instant};

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::policy::{document, statement};
use cairn_dev_tests::request::Request;
use serde_json::Value;

use crate::fixture::one_disk_server;

/// Time within which a long poll of 20 s counts as woken.
const WAKE_TIMEOUT: Duration = Duration::from_secs(15);

fn feed(method: &'static str) -> Request {
    Request::new(method, "/bucket").query("change-feed", "")
}

fn changes(after: &str) -> Request {
    Request::new("GET", "/bucket")
        .query("changes", "")
        .query("after", after)
}

fn put(key: &str) -> Request {
    Request::key("PUT", "bucket", key)
}

fn create_bucket(root: &Caller) {
    root.send(Request::new("PUT", "/bucket")).ok();
    root.send(feed("PUT")).ok();
}

#[track_caller]
fn json(response: &Response) -> Value {
    serde_json::from_slice(&response.ok().body).unwrap()
}

fn next(page: &Value) -> &str {
    page["next"].as_str().unwrap()
}

fn column<'a>(page: &'a Value, field: &str) -> Vec<&'a str> {
    let changes = page["changes"].as_array().unwrap().iter();
    changes
        .map(|change| change[field].as_str().unwrap())
        .collect()
}

/// Sends a long poll for the keys below `in/`, without reading the response.
fn begin_poll(root: &Caller) -> Connection {
    begin_poll_after(root, next(&json(&root.send(changes("now")))))
}

fn begin_poll_after(root: &Caller, position: &str) -> Connection {
    let request = changes(position).query("wait", "20").query("prefix", "in/");
    let mut connection = Connection::connect(root.address);
    connection.set_read_timeout(WAKE_TIMEOUT);
    connection.send(&root.sign(request).head());
    connection
}

#[test]
fn rename_is_a_copy_and_a_deletion() {
    let (_scratch, server) = one_disk_server("changes-rename", &[]);
    let root = server.root();
    create_bucket(&root);
    root.send(put("a")).ok();
    root.send(crate::shared_data::rename("bucket", "a", "b"))
        .ok();
    let all = json(&root.send(changes("")));
    assert_eq!(column(&all, "operation"), ["put", "copy", "delete"]);
    assert_eq!(column(&all, "key"), ["a", "b", "a"]);
}

#[test]
fn changes_are_listed_in_order_with_their_requests_and_can_be_replayed() {
    let (_scratch, server) = one_disk_server("changes-order", &[]);
    let root = server.root();
    create_bucket(&root);
    let tags = "<Tagging><TagSet><Tag><Key>k</Key><Value/></Tag></TagSet></Tagging>";
    let bulk = "<Delete><Object><Key>form</Key></Object></Delete>";
    let responses = [
        root.send(put("a \"ä\"").body("body")),
        root.send_as_is(root.upload_form("bucket", "form")),
        root.send(put("copy").header("x-amz-copy-source", "bucket/form")),
        root.send(put("copy").query("tagging", "").body(tags)),
        root.send(Request::key("DELETE", "bucket", "copy")),
        root.send(
            Request::new("POST", "/bucket")
                .query("delete", "")
                .header("content-md5", md5_base64(bulk.as_bytes()))
                .body(bulk),
        ),
    ];
    root.send(put("a \"ä\"").header("if-none-match", "*"))
        .assert_error(412, "PreconditionFailed");

    let all = json(&root.send(changes("")));
    assert_eq!(
        column(&all, "operation"),
        ["put", "post", "copy", "put-tags", "delete", "delete"]
    );
    let ids = responses
        .each_ref()
        .map(|response| response.header("x-amz-request-id").unwrap());
    assert_eq!(column(&all, "request_id"), ids);
    let first = &all["changes"][0];
    assert_eq!(first["key"], "a \"ä\"");
    assert_eq!(first["size"], 4);
    assert_eq!(first["version_id"], "null");
    assert_eq!(
        first["etag"].to_string(),
        responses[0].header("etag").unwrap()
    );

    let positions = column(&all, "position");
    let page = json(
        &root.send(
            changes(positions[0])
                .query("prefix", "co")
                .query("max-changes", "2"),
        ),
    );
    assert_eq!(column(&page, "position"), positions[2..4]);
    assert_eq!(page["is_truncated"], true);
    let rest = json(&root.send(changes(next(&page)).query("prefix", "co")));
    assert_eq!(column(&rest, "position"), positions[4..5]);
    assert_eq!(
        (next(&rest), &rest["is_truncated"]),
        (positions[5], &false.into())
    );
}

#[test]
fn position_is_refused_whenever_changes_after_it_are_missing() {
    let (_scratch, server) = one_disk_server("changes-gaps", &[]);
    let root = server.root();
    let assert_expired_after = |cause: &dyn Fn()| {
        let before = json(&root.send(changes("now")));
        cause();
        root.send(changes(next(&before)))
            .assert_error(410, "PositionExpired");
        root.send(changes("")).ok();
    };
    create_bucket(&root);
    assert_expired_after(&|| {
        root.send(Request::new("DELETE", "/bucket")).ok();
        create_bucket(&root);
    });
    assert_expired_after(&|| {
        root.send(feed("DELETE")).ok();
        root.send(changes("")).assert_error(404, "NoSuchChangeFeed");
        root.send(put("unrecorded")).ok();
        root.send(feed("PUT").body(r#"{"retention_seconds": 7200}"#))
            .ok();
    });
    assert_expired_after(&|| {
        root.send(feed("PUT").body(r#"{"max_bytes": 65536}"#)).ok();
        for _ in 0..70 {
            root.send(put(&"k".repeat(1024))).ok();
        }
    });
    let status = json(&root.send(feed("GET")));
    assert_eq!(status["retention_seconds"], 7200);
    assert!((1..=65536).contains(&status["stored_bytes"].as_u64().unwrap()));
}

#[test]
fn limits_may_start_with_a_byte_order_mark() {
    let (_scratch, server) = one_disk_server("changes-mark", &[]);
    let root = server.root();
    create_bucket(&root);
    let limits = "\u{feff}{\"retention_seconds\": 7200}\r\n";
    root.send(feed("PUT").body(limits)).ok();
    assert_eq!(json(&root.send(feed("GET")))["retention_seconds"], 7200);
}

#[test]
fn long_poll_ends_with_a_matching_change_its_time_or_the_server() {
    let (_scratch, server) = one_disk_server("changes-poll", &[]);
    let root = server.root();
    create_bucket(&root);
    // More polls than may wait at the metadata node.
    let now = json(&root.send(changes("now")));
    let polls: Vec<_> = (0..140)
        .map(|_| begin_poll_after(&root, next(&now)))
        .collect();
    root.send(put("other")).ok();
    root.send(put("in/file")).ok();
    for mut poll in polls {
        assert_eq!(
            column(&json(&poll.read_response("GET").unwrap()), "key"),
            ["in/file"]
        );
    }

    let mut poll = begin_poll(&root);
    let start = Instant::now();
    let idle = json(&root.send(changes("now").query("wait", "1")));
    assert!(start.elapsed() >= Duration::from_secs(1) && column(&idle, "key").is_empty());
    assert!(server.terminate(WAKE_TIMEOUT).success());
    assert_eq!(json(&poll.read_response("GET").unwrap()), idle);
}

#[test]
fn policies_limit_readers_to_a_prefix_and_end_a_running_poll() {
    let (_scratch, server) = one_disk_server("changes-policy", &[]);
    let root = server.root();
    create_bucket(&root);
    let listing = |effect| statement(effect, "s3:ListBucketVersions", "arn:aws:s3:::bucket");
    let reader = root.create_user("reader");
    let allowed = ["'s3:prefix':'in/'", "'s3:delimiter':'/'"].map(|test| {
        format!(
            "{},'Condition':{{'StringEquals':{{{test}}}}}",
            listing("Allow")
        )
    });
    root.put_policy("User", "reader", &document(&allowed));
    reader.send(changes("").query("prefix", "in/")).ok();
    reader
        .send(changes("").query("delimiter", "/"))
        .assert_error(403, "AccessDenied");

    let mut poll = begin_poll(&root);
    root.put_bucket_policy("bucket", &document(&[listing("Deny") + ",'Principal':'*'"]));
    root.send(put("in/secret")).ok();
    poll.read_response("GET")
        .unwrap()
        .assert_error(403, "AccessDenied");
}
