//! Ships the committed entries of all groups as segments, while this node leads the root group.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::bytes::from_u128;
use cairn_runtime::Backoff;
use cairn_runtime::jobs::{DiskNeed, Job, JobResult, NoGroups, Outcome};
use cairn_schema::decode_command;
use cairn_types::namespace::{DataMutation, Mutation};
use openraft::{EntryPayload, LogIdOptionExt};
use xxhash_rust::xxh3::xxh3_64;

use super::coverage::Coverage;
use super::cut::{Cut, catch_up, take_cut};
use super::files::{Folder, MESSAGE_LEN};
use super::{Backup, BackupError, BackupProgress, poll_interval};
use crate::consensus::{Entry, Proposal};
use crate::group::Group;
use crate::growth::founding_position;
use crate::node::Node;
use crate::service::messages::{Stored, entry_len};
use crate::service::{BackupEntries, BackupSegment, BackupStatus};

/// Number of unshipped entries at which a segment is written before the interval has passed. That many entries
/// with the largest inline objects fill a quarter of the default log, so the log need not grow for them.
const EARLY_ENTRIES: u64 = 1_000;

/// Maximum number of entries, and of their bytes in one group, that wait for a later segment in an idle store.
const IDLE_ENTRIES_MAX: u64 = 256;
const IDLE_LEN_MAX: usize = 256 * 1024;

/// End of the stream of segments.
struct StreamEnd {
    /// Number of shipped entries, indexed by group.
    lens: Vec<u64>,
    unbroken_from: u64,
}

struct Shipper {
    node: Arc<Node>,
    backup: Arc<Backup>,
    /// `None` until the end has been read from the backup.
    end: Option<StreamEnd>,
    /// History of the last round.
    history_ms: Option<u64>,
}

/// Timing of the rounds.
struct Pace {
    was_leader: bool,
    /// Time of the next routine round, on the monotonic clock.
    due: Duration,
    /// Time of the last request for a backup that a round has served.
    seen_request_ms: u64,
    backoff: Backoff,
}

/// Runs forever.
pub(super) async fn run(node: Arc<Node>, backup: Arc<Backup>) {
    let pace = Pace {
        was_leader: false,
        due: node.clock().monotonic(),
        seen_request_ms: 0,
        backoff: Backup::backoff(backup.config.interval),
    };
    // The last segment before a sleep of the disks is written when the sleep has begun.
    let job = Job::new(
        "back up metadata changes",
        poll_interval(&node),
        NoGroups,
        DiskNeed::None,
    )
    .with_own_finding();
    let shipper = Shipper {
        node,
        backup,
        end: None,
        history_ms: None,
    };
    job.repeat((shipper, pace), |(shipper, pace), run| {
        Box::pin(async move {
            let result = ship_if_due(shipper, pace).await;
            run.wait_next(poll_interval(&shipper.node));
            result
        })
    })
    .await;
}

async fn ship_if_due(shipper: &mut Shipper, pace: &mut Pace) -> JobResult {
    let clock = Arc::clone(shipper.node.clock());
    let flushes = std::mem::take(&mut *shipper.backup.flushes.lock());
    let is_leader = shipper.node.term_as_root_leader().is_some();
    if is_leader != pace.was_leader {
        shipper.change_role(is_leader);
        pace.was_leader = is_leader;
        pace.due = clock.monotonic();
    }
    let status = shipper.backup.progress().status.clone();
    let had_failed = !status.log_error.is_empty();
    let is_early =
        status.requested_ms != pace.seen_request_ms || (!had_failed && shipper.has_backlog());
    let is_routine = !is_early && flushes.is_empty();
    if clock.monotonic() < pace.due && is_routine {
        return Ok(Outcome::NotDue);
    }
    pace.seen_request_ms = status.requested_ms;
    pace.due = clock.monotonic() + shipper.backup.config.interval;
    let result = shipper.round(is_leader, is_routine).await;
    if result.is_ok() {
        pace.backoff.reset();
    } else {
        pace.due = pace.due.min(clock.monotonic() + pace.backoff.next_delay());
    }
    // The loss of the leadership is no failure of the backup.
    if is_leader == shipper.node.term_as_root_leader().is_some() {
        let error = shipper.backup.report("log", &result, had_failed);
        shipper.backup.update(|now| {
            now.status.log_error = error;
            now.status.is_diverged = matches!(result, Err(BackupError::Diverged));
        });
        result?;
    }
    Ok(Outcome::Done)
}

