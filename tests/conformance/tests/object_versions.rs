//! Writes, reads, deletes and copies of object versions.

use aws_sdk_s3::operation::delete_object::DeleteObjectOutput;
use aws_sdk_s3::types::BucketVersioningStatus::{Enabled, Suspended};
use cairn_conformance::{Bucket, MIN_PART_BYTES, assert_refused, completed_upload, endpoint};
use cairn_dev_tests::request::Request;

use crate::samples::{assert_bytes, content};

/// Writes an object and returns its version id.
async fn put(bucket: &Bucket, key: &str, body: &[u8]) -> String {
    let put = bucket.put(key, body.to_vec()).await;
    put.version_id.expect("a version id")
}

async fn delete(bucket: &Bucket, key: &str, version: Option<&str>) -> DeleteObjectOutput {
    let delete = bucket
        .delete_object(key)
        .set_version_id(version.map(str::to_owned));
    delete.send().await.unwrap()
}

async fn read(bucket: &Bucket, key: &str, version: &str) -> Vec<u8> {
    let get = bucket.get_object(key).version_id(version);
    let get = get.send().await.unwrap();
    assert_eq!(get.version_id(), Some(version));
    get.body.collect().await.unwrap().to_vec()
}

#[tokio::test]
async fn each_version_is_readable_by_id_and_newest_without_id() {
    let bucket = Bucket::versioned().await;
    let mut versions = Vec::new();
    for len in [0, 100, 20_000, 3_000_000] {
        let body = content(&len.to_string(), len);
        versions.push((put(&bucket, "key", &body).await, body));
    }
    for (version, body) in &versions {
        assert_bytes(&read(&bucket, "key", version).await, body);
        let head = bucket.head_object("key").version_id(version);
        let head = head.send().await.unwrap();
        assert_eq!(head.version_id(), Some(version.as_str()));
        assert_eq!(head.content_length(), i64::try_from(body.len()).ok());
    }
    let (newest, body) = versions.last().unwrap();
    let get = bucket.get_object("key").send().await.unwrap();
    assert_eq!(get.version_id(), Some(newest.as_str()));
    assert_bytes(&get.body.collect().await.unwrap().to_vec(), body);
    assert_eq!(bucket.keys().await, ["key"]);
}

#[tokio::test]
async fn unversioned_bucket_returns_no_version_id() {
    let bucket = Bucket::create().await;
    let put = bucket.put("key", b"body".to_vec()).await;
    assert_eq!(put.version_id(), None);
    let get = bucket.get_object("key").send().await.unwrap();
    assert_eq!(get.version_id(), None);
    let deleted = delete(&bucket, "key", None).await;
    assert_eq!(
        (deleted.version_id(), deleted.delete_marker()),
        (None, None)
    );
    // Although the responses contain no version id, the object has the version id `null`.
    bucket.put("key", b"body".to_vec()).await;
    assert_eq!(read(&bucket, "key", "null").await, b"body");
    delete(&bucket, "key", Some("null")).await;
    assert!(!bucket.has("key").await);
}

#[tokio::test]
async fn deleting_delete_marker_restores_object() {
    let bucket = Bucket::versioned().await;
    let version = put(&bucket, "key", b"body").await;
    let deleted = delete(&bucket, "key", None).await;
    assert_eq!(deleted.delete_marker(), Some(true));
    let marker = deleted.version_id.unwrap();
    assert_ne!(marker, version);

    let get = bucket.get_object("key");
    assert_refused(get.send().await, 404, "NoSuchKey");
    assert_eq!(bucket.keys().await, Vec::<String>::new());
    assert_eq!(read(&bucket, "key", &version).await, b"body");

    let restored = delete(&bucket, "key", Some(&marker)).await;
    assert_eq!(restored.delete_marker(), Some(true));
    assert_eq!(restored.version_id(), Some(marker.as_str()));
    assert_eq!(bucket.get("key").await, b"body");
    assert_eq!(bucket.keys().await, ["key"]);
}

#[test]
fn read_of_delete_marker_returns_its_version_id() {
    let bucket = Bucket::versioned_blocking();
    let delete = endpoint().exchange(Request::key("DELETE", bucket.name(), "key"));
    assert_eq!(delete.status, 204);
    let marker = delete.header("x-amz-version-id").unwrap().to_owned();
    for (version, status) in [(None, 404), (Some(marker.as_str()), 405)] {
        for method in ["GET", "HEAD"] {
            let mut read = Request::key(method, bucket.name(), "key");
            if let Some(version) = version {
                read = read.query("versionId", version);
            }
            let response = endpoint().exchange(read);
            assert_eq!(response.status, status, "{method}: {}", response.text());
            assert_eq!(response.header("x-amz-delete-marker"), Some("true"));
            assert_eq!(response.header("x-amz-version-id"), Some(marker.as_str()));
            let is_named = version.is_some();
            let allow = response.header("allow");
            assert_eq!(allow, is_named.then_some("DELETE"), "{method}");
            assert_eq!(response.header("last-modified").is_some(), is_named);
            if method == "GET" {
                let code = if is_named {
                    "MethodNotAllowed"
                } else {
                    "NoSuchKey"
                };
                assert_eq!(response.status_and_code().1, code);
            }
        }
    }
}

