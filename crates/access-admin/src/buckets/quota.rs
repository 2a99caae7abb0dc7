//! Limits of a quota, and the change of a bucket's quota. The quotas of owners are in `quotas`.

use std::num::{NonZeroU32, NonZeroU64};

use cairn_admin_api::ChangeError;
use cairn_types::settings::{Quota, SettingChange};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{ATTEMPTS, Bucket, BucketAdmin, bucket_name, keeps_changing, missing, unless_missing};

/// Quota of a bucket or an owner. `None` means that there is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaLimits {
    /// Maximum total size of all versions and of the parts of open uploads.
    pub bytes: Option<u64>,
    /// Maximum number of current objects.
    pub objects: Option<u64>,
    /// Maximum rate of requests through all gateways together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<NonZeroU32>,
    /// Maximum rate of uploads and downloads through all gateways together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<NonZeroU64>,
}

/// Request to change the quota of a bucket. A limit that is `None` keeps its current value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QuotaEdit {
    /// Name of the bucket.
    pub bucket: String,
    /// New limit on the stored bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Limit>,
    /// New limit on the number of objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<Limit>,
    /// New limit on the rate of requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<Limit<NonZeroU32>>,
    /// New limit on the rate of uploads and downloads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Limit<NonZeroU64>>,
}

/// New value for one limit of a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limit<T = u64> {
    /// Largest value that is allowed; `None` removes the limit.
    pub max: Option<T>,
}

/// Changes of a quota. A limit that is `None` keeps its current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LimitsEdit {
    /// New limit on the stored bytes.
    pub bytes: Option<Limit>,
    /// New limit on the number of objects.
    pub objects: Option<Limit>,
    /// New limit on the rate of requests.
    pub requests_per_second: Option<Limit<NonZeroU32>>,
    /// New limit on the rate of uploads and downloads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Limit<NonZeroU64>>,
}

impl LimitsEdit {
    /// Returns `quota` with the limits that this edit contains.
    pub fn apply(self, quota: Quota) -> Quota {
        Quota {
            bytes: self.bytes.map_or(quota.bytes, |limit| limit.max),
            objects: self.objects.map_or(quota.objects, |limit| limit.max),
            requests_per_second: (self.requests_per_second)
                .map_or(quota.requests_per_second, |limit| limit.max),
            bytes_per_second: (self.bytes_per_second)
                .map_or(quota.bytes_per_second, |limit| limit.max),
        }
    }
}

impl BucketAdmin {
    /// Changes the limits that `edit` contains, and returns the bucket. Without limits, changes nothing.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn edit_quota<'a>(
        &'a self,
        edit: &'a QuotaEdit,
    ) -> BoxFuture<'a, Result<Bucket, ChangeError>> {
        Box::pin(async move {
            let name = bucket_name(&edit.bucket)?;
            for _ in 0..ATTEMPTS {
                let current = self.require(&name).await?;
                let before = current.settings.quota;
                let limits = LimitsEdit {
                    bytes: edit.bytes,
                    objects: edit.objects,
                    requests_per_second: edit.requests_per_second,
                    bytes_per_second: edit.bytes_per_second,
                };
                let quota = limits.apply(before);
                if quota != before {
                    if !self.store(&current, &[SettingChange::Quota(quota)]).await? {
                        continue;
                    }
                    let Quota {
                        bytes,
                        objects,
                        requests_per_second,
                        bytes_per_second,
                    } = quota;
                    tracing::info!(
                        bucket = edit.bucket,
                        bytes,
                        objects,
                        requests_per_second,
                        bytes_per_second,
                        "changed a quota"
                    );
                }
                return unless_missing(self.describe(current.bucket).await)?
                    .ok_or_else(|| missing(&name));
            }
            Err(keeps_changing(&name))
        })
    }
}

impl From<Quota> for QuotaLimits {
    fn from(quota: Quota) -> Self {
        Self {
            bytes: quota.bytes,
            objects: quota.objects,
            requests_per_second: quota.requests_per_second,
            bytes_per_second: quota.bytes_per_second,
        }
    }
}

impl From<QuotaLimits> for Quota {
    fn from(limits: QuotaLimits) -> Self {
        Self {
            bytes: limits.bytes,
            objects: limits.objects,
            requests_per_second: limits.requests_per_second,
            bytes_per_second: limits.bytes_per_second,
        }
    }
}
