//! Value of `x-amz-replication-status`.

use std::sync::OnceLock;

use cairn_cluster_client::Buckets;
use cairn_s3::replication::Configuration;
use cairn_types::namespace::feed::{ConsumerId, ConsumerKind};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;

use crate::rules::{RuleSet, by_destination};

/// Replication rules of a bucket. The default has none.
#[derive(Debug, Default)]
pub struct Rules(Vec<DestinationRules>);

#[derive(Debug)]
struct DestinationRules {
    name: String,
    rules: RuleSet,
    /// Sequence number at which the rules were set, once the consumer has passed it.
    passed_start: OnceLock<u64>,
}

/// Status of one copy. A version has the highest of its copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CopyStatus {
    Completed,
    Pending,
    Failed,
}

impl Rules {
    /// Prepares a stored configuration.
    pub fn new(configuration: &Configuration) -> Self {
        let sets = by_destination(configuration)
            .unwrap_or_default()
            .into_iter();
        let sets = sets.map(|(destination, rules)| DestinationRules {
            name: destination.to_string(),
            rules,
            passed_start: OnceLock::new(),
        });
        Self(sets.collect())
    }

    /// Returns the status of a version; `None` if it is not replicated.
    ///
    /// Cost: a metadata query per pending copy, but only until its consumer has caught up with the rules.
    pub async fn status(
        &self,
        buckets: &Buckets,
        bucket: &BucketEntry,
        version: &ObjectVersion,
    ) -> Option<&'static str> {
        let state = version.settings.replication.as_deref();
        if state.is_some_and(|state| state.origin.is_replicated()) {
            return Some("REPLICA");
        }
        let change = state.map_or(0, |state| state.change);
        let mut highest = None;
        for destination in &self.0 {
            let status =
                if let Some(copy) = state.and_then(|state| state.current_copy(&destination.name)) {
                    if copy.failure.is_some() {
                        CopyStatus::Failed
                    } else {
                        CopyStatus::Completed
                    }
                } else if let Ok(rule) = destination.rules.of_version(&version.key, Some(version))
                    && (rule.existing_objects == Some(true)
                        || (change > 0 && change > destination.passed_start(buckets, bucket).await))
                {
                    CopyStatus::Pending
                } else {
                    continue;
                };
            highest = highest.max(Some(status));
        }
        Some(match highest? {
            CopyStatus::Completed => "COMPLETED",
            CopyStatus::Pending => "PENDING",
            CopyStatus::Failed => "FAILED",
        })
    }
}

impl DestinationRules {
    /// Returns a sequence number up to which no change will be sent any more; 0 if there is none yet.
    async fn passed_start(&self, buckets: &Buckets, bucket: &BucketEntry) -> u64 {
        if let Some(start) = self.passed_start.get() {
            return *start;
        }
        let id = ConsumerId {
            bucket: bucket.bucket,
            kind: ConsumerKind::Replication,
            name: self.name.clone(),
        };
        let Ok(Some(batch)) = Box::pin(buckets.feeds().batch(bucket.group_of(""), &id, 0)).await
        else {
            return 0;
        };
        let progress = batch.consumer.progress;
        let start = batch.periods.last().map_or(0, |period| period.after);
        if progress.cursor.sequence < start || (progress.is_busy && progress.missed > 0) {
            return 0;
        }
        *self.passed_start.get_or_init(|| start)
    }
}
