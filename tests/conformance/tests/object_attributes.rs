use aws_sdk_s3::types::{
    ChecksumAlgorithm, ChecksumMode, ChecksumType, CompletedPart, ObjectAttributes,
};
use cairn_conformance::{
    Bucket, Dialect, MIN_PART_BYTES, assert_refused, completed_upload, endpoint,
};
use cairn_dev_tests::request::Request;

use crate::samples::content;

fn all_attributes() -> Vec<ObjectAttributes> {
    vec![
        ObjectAttributes::Etag,
        ObjectAttributes::Checksum,
        ObjectAttributes::ObjectParts,
        ObjectAttributes::StorageClass,
        ObjectAttributes::ObjectSize,
    ]
}

/// Uploads an object as the parts 1, 3 and 5 with checksums of this algorithm, and returns the checksums of the parts.
async fn upload(bucket: &Bucket, algorithm: ChecksumAlgorithm, kind: ChecksumType) -> Vec<String> {
    let create = bucket.create_multipart_upload("key");
    let create = create
        .checksum_algorithm(algorithm.clone())
        .checksum_type(kind);
    let upload = create.send().await.unwrap().upload_id.unwrap();
    let mut parts = Vec::new();
    let mut checksums = Vec::new();
    for (number, len) in [(1, MIN_PART_BYTES), (3, MIN_PART_BYTES), (5, 11)] {
        let put = bucket.upload_part("key");
        let put = put.upload_id(&upload).part_number(number);
        let put = put.checksum_algorithm(algorithm.clone());
        let put = put.body(content(&format!("{number}"), len).into());
        let part = put.send().await.unwrap();
        let checksum = part.checksum_sha256().or(part.checksum_crc32());
        checksums.push(checksum.unwrap().to_owned());
        let done = CompletedPart::builder()
            .part_number(number)
            .set_e_tag(part.e_tag)
            .set_checksum_sha256(part.checksum_sha256)
            .set_checksum_crc32(part.checksum_crc32);
        parts.push(done.build());
    }
    let complete = bucket.complete_multipart_upload("key").upload_id(&upload);
    let complete = complete.multipart_upload(completed_upload(parts.clone()));
    let first = complete.clone().send().await.unwrap();
    // A client that missed the response may repeat the request.
    let again = complete.send().await.unwrap();
    assert_eq!(first.e_tag(), again.e_tag());
    assert_eq!(first.checksum_sha256(), again.checksum_sha256());
    assert_eq!(first.checksum_crc32(), again.checksum_crc32());
    checksums
}

#[tokio::test]
async fn single_put_object_has_no_parts() {
    let bucket = Bucket::create().await;
    let put = bucket.put_object("key");
    let put = put.checksum_algorithm(ChecksumAlgorithm::Sha256);
    let put = put.body(b"body".to_vec().into()).send().await.unwrap();
    let get = bucket
        .get_object_attributes("key")
        .set_object_attributes(Some(all_attributes()));
    let attributes = get.send().await.unwrap();
    assert_eq!(
        attributes.e_tag(),
        put.e_tag().map(|etag| etag.trim_matches('"'))
    );
    let checksum = attributes.checksum().unwrap();
    assert_eq!(checksum.checksum_sha256(), put.checksum_sha256());
    assert_eq!(checksum.checksum_type(), Some(&ChecksumType::FullObject));
    assert_eq!(attributes.object_parts(), None);
    assert_eq!(attributes.object_size(), Some(4));
    assert_eq!(
        attributes
            .storage_class()
            .map(aws_sdk_s3::types::StorageClass::as_str),
        Some("STANDARD")
    );
    assert!(attributes.last_modified().is_some());
    assert_eq!(
        (attributes.version_id(), attributes.delete_marker()),
        (None, None)
    );

    let get = bucket
        .get_object_attributes("key")
        .object_attributes(ObjectAttributes::ObjectSize);
    let attributes = get.send().await.unwrap();
    assert_eq!(
        (attributes.e_tag(), attributes.object_size()),
        (None, Some(4))
    );
}

#[tokio::test]
async fn parts_are_paged_and_have_checksums() {
    let bucket = Bucket::create().await;
    let kind = ChecksumType::Composite;
    let checksums = upload(&bucket, ChecksumAlgorithm::Sha256, kind.clone()).await;
    let get = || {
        let get = bucket.get_object_attributes("key");
        get.set_object_attributes(Some(all_attributes()))
    };
    let attributes = get().send().await.unwrap();
    assert_eq!(
        attributes.object_size().unwrap().cast_unsigned(),
        2 * MIN_PART_BYTES + 11
    );
    let checksum = attributes.checksum().unwrap();
    let counts_parts = checksum.checksum_sha256().unwrap().ends_with("-3");
    assert_eq!(counts_parts, endpoint().dialect == Dialect::Ceph);
    assert_eq!(checksum.checksum_type(), Some(&kind));
    let parts = attributes.object_parts().unwrap();
    assert_eq!(parts.total_parts_count(), Some(3));
    assert_eq!(parts.is_truncated(), Some(false));
    let rows = |parts: &[aws_sdk_s3::types::ObjectPart]| -> Vec<_> {
        let row = |part: &aws_sdk_s3::types::ObjectPart| {
            let checksum = part.checksum_sha256().unwrap().to_owned();
            (part.part_number().unwrap(), checksum)
        };
        parts.iter().map(row).collect()
    };
    let expected: Vec<(i32, String)> = (1..).zip(checksums).collect();
    assert_eq!(rows(parts.parts()), expected);

    let page = get()
        .max_parts(1)
        .part_number_marker("1")
        .send()
        .await
        .unwrap();
    let parts = page.object_parts().unwrap();
    assert_eq!(parts.total_parts_count(), Some(3));
    assert_eq!(parts.max_parts(), Some(1));
    assert_eq!(parts.part_number_marker(), Some("1"));
    assert_eq!(parts.next_part_number_marker(), Some("2"));
    assert_eq!(parts.is_truncated(), Some(true));
    assert_eq!(rows(parts.parts()), expected[1..2]);
    let last = get()
        .max_parts(5)
        .part_number_marker("2")
        .send()
        .await
        .unwrap();
    let parts = last.object_parts().unwrap();
    assert_eq!(parts.is_truncated(), Some(false));
    assert_eq!(rows(parts.parts()), expected[2..]);
}

