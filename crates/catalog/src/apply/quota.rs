//! Enforces the quotas of buckets.

use cairn_types::id::BucketId;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::quota::Usage;
use cairn_types::settings::Quota;

use super::context::CommandContext;
use crate::error::Error;
use crate::store::StoreError;

/// Quota of a bucket, together with the bucket's counters from before a mutation.
///
/// The mutation is executed first, and its net effect on the counters is checked afterwards. Bytes that the
/// mutation frees, for example by replacing an object, are thus taken into account. If the check fails, all
/// writes of the mutation are discarded, as for any other refusal.
#[must_use = "call `finish` after the mutation"]
pub(super) struct QuotaCheck {
    bucket: BucketId,
    quota: Quota,
    /// Usage before the mutation; `None` if the quota has no limits.
    before: Option<Usage>,
}

impl QuotaCheck {
    /// Records the bucket's counters before a mutation. Reads nothing if the quota has no limits.
    pub(super) fn begin(
        context: &CommandContext<'_>,
        bucket: BucketId,
        quota: Quota,
    ) -> Result<Self, StoreError> {
        let range = quota.limits_usage().then(|| context.range(bucket));
        Ok(Self {
            bucket,
            quota,
            before: range.transpose()?.map(|range| range.counters.into()),
        })
    }

    /// Refuses the mutation if it has raised a count, and that count now exceeds its limit.
    pub(super) fn finish(self, context: &CommandContext<'_>) -> Result<(), Error> {
        let Some(before) = self.before else {
            return Ok(());
        };
        let growth = Usage::from(context.range(self.bucket)?.counters).minus(before);
        if !before.can_grow(growth, Usage::limit_of(self.quota)) {
            return Err(Refusal::QuotaExceeded.into());
        }
        Ok(())
    }
}
