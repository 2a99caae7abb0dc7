//! Compaction: frees the blocks that the garbage collector leaves behind.
//!
//! The collector frees only whole blocks, and keeps one header for each run of dead cells. Where small shards
//! were removed one by one, these remains can outweigh the live data. They are called waste. A pass over a
//! sealed segment has three phases:
//!
//! 1. Survey: merges adjacent dead records, which frees their blocks without copying, and finds the live shards.
//! 2. Move: writes live shards again, as ordinary write attempts. The old cells become garbage only when the
//!    copy is durable, so a crash leaves one of the two. Large shards stay unless the segment is mostly dead, or
//!    the file system cannot punch holes.
//! 3. Trim: merges dead records again.
//!
//! Compaction never deletes a segment; the collector does that once no cell or tombstone in it is needed. No
//! state is stored: after a restart, the segments with dead records are measured again.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use super::{CellSlice, Core, FULL_SHARE, OutOfService, Shards, WriteError, collector};
use crate::registry::{Purpose, SealedSegment};

mod survey;

use survey::{LiveShard, Survey};

/// Time in milliseconds that one call of `reclaim` spends on compaction. Calls are a second apart, so
/// compaction takes at most a fifth of the disk's time.
const ROUND_MS: u64 = 250;

/// Like [`ROUND_MS`], while less than a tenth of the disk is free.
const URGENT_ROUND_MS: u64 = 2000;

/// Waste in bytes below which a segment is left alone.
const WASTE_LEN_MIN: u64 = 32 << 10;

/// Tolerated waste of a disk, as the divisor of its occupied space. Above that, compaction also takes the
/// segments that exceed this share, and not only those that are mostly dead.
const WASTE_DIVISOR: u64 = 8;

/// Length in bytes up to which a shard is always moved. The partial blocks around a longer one are at most
/// 3 % of it.
const SMALL_SHARD_LEN: u64 = 256 << 10;

/// Maximum number of shards and of bytes that are moved at once, sharing their syncs. A longer shard is moved
/// alone.
const BATCH_SHARDS_MAX: usize = 128;
const BATCH_LEN_MAX: u64 = 4 << 20;

/// Time in milliseconds after which waste that a pass has left is tried again. The obstacle may be gone by
/// then: a damaged or pinned shard, or a full disk.
const RETRY_INTERVAL_MS: u64 = 600_000;

/// Maximum number of segments that one step measures.
const MEASUREMENTS_MAX: usize = 256;

/// Interval at which a pause checks whether space has become scarce.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Progress of the compaction of one disk.
#[derive(Debug, Default)]
pub(super) struct Compaction {
    segments: BTreeMap<u32, Measurement>,
    phase: Option<Phase>,
    /// Segments to measure again, each with the time from which that is due, in the order of these times.
    retries: VecDeque<(u64, u32)>,
    /// Whether no segment is worth a pass, and none has been measured since that was found.
    is_idle: bool,
}

/// Space of a sealed segment. It is measured again when the stored bytes have changed.
#[derive(Debug, Clone, Copy, Default)]
struct Measurement {
    stored_bytes: u64,
    has_tombstones: bool,
    allocated_bytes: u64,
    /// Waste that the last pass has left, for example around damaged shards.
    kept_bytes: u64,
    /// Time after which `kept_bytes` counts as waste again, in milliseconds of the monotonic clock.
    kept_until: u64,
}

#[derive(Debug)]
enum Phase {
    Survey(Survey),
    Move {
        segment: u32,
        shards: VecDeque<LiveShard>,
    },
    Trim(Survey),
}

/// Reason why a shard was not moved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MoveError {
    /// The shard is damaged, and left to repair; or it was removed or replaced meanwhile.
    Skipped,
    /// The disk is full or out of service.
    Unwritable,
}

