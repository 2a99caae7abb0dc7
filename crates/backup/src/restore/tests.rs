//! The restore of a point that a running server has saved.

use std::path::Path;
use std::time::Duration;

use cairn_census::history::{Cause, History};
use cairn_cluster_client::WorkRecords;
use cairn_crypto::{KeyRing, MasterKey};

use super::marker::Marker;
use super::source::{longer_retention, shorter_retention};
use super::{NewDirectories, RestoreJob, RestoreSource, ServerRestore, check_complete};
use crate::archive::point::Point;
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
    let source = RestoreSource {
        replaced: super::ReplacedStore::default(),
        store: Location::Directory(place.path().to_owned()).open(),
        place: place.path().display().to_string(),
        ca_file: String::new(),
        keys: keys.clone(),
        point: None,
        pinned_retention: None,
        show: |_| {},
    };
    let begin = || ServerRestore::begin(&source, only(directory.path()));
    let interrupted = begin().await.unwrap();
    let refusal = begin().await.err().unwrap().to_string();
    assert!(refusal.contains("is running"), "{refusal}");
    drop(interrupted);
    let restore = begin().await.unwrap();
    let server = TestServer::start(directory.path()).await;
    let job = |keys| RestoreJob {
        meta: server.meta.clone(),
        topology: server.topology.clone(),
        shards: server.shards.clone(),
        engine: server.engine.clone(),
        keys: Some(keys),
        configured_place: String::new(),
        open_place: Box::new(|path: &str, _: &str| Ok(Location::Directory(path.into()).open())),
        tiers: std::collections::BTreeMap::new(),
    };
    let with_wrong_key = job(KeyRing::new(vec![MasterKey::generate()]));
    let failure = with_wrong_key.run_on_server(|_| {}).await.unwrap_err();
    assert!(format!("{failure:#}").contains("needs master key"));
    assert_eq!(job(keys).run_on_server(|_| {}).await.unwrap(), 0);
    assert!(check_complete([directory.path()].into_iter()).is_err());
    restore.finish(0).unwrap();

    check_complete([directory.path()].into_iter()).unwrap();
    for (target, content) in objects {
        assert_eq!(server.get(&target).await, content);
    }
    let layout = server.topology.current();
    assert_eq!(layout.topology().disks.len(), 3);
    assert!(layout.controls().is_quiet);
    let history = History::load(&WorkRecords::new(server.meta.clone())).await;
    let history = history.unwrap();
    assert_eq!(history.cause, Some(Cause::Restored));
    assert!(history.may_be_trial());
    server.stop().await;
}

#[test]
fn retention_below_that_of_the_point_gets_a_warning() {
    let former_ms = 30 * 86_400_000;
    let warning = shorter_retention(former_ms, Duration::from_hours(72)).unwrap();
    let expected = "is 3 days here, but was 30 days";
    assert!(warning.contains(expected), "{warning}");
    assert_eq!(
        shorter_retention(former_ms, Duration::from_hours(720)),
        None
    );
}

#[test]
fn restore_takes_the_longer_of_two_retentions_rule_by_rule() {
    let [mut older, mut newest] = [Point::default(), Point::default()];
    older.kept_periods.daily = 7;
    newest.kept_periods.monthly = 12;
    newest.retention_ms = Some(90);
    assert_eq!(longer_retention(&older, None), (None, [7, 0, 0]));
    for (point, other) in [(&older, &newest), (&newest, &older)] {
        assert_eq!(longer_retention(point, Some(other)), (Some(90), [7, 0, 12]));
    }
}

#[test]
fn only_empty_directories_and_those_of_an_interrupted_restore_are_taken() {
    let parent = tempfile::tempdir().unwrap();
    let path = parent.path().join("new");
    let new = only(&path);
    assert_eq!(new.inspect().unwrap(), None);
    let _locks = new.lock().unwrap();
    new.mark(Marker::Begun).unwrap();
    let meta = new.clear_metadata().unwrap();
    std::fs::write(meta.join("part"), "").unwrap();
    assert_eq!(new.inspect().unwrap(), Some(Marker::Begun));
    assert!(
        new.clear_metadata()
            .unwrap()
            .read_dir()
            .unwrap()
            .next()
            .is_none()
    );

    new.mark(Marker::Installed { point: 7 }).unwrap();
    for (directory, reason) in [
        (path.as_path(), "name all its directories"),
        (parent.path(), "is not empty"),
    ] {
        let refusal = only(directory).inspect().unwrap_err().to_string();
        assert!(refusal.contains(reason), "{refusal}");
    }
    check_complete([parent.path()].into_iter()).unwrap();
}
