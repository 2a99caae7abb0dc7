//! Consumers in the status of the cluster.
//!
//! Findings about receivers are warnings: a receiver that is away, which any user can configure, must not stop scripts that wait
//! for a healthy cluster.

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::printable;
use cairn_admin_api::status::{ConsumerStatus, FeedsSummary, Finding, FindingKind, Subject};
use cairn_admin_api::units::{Seconds, counted};
use cairn_cluster_client::{Buckets, QueryError};
use cairn_runtime::Mutex;
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{Consumer, ConsumerKind, ConsumerPage};
use cairn_types::time::Timestamp;
use futures::future::{BoxFuture, try_join_all};

/// Lag from which a consumer without an error is reported. AWS promises this time for replication.
const LAG_SECONDS_MAX: u64 = 15 * 60;

/// Maximum number of findings of one kind.
const FINDINGS_MAX: usize = 100;

/// Number of consumers up to which each check reads all of them.
const ALWAYS_READ_MAX: usize = 500;

/// Pause for each further consumer, so that a periodic check reads at most about 100 a second.
const PER_CONSUMER_INTERVAL: Duration = Duration::from_millis(10);

/// Totals and warnings.
type Report = (FeedsSummary, Vec<Finding>);

/// Last report, with its expiry on the monotonic clock. Clones share it.
#[derive(Clone, Default)]
pub(super) struct ReportCache {
    report: Arc<Mutex<Option<(Duration, Report)>>>,
    pages: Arc<Mutex<Vec<ConsumerPage>>>,
}

impl ReportCache {
    /// Returns the report, which is current unless there are many consumers.
    pub(super) async fn read(&self, buckets: &Buckets) -> Result<Report, QueryError> {
        let clock = buckets.meta().clock();
        let cached = self.report.lock().clone();
        if let Some((_, report)) = cached.filter(|(expiry, _)| clock.monotonic() < *expiry) {
            return Ok(report);
        }
        let mut pages = std::mem::take(&mut *self.pages.lock());
        let consumers = refresh(buckets, &mut pages).await?;
        *self.pages.lock() = pages;
        let report = check(consumers.iter().map(|(_, one)| one), clock.now());
        let expiry = clock.monotonic() + pause_after(consumers.len());
        *self.report.lock() = Some((expiry, report.clone()));
        Ok(report)
    }
}

/// Returns the least pause between two periodic reads of all consumers.
pub fn pause_after(consumers: usize) -> Duration {
    let excess = consumers.saturating_sub(ALWAYS_READ_MAX);
    PER_CONSUMER_INTERVAL * u32::try_from(excess).unwrap_or(u32::MAX)
}

/// Returns the totals and the warnings.
pub(crate) fn check<'a>(
    consumers: impl Iterator<Item = &'a Consumer>,
    now: Timestamp,
) -> (FeedsSummary, Vec<Finding>) {
    let mut summary = FeedsSummary::default();
    let mut findings = Vec::<Finding>::new();
    for consumer in consumers {
        let status = ConsumerStatus::new(consumer, now);
        summary.consumers += 1;
        summary.failing += u64::from(status.error.is_some());
        if is_prompt(consumer) {
            summary.pending_changes += status.pending_changes;
            summary.seconds_behind = summary.seconds_behind.max(status.seconds_behind);
        }
        let subject = Subject::Consumer {
            kind: consumer.id.kind,
            description: status.subject(),
        };
        let found = [
            delay(consumer, &status, &subject),
            loss(consumer, &status, &subject),
        ];
        for finding in found.into_iter().flatten() {
            if findings
                .iter()
                .filter(|one| one.kind == finding.kind)
                .count()
                < FINDINGS_MAX
            {
                findings.push(finding);
            }
        }
    }
    (summary, findings)
}

/// Whether a consumer handles entries at once. Logs wait for their roll time.
fn is_prompt(consumer: &Consumer) -> bool {
    matches!(
        consumer.id.kind,
        ConsumerKind::Notification | ConsumerKind::Replication
    )
}

fn delay(consumer: &Consumer, status: &ConsumerStatus, subject: &Subject) -> Option<Finding> {
    if let Some(error) = &status.error {
        let cause = format!(
            "{subject} fails and is retried: {}",
            printable::foreign(error)
        );
        return Some(FindingKind::ConsumerFailing.about(subject.clone(), cause));
    }
    (is_prompt(consumer) && status.seconds_behind > LAG_SECONDS_MAX).then(|| {
        let cause = format!("{subject} is more than {} behind", Seconds(LAG_SECONDS_MAX));
        let finding = FindingKind::ConsumerLagging.about(subject.clone(), cause);
        finding.cure("check that the receiver keeps up, and that Cairn serves requests")
    })
}

