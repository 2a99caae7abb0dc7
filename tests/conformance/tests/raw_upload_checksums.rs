//! Checksums of multipart uploads: the default checksum, the requirements of each checksum type, and the
//! checksums in responses.

use cairn_conformance::{Bucket, Dialect, MIN_PART_BYTES};
use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::SigningTime;

use crate::samples::content;
use crate::upload_requests::{
    Upload, attributes, checksum_element, copying, creation, element, fail, object, succeed,
};

const ALGORITHM: &str = "x-amz-checksum-algorithm";
const TYPE: &str = "x-amz-checksum-type";

fn head(bucket: &Bucket) -> Request {
    object("HEAD", bucket).header("x-amz-checksum-mode", "ENABLED")
}

#[track_caller]
fn assert_no_checksum(response: &Response) {
    let all = format!("{:?} {}", response.headers, response.text());
    assert!(!all.to_lowercase().contains("checksum"), "{all}");
}

#[track_caller]
fn assert_error(bucket: &Bucket, request: Request, code: &str, message: &str) {
    assert_eq!(
        element(&fail(bucket, request, 400, code), "Message"),
        message
    );
}

#[test]
fn upload_without_algorithm_gets_crc64nvme_and_shows_no_part_checksums() {
    let bucket = &Bucket::create_blocking();
    let first = content("1", MIN_PART_BYTES);
    let second = content("2", MIN_PART_BYTES);
    succeed(bucket, object("PUT", bucket).body("copied"));
    let upload = Upload::create(bucket, &[]);
    let crc32 = Algorithm::Crc32;
    let declared = succeed(bucket, upload.part(1, &first, Some(crc32)));
    assert_eq!(
        declared.header(crc32.header()).unwrap(),
        crc32.value(&first)
    );
    assert_no_checksum(&succeed(bucket, upload.part(2, &second, None)));
    assert_no_checksum(&succeed(bucket, copying(bucket, upload.part(3, b"", None))));
    assert_no_checksum(&succeed(bucket, upload.request("GET")));

    let bodies: [&[u8]; 3] = [&first, &second, b"copied"];
    let expected = Algorithm::Crc64Nvme.value(&bodies.concat());
    for request in [
        upload.completion(&bodies, None),
        attributes(bucket, "Checksum"),
    ] {
        let response = succeed(bucket, request);
        assert_eq!(element(&response, "ChecksumCRC64NVME"), expected);
        assert_eq!(element(&response, "ChecksumType"), "FULL_OBJECT");
    }
    assert_no_checksum(&succeed(bucket, head(bucket).query("partNumber", "3")));
    let parts = succeed(bucket, attributes(bucket, "ObjectParts")).text();
    assert!(parts.contains("<ObjectParts><PartsCount>3</PartsCount></ObjectParts>"));
}

#[test]
fn upload_without_algorithm_verifies_checksums_in_completion() {
    let bucket = &Bucket::create_blocking();
    let complete = Upload::create(bucket, &[]).fill(b"body", Some(Algorithm::Crc32));
    let declaring = |algorithm: Algorithm, body: &[u8]| {
        complete
            .clone()
            .header(algorithm.header(), algorithm.value(body))
    };
    fail(
        bucket,
        declaring(Algorithm::Sha1, b"body"),
        400,
        "InvalidRequest",
    );
    fail(
        bucket,
        declaring(Algorithm::Crc64Nvme, b"other"),
        400,
        "BadDigest",
    );
    succeed(bucket, declaring(Algorithm::Crc64Nvme, b"body"));
}

#[test]
fn digests_and_xxhashes_give_composite_checksums_only() {
    let bucket = &Bucket::create_blocking();
    let first = content("1", MIN_PART_BYTES);
    let bodies: [&[u8]; 2] = [&first, b"copied"];
    for algorithm in [
        Algorithm::Sha512,
        Algorithm::Md5,
        Algorithm::XxHash64,
        Algorithm::XxHash3,
        Algorithm::XxHash128,
    ] {
        let full = creation(bucket)
            .header(ALGORITHM, algorithm.name())
            .header(TYPE, "FULL_OBJECT");
        fail(bucket, full, 400, "InvalidRequest");
        let name = checksum_element(algorithm);
        succeed(bucket, object("PUT", bucket).body("copied"));
        let upload = Upload::create(bucket, &[(ALGORITHM, algorithm.name())]);
        for request in [
            copying(bucket, upload.part(2, b"", None)),
            upload.request("GET"),
        ] {
            assert_eq!(
                element(&succeed(bucket, request), &name),
                algorithm.value(b"copied")
            );
        }
        succeed(bucket, upload.part(1, &first, Some(algorithm)));

        let expected = algorithm.composite(&bodies);
        let complete = upload
            .completion(&bodies, Some(algorithm))
            .header(algorithm.header(), &expected);
        assert_eq!(element(&succeed(bucket, complete), &name), expected);
        assert_eq!(
            succeed(bucket, head(bucket))
                .header(algorithm.header())
                .unwrap(),
            expected
        );
        let attribute = element(&succeed(bucket, attributes(bucket, "Checksum")), &name);
        assert_eq!(format!("{attribute}-2"), expected);
    }
}

