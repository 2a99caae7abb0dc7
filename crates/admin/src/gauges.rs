//! Metrics that a gateway exports for the whole cluster: the usage of buckets and owners, and the backlog of feeds.

mod feeds;
mod quotas;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_client::{Buckets, QueryError};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks};
use cairn_types::name::BucketName;

/// Maximum number of buckets that get metrics. If there are more, the first ones in name order are used.
const BUCKETS_MAX: u32 = 1_000;

/// Pause between two passes over the buckets.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after each bucket, which limits the load on the metadata to 20 queries a second.
pub(crate) const BUCKET_INTERVAL: Duration = Duration::from_millis(50);

const GAUGES: [&str; 3] = [
    "cairn_bucket_objects",
    "cairn_bucket_bytes",
    "cairn_bucket_stored_bytes",
];

/// Starts the tasks that keep the metrics up to date.
pub fn start(buckets: Buckets, metrics: Metrics, tasks: &Tasks) {
    tasks.spawn_essential("bucket metrics", run(buckets.clone(), metrics.clone()));
    feeds::start(buckets, metrics, tasks);
}

/// Keeps the metrics of buckets and owners up to date, until the future is dropped. A bucket whose data group is
/// unavailable keeps its last values.
async fn run(buckets: Buckets, metrics: Metrics) {
    let mut exported = BTreeSet::new();
    let mut owners = BTreeMap::new();
    loop {
        if let Err(error) = update(&buckets, &metrics, &mut exported).await {
            tracing::debug!(%error, "failed to list the buckets for their metrics");
        }
        if let Err(error) = quotas::update(&buckets, &metrics, &mut owners).await {
            tracing::debug!(%error, "failed to list the quotas for their metrics");
        }
        tokio::time::sleep(PASS_INTERVAL).await;
    }
}

async fn update(
    buckets: &Buckets,
    metrics: &Metrics,
    exported: &mut BTreeSet<BucketName>,
) -> Result<(), QueryError> {
    let page = buckets.list("", "", BUCKETS_MAX).await?.value;
    metrics
        .gauge("cairn_bucket_metrics_truncated", &[])
        .set(page.truncated.into());
    let names = page
        .entries
        .iter()
        .map(|entry| entry.name.clone())
        .collect();
    for gone in exported.difference(&names) {
        for gauge in GAUGES {
            metrics.remove_gauge(gauge, &[("bucket", gone.as_str())]);
        }
    }
    *exported = names;
    for entry in &page.entries {
        let bucket = entry.name.as_str();
        match buckets.counters(entry).await {
            Ok(counters) => {
                let stored_bytes = counters.version_bytes.saturating_add(counters.part_bytes);
                let values = [counters.objects, counters.bytes, stored_bytes];
                for (gauge, value) in GAUGES.into_iter().zip(values) {
                    metrics
                        .gauge(gauge, &[("bucket", bucket)])
                        .set(gauge_value(value));
                }
            }
            Err(error) => {
                tracing::debug!(%error, bucket, "failed to read the counters of a bucket");
            }
        }
        tokio::time::sleep(BUCKET_INTERVAL).await;
    }
    Ok(())
}
