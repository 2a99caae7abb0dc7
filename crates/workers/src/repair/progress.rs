//! Publishes the progress of repair and moves in a work record.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use cairn_census::RepairReport;
use cairn_census::reports::{Obstacle, REPAIR_RECORD, disks_hash};
use cairn_cluster_client::topology::Layout;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_runtime::{Mutex, millis};

use crate::coordinator::Term;

/// Interval of reports. A report is written only if it differs from the last one.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Number of intervals over which the rate is averaged.
const RATE_INTERVALS: usize = 30;

/// Bytes in one interval below which work that no census has announced is too little to measure a rate.
const MEASURABLE_BYTES: u64 = 4 << 20;

/// Progress since the last report, and the obstacles of moves that cannot be opened.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Number and bytes of written shards.
    written: Mutex<(u64, u64)>,
    /// Highest parallelism of the running rebuilds; 0 if none has run.
    parallelism: Mutex<u64>,
    /// Hash of the disks at the last search, and one obstacle for each placement group that was blocked then.
    obstacles: Mutex<(u64, Vec<Obstacle>)>,
}

/// Bytes and duration of the last intervals with work.
#[derive(Debug, Default)]
struct RateWindow(VecDeque<(u64, Duration)>);

impl Progress {
    pub(super) fn record_shard(&self, len_bytes: u64) {
        let (shards, bytes) = &mut *self.written.lock();
        *shards += 1;
        *bytes += len_bytes;
    }

    pub(super) fn record_rebuilds(&self, parallelism: u64) {
        let mut highest = self.parallelism.lock();
        *highest = parallelism.max(*highest);
    }

    pub(crate) fn set_obstacles(&self, layout: &Layout, obstacles: Vec<Obstacle>) {
        *self.obstacles.lock() = (disks_hash(layout), obstacles);
    }
}

impl RateWindow {
    /// Adds an interval, and returns the new rate in bytes per second if bytes were written in it. Idle
    /// intervals count only between others, because a large shard takes several intervals.
    fn add(&mut self, bytes: u64, duration: Duration) -> Option<u64> {
        if self.0.len() == RATE_INTERVALS {
            self.0.pop_front();
        }
        self.0.push_back((bytes, duration));
        let busy = self.0.iter().skip_while(|(bytes, _)| *bytes == 0);
        let (sum, time) = busy.fold((0, Duration::ZERO), |(sum, time), (bytes, duration)| {
            (sum + u128::from(*bytes), time + *duration)
        });
        let rate = (sum * 1000).checked_div(time.as_millis())?;
        u64::try_from(rate).ok().filter(|_| bytes > 0)
    }
}

/// State that is carried over from one report to the next.
struct Reporter {
    report: RepairReport,
    /// Content of the record; `None` if there is none, or the last write has failed.
    published: Option<RepairReport>,
    windows: [RateWindow; 2],
    reported_at: Duration,
}

