//! Task of one consumer: reads entries, lets them be handled, and saves the cursor.

use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Backoff, error_chain};
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{Consumer, ConsumerId, Progress};
use tokio::sync::watch;

use crate::{Handler, POLL_INTERVAL, Shared, Work};

/// Maximum number of entries per step.
const BATCH_LEN: u32 = 1000;

/// Pauses after steps that fail or do not advance.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(15));

type MetadataError = Box<dyn std::error::Error + Send + Sync>;

pub(crate) struct ConsumerTask {
    shared: Arc<Shared>,
    handler: Arc<dyn Handler>,
    group: GroupId,
    id: ConsumerId,
    /// Newest revision that this task has read or saved.
    revision: u64,
    /// Revision in the group's latest list of consumers.
    listed: watch::Receiver<u64>,
    is_failing: bool,
    backoff: Backoff,
}

impl ConsumerTask {
    /// Returns `None` if the process has no handler for the consumer.
    pub(crate) fn new(
        shared: &Arc<Shared>,
        group: GroupId,
        consumer: &Consumer,
        listed: watch::Receiver<u64>,
    ) -> Option<Self> {
        Some(Self {
            shared: Arc::clone(shared),
            handler: Arc::clone(shared.handlers.get(&consumer.id.kind)?),
            group,
            id: consumer.id.clone(),
            revision: consumer.revision,
            listed,
            is_failing: consumer.progress.failure.is_some(),
            backoff: BACKOFF,
        })
    }

    /// Runs steps until the consumer has caught up or the process stops. The task is cancelled when the sender of
    /// `listed` is dropped.
    pub(crate) async fn run(self) {
        let mut listed = self.listed.clone();
        tokio::select! {
            _ = listed.wait_for(|_| false) => {}
            () = self.run_steps() => {}
        }
    }

    async fn run_steps(mut self) {
        loop {
            let pause = match self.step().await {
                Ok(Some(pause)) => pause,
                Ok(None) => return,
                Err(error) => {
                    tracing::debug!(error = error_chain(&*error), "cannot advance a consumer");
                    POLL_INTERVAL
                }
            };
            tokio::select! {
                biased;
                () = self.shared.tasks.stopped() => return,
                () = self.changed_by_others() => self.backoff.reset(),
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    async fn changed_by_others(&self) {
        let mut listed = self.listed.clone();
        if listed.wait_for(|seen| *seen > self.revision).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the pause before the next step, or `None` if the next list has to show whether work is left.
    async fn step(&mut self) -> Result<Option<Duration>, MetadataError> {
        let shared = Arc::clone(&self.shared);
        let places = if self.is_failing {
            &shared.retries
        } else {
            &shared.steps
        };
        let _place = places.acquire().await?;
        self.revision = self.revision.max(*self.listed.borrow());
        let Some(batch) = shared.feeds.batch(self.group, &self.id, BATCH_LEN).await? else {
            return Ok(None);
        };
        let before = batch.consumer.progress.clone();
        self.revision = batch.consumer.revision;
        let work = Work::new(self.group, batch);
        let step = tokio::select! {
            step = self.handler.handle(&work) => step,
            () = self.changed_by_others(), if self.id.kind.has_only_newest_rules() => return Ok(None),
        };
        let pause = step.pause.unwrap_or_default();
        let after = step.applied_to(&work.consumer.progress, shared.clock.now());
        if after != before && !self.save(&before, &after).await? {
            return Ok(None);
        }
        log_changes(&work, &after);
        self.is_failing = after.failure.is_some();
        if !self.is_failing || after.cursor > work.consumer.progress.cursor {
            self.backoff.reset();
        }
        let delay = self.backoff.next_delay();
        let is_stalled = self.is_failing || after == before;
        let pause = if is_stalled { pause.max(delay) } else { pause };
        let has_work = after.is_busy || after.cursor < work.consumer.head;
        Ok(has_work.then_some(pause))
    }

    /// Saves the progress, unless somebody else has changed it. New rules alone do not prevent that, or each
    /// change of a configuration would repeat events.
    async fn save(&mut self, before: &Progress, after: &Progress) -> Result<bool, MetadataError> {
        let feeds = &self.shared.feeds;
        loop {
            let saved = feeds.save(self.group, &self.id, self.revision, after.clone());
            if let Some(revision) = saved.await? {
                self.revision = revision;
                return Ok(true);
            }
            match feeds.batch(self.group, &self.id, 0).await? {
                Some(batch)
                    if !self.id.kind.has_only_newest_rules()
                        && batch.consumer.progress == *before =>
                {
                    self.revision = batch.consumer.revision;
                }
                _ => return Ok(false),
            }
        }
    }
}

fn log_changes(work: &Work, after: &Progress) {
    let bucket = work.consumer.bucket_name.as_str();
    let consumer = work.consumer.id.name.as_str();
    if work.missed > 0 && after.failure.is_none() {
        let missed = work.missed;
        tracing::warn!(bucket, consumer, missed, "a consumer fell behind its feed");
    }
    match (&work.consumer.progress.failure, &after.failure) {
        (None, Some(failure)) => {
            let error = failure.message.as_str();
            tracing::warn!(bucket, consumer, error, "delivery failed; retrying");
        }
        (Some(_), None) => tracing::info!(bucket, consumer, "delivery has resumed"),
        _ => {}
    }
}
