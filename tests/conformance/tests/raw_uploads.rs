//! Conditions, error details and listing markers of multipart uploads.

use cairn_conformance::{Bucket, Dialect};
use cairn_dev_tests::checksum::{md5_hex, multipart_etag};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::upload_requests::{Upload, creation, element, fail, object, succeed, upload_listing};

const CONFLICT: &str = "ConditionalRequestConflict";

fn put(bucket: &Bucket, body: &'static str) {
    succeed(bucket, object("PUT", bucket).body(body));
}

#[test]
fn conditional_completion_conflicts_with_write_during_upload() {
    for bucket in &[Bucket::create_blocking(), Bucket::versioned_blocking()] {
        put(bucket, "old");
        let complete = Upload::create(bucket, &[]).fill(b"new", None);
        let if_match = complete.clone().header("if-match", md5_hex(b"old"));
        put(bucket, "other");
        fail(bucket, if_match.clone(), 412, "PreconditionFailed");
        put(bucket, "old");
        let error = fail(bucket, if_match.clone(), 409, CONFLICT);
        assert_eq!(element(&error, "Condition"), "If-Match");
        assert_eq!(element(&error, "Key"), "key");

        succeed(bucket, object("DELETE", bucket));
        fail(bucket, if_match, 404, "NoSuchKey");
        fail(
            bucket,
            complete.clone().header("if-none-match", "*"),
            409,
            CONFLICT,
        );
        let restarted = Upload::create(bucket, &[]).fill(b"new", None);
        succeed(bucket, restarted.header("if-none-match", "*"));
        succeed(bucket, complete);
    }
}

#[test]
fn change_of_tags_during_upload_is_no_conflict() {
    let bucket = &Bucket::create_blocking();
    succeed(bucket, object("PUT", bucket).header("x-amz-tagging", "a=b"));
    let complete = Upload::create(bucket, &[]).fill(b"new", None);
    succeed(bucket, object("DELETE", bucket).query("tagging", ""));
    succeed(bucket, complete.header("if-match", md5_hex(b"")));
}

#[test]
fn condition_of_creation_is_checked_at_creation_and_at_completion() {
    let bucket = &Bucket::create_blocking();
    let first_etag = multipart_etag(&[b"first"]);
    for (name, value, body) in [
        ("If-None-Match", "*", "first"),
        ("If-Match", &first_etag, "second"),
    ] {
        let create = || Upload::create(bucket, &[(name, value)]);
        let winner = create();
        let loser = create();
        succeed(
            bucket,
            winner.fill(body.as_bytes(), None).header(name, value),
        );
        let error = fail(bucket, loser.fill(b"late", None), 412, "PreconditionFailed");
        assert_eq!(element(&error, "Condition"), name);
        fail(
            bucket,
            creation(bucket).header(name, value),
            412,
            "PreconditionFailed",
        );
        assert_eq!(succeed(bucket, object("GET", bucket)).text(), body);
    }
}

#[test]
fn completion_without_document_looks_up_upload_first() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[]);
    let error = fail(bucket, upload.request("POST"), 400, "InvalidRequest");
    assert_eq!(
        element(&error, "Message"),
        "You must specify at least one part"
    );
    let unknown = object("POST", bucket).query("uploadId", "unknown");
    assert_eq!(
        element(&fail(bucket, unknown, 404, "NoSuchUpload"), "UploadId"),
        "unknown"
    );
}

#[tokio::test]
async fn completion_without_document_is_malformed_in_ceph_dialect() {
    let Some(bucket) = &Bucket::create_with_dialect(Dialect::Ceph).await else {
        return;
    };
    fail(
        bucket,
        Upload::create(bucket, &[]).request("POST"),
        400,
        "MalformedXML",
    );
}

#[test]
fn errors_of_completion_name_upload_part_and_sizes() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[]);
    let wrong_size = upload
        .fill(b"body", None)
        .header("x-amz-mp-object-size", "5");
    let error = fail(bucket, wrong_size, 400, "InvalidRequest");
    assert_eq!(
        element(&error, "Message"),
        "The provided 'x-amz-mp-object-size' header value 5 does not match what was computed: 4"
    );

    let two_parts = upload.completion(&[b"body", b"end"], None);
    let error = fail(bucket, two_parts.clone(), 400, "InvalidPart");
    assert_eq!(element(&error, "UploadId"), upload.id);
    assert_eq!(element(&error, "PartNumber"), "2");
    assert_eq!(element(&error, "ETag"), md5_hex(b"end"));

    succeed(bucket, upload.part(2, b"end", None));
    let error = fail(bucket, two_parts.clone(), 400, "EntityTooSmall");
    assert_eq!(element(&error, "ETag"), md5_hex(b"body"));

    let unordered = String::from_utf8_lossy(&two_parts.body).replace(">1<", ">3<");
    let error = fail(bucket, two_parts.body(unordered), 400, "InvalidPartOrder");
    assert_eq!(element(&error, "UploadId"), upload.id);
}

#[test]
fn last_pages_have_next_markers() {
    let bucket = &Bucket::create_blocking();
    let markers = || {
        let page = succeed(bucket, upload_listing(bucket));
        ["NextKeyMarker", "NextUploadIdMarker"].map(|name| element(&page, name))
    };
    assert_eq!(markers(), ["", ""]);
    let upload = Upload::create(bucket, &[]);
    assert_eq!(markers(), ["key", &upload.id]);
    let parts = succeed(bucket, upload.request("GET"));
    assert_eq!(element(&parts, "NextPartNumberMarker"), "0");
}

#[test]
fn upload_marker_may_be_aborted_but_not_of_another_key() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[]);
    succeed(
        bucket,
        Request::key("POST", bucket.name(), "later").query("uploads", ""),
    );
    let after = |key| {
        upload_listing(bucket)
            .query("key-marker", key)
            .query("upload-id-marker", &upload.id)
    };
    let keys = |request| xml::texts(&succeed(bucket, request).body, "Key");
    let error = fail(bucket, after("later"), 400, "InvalidArgument");
    assert_eq!(element(&error, "Message"), "Invalid uploadId marker");
    assert_eq!(element(&error, "ArgumentValue"), upload.id);
    assert_eq!(keys(after("")), ["key", "later"]);
    assert_eq!(keys(after("key")), ["later"]);
    succeed(bucket, upload.request("DELETE"));
    assert_eq!(keys(after("key")), ["later"]);
}
