//! Gauges of the backlog per target and per rule of replication. Every gateway exports those of the whole cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_client::Buckets;
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks};

use super::BUCKET_INTERVAL;
use crate::commands::replication;
use crate::inspect::feeds::{ConsumerStatus, all};
use crate::model::error::ChangeError;

/// Pause between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of series of one gauge, whose labels are chosen by users. The largest values are kept.
const SERIES_MAX: usize = 1_000;

type Labels = [(&'static str, String); 2];

/// Values by the name of their gauge and by their labels.
#[derive(Default)]
struct Gauges(BTreeMap<&'static str, BTreeMap<Labels, u64>>);

/// Keeps the gauges up to date. They keep their last values while a data group is unavailable.
pub(super) fn start(buckets: Buckets, metrics: Metrics, tasks: &Tasks) {
    tasks.spawn_essential("feed metrics", async move {
        let mut exported = Gauges::default();
        loop {
            match measure(&buckets).await {
                Ok(gauges) => exported.replace(gauges, &metrics),
                Err(error) => {
                    tracing::debug!(%error, "failed to read the consumers for their metrics");
                }
            }
            tokio::time::sleep(PASS_INTERVAL).await;
        }
    });
}

async fn measure(buckets: &Buckets) -> Result<Gauges, ChangeError> {
    let mut gauges = Gauges::default();
    let consumers = all(buckets).await?;
    let now = buckets.meta().clock().now();
    for (_, consumer) in &consumers {
        let status = ConsumerStatus::new(consumer, now);
        // Topics belong to users, so an operator's alerts must be able to leave them out.
        let is_topic = status.name.starts_with("arn:aws:sns:");
        let target = if is_topic {
            "sns".to_owned()
        } else {
            status.name
        };
        let labels = [("kind", status.kind), ("target", target)];
        *gauges.at("cairn_feed_pending_changes", &labels) += status.pending_changes;
        *gauges.at("cairn_feed_missed_changes", &labels) += status.missed;
        *gauges.at("cairn_feed_failing_consumers", &labels) += u64::from(status.error.is_some());
        let lag = gauges.at("cairn_feed_lag_seconds", &labels);
        *lag = status.seconds_behind.max(*lag);
    }
    for name in replication::sources(&consumers)
        .into_iter()
        .take(SERIES_MAX)
    {
        for one in replication::destinations(buckets, name).await? {
            let bucket = ("bucket", one.bucket);
            let labels = [bucket.clone(), ("destination", one.status.destination)];
            *gauges.at("cairn_replication_failed_versions", &labels) = one.status.failed_versions;
            for rule in one.status.rules {
                let labels = [bucket.clone(), ("rule", rule.id)];
                *gauges.at("cairn_replication_pending_changes", &labels) = rule.pending_changes;
                *gauges.at("cairn_replication_pending_bytes", &labels) = rule.pending_bytes;
                *gauges.at("cairn_replication_lag_seconds", &labels) = rule.seconds_behind;
            }
        }
        tokio::time::sleep(BUCKET_INTERVAL).await;
    }
    Ok(gauges)
}

impl Gauges {
    fn at(&mut self, name: &'static str, labels: &Labels) -> &mut u64 {
        self.0
            .entry(name)
            .or_default()
            .entry(labels.clone())
            .or_default()
    }

    /// Exports `new`, and removes the series that it lacks.
    fn replace(&mut self, new: Self, metrics: &Metrics) {
        let mut stale = std::mem::take(&mut self.0);
        for (name, series) in new.0 {
            let mut series = Vec::from_iter(series);
            series.sort_by_key(|(_, value)| std::cmp::Reverse(*value));
            for (labels, value) in series.into_iter().take(SERIES_MAX) {
                metrics
                    .gauge(name, &borrowed(&labels))
                    .set(gauge_value(value));
                stale.entry(name).or_default().remove(&labels);
                *self.at(name, &labels) = value;
            }
        }
        for (name, series) in stale {
            for labels in series.keys() {
                metrics.remove_gauge(name, &borrowed(labels));
            }
        }
    }
}

fn borrowed(labels: &Labels) -> [(&'static str, &str); 2] {
    labels
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()))
}
