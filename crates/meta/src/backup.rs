//! Backup of the metadata: snapshots of all groups, and one stream of segments with their committed entries.
//!
//! The leader of the root group writes the backup from its own replicas, in two independent tasks, so that a
//! long snapshot does not delay the segments (`segments`, `snapshots`). Its successor finds the position in the
//! backup itself, and every node keeps its log from there on. A deposed leader finishes its snapshot, and may
//! still be writing a segment. That is harmless, because names are unique and all files contain only committed
//! changes.
//!
//! `files` defines the format, and `replay` turns the files into tables again. A backup on the cluster's own
//! disks has a third task (`upkeep`).

mod coverage;
pub(crate) mod files;
pub(crate) mod replay;
mod segments;
mod snapshots;
mod upkeep;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Backoff, Metrics, Mutex, Tasks, millis};
use cairn_types::id::{GroupId, NodeId};
use futures::future::try_join_all;
use openraft::LogIdOptionExt;
use tokio::sync::oneshot;

use crate::group::Group;
use crate::growth;
use crate::node::Node;
use crate::service::{BackupStatus, members};
use crate::state::{StageError, applied_hash};
use coverage::Coverage;
use files::Folder;
pub use upkeep::{DiskUpkeep, UpkeepReport};

/// Interval at which both tasks check whether work is due.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// First pause after a failure on the cluster's own disks, which are often away only for a restart.
const DISK_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which a node queries another one for its view of the backup.
const PEER_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for this node's replicas to apply everything that was acknowledged.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Place that stores the files of a backup. Names are relative paths of ASCII letters, digits and `-`,
/// separated by `/`. Every method must end within a bounded time.
#[tonic::async_trait]
pub trait BackupStore: Send + Sync {
    /// Returns the path or URL, for messages.
    fn location(&self) -> String;

    /// Creates or replaces a file, atomically and durably.
    ///
    /// # Errors
    /// The file may or may not have been stored.
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()>;

    /// Returns the content of a file; `None` if there is no such file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn get(&self, name: &str) -> io::Result<Option<Bytes>>;

    /// Returns the last components of the files and folders directly in `folder`, in any order. `folder` is
    /// empty or ends in `/`, and need not exist.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn list(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Returns the lengths of the files directly in `folder`, by their last components. The default reads each file.
    ///
    /// # Errors
    /// The place cannot be read.
    async fn lengths(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let mut lengths = BTreeMap::new();
        for name in self.list(folder).await? {
            let content = self.get(&format!("{folder}{name}")).await?;
            lengths.extend(content.map(|content| (name, content.len() as u64)));
        }
        Ok(lengths)
    }

    /// Deletes a file if it exists.
    ///
    /// # Errors
    /// The file may or may not have been deleted.
    async fn delete(&self, name: &str) -> io::Result<()>;

    /// Returns the upkeep of the place if it is the cluster's own disks.
    fn disks(&self) -> Option<&dyn DiskUpkeep> {
        None
    }

    /// Whether no backup is to be attempted, because the place is outside a store that is quiet.
    fn is_paused(&self) -> bool {
        false
    }

    /// Checks that files may be written now, as `put` does.
    ///
    /// # Errors
    /// The place cannot be read, lacks the store's mark, or has that of another copy.
    async fn confirm(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Place and schedule of the backup.
#[derive(Clone)]
pub struct BackupConfig {
    /// Place of the files, which all metadata nodes must share.
    pub store: Arc<dyn BackupStore>,
    /// Time between two segments.
    pub interval: Duration,
    /// Time between two snapshots.
    pub snapshot_interval: Duration,
    /// Age at which a snapshot is deleted, if a newer one is verified.
    pub retention: Duration,
    /// Size of the replaced shards that are kept for the backup, above which no more blobs are replaced.
    pub max_held_bytes: u64,
    /// Whether the gauges of the backup's times show this backup, and not one that builds on it.
    pub exports_times: bool,
}

/// Failure to write or to restore a backup.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The place of the backup failed.
    #[error("{action} {name}")]
    Store {
        /// Verb for the operation.
        action: &'static str,
        /// Path or URL of the file or folder.
        name: String,
        /// Error of the store.
        source: io::Error,
    },
    /// A file is missing, or its content is wrong.
    #[error("the backup is damaged: {name}: {reason}")]
    Damaged {
        /// Name of the file in the backup.
        name: String,
        /// Description of the damage.
        reason: String,
    },
    /// The node's own files cannot be read or written.
    #[error(transparent)]
    Local(#[from] io::Error),
    /// The disk of the metadata is too full for a second copy.
    #[error("the metadata's file system has no room for a second copy of the metadata")]
    NoRoom,
    /// A group has no leader, or its replica on this node is behind.
    #[error("cannot confirm that this node has all changes of group {group}: {reason}")]
    Behind {
        /// First such group.
        group: GroupId,
        /// Cause, on one line.
        reason: String,
    },
    /// The metadata was put back to an earlier state without a restore.
    #[error(
        "the backup has changes that the metadata has lost: restore it with `cairn admin restore-metadata \
         --from-disks`, or discard it with `cairn admin backup now`"
    )]
    Diverged,
    /// The place has no complete snapshot, or those of several clusters.
    #[error("{0}")]
    NotFound(String),
}