impl Shards {
    /// Frees the space of all garbage whose grace period has ended, and then compacts for a limited time. Call
    /// it again a second after it has returned. Keeps to the disk's budget of `share_percent`, unless space is scarce.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn reclaim(self: &Arc<Self>, share_percent: u8) -> Result<(), OutOfService> {
        let share = || {
            if self.core.is_space_scarce() {
                FULL_SHARE
            } else {
                share_percent
            }
        };
        loop {
            let core = Arc::clone(&self.core);
            let share = share();
            let collecting = self.threads.run(move || {
                let operation = core.begin_background();
                collector::collect(&core).map(|round| (round, operation.finish(share)))
            });
            let (round, pause) = collecting.await??;
            if round.freed_rows > 0 {
                self.pause(pause).await;
            }
            if !round.has_more {
                break;
            }
        }
        let space = self.core.last_space();
        let is_urgent = space.available_bytes < space.capacity_bytes / 10;
        let end = self.core.monotonic() + if is_urgent { URGENT_ROUND_MS } else { ROUND_MS };
        // Waiting for a thread, only to find nothing to do, must not use up the budget.
        if self.compaction.lock().await.phase.is_none() && !self.compact().await? {
            return Ok(());
        }
        let operation = self.core.begin_background();
        while self.compact().await? && self.core.monotonic() < end {}
        let pause = operation.finish_throttled(share());
        self.pause(pause.saturating_sub(Duration::from_secs(1)))
            .await;
        Ok(())
    }

    /// Waits for this time, or until space is scarce.
    async fn pause(&self, mut time: Duration) {
        while !time.is_zero() && !self.core.is_space_scarce() {
            tokio::time::sleep(time.min(PAUSE_CHECK_INTERVAL)).await;
            time = time.saturating_sub(PAUSE_CHECK_INTERVAL);
            self.core.sample_writes();
        }
    }

    /// Runs one step of compaction, which reads or copies a few MiB or one shard. Returns whether more steps
    /// follow. Cancel safe.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn compact(self: &Arc<Self>) -> Result<bool, OutOfService> {
        if self.core.check_writable().is_err() {
            return self.core.check_in_service().map(|()| false);
        }
        let mut compaction = Arc::clone(&self.compaction).lock_owned().await;
        if let Some(Phase::Move { segment, shards }) = &mut compaction.phase {
            let segment = *segment;
            let is_writable = self.move_batch(shards).await?;
            if shards.is_empty() {
                compaction.phase = Some(Phase::Trim(Survey::new(segment)));
            }
            // Without room, the round ends. The pass goes on later, so that other segments get their turn.
            return Ok(is_writable);
        }
        let core = Arc::clone(&self.core);
        self.threads.run(move || compaction.step(&core)).await?
    }

    /// Moves the first of `shards` and frees their old cells. Returns `false` if the disk had no room.
    async fn move_batch(
        self: &Arc<Self>,
        shards: &mut VecDeque<LiveShard>,
    ) -> Result<bool, OutOfService> {
        let mut len = 0;
        let fitting = shards.iter().take(BATCH_SHARDS_MAX).take_while(|shard| {
            len += shard.len;
            len <= BATCH_LEN_MAX
        });
        let count = fitting.count().max(1).min(shards.len());
        let batch: Vec<LiveShard> = shards.drain(..count).collect();
        let moves = join_all(batch.iter().map(|shard| self.move_shard(shard))).await;
        // The old cells are first in line. Other garbage is left to `reclaim`, which pauses between rounds.
        let mut unfreed = moves.iter().filter(|moved| moved.is_ok()).count();
        while unfreed > 0
            && let freed @ 1.. = self.collect().await?
        {
            unfreed = unfreed.saturating_sub(freed);
        }
        Ok(!moves.contains(&Err(MoveError::Unwritable)))
    }

    /// Copies a shard to the end of an open segment. Each cell is verified, and the registry compares the root.
    async fn move_shard(self: &Arc<Self>, live: &LiveShard) -> Result<(), MoveError> {
        let located = self.locate(live.blob, live.shard).await;
        let located = located.map_err(|_| MoveError::Skipped)?;
        let purpose = Purpose::Move {
            original: live.sequence,
        };
        let mut writer = self.begin_attempt(live.blob, live.shard, live.epoch, purpose)?;
        for stripe in 0..live.stripe_count {
            let cell = self.read(located.clone(), CellSlice::whole(stripe)).await;
            let cell = cell.map_err(|_| MoveError::Skipped)?;
            writer.write_cell(stripe, cell.data, cell.hashes).await?;
        }
        writer.finish().await?;
        self.core.metrics.compacted_bytes.inc_by(live.len);
        Ok(())
    }
}

impl From<WriteError> for MoveError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Full | WriteError::OutOfService(_) => Self::Unwritable,
            _ => Self::Skipped,
        }
    }
}

impl Compaction {
    /// Runs a step that moves nothing, and returns whether more steps follow. Blocks.
    fn step(&mut self, core: &Core) -> Result<bool, OutOfService> {
        self.phase = match self.phase.take() {
            None => {
                if !self.measure_changed(core)? {
                    return Ok(true);
                }
                let worst = if self.is_idle {
                    None
                } else {
                    self.worst_segment()
                };
                self.is_idle = worst.is_none();
                worst.map(Survey::new).map(Phase::Survey)
            }
            Some(Phase::Survey(mut survey)) => {
                if !survey.advance(core)? {
                    self.phase = self.plan_moves(core, survey)?;
                    return Ok(true);
                }
                Some(Phase::Survey(survey))
            }
            Some(Phase::Trim(mut survey)) => {
                if !survey.advance(core)? {
                    if let Some(measured) = self.measure_again(core, survey.segment())? {
                        measured.kept_bytes = measured.waste_bytes();
                        let until = core.monotonic() + RETRY_INTERVAL_MS;
                        measured.kept_until = until;
                        self.retries.push_back((until, survey.segment()));
                    }
                    return Ok(true);
                }
                Some(Phase::Trim(survey))
            }
            moving @ Some(Phase::Move { .. }) => moving,
        };
        Ok(self.phase.is_some())
    }

