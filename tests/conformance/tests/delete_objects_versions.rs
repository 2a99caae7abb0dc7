//! `DeleteObjects` in versioned buckets.

use aws_sdk_s3::types::{Delete, ObjectIdentifier};
use cairn_conformance::Bucket;

fn delete(objects: &[(String, Option<String>)]) -> Delete {
    let objects = objects.iter().map(|(key, version)| {
        let object = ObjectIdentifier::builder().key(key);
        object.set_version_id(version.clone()).build().unwrap()
    });
    let delete = Delete::builder().set_objects(Some(objects.collect()));
    delete.build().unwrap()
}

#[tokio::test]
async fn response_reports_deleted_versions_and_delete_markers() {
    let bucket = Bucket::versioned().await;
    let version = bucket.put("a", b"x".to_vec()).await.version_id.unwrap();
    bucket.put("b", b"x".to_vec()).await;
    let version_of = |key: &str, version: &str| (key.to_owned(), Some(version.to_owned()));
    let keys = [
        version_of("a", &version),
        ("b".to_owned(), None),
        version_of("b", "null"),
        version_of("b", "strange"),
        version_of("b", &"Z".repeat(32)),
    ];
    let request = bucket.delete_objects();
    let response = request.delete(delete(&keys)).send().await.unwrap();
    let deleted = response.deleted();
    assert_eq!(deleted.len(), 3);
    assert_eq!(deleted[0].version_id(), Some(version.as_str()));
    assert_eq!(deleted[0].delete_marker(), None);
    assert_eq!(deleted[1].version_id(), None);
    assert_eq!(deleted[1].delete_marker(), Some(true));
    let marker = deleted[1].delete_marker_version_id().unwrap().to_owned();
    assert_eq!(deleted[2].version_id(), Some("null"));
    let errors = response.errors();
    assert_eq!(errors.len(), 2);
    assert_eq!(errors[1].code(), Some("NoSuchVersion"));
    assert_eq!(errors[0].version_id(), Some("strange"));
    assert_eq!(errors[0].code(), Some("NoSuchVersion"));
    assert_eq!(bucket.versions("a"), []);

    let request = bucket.delete_objects();
    let keys = [version_of("b", &marker)];
    let response = request.delete(delete(&keys)).send().await.unwrap();
    let deleted = &response.deleted()[0];
    assert_eq!(deleted.version_id(), Some(marker.as_str()));
    assert_eq!(deleted.delete_marker(), Some(true));
    assert_eq!(deleted.delete_marker_version_id(), Some(marker.as_str()));
    assert!(bucket.has("b").await);
}

#[tokio::test]
async fn concurrent_deletes_of_same_versions_all_succeed() {
    let bucket = Bucket::versioned().await;
    for round in 0..3 {
        for key in 0..5 {
            bucket.put(&format!("key-{key}"), vec![round]).await;
        }
    }
    let rows = bucket.versions("");
    assert_eq!(rows.len(), 15);
    let keys: Vec<_> = rows
        .into_iter()
        .map(|(key, id, _)| (key, Some(id)))
        .collect();
    let mut deletions = tokio::task::JoinSet::new();
    for _ in 0..5 {
        let request = bucket.delete_objects();
        deletions.spawn(request.delete(delete(&keys)).send());
    }
    for response in deletions.join_all().await {
        let response = response.unwrap();
        assert_eq!(response.deleted().len(), 15);
        assert!(response.errors().is_empty());
    }
    assert_eq!(bucket.versions(""), []);
}
