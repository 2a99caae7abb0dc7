//! The contract of `BackupStore`, which every place must meet.

use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use cairn_meta::BackupStore;
use futures::TryStreamExt;

use super::memory::MemoryStore;
use super::s3_server::S3Server;
use super::{Location, disks};

async fn sorted_list(store: &dyn BackupStore, folder: &str) -> Vec<String> {
    let mut names = store.list(folder).await.unwrap();
    names.sort();
    names
}

async fn sorted_lengths(store: &dyn BackupStore, folder: &str) -> Vec<(String, u64)> {
    let mut lengths: Vec<_> = store.lengths(folder).try_collect().await.unwrap();
    lengths.sort();
    lengths
}

/// Checks a place that is empty at first.
async fn check_contract(store: &dyn BackupStore) {
    assert!(store.list("").await.unwrap().is_empty());
    assert!(store.list("a/").await.unwrap().is_empty());
    assert!(sorted_lengths(store, "a/").await.is_empty());
    assert_eq!(store.get("a/b/one").await.unwrap(), None);
    store.delete("a/b/one").await.unwrap();
    // The place outlasts its last file.
    store.put("only", "only".into()).await.unwrap();
    store.delete("only").await.unwrap();
    assert!(store.list("").await.unwrap().is_empty());

    for (name, content) in [
        ("a/b/one", "replaced"),
        ("a/b/one", "one"),
        ("a/b/empty", ""),
        ("a/file", "file"),
        ("a-1/file", "other"),
    ] {
        store.put(name, content.into()).await.unwrap();
        assert_eq!(store.get(name).await.unwrap().unwrap(), content);
    }
    assert_eq!(sorted_list(store, "").await, ["a", "a-1"]);
    assert_eq!(sorted_list(store, "a/").await, ["b", "file"]);
    assert_eq!(sorted_list(store, "a/b/").await, ["empty", "one"]);
    let lengths = [("empty".to_owned(), 0), ("one".to_owned(), 3)];
    assert_eq!(sorted_lengths(store, "a/b/").await, lengths);
    for (range, part) in [
        (1..3, "il"),
        (2..9, "le"),
        (4..9, ""),
        (7..9, ""),
        (1..1, ""),
    ] {
        let read = store.get_range("a/file", range).await.unwrap();
        assert_eq!(read.unwrap(), part);
    }
    assert_eq!(store.get_range("a/none", 0..1).await.unwrap(), None);

    store.delete("a/b/one").await.unwrap();
    assert_eq!(store.get("a/b/one").await.unwrap(), None);
    assert_eq!(sorted_list(store, "a/b/").await, ["empty"]);
    store.delete("a/b/empty").await.unwrap();
    assert_eq!(sorted_list(store, "a/").await, ["file"]);
}

#[tokio::test]
async fn memory_meets_the_contract() {
    check_contract(&MemoryStore::default()).await;
}

#[tokio::test]
async fn disks_meet_the_contract() {
    check_contract(&disks::tests::empty_store()).await;
}

#[tokio::test]
async fn bucket_meets_the_contract_within_its_prefix() {
    let server = Arc::new(S3Server::default());
    server.0.lock().add("foreign", Some("foreign".into()), None);
    let location = server.location();
    check_contract(location.open().as_ref()).await;
    assert_eq!(location.full_name(), "s3://bucket/own at memory:9000");
    server
        .0
        .lock()
        .objects
        .retain(|_, versions| !versions.is_empty());
    let keys: Vec<_> = server.0.lock().objects.keys().cloned().collect();
    assert_eq!(keys, ["foreign", "own/a-1/file", "own/a/file"]);
}

#[tokio::test]
async fn versioned_bucket_frees_deleted_files_or_names_the_lacking_permission() {
    for (denied, expiring_prefix, versions_left, is_reported) in [
        (None, None, 0, false),
        (None, Some("other/"), 0, false),
        (None, Some("own/"), 3, false),
        (Some("DeleteObjectVersion"), Some(""), 3, false),
        (Some("DeleteObjectVersion"), None, 3, true),
        (Some("ListBucketVersions"), None, 3, true),
        (Some("GetLifecycleConfiguration"), Some(""), 3, true),
    ] {
        let server = Arc::new(S3Server::default());
        server.0.lock().is_versioned = true;
        server.0.lock().denied.extend(denied);
        server.0.lock().expiring_prefix = expiring_prefix;
        let store = server.open();
        for name in ["a", "a", "b", "b", "a-kept", "a-hidden"] {
            store.put(name, "content".into()).await.unwrap();
        }
        server.0.lock().add("own/a-hidden", None, None);
        let count = |name: &str| server.0.lock().objects[&format!("own/{name}")].len();
        for name in ["a", "b"] {
            store.delete(name).await.unwrap();
            assert_eq!(store.get(name).await.unwrap(), None);
            assert_eq!(count(name), versions_left, "{denied:?} {expiring_prefix:?}");
        }
        assert_eq!([count("a-kept"), count("a-hidden")], [1, 2]);
        let support = store.versions().unwrap().examine().await.unwrap();
        assert_eq!(!support.lacking_permissions.is_empty(), is_reported);
    }
}

#[tokio::test]
async fn directory_meets_the_contract_with_private_files() {
    let root = tempfile::tempdir().unwrap();
    let store = Location::Directory(root.path().to_owned()).open();
    check_contract(store.as_ref()).await;
    let file = std::fs::metadata(root.path().join("a/file")).unwrap();
    assert_eq!(file.permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn missing_directory_is_a_failure_and_is_not_created() {
    let parent = tempfile::tempdir().unwrap();
    let root = parent.path().join("unmounted");
    let store = Location::Directory(root.clone()).open();
    let refusal = store.put("a/file", "file".into()).await.unwrap_err();
    assert!(refusal.to_string().contains("create or mount it"));
    assert!(store.get("a/file").await.is_err());
    assert!(store.list("").await.is_err());
    assert!(!root.exists());
}

#[tokio::test]
async fn file_counts_as_archived_only_if_it_cannot_be_read() {
    let server = Arc::new(S3Server::default());
    let store = server.open();
    for name in ["packs/1", "packs/2"] {
        store.put(name, "content".into()).await.unwrap();
    }
    assert_eq!(store.find_archived("packs/").await.unwrap(), None);
    for (is_readable, expected) in [(true, None), (false, Some("packs/2"))] {
        server.0.lock().archived = [("own/packs/2".to_owned(), is_readable)].into();
        let found = store.find_archived("packs/").await.unwrap();
        assert_eq!(found.as_deref(), expected);
    }
    for (restored, archived) in [("packs/1", "packs/2"), ("packs/2", "packs/1")] {
        let files = [
            (format!("own/{restored}"), true),
            (format!("own/{archived}"), false),
        ];
        server.0.lock().archived = files.into();
        let found = store.find_archived("packs/").await.unwrap();
        assert_eq!(found.as_deref(), Some(archived));
    }
}

#[tokio::test]
async fn versions_go_only_if_the_server_reports_that_it_has_no_rules() {
    for (fault, versions_left) in [((400, "ExpiredToken"), 2), ((501, "NotImplemented"), 0)] {
        let server = Arc::new(S3Server::default());
        server.0.lock().is_versioned = true;
        server.0.lock().rules_fault = Some(fault);
        let store = server.open();
        store.put("a", "content".into()).await.unwrap();
        store.delete("a").await.unwrap();
        assert_eq!(server.0.lock().objects["own/a"].len(), versions_left);
    }
}
