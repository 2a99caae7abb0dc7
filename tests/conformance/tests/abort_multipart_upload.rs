use cairn_conformance::{Bucket, assert_refused, completed_upload};

use crate::samples::content;

#[tokio::test]
async fn aborted_upload_and_its_parts_no_longer_exist() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    let part = bucket
        .put_part("key", &upload, 1, content("1", 2_000_000))
        .await;
    let abort = || {
        bucket
            .abort_multipart_upload("key")
            .upload_id(&upload)
            .send()
    };
    abort().await.unwrap();

    let list = bucket.list_multipart_uploads();
    assert!(list.send().await.unwrap().uploads().is_empty());
    let parts = bucket.list_parts("key").upload_id(&upload).send().await;
    assert_refused(parts, 404, "NoSuchUpload");
    let put = bucket.upload_part("key");
    let put = put.upload_id(&upload).part_number(2).send().await;
    assert_refused(put, 404, "NoSuchUpload");
    let complete = bucket.complete_multipart_upload("key").upload_id(&upload);
    let complete = complete
        .multipart_upload(completed_upload(vec![part]))
        .send()
        .await;
    assert_refused(complete, 404, "NoSuchUpload");
    assert!(!bucket.has("key").await);
}

#[tokio::test]
async fn abort_keeps_other_uploads_and_object_of_the_key() {
    let bucket = Bucket::create().await;
    bucket.put("key", b"object".to_vec()).await;
    let one = bucket.create_upload("key").await;
    let two = bucket.create_upload("key").await;
    let part = bucket.put_part("key", &two, 1, content("2", 1_000)).await;
    let abort = bucket.abort_multipart_upload("key").upload_id(one);
    abort.send().await.unwrap();
    assert_eq!(bucket.get("key").await, b"object");
    let complete = bucket.complete_multipart_upload("key").upload_id(two);
    let complete = complete.multipart_upload(completed_upload(vec![part]));
    complete.send().await.unwrap();
    assert_eq!(bucket.get("key").await, content("2", 1_000));
}

#[tokio::test]
async fn abort_of_unknown_upload_returns_no_such_upload() {
    let bucket = Bucket::create().await;
    let upload = bucket.create_upload("key").await;
    for (key, upload) in [("key", "unknown"), ("other", upload.as_str())] {
        let abort = bucket.abort_multipart_upload(key).upload_id(upload);
        assert_refused(abort.send().await, 404, "NoSuchUpload");
    }
}
