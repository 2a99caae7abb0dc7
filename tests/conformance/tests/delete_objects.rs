use aws_sdk_s3::operation::delete_objects::builders::DeleteObjectsFluentBuilder;
use aws_sdk_s3::types::{Delete, ObjectIdentifier};
use cairn_conformance::{Bucket, assert_refused, refusal, sdk_client, unique_name};

use crate::samples::ODD_KEYS;

fn deletion(bucket: &str, keys: &[&str], quiet: bool) -> DeleteObjectsFluentBuilder {
    let objects = keys
        .iter()
        .map(|key| ObjectIdentifier::builder().key(*key).build().unwrap());
    let delete = Delete::builder()
        .set_objects(Some(objects.collect()))
        .quiet(quiet)
        .build();
    sdk_client()
        .delete_objects()
        .bucket(bucket)
        .delete(delete.unwrap())
}

#[tokio::test]
async fn existing_and_missing_keys_are_reported_as_deleted() {
    let bucket = Bucket::create().await;
    for key in ["a", "b/c", "kept"] {
        bucket.put(key, b"x".to_vec()).await;
    }
    let deletion = deletion(bucket.name(), &["a", "absent", "b/c"], false);
    let response = deletion.send().await.unwrap();
    let deleted: Vec<&str> = response
        .deleted()
        .iter()
        .filter_map(|one| one.key())
        .collect();
    assert_eq!(deleted, ["a", "absent", "b/c"]);
    assert!(response.errors().is_empty());
    assert_eq!(bucket.keys().await, ["kept"]);
}

#[tokio::test]
async fn quiet_mode_reports_only_errors() {
    let bucket = Bucket::create().await;
    bucket.put("a", b"x".to_vec()).await;
    let deletion = deletion(bucket.name(), &["a", "absent"], true);
    let response = deletion.send().await.unwrap();
    assert!(response.deleted().is_empty() && response.errors().is_empty());
    assert_eq!(bucket.keys().await, Vec::<String>::new());
}

#[tokio::test]
async fn keys_with_special_characters_are_deleted() {
    let bucket = Bucket::create().await;
    // Skips keys that contain U+0001, which XML 1.0 cannot represent, or U+007F, which XML 1.0 discourages.
    let writable = |key: &&str| !key.contains(['\u{1}', '\u{7f}']);
    let keys: Vec<&str> = ODD_KEYS.into_iter().filter(writable).collect();
    for key in &keys {
        bucket.put(key, b"x".to_vec()).await;
    }
    let deletion = deletion(bucket.name(), &keys, false);
    let response = deletion.send().await.unwrap();
    assert_eq!(response.deleted().len(), keys.len());
    assert_eq!(bucket.keys().await, Vec::<String>::new());
}

#[tokio::test]
async fn duplicate_key_is_accepted() {
    let bucket = Bucket::create().await;
    bucket.put("a", b"x".to_vec()).await;
    let deletion = deletion(bucket.name(), &["a", "a"], false);
    let response = deletion.send().await.unwrap();
    assert!(response.errors().is_empty());
    assert!(!bucket.has("a").await);
}

#[tokio::test]
async fn request_accepts_at_most_1000_keys() {
    let bucket = Bucket::create().await;
    let keys: Vec<String> = (0..1_001)
        .map(|number| format!("key-{number:04}"))
        .collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    bucket.put("key-0000", b"x".to_vec()).await;
    bucket.put("key-1000", b"x".to_vec()).await;
    let too_many = deletion(bucket.name(), &keys, false);
    assert_refused(too_many.send().await, 400, "MalformedXML");
    assert_eq!(bucket.keys().await, ["key-0000", "key-1000"]);
    let thousand = deletion(bucket.name(), &keys[..1_000], false);
    let response = thousand.send().await.unwrap();
    assert_eq!(response.deleted().len(), 1_000);
    assert_eq!(bucket.keys().await, ["key-1000"]);
}

#[tokio::test]
async fn request_without_keys_is_malformed() {
    let bucket = Bucket::create().await;
    let nothing = deletion(bucket.name(), &[], false);
    assert_refused(nothing.send().await, 400, "MalformedXML");
}

#[tokio::test]
async fn missing_bucket_returns_no_such_bucket() {
    let deletion = deletion(&unique_name(), &["a"], false);
    assert_refused(deletion.send().await, 404, "NoSuchBucket");
}

#[tokio::test]
async fn too_long_key_is_never_reported_as_deleted() {
    let bucket = Bucket::create().await;
    bucket.put("a", b"x".to_vec()).await;
    let long = "k".repeat(1_025);
    let deletion = deletion(bucket.name(), &["a", &long], false);
    // The server may reject the whole request or only the long key, but must not report that key as deleted.
    match deletion.send().await {
        Ok(response) => {
            assert_eq!(response.errors().len(), 1);
            assert_eq!(response.deleted().len(), 1);
            assert!(!bucket.has("a").await);
        }
        refused => {
            assert_eq!(refusal(refused).0, 400);
            assert!(bucket.has("a").await);
        }
    }
}
