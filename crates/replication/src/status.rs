//! Backlog of each destination and rule, and the start of a resync.

use std::collections::BTreeMap;

use cairn_cluster_client::Buckets;
use cairn_types::id::GroupId;
use cairn_types::name::BucketName;
use cairn_types::namespace::feed::{Batch, Consumer, ConsumerKind, Progress};
use cairn_types::settings::DocumentKind;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::error::CopyError;
use crate::rules::RuleSet;
use crate::state::SavedState;
use crate::{Destination, Omission, ReplicationError};

/// Number of entries per page, and number of pages that are attributed to rules.
const PAGE_LEN: u32 = 1000;
const PAGES_MAX: usize = 10;

/// Maximum number of attempts to change a consumer that saves its own progress meanwhile.
const SAVE_ATTEMPTS: usize = 20;

/// Progress of the replication to one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestinationStatus {
    /// `BUCKET` or `REMOTE/BUCKET`.
    pub destination: String,
    /// Number of entries after the cursor, also those that no rule selects.
    pub pending_changes: u64,
    /// Length of the objects that these entries have created.
    pub pending_bytes: u64,
    /// Age of the oldest of these entries.
    pub seconds_behind: u64,
    /// Number of refusals since the last resync began.
    pub failed_versions: u64,
    /// Reason and key of the last refusal.
    pub last_failure: Option<String>,
    /// Numbers of changes that were left out since the last resync began.
    pub skipped: BTreeMap<Omission, u64>,
    /// ARN of the rules' role or author; `None` if they are from an earlier release, and act as the bucket's owner.
    pub acts_as: Option<String>,
    /// Error that is being retried.
    pub error: Option<String>,
    /// Running walk over all versions.
    pub resync: Option<ResyncStatus>,
    /// Enabled rules, highest priority first.
    pub rules: Vec<RuleStatus>,
    /// Whether the figures of the rules are exact. With a long backlog or tag filters, they are upper bounds.
    pub is_exact: bool,
}

/// Position of a walk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResyncStatus {
    /// Last finished key.
    pub key: String,
    /// Number of finished keys.
    pub checked: u64,
}

/// Backlog of one rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleStatus {
    /// Id of the rule.
    pub id: String,
    /// Number of changes to send.
    pub pending_changes: u64,
    /// Length of the objects to send.
    pub pending_bytes: u64,
    /// Age of the oldest of these changes.
    pub seconds_behind: u64,
}

impl RuleStatus {
    fn add(&mut self, changes: u64, bytes: u64, seconds: u64) {
        self.pending_changes += changes;
        self.pending_bytes = self.pending_bytes.saturating_add(bytes);
        self.seconds_behind = self.seconds_behind.max(seconds);
    }
}

/// Returns the number of refusals since the last resync of a consumer began.
pub fn failed_versions(consumer: &Consumer) -> u64 {
    SavedState::of(consumer).failed
}

/// Returns the progress of each destination of a bucket. Reads up to 10,000 entries for each.
pub fn status<'a>(
    buckets: &'a Buckets,
    bucket: &'a BucketName,
) -> BoxFuture<'a, Result<Vec<DestinationStatus>, ReplicationError>> {
    Box::pin(async move {
        let (group, batches) = destinations(buckets, bucket, None).await?;
        let mut all = Vec::new();
        for batch in batches {
            all.push(status_of(buckets, group, &batch).await?);
        }
        Ok(all)
    })
}

/// Choices for a resync.
#[derive(Debug, Clone, Copy, Default)]
pub struct ResyncOptions {
    /// Whether versions that are replicas themselves are copied too.
    pub includes_replicas: bool,
    /// Whether the copies that the destination cannot check itself are downloaded, which may cost money.
    pub downloads_copies: bool,
}

/// Starts a walk that copies all versions that one destination, or each, lacks or cannot read.
/// Returns the destinations.
pub fn resync<'a>(
    buckets: &'a Buckets,
    bucket: &'a BucketName,
    destination: Option<&'a str>,
    options: ResyncOptions,
) -> BoxFuture<'a, Result<Vec<String>, ReplicationError>> {
    Box::pin(async move {
        let (group, batches) = destinations(buckets, bucket, destination).await?;
        let mut names = Vec::new();
        for Batch { consumer, .. } in batches {
            names.push(consumer.id.name.clone());
            start_resync(buckets, group, consumer, options).await?;
        }
        Ok(names)
    })
}

