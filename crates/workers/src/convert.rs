//! Background task that re-encodes blobs to the pool of their storage class: those of fallback pools and of
//! outgrown or retiring placement groups by itself, and all others when an operator or the planner
//! requests it.
//!
//! The leader of the root group finds the blobs and keeps the progress, and all metadata nodes copy them
//! (`recoder`). A converted blob has left its old placement group, so repeating any part of the work is
//! harmless. The journal only saves the next leader from visiting the other blobs again.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use cairn_census::conversion::{
    self, Amount, Conversion, ConversionState, Conversions, Destinations, Journal,
};
use cairn_census::retirement;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{
    Blobs, Changes, MetaClient, MutateError, QueryError, ShardClient, TopologyCache, WorkRecords,
};
use cairn_engine::{RecodeError, Recoded};
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, Outcome};
use cairn_runtime::{Backoff, Metrics, polling};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, Epoch, GroupId, PoolId};
use cairn_types::namespace::data::BlobEntry;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;

use crate::recoder::{BLOBS_PER_NODE, Recoder};
use crate::{IsResponsible, backup};

/// Interval of rounds while there is nothing to do.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// Pauses after stalled rounds.
const BACKOFF: Backoff = Backoff::new(IDLE_INTERVAL, Duration::from_mins(1));

/// Time after which a round begins no further blob, so that progress is stored and requests are read again.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// Pause between two passes that no operator has requested.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after such a pass that has found unreadable blobs.
const PASS_RETRY_INTERVAL: Duration = Duration::from_mins(5);

/// Time for which the write pool must stay the same before an automatic conversion works. Meanwhile, further nodes may
/// join, and uploads to the earlier pool end.
const GROWTH_GRACE: Duration = Duration::from_mins(1);

/// Maximum length of a note in characters, so that the journal fits into its record.
const MAX_NOTE_LEN: usize = 300;

/// Note of a conversion that may replace no more blobs for now.
const BACKUP_NOTE: &str = "waiting for the backup of the metadata";

/// Position before all blobs.
const START: BlobId = BlobId::from_bits(0);

/// Re-encodes blobs that are outside the pool of their storage class.
pub struct Converter {
    /// Returns whether this process does the work. Called for the root group only.
    pub is_responsible: IsResponsible,
    /// Re-encoder of the blobs.
    pub recoder: Recoder,
    /// Client of the metadata.
    pub meta: MetaClient,
    /// Source of the pools and of the operator's controls.
    pub topology: TopologyCache,
    /// Source of the disks' health.
    pub shards: ShardClient,
    /// Registry of the worker's metrics.
    pub metrics: Metrics,
}

