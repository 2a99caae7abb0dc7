//! One step of a copy or move, with a bounded amount of work.

use std::time::Duration;

use cairn_admin_api::steps::{self, TimeLimit, Work};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use super::object::{self, Outcome, SMALL_LEN_MAX};
use super::parts::PartCopy;
use super::{Job, Sources};
use crate::objects::listing::ENTRIES_MAX;
use crate::objects::selection::Walk;
use crate::{Context, PageError, text};

/// Time after which a step begins no further work, and reports its progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Number of small objects that are copied at the same time.
const BATCH_LEN: usize = 16;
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

/// Work of one request.
struct Step<'a> {
    job: &'a Job<'a>,
    progress: &'a mut Progress,
    /// Whether the latest batch has begun a copy in parts. The browser gets the upload's id before there are parts, so
    /// that stopping can remove them.
    has_begun_upload: bool,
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
        let clock = &job.sources.context.services().clock;
        let mut step = Step {
            job,
            progress: self,
            has_begun_upload: false,
        };
        steps::run(&mut step, TimeLimit::start(&**clock, REPORT_INTERVAL)).await
    }

    async fn copy_next_part(
        &mut self,
        job: &Job<'_>,
        mut parts: PartCopy,
    ) -> Result<(), PageError> {
        match object::copy_next_part(job, &mut parts).await {
            Ok(false) => self.parts = Some(parts),
            Ok(true) => self.done += 1,
            Err(error) if error.status().is_server_error() => return Err(error),
            Err(error) => {
                parts.abort(job).await;
                self.record(parts.key, Err(error));
            }
        }
        Ok(())
    }

    /// Copies the small objects among the next ones, and defers the others.
    async fn copy_batch(&mut self, job: &Job<'_>) -> Result<(), PageError> {
        let Sources {
            context,
            folder,
            items,
            ..
        } = job.sources;
        let batch = self
            .walk
            .next_batch(context, folder, items, BATCH_LEN)
            .await?;
        let copies = batch
            .iter()
            .map(|entry| object::copy(job, &entry.key, SMALL_LEN_MAX));
        let outcomes = join_all(copies).await;
        for (entry, outcome) in batch.into_iter().zip(outcomes) {
            self.record(entry.key, outcome);
        }
        Ok(())
    }

    fn record(&mut self, key: String, outcome: Result<Outcome, PageError>) {
        match outcome {
            Ok(Outcome::Done) => self.done += 1,
            Ok(Outcome::Deferred) => self.deferred.push(key),
            Ok(Outcome::InParts(parts)) => self.parts = Some(*parts),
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

impl Work for Step<'_> {
    type Error = PageError;

    async fn advance(&mut self) -> Result<(), PageError> {
        let progress = &mut *self.progress;
        if let Some(parts) = progress.parts.take() {
            progress.copy_next_part(self.job, parts).await
        } else if let Some(key) = progress.deferred.pop() {
            let outcome = object::copy(self.job, &key, u64::MAX).await;
            progress.record(key, outcome);
            self.has_begun_upload = progress.parts.is_some();
            Ok(())
        } else {
            progress.copy_batch(self.job).await
        }
    }

    fn is_finished(&self) -> bool {
        self.progress.is_finished(self.job.sources)
    }

    fn is_full(&self) -> bool {
        self.progress.is_paused || self.has_begun_upload
    }
}

/// Binds the state to its session.
fn purpose(context: &Context) -> String {
    format!("copy {}", context.csrf())
}
