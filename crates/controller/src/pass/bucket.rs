//! Steps for one `Bucket`: the owner of its namespace, and then the bucket.

use cairn_provisioning::managed::{Change, Inventory};

use super::Pass;
use crate::plan::Plan;
use crate::resource::Resource;
use crate::resource::bucket::Bucket;
use crate::resource::status::Problem;
use crate::store::StoreError;

impl Pass<'_> {
    /// Applies the limits of each served namespace that has an owner, even if none of its resources is valid.
    pub(super) async fn limit_namespaces(&mut self, plan: &Plan<'_>, inventory: &Inventory) {
        for owner in &inventory.owners {
            if let Some(namespace) = self.names.namespace(&owner.id)
                && self.options.rule(namespace).is_some()
                && let Err(problem) = self.apply_owner(plan, namespace).await
            {
                self.fail(format!(
                    "limit the namespace {namespace}: {}",
                    problem.message
                ));
            }
        }
    }

    pub(super) async fn apply_bucket(
        &mut self,
        plan: &mut Plan<'_>,
        inventory: &Inventory,
        resource: &Resource<Bucket>,
    ) -> Result<(), Problem> {
        let spec = plan.bucket(resource)?;
        self.apply_owner(plan, &resource.metadata.namespace).await?;
        let held = inventory.buckets.iter().find(|held| held.name == spec.name);
        let change = Change::Bucket(Box::new(spec));
        let result = self.store.ensure(&self.names.manager, change, held).await;
        if !matches!(result, Err(StoreError::Refused(_))) {
            plan.record_bucket(resource, result.is_ok());
        }
        self.settle(result)?;
        // An owner who has withdrawn a share must not see `Ready` before the access has ended.
        if self
            .progress
            .unrevoked_buckets
            .contains(&resource.bucket_name())
        {
            return Err(Problem::store_unavailable());
        }
        plan.check_withheld(resource)
    }

    /// Ends the expiry of the buckets to which `apply_bucket` has applied no resource.
    pub(super) async fn pause_expiries(&mut self, plan: &Plan<'_>) {
        for change in plan.expiry_pauses() {
            let reason = match self.store.apply(&self.names.manager, change).await {
                Ok(_) => continue,
                Err(StoreError::Unavailable(reason)) => reason,
                Err(StoreError::Refused(problem)) => problem.message,
            };
            self.fail(format!("pause an expiry: {reason}"));
        }
    }

    /// Creates the owner of a namespace, which bears its limits and its suspension, or updates its limits.
    pub(super) async fn apply_owner(
        &mut self,
        plan: &Plan<'_>,
        namespace: &str,
    ) -> Result<(), Problem> {
        if let Some(result) = self.progress.owners.get(namespace) {
            return result.clone();
        }
        let owner = plan.owner(namespace);
        if owner.read_quota == Some(owner.quota) {
            return Ok(());
        }
        let result = self
            .store
            .apply(&self.names.manager, Change::Owner(owner))
            .await;
        let result = self.settle(result).map(drop);
        self.progress
            .owners
            .insert(namespace.to_owned(), result.clone());
        result
    }
}
