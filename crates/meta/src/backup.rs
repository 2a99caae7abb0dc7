//! Backup of the metadata: snapshots of all groups, and one stream of segments with their committed entries.
//!
//! The leader of the root group writes the backup from its own replicas, in two independent tasks, so that a
//! long snapshot does not delay the segments (`segments`, `snapshots`). Its successor finds the position in the
//! backup itself, and every node keeps its log from there on. A deposed leader finishes its snapshot, and may
//! still be writing a segment. That is harmless, because names are unique and all files contain only committed
//! changes.
//!
//! `files` defines the format, `retention` deletes old files, and `replay` turns the files into tables again. A
//! third task repairs the files on the cluster's own disks (`upkeep`).
//!
//! A backup of everything does not use these files. It reads the rows of one instant (`freeze`, `frozen`).
//!
//! This module has only the work that follows the Raft log and the tables. The places (`store`), the backup of the
//! objects and the restores are in the crate `backup`.

mod coverage;
mod cut;
pub(crate) mod files;
mod freeze;
mod frozen;
pub(crate) mod replay;
mod retention;
mod segments;
mod snapshots;
mod store;
mod upkeep;
mod versions;

use std::io;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Backoff, Metrics, Mutex, Tasks, millis};
use cairn_types::id::{GroupId, NodeId};
use tokio::sync::{oneshot, watch};

use crate::node::Node;
use crate::service::{BackupStatus, members};
use crate::state::StageError;
use coverage::Coverage;
use files::Folder;
pub(crate) use freeze::freeze;
pub use frozen::FrozenMetadata;
pub(crate) use frozen::GroupPosition;
pub use store::BackupStore;
pub use upkeep::{DiskUpkeep, UpkeepReport};
pub use versions::{FileVersion, FileVersions, LockSupport, VersionLock, VersionedFile};

/// Interval at which both tasks check whether work is due.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The same interval while all groups are dormant.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which a node copies the writer's position while all groups are dormant.
const IDLE_PEER_INTERVAL: Duration = Duration::from_secs(10);

/// First pause after a failure of the disks, which are often away only for a restart.
const DISK_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Interval at which a node queries another one for its view of the backup.
const PEER_INTERVAL: Duration = Duration::from_secs(1);

/// Place and schedule of the backup.
#[derive(Clone)]
pub struct BackupConfig {
    /// Place of the files, which all metadata nodes must share.
    pub store: Arc<dyn BackupStore>,
    /// Time between two segments.
    pub interval: Duration,
    /// Time between two snapshots.
    pub snapshot_interval: Duration,
    /// Size of the replaced shards that are kept for the backup, above which no more blobs are replaced.
    pub max_held_bytes: u64,
    /// Whether the gauges of the backup's times show this backup, and not the backup of everything.
    pub exports_times: watch::Receiver<bool>,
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
    #[error("the metadata's file system has no room for the restored copy of the metadata")]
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
        "the backup has changes that the metadata has lost: restore it with `cairn recover`, \
         or discard it with `cairn admin backup now`"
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

impl Backup {
    /// Creates a backup of which nothing is known yet, so that log entries and replaced blobs are kept for it.
    pub(crate) fn new(config: BackupConfig, metrics: &Metrics) -> Arc<Self> {
        let status = BackupStatus {
            location: config.store.location(),
            interval_ms: millis(config.interval),
            is_on_disks: true,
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
        if self.config.store.disks().is_some() {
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

    /// Returns the pauses after failures, which grow up to `longest`.
    fn backoff(longest: Duration) -> Backoff {
        Backoff::new(DISK_RETRY_INTERVAL.min(longest), longest)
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
            is_diverged: status.is_diverged && !status.log_error.is_empty(),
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
            if self.config.store.disks().is_some() {
                // A drain must also wait until the backup itself has left the disk.
                epoch = epoch.min(progress.upkeep.topology_epoch);
            }
            progress.status.saved_topology_epoch = epoch;
            progress.status.saved_replaced_bytes = progress.shipped.replaced_bytes();
        }
        let export = |name, old_ms, new_ms: u64| {
            let gauge = self.metrics.gauge(name, &[]);
            // Replicas in one process share the gauges, and those that do not write must leave them alone.
            if *self.config.exports_times.borrow() && (old_ms > 0 || new_ms > 0) {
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
        if !had_failed {
            // This is normal while a cluster starts. The status warns if it lasts.
            tracing::info!(
                kind,
                reason = error,
                "the backup of the metadata has to wait"
            );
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

/// Copies the position of the stream from the writer whenever this node has entries beyond it, forever. Any node may
/// have to continue the stream.
async fn follow_writer(node: Arc<Node>, backup: Arc<Backup>) {
    let job = Job::new(
        "follow the metadata backup",
        Interval::Beat(PEER_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat((node, backup), |(node, backup), run| {
        Box::pin(async move {
            let leader = node.root().and_then(|root| root.leader());
            let has_unshipped = (node.groups().iter())
                .any(|group| group.tables().applied_index() >= backup.first_unshipped(group.id()));
            if let Some(leader) = leader.filter(|leader| has_unshipped && *leader != node.id())
                && let Some(status) = status_of(node, leader).await
                && !status.shipped_lens.is_empty()
            {
                backup.progress().status.shipped_lens = status.shipped_lens;
            }
            if node.is_idle() {
                run.wait_next(Interval::ScaledBeat(IDLE_PEER_INTERVAL));
            }
            Ok(Outcome::Done)
        })
    })
    .await;
}

/// Returns the wait until the next check whether work is due.
fn poll_interval(node: &Node) -> Interval {
    Interval::Beat(if node.is_idle() {
        IDLE_POLL_INTERVAL
    } else {
        POLL_INTERVAL
    })
}

/// Returns another node's view of the backup; `None` if that node has none, or does not respond.
async fn status_of(node: &Node, peer: NodeId) -> Option<BackupStatus> {
    let connection = node.peers().connection(GroupId::ROOT.get(), peer.get());
    members::request_status(connection).await.ok()?.backup
}
