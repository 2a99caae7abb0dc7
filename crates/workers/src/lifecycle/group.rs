//! Access to one data group: its time, the rules of its buckets, and decisions.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Feeds, MutateError, QueryError, Schedule};
use cairn_lifecycle::{Conditions, Configuration, Destination, Evaluation};
use cairn_runtime::jobs::Failure;
use cairn_runtime::{Mutex, error_chain, millis};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{GroupStatus, KeyAction, KeyDecision};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::settings::DocumentKind;
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use super::backlog::Backlog;
use super::pacer::Pacer;
use super::queues::{BucketKey, Queues};
use super::{Lifecycle, ProcessLimits, RETRY_INTERVAL};

/// Maximum number of buckets whose rules are cached for a group.
const CACHED_BUCKETS_MAX: usize = 64;

/// Longest time in milliseconds by which a decision may be ahead of the group's clock.
const CLOCK_LEAD_MAX_MS: u64 = 5000;

/// State that the tasks for one data group share.
pub(super) struct GroupWorker<'a> {
    pub(super) process: &'a Lifecycle,
    pub(super) limits: &'a ProcessLimits,
    pub(super) group: GroupId,
    pub(super) schedule: Schedule,
    pub(super) queues: Queues,
    pub(super) pacer: Pacer<'a>,
    /// Ranges with keys whose decisions failed. The next poll adds them to the backlog again.
    pub(super) failed: Mutex<Backlog>,
    /// Newest failure of any task, which the next run of the job returns.
    failure: Mutex<Option<Failure>>,
    /// Keys whose jobs have failed and are being repeated. The job fails for as long as there is one, because a
    /// repetition with a long transfer outlasts many runs.
    pub(super) failing_keys: Mutex<BTreeMap<BucketKey, Failure>>,
    /// Latest known status of the group, which has its clock.
    status: Mutex<GroupStatus>,
    /// Possibly outdated rules. Their guards keep decisions by old rules from being applied.
    rules: Mutex<HashMap<BucketId, Arc<BucketRules>>>,
}

/// Time of an evaluation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    now: Timestamp,
    /// Whether the system clock shows an earlier time, which may be the right one.
    may_be_ahead: bool,
}

/// Settings of a bucket that evaluations depend on.
pub(super) struct BucketRules {
    pub(super) guard: SettingsGuard,
    versioning: Option<Versioning>,
    /// Empty if the bucket has no lifecycle document, or an unreadable one.
    configuration: Configuration,
    is_unreadable: bool,
    is_replicated: bool,
}

