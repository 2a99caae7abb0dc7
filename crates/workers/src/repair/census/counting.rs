//! Work of a pass on each placement group: first its digests, and then the rows that these have not confirmed.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_census::reports::Counts;
use cairn_census::{BlobSurvey, Census, Comparison, GroupScan, Pass, bucket_totals};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Buckets, QueryError};
use cairn_runtime::Mutex;
use cairn_types::id::{BlobId, PlacementGroupId};
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;

use crate::collect::Round;
use crate::coordinator::Term;
use crate::moves::stale;
use crate::repair::Backlog;
use crate::repair::restore::is_restorable;

/// Number of placement groups that are counted at the same time.
const CONCURRENCY: usize = 4;

/// Maximum number of strays that are remembered per placement group; 16 bytes each.
const MAX_STRAYS: usize = 500;

/// Ratio of the time that a scan runs before the next comparison to the time that the last one took.
const SCAN_PER_COMPARISON_TIME: u32 = 20;

/// Longest time that a scan runs without a comparison.
const MAX_COMPARISON_INTERVAL: Duration = Duration::from_mins(1);

/// Count of one placement group.
struct GroupCount<'a> {
    term: &'a Term<'a>,
    pass: &'a Mutex<Pass>,
    round: Option<&'a Round<'a>>,
    group: PlacementGroupId,
    backlog: Backlog,
    strays: BTreeSet<BlobId>,
    /// Time of the term at which the digests are compared again.
    comparison_due: Duration,
}

/// Counts the placement groups that the pass has not finished. `layout` must not be older than the pass, so that it
/// has every group with a blob that was referenced at the start. Cancel safe.
pub(super) async fn finish(
    term: &Term<'_>,
    layout: &Layout,
    pass: &Mutex<Pass>,
) -> Result<Census, QueryError> {
    let collector = term.collector.filter(|_| pass.lock().collects());
    let round = match collector {
        Some(collector) => Some(collector.begin_round().await),
        None => None,
    };
    let mut running = FuturesUnordered::new();
    for group in &layout.topology().placement_groups {
        if running.len() == CONCURRENCY {
            running.try_next().await?;
        }
        if pass.lock().begin(group.id) {
            let count = GroupCount {
                term,
                pass,
                round: round.as_ref(),
                group: group.id,
                backlog: Backlog::default(),
                strays: BTreeSet::new(),
                comparison_due: Duration::ZERO,
            };
            running.push(count.run());
        }
    }
    running.try_collect::<()>().await?;
    let tally = pass.lock().tally().clone();
    // The record names only buckets with losses.
    let mut whole = Counts::default();
    let totals = if tally.is_whole() {
        for &group in &layout.topology().data_groups {
            whole.add(&term.census.totals.read(term.meta, group).await?);
        }
        Vec::new()
    } else {
        bucket_totals(&Buckets::new(term.meta.clone())).await?
    };
    if let Some(collector) = collector {
        collector.end_round();
    }
    let mut strays = term.census.strays.lock();
    strays.retain(|group, blobs| !blobs.is_empty() && layout.placement_group(*group).is_some());
    let mut census = tally.into_census(&totals, term.clock.now());
    census.counts.add(&whole);
    Ok(census)
}

impl GroupCount<'_> {
    /// Adds the placement group to the pass, and gives the queue the work that the group needs.
    async fn run(mut self) -> Result<(), QueryError> {
        let term = self.term;
        let group = self.group;
        let epoch = || Some(term.topology.current().placement_group(group)?.epoch);
        let first_epoch = epoch();
        let mut running: Option<GroupScan> = None;
        loop {
            let is_due = running.is_none() || self.is_comparison_due();
            if is_due && self.compare().await? {
                running = None;
            }
            let rows = self.pass.lock().rows(group);
            let Some(rows) = rows else { break };
            let scan = running.get_or_insert_with(|| {
                let scan = term
                    .surveyor
                    .scan_from(term.topology.current(), *rows.start());
                scan.through(*rows.end()).following(term.topology.clone())
            });
            let page = scan.next_page().await?.unwrap_or_default();
            stale::record_misplaced(term, group, &page);
            let strays = page
                .unreferenced
                .iter()
                .map(|(_, shard)| shard.blob)
                .collect();
            self.find_work(&page.blobs, &strays).await;
            let rest = scan.position().map(|next| next..=*rows.end());
            self.pass
                .lock()
                .add_page(group, &page, rest, term.clock.now());
            if scan.position().is_none() {
                break;
            }
        }
        // A change of the group outdates the backlog, and causes another census.
        if epoch() == first_epoch {
            term.queue.record_backlog(group, self.backlog, term.now());
        }
        term.census.strays.lock().insert(group, self.strays);
        Ok(())
    }

    /// Returns whether to interrupt the scan for a comparison, since the cause of the scan may be gone.
    fn is_comparison_due(&self) -> bool {
        let holders = self.term.topology.current().holders(self.group);
        self.term.now() >= self.comparison_due
            && holders
                .iter()
                .all(|disk| self.term.disks.is_readable(*disk))
    }

    /// Compares the digests. Returns whether the result has replaced the group's counts and position.
    async fn compare(&mut self) -> Result<bool, QueryError> {
        let term = self.term;
        let id = self.group;
        let layout = self.term.topology.current();
        let Some(group) = layout.placement_group(id) else {
            return Ok(false);
        };
        let started = term.now();
        let known = term
            .census
            .strays
            .lock()
            .get(&id)
            .cloned()
            .unwrap_or_default();
        let collects = self.round.is_some();
        let now = term.clock.now();
        let compared = term
            .surveyor
            .compare(&layout, group, &known, collects, now)
            .await?;
        // Shards that seem lost may have moved meanwhile. A scan follows moves.
        let is_current = compared.degraded.iter().all(BlobSurvey::is_in_place)
            || term.topology.refresh().await?.placement_group(id) == Some(group);
        let result = if is_current {
            compared
        } else {
            Comparison::by_rows(id)
        };
        let pause = term.since(started) * SCAN_PER_COMPARISON_TIME;
        self.comparison_due = term.now() + pause.min(MAX_COMPARISON_INTERVAL);
        if !self.pass.lock().is_improved_by(id, &result) {
            return Ok(false);
        }
        self.backlog = Backlog::default();
        self.find_work(&result.degraded, &result.strays).await;
        let digested = term
            .metrics
            .counter("cairn_census_digested_blobs_total", &[]);
        digested.inc_by(result.whole.blobs);
        self.pass
            .lock()
            .add_comparison(group, &result, term.clock.now());
        Ok(true)
    }

    /// Notes the shards that repair can restore, and passes the strays to the collector.
    async fn find_work(&mut self, blobs: &[BlobSurvey], strays: &BTreeSet<BlobId>) {
        let rows = self.term.metrics.counter("cairn_census_rows_total", &[]);
        rows.inc_by(blobs.len() as u64);
        for blob in blobs {
            for shard in &blob.shards {
                if is_restorable(self.term, blob, shard) {
                    self.backlog.add(blob);
                }
            }
        }
        let room = MAX_STRAYS - self.strays.len();
        self.strays.extend(strays.iter().take(room));
        if let Some(round) = self.round
            && round.collect(strays).await.is_err()
        {
            // The end of the census repeats this, and reports a failure.
            let mut uncollected = self.term.census.uncollected.lock();
            if uncollected.len() < MAX_STRAYS {
                uncollected.extend(strays);
            }
        }
    }
}
