//! Loop that follows the schedule of a data group as time passes, and advances the scans of its buckets.
//!
//! A group never schedules a key before its own clock. So a poll only has to cover the time from the clock at
//! the previous poll until now.

use std::time::Duration;

use cairn_cluster_client::{Blobs, Changes};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_runtime::metrics::gauge_value;
use cairn_types::id::BucketId;
use cairn_types::namespace::data::GroupStatus;
use cairn_types::time::Timestamp;

use super::backlog::{Backlog, DueRange};
use super::group::{GroupWorker, StepError};
use super::{BATCH_LEN, batch};

pub(super) const DELAY_GAUGE: &str = "cairn_lifecycle_delay_seconds";

/// Interval of polls while there is a backlog.
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Pause of all scans after a failed step. A full metadata disk refuses scans, but expiry must go on.
const SCAN_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Time in milliseconds by which an idle worker looks ahead for the next due key.
const LOOKAHEAD_MS: u64 = 60_000;

/// Age in milliseconds of the keys that a new leader reads beside its predecessor's backlog.
const RECENT_MS: u64 = 60_000;

/// Number of pages per step of a scan while several ranges wait. A scan adds keys, so it must be the slower.
const PAGES_PER_SCAN_STEP: u32 = 8;

/// Progress of the loop.
struct Follower<'a> {
    worker: &'a GroupWorker<'a>,
    backlog: Backlog,
    /// Status of the group at the previous poll.
    status: Option<GroupStatus>,
    /// Time before which no further key is due as long as the status stays the same.
    quiet_until: Timestamp,
    /// Buckets whose scans still get a step in this round.
    scans: Vec<BucketId>,
    /// Whether the group may have scans that are not in `scans`.
    may_have_scans: bool,
    /// End of the pause after a failed step of a scan, on the monotonic clock.
    scans_resume_at: Duration,
    pages_since_scan_step: u32,
}

/// Processes the keys of a group as they become due, forever. Cancel safe.
pub(super) async fn run(worker: &GroupWorker<'_>) {
    let process = worker.process;
    let clock = process.meta.clock();
    let labels = [("group", &*worker.group.to_string())];
    let delay_gauge = process.metrics.gauge(DELAY_GAUGE, &labels);
    let follower = Follower::new(worker);
    let review_at = clock.monotonic() + process.review_interval();
    let interval = Interval::Beat(process.poll_interval());
    let job = Job::new(
        "apply lifecycle rules",
        interval,
        Changes::new(&process.meta),
        DiskNeed::None,
    )
    .at_once();
    let state = (worker, follower, review_at, delay_gauge);
    job.repeat(state, |(worker, follower, review_at, delay_gauge), run| {
        Box::pin(async move {
            let process = worker.process;
            let clock = process.meta.clock();
            if clock.monotonic() >= *review_at && follower.backlog.is_empty() {
                // Keys that wait for a slow or failing transfer may have changed or expired meanwhile.
                worker.forget_rules();
                if let Some(range) = worker.queues.take_unfinished() {
                    follower.backlog.push(range);
                }
                *review_at = clock.monotonic() + process.review_interval();
            }
            let has_changed = run.groups().take(worker.group);
            if let Err(error) = follower.poll_and_work(has_changed).await {
                worker.recover(error).await;
            }
            let oldest = follower.backlog.oldest_unfinished();
            let delay_ms = oldest.map_or(0, |due| worker.expected_clock().millis_since(due));
            delay_gauge.set(gauge_value(delay_ms / 1000));
            if follower.has_work() {
                run.wait_next(Interval::NONE);
            }
            match worker.take_failure() {
                Some(failure) => Err(failure),
                // A scan that has failed has not been repeated yet.
                None if clock.monotonic() < follower.scans_resume_at => Ok(Outcome::NotDue),
                None => Ok(Outcome::Done),
            }
        })
    })
    .await;
}

