//! Changes of a manager's owners and of their buckets.

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::users::{Subject, UserSpec, parse_id};
use cairn_admin_api::ChangeError;
use cairn_identity::managed::manager_of_owner;
use cairn_types::settings::Quota;

use super::model::{Outcome, Owner};
use super::ownership::Manager;
use super::restrictions;
use crate::apply::bucket;
use crate::apply::principals::Principals;
use crate::conflict::ProvisionError;
use crate::declaration::bucket::BucketSpec;
use crate::declaration::bucket::validate::bucket_name;

/// Creates an owner if it is missing, and then sets its quota.
pub(super) async fn apply(
    admin: &AccessAdmin,
    manager: Manager<'_>,
    owner: &Owner,
) -> Result<Outcome, ChangeError> {
    let spec = UserSpec {
        id: Some(owner.id.clone()),
        display_name: Some(manager.display_name()),
        ..UserSpec::default()
    };
    let account = spec.account(Subject::User)?;
    let directory = admin.users.directory().await?;
    let stored = directory.accounts().account(&account.id);
    match stored {
        Some(entry) if manager.has_owner(&entry.account) => {}
        Some(entry) => return Ok(Outcome::in_use_by(manager_of_owner(&entry.account))),
        None => {
            admin
                .users
                .put_account(|_| Ok(account.clone()), true)
                .await?;
        }
    }
    let (_, is_changed) = admin
        .change_quota(&account.id, |stored| changed_quota(owner, stored))
        .await?;
    Ok(Outcome::applied(is_changed || stored.is_none()))
}

/// Returns the stored quota with the limits that the manager means to change.
fn changed_quota(owner: &Owner, stored: Quota) -> Quota {
    fn choose<T: PartialEq>(required: T, read: &T, stored: T) -> T {
        if required == *read { stored } else { required }
    }
    let required = owner.quota;
    let read = owner.read_quota.unwrap_or(stored.into());
    Quota {
        bytes: choose(required.bytes, &read.bytes, stored.bytes),
        objects: choose(required.objects, &read.objects, stored.objects),
        requests_per_second: choose(
            required.requests_per_second,
            &read.requests_per_second,
            stored.requests_per_second,
        ),
        bytes_per_second: choose(
            required.bytes_per_second,
            &read.bytes_per_second,
            stored.bytes_per_second,
        ),
    }
}

/// Applies the declaration of a bucket, if its owner is the manager's. The administrator's restrictions stay.
pub(super) async fn apply_bucket(
    admin: &AccessAdmin,
    manager: Manager<'_>,
    spec: &BucketSpec,
) -> Result<Outcome, ChangeError> {
    let Some(owner) = &spec.owner else {
        return Err(ChangeError::refused("owner is missing"));
    };
    let directory = admin.users.directory().await?;
    let Some(entry) = directory.accounts().account(&parse_id(owner)?) else {
        return Err(ChangeError::Refused(format!("user {owner} does not exist")));
    };
    if !manager.has_owner(&entry.account) {
        return Ok(Outcome::in_use_by(manager_of_owner(&entry.account)));
    }
    let name = bucket_name(&spec.name).map_err(ProvisionError::from)?;
    let existing = admin.grants.find_bucket(&name).await?;
    if existing.is_some_and(|bucket| bucket.owner != *owner) {
        return Ok(Outcome::BucketTaken);
    }
    // This checks the owner again, in case that somebody else creates the bucket first.
    let users = Principals::new(&directory);
    let done = bucket::apply_adjusted(&admin.buckets, spec, &users, restrictions::keep).await?;
    Ok(Outcome::applied(done.changed))
}
