//! Checks that the gateway makes before it transfers the bytes of a write: the quota of the target bucket, and
//! the payment for the source of a copy.

use std::fs;

use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::wire::Wire;

/// Applies a provisioning file with this content.
fn provision(wire: &Wire, content: &str) {
    let file = wire.scratch.path().join("provision.toml");
    fs::write(&file, content).unwrap();
    let output = wire.server.admin(&["provision", file.to_str().unwrap()]);
    assert!(output.status.success(), "{}", output.stderr);
}

fn set_quota(wire: &Wire, bytes: u64) {
    provision(
        wire,
        &format!("[[bucket]]\nname = \"bucket\"\nquota = {{ bytes = {bytes} }}"),
    );
}

fn put(len: usize) -> Request {
    Request::key("PUT", "bucket", "key").body(vec![7; len])
}

#[test]
fn upload_that_is_larger_than_the_quota_is_refused_before_its_body() {
    let wire = Wire::start("quota-early");
    set_quota(&wire, 1_000);
    let created = wire.ok(Request::key("POST", "bucket", "key").query("uploads", ""));
    let upload = xml::text(&created.body, "UploadId").unwrap();
    let part = put(1_001)
        .query("partNumber", "1")
        .query("uploadId", upload);
    for request in [put(1_001), part] {
        let request = request.header("expect", "100-continue");
        let mut connection = Connection::connect(wire.server.options().s3);
        connection.send(&request.signed(&wire.server.signer(), &wire.host()).head());
        let head = connection.read_head().unwrap();
        assert_eq!(head.status, 403);
        assert_eq!(head.header("x-cairn-effect"), Some("none"));
        let refused = connection.read_rest("PUT", head).unwrap();
        assert_eq!(refused.code().as_deref(), Some("QuotaExceeded"));
    }
    wire.ok(put(1_000));
}

#[test]
fn early_quota_check_refuses_nothing_that_the_commit_would_accept() {
    let wire = Wire::start("quota-changed");
    set_quota(&wire, 1_000);
    wire.ok(put(1));
    // The gateway has now cached the old quota.
    set_quota(&wire, 2_000);
    wire.ok(put(2_000));

    // In a bucket that is over its quota, an object may be replaced by one that is not larger.
    set_quota(&wire, 1_000);
    wire.ok(put(1_900));
    wire.ok(put(1_900));
    assert_eq!(
        wire.send(put(1_901)).code().as_deref(),
        Some("QuotaExceeded")
    );
}

#[test]
fn copy_from_a_requester_pays_bucket_requires_consent_to_pay() {
    let wire = Wire::start("copy-payer");
    let keys = ["reader", "secret-of-the-reader"];
    let [access_key, secret_key] = keys;
    provision(
        &wire,
        &format!(
            "[[user]]\nid = \"reader\"\naccess_key = \"{access_key}\"\nsecret_key = \"{secret_key}\""
        ),
    );
    let bucket = || Request::new("PUT", "/bucket");
    wire.ok(bucket().header("x-amz-object-ownership", "ObjectWriter"));
    wire.ok(put(10).header("x-amz-acl", "authenticated-read"));
    let payment =
        "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>";
    wire.ok(bucket().query("requestPayment", "").body(payment));
    assert_eq!(
        wire.send_as(keys, Request::new("PUT", "/target")).status,
        200
    );
    let created = wire.send_as(
        keys,
        Request::key("POST", "target", "copy").query("uploads", ""),
    );
    let upload = xml::text(&created.body, "UploadId").unwrap();

    let copy = Request::key("PUT", "target", "copy").header("x-amz-copy-source", "bucket/key");
    let part = copy
        .clone()
        .query("partNumber", "1")
        .query("uploadId", upload);
    for request in [copy, part] {
        // The first request loads the source bucket's settings into the gateway's cache.
        for _ in 0..2 {
            let refused = wire.send_as(keys, request.clone());
            assert_eq!(refused.code().as_deref(), Some("AccessDenied"));
        }
        let paid = wire.send_as(keys, request.header("x-amz-request-payer", "requester"));
        assert_eq!(paid.status_and_code(), (200, String::new()));
        assert_eq!(paid.header("x-amz-request-charged"), Some("requester"));
    }
}
