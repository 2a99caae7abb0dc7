//! Metrics that a gateway exports for the whole cluster: the usage of buckets and owners, and the backlog of feeds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_access_admin::quotas;
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::ConsumerStatus;
use cairn_cluster_client::{
    AllGroups, Buckets, QueryError, Quotas, RepeatedQueries, TopologyCache,
};
use cairn_identity::{Topic, owner_name};
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, Outcome, WatchedGroups};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Tasks};
use cairn_status::inspect::feeds;
use cairn_types::account::CanonicalId;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::feed::ConsumerPage;
use cairn_types::settings::Quota;

use crate::commands::replication;

/// Maximum number of buckets that get metrics. If there are more, the first ones in name order are used.
const BUCKETS_MAX: u32 = 1_000;

/// Maximum number of owners that get metrics. If there are more, the first ones by id are used.
const OWNERS_MAX: usize = 1_000;

/// Maximum number of series of one gauge, whose labels are chosen by users. The largest values are kept.
const SERIES_MAX: usize = 1_000;

/// Pause between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// Pause after each bucket, which limits the load on the metadata to 20 queries a second.
const BUCKET_INTERVAL: Duration = Duration::from_millis(50);

const BUCKET_GAUGES: [&str; 3] = [
    "cairn_bucket_objects",
    "cairn_bucket_bytes",
    "cairn_bucket_stored_bytes",
];

const OWNER_GAUGES: [&str; 4] = [
    "cairn_owner_stored_bytes",
    "cairn_owner_objects",
    "cairn_owner_quota_bytes",
    "cairn_owner_quota_objects",
];

