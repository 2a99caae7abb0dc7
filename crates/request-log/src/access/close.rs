//! Closes a log within a request, on any gateway. The consumer may run at the same time; the revision of its
//! progress decides whose plan holds.
//!
//! In the Ceph dialect, the first request after the roll time closes the log, and buckets with the same target
//! and prefix share the log object.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_feed::Work;
use cairn_runtime::millis;
use cairn_types::id::BucketId;
use cairn_types::namespace::feed::Progress;
use futures::FutureExt;
use futures::future::BoxFuture;

use super::plan::{Backlog, Excerpt};
use super::{AccessLogs, BucketLog, DeliveryError, LogObject, LogRules, LogStore};

/// Time after the roll time for which the consumer waits for a request to close the log.
pub(super) const REQUEST_GRACE: Duration = Duration::from_mins(1);

/// Time for which the consumer leaves a plan to the request that made it.
const PLAN_GRACE: Duration = Duration::from_secs(5);

/// Time after which a request stops closing a log. The consumer finishes what was begun.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of remembered logs. The others are closed by their consumers.
const OPEN_LOGS_MAX: usize = 4096;

/// Maximum number of further buckets in one log object.
const SHARERS_MAX: usize = 31;

/// Log with requests of this gateway since it was last closed here.
pub(super) struct OpenLog {
    log: Arc<BucketLog>,
    /// End of the roll time, on the monotonic clock.
    due: Duration,
}

/// Result of closing a log that has no lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EmptyLog {
    /// No log object.
    Skipped,
    /// An empty log object, if the dialect has those.
    Written,
}

/// Planned lines of one bucket.
struct Claim {
    work: Work,
    rules: LogRules,
    key: String,
    excerpt: Excerpt,
    /// Whether this request has made the plan.
    is_new: bool,
}

impl AccessLogs {
    /// Notes a request of a logged bucket, and returns whether this request has to close the log.
    pub fn is_due(&self, log: &Arc<BucketLog>) -> bool {
        if !self.dialect.closes_logs_by_requests() {
            return false;
        }
        let mut open = self.open.lock();
        let now = self.clock.monotonic();
        let known = open.get(&log.consumer.bucket);
        let due = known
            .filter(|known| known.log.rules.modified == log.rules.modified)
            .map(|known| known.due);
        if due.is_some_and(|due| now < due) {
            return false;
        }
        if open.len() >= OPEN_LOGS_MAX {
            open.clear();
        }
        let next = OpenLog {
            log: Arc::clone(log),
            due: now + self.roll_time(&log.rules),
        };
        open.insert(log.consumer.bucket, next);
        due.is_some()
    }

