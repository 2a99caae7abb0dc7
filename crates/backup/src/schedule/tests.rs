//! The schedule on a running server.

use cairn_admin_api::status::FullBackup;
use cairn_census::backup_places::BackupPlaces;
use cairn_cluster_client::WorkRecords;
use cairn_crypto::{KeyRing, MasterKey};
use cairn_testkit::topology::CLUSTER;

use crate::archive::Archive;
use crate::archive::tests::draft;
use crate::places::Location;
use crate::test_server::TestServer;

/// Length of an object that is far larger than the metadata.
const OBJECT_LEN: u32 = 300_000;

/// Requests a backup with a check, as `cairn admin backup verify` does, and returns the state after it.
async fn request(server: &TestServer) -> FullBackup {
    server.schedule().request(true).await.unwrap();
    let state = server.backup_when(|backup| !backup.is_requested()).await;
    assert_eq!(state.error, None);
    assert!(state.verified_ms.is_some());
    state
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn object_is_sent_once_and_again_only_after_the_place_has_lost_it() {
    let directory = tempfile::tempdir().unwrap();
    let place = tempfile::tempdir().unwrap();
    let server = TestServer::start(directory.path()).await;
    server.put("bucket", vec![7; OBJECT_LEN as usize]).await;

    server.start_schedule(place.path(), &KeyRing::new(vec![MasterKey::generate()]));
    let first = server
        .backup_when(|backup| backup.verified_ms.is_some())
        .await;
    assert!(first.len_bytes > u64::from(OBJECT_LEN));

    let second = request(&server).await;
    assert!(second.restorable_ms > first.restorable_ms);
    assert!(second.sent_bytes < u64::from(OBJECT_LEN));
    assert_eq!(second.mended_ms, None);

    for history in std::fs::read_dir(place.path()).unwrap() {
        std::fs::remove_dir_all(history.unwrap().path().join("packs")).unwrap();
    }
    assert!(request(&server).await.mended_ms.is_some());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn point_of_another_history_keeps_its_master_key() {
    let directory = tempfile::tempdir().unwrap();
    let place = tempfile::tempdir().unwrap();
    let [old, new] = [(); 2].map(|()| MasterKey::generate());
    let files = Location::Directory(place.path().to_owned()).open();
    let earlier = Archive::new(files, &KeyRing::new(vec![old.clone()]), CLUSTER, 5);
    earlier.commit(draft(&earlier, 9).await).await.unwrap();
    let server = TestServer::start(directory.path()).await;

    server.start_schedule(place.path(), &KeyRing::new(vec![new, old.clone()]));

    let state = server
        .backup_when(|backup| backup.verified_ms.is_some())
        .await;
    assert_eq!(state.older_master_keys, [old.id()]);
    let records = WorkRecords::new(server.meta.clone());
    let places = BackupPlaces::load(&records).await.unwrap();
    assert!(places.former.is_empty());
    let present = places.present.unwrap();
    assert!(present.master_keys.contains(&old.id().to_string()));
    assert_eq!(present.points, 2);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn former_writer_changes_neither_the_place_nor_the_agenda() {
    let directory = tempfile::tempdir().unwrap();
    let place = tempfile::tempdir().unwrap();
    let server = TestServer::start(directory.path()).await;
    server.start_schedule(place.path(), &KeyRing::new(vec![MasterKey::generate()]));
    let state = server
        .backup_when(|backup| backup.verified_ms.is_some())
        .await;
    let schedule = server.schedule();
    let store = &schedule.site.store;
    store.put("file", "kept".into()).await.unwrap();

    let (term, _) = schedule.site.published().unwrap();
    schedule.site.take_over(term + 1, state);

    assert!(store.put("file", "late".into()).await.is_err());
    assert!(store.delete("file").await.is_err());
    assert!(schedule.request(false).await.is_err());
    assert_eq!(store.get("file").await.unwrap().unwrap(), "kept");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_reports_a_directory_that_is_not_that_of_the_leader() {
    let directory = tempfile::tempdir().unwrap();
    let shared = tempfile::tempdir().unwrap();
    let local = tempfile::tempdir().unwrap();
    let server = TestServer::start(directory.path()).await;
    server.start_schedule(shared.path(), &KeyRing::new(vec![MasterKey::generate()]));
    server
        .backup_when(|backup| backup.verified_ms.is_some())
        .await;

    for (place, has_fault) in [(&shared, false), (&local, true)] {
        let (reports, mut received) = tokio::sync::mpsc::channel(1);
        let places = server.places(place.path());
        let fault = tokio::select! {
            () = places.watch_backup_as_follower(|fault| drop(reports.try_send(fault))) => None,
            fault = received.recv() => fault,
        };
        assert_eq!(fault.unwrap().is_some(), has_fault);
    }
    server.stop().await;
}