impl From<StageError> for BackupError {
    fn from(error: StageError) -> Self {
        match error {
            StageError::NoRoom => Self::NoRoom,
            error => Self::Local(io::Error::other(error)),
        }
    }
}

/// Backup of one node, shared by its tasks and the metadata service.
pub(crate) struct Backup {
    config: BackupConfig,
    metrics: Metrics,
    progress: Mutex<BackupProgress>,
    /// Callers of `flush`, whose senders are dropped after the next attempt to ship.
    flushes: Mutex<Vec<oneshot::Sender<()>>>,
}

#[derive(Default)]
struct BackupProgress {
    status: BackupStatus,
    /// Number of times that this node has begun or resumed the stream of segments.
    stream_number: u64,
    /// Cut since which the stream has no gap; `None` unless this node writes it.
    unbroken_from: Option<u64>,
    /// Time before which all acknowledged changes were shipped.
    shipped_ms: u64,
    /// Coverage of the shipped changes.
    shipped: Coverage,
    /// Cut of the newest snapshot that is not known to be damaged.
    snapshot_cut: Option<u64>,
    /// Whether an operator's request for a snapshot has not been started on yet.
    is_snapshot_requested: bool,
    /// Result of the last upkeep of the disks.
    upkeep: UpkeepReport,
    /// Whether the disks were listed since the newest snapshot was last looked up.
    is_look_up_due: bool,
}

/// State of all groups on this node at one moment. Its *sum*, the total length of all logs, orders the files
/// of a backup.
struct Cut {
    /// Every change that was acknowledged before this time is included.
    time_ms: u64,
    /// Number of applied entries and state hash, indexed by group.
    groups: Vec<(u64, u128)>,
    /// Read before `groups`, so that the entries include everything that it counts.
    coverage: Coverage,
}

impl Cut {
    fn sum(&self) -> u64 {
        self.groups.iter().map(|(len, _)| len).sum()
    }
}

impl Backup {
    /// Creates a backup of which nothing is known yet, so that log entries and replaced blobs are kept for it.
    pub(crate) fn new(config: BackupConfig, metrics: &Metrics) -> Arc<Self> {
        let status = BackupStatus {
            location: config.store.location(),
            interval_ms: millis(config.interval),
            is_on_disks: config.store.disks().is_some(),
            ..BackupStatus::default()
        };
        Arc::new(Self {
            config,
            metrics: metrics.clone(),
            flushes: Mutex::default(),
            progress: Mutex::new(BackupProgress {
                status,
                ..BackupProgress::default()
            }),
        })
    }

    /// Starts the tasks of the backup, which run until `tasks` stops. The node must belong to a cluster.
    pub(crate) fn start(self: &Arc<Self>, node: &Arc<Node>, tasks: &Tasks) {
        let shipping = segments::run(Arc::clone(node), Arc::clone(self));
        tasks.spawn_essential("backup segments", shipping);
        let snapshots = snapshots::run(Arc::clone(node), Arc::clone(self));
        tasks.spawn_essential("backup snapshots", snapshots);
        let following = follow_writer(Arc::clone(node), Arc::clone(self));
        tasks.spawn_essential("backup position", following);
        if self.is_on_disks() {
            tasks.spawn_essential("backup upkeep", upkeep::run(Arc::clone(self)));
        }
    }

    /// Makes one attempt to ship all acknowledged changes now, if this node is the writer.
    pub(crate) async fn flush(&self) {
        if self.is_writer() {
            let (sender, attempted) = oneshot::channel();
            self.flushes.lock().push(sender);
            // The sender is only ever dropped.
            let _ = attempted.await;
        }
    }

