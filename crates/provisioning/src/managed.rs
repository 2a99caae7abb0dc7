//! Owners, buckets, users and roles that a program holds, such as the controller of Kubernetes.
//!
//! Unlike a file, such a *manager* removes what it no longer declares, and has no secrets of its own. So all that it
//! creates bears its name, it can list exactly that, and it can change nothing else. Cairn generates the secrets.

mod inventory;
mod model;
mod owner;
mod ownership;
mod principal;
mod restrictions;
mod trust;

use cairn_access_admin::AccessAdmin;
use cairn_admin_api::ChangeError;
use futures::future::BoxFuture;

pub(crate) use inventory::inventory;
pub use model::{
    Applied, BucketGrant, Change, ChangeRequest, HeldBucket, HeldKey, HeldPrincipal, Inventory,
    InventoryRequest, Login, Outcome, Owner, PrincipalSpec, SecretText, TokenTrust,
};
use ownership::Manager;

/// Applies one change of a manager. Writes nothing if the cluster already matches it.
pub(crate) fn change<'a>(
    admin: &'a AccessAdmin,
    request: &'a ChangeRequest,
) -> BoxFuture<'a, Result<Outcome, ChangeError>> {
    Box::pin(async move {
        let manager = Manager::parse(&request.manager)?;
        let (name, outcome) = match &request.change {
            Change::Owner(spec) => (&spec.id, owner::apply(admin, manager, spec).await?),
            Change::Bucket(spec) => (&spec.name, owner::apply_bucket(admin, manager, spec).await?),
            Change::Principal(spec) => (&spec.name, principal::apply(admin, manager, spec).await?),
            Change::AbsentPrincipal(name) => (name, principal::remove(admin, manager, name).await?),
        };
        if matches!(outcome, Outcome::Applied(Applied { changed: true, .. })) {
            tracing::info!(
                manager = request.manager,
                name,
                "applied a change of a manager"
            );
        }
        Ok(outcome)
    })
}

#[cfg(test)]
mod tests;