/// Reason why a round ended without a result.
#[derive(Debug, thiserror::Error)]
enum RoundError {
    #[error("read the metadata")]
    Query(#[from] QueryError),
    #[error("store the progress")]
    Store(#[from] MutateError),
}

/// Outcome of a round, which determines the pause before the next one.
#[derive(Debug)]
enum RoundResult {
    /// There is nothing to do now.
    Idle,
    /// Some work was done, and more may follow.
    Worked,
    /// The work failed for a reason that affects all blobs. The failure is `None` if some have succeeded all the same.
    Stalled(Option<Failure>),
}

/// Pass over the fallback pools or the retiring groups. It is not stored: a new leader begins its own.
#[derive(Default)]
struct Pass {
    progress: Conversion,
    /// First blob that was not visited; `None` between two passes.
    position: Option<BlobId>,
    /// Monotonic time before which no new pass begins.
    not_before: Duration,
    /// Epoch of a topology without sources, so that idle rounds need not visit all groups.
    idle_epoch: Option<Epoch>,
}

impl Pass {
    /// Whether the pause is over, and `is_source` accepts a group.
    fn is_due(
        &mut self,
        layout: &Layout,
        now: Duration,
        is_source: fn(&Layout, &PlacementGroup) -> bool,
    ) -> bool {
        let epoch = layout.topology().epoch;
        let mut groups = layout.topology().placement_groups.iter();
        let has_sources =
            self.idle_epoch != Some(epoch) && groups.any(|group| is_source(layout, group));
        self.idle_epoch = (!has_sources).then_some(epoch);
        has_sources && now >= self.not_before
    }
}

/// Write pool that this worker has seen last.
struct KnownPool {
    id: PoolId,
    /// Monotonic time at which the worker first saw the pool.
    since: Duration,
}

impl KnownPool {
    /// Returns the time for which the write pool of `layout` is known.
    fn age(&mut self, layout: &Layout, now: Duration) -> Duration {
        let id = layout.topology().write_pool;
        if self.id != id {
            *self = Self { id, since: now };
        }
        now.saturating_sub(self.since)
    }
}

impl Converter {
    /// Runs rounds until the future is dropped.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let passes = (Pass::default(), Pass::default());
            let pool = KnownPool {
                id: PoolId::new(0),
                since: Duration::ZERO,
            };
            let stalls = BACKOFF;
            let interval = Interval::ScaledBeat(IDLE_INTERVAL);
            let job = Job::new(
                "convert objects",
                interval,
                Changes::new(&self.meta),
                DiskNeed::None,
            )
            .at_once()
            .with_retry_delay(IDLE_INTERVAL);
            // Start and length of the last round that has worked, until the pause after it is over.
            let last_work: Option<(Duration, Duration)> = None;
            let state = (self, passes, pool, stalls, last_work);
            job.repeat(
                state,
                |(converter, (fallback, retiring), pool, stalls, last_work), run| {
                    Box::pin(async move {
                        if !(converter.is_responsible)(GroupId::ROOT) {
                            return Ok(Outcome::StandBy);
                        }
                        let pause = last_work
                            .map_or(Duration::ZERO, |work| converter.remaining_pause(work));
                        if !pause.is_zero() {
                            // The operator may change the share meanwhile.
                            run.wait_next(Interval::Pause(pause.min(IDLE_INTERVAL)));
                            return Ok(Outcome::NotDue);
                        }
                        *last_work = None;
                        let started = converter.now();
                        let round = converter.run_round(fallback, retiring, pool, run.groups());
                        match round.await? {
                            RoundResult::Worked => {
                                stalls.reset();
                                *last_work =
                                    Some((started, converter.now().saturating_sub(started)));
                                run.wait_next(Interval::NONE);
                            }
                            RoundResult::Stalled(failure) => {
                                run.wait_next(Interval::Pause(stalls.next_delay()));
                                return failure.map_or(Ok(Outcome::Done), Err);
                            }
                            RoundResult::Idle => {}
                        }
                        Ok(Outcome::Done)
                    })
                },
            )
            .await;
        })
    }

    /// Works for about `ROUND_INTERVAL`. Fallback pools come first, because they protect their blobs least.
    /// Retiring groups come last.
    async fn run_round(
        &self,
        fallback: &mut Pass,
        retiring: &mut Pass,
        pool: &mut KnownPool,
        changes: &mut Changes,
    ) -> Result<RoundResult, RoundError> {
        let layout = self.topology.current();
        let is_due = fallback.is_due(&layout, self.now(), is_provisional);
        if is_due
            && conversion::obstacle(&layout, &self.shards).is_none()
            && backup::has_room(&self.meta).await
        {
            let is_source = |group: &PlacementGroup| is_provisional(&layout, group);
            let (result, done) = self.continue_pass(&layout, is_source, fallback).await?;
            if let Some(Amount { blobs, bytes }) = done {
                tracing::info!(
                    objects = blobs,
                    bytes,
                    "moved objects from fallbacks to the profile for new objects"
                );
            }
            return Ok(result);
        }
        if !changes.take(GroupId::ROOT) {
            return self.empty_retiring(&layout, retiring).await;
        }
        let records = WorkRecords::new(self.meta.clone());
        let all = Conversions::load(&records).await?;
        for request in &all.requests {
            if all.journal.has_finished(&request.id) {
                request.withdraw(&records).await?;
            }
        }
        let Some(first) = all.unfinished().into_iter().next() else {
            return self.empty_retiring(&layout, retiring).await;
        };
        // The next round must find the request again, even if this one stores nothing.
        changes.reset();
        let mut journal = all.journal.clone();
        let result = if let Some(note) = self.automatic_delay(&layout, &first, pool) {
            journal.current = Some(Conversion { note, ..first });
            self.empty_retiring(&layout, retiring).await?
        } else {
            self.continue_request(first, &mut journal).await?
        };
        if journal != all.journal {
            journal.store(&records).await?;
        }
        Ok(result)
    }

    /// Returns the reason why a conversion that no operator has requested must wait, if there is one.
    fn automatic_delay(
        &self,
        layout: &Layout,
        job: &Conversion,
        pool: &mut KnownPool,
    ) -> Option<String> {
        if !job.is_automatic {
            return None;
        }
        if pool.age(layout, self.now()) < polling::scaled(GROWTH_GRACE) {
            return Some("waiting a minute for further nodes".to_owned());
        }
        let is_converting = job.state == ConversionState::Converting;
        conversion::space_obstacle(layout, &self.shards).filter(|_| is_converting)
    }

    async fn empty_retiring(
        &self,
        layout: &Layout,
        pass: &mut Pass,
    ) -> Result<RoundResult, RoundError> {
        let is_source = |group: &PlacementGroup| group.is_retiring;
        let is_due = pass.is_due(layout, self.now(), |_, group| group.is_retiring)
            && retirement::is_allowed(layout.controls())
            && conversion::obstacle(layout, &self.shards).is_none();
        if !is_due {
            return Ok(RoundResult::Idle);
        }
        let (result, done) = self.continue_pass(layout, is_source, pass).await?;
        if let Some(Amount { blobs, bytes }) = done {
            tracing::info!(
                objects = blobs,
                bytes,
                "moved objects out of retiring placement groups"
            );
        }
        Ok(result)
    }

    /// Advances a pass over the groups that `is_source` accepts. At the end of a pass that has converted blobs,
    /// also returns their amount.
    async fn continue_pass(
        &self,
        layout: &Layout,
        is_source: impl Fn(&PlacementGroup) -> bool,
        pass: &mut Pass,
    ) -> Result<(RoundResult, Option<Amount>), RoundError> {
        // A pool that cannot be written must not hold up the blobs of other storage classes.
        let is_writable = |pool| conversion::pool_obstacle(layout, &self.shards, pool).is_none();
        let destinations = Destinations::new(layout, is_writable).emptying_retiring();
        let from = pass.position.unwrap_or(START);
        let converting = self.convert(&destinations, is_source, from, &mut pass.progress);
        let (result, next) = converting.await?;
        pass.position = next;
        if next.is_some() {
            return Ok((result, None));
        }
        let done = std::mem::take(&mut pass.progress);
        pass.not_before = self.now()
            + match done.failed.blobs {
                0 => polling::scaled(PASS_INTERVAL),
                _ => PASS_RETRY_INTERVAL,
            };
        Ok((result, (done.converted.blobs > 0).then_some(done.converted)))
    }

    /// Advances a requested conversion, and enters its new state in `journal`.
    async fn continue_request(
        &self,
        mut job: Conversion,
        journal: &mut Journal,
    ) -> Result<RoundResult, RoundError> {
        // The operator may have changed the pools or the controls just before the request.
        let layout = self.topology.refresh().await?;
        let has_other_pools = journal.update_pools(&layout);
        if job.state == ConversionState::Queued || has_other_pools {
            job = Conversion {
                id: job.id,
                bucket: job.bucket,
                bucket_id: job.bucket_id,
                is_automatic: job.is_automatic,
                state: ConversionState::Counting,
                ..Conversion::default()
            };
            journal.position.clear();
        }
        let from = BlobId::parse(&journal.position).unwrap_or(START);
        let (result, next) = if job.state == ConversionState::Counting {
            let next = self.count(&layout, from, &mut job).await?;
            (RoundResult::Worked, next)
        } else {
            let destinations = Destinations::new(&layout, |_| true);
            self.convert(&destinations, |_| true, from, &mut job)
                .await?
        };
        journal.position = next.map_or_default(|blob| blob.to_string());
        if next.is_none() {
            let has_work = job.state == ConversionState::Counting && job.due.blobs > 0;
            job.state = if has_work {
                ConversionState::Converting
            } else {
                ConversionState::Done
            };
        }
        if job.state == ConversionState::Done {
            let blobs = job.converted.blobs;
            let failed = job.failed.blobs;
            tracing::info!(bucket = job.bucket, blobs, failed, "finished a conversion");
            journal.finish(job, self.meta.clock().now());
        } else {
            journal.current = Some(job);
        }
        Ok(result)
    }

    /// Counts blobs for about `ROUND_INTERVAL`. Returns the first blob that was not counted.
    async fn count(
        &self,
        layout: &Layout,
        from: BlobId,
        job: &mut Conversion,
    ) -> Result<Option<BlobId>, QueryError> {
        let blobs = Blobs::new(self.meta.clone());
        let deadline = self.now() + ROUND_INTERVAL;
        let mut next = job.count_page(&blobs, layout, from).await?;
        while let Some(from) = next
            && self.now() < deadline
        {
            next = job.count_page(&blobs, layout, from).await?;
        }
        Ok(next)
    }

    /// Re-encodes the due blobs of `job` in the groups that `is_source` accepts, for about `ROUND_INTERVAL`.
    /// Also returns the first blob that was not visited.
    async fn convert(
        &self,
        destinations: &Destinations<'_>,
        is_source: impl Fn(&PlacementGroup) -> bool,
        from: BlobId,
        job: &mut Conversion,
    ) -> Result<(RoundResult, Option<BlobId>), QueryError> {
        let blobs = Blobs::new(self.meta.clone());
        let layout = destinations.layout();
        let is_selected =
            |group: &PlacementGroup| is_source(group) && destinations.may_have_due(group);
        let mut next = Some(from);
        let mut deadline = None;
        // The search for the next blob has its own time, so that the last blob ends the work without a pause.
        let mut search_deadline = self.now() + ROUND_INTERVAL;
        while let Some(from) = next
            && self.now() < search_deadline
        {
            let (mut entries, after) = conversion::page(&blobs, layout, &is_selected, from).await?;
            entries.retain(|entry| job.covers(entry) && destinations.is_due(entry));
            if !entries.is_empty() && !backup::has_room(&self.meta).await {
                job.note = format!("{BACKUP_NOTE}: {}", backup::ADVICE);
                return Ok((RoundResult::Idle, Some(from)));
            }
            // The time starts after the first query, so that a round makes progress however slow that is.
            let end = *deadline.get_or_insert_with(|| self.now() + ROUND_INTERVAL);
            if let Some((result, here)) = self.convert_page(layout, &entries, end, job).await {
                return Ok((result, Some(here)));
            }
            if !entries.is_empty() {
                search_deadline = self.now() + ROUND_INTERVAL;
            }
            next = after;
        }
        Ok((RoundResult::Worked, next))
    }

    /// Re-encodes several blobs at a time, and begins none after `end`. Unless all are done, returns the reason and
    /// the first blob that has to be visited again.
    async fn convert_page(
        &self,
        layout: &Layout,
        entries: &[BlobEntry],
        end: Duration,
        job: &mut Conversion,
    ) -> Option<(RoundResult, BlobId)> {
        let mut running = FuturesUnordered::new();
        let mut results = BTreeMap::new();
        let mut stop = None;
        let mut is_stalled = false;
        let mut note = None;
        for entry in entries {
            while running.len() >= BLOBS_PER_NODE * self.recoder.node_count()
                && let Some((blob, (entry, result))) = running.next().await
            {
                is_stalled |=
                    matches!(&result, Err(error) if !RecodeError::is_specific_to_blob(error));
                results.insert(blob, (entry, result));
            }
            let is_held = conversion::obstacle(&self.topology.current(), &self.shards).is_some();
            if !is_held {
                note = conversion::pool_obstacle(
                    layout,
                    &self.shards,
                    layout.pool_of(entry.storage_class),
                );
            }
            if is_held || note.is_some() {
                stop = Some((RoundResult::Idle, entry.extent.blob));
                break;
            }
            if is_stalled || self.now() >= end {
                stop = Some((RoundResult::Worked, entry.extent.blob));
                break;
            }
            running.push(async move {
                let extent = &entry.extent;
                let class = entry.storage_class;
                let result = self.recoder.recode(extent, class, None).await;
                ((extent.blob, class), (entry, result))
            });
        }
        while let Some((blob, outcome)) = running.next().await {
            results.insert(blob, outcome);
        }
        let has_progress = results.values().any(|(_, result)| result.is_ok());
        let mut stalled = None;
        // A failure after the first blob that is tried again would be counted twice.
        for ((blob, _), (entry, result)) in results {
            if (stalled.is_none() || result.is_ok()) && !self.record(entry, result, job) {
                let failure = (!has_progress).then(|| job.note.as_str().into());
                stalled = Some((RoundResult::Stalled(failure), blob));
                note = Some(job.note.clone());
            }
        }
        if let Some(note) = note {
            job.note = note;
        }
        stalled.or(stop)
    }

    /// Counts the result for one blob. Returns `false` if the blob has to be tried again.
    fn record(
        &self,
        entry: &BlobEntry,
        result: Result<Recoded, RecodeError>,
        job: &mut Conversion,
    ) -> bool {
        let error = match result {
            Ok(recoded) => {
                if recoded == Recoded::Replaced {
                    let converted = self.metrics.counter("cairn_converted_bytes_total", &[]);
                    converted.inc_by(entry.extent.plain_len);
                }
                job.converted.add(entry);
                if job.failed.blobs == 0 {
                    job.note.clear();
                }
                return true;
            }
            Err(error) => error,
        };
        let blob = entry.extent.blob;
        let reason = &error as &dyn Error;
        let causes = std::iter::successors(Some(reason), |&cause| cause.source());
        let causes: Vec<String> = causes.map(ToString::to_string).collect();
        job.note = causes.join(": ").chars().take(MAX_NOTE_LEN).collect();
        let is_final = error.is_specific_to_blob();
        if is_final {
            tracing::warn!(id = %blob, reason, "failed to re-encode an object");
            job.failed.add(entry);
        } else {
            tracing::info!(id = %blob, reason, "postponed the re-encoding of an object");
        }
        is_final
    }

    /// Returns the time until a round with this start and length is the repair share of the whole time.
    fn remaining_pause(&self, (started, worked): (Duration, Duration)) -> Duration {
        let share = self.topology.current().controls().repair_share_percent;
        let end = started + worked * 100 / u32::from(share.clamp(1, 100));
        end.saturating_sub(self.now())
    }

    /// Returns the monotonic time.
    fn now(&self) -> Duration {
        self.meta.clock().monotonic()
    }
}

/// Whether the blobs of a group are re-encoded without a request, and before all others.
fn is_provisional(layout: &Layout, group: &PlacementGroup) -> bool {
    layout.is_fallback(group) || layout.is_outgrown(group)
}