    fn is_on_disks(&self) -> bool {
        self.config.store.disks().is_some()
    }

    /// Returns the pauses after failures, which grow up to `longest`.
    fn backoff(&self, longest: Duration) -> Backoff {
        let first = if self.is_on_disks() {
            DISK_RETRY_INTERVAL
        } else {
            self.config.interval
        };
        Backoff::new(first.min(longest), longest)
    }

    /// Returns the node's view of the backup.
    pub(crate) fn status(&self, node: &Node) -> io::Result<BackupStatus> {
        let status = self.progress().status.clone();
        let held_bytes = Coverage::read(node)?.held_bytes(&status.saved_replaced_bytes);
        let max_held_bytes = self.config.max_held_bytes;
        Ok(BackupStatus {
            now_ms: node.clock().now().as_millis(),
            held_bytes,
            max_held_bytes,
            is_hold_full: held_bytes > max_held_bytes,
            ..status
        })
    }

    /// Whether a restore would have the groups up to `last_group`. Only the writer returns `true`.
    pub(crate) fn covers(&self, last_group: u16) -> bool {
        let progress = self.progress();
        progress.has_base() && progress.shipped.replaced_bytes().len() > usize::from(last_group)
    }

    /// Whether this node ships the segments.
    pub(crate) fn is_writer(&self) -> bool {
        self.progress().status.writing_since_ms > 0
    }

    /// Returns the index of the first entry of a group that the backup is not known to have.
    pub(crate) fn first_unshipped(&self, group: GroupId) -> u64 {
        let lens = &self.progress().status.shipped_lens;
        lens.get(usize::from(group.get())).copied().unwrap_or(0)
    }

    /// Requests a trial restore, after a new snapshot unless `is_verify_only`. Returns the time of the request,
    /// which is later than all earlier ones.
    pub(crate) fn request(&self, is_verify_only: bool, now_ms: u64) -> u64 {
        self.update(|progress| {
            progress.is_snapshot_requested |= !is_verify_only;
            // The request causes a new attempt, and its sender waits for the result of that one.
            progress.status.log_error.clear();
            progress.status.requested_ms = now_ms.max(progress.status.requested_ms + 1);
            progress.status.requested_ms
        })
    }

    fn progress(&self) -> MutexGuard<'_, BackupProgress> {
        self.progress.lock()
    }

    /// Changes the progress, and derives what a restore would contain.
    fn update<T>(&self, change: impl FnOnce(&mut BackupProgress) -> T) -> T {
        let mut progress = self.progress();
        let before = (progress.status.restorable_ms, progress.status.verified_ms);
        let result = change(&mut progress);
        if progress.has_base() {
            progress.status.restorable_ms = progress.shipped_ms.max(progress.status.snapshot_ms);
            let mut epoch = progress.shipped.topology_epoch;
            if self.is_on_disks() {
                // A drain must also wait until the backup itself has left the disk.
                epoch = epoch.min(progress.upkeep.topology_epoch);
            }
            progress.status.saved_topology_epoch = epoch;
            progress.status.saved_replaced_bytes = progress.shipped.replaced_bytes();
        }
        let export = |name, old_ms, new_ms: u64| {
            let gauge = self.metrics.gauge(name, &[]);
            // Replicas in one process share the gauges, and those that do not write must leave them alone.
            if self.config.exports_times && (old_ms > 0 || new_ms > 0) {
                gauge.set(gauge_value(new_ms / 1000));
            }
        };
        let status = &progress.status;
        export(
            "cairn_backup_restorable_time_seconds",
            before.0,
            status.restorable_ms,
        );
        export(
            "cairn_backup_verified_time_seconds",
            before.1,
            status.verified_ms,
        );
        result
    }

    /// Counts a failed attempt, and logs the beginning and the end of a series of failures. `kind` is `log` or
    /// `snapshot`. Returns the text of the error, which is empty after a success.
    fn report(&self, kind: &str, result: &Result<(), BackupError>, had_failed: bool) -> String {
        let failures = self
            .metrics
            .counter("cairn_backup_failures_total", &[("kind", kind)]);
        let Err(error) = result else {
            if had_failed {
                tracing::info!(kind, "the backup of the metadata works again");
            }
            return String::new();
        };
        failures.inc();
        let error = cairn_runtime::error_chain(error);
        if !had_failed && self.is_on_disks() {
            // This is normal while a cluster starts. The status warns if it lasts.
            tracing::info!(
                kind,
                reason = error,
                "the backup of the metadata has to wait"
            );
        } else if !had_failed {
            tracing::warn!(kind, error, "failed to back up the metadata; retrying");
        }
        error
    }

    fn count_written(&self, kind: &str, len: u64) {
        let name = "cairn_backup_written_bytes_total";
        self.metrics.counter(name, &[("kind", kind)]).inc_by(len);
    }

    /// Returns the folder of the present history of the node's cluster.
    fn folder(&self, node: &Node) -> Result<Folder, BackupError> {
        let closed = || io::Error::other("the node is closing");
        let cluster = node.cluster().ok_or_else(closed)?;
        let history_ms = crate::restore::history_ms(node.root().ok_or_else(closed)?.tables())?;
        let store = Arc::clone(&self.config.store);
        Ok(Folder::new(store, cluster, history_ms))
    }
}

