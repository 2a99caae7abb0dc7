//! Quotas of accounts and standalone users. The quotas of buckets are in `buckets`.

use std::collections::BTreeMap;

use cairn_admin_api::ChangeError;
use cairn_cluster_client::{Buckets, QueryError, Quotas};
use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::settings::Quota;
use futures::future::BoxFuture;

use crate::AccessAdmin;

impl AccessAdmin {
    /// Removes the quotas of all accounts and users, for the reset of a test server.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. The call can be repeated safely.
    pub fn clear_quotas(&self) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            for owner in all(self.buckets.client()).await?.keys() {
                self.change_quota(owner, |_| Quota::default()).await?;
            }
            Ok(())
        })
    }

    /// Replaces the quota of an owner by what `edit` makes of it. Returns the new quota, and whether it differs.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub async fn change_quota(
        &self,
        owner: &CanonicalId,
        edit: impl Fn(Quota) -> Quota,
    ) -> Result<(Quota, bool), ChangeError> {
        let (quota, is_changed) = self.quotas().edit(owner, edit).await?;
        if is_changed {
            let Quota {
                bytes,
                objects,
                requests_per_second,
                bytes_per_second,
            } = quota;
            tracing::info!(
                %owner,
                bytes,
                objects,
                requests_per_second,
                bytes_per_second,
                "changed a quota"
            );
        }
        Ok((quota, is_changed))
    }

    /// Returns the client of the owners' quotas and usage.
    pub fn quotas(&self) -> Quotas {
        Quotas::new(self.buckets.client().clone())
    }
}

/// Returns the quotas of all owners.
///
/// # Errors
/// When the root group is unreachable.
pub fn all(buckets: &Buckets) -> BoxFuture<'_, Result<BTreeMap<CanonicalId, Quota>, QueryError>> {
    Box::pin(async move {
        let all = Quotas::new(buckets.clone())
            .fetch_all(Epoch::new(0))
            .await?;
        Ok(all.ok_or_else(QueryError::unexpected_view)?.quotas)
    })
}