type Labels = [(&'static str, String); 2];

/// Values by the name of their gauge and by their labels.
#[derive(Default)]
struct Gauges(BTreeMap<&'static str, BTreeMap<Labels, u64>>);

/// Starts the tasks that keep the metrics up to date.
pub fn start(buckets: Buckets, topology: TopologyCache, metrics: Metrics, tasks: &Tasks) {
    tasks.spawn_essential(
        "bucket metrics",
        follow_usage(buckets.clone(), topology.clone(), metrics.clone()),
    );
    tasks.spawn_essential("feed metrics", follow_feeds(buckets, topology, metrics));
}

/// Keeps the metrics of buckets and owners up to date, until the future is dropped. A bucket whose data group is
/// unavailable keeps its last values.
async fn follow_usage(buckets: Buckets, topology: TopologyCache, metrics: Metrics) {
    let exported = BTreeSet::new();
    let owners = BTreeMap::new();
    let root = CanonicalId::of_root(topology.current().topology().cluster);
    let groups = AllGroups::new(buckets.meta(), topology);
    let job = Job::new(
        "measure buckets",
        Interval::ScaledBeat(PASS_INTERVAL),
        groups,
        DiskNeed::None,
    )
    .at_once();
    let state = (buckets, metrics, root, exported, owners);
    job.repeat(state, |(buckets, metrics, root, exported, owners), _| {
        Box::pin(async move {
            let of_buckets = update_buckets(buckets, metrics, exported).await;
            let of_owners = update_owners(buckets, metrics, root, owners).await;
            of_buckets.and(of_owners)
        })
    })
    .await;
}

async fn update_buckets(
    buckets: &Buckets,
    metrics: &Metrics,
    exported: &mut BTreeSet<BucketName>,
) -> JobResult {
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
        for gauge in BUCKET_GAUGES {
            metrics.remove_gauge(gauge, &[("bucket", gone.as_str())]);
        }
    }
    *exported = names;
    let mut result = Ok(Outcome::Done);
    for entry in &page.entries {
        let bucket = entry.name.as_str();
        match buckets.counters(entry).await {
            Ok(counters) => {
                let stored_bytes = counters.version_bytes.saturating_add(counters.part_bytes);
                let values = [counters.objects, counters.bytes, stored_bytes];
                for (gauge, value) in BUCKET_GAUGES.into_iter().zip(values) {
                    metrics
                        .gauge(gauge, &[("bucket", bucket)])
                        .set(gauge_value(value));
                }
            }
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
            Err(error) => result = Err(Failure::of(format!("bucket {bucket}"), error)),
        }
        tokio::time::sleep(BUCKET_INTERVAL).await;
    }
    result
}

/// Renews the metrics of owners with a quota. `exported` has the owners of the previous pass. An owner with a group that is
/// unavailable keeps its last values.
async fn update_owners(
    buckets: &Buckets,
    metrics: &Metrics,
    root: &CanonicalId,
    exported: &mut BTreeMap<CanonicalId, Quota>,
) -> JobResult {
    let all = quotas::all(buckets).await?.into_iter();
    let limited = all.filter(|(_, quota)| quota.limits_usage());
    let previous = std::mem::replace(exported, limited.take(OWNERS_MAX).collect());
    for gone in previous.keys().filter(|id| !exported.contains_key(id)) {
        set_owner(metrics, owner_name(gone, root), [None; 4]);
    }
    let quotas = Quotas::new(buckets.clone());
    let mut result = Ok(Outcome::Done);
    for (owner, quota) in exported {
        match quotas.charged_usage(owner).await {
            Ok(usage) => set_owner(
                metrics,
                owner_name(owner, root),
                [
                    Some(usage.bytes),
                    Some(usage.objects),
                    quota.bytes,
                    quota.objects,
                ],
            ),
            Err(error) => result = Err(Failure::of(format!("owner {owner}"), error)),
        }
        tokio::time::sleep(BUCKET_INTERVAL).await;
    }
    result
}

fn set_owner(metrics: &Metrics, owner: &str, values: [Option<u64>; 4]) {
    let labels = [("owner", owner)];
    for (gauge, value) in OWNER_GAUGES.into_iter().zip(values) {
        if let Some(value) = value {
            metrics.gauge(gauge, &labels).set(gauge_value(value));
        } else {
            metrics.remove_gauge(gauge, &labels);
        }
    }
}

/// Keeps the backlog per target and per rule of replication up to date. The gauges keep their last values while a
/// data group is unavailable.
async fn follow_feeds(buckets: Buckets, topology: TopologyCache, metrics: Metrics) {
    let exported = Gauges::default();
    let pages = Vec::new();
    let queries = RepeatedQueries::new(buckets.meta());
    let groups = AllGroups::new(buckets.meta(), topology);
    let job = Job::new(
        "measure feeds",
        Interval::ScaledBeat(PASS_INTERVAL),
        groups,
        DiskNeed::None,
    )
    .at_once();
    let state = (metrics, queries, pages, exported);
    job.repeat(state, |(metrics, queries, pages, exported), run| {
        Box::pin(async move {
            let buckets = Buckets::new(queries.next_round());
            let (gauges, consumers) = measure_feeds(&buckets, pages).await?;
            exported.replace(gauges, metrics);
            if consumers > 0 {
                // The lag of a consumer grows without any change.
                run.groups().mark_changed();
            }
            run.wait_at_least(feeds::pause_after(consumers));
            Ok(Outcome::Done)
        })
    })
    .await;
}

/// Returns the gauges and the number of consumers.
async fn measure_feeds(
    buckets: &Buckets,
    pages: &mut Vec<ConsumerPage>,
) -> Result<(Gauges, usize), ChangeError> {
    let mut gauges = Gauges::default();
    let consumers = feeds::refresh(buckets, pages).await?;
    let now = buckets.meta().clock().now();
    for (_, consumer) in &consumers {
        let status = ConsumerStatus::new(consumer, now);
        // Topics belong to users, so an operator's alerts must be able to leave them out.
        let is_topic = Topic::parse_arn(&status.name).is_some();
        let target = if is_topic {
            "sns".to_owned()
        } else {
            status.name
        };
        let labels = [("kind", status.kind.to_string()), ("target", target)];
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
    Ok((gauges, consumers.len()))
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