/// Failure of a request to a data group.
#[derive(Debug, thiserror::Error)]
pub(super) enum StepError {
    #[error("read metadata: {0}")]
    Query(#[from] QueryError),
    #[error("change metadata: {0}")]
    Mutate(#[from] MutateError),
}

impl<'a> GroupWorker<'a> {
    pub(super) fn new(process: &'a Lifecycle, limits: &'a ProcessLimits, group: GroupId) -> Self {
        Self {
            process,
            limits,
            group,
            schedule: Schedule::new(process.meta.clone()),
            queues: Queues::new(),
            pacer: Pacer::new(process.meta.clock().clone(), &limits.requests),
            failed: Mutex::default(),
            failure: Mutex::default(),
            failing_keys: Mutex::default(),
            status: Mutex::default(),
            rules: Mutex::default(),
        }
    }

    /// Returns the time that the group's clock would have after a command of this process.
    pub(super) fn expected_clock(&self) -> Timestamp {
        self.expected_after(&self.status.lock())
    }

    /// Returns the date that the group would give to a new object.
    pub(super) fn expected_date(&self) -> Timestamp {
        let step = self.status.lock().step;
        self.now().max(step.map_or_default(|step| step.system_time))
    }

    fn expected_after(&self, status: &GroupStatus) -> Timestamp {
        match status.step {
            Some(_) => status.clock,
            None => status.clock.max(self.process.meta.clock().now()),
        }
    }

    /// Returns the time for decisions. It stays close to the group's clock, which only advances with the consent
    /// of a majority of the nodes' clocks, so a process whose clock is ahead deletes nothing early.
    ///
    /// In an idle group, the first decision about a due key therefore has no actions. It advances the group's
    /// clock and leaves the key due.
    pub(super) fn now(&self) -> Timestamp {
        self.moment().now
    }

    /// Returns the time for an evaluation. Call this before reading the history of the key: the correction of a
    /// clock makes both later at once.
    pub(super) fn moment(&self) -> Moment {
        let status = *self.status.lock();
        let limit = status.clock.plus_millis(CLOCK_LEAD_MAX_MS);
        Moment {
            now: self.expected_after(&status).min(limit),
            may_be_ahead: (status.step).is_some_and(|step| step.system_time < status.clock),
        }
    }

    pub(super) fn observe_clock(&self, status: GroupStatus) {
        *self.status.lock() = status;
    }

    /// Returns the cached rules of a bucket, or reads them.
    pub(super) async fn rules(&self, bucket: BucketId) -> Result<Arc<BucketRules>, QueryError> {
        if let Some(rules) = self.rules.lock().get(&bucket) {
            return Ok(Arc::clone(rules));
        }
        let settings = self.schedule.settings(self.group, bucket).await?;
        let document = settings.documents.get(&DocumentKind::Lifecycle);
        let configuration = document.map(Configuration::from_document).transpose();
        if let Err(error) = &configuration {
            tracing::error!(%error, %bucket, "skipped the lifecycle rules of a bucket");
            self.count_failure("rules");
        }
        let rules = Arc::new(BucketRules {
            guard: SettingsGuard {
                bucket,
                settings: settings.epoch,
            },
            versioning: settings.versioning,
            is_unreadable: configuration.is_err(),
            is_replicated: settings.documents.contains_key(&DocumentKind::Replication),
            configuration: configuration.ok().flatten().unwrap_or_default(),
        });
        let mut cache = self.rules.lock();
        if cache.len() >= CACHED_BUCKETS_MAX {
            cache.clear();
        }
        cache.insert(bucket, Arc::clone(&rules));
        Ok(rules)
    }

    /// Returns the progress of a bucket's replication. Call this before reading the histories of the keys: a
    /// cursor moves only after the copies before it are recorded.
    pub(super) async fn destinations(
        &self,
        rules: &BucketRules,
    ) -> Result<Vec<Destination>, QueryError> {
        if !rules.is_replicated {
            return Ok(Vec::new());
        }
        let feeds = Feeds::new(self.process.meta.clone());
        let bucket = rules.guard.bucket;
        let page = feeds.consumers(self.group, Some(bucket), false).await?;
        let destinations = page
            .consumers
            .into_iter()
            .filter(|consumer| consumer.id.kind == ConsumerKind::Replication)
            .map(|consumer| Destination {
                name: consumer.id.name,
                cursor: consumer.progress.cursor.sequence,
                is_walking: consumer.progress.is_busy,
            });
        Ok(destinations.collect())
    }

    /// Removes all rules from the cache.
    pub(super) fn forget_rules(&self) {
        self.rules.lock().clear();
    }

    /// Starts the evaluation of a key. `layout` must be refreshed after the key's history was read: a new
    /// target of a storage class makes each key due only once.
    pub(super) fn evaluate<'r>(
        &self,
        rules: &'r BucketRules,
        destinations: &'r [Destination],
        layout: &'r Layout,
        key: &ObjectKey,
        Moment { now, may_be_ahead }: Moment,
    ) -> Evaluation<'r> {
        let review_at = now.plus_millis(millis(self.process.review_interval()));
        // The collector is off after a restore of the metadata. Such metadata may lack a later lock, a later
        // change of the rules, or the completion of an upload.
        let controls = layout.controls();
        let keeps_data = controls.is_collector_off || controls.is_quiet || may_be_ahead;
        let conditions = Conditions {
            configuration: &rules.configuration,
            versioning: rules.versioning,
            targets: &layout.topology().storage_classes,
            day: self.process.day,
            now,
            deletes_from: if keeps_data { review_at } else { now },
            destinations,
            is_quiet: controls.is_quiet,
            review_at,
        };
        self.count("cairn_lifecycle_evaluated_keys_total", &[]);
        let mut evaluation = Evaluation::new(conditions, key.as_str());
        if rules.is_unreadable {
            evaluation.evaluate_again(review_at);
        }
        evaluation
    }

