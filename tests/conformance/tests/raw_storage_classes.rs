//! Storage classes that no operator has mapped, which are stored and reported as labels.

use cairn_conformance::Bucket;
use cairn_dev_tests::request::Request;

use crate::upload_requests::{
    Upload, attributes, copying, creation, element, fail, object, succeed, upload_listing,
};

const HEADER: &str = "x-amz-storage-class";

/// Asserts that every response that describes the bucket's only object reports this storage class.
fn assert_class(bucket: &Bucket, class: &str) {
    for method in ["GET", "HEAD"] {
        let response = succeed(bucket, object(method, bucket));
        assert_eq!(
            response.header(HEADER),
            (class != "STANDARD").then_some(class)
        );
    }
    let list = || Request::new("GET", format!("/{}", bucket.name()));
    for request in [
        list(),
        list().query("list-type", "2"),
        list().query("versions", ""),
        attributes(bucket, "StorageClass"),
    ] {
        assert_eq!(element(&succeed(bucket, request), "StorageClass"), class);
    }
}

#[test]
fn each_class_is_reported_by_reads_listings_and_attributes() {
    let bucket = &Bucket::create_blocking();
    for class in [
        "REDUCED_REDUNDANCY",
        "STANDARD_IA",
        "ONEZONE_IA",
        "INTELLIGENT_TIERING",
        "GLACIER_IR",
        "GLACIER",
        "DEEP_ARCHIVE",
        "STANDARD",
    ] {
        succeed(
            bucket,
            object("PUT", bucket).header(HEADER, class).body("body"),
        );
        assert_class(bucket, class);
    }
}

#[test]
fn upload_passes_its_class_to_object() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[(HEADER, "STANDARD_IA")]);
    for request in [upload_listing(bucket), upload.request("GET")] {
        assert_eq!(
            element(&succeed(bucket, request), "StorageClass"),
            "STANDARD_IA"
        );
    }
    succeed(bucket, upload.fill(b"body", None));
    assert_class(bucket, "STANDARD_IA");
}

#[test]
fn copy_gets_class_of_request_and_never_that_of_source() {
    let bucket = &Bucket::create_blocking();
    succeed(bucket, object("PUT", bucket).body("body"));
    for (directive, class) in [("COPY", "ONEZONE_IA"), ("REPLACE", "GLACIER_IR")] {
        let copy =
            copying(bucket, object("PUT", bucket)).header("x-amz-metadata-directive", directive);
        succeed(bucket, copy.header(HEADER, class));
        assert_class(bucket, class);
    }
    let other = |method| Request::key(method, bucket.name(), "other");
    succeed(bucket, copying(bucket, other("PUT")));
    assert_eq!(succeed(bucket, other("HEAD")).header(HEADER), None);
}

#[test]
fn classes_that_general_purpose_buckets_lack_are_rejected() {
    let bucket = &Bucket::create_blocking();
    let put = || object("PUT", bucket);
    for class in ["OUTPOSTS", "EXPRESS_ONEZONE", "standard_ia"] {
        for request in [put(), copying(bucket, put()), creation(bucket)] {
            let error = fail(
                bucket,
                request.header(HEADER, class),
                400,
                "InvalidStorageClass",
            );
            assert_eq!(element(&error, "StorageClassRequested"), class);
        }
    }
}

#[test]
fn archive_class_without_a_cold_tier_counts_as_restored() {
    let bucket = &Bucket::create_blocking();
    let restored = Some("ongoing-request=\"false\"");
    for (class, status, state) in [("GLACIER", 200, restored), ("GLACIER_IR", 403, None)] {
        succeed(bucket, object("PUT", bucket).header(HEADER, class));
        let restore = object("POST", bucket).query("restore", "");
        let restore = restore.body("<RestoreRequest><Days>1</Days></RestoreRequest>");
        assert_eq!(bucket.endpoint().exchange(restore).status, status);
        let read = succeed(bucket, object("GET", bucket));
        assert_eq!(read.header("x-amz-restore"), state);
    }
}
