//! The restore of a point that a running server has saved.

use std::path::Path;

use cairn_census::history::{Cause, History};
use cairn_client::WorkRecords;
use cairn_crypto::{KeyRing, MasterKey};

use super::{FullRestore, NewDirectories, check_complete};
use crate::places::Location;
use crate::test_server::TestServer;

fn only(directory: &Path) -> NewDirectories {
    NewDirectories {
        metadata: Vec::new(),
        data: vec![directory.to_owned()],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn point_comes_back_on_new_disks_as_a_quiet_store() {
    let lost = tempfile::tempdir().unwrap();
    let place = tempfile::tempdir().unwrap();
    let keys = KeyRing::new(vec![MasterKey::generate()]);
    let original = TestServer::start(lost.path()).await;
    let mut objects = Vec::new();
    for (bucket, len) in [("inline", 100), ("on-disks", 300_000)] {
        let content: Vec<u8> = (0..251).cycle().take(len).collect();
        objects.push((original.put(bucket, content.clone()).await, content));
    }
    original.start_schedule(place.path(), &keys);
    original
        .backup_when(|backup| backup.verified_ms.is_some())
        .await;
    original.stop().await;

    let directory = tempfile::tempdir().unwrap();
    let store = Location::Directory(place.path().to_owned()).open();
    let beginning = FullRestore::begin(&store, &keys, None, only(directory.path()), |_| {});
    let restore = beginning.await.unwrap();
    let server = TestServer::start(directory.path()).await;
    let writing = restore.write_objects(&server.meta, &server.topology, &server.engine);
    let missing = writing.await.unwrap();
    restore.record(&server.meta).await.unwrap();
    assert!(check_complete([directory.path()].into_iter()).is_err());
    restore.finish(missing).unwrap();

    check_complete([directory.path()].into_iter()).unwrap();
    for (target, content) in objects {
        assert_eq!(server.get(&target).await, content);
    }
    let layout = server.topology.current();
    assert_eq!(layout.topology().disks.len(), 3);
    assert!(layout.controls().is_quiet);
    let history = History::load(&WorkRecords::new(server.meta.clone())).await;
    assert_eq!(history.unwrap().cause, Some(Cause::Restored));
    server.stop().await;
}

#[test]
fn only_empty_directories_are_claimed() {
    let parent = tempfile::tempdir().unwrap();
    let new = parent.path().join("new");
    assert_eq!(only(&new).claim().unwrap(), new.join("meta"));

    for (directory, reason) in [
        (new.as_path(), "a restore that has not ended"),
        (parent.path(), "is not empty"),
    ] {
        let refusal = only(directory).claim().unwrap_err().to_string();
        assert!(refusal.contains(reason), "{refusal}");
    }
    check_complete([parent.path()].into_iter()).unwrap();
}
