//! Metrics for the usage and the limits of owners with a quota.

use std::collections::BTreeMap;

use cairn_client::{Buckets, QueryError, Quotas};
use cairn_runtime::Metrics;
use cairn_runtime::metrics::gauge_value;
use cairn_types::account::CanonicalId;
use cairn_types::settings::Quota;

use super::BUCKET_INTERVAL;
use crate::commands::quotas::all;

/// Maximum number of owners that get metrics. If there are more, the first ones by id are used.
const OWNERS_MAX: usize = 1_000;

const GAUGES: [&str; 4] = [
    "cairn_owner_stored_bytes",
    "cairn_owner_objects",
    "cairn_owner_quota_bytes",
    "cairn_owner_quota_objects",
];

/// Renews the metrics once. `exported` has the owners of the previous pass. An owner with a group that is
/// unavailable keeps its last values.
pub(crate) async fn update(
    buckets: &Buckets,
    metrics: &Metrics,
    exported: &mut BTreeMap<CanonicalId, Quota>,
) -> Result<(), QueryError> {
    let all = all(buckets).await?.into_iter();
    let limited = all.filter(|(_, quota)| quota.limits_usage());
    let previous = std::mem::replace(exported, limited.take(OWNERS_MAX).collect());
    for gone in previous.keys().filter(|id| !exported.contains_key(id)) {
        set(metrics, gone, [None; 4]);
    }
    let quotas = Quotas::new(buckets.clone());
    for (owner, quota) in exported {
        match quotas.charged_usage(owner).await {
            Ok(usage) => set(
                metrics,
                owner,
                [
                    Some(usage.bytes),
                    Some(usage.objects),
                    quota.bytes,
                    quota.objects,
                ],
            ),
            Err(error) => tracing::debug!(%error, %owner, "failed to read the usage of an owner"),
        }
        tokio::time::sleep(BUCKET_INTERVAL).await;
    }
    Ok(())
}

fn set(metrics: &Metrics, owner: &CanonicalId, values: [Option<u64>; 4]) {
    let labels = [("owner", owner.as_str())];
    for (gauge, value) in GAUGES.into_iter().zip(values) {
        if let Some(value) = value {
            metrics.gauge(gauge, &labels).set(gauge_value(value));
        } else {
            metrics.remove_gauge(gauge, &labels);
        }
    }
}
