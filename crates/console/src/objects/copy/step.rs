//! One step of a copy or move, with a bounded amount of work.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};

use super::object::{self, Outcome, PartCopy};
use super::{Job, Sources};
use crate::objects::listing::ENTRIES_MAX;
use crate::objects::selection::Walk;
use crate::{Context, PageError, text};

/// Time after which a step begins no further work, and reports its progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Objects that are copied at the same time, and the maximum length of each.
const BATCH_LEN: usize = 16;
const BATCHED_LEN_MAX: u64 = 16 << 20;
/// Maximum number of objects that are counted in advance.
const COUNTED_MAX: usize = 20_000;
/// Maximum number of failures that a page names.
const FAILURES_MAX: usize = 20;

/// State of a job, which travels sealed in the form of the next step.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Progress {
    walk: Walk,
    /// Keys of the latest batch that are copied one at a time.
    deferred: Vec<String>,
    pub(super) parts: Option<PartCopy>,
    /// Number of objects at the start; `None` beyond `COUNTED_MAX`.
    pub(super) total: Option<usize>,
    pub(super) done: usize,
    pub(super) failed: usize,
    /// Keys and reasons of the latest failures.
    pub(super) failures: Vec<(String, String)>,
    /// Whether the server has failed in this step, so that the next one waits for the person.
    #[serde(skip)]
    pub(super) is_paused: bool,
}

impl Progress {
    pub(super) async fn start(sources: &Sources<'_>) -> Result<Self, PageError> {
        let Sources {
            context,
            folder,
            items,
            ..
        } = sources;
        let mut walk = Walk::default();
        let mut count = 0;
        while !walk.is_finished(items) && count < COUNTED_MAX {
            count += walk
                .next_batch(context, folder, items, ENTRIES_MAX)
                .await?
                .len();
        }
        if count == 0 {
            return Err(PageError::not_found(text::error::not_found()));
        }
        Ok(Self {
            total: walk.is_finished(items).then_some(count),
            ..Self::default()
        })
    }

    pub(super) fn of(context: &Context) -> Result<Self, PageError> {
        let json = context
            .state()
            .sealer
            .open(&purpose(context), context.field("progress"));
        json.and_then(|json| serde_json::from_slice(&json).ok())
            .ok_or_else(|| PageError::invalid(text::copy::invalid_progress()))
    }

    pub(super) fn seal(&self, context: &Context) -> String {
        let json = serde_json::to_vec(self).expect("the progress has no maps");
        context.state().sealer.seal(&purpose(context), json)
    }

    pub(super) fn is_finished(&self, sources: &Sources<'_>) -> bool {
        self.walk.is_finished(&sources.items) && self.deferred.is_empty() && self.parts.is_none()
    }

    /// Works for about `REPORT_INTERVAL`. After an error, the step can be repeated from its old state.
    pub(super) async fn advance(&mut self, job: &Job<'_>) -> Result<(), PageError> {
        let Sources {
            context,
            folder,
            items,
            ..
        } = job.sources;
        let end = context
            .now()
            .plus_millis(cairn_runtime::millis(REPORT_INTERVAL));
        while !self.is_finished(job.sources) && !self.is_paused && context.now() < end {
            if let Some(mut parts) = self.parts.take() {
                match parts.advance(job).await {
                    Ok(false) => self.parts = Some(parts),
                    Ok(true) => self.done += 1,
                    Err(error) if error.status().is_server_error() => return Err(error),
                    Err(error) => {
                        parts.abort(job).await;
                        self.record(parts.key, Err(error));
                    }
                }
            } else if let Some(key) = self.deferred.pop() {
                let outcome = object::copy(job, &key, u64::MAX).await;
                self.record(key, outcome);
                if self.parts.is_some() {
                    // The browser gets the upload's id before there are parts, so that stopping can remove them.
                    break;
                }
            } else {
                let batch = self
                    .walk
                    .next_batch(context, folder, items, BATCH_LEN)
                    .await?;
                let copies = batch
                    .iter()
                    .map(|entry| object::copy(job, &entry.key, BATCHED_LEN_MAX));
                let outcomes = join_all(copies).await;
                for (entry, outcome) in batch.into_iter().zip(outcomes) {
                    self.record(entry.key, outcome);
                }
            }
        }
        Ok(())
    }

    fn record(&mut self, key: String, outcome: Result<Outcome, PageError>) {
        match outcome {
            Ok(Outcome::Done) => self.done += 1,
            Ok(Outcome::Deferred) => self.deferred.push(key),
            Ok(Outcome::InParts(parts)) => self.parts = Some(parts),
            Err(error) => {
                self.failed += 1;
                self.is_paused |= error.status().is_server_error();
                if self.failures.len() == FAILURES_MAX {
                    self.failures.remove(0);
                }
                self.failures.push((key, error.to_string()));
            }
        }
    }
}

/// Binds the state to its session.
fn purpose(context: &Context) -> String {
    format!("copy {}", context.csrf())
}