impl Shipper {
    /// Forgets everything that only the writer of the backup has. A snapshot that is under way continues.
    fn change_role(&mut self, is_leader: bool) {
        self.end = None;
        let now_ms = self.node.clock().now().as_millis();
        self.backup.update(|progress| {
            let old = std::mem::take(progress);
            *progress = BackupProgress {
                stream_number: old.stream_number + 1,
                snapshot_cut: old.snapshot_cut.filter(|_| !old.status.activity.is_empty()),
                status: BackupStatus {
                    location: old.status.location,
                    interval_ms: old.status.interval_ms,
                    is_on_disks: old.status.is_on_disks,
                    log_error: old.status.log_error,
                    activity: old.status.activity,
                    done_bytes: old.status.done_bytes,
                    shipped_lens: old.status.shipped_lens,
                    writing_since_ms: if is_leader { now_ms } else { 0 },
                    ..BackupStatus::default()
                },
                ..BackupProgress::default()
            };
        });
    }

    /// Whether many entries are unshipped, or background work is about to wait for a shipment.
    fn has_backlog(&self) -> bool {
        self.end.as_ref().is_some_and(|end| {
            let groups = self.node.groups();
            let applied = groups.iter().map(|group| group.tables().applied().log_id);
            let applied: u64 = applied.map(|last| last.next_index()).sum();
            applied >= end.lens.iter().sum::<u64>() + EARLY_ENTRIES || self.is_awaited()
        })
    }

    fn is_awaited(&self) -> bool {
        let shipped = self.backup.progress().shipped.clone();
        Coverage::read(&self.node).is_ok_and(|now| {
            now.topology_epoch > shipped.topology_epoch
                || now.held_bytes(&shipped.replaced_bytes()) > self.backup.config.max_held_bytes / 2
        })
    }

    async fn round(&mut self, is_leader: bool, is_routine: bool) -> Result<(), BackupError> {
        if let Some(root) = self.node.root().filter(|_| is_leader) {
            // A new leader may not have applied the beginning of a history yet.
            catch_up(&self.node, &root).await?;
        }
        let folder = self.backup.folder(&self.node)?;
        let former_ms = self.history_ms.replace(folder.history_ms());
        if former_ms.is_some_and(|former_ms| former_ms != folder.history_ms()) {
            self.end = None;
            self.backup.update(BackupProgress::forget_files);
        }
        if !is_leader {
            return Ok(());
        }
        if self.end.is_none() {
            self.end = self.find_end(&folder).await?;
        }
        let cut = take_cut(&self.node).await?;
        if self.backup.folder(&self.node)?.history_ms() != folder.history_ms() {
            // The cut belongs to a new history, whose folder the next round begins.
            return Ok(());
        }
        if is_routine && self.lacks_only_idle_entries(&cut)? {
            self.backup
                .update(|progress| progress.shipped_ms = cut.time_ms);
            return Ok(());
        }
        if !self.ship(&folder, &cut).await? {
            self.begin_stream(&folder, &cut).await?;
        }
        let unbroken_from = self.end.as_ref().map(|end| end.unbroken_from);
        self.backup.update(|progress| {
            progress.unbroken_from = unbroken_from;
            progress.shipped_ms = cut.time_ms;
            progress.status.shipped_lens = cut.groups.iter().map(|(len, _)| *len).collect();
            progress.shipped = cut.coverage;
        });
        Ok(())
    }

