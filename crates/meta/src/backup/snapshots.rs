//! Writes snapshots of all groups, and verifies them by a trial restore.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::bytes::from_u128;
use cairn_runtime::Backoff;
use cairn_runtime::jobs::{DiskNeed, Job, JobResult, NoGroups, Outcome};
use cairn_types::id::{GroupId, NodeId};
use futures::future::join_all;

use super::cut::{catch_up, take_cut};
use super::files::{self, Folder, MESSAGE_LEN};
use super::replay::{Replay, TRIAL_DIRECTORY};
use super::{
    Backup, BackupError, PEER_INTERVAL, POLL_INTERVAL, millis, poll_interval, retention, status_of,
};
use crate::group::Group;
use crate::node::Node;
use crate::salvage::Scratch;
use crate::service::messages::Stored;
use crate::service::{BackupRows, BackupSnapshot, BackupStatus, BackupTables};
use crate::state::{self, SnapshotBatch};

/// Interval at which the newest snapshot is looked up again, in case somebody has deleted it.
const LOOK_UP_INTERVAL: Duration = Duration::from_mins(1);

/// Longest pause after a failure. The pause doubles, because each attempt may
/// transfer all metadata.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);

/// The backup gets a new snapshot when it is larger than this many bytes plus `GROWTH_FACTOR` times the
/// tables. Only overwritten and deleted rows bring it there, so a store that merely grows is not copied again.
const GROWTH_BYTES: u64 = 64 * 1024 * 1024;
const GROWTH_FACTOR: u64 = 4;

struct Snapshotter {
    node: Arc<Node>,
    backup: Arc<Backup>,
    /// Name of a snapshot that failed its trial restore.
    rejected: Option<String>,
}

/// Timing of the rounds.
struct Pace {
    /// Number and start of the stream at the last round.
    seen_stream: Option<(u64, u64)>,
    /// Time of the next routine round, on the monotonic clock.
    due: Duration,
    is_retry_costly: bool,
    backoff: Backoff,
}

/// Runs forever.
pub(super) async fn run(node: Arc<Node>, backup: Arc<Backup>) {
    // A trial restore that a crash interrupted must not keep its space.
    drop(Scratch::create(node.dir().join(TRIAL_DIRECTORY)));
    let pace = Pace {
        seen_stream: None,
        due: Duration::ZERO,
        is_retry_costly: false,
        backoff: Backup::backoff(RETRY_INTERVAL),
    };
    let job = Job::new(
        "snapshot the metadata",
        poll_interval(&node),
        NoGroups,
        DiskNeed::KeptAwake,
    )
    .with_own_finding();
    let snapshotter = Snapshotter {
        node,
        backup,
        rejected: None,
    };
    job.repeat((snapshotter, pace), |(snapshotter, pace), run| {
        Box::pin(async move {
            let result = snapshot_if_due(snapshotter, pace).await;
            run.wait_next(poll_interval(&snapshotter.node));
            result
        })
    })
    .await;
}

