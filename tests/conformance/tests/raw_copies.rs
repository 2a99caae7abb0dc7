//! Checksums of copies, and conditions on their destination.

use cairn_conformance::Bucket;
use cairn_dev_tests::checksum::{Algorithm, md5_hex};
use cairn_dev_tests::request::Request;

use crate::upload_requests::{Upload, checksum_element, copying, element, fail, object, succeed};

#[test]
fn copy_onto_itself_computes_requested_checksum_and_later_copies_keep_it() {
    let bucket = &Bucket::create_blocking();
    succeed(bucket, object("PUT", bucket).body("body"));
    for algorithm in Algorithm::ALL {
        let onto_itself = object("PUT", bucket)
            .header("x-amz-storage-class", "STANDARD")
            .header("x-amz-checksum-algorithm", algorithm.name());
        for request in [onto_itself, Request::key("PUT", bucket.name(), "other")] {
            let copied = succeed(bucket, copying(bucket, request));
            assert_eq!(
                element(&copied, &checksum_element(algorithm)),
                algorithm.value(b"body")
            );
        }
    }
}

#[test]
fn copy_checks_conditions_on_destination() {
    let bucket = &Bucket::create_blocking();
    succeed(bucket, object("PUT", bucket).body("body"));
    let copy = || copying(bucket, Request::key("PUT", bucket.name(), "other"));
    let if_absent = copy().header("if-none-match", "*");
    // The ETags have no quotes, as some clients send them.
    let if_match = |body: &[u8]| copy().header("if-match", md5_hex(body));
    fail(bucket, if_match(b"body"), 404, "NoSuchKey");
    succeed(bucket, if_absent.clone());
    fail(bucket, if_absent, 412, "PreconditionFailed");
    fail(bucket, if_match(b"other"), 412, "PreconditionFailed");
    succeed(bucket, if_match(b"body"));
}

#[test]
fn copy_of_old_version_keeps_its_metadata() {
    let bucket = &Bucket::versioned_blocking();
    let name = "x-amz-meta-age";
    let [old, _] =
        ["old", "new"].map(|age| succeed(bucket, object("PUT", bucket).header(name, age)));
    let version = old.header("x-amz-version-id").unwrap();
    let source = format!("{}/key?versionId={version}", bucket.name());
    succeed(
        bucket,
        object("PUT", bucket).header("x-amz-copy-source", source),
    );
    assert_eq!(
        succeed(bucket, object("HEAD", bucket)).header(name),
        Some("old")
    );
}

#[test]
fn large_multipart_object_gets_an_md5_etag_from_a_copy_onto_itself() {
    let bucket = &Bucket::create_blocking();
    let body = vec![7_u8; 17 << 20];
    succeed(bucket, Upload::create(bucket, &[]).fill(&body, None));
    let copy = copying(bucket, object("PUT", bucket)).header("x-amz-metadata-directive", "REPLACE");
    succeed(bucket, copy);
    let read = succeed(bucket, object("GET", bucket));
    assert_eq!(
        read.header("etag").unwrap().trim_matches('"'),
        md5_hex(&body)
    );
    assert!(read.body == body);
}
