use aws_sdk_s3::operation::copy_object::builders::CopyObjectFluentBuilder;
use aws_sdk_s3::types::MetadataDirective;
use cairn_conformance::{
    Bucket, MIN_PART_BYTES, assert_refused, completed_upload, endpoint, unique_name,
};
use cairn_dev_tests::checksum::md5_hex;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::encode;

use crate::samples::{ODD_KEYS, assert_bytes, content};

fn copy(from: &Bucket, key: &str, to: &Bucket, copied: &str) -> CopyObjectFluentBuilder {
    let source = format!("{}/{}", from.name(), encode(key.as_bytes(), true));
    to.copy_object(copied).copy_source(source)
}

#[tokio::test]
async fn copies_within_and_between_buckets_have_exact_bytes() {
    let one = Bucket::create().await;
    let two = Bucket::create().await;
    for len in [0, 1, 16_384, 16_385, 1_048_577, 10_000_000] {
        let body = content("source", len);
        let put = one.put("source", body.clone()).await;
        for to in [&one, &two] {
            let copied = copy(&one, "source", to, "copy").send().await.unwrap();
            let result = copied.copy_object_result().unwrap();
            assert_eq!(result.e_tag(), put.e_tag());
            assert!(result.last_modified().is_some());
            assert_bytes(&to.get("copy").await, &body);
        }
        // The copy does not depend on its source.
        one.put("source", b"changed".to_vec()).await;
        assert_bytes(&two.get("copy").await, &body);
    }
}

#[tokio::test]
async fn copy_survives_deletion_of_source() {
    let bucket = Bucket::create().await;
    let body = content("source", 5_000_000);
    bucket.put("source", body.clone()).await;
    copy(&bucket, "source", &bucket, "copy")
        .send()
        .await
        .unwrap();
    bucket.delete_object("source").send().await.unwrap();
    assert_bytes(&bucket.get("copy").await, &body);
}

#[tokio::test]
async fn metadata_directive_selects_copied_or_new_headers() {
    let bucket = Bucket::create().await;
    let put = bucket.put_object("source");
    let put = put.content_type("text/plain").metadata("color", "red");
    put.send().await.unwrap();
    let head = async |key: &str| {
        let head = bucket.head_object(key).send().await.unwrap();
        let color = head.metadata().and_then(|meta| meta.get("color").cloned());
        (head.content_type, color)
    };

    copy(&bucket, "source", &bucket, "copied")
        .send()
        .await
        .unwrap();
    let kept = (Some("text/plain".to_owned()), Some("red".to_owned()));
    assert_eq!(head("copied").await, kept);

    // Without the REPLACE directive, metadata headers of the request are ignored.
    let ignoring = copy(&bucket, "source", &bucket, "ignored").metadata("color", "blue");
    ignoring.send().await.unwrap();
    assert_eq!(head("ignored").await, kept);

    let replacing = copy(&bucket, "source", &bucket, "replaced")
        .metadata_directive(MetadataDirective::Replace)
        .content_type("text/html")
        .metadata("color", "blue");
    replacing.send().await.unwrap();
    let replaced = (Some("text/html".to_owned()), Some("blue".to_owned()));
    assert_eq!(head("replaced").await, replaced);
}

#[tokio::test]
async fn copy_onto_itself_without_changes_is_rejected() {
    let bucket = Bucket::create().await;
    bucket.put("key", content("key", 100_000)).await;
    let same = copy(&bucket, "key", &bucket, "key").send().await;
    assert_refused(same, 400, "InvalidRequest");
    let changing = copy(&bucket, "key", &bucket, "key")
        .metadata_directive(MetadataDirective::Replace)
        .metadata("new", "yes");
    changing.send().await.unwrap();
    assert_bytes(&bucket.get("key").await, &content("key", 100_000));
    let head = bucket.head_object("key").send().await.unwrap();
    assert_eq!(head.metadata().unwrap()["new"], "yes");
}

#[tokio::test]
async fn copy_accepts_source_keys_with_special_characters() {
    let bucket = Bucket::create().await;
    for key in ODD_KEYS {
        bucket.put(key, content(key, 50)).await;
        copy(&bucket, key, &bucket, "copy").send().await.unwrap();
        assert_bytes(&bucket.get("copy").await, &content(key, 50));
    }
}

