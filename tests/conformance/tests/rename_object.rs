//! `RenameObject`: forms of the source, conditions, client tokens and races.

use std::thread;

use cairn_conformance::Bucket;
use cairn_dev_tests::checksum::md5_hex;
use cairn_dev_tests::request::Request;

use crate::upload_requests::{Upload, element, fail, succeed};

const PAST: &str = "Mon, 01 Jan 2001 00:00:00 GMT";
const FUTURE: &str = "Fri, 01 Jan 2100 00:00:00 GMT";

fn rename(bucket: &Bucket, from: &str, to: &str) -> Request {
    Request::key("PUT", bucket.name(), to)
        .query("renameObject", "")
        .header("x-amz-rename-source", from)
}

/// Writes an object whose content is its key.
fn put(bucket: &Bucket, key: &str) {
    succeed(
        bucket,
        Request::key("PUT", bucket.name(), key).body(key.to_owned()),
    );
}

fn content(bucket: &Bucket, key: &str) -> String {
    let response = bucket
        .endpoint()
        .exchange(Request::key("GET", bucket.name(), key));
    if response.status == 404 {
        "absent".to_owned()
    } else {
        response.ok().text()
    }
}

#[tokio::test]
async fn sdk_renames_an_object() {
    let bucket = Bucket::create().await;
    bucket.put("old", vec![7_u8; 100_000]).await;
    let request = bucket.client().rename_object().bucket(bucket.name());
    request
        .key("new")
        .rename_source("old")
        .send()
        .await
        .unwrap();
    assert_eq!(bucket.keys().await, ["new"]);
    assert_eq!(bucket.get("new").await, vec![7_u8; 100_000]);
}

#[test]
fn renamed_object_keeps_its_parts_and_properties() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[("x-amz-tagging", "a=b"), ("x-amz-meta-a", "b")]);
    succeed(bucket, upload.fill(&vec![7; 100_000], None));
    let read = |key: &str| {
        let response = succeed(
            bucket,
            Request::key("GET", bucket.name(), key).query("partNumber", "1"),
        );
        let names = [
            "etag",
            "last-modified",
            "x-amz-meta-a",
            "x-amz-tagging-count",
            "x-amz-mp-parts-count",
        ];
        (
            names.map(|name| response.header(name).map(str::to_owned)),
            md5_hex(&response.body),
        )
    };
    let before = read("key");
    for from in ["key", "new"] {
        succeed(bucket, rename(bucket, from, "new"));
        assert_eq!(read("new"), before);
    }
    let missing = fail(bucket, rename(bucket, "key", "new"), 404, "NoSuchKey");
    assert_eq!(element(&missing, "Key"), "key");
}

#[test]
fn source_is_accepted_in_the_forms_that_clients_send() {
    let bucket = &Bucket::create_blocking();
    for (agent, source, key) in [
        ("sdk", "a/b", "a/b"),
        ("sdk", "/a%20b+c", "a b+c"),
        ("sdk", "100%?", "100%?"),
        ("sdk", "BUCKET/a", "a"),
        ("sdk", "/BUCKET/BUCKET/a", "BUCKET/a"),
        ("mountpoint-s3/1.19.0", "BUCKET/b", "BUCKET/b"),
    ] {
        let [source, key] = [source, key].map(|text| text.replace("BUCKET", bucket.name()));
        put(bucket, &key);
        succeed(
            bucket,
            rename(bucket, &source, "new").header("user-agent", agent),
        );
        assert_eq!(content(bucket, "new"), key);
    }
}