#[tokio::test]
async fn get_and_head_of_part_return_its_checksum() {
    for (dialect, algorithm, kind) in [
        (
            Dialect::Aws,
            ChecksumAlgorithm::Sha256,
            ChecksumType::Composite,
        ),
        (
            Dialect::Ceph,
            ChecksumAlgorithm::Crc32,
            ChecksumType::FullObject,
        ),
    ] {
        let Some(bucket) = Bucket::create_with_dialect(dialect).await else {
            continue;
        };
        let checksums = upload(&bucket, algorithm, kind.clone()).await;
        for (number, checksum) in (1..).zip(&checksums) {
            let get = bucket.get_object("key");
            let get = get.part_number(number).checksum_mode(ChecksumMode::Enabled);
            let part = get.send().await.unwrap();
            assert_eq!(part.parts_count(), Some(3));
            assert_eq!(part.checksum_type(), Some(&kind));
            let attributes = part.checksum_sha256().or(part.checksum_crc32());
            assert_eq!(attributes, Some(checksum.as_str()));
            let head = bucket.head_object("key");
            let head = head
                .part_number(number)
                .checksum_mode(ChecksumMode::Enabled);
            let head = head.send().await.unwrap();
            assert_eq!(head.parts_count(), Some(3));
            let attributes = head.checksum_sha256().or(head.checksum_crc32());
            assert_eq!(attributes, Some(checksum.as_str()));
            assert_eq!(head.content_length(), part.content_length());
        }
        let last = 2 * MIN_PART_BYTES - 1;
        for (range, expected) in [
            (format!("{MIN_PART_BYTES}-{last}"), checksums.get(1)),
            ("-11".to_owned(), checksums.get(2)),
            (format!("{MIN_PART_BYTES}-{}", last - 1), None),
            (format!("1-{MIN_PART_BYTES}"), None),
            (format!("0-{last}"), None),
        ] {
            let get = bucket.get_object("key").range(format!("bytes={range}"));
            let get = get.checksum_mode(ChecksumMode::Enabled);
            let get = get.send().await.unwrap();
            let head = bucket.head_object("key").range(format!("bytes={range}"));
            let head = head.checksum_mode(ChecksumMode::Enabled);
            let head = head.send().await.unwrap();
            let expected = expected.map(String::as_str);
            let of_get = get.checksum_sha256().or(get.checksum_crc32());
            let of_head = head.checksum_sha256().or(head.checksum_crc32());
            assert_eq!([of_get, of_head], [expected; 2], "{range}");
            assert_eq!(head.parts_count(), None);
            // The SDK verifies the checksum.
            get.body.collect().await.unwrap();
        }
        // Without the checksum mode, no checksum is returned.
        let head = bucket.head_object("key");
        let head = head.part_number(1).send().await.unwrap();
        assert_eq!(
            (head.checksum_sha256(), head.checksum_crc32()),
            (None, None)
        );
    }
}

#[tokio::test]
async fn attributes_are_those_of_requested_version() {
    let bucket = Bucket::versioned().await;
    let first = bucket.put("key", b"1".to_vec()).await.version_id.unwrap();
    bucket.put("key", b"22".to_vec()).await;
    let get = |version: Option<String>| {
        let get = bucket
            .get_object_attributes("key")
            .object_attributes(ObjectAttributes::ObjectSize);
        get.set_version_id(version).send()
    };
    assert_eq!(get(None).await.unwrap().object_size(), Some(2));
    let old = get(Some(first.clone())).await.unwrap();
    assert_eq!(
        (old.object_size(), old.version_id()),
        (Some(1), Some(first.as_str()))
    );
    bucket.delete_object("key").send().await.unwrap();
    assert_refused(get(None).await, 404, "NoSuchKey");
}

#[test]
fn invalid_attribute_requests_are_rejected() {
    let bucket = Bucket::create_blocking();
    let get = |headers: &[(&str, &str)]| {
        let mut get = Request::key("GET", bucket.name(), "key").query("attributes", "");
        for (name, value) in headers {
            get = get.header(name, *value);
        }
        endpoint().exchange(get).status_and_code()
    };
    let name = "x-amz-object-attributes";
    let invalid = (400, "InvalidArgument".to_owned());
    assert_eq!(get(&[(name, "ETag,Other")]), invalid);
    assert_eq!(
        get(&[(name, "ETag"), ("x-amz-part-number-marker", "-1")]),
        invalid
    );
    assert_eq!(get(&[]), (400, "InvalidRequest".to_owned()));
    assert_eq!(get(&[(name, "ETag")]), (404, "NoSuchKey".to_owned()));
}