impl<'a> Follower<'a> {
    fn new(worker: &'a GroupWorker<'a>) -> Self {
        Self {
            worker,
            backlog: Backlog::default(),
            status: None,
            quiet_until: Timestamp::default(),
            scans: Vec::new(),
            may_have_scans: false,
            scans_resume_at: Duration::ZERO,
            pages_since_scan_step: 0,
        }
    }

    fn has_work(&self) -> bool {
        self.should_scan() || !self.backlog.is_empty()
    }

    fn should_scan(&self) -> bool {
        self.may_have_scans && self.worker.process.meta.clock().monotonic() >= self.scans_resume_at
    }

    /// Polls once, then works until the next poll is due or nothing is left.
    async fn poll_and_work(&mut self, has_changed: bool) -> Result<(), StepError> {
        self.poll(has_changed).await?;
        self.backlog.append(&mut self.worker.failed.lock());
        let clock = self.worker.process.meta.clock();
        let end = clock.monotonic() + BUSY_POLL_INTERVAL;
        while self.has_work() && clock.monotonic() < end {
            if let Some(range) = self.backlog.pop() {
                let mut outcome = batch::process_page(self.worker, range, None).await;
                self.backlog.append(&mut outcome.rest);
                self.pages_since_scan_step += u32::from(self.should_scan());
            }
            let is_overdue = self.pages_since_scan_step >= PAGES_PER_SCAN_STEP;
            if self.should_scan() && (self.backlog.len() <= 1 || is_overdue) {
                self.pages_since_scan_step = 0;
                if let Err(error) = self.continue_scan().await {
                    self.scans_resume_at = clock.monotonic() + SCAN_RETRY_INTERVAL;
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Adds the keys that have become due to the backlog. For an idle group, this reads at most its status.
    async fn poll(&mut self, has_changed: bool) -> Result<(), StepError> {
        let worker = self.worker;
        if !has_changed {
            return self.look_ahead(worker.expected_clock()).await;
        }
        let blobs = Blobs::new(worker.process.meta.clone());
        let status = blobs.status(worker.group).await?;
        worker.observe_clock(status);
        let now = worker.expected_clock();
        let first = match &self.status {
            Some(previous) if *previous == status => return self.look_ahead(now).await,
            Some(previous) => previous.clock.min(status.clock),
            None => {
                let recent = Timestamp::from_millis(now.as_millis().saturating_sub(RECENT_MS));
                let older = DueRange::between(Timestamp::default(), recent);
                self.backlog.push(older);
                recent
            }
        };
        self.add_due(first, now);
        self.may_have_scans = true;
        self.status = Some(status);
        Ok(())
    }

    /// Polls a schedule that has not changed since the previous poll.
    async fn look_ahead(&mut self, now: Timestamp) -> Result<(), StepError> {
        if now < self.quiet_until {
            return Ok(());
        }
        let worker = self.worker;
        let until = now.plus_millis(LOOKAHEAD_MS);
        let after = DueRange::between(self.quiet_until, until).after.to_entry();
        let next = worker.schedule.due(worker.group, Some(after), until, 1);
        self.quiet_until = next.await?.first().map_or(until, |(entry, _)| entry.due);
        if self.quiet_until <= now {
            self.add_due(self.quiet_until, now);
        }
        Ok(())
    }

    fn add_due(&mut self, first: Timestamp, now: Timestamp) {
        self.backlog.push(DueRange::between(first, now));
        self.quiet_until = now.plus_millis(1);
    }

    /// Advances the scan whose turn it is, if there is one.
    async fn continue_scan(&mut self) -> Result<(), StepError> {
        let schedule = &self.worker.schedule;
        let group = self.worker.group;
        if self.scans.is_empty() {
            self.scans = schedule.scans(group).await?;
            self.may_have_scans = !self.scans.is_empty();
        }
        if let Some(bucket) = self.scans.pop() {
            let step = schedule.continue_scan(group, bucket, BATCH_LEN);
            self.worker.command(Box::pin(step)).await?;
        }
        Ok(())
    }
}
