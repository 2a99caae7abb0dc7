use cairn_conformance::{Bucket, assert_refused, sdk_client, unique_name};

#[tokio::test]
async fn name_of_deleted_bucket_can_be_used_again() {
    let client = sdk_client();
    let name = unique_name();
    client.create_bucket().bucket(&name).send().await.unwrap();
    client.delete_bucket().bucket(&name).send().await.unwrap();
    let head = client.head_bucket().bucket(&name).send().await;
    assert_refused(head, 404, "NotFound");
    let again = client.delete_bucket().bucket(&name).send().await;
    assert_refused(again, 404, "NoSuchBucket");
    client.create_bucket().bucket(&name).send().await.unwrap();
    client.delete_bucket().bucket(&name).send().await.unwrap();
}

#[tokio::test]
async fn delete_of_non_empty_bucket_is_rejected() {
    let bucket = Bucket::create().await;
    bucket.put("one", b"1".to_vec()).await;
    let delete = bucket.delete_bucket();
    assert_refused(delete.send().await, 409, "BucketNotEmpty");
    assert_eq!(bucket.get("one").await, b"1");
}

#[tokio::test]
async fn emptied_bucket_can_be_deleted() {
    let client = sdk_client();
    let name = unique_name();
    client.create_bucket().bucket(&name).send().await.unwrap();
    for key in ["a", "b/c"] {
        let put = client.put_object().bucket(&name).key(key);
        put.send().await.unwrap();
        let delete = client.delete_object().bucket(&name).key(key);
        delete.send().await.unwrap();
    }
    client.delete_bucket().bucket(&name).send().await.unwrap();
}

#[tokio::test]
async fn bucket_with_open_uploads_can_be_deleted() {
    let client = sdk_client();
    let name = unique_name();
    client.create_bucket().bucket(&name).send().await.unwrap();
    let create = client.create_multipart_upload().bucket(&name).key("key");
    let upload = create.send().await.unwrap().upload_id.unwrap();
    client.delete_bucket().bucket(&name).send().await.unwrap();

    // A new bucket of the same name does not have the old bucket's uploads.
    client.create_bucket().bucket(&name).send().await.unwrap();
    let list = client.list_multipart_uploads().bucket(&name);
    assert!(list.send().await.unwrap().uploads().is_empty());
    let part = client.upload_part().bucket(&name).key("key");
    let part = part.upload_id(upload).part_number(1);
    assert_refused(part.send().await, 404, "NoSuchUpload");
    client.delete_bucket().bucket(&name).send().await.unwrap();
}

#[tokio::test]
async fn put_into_deleted_bucket_returns_no_such_bucket() {
    let client = sdk_client();
    let name = unique_name();
    client.create_bucket().bucket(&name).send().await.unwrap();
    client.delete_bucket().bucket(&name).send().await.unwrap();
    let put = client.put_object().bucket(&name).key("key");
    assert_refused(put.send().await, 404, "NoSuchBucket");
}
