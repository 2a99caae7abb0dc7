//! Consumers in the status of the cluster.
//!
//! All findings are warnings: a receiver that is away, which any user can configure, must not stop scripts that wait
//! for a healthy cluster.

use std::fmt;

use cairn_types::namespace::feed::{Consumer, ConsumerKind};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::{ConsumerStatus, printable};
use crate::status::{Finding, FindingKind, Seconds, counted};

/// Lag from which a consumer without an error is reported. AWS promises this time for replication.
const LAG_SECONDS_MAX: u64 = 15 * 60;

/// Maximum number of findings of one kind.
const FINDINGS_MAX: usize = 100;

/// Totals of all consumers, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedsSummary {
    /// Number of consumers.
    pub consumers: u64,
    /// Number of those with an error.
    pub failing: u64,
    /// Sum of the backlogs of notifications and replication.
    pub pending_changes: u64,
    /// Age of the oldest change in these backlogs.
    pub seconds_behind: u64,
}

impl fmt::Display for FeedsSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}, {} failing, ",
            counted(self.consumers, "consumer"),
            self.failing
        )?;
        match self.pending_changes {
            0 => f.write_str("no backlog"),
            count => write!(
                f,
                "{} pending for up to {}",
                counted(count, "change"),
                Seconds(self.seconds_behind)
            ),
        }
    }
}

/// Returns the totals and the warnings.
pub(crate) fn check<'a>(
    consumers: impl Iterator<Item = &'a Consumer>,
    now: Timestamp,
) -> (FeedsSummary, Vec<Finding>) {
    let (mut summary, mut findings) = (FeedsSummary::default(), Vec::<Finding>::new());
    for consumer in consumers {
        let status = ConsumerStatus::new(consumer, now);
        summary.consumers += 1;
        summary.failing += u64::from(status.error.is_some());
        if is_prompt(consumer) {
            summary.pending_changes += status.pending_changes;
            summary.seconds_behind = summary.seconds_behind.max(status.seconds_behind);
        }
        for (kind, text) in [delay(consumer, &status), loss(consumer, &status)]
            .into_iter()
            .flatten()
        {
            if findings
                .iter()
                .filter(|one| one.kind == kind.name())
                .count()
                < FINDINGS_MAX
            {
                let subject = status.subject();
                findings.push(kind.about(&subject, format!("{subject} {text}")));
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

fn delay(consumer: &Consumer, status: &ConsumerStatus) -> Option<(FindingKind, String)> {
    if let Some(error) = &status.error {
        let text = format!("fails and is retried: {}", printable(error));
        return Some((FindingKind::ConsumerFailing, text));
    }
    (is_prompt(consumer) && status.seconds_behind > LAG_SECONDS_MAX).then(|| {
        let limit = Seconds(LAG_SECONDS_MAX);
        let text = format!(
            "is more than {limit} behind: check that a gateway runs, and that the receiver keeps up"
        );
        (FindingKind::ConsumerLagging, text)
    })
}

fn loss(consumer: &Consumer, status: &ConsumerStatus) -> Option<(FindingKind, String)> {
    let bucket = &status.bucket;
    // Replication makes up for missed changes by itself.
    if consumer.id.kind == ConsumerKind::Replication {
        let refused = cairn_replication::failed_versions(consumer);
        let text = format!(
            "has failed for {}: see `cairn admin replication status {bucket}`, remove the cause, and resync",
            counted(refused, "version")
        );
        return (refused > 0).then_some((FindingKind::ReplicationRefused, text));
    }
    let text = format!(
        "has missed {} that the feed no longer has: inform the receiver, then run `cairn admin events acknowledge {bucket}`",
        counted(status.missed, "change")
    );
    (status.missed > 0).then_some((FindingKind::ConsumerMissed, text))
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
                findings.iter().map(|one| &one.kind).eq(expected),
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