#[tokio::test]
async fn missing_and_invalid_version_ids_are_rejected() {
    let bucket = Bucket::versioned().await;
    let version = put(&bucket, "key", b"body").await;
    delete(&bucket, "key", Some(&version)).await;
    put(&bucket, "key", b"body").await;
    for (key, version, status, code) in [
        ("key", version.as_str(), 404, "NoSuchVersion"),
        ("other", version.as_str(), 404, "NoSuchVersion"),
        ("key", "null", 404, "NoSuchVersion"),
        ("key", "strange", 400, "InvalidArgument"),
        ("key", "", 400, "InvalidArgument"),
    ] {
        let get = Request::key("GET", bucket.name(), key).query("versionId", version);
        let status_and_code = endpoint().exchange(get).status_and_code();
        assert_eq!(status_and_code, (status, code.to_owned()), "{version:?}");
    }
    // Deleting a missing version succeeds.
    let gone = delete(&bucket, "key", Some(&version)).await;
    assert_eq!(gone.version_id(), Some(version.as_str()));
    assert_eq!(gone.delete_marker(), None);
    // That does not hold for an id of another server.
    let foreign = Request::key("DELETE", bucket.name(), "key").query("versionId", "Z".repeat(32));
    assert_eq!(
        endpoint().exchange(foreign).status_and_code(),
        (404, "NoSuchVersion".to_owned())
    );
    let write = Request::key("PUT", bucket.name(), "key").query("versionId", "null");
    let status_and_code = endpoint().exchange(write).status_and_code();
    assert_eq!(status_and_code, (400, "InvalidArgument".to_owned()));
}

#[tokio::test]
async fn object_written_before_versioning_is_null_version() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"null".to_vec()).await;
    bucket.set_versioning(Enabled).await;
    let version = put(&bucket, "key", b"second").await;
    assert_eq!(bucket.get("key").await, b"second");
    assert_eq!(read(&bucket, "key", "null").await, b"null");
    delete(&bucket, "key", Some(&version)).await;
    assert_eq!(bucket.get("key").await, b"null");
    let gone = delete(&bucket, "key", Some("null")).await;
    assert_eq!(gone.version_id(), Some("null"));
    let get = bucket.get_object("key");
    assert_refused(get.send().await, 404, "NoSuchKey");
    assert_eq!(bucket.versions(""), []);
}

#[tokio::test]
async fn suspended_bucket_overwrites_only_null_version() {
    let bucket = Bucket::versioned().await;
    let kept = put(&bucket, "key", b"kept").await;
    bucket.set_versioning(Suspended).await;
    for body in [b"one", b"two"] {
        let put = bucket.put("key", body.to_vec()).await;
        assert_eq!(put.version_id(), None);
        assert_eq!(read(&bucket, "key", "null").await, body);
    }
    let row = |version: &str| ("key".to_owned(), version.to_owned(), false);
    assert_eq!(bucket.versions(""), [row("null"), row(&kept)]);

    // A delete marker replaces the null version, too.
    for _ in 0..2 {
        let deleted = delete(&bucket, "key", None).await;
        assert_eq!(deleted.delete_marker(), Some(true));
        assert_eq!(deleted.version_id(), Some("null"));
        let marker = ("key".to_owned(), "null".to_owned(), true);
        assert_eq!(bucket.versions(""), [marker, row(&kept)]);
    }
    delete(&bucket, "key", Some("null")).await;
    assert_eq!(bucket.get("key").await, b"kept");

    // With versioning enabled again, new versions are kept in addition to the null version.
    bucket.put("key", b"null".to_vec()).await;
    bucket.set_versioning(Enabled).await;
    let newest = put(&bucket, "key", b"newest").await;
    assert_eq!(bucket.versions(""), [row(&newest), row("null"), row(&kept)]);
    assert_eq!(read(&bucket, "key", "null").await, b"null");
}

#[tokio::test]
async fn bucket_with_only_delete_marker_is_not_empty() {
    let bucket = Bucket::versioned().await;
    let marker = delete(&bucket, "key", None).await.version_id.unwrap();
    let removal = || bucket.delete_bucket();
    assert_refused(removal().send().await, 409, "BucketNotEmpty");
    delete(&bucket, "key", Some(&marker)).await;
    removal().send().await.unwrap();
}

