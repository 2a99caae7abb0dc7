//! Replication of one data group to one destination, in steps that each save their progress.
//!
//! The feed's consumer runs the steps. A [`Pass`] holds the state of one step, which has two phases:
//!
//! 1. It copies the changes in the next batch of the change feed.
//! 2. If a *walk* is running, it copies the next page of it. A walk lists all versions of the bucket, to find
//!    those that the feed does not have.
//!
//! Both phases reach the source bucket and the destination through a [`Link`].

mod changes;
mod foreign;
mod outage;
mod settings;
mod transfer;
mod version;
mod walk;

use std::sync::MutexGuard;
use std::time::Duration;

use cairn_feed::{Handler, Step, Work};
use cairn_runtime::{Mutex, timer_now};
use cairn_types::id::{GroupId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::replication::{CopyState, RecordedCopy};
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::error::CopyError;
use crate::link::Link;
use crate::rules::RuleSet;
use crate::state::{SavedState, Walk};
use crate::{Omission, Replication, parallel_keys};

/// Time after which a phase of a step starts no further transfer, so that the step ends and saves its progress.
const PHASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for which a version is retried after errors that may come from an outage or from the version itself
/// (`CopyError::Doubtful`). After that, the version is marked as failed. An outage of the destination restarts
/// the time.
const DOUBT_TIMEOUT: Duration = Duration::from_mins(30);

/// Maximum number of versions for which the time of the first `CopyError::Doubtful` is saved.
const DOUBTS_MAX: usize = 100;

/// Number of copies whose states are stored by one command.
const RECORD_BATCH_LEN: usize = 250;

/// State of one step.
struct Pass {
    link: Link,
    group: GroupId,
    /// Running walk, as it was at the start of the step.
    walk: Option<Walk>,
    deadline: Instant,
    results: Mutex<PassResults>,
}

/// Results that the concurrent copies of a step share.
#[derive(Default)]
struct PassResults {
    state: SavedState,
    /// States that are not stored yet. They are stored before the cursor or the walk moves on.
    copies: Vec<RecordedCopy>,
    /// Errors that will be retried.
    errors: Vec<String>,
    /// Omissions of the running walk. They count once the walk has passed their key.
    omissions: Vec<(ObjectKey, Omission)>,
}

impl Handler for Replication {
    fn handle<'a>(&'a self, work: &'a Work) -> BoxFuture<'a, Step> {
        Box::pin(async move {
            let mut state = SavedState::of(&work.consumer);
            let mut step = Step::default();
            let cursor = work.consumer.progress.cursor.sequence - work.missed;
            let handled = *state.caught_up_at.get_or_insert(cursor);
            if work.missed > 0 {
                state.restart_walk().missed_after.get_or_insert(handled);
            }
            if let Err(error) = self.advance(work, &mut state, &mut step).await {
                state.doubts.clear();
                step.error = Some(error.to_string());
            }
            if step.cursor == Some(work.consumer.head) {
                state.caught_up_at = Some(work.consumer.head.sequence);
            }
            step.is_busy = state.walk.is_some();
            step.state = Some(state.encode());
            step
        })
    }
}

impl Replication {
    async fn advance(
        &self,
        work: &Work,
        state: &mut SavedState,
        step: &mut Step,
    ) -> Result<(), CopyError> {
        let rules = RuleSet::of(&work.periods)?;
        let hash = xxhash_rust::xxh3::xxh3_64(&rules.encode());
        let are_rules_new = std::mem::replace(&mut state.rules_hash, hash) != hash;
        if are_rules_new && rules.iter().any(|rule| rule.existing_objects == Some(true)) {
            state.restart_walk();
        }
        let is_relevant = |entry| rules.relevant(entry, &work.consumer.id.name).is_some();
        if state.walk.is_none() && state.uploads.is_empty() && !work.entries.iter().any(is_relevant)
        {
            let omission = |entry| rules.omission(entry, &work.consumer.id.name);
            state.count(work.entries.iter().filter_map(omission));
            step.cursor = work.entries.last().map(|entry| entry.position);
            return Ok(());
        }
        let mut pass = Pass {
            link: Link::open(&self.services, &work.consumer, &work.periods).await?,
            group: work.group,
            walk: state.walk.clone(),
            deadline: timer_now() + PHASE_TIMEOUT,
            results: Mutex::new(PassResults {
                state: state.clone(),
                ..PassResults::default()
            }),
        };
        let result = pass.run(work, step).await;
        let results = std::mem::take(&mut *pass.results());
        *state = results.state;
        step.error = results.errors.into_iter().next();
        // A walk repeats all versions of its key in each step, and must not wait for the same one again.
        let is_at_same_key = state.walk.is_some() && state.walk == pass.walk;
        if step.error.is_none() && !is_at_same_key {
            state.doubts.clear();
        }
        result
    }
}

impl Pass {
    async fn run(&mut self, work: &Work, step: &mut Step) -> Result<(), CopyError> {
        let (cursor, omissions) = self.follow(&work.entries).await;
        self.store_copies().await?;
        step.cursor = cursor;
        self.results().state.count(omissions);
        if let Some(walk) = &self.walk {
            self.deadline = timer_now() + PHASE_TIMEOUT;
            self.results().omissions.clear();
            let rest = self.walk_page(walk).await?;
            self.store_copies().await?;
            let PassResults {
                state, omissions, ..
            } = &mut *self.results();
            omissions.retain(|(key, _)| {
                rest.as_ref()
                    .is_none_or(|rest| key.as_str() <= rest.after.as_str())
            });
            state.count(omissions.iter().map(|(_, omission)| *omission));
            state.walk = rest;
        }
        self.abort_needless_uploads().await
    }

    fn results(&self) -> MutexGuard<'_, PassResults> {
        self.results.lock()
    }

    /// Returns `Unfinished` if no further transfer should start in this step.
    fn check_may_start(&self) -> Result<(), CopyError> {
        if timer_now() >= self.deadline || self.results().errors.len() >= parallel_keys() {
            return Err(CopyError::Unfinished);
        }
        Ok(())
    }

    /// Notes the error with which the work on a key has stopped.
    fn postpone(&self, key: &ObjectKey, error: &CopyError) {
        if *error != CopyError::Unfinished {
            self.count("retried");
            self.results()
                .errors
                .push(format!("{error} (key {:?})", key.as_str()));
        }
    }

    /// Records the result of sending a change. Returns `None` after a success, the reason if the change has failed
    /// for good, and an error if it has to be retried.
    fn settle(
        &self,
        key: &ObjectKey,
        version: VersionId,
        sent: Result<(), CopyError>,
    ) -> Result<Option<String>, CopyError> {
        let mut reason = match sent {
            Ok(()) => {
                self.count("completed");
                return Ok(None);
            }
            Err(CopyError::Refused(reason)) => reason,
            Err(CopyError::Doubtful(reason)) if self.is_doubted_too_long(version) => reason,
            Err(error) => return Err(error),
        };

        reason.truncate(reason.floor_char_boundary(CopyState::MAX_TEXT_LEN));
        self.count("failed");
        let state = &mut self.results().state;
        if state.failed == 0 {
            let bucket = self.link.source.bucket.name.as_str();
            let destination = &self.link.name;
            tracing::warn!(bucket, destination, reason, "failed to replicate a version");
        }
        state.failed += 1;
        state.last_failure = Some(format!("{reason} (key {:?})", key.as_str()));
        Ok(Some(reason))
    }

    /// Records a `CopyError::Doubtful` of a version, and returns whether its first one is `DOUBT_TIMEOUT` old.
    fn is_doubted_too_long(&self, version: VersionId) -> bool {
        let now = self.link.source.now().as_millis();
        let doubts = &mut self.results().state.doubts;
        let since = *doubts.entry(version.to_string()).or_insert(now);
        let is_over = |since| Duration::from_millis(now.saturating_sub(since)) >= DOUBT_TIMEOUT;
        if doubts.len() > DOUBTS_MAX {
            doubts.retain(|_, since| !is_over(*since));
        }
        if doubts.len() > DOUBTS_MAX {
            doubts.pop_last();
        }
        is_over(since)
    }

    /// Queues the state of a copy, and stores a full batch.
    async fn record(&self, copy: RecordedCopy) -> Result<(), CopyError> {
        self.results().copies.push(copy);
        if self.results().copies.len() >= RECORD_BATCH_LEN {
            self.store_copies().await?;
        }
        Ok(())
    }

    async fn store_copies(&self) -> Result<(), CopyError> {
        let copies = std::mem::take(&mut self.results().copies);
        for batch in copies.chunks(RECORD_BATCH_LEN) {
            if let Err(error) = self.store(batch.to_vec()).await {
                // Other keys count as finished because their states are in the queue.
                self.results().copies.extend_from_slice(&copies);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Stores states, and returns whether all their versions still exist.
    async fn store(&self, copies: Vec<RecordedCopy>) -> Result<bool, CopyError> {
        let source = &self.link.source;
        let objects = source.services.engine.objects();
        let exist = objects
            .record_copies(self.group, source.bucket.bucket, copies)
            .await?;
        Ok(!exist.contains(&false))
    }

    fn count(&self, result: &str) {
        let metrics = &self.link.source.services.metrics;
        metrics
            .counter("cairn_replication_changes_total", &[("result", result)])
            .inc();
    }
}