/// Returns the consumers of a bucket's destinations, or of the one with this name or ARN; at least one.
pub(crate) async fn destinations(
    buckets: &Buckets,
    bucket: &BucketName,
    wanted: Option<&str>,
) -> Result<(GroupId, Vec<Batch>), ReplicationError> {
    let wanted = wanted.map(|text| {
        Destination::parse(text).map_or_else(|| text.to_owned(), |parsed| parsed.to_string())
    });
    let current = buckets
        .settings(&buckets.lookup(bucket).await?)
        .await?
        .value;
    let feeds = buckets.feeds();
    let group = current.bucket.group_of("");
    let mut batches = Vec::new();
    if current
        .settings
        .documents
        .contains_key(&DocumentKind::Replication)
    {
        for Consumer { id, .. } in feeds
            .consumers(group, Some(current.bucket.bucket), false)
            .await?
            .consumers
        {
            if id.kind == ConsumerKind::Replication
                && wanted.as_ref().is_none_or(|name| *name == id.name)
            {
                batches.extend(feeds.batch(group, &id, 0).await?);
            }
        }
    }
    if batches.is_empty() {
        let which = wanted.map_or_default(|name| format!(" with the destination {name}"));
        return Err(ReplicationError::NotFound(format!(
            "bucket {bucket} has no enabled replication rule{which}"
        )));
    }
    Ok((group, batches))
}

async fn start_resync(
    buckets: &Buckets,
    group: GroupId,
    mut consumer: Consumer,
    options: ResyncOptions,
) -> Result<(), CopyError> {
    let feeds = buckets.feeds();
    for _ in 0..SAVE_ATTEMPTS {
        let mut state = SavedState::of(&consumer);
        state.failed = 0;
        state.last_failure = None;
        state.skipped.clear();
        let walk = state.restart_walk();
        walk.is_resync = true;
        walk.includes_replicas = options.includes_replicas;
        walk.downloads_copies = options.downloads_copies;
        let progress = Progress {
            state: state.encode(),
            is_busy: true,
            missed: 0,
            ..consumer.progress
        };
        if feeds
            .save(group, &consumer.id, consumer.revision, progress)
            .await?
            .is_some()
        {
            return Ok(());
        }
        let Some(batch) = feeds.batch(group, &consumer.id, 0).await? else {
            break;
        };
        consumer = batch.consumer;
    }
    Err(CopyError::Unavailable(
        "the replication has changed meanwhile; try again".to_owned(),
    ))
}

async fn status_of(
    buckets: &Buckets,
    group: GroupId,
    batch: &Batch,
) -> Result<DestinationStatus, CopyError> {
    let consumer = &batch.consumer;
    let now = buckets.meta().clock().now();
    let progress = &consumer.progress;
    let state = SavedState::of(consumer);
    let (rules, is_exact) = backlog_by_rule(buckets, group, batch, now).await?;
    // A consumer with new rules is busy until its first step has decided about a walk.
    let walk = progress.is_busy.then(|| state.walk.unwrap_or_default());
    Ok(DestinationStatus {
        destination: consumer.id.name.clone(),
        pending_changes: consumer
            .head
            .sequence
            .saturating_sub(progress.cursor.sequence),
        pending_bytes: consumer.head.bytes.wrapping_sub(progress.cursor.bytes),
        seconds_behind: consumer.oldest_pending.map_or(0, |time| age(time, now)),
        failed_versions: state.failed,
        last_failure: state.last_failure,
        skipped: state.skipped,
        acts_as: RuleSet::of(&batch.periods)?.actor().map(|actor| actor.arn),
        error: progress
            .failure
            .as_ref()
            .map(|failure| failure.message.clone()),
        resync: walk.map(|walk| ResyncStatus {
            key: walk.after,
            checked: walk.checked,
        }),
        rules,
        is_exact,
    })
}

/// Attributes the pending entries to rules. Also returns whether the result is exact.
async fn backlog_by_rule(
    buckets: &Buckets,
    group: GroupId,
    batch: &Batch,
    now: Timestamp,
) -> Result<(Vec<RuleStatus>, bool), CopyError> {
    let rules = RuleSet::of(&batch.periods)?;
    let Consumer {
        id,
        progress,
        head,
        tail,
        ..
    } = &batch.consumer;
    let mut backlog: Vec<_> = rules
        .iter()
        .map(|rule| RuleStatus {
            id: rule.id.clone(),
            ..RuleStatus::default()
        })
        .collect();
    let mut read = progress.cursor.max(*tail);
    let mut seconds = 0;
    let mut is_exact = true;
    for _ in 0..PAGES_MAX {
        if read >= *head {
            break;
        }
        let page = buckets
            .feeds()
            .entries(group, id.feed(), read.sequence, PAGE_LEN)
            .await?;
        for entry in page
            .entries
            .iter()
            .take_while(|entry| entry.position <= *head)
        {
            seconds = age(entry.time, now);
            let bytes = entry.position.bytes.wrapping_sub(read.bytes);
            read = entry.position;
            for rule in rules
                .relevant(entry, &id.name)
                .into_iter()
                .flat_map(|(_, rules)| rules)
            {
                is_exact &= rule.filter.tags.is_empty();
                if let Some(status) = backlog.iter_mut().find(|status| status.id == rule.id) {
                    status.add(1, bytes, seconds);
                }
            }
        }
    }
    if read < *head {
        for status in &mut backlog {
            status.add(
                head.sequence - read.sequence,
                head.bytes.wrapping_sub(read.bytes),
                seconds,
            );
        }
    }
    Ok((backlog, is_exact && read >= *head))
}

fn age(time: Timestamp, now: Timestamp) -> u64 {
    now.millis_since(time) / 1000
}
