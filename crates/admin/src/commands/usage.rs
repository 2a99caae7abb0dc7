//! `cairn admin capacity` and `cairn admin bucket usage`: the use of disks and buckets over time, with a forecast.

use cairn_access_admin::buckets::{QuotaLimits, bucket_name};
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::{ClusterStatus, DiskStatus};
use cairn_status::monitor::history::{self, Capacity, MetaCapacity, Sample, classes_of};
use cairn_status::monitor::trend::Trend;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns a [`Capacity`] for each class of disks.
pub const CAPACITY_PATH: &str = "/admin/v1/capacity";

/// Path of the endpoint that takes a [`UsageRequest`] and returns a [`BucketUsage`].
pub const BUCKET_PATH: &str = "/admin/v1/bucket-usage";

/// Request for the usage of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UsageRequest {
    /// Name of the bucket.
    pub bucket: String,
}

/// Exact usage of a bucket, in the format of `cairn admin bucket usage --json`. Sizes do not include parity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketUsage {
    /// Number of current objects.
    pub objects: u64,
    /// Total size of the current objects.
    pub bytes: u64,
    /// Number of noncurrent versions and delete markers.
    pub noncurrent_versions: u64,
    /// Total size of the noncurrent versions.
    pub noncurrent_bytes: u64,
    /// Number of open uploads.
    pub uploads: u64,
    /// Total size of the parts of open uploads.
    pub part_bytes: u64,
    /// Sum of the three sizes, which the quota limits.
    pub stored_bytes: u64,
    /// Quota of the bucket.
    pub quota: QuotaLimits,
    /// Course of `stored_bytes`; `None` if the history cannot be read.
    pub bytes_trend: Option<Trend>,
    /// Course of `objects`; `None` if the history cannot be read.
    pub objects_trend: Option<Trend>,
}

pub(crate) async fn capacity(admin: &Admin) -> Result<Vec<Capacity>, ChangeError> {
    let meta = &admin.manager.meta;
    let (status, samples) = futures::join!(admin.monitor.recent(), history::read(meta));
    let now = meta.clock().now().as_millis();
    let with_own_share = |disk: &DiskStatus| DiskStatus {
        available_bytes: status.free_share(disk),
        ..disk.clone()
    };
    let disks: Vec<_> = status.disks.iter().map(with_own_share).collect();
    let mut classes = classes_of(&disks);
    for class in &mut classes {
        let limit = class.used_bytes.saturating_add(class.available_bytes);
        let present = (!class.is_incomplete).then_some(class.used_bytes);
        class.trend = samples.as_ref().map(|samples| {
            let past = samples
                .iter()
                .map(|sample| (sample.time_ms, sample.disks.get(&class.class).copied()));
            Trend::new(past.chain([(now, present)]), present.and(Some(limit)))
        });
    }
    if let Some(first) = classes.first_mut() {
        first.metadata = meta_capacity(&status, samples.as_deref(), now);
    }
    Ok(classes)
}

fn meta_capacity(
    status: &ClusterStatus,
    samples: Option<&[Sample]>,
    now_ms: u64,
) -> Option<MetaCapacity> {
    let (disk, rows) = status.fullest_meta_disk()?;
    let limit = rows.used_bytes.saturating_add(rows.room_bytes);
    let trend = samples.map(|samples| {
        let past = samples.iter().map(|one| (one.time_ms, one.metadata));
        Trend::new(past.chain([(now_ms, Some(rows.used_bytes))]), Some(limit))
    });
    Some(MetaCapacity {
        disk: match status.server {
            Some(_) => disk.path.clone(),
            None => format!("{}:{}", disk.node, disk.path),
        },
        rows,
        trend,
    })
}

/// Returns the usage of a bucket. The caller must have checked the permission.
///
/// # Errors
/// If the bucket does not exist, or its data group is unavailable.
pub fn bucket(
    admin: &Admin,
    request: UsageRequest,
) -> BoxFuture<'_, Result<BucketUsage, ChangeError>> {
    Box::pin(async move {
        let meta = &admin.manager.meta;
        let found = admin
            .access
            .buckets
            .require(&bucket_name(&request.bucket)?)
            .await?;
        let counting = admin.access.buckets.client().counters(&found.bucket);
        let (counters, samples) = futures::join!(counting, history::read(meta));
        let counters = counters?;
        let quota = found.settings.quota;
        let stored_bytes = counters.version_bytes.saturating_add(counters.part_bytes);
        let id = found.bucket.bucket.get();
        let now = meta.clock().now().as_millis();
        let trend = |select: fn(&(u64, u64)) -> u64, limit| {
            let samples = samples.as_ref()?.iter();
            let past = samples.map(|sample| (sample.time_ms, sample.buckets.get(&id).map(select)));
            let present = (now, Some(select(&(stored_bytes, counters.objects))));
            Some(Trend::new(past.chain([present]), limit))
        };
        Ok(BucketUsage {
            objects: counters.objects,
            bytes: counters.bytes,
            noncurrent_versions: counters.versions.saturating_sub(counters.objects),
            noncurrent_bytes: counters.version_bytes.saturating_sub(counters.bytes),
            uploads: counters.uploads,
            part_bytes: counters.part_bytes,
            stored_bytes,
            quota: quota.into(),
            bytes_trend: trend(|(bytes, _)| *bytes, quota.bytes),
            objects_trend: trend(|(_, objects)| *objects, quota.objects),
        })
    })
}
