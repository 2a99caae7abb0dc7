//! The backup across elections, outages of its place, and gaps in its log.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_meta::{BackupConfig, BackupStore, MetaConfig};
use cairn_rpc::proto::meta::{
    BackupStatus, RequestBackupRequest, StatusRequest, TransferLeaderRequest,
};
use cairn_runtime::Mutex;
use futures::future::join_all;
use tokio::sync::RwLock;

use crate::harness::{CLUSTER, DATA, Net, RetryingClient, Running, config, eventually, members};

/// Place of a backup in memory.
#[derive(Default)]
pub(crate) struct Place {
    files: Mutex<BTreeMap<String, Bytes>>,
    /// Writes of a snapshot's rows do not return while this is locked.
    rows_gate: RwLock<()>,
    pub(crate) is_read_only: AtomicBool,
}

#[tonic::async_trait]
impl BackupStore for Place {
    fn location(&self) -> String {
        "memory".to_owned()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        if self.is_read_only.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        self.files.lock().insert(name.to_owned(), content);
        if name.contains("/rows/") {
            drop(self.rows_gate.read().await);
        }
        Ok(())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        Ok(self.files.lock().get(name).cloned())
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let files = self.files.lock();
        let names = files
            .keys()
            .filter_map(|name| name.strip_prefix(folder)?.split('/').next());
        Ok(Vec::from_iter(
            names.map(str::to_owned).collect::<BTreeSet<_>>(),
        ))
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.files.lock().remove(name);
        Ok(())
    }
}

impl Place {
    /// Returns a copy of the present files.
    pub(crate) fn copy(&self) -> Arc<dyn BackupStore> {
        let copy = Self::default();
        copy.files.lock().clone_from(&self.files.lock());
        Arc::new(copy)
    }

    /// Damages the last file whose name has this end.
    fn flip_bit(&self, end: &str) {
        let mut files = self.files.lock();
        let (_, file) = files
            .iter_mut()
            .rfind(|(name, _)| name.ends_with(end))
            .unwrap();
        let mut bytes = file.to_vec();
        *bytes.first_mut().unwrap() ^= 1;
        *file = bytes.into();
    }

    /// Returns the names of the snapshots that were begun.
    async fn snapshots(&self) -> Vec<String> {
        self.list(&format!("{CLUSTER}/{:013}/rows/", 0))
            .await
            .unwrap()
    }
}

pub(crate) async fn start_node(
    dir: &Path,
    id: u64,
    net: &Net,
    place: Option<Arc<Place>>,
) -> Running {
    let backup = place.map(|store| BackupConfig {
        store,
        interval: Duration::from_millis(100),
        snapshot_interval: Duration::from_hours(1),
        max_held_bytes: 0,
        exports_times: tokio::sync::watch::channel(true).1,
    });
    let config = MetaConfig {
        backup,
        log_bytes: 1,
        ..config(&dir.join(id.to_string()), id)
    };
    Running::restart(config, net).await
}

async fn start_cluster(dir: &Path, ids: &[u64], net: &Net, place: &Arc<Place>) -> Vec<Running> {
    let nodes = join_all(
        ids.iter()
            .map(|id| start_node(dir, *id, net, Some(Arc::clone(place)))),
    )
    .await;
    let founding = nodes.iter().map(async |node| {
        node.meta
            .genesis(CLUSTER, "eu".to_owned(), members(ids))
            .await
            .unwrap();
        node.meta.keep_backup();
    });
    join_all(founding).await;
    RetryingClient::new(net, ids).open_bucket().await;
    nodes
}

pub(crate) async fn view(node: &Running) -> BackupStatus {
    let status = node.client().status(StatusRequest::default()).await;
    status.unwrap().into_inner().backup.unwrap()
}

/// Makes another node the writer of the backup, and returns that node.
async fn elect_another(nodes: &[Running]) -> &Running {
    let leader = || {
        nodes
            .iter()
            .find(|node| node.meta.status().unwrap()[0].state == "leader")
    };
    eventually("a leader", async || leader().is_some()).await;
    let old = leader().unwrap();
    let new = nodes.iter().find(|node| node.id != old.id).unwrap();
    let request = TransferLeaderRequest {
        group: 0,
        to: new.id,
    };
    old.client().transfer_leader(request).await.unwrap();
    eventually("a new writer", async || {
        view(new).await.writing_since_ms > 0
    })
    .await;
    new
}