    /// Whether the backup has all changes up to `cut` already, because the few entries that it lacks are idle ones.
    /// A segment for each write probe would be a new file on every disk, several times a minute.
    fn lacks_only_idle_entries(&self, cut: &Cut) -> Result<bool, BackupError> {
        let Some(end) = &self.end else {
            return Ok(false);
        };
        let shipped: u64 = end.lens.iter().sum();
        // The results of the last segment must be published, and the stream must reach the newest snapshot.
        let is_settled = {
            let progress = self.backup.progress();
            progress.has_base()
                && progress.status.shipped_lens == end.lens
                && progress.snapshot_cut <= Some(shipped)
        };
        let groups = self.node.groups();
        let has_same_groups = groups.len() == end.lens.len() && groups.len() == cut.groups.len();
        if !is_settled || !has_same_groups || cut.sum() > shipped + IDLE_ENTRIES_MAX {
            return Ok(false);
        }
        for ((group, &from), &(goal, _)) in groups.iter().zip(&end.lens).zip(&cut.groups) {
            if from < goal {
                let entries = group.read_log(from, goal, IDLE_LEN_MAX)?;
                if entries.len() as u64 != goal - from || !entries.iter().all(is_idle_entry) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Reads the end of the stream from its last segment; `None` if there is none, or it is damaged.
    async fn find_end(&self, folder: &Folder) -> Result<Option<StreamEnd>, BackupError> {
        if let Some(disks) = self.backup.config.store.disks() {
            disks.forget().await;
            // Such a history exists if the files from before a restore were put back.
            for other in folder.others().await? {
                if other.supersedes(folder).await? {
                    self.discard_on_request(&other).await?;
                }
            }
        }
        let Some((_, name)) = folder.segments().await?.pop() else {
            return Ok(None);
        };
        let last: BackupSegment = match folder.read(&name).await {
            Ok((segment, _)) => segment,
            Err(BackupError::Damaged { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        if self.has_diverged_from(&last).await? {
            self.discard_on_request(folder).await?;
            return Ok(None);
        }
        Ok(Some(StreamEnd {
            lens: lens_after(&last),
            unbroken_from: last.unbroken_from,
        }))
    }

    /// Deletes a history with changes that the metadata lacks. Fails unless an operator has requested a snapshot.
    async fn discard_on_request(&self, folder: &Folder) -> Result<(), BackupError> {
        if !self.backup.progress().is_snapshot_requested {
            return Err(BackupError::Diverged);
        }
        folder.clear().await
    }

    /// Whether a log lacks entries that the backup has, as after a salvage with losses or with an old copy of a
    /// directory. Continuing the stream would then mix two histories.
    async fn has_diverged_from(&self, last: &BackupSegment) -> Result<bool, BackupError> {
        // This node then has every entry that was committed before the segment was read.
        take_cut(&self.node).await?;
        let groups = self.node.groups();
        for ((group, shipped), len) in groups.iter().zip(&last.groups).zip(lens_after(last)) {
            let own = last_entry_hash(group, len)?;
            let shipped = shipped.last_entry_hash;
            let differs = own != 0 && shipped != 0 && own != shipped;
            if differs || group.tables().applied().log_id.next_index() < len {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Ships all entries up to `cut`. Returns `false` if there is no stream, or the log no longer has the
    /// entries that would continue it.
    async fn ship(&mut self, folder: &Folder, cut: &Cut) -> Result<bool, BackupError> {
        let groups = self.node.groups();
        let Some(end) = self.end.as_mut() else {
            return Ok(false);
        };
        if end.lens.len() > cut.groups.len() || groups.len() < cut.groups.len() {
            return Ok(false);
        }
        let goals = || cut.groups.iter().map(|(len, _)| *len);
        // Another leader may have shipped entries that this node has not applied yet.
        let sum = goals()
            .zip(starts(&end.lens))
            .map(|(goal, len)| goal.max(len))
            .sum();
        while end.lens.iter().sum::<u64>() < sum {
            let mut room = MESSAGE_LEN;
            let mut segment = BackupSegment {
                unbroken_from: end.unbroken_from,
                ..BackupSegment::default()
            };
            // The root group comes first, so that no segment has data whose bucket or cluster key is in
            // a later one.
            for ((group, from), goal) in groups.iter().zip(starts(&end.lens)).zip(&cut.groups) {
                match read_entries(group, from, *goal, &mut room)? {
                    Some(entries) => segment.groups.push(entries),
                    None => return Ok(false),
                }
            }
            let lens = lens_after(&segment);
            if lens.iter().sum::<u64>() == sum {
                segment.complete_ms = cut.time_ms;
            }
            let name = folder.new_segment(sum, end.lens.iter().sum(), lens.iter().sum());
            let len = folder.write(&name, &segment).await?;
            self.backup.count_written("log", len);
            end.lens = lens;
        }
        Ok(true)
    }

    /// Begins the stream anew at `cut`, with a segment without entries. Only a later snapshot makes it usable.
    async fn begin_stream(&mut self, folder: &Folder, cut: &Cut) -> Result<(), BackupError> {
        if self.end.is_some() {
            tracing::info!("the log was purged before it was backed up; taking a new snapshot");
        }
        let mut groups = Vec::new();
        for (group, state) in self.node.groups().iter().zip(&cut.groups) {
            groups.extend(read_entries(group, state.0, *state, &mut 0)?);
        }
        let segment = BackupSegment {
            complete_ms: cut.time_ms,
            unbroken_from: cut.sum(),
            groups,
        };
        let name = folder.new_segment(cut.sum(), cut.sum(), cut.sum());
        let len = folder.write(&name, &segment).await?;
        self.backup.count_written("log", len);
        self.end = Some(StreamEnd {
            lens: lens_after(&segment),
            unbroken_from: cut.sum(),
        });
        Ok(())
    }
}

/// Whether an entry is a write probe or a cleanup. A restored store does not miss these, and cleans up by itself.
fn is_idle_entry(entry: &Entry) -> bool {
    let EntryPayload::Normal(Proposal(bytes)) = &entry.payload else {
        return false;
    };
    decode_command(bytes.clone()).is_ok_and(|command| {
        matches!(
            command.request.mutation,
            Mutation::Data(DataMutation::ProbeCommit(_) | DataMutation::RunCleanup)
        )
    })
}

/// Returns the hash of the last of the first `len` entries; 0 if the log does not have that entry.
fn last_entry_hash(group: &Group, len: u64) -> Result<u64, BackupError> {
    let entries = group.read_log(len.saturating_sub(1), len, MESSAGE_LEN)?;
    Ok(entries
        .first()
        .map_or(0, |entry| xxh3_64(&entry.to_stored())))
}

/// Reads entries from the index `from` until the log has the length of `goal`, or `room` bytes are used up.
/// Returns `None` if they were purged.
fn read_entries(
    group: &Group,
    from: u64,
    (goal, hash): (u64, u128),
    room: &mut usize,
) -> Result<Option<BackupEntries>, BackupError> {
    let mut read = BackupEntries {
        first_index: from,
        ..BackupEntries::default()
    };
    let mut next = from;
    while next < goal && *room > 0 {
        let entries = group.read_log(next, goal, *room)?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            return Ok(None);
        }
        for entry in entries {
            *room = room.saturating_sub(entry_len(&entry));
            read.entries.push(entry.to_proto());
            next += 1;
        }
    }
    if next == goal && next > from {
        read.state_hash = from_u128(hash);
    }
    read.last_entry_hash = last_entry_hash(group, next)?;
    Ok(Some(read))
}

/// Returns the index of the next entry of each group. A group that the stream lacks begins after its founding.
fn starts(lens: &[u64]) -> impl Iterator<Item = u64> {
    lens.iter()
        .copied()
        .chain(std::iter::repeat(founding_position().index + 1))
}

fn lens_after(segment: &BackupSegment) -> Vec<u64> {
    let groups = segment.groups.iter();
    groups
        .map(|group| group.first_index + group.entries.len() as u64)
        .collect()
}