    /// Writes all lines that are in the feed or queued in this gateway. Returns the key of the last log object, if
    /// this call has written one. Cancel safe.
    pub fn close<'a>(
        &'a self,
        store: &'a dyn LogStore,
        log: &'a BucketLog,
        empty: EmptyLog,
    ) -> BoxFuture<'a, Result<Option<String>, DeliveryError>> {
        let closing = tokio::time::timeout(CLOSE_TIMEOUT, self.write_backlog(store, log, empty));
        let timed_out = |_| Err(DeliveryError::Failed("timed out".to_owned()));
        closing
            .map(move |closed| closed.unwrap_or_else(timed_out))
            .boxed()
    }

    async fn write_backlog(
        &self,
        store: &dyn LogStore,
        log: &BucketLog,
        empty: EmptyLog,
    ) -> Result<Option<String>, DeliveryError> {
        self.appender.flush().await?;
        let _memory = self.objects.acquire().await;
        let mut goal = None;
        let mut written = None;
        let writes_empty = empty == EmptyLog::Written && self.dialect.writes_empty_log_objects();
        while let Some(work) = self.work(log).await? {
            let owes_object = writes_empty && written.is_none();
            if work.consumer.progress.cursor >= *goal.get_or_insert(work.consumer.head)
                && !owes_object
            {
                break;
            }
            if let Some(claim) = self.claim(store, work, None).await? {
                let mut claims = self.claim_shares(store, &claim).await;
                let key = claim.key.clone();
                claims.insert(0, claim);
                if self.deliver(store, &key, claims, owes_object).await? {
                    written = Some(key);
                }
            }
        }
        Ok(written)
    }

    async fn work(&self, log: &BucketLog) -> Result<Option<Work>, DeliveryError> {
        let batch = self.feeds.batch(log.group, &log.consumer, 0).await?;
        Ok(batch.map(|batch| Work::new(log.group, batch)))
    }

    /// Saves a plan, or takes up the saved one. With `first`, the plan is for a share of that log object.
    /// Returns `None` if another process has interfered.
    async fn claim(
        &self,
        store: &dyn LogStore,
        mut work: Work,
        first: Option<&Claim>,
    ) -> Result<Option<Claim>, DeliveryError> {
        let backlog = Backlog::of(&work)?;
        let saved = backlog.saved_plan();
        let key = match (&saved, first) {
            (None, None) => self.new_key(&backlog),
            (Some(plan), None) => plan.key.clone(),
            (None, Some(first)) if can_share(&first.rules, &backlog.rules) => first.key.clone(),
            (_, Some(_)) => return Ok(None),
        };
        store.check(&backlog.rules, &key).await?;
        let Some(excerpt) = self.read(&backlog, saved.as_ref()).await? else {
            return Ok(None);
        };
        let reserved_until_ms = self.clock.now().as_millis() + millis(PLAN_GRACE);
        let plan = backlog.plan(key, &excerpt, reserved_until_ms);
        let rules = backlog.rules;
        if saved.is_none() {
            work.consumer.progress.state = plan.encode();
            let Some(revision) = self.save(&work, work.consumer.progress.clone()).await? else {
                return Ok(None);
            };
            work.consumer.revision = revision;
        }
        Ok(Some(Claim {
            work,
            rules,
            key: plan.key,
            excerpt,
            is_new: saved.is_none(),
        }))
    }

    /// Claims the lines of the other buckets that share a log object. Their consumers report any failure.
    async fn claim_shares(&self, store: &dyn LogStore, first: &Claim) -> Vec<Claim> {
        // The object of an earlier plan may already have lines of these buckets, which new ones must not pass for.
        if !first.is_new {
            return Vec::new();
        }
        let shares = |bucket: &BucketId, open: &mut OpenLog| {
            *bucket != first.work.consumer.id.bucket && can_share(&first.rules, &open.log.rules)
        };
        let others: Vec<_> = self
            .open
            .lock()
            .extract_if(shares)
            .take(SHARERS_MAX)
            .collect();
        let mut claims = Vec::new();
        let mut len = first.excerpt.text.len();
        for (_, open) in others {
            if (len as u64) < self.config.roll_bytes
                && let Ok(Some(work)) = self.work(&open.log).await
                && work.consumer.progress.cursor < work.consumer.head
                && let Ok(Some(claim)) = self.claim(store, work, Some(first)).await
            {
                len += claim.excerpt.text.len();
                claims.push(claim);
            }
        }
        claims
    }

    /// Writes one log object and advances the cursors. Returns `false` if no object was needed.
    async fn deliver(
        &self,
        store: &dyn LogStore,
        key: &str,
        mut claims: Vec<Claim>,
        owes_object: bool,
    ) -> Result<bool, DeliveryError> {
        let text: String = claims
            .iter_mut()
            .map(|claim| std::mem::take(&mut claim.excerpt.text))
            .collect();
        let sources = claims
            .iter()
            .map(|claim| (claim.work.consumer.id.bucket, &claim.rules))
            .collect();
        let stored = if text.is_empty() && !owes_object {
            None
        } else {
            Some(
                store
                    .put(LogObject {
                        key,
                        sources,
                        text: text.into(),
                    })
                    .await?,
            )
        };
        for Claim { work, excerpt, .. } in &claims {
            let mut progress = Progress {
                state: Bytes::new(),
                failure: None,
                ..work.consumer.progress
            };
            if stored
                .as_ref()
                .is_none_or(|stored| stored.contains(&work.consumer.id.bucket))
            {
                progress.cursor = excerpt.end;
            }
            self.save(work, progress).await?;
        }
        Ok(stored.is_some())
    }

    async fn save(&self, work: &Work, progress: Progress) -> Result<Option<u64>, DeliveryError> {
        let consumer = &work.consumer;
        Ok(self
            .feeds
            .save(work.group, &consumer.id, consumer.revision, progress)
            .await?)
    }
}

fn can_share(one: &LogRules, other: &LogRules) -> bool {
    one.logging.target == other.logging.target
        && one.logging.is_journal == other.logging.is_journal
        && one.logging.grants == other.logging.grants
        && one.key_start() == other.key_start()
}