#[tokio::test]
async fn completed_upload_creates_new_version() {
    let bucket = Bucket::versioned().await;
    let before = put(&bucket, "key", b"before").await;
    let upload = bucket.create_upload("key").await;
    let body = content("part", MIN_PART_BYTES);
    let part = bucket.put_part("key", &upload, 1, body.clone()).await;
    let complete = || {
        let complete = bucket.complete_multipart_upload("key");
        let parts = completed_upload(vec![part.clone()]);
        complete.upload_id(&upload).multipart_upload(parts)
    };
    let version = complete().send().await.unwrap().version_id.unwrap();
    assert_ne!(version, before);
    let again = complete().send().await.unwrap();
    assert_eq!(again.version_id(), Some(version.as_str()));
    assert_bytes(&read(&bucket, "key", &version).await, &body);
    assert_eq!(read(&bucket, "key", &before).await, b"before");
    let put = bucket.put("key", b"after".to_vec()).await;
    assert!(put.version_id().is_some());
    assert_bytes(&read(&bucket, "key", &version).await, &body);
}

#[tokio::test]
async fn copy_reads_requested_source_version_and_returns_its_id() {
    let bucket = Bucket::versioned().await;
    let plain = Bucket::create().await;
    let first = put(&bucket, "a?b&c", b"first").await;
    let second = put(&bucket, "a?b&c", b"second").await;
    for (version, body) in [
        (Some(&first), b"first".as_slice()),
        (Some(&second), b"second"),
        (None, b"second"),
    ] {
        let mut source = format!("{}/a%3Fb%26c", bucket.name());
        if let Some(version) = version {
            source = format!("{source}?versionId={version}");
        }
        for to in [&bucket, &plain] {
            let copy = to.copy_object("copy");
            let copied = copy.copy_source(&source).send().await.unwrap();
            let copied_from = copied.copy_source_version_id();
            assert_eq!(copied_from, Some(version.unwrap_or(&second).as_str()));
            assert_eq!(to.get("copy").await, body);
            assert_eq!(copied.version_id().is_some(), to.name() == bucket.name());
        }
    }
}

#[tokio::test]
async fn copy_of_old_version_onto_its_key_restores_it() {
    let bucket = Bucket::versioned().await;
    let first = put(&bucket, "key", b"first").await;
    let second = put(&bucket, "key", b"second").await;
    let copy = || bucket.copy_object("key");
    let source = format!("{}/key", bucket.name());
    let same = copy().copy_source(&source).send().await;
    assert_refused(same, 400, "InvalidRequest");
    let restored = copy().copy_source(format!("{source}?versionId={first}"));
    let third = restored.send().await.unwrap().version_id.unwrap();
    assert_eq!(bucket.get("key").await, b"first");
    let row = |version: &String| ("key".to_owned(), version.clone(), false);
    assert_eq!(
        bucket.versions(""),
        [row(&third), row(&second), row(&first)]
    );
}

#[tokio::test]
async fn delete_markers_cannot_be_copied() {
    let bucket = Bucket::versioned().await;
    let marker = delete(&bucket, "key", None).await.version_id.unwrap();
    let source = format!("{}/key", bucket.name());
    let copy = |source: String| bucket.copy_object("copy").copy_source(source);
    let current = copy(source.clone()).send().await;
    assert_refused(current, 404, "NoSuchKey");
    let named = copy(format!("{source}?versionId={marker}")).send().await;
    assert_refused(named, 400, "InvalidRequest");
}

#[tokio::test]
async fn part_copy_reads_requested_source_version() {
    let bucket = Bucket::versioned().await;
    let body = content("first", 100_000);
    let first = put(&bucket, "source", &body).await;
    put(&bucket, "source", b"second").await;
    let upload = bucket.create_upload("key").await;
    let copy = bucket
        .upload_part_copy("key")
        .upload_id(&upload)
        .part_number(1);
    let copy = copy.copy_source(format!("{}/source?versionId={first}", bucket.name()));
    let copied = copy.copy_source_range("bytes=10-99999");
    let copied = copied.send().await.unwrap();
    assert_eq!(copied.copy_source_version_id(), Some(first.as_str()));
    let part = aws_sdk_s3::types::CompletedPart::builder()
        .part_number(1)
        .set_e_tag(copied.copy_part_result.unwrap().e_tag);
    let complete = bucket.complete_multipart_upload("key");
    let complete = complete
        .upload_id(&upload)
        .multipart_upload(completed_upload(vec![part.build()]));
    complete.send().await.unwrap();
    assert_bytes(&bucket.get("key").await, &body[10..]);
}