/// Writes more than a node keeps in its log by itself.
async fn fill_log(net: &Net, ids: &[u64]) {
    let mut client = RetryingClient::new(net, ids);
    let content = "content ".repeat(2_000);
    for n in 0..200 {
        client.put(&n.to_string(), &content).await;
    }
}

fn has_purged(node: &Running) -> bool {
    node.meta.status().unwrap()[usize::from(DATA)].purged_index > 100
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_an_election_nor_an_outage_longer_than_the_log_restarts_the_backup() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let ids = [1, 2, 3];
    let place = Arc::new(Place::default());
    let gate = place.rows_gate.write().await;
    let nodes = start_cluster(dir.path(), &ids, &net, &place).await;
    eventually("a snapshot has begun", async || {
        !place.snapshots().await.is_empty()
    })
    .await;
    let first = place.snapshots().await;

    let writer = elect_another(&nodes).await;
    let await_rounds = async |writer, ms| {
        let goal = view(writer).await.now_ms + ms;
        eventually("the writer has made rounds", async || {
            view(writer).await.now_ms > goal
        })
        .await;
    };
    await_rounds(writer, 500).await;
    drop(gate);
    eventually("it has a snapshot", async || {
        view(writer).await.restorable_ms > 0
    })
    .await;
    assert_eq!(place.snapshots().await, first);

    place.is_read_only.store(true, Ordering::SeqCst);
    fill_log(&net, &ids).await;
    let writer = elect_another(&nodes).await;
    await_rounds(writer, 1_500).await;
    assert!(!nodes.iter().any(has_purged));
    place.is_read_only.store(false, Ordering::SeqCst);
    eventually("it is current", async || {
        view(writer).await.restorable_ms > 0
    })
    .await;
    eventually("the logs shrink", async || nodes.iter().all(has_purged)).await;
    assert_eq!(place.snapshots().await, first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_with_a_gap_covers_nothing_until_it_has_a_new_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let place = Arc::new(Place::default());
    let node = start_cluster(dir.path(), &[1], &net, &place)
        .await
        .remove(0);
    eventually("it has a snapshot", async || {
        view(&node).await.restorable_ms > 0
    })
    .await;
    node.stop().await;
    let node = start_node(dir.path(), 1, &net, None).await;
    fill_log(&net, &[1]).await;
    eventually("the log is purged", async || has_purged(&node)).await;
    node.stop().await;

    let gate = place.rows_gate.write().await;
    let node = start_node(dir.path(), 1, &net, Some(Arc::clone(&place))).await;
    let coverage = async || {
        let status = view(&node).await;
        (status.restorable_ms > 0, status.saved_replaced_bytes.len())
    };
    assert_eq!(coverage().await, (false, 0), "before the backup starts");
    node.meta.keep_backup();
    eventually("a new snapshot has begun", async || {
        place.snapshots().await.len() == 2
    })
    .await;
    assert_eq!(coverage().await, (false, 0));
    drop(gate);
    eventually("it is current", async || coverage().await == (true, 2)).await;
}

/// Requests a trial restore, and returns the state of the backup after it.
async fn verify(node: &Running) -> BackupStatus {
    let request = RequestBackupRequest {
        is_verify_only: true,
    };
    let reply = node.client().request_backup(request).await;
    let requested_ms = reply.unwrap().into_inner().requested_ms;
    eventually("the request is served", async || {
        view(node).await.served_ms >= requested_ms
    })
    .await;
    view(node).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_snapshot_fails_its_trial_restore_and_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::default();
    let place = Arc::new(Place::default());
    let node = start_cluster(dir.path(), &[1], &net, &place)
        .await
        .remove(0);
    eventually("it has a snapshot", async || {
        view(&node).await.restorable_ms > 0
    })
    .await;
    assert_eq!(verify(&node).await.served_error, "");
    let damaged = place.snapshots().await;
    place.flip_bit("/0001-00000000");

    let error = verify(&node).await.served_error;

    assert!(error.contains("checksum"), "{error}");
    let mended = verify(&node).await;
    assert_eq!(mended.served_error, "");
    assert!(mended.verified_ms > 0);
    let snapshots = place.snapshots().await;
    assert!(
        snapshots.len() == 1 && snapshots != damaged,
        "{snapshots:?}"
    );
}