async fn snapshot_if_due(snapshotter: &mut Snapshotter, pace: &mut Pace) -> JobResult {
    let node = Arc::clone(&snapshotter.node);
    let backup = Arc::clone(&snapshotter.backup);
    let clock = node.clock();
    let (stream, is_snapshot_requested, status) = {
        let mut progress = backup.progress();
        let stream = progress
            .unbroken_from
            .map(|cut| (progress.stream_number, cut));
        let is_requested = progress.status.requested_ms > progress.status.served_ms;
        if stream.is_none() {
            return Ok(Outcome::StandBy);
        }
        // The trial restore for a request must include the changes before the request.
        if is_requested && progress.shipped_ms < progress.status.requested_ms {
            return Ok(Outcome::NotDue);
        }
        let is_snapshot_requested = std::mem::take(&mut progress.is_snapshot_requested);
        (stream, is_snapshot_requested, progress.status.clone())
    };
    let is_requested = status.requested_ms > status.served_ms;
    if std::mem::take(&mut backup.progress().is_look_up_due) && !pace.is_retry_costly {
        pace.due = Duration::ZERO;
    }
    if stream == pace.seen_stream && !is_requested && clock.monotonic() < pace.due {
        return Ok(Outcome::NotDue);
    }
    pace.seen_stream = stream;
    let result = tokio::select! {
        result = Box::pin(snapshotter.round(is_snapshot_requested, is_requested)) => Some(result),
        () = until_history_changes(&backup, &node) => None,
    };
    // The present writer repeats what is missing, and reports the result.
    let Some(result) = result.filter(|_| backup.is_writer()) else {
        backup.update(|progress| progress.status.activity.clear());
        return Ok(Outcome::StandBy);
    };
    pace.is_retry_costly = result.is_err() && !backup.progress().status.activity.is_empty();
    finish_round(&backup, &status, &result);
    if let Err(error) = result {
        pace.due = clock.monotonic() + pace.backoff.next_delay();
        return Err(error.into());
    }
    pace.due = clock.monotonic() + LOOK_UP_INTERVAL.min(backup.config.snapshot_interval / 4);
    pace.backoff.reset();
    Ok(Outcome::Done)
}

/// Publishes the result of a round that began with `status`.
fn finish_round(backup: &Backup, status: &BackupStatus, result: &Result<(), BackupError>) {
    let error = backup.report("snapshot", result, !status.snapshot_error.is_empty());
    backup.update(|progress| {
        if status.requested_ms > status.served_ms {
            progress.status.served_ms = status.requested_ms;
            progress.status.served_error.clone_from(&error);
        }
        progress.status.snapshot_error = error;
        if !progress.status.activity.is_empty() {
            // The size is from before the old files were deleted.
            progress.upkeep.content_bytes = 0;
        }
        progress.status.activity.clear();
    });
}