#[tokio::test]
async fn copy_reports_missing_source_key_source_bucket_and_target_bucket() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"x".to_vec()).await;
    let absent_key = copy(&bucket, "absent", &bucket, "copy").send().await;
    assert_refused(absent_key, 404, "NoSuchKey");
    let elsewhere = format!("{}/key", unique_name());
    let absent_source = bucket.copy_object("copy").copy_source(elsewhere);
    assert_refused(absent_source.send().await, 404, "NoSuchBucket");
    let absent_target = copy(&bucket, "key", &bucket, "copy").bucket(unique_name());
    assert_refused(absent_target.send().await, 404, "NoSuchBucket");
    assert_eq!(bucket.keys().await, ["key"]);
}

#[tokio::test]
async fn copy_checks_conditions_on_source() {
    let bucket = Bucket::create().await;
    let etag = bucket.put("key", b"x".to_vec()).await.e_tag.unwrap();
    let copying = || copy(&bucket, "key", &bucket, "copy");
    for refused in [
        copying().copy_source_if_match("\"x\""),
        copying().copy_source_if_none_match(&etag),
        copying().copy_source_if_unmodified_since(aws_sdk_s3::primitives::DateTime::from_secs(1)),
    ] {
        assert_refused(refused.send().await, 412, "PreconditionFailed");
        assert!(!bucket.has("copy").await);
    }
    for accepted in [
        copying().copy_source_if_match(&etag),
        copying().copy_source_if_none_match("\"x\""),
        copying().copy_source_if_modified_since(aws_sdk_s3::primitives::DateTime::from_secs(1)),
    ] {
        accepted.send().await.unwrap();
    }
}

#[tokio::test]
async fn copy_of_multipart_object_has_md5_etag() {
    let bucket = Bucket::create().await;
    let bodies = [content("1", MIN_PART_BYTES), content("2", 1_000_000)];
    let upload = bucket.create_upload("source").await;
    let mut parts = Vec::new();
    for (number, body) in (1..).zip(&bodies) {
        parts.push(
            bucket
                .put_part("source", &upload, number, body.clone())
                .await,
        );
    }
    let complete = bucket.complete_multipart_upload("source");
    let complete = complete
        .upload_id(&upload)
        .multipart_upload(completed_upload(parts));
    complete.send().await.unwrap();

    let copied = copy(&bucket, "source", &bucket, "copy")
        .send()
        .await
        .unwrap();
    let whole = bodies.concat();
    let etag = format!("\"{}\"", md5_hex(&whole));
    let result = copied.copy_object_result().unwrap();
    assert_eq!(result.e_tag(), Some(etag.as_str()));
    assert_bytes(&bucket.get("copy").await, &whole);
}

#[test]
fn invalid_copy_sources_are_rejected() {
    let bucket = Bucket::create_blocking();
    for source in ["", "/", "bucket", "/bucket/", "bucket/%zz", "?versionId=x"] {
        let copy = Request::key("PUT", bucket.name(), "copy").header("x-amz-copy-source", source);
        let response = endpoint().exchange(copy);
        assert_eq!(response.status, 400, "{source:?}: {}", response.text());
    }
    let head = endpoint().exchange(Request::key("HEAD", bucket.name(), "copy"));
    assert_eq!(head.status, 404);
}

#[test]
fn copy_source_may_start_with_slash() {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").body("body");
    assert_eq!(endpoint().exchange(put).status, 200);
    let source = format!("/{}/key", bucket.name());
    let copy = Request::key("PUT", bucket.name(), "copy").header("x-amz-copy-source", source);
    assert_eq!(endpoint().exchange(copy).status, 200);
    let get = endpoint().exchange(Request::key("GET", bucket.name(), "copy"));
    assert_eq!(get.body, b"body");
}

#[test]
fn error_names_missing_source_bucket_or_key() {
    let bucket = Bucket::create_blocking();
    let elsewhere = unique_name();
    for (source, named) in [
        (
            format!("{elsewhere}/original"),
            format!("<BucketName>{elsewhere}</BucketName>"),
        ),
        (
            format!("{}/original", bucket.name()),
            "<Key>original</Key>".to_owned(),
        ),
    ] {
        let copy = Request::key("PUT", bucket.name(), "copy").header("x-amz-copy-source", source);
        let response = endpoint().exchange(copy);
        assert_eq!(response.status, 404, "{}", response.text());
        assert!(response.text().contains(&named), "{}", response.text());
    }
}
