//! Unusual requests whose responses were recorded from AWS.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_conformance::{Bucket, Dialect, endpoint};
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;

use crate::encryption_requests::{
    CUSTOMER_ALGORITHM, CUSTOMER_KEY, CUSTOMER_MD5, SSE, Sse, completion, etag,
};
use crate::upload_requests::{Upload, copying, fail, object, succeed};

#[test]
fn payload_hash_need_not_be_a_signed_header_but_cannot_be_changed() {
    const NAME: &str = "x-amz-content-sha256";
    let bucket = Bucket::create_blocking();
    let endpoint = endpoint();
    succeed(&bucket, object("PUT", &bucket));
    let link = || {
        object("GET", &bucket).presigned(&endpoint.signer, &endpoint.host, SigningTime::now(), "60")
    };
    let send = |request: Request| endpoint.connect().exchange(&request);
    let unsigned = || link().header(NAME, "UNSIGNED-PAYLOAD");
    send(unsigned()).ok();
    send(link().header(NAME, "0".repeat(64))).assert_error(403, "SignatureDoesNotMatch");
    send(unsigned().header(NAME, "other")).assert_error(403, "AccessDenied");
    assert_eq!(
        send(unsigned().header("x-amz-acl", "private")).field("HeadersNotSigned"),
        "x-amz-acl"
    );
}

#[test]
fn copy_source_may_be_a_url_of_the_same_endpoint() {
    let bucket = Bucket::create_blocking();
    let stored = succeed(&bucket, object("PUT", &bucket).body("content"));
    let copy = |host: &str| {
        Request::key("PUT", bucket.name(), "a/copy").header(
            "x-amz-copy-source",
            format!("https://{host}/{}/key", bucket.name()),
        )
    };
    assert!(
        succeed(&bucket, copy(&endpoint().host))
            .field("ETag")
            .contains(etag(&stored))
    );
    fail(&bucket, copy("other.invalid"), 400, "InvalidArgument");
}

#[tokio::test]
async fn errors_have_the_recorded_codes_and_texts() {
    let Some(bucket) = &Bucket::create_with_dialect(Dialect::Aws).await else {
        return;
    };
    succeed(bucket, object("PUT", bucket).body("0123456789"));
    let secret = |method| Sse::Customer(1).select(Request::key(method, bucket.name(), "secret"));
    succeed(bucket, secret("PUT"));
    let long_key = |method| {
        secret(method)
            .with(CUSTOMER_KEY, STANDARD.encode([1; 44]))
            .with(CUSTOMER_MD5, md5_base64(&[1; 44]))
    };
    fail(bucket, long_key("GET"), 403, "AccessDenied");
    let part = Upload::create(bucket, &[]).part(1, b"", None);
    let other_algorithm = secret("PUT").with(CUSTOMER_ALGORITHM, "KMS");
    let declared = md5_base64(b"a");
    let computed = md5_base64(b"b");
    let damaged = object("PUT", bucket)
        .header("content-md5", &declared)
        .body("b");
    let digests =
        format!("<ExpectedDigest>{declared}</ExpectedDigest><CalculatedDigest>{computed}<");
    let object_digests = digests.replace(&declared, "0cc175b9c0f1b6a831c399e269772661");
    let damaged_part = part.clone().with("content-md5", &declared).body("b");
    for (request, code, text) in [
        (long_key("PUT"), "InvalidArgument", "secret key was invalid"),
        (damaged.clone(), "BadDigest", object_digests.as_str()),
        (damaged_part, "BadDigest", digests.as_str()),
        (damaged.query("tagging", ""), "BadDigest", digests.as_str()),
        (
            copying(bucket, part.clone()).header("x-amz-copy-source-range", "bytes=100-200"),
            "InvalidRequest",
            "The specified copy range is invalid for the source object size",
        ),
        (
            Sse::Customer(1).select(part),
            "InvalidRequest",
            "The multipart upload initiate requested encryption.",
        ),
        (
            object("GET", bucket).query("response-cache-control", "東"),
            "InvalidArgument",
            "Header value cannot be represented using ISO-8859-1.",
        ),
        (
            other_algorithm.clone().header(SSE, "AES256"),
            "InvalidArgument",
            "is incompatible with the encryption method specified",
        ),
        (
            other_algorithm,
            "InvalidEncryptionAlgorithmError",
            "<ArgumentValue>KMS<",
        ),
    ] {
        let found = fail(bucket, request, 400, code).text();
        assert!(found.contains(text), "{found}");
    }
}

#[tokio::test]
async fn encoded_metadata_is_decoded_if_a_header_can_carry_its_text() {
    let Some(bucket) = &Bucket::create_with_dialect(Dialect::Aws).await else {
        return;
    };
    for (sent, returned) in [
        ("=?UTF-8?Q?actually-ascii?=", "actually-ascii"),
        ("=?UTF-8?B?YWJj?=", "abc"),
        ("=?UTF-8?B?YQpi?=", "=?UTF-8?B?YQpi?="),
        ("=?UTF-8?Q?=C3=84?=", "=?UTF-8?Q?=C3=84?="),
    ] {
        succeed(bucket, object("PUT", bucket).header("x-amz-meta-a", sent));
        assert_eq!(
            succeed(bucket, object("GET", bucket)).header("x-amz-meta-a"),
            Some(returned)
        );
    }
}

#[test]
fn completion_omits_the_default_checksum_of_content_that_needs_a_key() {
    let bucket = &Bucket::create_blocking();
    for sse in Sse::ALL {
        let upload = sse.create_upload(bucket);
        let part = succeed(bucket, sse.unlock(upload.part(1, b"part", None)));
        let completed = succeed(bucket, sse.unlock(completion(&upload, etag(&part))));
        assert_eq!(completed.text().contains("Checksum"), sse == Sse::S3);
        let head = sse
            .unlock(object("HEAD", bucket))
            .header("x-amz-checksum-mode", "ENABLED");
        assert!(
            succeed(bucket, head)
                .header("x-amz-checksum-crc64nvme")
                .is_some()
        );
    }
}
