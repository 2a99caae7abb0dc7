//! Runs the passes of all imports, and ends an import after its last comparison.

use std::time::Duration;

use cairn_feed::{Handler, Step, Work};
use cairn_runtime::{millis, polling, timer_now};
use cairn_s3_client::Client;
use cairn_types::import::ImportMutation;
use cairn_types::name::BucketName;
use cairn_types::namespace::DataReply;
use futures::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::page::Window;
use crate::settings::{self, Applied, HELD_BACK, Stage};
use crate::walk::Cursor;
use crate::{ImportError, Importer, Job, Link, Pass, Phase, Progress, Tally, Throttle, control};

/// Number of buckets that a process works on at once.
const BUCKETS_MAX: usize = 4;
/// Number of buckets that queue for their turn. Each takes a place that events and replication may need.
const QUEUED_MAX: usize = 64;
/// Shortest pause between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(5);
/// Longest wait for a response of this cluster to a comparison, and for each piece of its body.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// Pages that the count lists during each step of the first pass.
const COUNTED_PAGES: usize = 4;
/// Number of times that the last comparison is repeated because it has changed something.
const REPETITIONS_MAX: u8 = 2;
/// Longest wait of the last comparison for a current count. MinIO scans about once a minute, unless it is large.
const COUNT_WAIT: Duration = Duration::from_mins(3);

/// Handler of the consumers that import.
pub struct Worker {
    importer: Importer,
    local: Client,
    turns: Semaphore,
    queue: Semaphore,
}

impl Worker {
    /// Creates the handler. `local` is a client of this cluster, as the root user. Sends no request.
    #[must_use]
    pub fn new(importer: Importer, local: Client) -> Self {
        Self {
            importer,
            local,
            turns: Semaphore::new(BUCKETS_MAX),
            queue: Semaphore::new(QUEUED_MAX),
        }
    }

    /// Does the next piece of work, and returns the pause after it.
    async fn step(&self, work: &Work, progress: &mut Progress) -> Result<Duration, ImportError> {
        let Ok(_queued) = self.queue.try_acquire() else {
            return Ok(polling::scaled(PASS_INTERVAL));
        };
        let started = timer_now();
        let _turn = self.turns.acquire().await;
        let buckets = self.importer.engine.buckets();
        let current = buckets
            .settings(&buckets.lookup(&work.consumer.bucket_name).await?)
            .await?
            .value;
        let is_active = |job: &Job| {
            job.phase == Phase::Detaching
                || (!job.is_paused && matches!(job.phase, Phase::Copying | Phase::Switched))
        };
        let job = Job::of(&current.settings)?;
        if let Some(job) = &job {
            progress.removals.follow(job.decision);
            if job.keeps_copies != progress.keeps_copies() {
                // In a step of its own, because a change of the job discards the step's progress.
                self.announce(&current.bucket.name, progress).await?;
                return Ok(Duration::ZERO);
            }
        }
        let Some(job) = job.filter(is_active) else {
            progress.rate = Tally::default();
            return Ok(polling::scaled(PASS_INTERVAL));
        };
        let mut link = self
            .importer
            .link(current.bucket, &current.settings, &job)
            .await?
            .throttled(&job);
        link.local = Some(self.local.clone().with_timeout(READ_TIMEOUT));
        if job.phase == Phase::Detaching {
            self.detach(&link, &job).await?;
            return Ok(Duration::ZERO);
        }
        self.advance(&link, &job, progress, started).await
    }

    /// Lets the gateways show the copies that the source lacks, or stops that.
    async fn announce(&self, bucket: &BucketName, progress: &Progress) -> Result<(), ImportError> {
        let edit = |job: &mut Job| {
            job.keeps_copies = progress.keeps_copies();
            Ok(())
        };
        control::update(&self.importer.engine, bucket, edit)
            .await
            .map(drop)
    }

