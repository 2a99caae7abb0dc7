use cairn_conformance::{Bucket, completed_upload};

#[tokio::test]
async fn new_upload_has_unique_id_and_keeps_object() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"old".to_vec()).await;
    let one = bucket.create_upload("key").await;
    let two = bucket.create_upload("key").await;
    assert_ne!(one, two);
    assert!(!one.is_empty());
    assert_eq!(bucket.get("key").await, b"old");
}

#[tokio::test]
async fn object_gets_headers_of_create_request() {
    let bucket = Bucket::create().await;
    let create = bucket
        .create_multipart_upload("key")
        .content_type("text/x-own")
        .cache_control("no-store")
        .metadata("color", "red");
    let created = create.send().await.unwrap();
    assert_eq!(created.bucket(), Some(bucket.name()));
    assert_eq!(created.key(), Some("key"));
    let upload = created.upload_id.unwrap();
    let part = bucket.put_part("key", &upload, 1, b"body".to_vec()).await;
    let complete = bucket.complete_multipart_upload("key");
    let complete = complete
        .upload_id(upload)
        .multipart_upload(completed_upload(vec![part]));
    complete.send().await.unwrap();

    let head = bucket.head_object("key").send().await.unwrap();
    assert_eq!(head.content_type(), Some("text/x-own"));
    assert_eq!(head.cache_control(), Some("no-store"));
    assert_eq!(head.metadata().unwrap()["color"], "red");
}
