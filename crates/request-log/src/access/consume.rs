//! Consumer that closes a log by its roll time or size: one step saves the plan, the next one writes the object.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_feed::{Handler, Step, Work};
use cairn_runtime::millis;
use cairn_types::namespace::feed::Position;
use futures::future::BoxFuture;

use super::close::REQUEST_GRACE;
use super::plan::Backlog;
use super::{AccessLogs, DeliveryError, LogObject, LogStore};

/// Maximum time between two checks of a log's size.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct LogConsumer {
    pub(super) logs: Arc<AccessLogs>,
    pub(super) store: Arc<dyn LogStore>,
}

impl Handler for LogConsumer {
    fn handle<'a>(&'a self, work: &'a Work) -> BoxFuture<'a, Step> {
        Box::pin(async move {
            match self.step(work).await {
                Ok(step) => step,
                Err(DeliveryError::NoTarget) if work.consumer.is_draining => {
                    let bucket = work.consumer.bucket_name.as_str();
                    tracing::info!(
                        bucket,
                        "discarded the rest of a removed log without a target"
                    );
                    without_plan(Some(work.consumer.head))
                }
                Err(error) => Step {
                    error: Some(error.to_string()),
                    ..Step::default()
                },
            }
        })
    }
}

impl LogConsumer {
    async fn step(&self, work: &Work) -> Result<Step, DeliveryError> {
        let logs = &self.logs;
        let backlog = Backlog::of(work)?;
        let plan = backlog.saved_plan();
        let due_ms = plan
            .as_ref()
            .map_or_else(|| self.due_ms(&backlog), |plan| plan.reserved_until_ms);
        let wait = Duration::from_millis(due_ms.saturating_sub(logs.clock.now().as_millis()));
        if !wait.is_zero() {
            return Ok(Step {
                pause: Some(wait.min(SIZE_CHECK_INTERVAL)),
                ..Step::default()
            });
        }
        let key = plan
            .as_ref()
            .map_or_else(|| logs.new_key(&backlog), |plan| plan.key.clone());
        self.store.check(&backlog.rules, &key).await?;
        let _memory = logs.objects.acquire().await;
        let Some(excerpt) = logs.read(&backlog, plan.as_ref()).await? else {
            return Ok(Step::default());
        };
        if excerpt.text.is_empty() {
            return Ok(without_plan(Some(excerpt.end)));
        }
        if plan.is_none() {
            return Ok(Step {
                state: Some(backlog.plan(key, &excerpt, 0).encode()),
                ..Step::default()
            });
        }
        let bucket = work.consumer.id.bucket;
        let object = LogObject {
            key: &key,
            sources: vec![(bucket, &backlog.rules)],
            text: excerpt.text.into(),
        };
        let stored = self.store.put(object).await?;
        Ok(without_plan(
            stored.contains(&bucket).then_some(excerpt.end),
        ))
    }

    /// Returns the time at which the next log object is to be written.
    fn due_ms(&self, backlog: &Backlog<'_>) -> u64 {
        let logs = &self.logs;
        let consumer = &backlog.work.consumer;
        let newest = backlog.work.periods.last();
        let is_reconfigured = newest.is_some_and(|period| period.after > backlog.cursor().sequence);
        if consumer.is_draining || backlog.len() >= logs.config.roll_bytes {
            return 0;
        }
        let grace = if logs.dialect.closes_logs_by_requests() {
            REQUEST_GRACE
        } else {
            Duration::ZERO
        };
        if is_reconfigured {
            return backlog.rules.modified.as_millis() + millis(grace);
        }
        let age = logs.roll_time(&backlog.rules) + grace;
        consumer
            .oldest_pending
            .map_or(0, |opened| opened.as_millis() + millis(age))
    }
}

fn without_plan(cursor: Option<Position>) -> Step {
    Step {
        cursor,
        state: Some(Bytes::new()),
        ..Step::default()
    }
}