#[test]
fn composite_upload_requires_checksum_of_each_part() {
    let bucket = &Bucket::create_blocking();
    let upload = Upload::create(bucket, &[(ALGORITHM, "SHA256")]);
    let message = "Checksum Type mismatch occurred, expected checksum Type: sha256, actual checksum Type: null";
    assert_error(
        bucket,
        upload.part(1, b"body", None),
        "InvalidRequest",
        message,
    );
    let complete = upload.fill(b"body", Some(Algorithm::Sha256));
    let message = "The upload was created using a sha256 checksum. The complete request must include the \
                   checksum for each part. It was missing for part 1 in the request.";
    assert_error(
        bucket,
        upload.completion(&[b"body"], None),
        "InvalidRequest",
        message,
    );
    let message = "The sha1 you specified for part 1 did not match what we received.";
    assert_error(
        bucket,
        upload.completion(&[b"body"], Some(Algorithm::Sha1)),
        "BadDigest",
        message,
    );
    succeed(bucket, complete);
}

#[tokio::test]
async fn ceph_dialect_computes_missing_checksums_of_composite_upload() {
    let Some(bucket) = &Bucket::create_with_dialect(Dialect::Ceph).await else {
        return;
    };
    let complete = Upload::create(bucket, &[(ALGORITHM, "SHA256")]).fill(b"body", None);
    for request in [complete, attributes(bucket, "Checksum")] {
        assert_eq!(
            element(&succeed(bucket, request), "ChecksumSHA256"),
            Algorithm::Sha256.composite(&[b"body"])
        );
    }
}

#[test]
fn presigned_writes_ignore_checksum_in_query_and_need_none() {
    let bucket = &Bucket::create_blocking();
    let endpoint = bucket.endpoint();
    let sha256 = Algorithm::Sha256;
    let upload = Upload::create(bucket, &[(ALGORITHM, "SHA256")]);
    let part = upload.part(1, b"body", None);
    let put = object("PUT", bucket).body("body");
    let of_empty_body = |request: &Request, algorithm: Algorithm| {
        request
            .clone()
            .query("x-amz-sdk-checksum-algorithm", algorithm.name())
            .query(algorithm.header(), algorithm.value(b""))
    };
    for request in [
        of_empty_body(&put, Algorithm::Crc32),
        of_empty_body(&put, sha256),
        of_empty_body(&part, sha256),
        part,
    ] {
        let request =
            request.presigned(&endpoint.signer, &endpoint.host, SigningTime::now(), "600");
        assert_eq!(endpoint.connect().exchange(&request).status, 200);
    }
    succeed(bucket, upload.completion(&[b"body"], Some(sha256)));
}

#[test]
fn full_object_upload_needs_no_checksums_of_parts() {
    let bucket = &Bucket::create_blocking();
    for algorithm in [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64Nvme] {
        let upload = Upload::create(
            bucket,
            &[(ALGORITHM, algorithm.name()), (TYPE, "FULL_OBJECT")],
        );
        let complete = upload.fill(b"body", None);
        let name = algorithm.name().to_lowercase();
        let message = format!("The {name} you specified did not match the calculated checksum.");
        for declared in [algorithm, Algorithm::Sha1] {
            let wrong = complete
                .clone()
                .header(declared.header(), declared.value(b"other"));
            assert_error(bucket, wrong, "BadDigest", &message);
        }
        succeed(bucket, complete);
        // The only part is the whole object, so a read of it has the object's checksum.
        let part = succeed(bucket, head(bucket).query("partNumber", "1"));
        assert_eq!(
            part.header(algorithm.header()).unwrap(),
            algorithm.value(b"body")
        );
    }
}

#[test]
fn completion_must_name_checksum_type_of_upload() {
    let bucket = &Bucket::create_blocking();
    for (headers, mode) in [
        ([(ALGORITHM, "CRC64NVME")].as_slice(), "FULL_OBJECT"),
        (&[], "null"),
    ] {
        let complete = Upload::create(bucket, headers).fill(b"body", None);
        let message = format!(
            "The upload was created using the {mode} checksum mode. The complete request must use the same \
             checksum mode."
        );
        assert_error(
            bucket,
            complete.header(TYPE, "COMPOSITE"),
            "InvalidRequest",
            &message,
        );
    }
}