impl BackupProgress {
    /// Records that the files which were written so far are gone, or belong to another history.
    fn forget_files(&mut self) {
        self.status.restorable_ms = 0;
        self.stream_number += 1;
        self.unbroken_from = None;
        self.snapshot_cut = None;
    }

    /// Whether the stream continues the newest snapshot without a gap.
    fn has_base(&self) -> bool {
        self.unbroken_from.is_some() && self.snapshot_cut >= self.unbroken_from
    }
}

/// Copies the position of the stream from the writer, forever. Any node may have to continue the stream.
async fn follow_writer(node: Arc<Node>, backup: Arc<Backup>) {
    loop {
        let leader = node.root().and_then(|root| root.leader());
        if let Some(leader) = leader.filter(|leader| *leader != node.id())
            && let Some(status) = status_of(&node, leader).await
            && !status.shipped_lens.is_empty()
        {
            backup.progress().status.shipped_lens = status.shipped_lens;
        }
        tokio::time::sleep(PEER_INTERVAL).await;
    }
}

/// Returns another node's view of the backup; `None` if that node has none, or does not respond.
async fn status_of(node: &Node, peer: NodeId) -> Option<BackupStatus> {
    let connection = node.peers().connection(GroupId::ROOT.get(), peer.get());
    members::request_status(connection).await.ok()?.backup
}

/// Waits until this node has applied all acknowledged changes, and returns its state.
///
/// The root group is read last. Because this node leads it, the cut then has every bucket, placement group
/// and version of a cluster key that its data groups refer to.
async fn take_cut(node: &Node) -> Result<Cut, BackupError> {
    loop {
        let cut = read_running_groups(node).await?;
        // A cut has every group that its root group has added, so that a later cut never has fewer.
        if growth::latest(node).is_none_or(|(_, added)| cut.groups.len() > usize::from(added.total))
        {
            return Ok(cut);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn read_running_groups(node: &Node) -> Result<Cut, BackupError> {
    let time_ms = node.clock().now().as_millis();
    let groups = node.groups();
    try_join_all(groups.iter().map(|group| catch_up(node, group))).await?;
    if node.term_as_root_leader().is_none() {
        let group = GroupId::ROOT;
        let reason = "this node no longer leads it".to_owned();
        return Err(BackupError::Behind { group, reason });
    }
    let coverage = Coverage::read(node)?;
    let mut states = Vec::new();
    for group in groups.iter().rev() {
        let (applied, hash) = applied_hash(group.tables())?;
        states.push((applied.next_index(), hash));
    }
    if states.is_empty() {
        return Err(io::Error::other("the node is closing").into());
    }
    states.reverse();
    Ok(Cut {
        time_ms,
        groups: states,
        coverage,
    })
}

/// Waits until a group's tables have everything that was acknowledged before the call. Outlasts elections.
async fn catch_up(node: &Node, group: &Group) -> Result<(), BackupError> {
    let waiting = async {
        let index = loop {
            match group.leader() {
                Some(leader) if leader != node.id() => {
                    let connection = node.peers().connection(group.id().get(), leader.get());
                    if let Ok(index) = members::request_read_index(connection, group.id()).await {
                        break index;
                    }
                }
                Some(_) if group.read_barrier().await.is_ok() => return,
                _ => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        while group.tables().applied_index() < index {
            tokio::time::sleep(POLL_INTERVAL / 10).await;
        }
    };
    let waited = tokio::time::timeout(CATCH_UP_TIMEOUT, waiting).await;
    waited.map_err(|_| BackupError::Behind {
        group: group.id(),
        reason: "the group has no leader, or this node is behind".to_owned(),
    })
}