/// Keeps the record up to date, forever.
pub(super) async fn run(term: &Term<'_>) {
    let reporter: Option<Reporter> = None;
    let job = Job::new(
        "report the progress of repair",
        Interval::Beat(REPORT_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .at_once();
    job.repeat((term, reporter), |(term, reporter), _| {
        Box::pin(async move {
            if let Some(reporter) = reporter.as_mut() {
                return reporter.publish(term).await;
            }
            let record = term.records.get(REPAIR_RECORD).await?;
            let published = record.and_then(|record| RepairReport::from_record(&record));
            *reporter = Some(Reporter {
                report: published.clone().unwrap_or_default(),
                published,
                windows: <[RateWindow; 2]>::default(),
                reported_at: term.now(),
            });
            Ok(Outcome::Done)
        })
    })
    .await;
}

impl Reporter {
    async fn publish(&mut self, term: &Term<'_>) -> JobResult {
        let report = &mut self.report;
        update(
            term,
            report,
            &mut self.windows,
            term.since(self.reported_at),
        );
        self.reported_at = term.now();
        if self.published.as_ref() != Some(&*report) {
            report.updated_ms = term.clock.now().as_millis();
            let written = term.records.put(REPAIR_RECORD, report.to_record()).await;
            self.published = written.is_ok().then(|| report.clone());
            written?;
        }
        Ok(Outcome::Done)
    }
}

fn update(
    term: &Term<'_>,
    report: &mut RepairReport,
    [window, member_window]: &mut [RateWindow; 2],
    elapsed: Duration,
) {
    let (shards, bytes) = std::mem::take(&mut *term.progress.written.lock());
    let backlog = term.queue.backlog();
    let open_moves = term.topology.current().topology().maintenance.moves.len() as u64;
    let was_busy = report.pending_shards > 0 || report.open_moves > 0;
    let is_busy = backlog.shards > 0 || open_moves > 0;
    if was_busy || is_busy || bytes >= MEASURABLE_BYTES {
        let rate = window.add(bytes, elapsed);
        report.bytes_per_second = rate.unwrap_or(report.bytes_per_second);
    } else {
        *window = RateWindow::default();
    }
    let parallelism = std::mem::take(&mut *term.progress.parallelism.lock());
    if let Some(member_bytes) = bytes.checked_div(parallelism) {
        let rate = member_window.add(member_bytes, elapsed);
        let rate = rate.filter(|_| report.done_bytes + bytes >= MEASURABLE_BYTES);
        report.member_bytes_per_second = rate.unwrap_or(report.member_bytes_per_second);
    } else {
        *member_window = RateWindow::default();
    }
    (report.done_shards, report.done_bytes) = if is_busy {
        (report.done_shards + shards, report.done_bytes + bytes)
    } else {
        (0, 0)
    };
    report.pending_shards = backlog.shards;
    report.pending_bytes = backlog.bytes;
    report.open_moves = open_moves;
    let mut obstacles = term.queue.obstacles();
    let hash = disks_hash(&term.topology.current());
    let (searched_hash, blocked) = term.progress.obstacles.lock().clone();
    if searched_hash == hash {
        obstacles.extend(blocked);
    }
    report.stuck_disks_hash = (!obstacles.is_empty()).then_some(hash);
    report.stuck = if term.topology.current().is_one_server() {
        Vec::from_iter(BTreeSet::from_iter(obstacles))
    } else {
        summarize(obstacles)
    };
    report.grace_ends_ms = grace_ends(term, &report.grace_ends_ms);
}

/// Converts the graces from the monotonic clock to the wall clock. Keeps a time in `reported` that is still
/// right, so that rounding causes no write.
fn grace_ends(term: &Term<'_>, reported: &BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let now_ms = term.clock.now().as_millis();
    let remaining = term.absences.remaining(term.now()).into_iter();
    let layout = term.topology.current();
    // A drain does not wait for the disk.
    let remaining = remaining.filter(|(disk, _)| !layout.condition(*disk).is_draining());
    let ends = remaining.map(|(disk, left)| {
        let disk = disk.to_string();
        let end = now_ms.saturating_add(millis(left));
        let kept = reported.get(&disk).copied();
        let kept = kept.filter(|kept| kept.abs_diff(end) < millis(REPORT_INTERVAL));
        (disk, kept.unwrap_or(end))
    });
    ends.collect()
}

/// Joins equal obstacles, each of which blocks one placement group.
fn summarize(obstacles: Vec<Obstacle>) -> Vec<Obstacle> {
    let mut counts: BTreeMap<Obstacle, usize> = BTreeMap::new();
    for obstacle in obstacles {
        *counts.entry(obstacle).or_default() += 1;
    }
    let joined = counts.into_iter().map(|(obstacle, count)| {
        let plural = if count == 1 { "" } else { "s" };
        Obstacle {
            reason: format!("in {count} placement group{plural}, {}", obstacle.reason),
            advice: obstacle.advice,
        }
    });
    joined.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_counts_idle_intervals_only_between_busy_ones() {
        let mut window = RateWindow::default();
        let rates = [0, 0, 600, 0, 300].map(|bytes| window.add(bytes, REPORT_INTERVAL));
        assert_eq!(rates, [None, None, Some(600), None, Some(300)]);
    }
}
