//! Nodes that start on damaged, wiped or foreign directories.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use cairn_meta::{ClusterIdentity, GenesisError, Meta, MetaConfig, OpenError, identify};
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_types::id::ClusterId;
use tempfile::TempDir;

use crate::harness::{CLUSTER, Net, Running, config, get, members, put, single};

const KEYS: u64 = 40;

/// Creates a directory in which a node acknowledged `KEYS` keys.
async fn directory_with_keys() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let node = single(dir.path()).await;
    let mut client = node.client();
    for n in 0..KEYS {
        put(&mut client, &format!("key-{n}"), &"content ".repeat(20))
            .await
            .unwrap();
    }
    node.stop().await;
    dir
}

fn copy(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    fs::create_dir(to.path().join("db")).unwrap();
    for dir in ["", "db"] {
        for file in fs::read_dir(from.join(dir)).unwrap() {
            let file = file.unwrap();
            if file.file_type().unwrap().is_file() {
                fs::copy(file.path(), to.path().join(dir).join(file.file_name())).unwrap();
            }
        }
    }
    to
}

/// Returns the newest write-ahead log.
fn write_ahead_log(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("db")).unwrap();
    let files = files.map(|file| file.unwrap().path());
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    files.filter(is_log).max().unwrap()
}

/// Starts a node on the directory. Returns the error if the node refuses to start; otherwise checks that all
/// keys exist.
async fn start_and_check(dir: &Path) -> Option<OpenError> {
    let node = match Running::start(config(dir, 1), &Net::default()).await {
        Ok(node) => node,
        Err(error) => return Some(error),
    };
    node.meta
        .genesis(CLUSTER, "eu".to_owned(), members(&[1]))
        .await
        .unwrap();
    let mut client = node.client();
    for n in 0..KEYS {
        let read = get(&mut client, &format!("key-{n}")).await.unwrap();
        assert!(
            read.is_some(),
            "key-{n} was acknowledged and is silently lost"
        );
    }
    node.stop().await;
    None
}

#[tokio::test(flavor = "multi_thread")]
async fn shortened_log_is_refused() {
    let dir = directory_with_keys().await;
    let log = write_ahead_log(dir.path());
    let len = fs::metadata(&log).unwrap().len();
    let file = OpenOptions::new().write(true).open(&log).unwrap();
    file.set_len(len / 2).unwrap();
    let error = start_and_check(dir.path())
        .await
        .expect("half of the log is gone");
    assert!(matches!(error, OpenError::ShortenedLog { .. }), "{error}");
    assert!(error.is_damage(), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn flipped_bit_in_the_log_never_loses_entries_silently() {
    let dir = directory_with_keys().await;
    let log = write_ahead_log(dir.path());
    let bytes = fs::read(&log).unwrap();
    let mut refused = 0;
    for part in 0..24 {
        let at = bytes.len() * part / 24 + part;
        let twin = copy(dir.path());
        let file = OpenOptions::new()
            .write(true)
            .open(write_ahead_log(twin.path()))
            .unwrap();
        file.write_all_at(&[bytes[at] ^ 0x10], u64::try_from(at).unwrap())
            .unwrap();
        refused += u32::from(start_and_check(twin.path()).await.is_some());
    }
    assert!(
        refused >= 20,
        "{refused} of 24: only damage to unacknowledged entries may be tolerated"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_database_beside_a_label_is_refused() {
    let dir = directory_with_keys().await;
    fs::remove_dir_all(dir.path().join("db")).unwrap();
    let error = start_and_check(dir.path())
        .await
        .expect("the database is missing");
    assert!(matches!(error, OpenError::ShortenedLog { .. }), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_or_short_watermark_beside_a_label_is_refused() {
    let dir = directory_with_keys().await;
    let watermark = dir.path().join("WATERMARK");
    let file = OpenOptions::new().write(true).open(&watermark).unwrap();
    file.set_len(100).unwrap();
    let short = start_and_check(dir.path())
        .await
        .expect("the file is too short");
    assert!(matches!(short, OpenError::Watermark { .. }), "{short}");
    fs::remove_file(&watermark).unwrap();
    let missing = start_and_check(dir.path())
        .await
        .expect("the file is missing");
    assert!(matches!(missing, OpenError::Watermark { .. }), "{missing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_directory_becomes_a_new_node_without_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let fresh = || MetaConfig::new(dir.path());
    let first = open(fresh()).await.unwrap();
    let node = first.node();
    let groups = first.status().unwrap();
    assert!(groups.is_empty(), "no groups before joining a cluster");
    first.close().await;
    let again = open(fresh()).await.unwrap();
    assert_eq!(again.node(), node, "the id is fixed at the first start");
    let cluster = |id, data_groups| ClusterIdentity { id, data_groups };
    again.join(cluster(CLUSTER, 3)).await.unwrap();
    assert_eq!(
        again.status().unwrap().len(),
        4,
        "the configured number does not matter"
    );
    again.join(cluster(CLUSTER, 3)).await.unwrap();
    for conflicting in [cluster(CLUSTER, 4), cluster(ClusterId::new(2), 3)] {
        let other = again.join(conflicting).await;
        assert!(
            matches!(other, Err(GenesisError::Conflict { .. })),
            "{other:?}"
        );
    }
    again.close().await;
    assert_eq!(identify(dir.path()).unwrap(), Some((CLUSTER, node)));
    fs::remove_file(dir.path().join("NODE")).unwrap();
    let unlabelled = open(fresh()).await.unwrap_err();
    assert!(
        matches!(unlabelled, OpenError::Unlabelled { .. }),
        "{unlabelled}"
    );
    fs::remove_dir_all(dir.path().join("db")).unwrap();
    let foreign = open(fresh()).await.unwrap_err();
    assert!(matches!(foreign, OpenError::Foreign { .. }), "{foreign}");
    fs::remove_file(dir.path().join("WATERMARK")).unwrap();
    let wiped = open(fresh()).await.unwrap();
    assert_ne!(wiped.node(), node);
    assert_eq!(wiped.cluster(), None);
    wiped.close().await;
}

async fn open(config: MetaConfig) -> Result<Meta, OpenError> {
    let tasks = Tasks::new();
    let metrics = Metrics::new();
    Meta::open(config, SystemClock::shared(), &tasks, &metrics).await
}