/// Waits until a new history begins.
async fn until_history_changes(backup: &Backup, node: &Node) {
    let history_ms = || backup.folder(node).ok().map(|folder| folder.history_ms());
    let first_ms = history_ms();
    while history_ms() == first_ms {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Snapshotter {
    /// Makes sure that the newest snapshot is recent, is continued by the stream, and is verified.
    async fn round(&mut self, must_write: bool, must_verify: bool) -> Result<(), BackupError> {
        let folder = self.backup.folder(&self.node)?;
        let is_under_test = must_verify && !must_write;
        let mut has_waited = false;
        while self.backup.is_writer() && self.is_another_node_busy().await {
            // The lookup publishes the snapshot from which a restore is possible meanwhile.
            if !self.backup.progress().has_base() {
                self.usable(&folder, is_under_test).await?;
            }
            tokio::time::sleep(PEER_INTERVAL).await;
            has_waited = true;
        }
        if let Some(disks) = self.backup.config.store.disks().filter(|_| has_waited) {
            disks.forget().await;
        }
        if !self.backup.is_writer() {
            return Ok(());
        }
        let (name, mut snapshot) = match self.usable(&folder, is_under_test).await? {
            Some(newest) if !must_write => newest,
            _ => self.write(&folder).await?,
        };
        self.publish(&snapshot);
        let mut earlier = folder.snapshots().await?.into_iter().map(|(_, name)| name);
        let previous = earlier.rfind(|earlier| *earlier < name);
        // The first snapshot replaces none, and a trial would slow down the start of each new server.
        let may_skip_trial = previous.is_none();
        if must_verify || (snapshot.verified_ms == 0 && !may_skip_trial) {
            let verified = self.verify(&folder, &name).await;
            match (&verified, previous) {
                (Err(BackupError::Damaged { .. }), _) => self.reject(&name),
                // Snapshots must not fill the disks, so two unverified ones have to be enough.
                (Err(BackupError::NoRoom), Some(previous)) => {
                    retention::expire(&folder, &previous).await?;
                }
                _ => {}
            }
            verified?;
            snapshot.verified_ms = self.node.clock().now().as_millis();
            folder.write(&folder.snapshot(&name), &snapshot).await?;
            self.publish(&snapshot);
            tracing::info!(snapshot = name, "verified the backup of the metadata");
        }
        if snapshot.verified_ms > 0 {
            for other in folder.others().await? {
                other.clear().await?;
            }
        }
        retention::expire(&folder, &name).await
    }

    fn reject(&mut self, snapshot: &str) {
        self.rejected = Some(snapshot.to_owned());
        self.withdraw();
    }

    /// Records that there is no snapshot from which the present state can be restored.
    fn withdraw(&self) {
        self.backup.update(|progress| {
            progress.snapshot_cut = None;
            progress.status.restorable_ms = 0;
            progress.status.verified_ms = 0;
        });
    }

    /// Returns the approximate size of the rows of all groups.
    fn tables_bytes(&self) -> u64 {
        let groups = self.node.groups();
        groups.iter().map(|group| group.tables().len_bytes()).sum()
    }

    /// Whether a former writer is still writing or verifying a snapshot.
    async fn is_another_node_busy(&self) -> bool {
        let Some(membership) = self.node.root().map(|root| root.membership()) else {
            return false;
        };
        let mut queries = Vec::new();
        for (&peer, _) in membership
            .nodes()
            .filter(|(id, _)| **id != self.node.id().get())
        {
            queries.push(status_of(&self.node, NodeId::new(peer)));
        }
        let mut views = join_all(queries).await.into_iter().flatten();
        views.any(|view| !view.activity.is_empty())
    }

    /// Returns the newest snapshot, unless it must be replaced. With `is_under_test`, a damaged description is
    /// an error instead of a reason for a new snapshot.
    async fn usable(
        &self,
        folder: &Folder,
        is_under_test: bool,
    ) -> Result<Option<(String, BackupSnapshot)>, BackupError> {
        let shipped = self.backup.progress().status.shipped_lens.iter().sum();
        let newest = folder.snapshots().await?.pop();
        let Some((_, name)) = newest.filter(|(_, name)| Some(name) != self.rejected.as_ref())
        else {
            self.withdraw();
            return Ok(None);
        };
        let snapshot: BackupSnapshot = match folder.read(&folder.snapshot(&name)).await {
            Ok((snapshot, _)) => snapshot,
            Err(BackupError::Damaged { .. }) if !is_under_test => return Ok(None),
            Err(error) => return Err(error),
        };
        if !folder.is_complete(&name, &snapshot, shipped).await? {
            self.withdraw();
            return Ok(None);
        }
        self.publish(&snapshot);
        let content_bytes = self.backup.progress().upkeep.content_bytes;
        let is_outgrown = content_bytes > GROWTH_BYTES + GROWTH_FACTOR * self.tables_bytes();
        let now_ms = self.node.clock().now().as_millis();
        let is_recent =
            now_ms.abs_diff(snapshot.taken_ms) < millis(self.backup.config.snapshot_interval);
        let is_usable = is_recent && !is_outgrown && self.backup.progress().has_base();
        Ok(is_usable.then_some((name, snapshot)))
    }

    fn publish(&self, snapshot: &BackupSnapshot) {
        self.backup.update(|progress| {
            progress.snapshot_cut = Some(snapshot.cut);
            if progress.status.writing_since_ms == 0 {
                return;
            }
            progress.status.snapshot_ms = snapshot.taken_ms;
            progress.status.snapshot_bytes = snapshot.len_bytes;
            progress.status.verified_ms = snapshot.verified_ms;
        });
    }

    fn begin(&self, activity: &str) {
        self.backup.update(|progress| {
            activity.clone_into(&mut progress.status.activity);
            progress.status.done_bytes = 0;
        });
    }

    async fn write(&self, folder: &Folder) -> Result<(String, BackupSnapshot), BackupError> {
        self.begin("snapshot");
        let cut = take_cut(&self.node).await?;
        // The name must sort last even if the clock of an earlier leader was ahead.
        let last_ms = folder.snapshots().await?.pop().map_or(0, |(time, _)| time);
        let name = files::new_snapshot(cut.time_ms.max(last_ms + 1));
        let mut snapshot = BackupSnapshot {
            taken_ms: cut.time_ms,
            cut: cut.sum(),
            ..BackupSnapshot::default()
        };
        let written = async {
            // The root group is last for the same reason as in a cut.
            for group in self.node.groups().iter().take(cut.groups.len()).rev() {
                if group.id() == GroupId::ROOT {
                    // Another node may lead it by now.
                    catch_up(&self.node, group).await?;
                }
                let len = &mut snapshot.len_bytes;
                let tables = self.write_tables(folder, &name, group, len).await?;
                snapshot.groups.push(tables);
            }
            if snapshot.groups.len() != cut.groups.len() {
                return Err(io::Error::other("the node is closing").into());
            }
            Ok(())
        };
        if let Err(error) = written.await {
            // If this fails too, the parts are deleted after the next complete snapshot.
            let _ = folder.delete_rows(&name).await;
            return Err(error);
        }
        snapshot.groups.reverse();
        folder.write(&folder.snapshot(&name), &snapshot).await?;
        let bytes = snapshot.len_bytes;
        tracing::info!(
            snapshot = name,
            bytes,
            "wrote a snapshot of the metadata to the backup"
        );
        Ok((name, snapshot))
    }

    /// Writes the rows of a group, and adds their stored length to `total_len`.
    async fn write_tables(
        &self,
        folder: &Folder,
        snapshot: &str,
        group: &Group,
        total_len: &mut u64,
    ) -> Result<BackupTables, BackupError> {
        let (position, mut rows) = state::read_rows(group.tables()).await?;
        let mut tables = BackupTables {
            last_log_id: position.last_log_id.as_ref().map(Stored::to_proto),
            state_hash: from_u128(rows.state_hash),
            ..BackupTables::default()
        };
        let mut part = BackupRows::default();
        let mut part_len = 0;
        while tables.rows_hash.is_empty() {
            let batch = rows.next().await;
            match batch
                .ok_or_else(|| io::Error::other("the reader of the tables has stopped"))??
            {
                SnapshotBatch::Rows(batch) => {
                    part_len += batch.len();
                    part.batches.push(batch);
                    if part_len < MESSAGE_LEN {
                        continue;
                    }
                }
                SnapshotBatch::End {
                    row_count,
                    rows_hash,
                } => (tables.row_count, tables.rows_hash) = (row_count, from_u128(rows_hash)),
            }
            let name = folder.rows(snapshot, group.id().get(), tables.part_count);
            let len = folder.write(&name, &std::mem::take(&mut part)).await?;
            tables.part_count += 1;
            part_len = 0;
            *total_len += len;
            self.backup.count_written("snapshot", len);
            self.backup.progress().status.done_bytes += len;
        }
        Ok(tables)
    }

    /// Restores a snapshot and all later segments into a directory that is removed afterwards.
    async fn verify(&self, folder: &Folder, snapshot: &str) -> Result<(), BackupError> {
        self.begin("verify");
        let room = self.node.space().measure();
        if room.available < 2 * room.reserve + self.backup.progress().status.snapshot_bytes {
            return Err(BackupError::NoRoom);
        }
        let scratch = Scratch::create(self.node.dir().join(TRIAL_DIRECTORY))?;
        let after_file = |len| {
            self.backup.progress().status.done_bytes += len;
            // The trial must never make the node refuse writes.
            let room = self.node.space().measure();
            if room.available < 2 * room.reserve {
                return Err(BackupError::NoRoom);
            }
            Ok(())
        };
        // The trial stays within the node's memory, with small write buffers.
        let resources = self.node.space().resources().for_one_of(4);
        let replay = Replay::run(folder, snapshot, scratch.path(), resources, &after_file).await?;
        replay.loss.map_or(Ok(()), Err)
    }
}
