//! Step that ends rights. It comes first, and its failures show on the resources that they concern.

use cairn_provisioning::managed::Change;

use super::Pass;
use crate::plan::Plan;
use crate::resource::status::{Problem, Reason};
use crate::store::StoreError;

impl Pass<'_> {
    pub(super) async fn revoke(&mut self, plan: &Plan<'_>) {
        for change in plan.revocations() {
            let Err(error) = self.reduce_or_delete(&change).await else {
                continue;
            };
            self.fail(match error {
                StoreError::Unavailable(reason) => format!("revoke: {reason}"),
                StoreError::Refused(problem) => format!("revoke: {}", problem.message),
            });
            let principal = match change {
                Change::Principal(principal) => principal.name,
                Change::AbsentPrincipal(name) => name,
                Change::Bucket(bucket) => {
                    self.progress.unrevoked_buckets.insert(bucket.name);
                    continue;
                }
                Change::Owner(_) => continue,
            };
            let grants = plan
                .principal(&principal)
                .into_iter()
                .flat_map(|held| &held.grants);
            let buckets = grants.map(|grant| grant.bucket.clone());
            self.progress.unrevoked_buckets.extend(buckets);
            self.progress
                .revocations
                .insert(principal, Problem::revocation_pending());
        }
    }

    /// Sends a revocation. If Cairn refuses to reduce the rights of a user or a role, deletes it.
    async fn reduce_or_delete(&mut self, change: &Change) -> Result<(), StoreError> {
        let manager = &self.names.manager;
        let result = self.store.apply(manager, change.clone()).await;
        let (Change::Principal(principal), Err(StoreError::Refused(refusal))) = (change, &result)
        else {
            return result.map(drop);
        };
        let name = &principal.name;
        self.store
            .apply(manager, Change::AbsentPrincipal(name.clone()))
            .await?;
        tracing::warn!(
            name,
            error = refusal.message,
            "deleted an access whose rights could not be reduced"
        );
        let message = format!(
            "the keys or the role were deleted, because Cairn refused to reduce their rights: {}",
            refusal.message
        );
        let problem = Problem::new(Reason::AccessEnded, message);
        self.progress.revocations.insert(name.clone(), problem);
        Ok(())
    }
}