fn loss(consumer: &Consumer, status: &ConsumerStatus, subject: &Subject) -> Option<Finding> {
    let bucket = &status.bucket;
    let about =
        |kind: FindingKind, text: String| kind.about(subject.clone(), format!("{subject} {text}"));
    if consumer.id.kind == ConsumerKind::Import {
        let held = cairn_import::Progress::of(consumer).held()?;
        let finding = about(
            FindingKind::ImportHeld,
            format!("is held: {}", held.explain(bucket)),
        );
        return Some(finding.repeat_cure_with(
            "unless the versions were deleted on purpose, keep the copies",
            format!("cairn admin import refuse-removal {bucket}"),
        ));
    }
    // Replication makes up for missed changes by itself.
    if consumer.id.kind == ConsumerKind::Replication {
        let refused = cairn_replication::failed_versions(consumer);
        return (refused > 0).then(|| {
            let text = format!("has failed for {}", counted(refused, "version"));
            about(FindingKind::ReplicationRefused, text).cure_with(
                format!("see `cairn admin replication status {bucket}`, remove the cause, and send them again"),
                format!("cairn admin replication resync {bucket}"),
            )
        });
    }
    (status.missed > 0).then(|| {
        let changes = counted(status.missed, "change");
        let text = format!("has missed {changes} that the feed no longer has");
        about(FindingKind::ConsumerMissed, text).cure_with(
            "inform the receiver, then clear this warning",
            format!("cairn admin events acknowledge {bucket}"),
        )
    })
}

/// Returns all consumers with their groups, by bucket name. There are none before their format is active.
///
/// # Errors
/// When a group is unreachable.
pub fn all(buckets: &Buckets) -> BoxFuture<'_, Result<Vec<(GroupId, Consumer)>, QueryError>> {
    Box::pin(async move { refresh(buckets, &mut Vec::new()).await })
}

/// Like [`all`], for periodic callers. `pages` keeps the consumers of each group between calls, so that groups
/// without changes are not read again. The `tail` of a consumer without work may be outdated.
///
/// # Errors
/// When a group is unreachable.
pub fn refresh<'a>(
    buckets: &'a Buckets,
    pages: &'a mut Vec<ConsumerPage>,
) -> BoxFuture<'a, Result<Vec<(GroupId, Consumer)>, QueryError>> {
    Box::pin(async move {
        let Some(cluster) = buckets.cluster().await? else {
            return Ok(Vec::new());
        };
        let feeds = buckets.feeds();
        let groups = (1..=cluster.data_group_count).map(GroupId::new);
        pages.resize_with(cluster.data_group_count.into(), ConsumerPage::default);
        let mut reads = Vec::new();
        for (group, page) in groups.clone().zip(pages.iter_mut()) {
            reads.push(feeds.refresh(group, page));
        }
        try_join_all(reads).await?;
        let mut consumers = Vec::new();
        for (group, page) in groups.zip(pages) {
            consumers.extend(page.consumers.iter().map(|one| (group, one.clone())));
        }
        consumers.sort_by(|(_, a), (_, b)| a.bucket_name.cmp(&b.bucket_name));
        Ok(consumers)
    })
}

#[cfg(test)]
mod tests {
    use cairn_types::id::BucketId;
    use cairn_types::name::BucketName;
    use cairn_types::namespace::feed::{ConsumerId, Position, Progress};

    use super::*;

    #[test]
    fn consumers_that_no_gateway_runs_are_reported_unless_their_state_is_harmless() {
        let at = |sequence| Position { sequence, bytes: 0 };
        for (kind, expected) in [
            (
                ConsumerKind::Notification,
                &["consumer-lagging", "consumer-missed-changes"][..],
            ),
            (ConsumerKind::Replication, &["consumer-lagging"]),
            (ConsumerKind::Journal, &["consumer-missed-changes"]),
        ] {
            let consumer = Consumer {
                id: ConsumerId {
                    bucket: BucketId::new(1),
                    kind,
                    name: "a\x1b[2J".to_owned(),
                },
                bucket_name: BucketName::parse("photos").unwrap(),
                revision: 1,
                progress: Progress::default(),
                head: at(10),
                tail: at(3),
                oldest_pending: Some(Timestamp::from_millis(0)),
                is_draining: false,
            };
            let now = Timestamp::from_millis(3_600_000);
            let status = ConsumerStatus::new(&consumer, now);
            assert_eq!((status.missed, status.pending_changes), (3, 7));
            let (_, findings) = check(std::iter::once(&consumer), now);
            assert!(
                findings
                    .iter()
                    .map(|one| one.kind.to_string())
                    .eq(expected.iter().copied()),
                "{findings:?}"
            );
            assert!(
                findings
                    .iter()
                    .all(|one| one.warning && !one.message.contains('\x1b'))
            );
        }
    }
}