    /// Sends decisions in one command, and returns whether all actions were applied. In either case, the keys
    /// have left their positions in the schedule, and none is due before the group's clock.
    pub(super) async fn decide(
        &self,
        rules: &BucketRules,
        decisions: Vec<KeyDecision>,
    ) -> Result<bool, MutateError> {
        let actions = decisions.iter().flat_map(|decision| &decision.actions);
        let labels: Vec<_> = actions.map(action_label).collect();
        let request = self.schedule.decide(self.group, rules.guard, decisions);
        let applied = self.command(Box::pin(request)).await?;
        for (label, _) in labels.iter().zip(&applied).filter(|(_, done)| **done) {
            self.count("cairn_lifecycle_actions_total", &[("action", label)]);
        }
        Ok(!applied.contains(&false))
    }

    /// Paces and counts a change of the metadata.
    pub(super) async fn command<T>(&self, request: impl Future<Output = T>) -> T {
        self.count("cairn_lifecycle_commands_total", &[]);
        self.pacer.admit(request).await
    }

    /// Prepares the retry of a failed step: drops outdated rules, or reports the failure and pauses.
    pub(super) async fn recover(&self, error: StepError) {
        if matches!(error.refusal(), Some(Refusal::SettingsChanged)) {
            self.forget_rules();
            return;
        }
        *self.failure.lock() = Some(Failure::of(format!("group {}", self.group), error));
        self.count_failure("metadata");
        tokio::time::sleep(RETRY_INTERVAL).await;
    }

    /// Like `recover`, for the job of a key, which counts as failing until it removes the key from `failing_keys`.
    pub(super) async fn recover_key(&self, key: &BucketKey, error: StepError) {
        if !matches!(error.refusal(), Some(Refusal::SettingsChanged)) {
            let failure = Failure::of(format!("group {}", self.group), error_chain(&error));
            self.failing_keys.lock().insert(key.clone(), failure);
        }
        self.recover(error).await;
    }

    /// Returns the failure that the current run of the job reports, if any.
    pub(super) fn take_failure(&self) -> Option<Failure> {
        let newest = self.failure.lock().take();
        newest.or_else(|| self.failing_keys.lock().values().next().cloned())
    }

    pub(super) fn count_failure(&self, step: &str) {
        self.count("cairn_lifecycle_failures_total", &[("step", step)]);
    }

    fn count(&self, name: &str, labels: &[(&str, &str)]) {
        self.process.metrics.counter(name, labels).inc();
    }
}

impl StepError {
    /// Whether the bucket was deleted, so that its keys need no decision.
    pub(super) const fn is_bucket_gone(&self) -> bool {
        matches!(self.refusal(), Some(Refusal::NoSuchBucket))
    }

    const fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Query(QueryError::Refused(refusal))
            | Self::Mutate(MutateError::Refused(refusal)) => Some(refusal),
            _ => None,
        }
    }
}

const fn action_label(action: &KeyAction) -> &'static str {
    match action {
        KeyAction::ExpireCurrent(_) => "expire",
        KeyAction::RemoveNoncurrent(_) => "remove_noncurrent",
        KeyAction::RemoveExpiredMarker(_) => "remove_marker",
        KeyAction::AbortUpload(_) => "abort_upload",
        KeyAction::SetClass { .. } => "transition",
        KeyAction::Archive { .. } => "archive",
        KeyAction::BeginRestore { .. } => "begin_restore",
        KeyAction::FinishRestore { .. } => "finish_restore",
        KeyAction::EndRestore(_) => "end_restore",
    }
}
