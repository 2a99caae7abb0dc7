//! Unusual sequences of versioning and lock operations. Other S3 servers have had bugs in these cases that
//! broke clients.

use std::time::{Duration, Instant, SystemTime};

use aws_sdk_s3::types::{BucketVersioningStatus, ObjectLockLegalHoldStatus, ObjectLockMode};
use cairn_conformance::{Bucket, assert_refused, endpoint};
use cairn_dev_tests::request::Request;

#[tokio::test]
async fn old_version_copied_in_suspended_bucket_keeps_its_metadata() {
    let bucket = Bucket::versioned().await;
    let put = bucket.put_object("key").metadata("age", "old");
    let old = put.send().await.unwrap().version_id.unwrap();
    bucket.put("key", b"new".to_vec()).await;
    let newest = format!("{}/key", bucket.name());
    let copy = |source| bucket.copy_object("key").copy_source(source).send();
    assert_refused(copy(newest.clone()).await, 400, "InvalidRequest");
    bucket
        .set_versioning(BucketVersioningStatus::Suspended)
        .await;
    let copied = copy(format!("{newest}?versionId={old}")).await.unwrap();
    assert_eq!(copied.version_id(), Some("null"));
    let head = bucket.head_object("key").send().await.unwrap();
    assert_eq!(head.version_id(), Some("null"));
    assert_eq!(head.metadata.unwrap()["age"], "old");
}

#[tokio::test]
async fn deleted_version_has_no_acl_and_no_tags() {
    let bucket = Bucket::versioned().await;
    let old = bucket.put("key", Vec::new()).await.version_id.unwrap();
    bucket.put("key", Vec::new()).await;
    bucket
        .delete_object("key")
        .version_id(&old)
        .send()
        .await
        .unwrap();
    let acl = bucket.get_object_acl("key").version_id(&old);
    assert_refused(acl.send().await, 404, "NoSuchVersion");
    let tags = bucket.get_object_tagging("key").version_id(&old);
    assert_refused(tags.send().await, 404, "NoSuchVersion");
}

#[tokio::test]
async fn overwriting_a_locked_object_keeps_the_locked_version() {
    let bucket = Bucket::with_object_lock().await;
    let put = bucket
        .put_object("key")
        .object_lock_legal_hold_status(ObjectLockLegalHoldStatus::On);
    let locked = put.send().await.unwrap().version_id.unwrap();
    bucket.put("key", b"new".to_vec()).await;
    assert_eq!(bucket.get("key").await, b"new");
    let delete = bucket.delete_object("key").version_id(&locked);
    assert_refused(delete.send().await, 403, "AccessDenied");
    let release = Request::key("PUT", bucket.name(), "key")
        .query("legal-hold", "")
        .query("versionId", locked)
        .body("<LegalHold><Status>OFF</Status></LegalHold>");
    assert_eq!(endpoint().exchange(release).status, 200);
}

#[tokio::test]
async fn own_retention_ends_before_a_longer_default() {
    let bucket = Bucket::with_object_lock().await;
    let default = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
                   <DefaultRetention><Mode>GOVERNANCE</Mode><Days>50</Days></DefaultRetention>\
                   </Rule></ObjectLockConfiguration>";
    let configure = Request::new("PUT", format!("/{}", bucket.name())).query("object-lock", "");
    assert_eq!(endpoint().exchange(configure.body(default)).status, 200);
    let until = SystemTime::now() + Duration::from_secs(5);
    let put = bucket
        .put_object("key")
        .object_lock_mode(ObjectLockMode::Governance)
        .object_lock_retain_until_date(until.into());
    let version = put.send().await.unwrap().version_id.unwrap();
    let deadline = Instant::now() + Duration::from_mins(1);
    let delete = bucket.delete_object("key").version_id(version);
    while let Err(error) = delete.clone().send().await {
        assert!(Instant::now() < deadline, "{error:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