    /// Does one step of a pass, and returns the pause after it.
    async fn advance(
        &self,
        link: &Link,
        job: &Job,
        progress: &mut Progress,
        started: Instant,
    ) -> Result<Duration, ImportError> {
        let was_idle = progress.current.is_none();
        self.begin_pass(link, job, progress).await?;
        let Some(pass) = &mut progress.current else {
            return Ok(polling::scaled(PASS_INTERVAL));
        };

        // A throttled step may take long, and the status should show the pass and its size meanwhile.
        if was_idle && job.throttle != Throttle::default() {
            return count(link, &mut progress.count, &mut progress.total)
                .await
                .map(|()| Duration::ZERO);
        }
        let listed = pass.listed;
        let copied = pass.copied;
        let removals = &mut progress.removals;
        let permit = removals.permit();
        let results = removals
            .sweep
            .as_mut()
            .map_or(&mut *pass, |sweep| &mut sweep.found);
        let (walked, counted) = tokio::join!(
            Box::pin(link.walk(&mut progress.cursor, results, &permit)),
            count(link, &mut progress.count, &mut progress.total)
        );
        let now_ms = link.now().as_millis();
        removals.end_step(permit, pass, now_ms);
        progress.copied += Tally {
            versions: pass.copied.versions - copied.versions,
            bytes: pass.copied.bytes - copied.bytes,
        };
        progress.rate = smoothed(progress.rate, (listed, pass.listed), timer_now() - started);
        walked.and(counted)?;
        if !progress.cursor.is_at_end() {
            return Ok(Duration::ZERO);
        }
        let was_held = removals.held().is_some();
        if removals.end_walk(pass, now_ms) {
            progress.cursor = Cursor::start();
            return Ok(Duration::ZERO);
        }
        if let Some(held) = removals.held().filter(|_| !was_held) {
            let bucket = link.bucket.name.as_str();
            tracing::warn!(
                bucket,
                reason = held.explain(bucket),
                "held a removal of copies"
            );
        }
        let pass = Pass {
            ended_ms: Some(now_ms),
            ..pass.clone()
        };
        self.end_pass(link, job, pass, progress).await?;
        Ok(Duration::ZERO)
    }

    /// Begins a pass if one is due. A requested comparison replaces a running pass.
    async fn begin_pass(
        &self,
        link: &Link,
        job: &Job,
        progress: &mut Progress,
    ) -> Result<(), ImportError> {
        let comparison = job.comparison.filter(|_| {
            progress
                .compared
                .as_ref()
                .is_none_or(|pass| pass.comparison != job.comparison)
        });
        let now_ms = link.now().as_millis();
        let last = progress.last.as_ref();
        let is_over = |last: &Pass| has_rested(last, now_ms) || job.is_retrying(last);
        let is_due = match &progress.current {
            Some(pass) => pass.comparison != comparison,
            None => comparison.is_some() || last.is_none_or(is_over),
        };
        if !is_due {
            return Ok(());
        }
        link.server.check_rights(link.bucket.name.as_str()).await?;
        if job.phase == Phase::Copying {
            self.apply_settings(link, Stage::Pass).await?;
        }
        let mut unchecked = Vec::new();
        let source_count = if comparison.is_some() {
            Box::pin(link.source.own_count(job.traits.is_minio, &mut unchecked)).await?
        } else {
            None
        };
        if let (Some(request), Some(count)) = (comparison, source_count)
            && request.detaches
            && job.traits.is_minio
            && last.is_some_and(|last| progress.needs_later_count(count, last))
        {
            let wait = progress
                .count_wait
                .filter(|(number, _)| *number == request.number);
            let (_, since_ms) = *progress
                .count_wait
                .insert(wait.unwrap_or((request.number, now_ms)));
            if now_ms.abs_diff(since_ms) < millis(COUNT_WAIT) {
                progress.current = None;
                return Ok(());
            }
        }
        progress.current = Some(Pass {
            number: last.map_or(1, |last| last.number + 1),
            comparison,
            repetition: last
                .filter(|last| comparison.is_some() && last.comparison == comparison)
                .map_or(0, |last| last.repetition.saturating_add(1)),
            started_ms: now_ms,
            source_count,
            unchecked,
            ..Pass::default()
        });
        progress.cursor = Cursor::start();
        progress.removals.sweep = None;
        Ok(())
    }