#[test]
fn each_condition_refuses_by_its_name_or_lets_the_rename_pass() {
    let bucket = &Bucket::create_blocking();
    for (prefix, key) in [("x-amz-rename-source-", "old"), ("", "new")] {
        let etag = md5_hex(key.as_bytes());
        for (condition, failing, passing) in [
            ("If-Match", "other", etag.as_str()),
            ("If-None-Match", "*", "other"),
            ("If-Modified-Since", FUTURE, PAST),
            ("If-Unmodified-Since", PAST, FUTURE),
        ] {
            put(bucket, "old");
            put(bucket, "new");
            let name = format!("{prefix}{condition}");
            let request =
                |value: &str| rename(bucket, "old", "new").header(&name.to_lowercase(), value);
            let refused = fail(bucket, request(failing), 412, "PreconditionFailed");
            assert_eq!(element(&refused, "Condition"), name);
            succeed(bucket, request(passing));
            assert_eq!(
                ["old", "new"].map(|key| content(bucket, key)),
                ["absent", "old"]
            );
        }
    }
}

#[test]
fn invalid_renames_change_nothing() {
    let bucket = &Bucket::create_blocking();
    put(bucket, "old");
    for (name, value, status, code) in [
        ("if-match", "other", 404, "NoSuchKey"),
        ("if-modified-since", PAST, 412, "PreconditionFailed"),
        ("if-unmodified-since", "yesterday", 400, "InvalidArgument"),
        ("x-amz-client-token", "two words", 400, "InvalidArgument"),
    ] {
        fail(
            bucket,
            rename(bucket, "old", "new").header(name, value),
            status,
            code,
        );
    }
    fail(bucket, rename(bucket, "/", "new"), 400, "InvalidArgument");
    assert_eq!(content(bucket, "old"), "old");

    let versioned = &Bucket::versioned_blocking();
    put(versioned, "old");
    let refused = fail(
        versioned,
        rename(versioned, "old", "new"),
        501,
        "NotImplemented",
    );
    assert!(element(&refused, "Message").contains("versioning"));
}

#[test]
fn repeated_token_succeeds_without_effect_unless_the_parameters_differ() {
    let bucket = &Bucket::create_blocking();
    let request = |to: &str| rename(bucket, "old", to).header("x-amz-client-token", "token");
    fail(bucket, request("new"), 404, "NoSuchKey");
    put(bucket, "old");
    succeed(bucket, request("new"));
    succeed(bucket, request("new"));
    put(bucket, "old");
    succeed(bucket, request("new"));
    for changed in [
        request("other"),
        request("new").header("if-none-match", "*"),
    ] {
        fail(bucket, changed, 400, "IdempotencyParameterMismatch");
    }
    assert_eq!(content(bucket, "old"), "old");
}

#[test]
fn racing_renames_have_one_winner() {
    let bucket = &Bucket::create_blocking();
    let keys = ["a", "b", "c", "d", "e", "f"];
    let race = |requests: [Request; 6]| {
        let endpoint = bucket.endpoint();
        let mut statuses = thread::scope(|scope| {
            let racers =
                requests.map(|request| scope.spawn(move || endpoint.exchange(request).status));
            racers.map(|racer| racer.join().unwrap())
        });
        statuses.sort_unstable();
        let present = keys.iter().filter(|key| content(bucket, key) != "absent");
        (statuses, present.count())
    };
    put(bucket, "old");
    let from_one = keys.map(|key| rename(bucket, "old", key));
    assert_eq!(race(from_one), ([200, 404, 404, 404, 404, 404], 1));
    for key in keys {
        put(bucket, key);
    }
    let onto_one = keys.map(|key| rename(bucket, key, "new").header("if-none-match", "*"));
    assert_eq!(race(onto_one), ([200, 412, 412, 412, 412, 412], 5));
    assert_eq!(content(bucket, &content(bucket, "new")), "absent");
}

#[test]
fn source_that_fits_two_objects_moves_neither() {
    let bucket = &Bucket::create_blocking();
    let name = bucket.name();
    put(bucket, "a");
    for key in [format!("{name}/a"), "/a".to_owned()] {
        put(bucket, &key);
        fail(bucket, rename(bucket, &key, "new"), 400, "InvalidArgument");
        succeed(bucket, rename(bucket, &format!("{name}/{key}"), "new"));
        assert_eq!(content(bucket, "new"), key);
    }
    assert_eq!(content(bucket, "a"), "a");
}
