use aws_sdk_s3::primitives::ByteStream;
use cairn_conformance::{
    Bucket, MIN_PART_BYTES, assert_refused, completed_upload, endpoint, sdk_client, unique_name,
};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::samples::{assert_bytes, content};

#[tokio::test]
async fn missing_key_and_missing_bucket_return_different_errors() {
    let bucket = Bucket::create().await;
    let get = bucket.get_object("no");
    assert_refused(get.send().await, 404, "NoSuchKey");
    let get = sdk_client().get_object().bucket(unique_name()).key("no");
    assert_refused(get.send().await, 404, "NoSuchBucket");
}

#[test]
fn error_document_contains_key_and_request_id() {
    let bucket = Bucket::create_blocking();
    let response = endpoint().exchange(Request::key("GET", bucket.name(), "no/such <key>"));
    assert_eq!(response.status_and_code(), (404, "NoSuchKey".to_owned()));
    assert_eq!(response.header("content-type"), Some("application/xml"));
    let element = |name: &str| xml::text(&response.body, name);
    assert_eq!(element("Key").as_deref(), Some("no/such <key>"));
    let id = response.header("x-amz-request-id").unwrap();
    assert_eq!(element("RequestId").as_deref(), Some(id));
    assert!(!element("Message").unwrap().is_empty());
}

#[tokio::test]
async fn response_has_last_modified_and_accept_ranges() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"body".to_vec()).await;
    let get = bucket.get_object("key").send().await.unwrap();
    assert_eq!(get.accept_ranges(), Some("bytes"));
    assert_eq!(get.content_length(), Some(4));
    let head = bucket.head_object("key").send().await.unwrap();
    assert!(get.last_modified().is_some());
    assert_eq!(get.last_modified(), head.last_modified());
    assert_eq!(get.version_id(), None);
    assert_eq!(get.delete_marker(), None);
}

#[tokio::test]
async fn signed_request_can_override_response_headers() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"body".to_vec()).await;
    let get = bucket.get_object("key");
    let get = get
        .response_content_type("text/x-own")
        .response_content_disposition("inline; filename=\"x\"")
        .response_cache_control("no-cache")
        .response_content_language("fr")
        .response_content_encoding("x-own");
    let get = get.send().await.unwrap();
    assert_eq!(get.content_type(), Some("text/x-own"));
    assert_eq!(get.content_disposition(), Some("inline; filename=\"x\""));
    assert_eq!(get.cache_control(), Some("no-cache"));
    assert_eq!(get.content_language(), Some("fr"));
    assert_eq!(get.content_encoding(), Some("x-own"));
    assert_eq!(get.body.collect().await.unwrap().to_vec(), b"body");
}

#[tokio::test]
async fn get_with_part_number_returns_only_the_part_at_that_position() {
    let bucket = Bucket::create().await;
    let bodies = [content("first", MIN_PART_BYTES), content("second", 1_000)];
    let upload = bucket.create_upload("key").await;
    let mut parts = Vec::new();
    for (number, body) in [2, 7].into_iter().zip(&bodies) {
        parts.push(bucket.put_part("key", &upload, number, body.clone()).await);
    }
    let complete = bucket.complete_multipart_upload("key").upload_id(&upload);
    let complete = complete.multipart_upload(completed_upload(parts));
    complete.send().await.unwrap();
    for (number, body) in [(1, &bodies[0]), (2, &bodies[1])] {
        let get = bucket.get_object("key").part_number(number);
        let get = get.send().await.unwrap();
        assert_eq!(get.parts_count(), Some(2));
        assert_bytes(&get.body.collect().await.unwrap().to_vec(), body);
    }
    for number in [3, 7] {
        let beyond = bucket.get_object("key").part_number(number).send().await;
        assert_refused(beyond, 416, "InvalidPartNumber");
    }
}

#[tokio::test]
async fn part_one_of_single_put_object_is_whole_object() {
    let bucket = Bucket::create().await;
    bucket.put("key", ByteStream::from_static(b"body")).await;
    let get = bucket.get_object("key").part_number(1);
    let get = get.send().await.unwrap();
    assert_eq!(get.body.collect().await.unwrap().to_vec(), b"body");
}

#[tokio::test]
async fn concurrent_readers_get_complete_object() {
    let bucket = Bucket::create().await;
    let body = content("key", 6_000_000);
    bucket.put("key", body.clone()).await;
    let readers: Vec<_> = (0..8)
        .map(|_| {
            let get = bucket.get_object("key");
            tokio::spawn(async move { get.send().await.unwrap().body.collect().await.unwrap() })
        })
        .collect();
    for reader in readers {
        assert_bytes(&reader.await.unwrap().to_vec(), &body);
    }
}