    async fn end_pass(
        &self,
        link: &Link,
        job: &Job,
        mut pass: Pass,
        progress: &mut Progress,
    ) -> Result<(), ImportError> {
        if pass.removed > 0 {
            progress.removed_ms = pass.ended_ms.unwrap_or_default();
        }
        // Without a result, the comparison is repeated.
        let is_premature = job.traits.is_minio && progress.is_premature(&pass);
        if let Some(comparison) = pass.comparison.filter(|_| !is_premature) {
            pass.conclude(progress.removed_ms);
            let may_detach = comparison.detaches
                && job.phase == Phase::Switched
                && progress.held().is_none()
                && (pass.problem_count == 0 || comparison.accepts_problems);
            if may_detach && pass.changes() == 0 {
                let accept = |job: &mut Job| {
                    if job.phase == Phase::Switched && job.comparison == pass.comparison {
                        job.phase = Phase::Detaching;
                        job.report = Some(pass.clone());
                    }
                    Ok(())
                };
                control::update(&self.importer.engine, &link.bucket.name, accept).await?;
            } else if !may_detach || pass.repetition >= REPETITIONS_MAX {
                progress.compared = Some(pass.clone());
            }
        }
        if pass.comparison.is_some() {
            progress.proofs = pass.proofs;
        } else {
            progress.proofs += pass.proofs;
        }
        progress.total = Some(pass.listed);
        progress.rate = Tally::default();
        progress.current = None;
        progress.last = Some(pass);
        Ok(())
    }

    /// Hands all keys to the clients, and only then lets rules act on them.
    async fn detach(&self, link: &Link, job: &Job) -> Result<(), ImportError> {
        while link
            .objects()
            .import(&link.bucket, &ImportMutation::End)
            .await?
            == (DataReply::Drained { more: true })
        {}
        link.abort_uploads().await?;
        let notes = match job.report {
            Some(_) => self.apply_settings(link, Stage::End).await?.notes,
            None => Vec::new(),
        };
        let finish = |job: &mut Job| {
            job.phase = Phase::Finished;
            job.source.sealed_secret.clear();
            job.notes
                .retain(|note| !notes.contains(note) && !note.contains(HELD_BACK));
            job.notes.extend_from_slice(&notes);
            Ok(())
        };
        control::update(&self.importer.engine, &link.bucket.name, finish).await?;
        tracing::info!(bucket = link.bucket.name.as_str(), "finished an import");
        Ok(())
    }

    fn apply_settings<'a>(
        &'a self,
        link: &'a Link,
        stage: Stage,
    ) -> BoxFuture<'a, Result<Applied, ImportError>> {
        Box::pin(settings::apply(
            &self.importer.engine,
            &self.local,
            &link.server,
            &link.bucket.name,
            stage,
        ))
    }
}

impl Handler for Worker {
    fn handle<'a>(&'a self, work: &'a Work) -> BoxFuture<'a, Step> {
        Box::pin(async move {
            let mut progress = Progress::of(&work.consumer);
            let result = self.step(work, &mut progress).await;
            Step {
                cursor: Some(work.consumer.head),
                state: serde_json::to_vec(&progress).ok().map(Into::into),
                is_busy: true,
                error: result.as_ref().err().map(ToString::to_string),
                pause: result.ok(),
            }
        })
    }
}

impl std::fmt::Debug for Worker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Worker").finish_non_exhaustive()
    }
}

/// Whether the pause after a pass is over. Passes that find nothing list the source for half of the time at most.
fn has_rested(pass: &Pass, now_ms: u64) -> bool {
    let ended_ms = pass.ended_ms.unwrap_or_default();
    let idle_ms = if pass.changes() == 0 {
        ended_ms.saturating_sub(pass.started_ms)
    } else {
        0
    };
    now_ms.abs_diff(ended_ms) >= idle_ms.max(millis(polling::scaled(PASS_INTERVAL)))
}

/// Counts some more of the source's versions, until the total is known.
async fn count(
    link: &Link,
    (sum, after): &mut (Tally, String),
    total: &mut Option<Tally>,
) -> Result<(), ImportError> {
    for _ in 0..COUNTED_PAGES {
        if total.is_some() {
            break;
        }
        let page = link.source.versions(Window::after(after)).await?;
        for version in page.keys.values().flatten() {
            *sum += Tally::one(version.len);
        }
        *total = page.next.is_none().then_some(*sum);
        *after = page.next.unwrap_or_default();
    }
    Ok(())
}

/// Returns the mean of a rate and that of the last step.
fn smoothed(rate: Tally, (before, after): (Tally, Tally), elapsed: Duration) -> Tally {
    let mean = |old: u64, amount: u64| {
        let new = amount.saturating_mul(1000) / millis(elapsed).max(1);
        if old == 0 { new } else { old.midpoint(new) }
    };
    Tally {
        versions: mean(rate.versions, after.versions - before.versions),
        bytes: mean(rate.bytes, after.bytes - before.bytes),
    }
}