    /// Selects the shards that are worth moving out of a surveyed segment. Returns `None` if the survey has freed
    /// enough. The rest of the waste is then not counted as kept, so that it adds to that of later removals.
    fn plan_moves(&mut self, core: &Core, survey: Survey) -> Result<Option<Phase>, OutOfService> {
        let segment = survey.segment();
        let mut shards = survey.into_shards();
        let measured = self.measure_again(core, segment)?.map(|measured| *measured);
        let measured = measured.unwrap_or_default();
        // A shard is copied as a whole, including its cells in other segments.
        let cost: u64 = shards.iter().map(|shard| shard.len).sum();
        // Without holes, only an empty segment frees its space, which justifies more copying.
        let cost_per_freed_byte = core.lacks_holes.get().map_or(1, |()| 2 * WASTE_DIVISOR);
        if !measured.exceeds(WASTE_DIVISOR) {
            return Ok(None);
        }
        if cost > measured.waste_bytes() * cost_per_freed_byte {
            shards.retain(|shard| shard.len <= SMALL_SHARD_LEN);
        }
        let shards = shards.into();
        Ok(Some(Phase::Move { segment, shards }))
    }

    /// Returns the segment with the highest share of waste, if it is worth a pass.
    fn worst_segment(&self) -> Option<u32> {
        let total = |bytes: fn(&Measurement) -> u64| self.segments.values().map(bytes).sum::<u64>();
        let is_wasteful =
            total(Measurement::waste_bytes) * WASTE_DIVISOR > total(|one| one.allocated_bytes);
        let divisor = if is_wasteful { WASTE_DIVISOR } else { 2 };
        let candidates = self.segments.iter().filter(|(_, one)| one.exceeds(divisor));
        let worst = candidates.max_by_key(|(_, one)| one.gain_bytes() * 1024 / one.allocated_bytes);
        worst.map(|(segment, _)| *segment)
    }

    /// Measures the segments that have changed. Returns `false` if some are left for the next step.
    fn measure_changed(&mut self, core: &Core) -> Result<bool, OutOfService> {
        let now = core.monotonic();
        let mut changed = core.registry.take_changed_segments(MEASUREMENTS_MAX);
        let is_done = changed.len() < MEASUREMENTS_MAX;
        let due = self.retries.partition_point(|(time, _)| *time <= now);
        for (_, segment) in self.retries.drain(..due) {
            if self
                .segments
                .get(&segment)
                .is_some_and(|known| known.kept_until <= now)
            {
                self.segments.remove(&segment);
            }
            changed.push(segment);
        }
        let mut result = Ok(is_done);
        for segment in changed {
            if let Err(error) = self.measure_again(core, segment) {
                self.retries.push_front((0, segment));
                result = Err(error);
            }
        }
        result
    }

    /// Measures one segment; returns `None` if it was deleted, or is still written to.
    fn measure_again(
        &mut self,
        core: &Core,
        segment: u32,
    ) -> Result<Option<&mut Measurement>, OutOfService> {
        let sealed = core.registry.sealed_segment(segment);
        if sealed.is_some() || self.segments.remove(&segment).is_some() {
            self.is_idle = false;
        }
        sealed.map(|sealed| self.measure(core, sealed)).transpose()
    }

    fn measure(
        &mut self,
        core: &Core,
        sealed: SealedSegment,
    ) -> Result<&mut Measurement, OutOfService> {
        // With so few dead records, the holes do not matter, and are not worth a seek.
        let is_dense = sealed.len.saturating_sub(sealed.stored_bytes) <= sealed.len / 64;
        let measured = if is_dense {
            Ok(sealed.len)
        } else {
            core.disk.allocated_bytes(sealed.segment)
        };
        let allocated_bytes = match measured {
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            measured => {
                measured.map_err(|error| core.handle_io_error("measure segment", &error))?
            }
        };
        let known = self.segments.entry(sealed.segment).or_default();
        // Waste that had to stay may be free to go once the tombstones are no longer needed.
        let is_outdated = known.has_tombstones != sealed.has_tombstones;
        *known = Measurement {
            stored_bytes: sealed.stored_bytes,
            has_tombstones: sealed.has_tombstones,
            allocated_bytes,
            kept_bytes: if is_outdated { 0 } else { known.kept_bytes },
            kept_until: known.kept_until,
        };
        Ok(known)
    }
}

impl Measurement {
    fn waste_bytes(&self) -> u64 {
        self.allocated_bytes.saturating_sub(self.stored_bytes)
    }

    /// Returns the bytes that a pass can be expected to free.
    fn gain_bytes(&self) -> u64 {
        self.waste_bytes().saturating_sub(self.kept_bytes)
    }

    /// Returns whether a pass would free more than the segment's space divided by `divisor`.
    fn exceeds(&self, divisor: u64) -> bool {
        self.gain_bytes() >= WASTE_LEN_MIN && self.gain_bytes() * divisor > self.allocated_bytes
    }
}
