//! Checks and applies the declaration of a grant.

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::grants::{Creation, GrantError, GrantSpec, Holder, Operator, Scope};
use cairn_access_admin::users::UserChangeResult;
use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::name::BucketName;

use super::principals::Principals;
use crate::conflict::{Conflict, ProvisionError};
use crate::declaration::Declaration;

/// Checks that the user and the bucket of a grant will exist after `entries`, and in the same account.
pub(super) async fn check(
    admin: &AccessAdmin,
    spec: &GrantSpec,
    entries: &[Declaration],
    directory: &Directory,
    principals: &Principals,
) -> Result<(), ProvisionError> {
    let location = spec.location().map_err(ChangeError::from)?;
    let owner = future_owner(admin, &location.bucket, entries)
        .await?
        .ok_or_else(|| {
            Conflict::of(
                "bucket",
                format!(
                    "bucket {} does not exist: add it to the list buckets",
                    spec.bucket
                ),
            )
        })?;
    let of_bucket = principals.get(&owner).filter(|owner| owner.is_account_root);
    let of_bucket = of_bucket.map_or(DEFAULT_ACCOUNT, |root| root.id.as_str());
    let is_deleted = |name: &str| entries.contains(&Declaration::AbsentUser(name.to_owned()));
    let existing = Holder::find(directory, DEFAULT_ACCOUNT, &spec.user).map(Holder::entity);
    let of_user = match existing.filter(|entity| !is_deleted(&entity.name)) {
        Some(entity) => entity.account.as_str(),
        None if principals
            .get(&spec.user)
            .is_some_and(|user| !user.is_account_root) =>
        {
            DEFAULT_ACCOUNT
        }
        None => {
            let reason = format!(
                "user {} does not exist: add it to the list users, or create it first",
                spec.user
            );
            return Err(Conflict::of("user", reason).into());
        }
    };
    if of_user != of_bucket {
        let reason = "the user and the bucket belong to different accounts: name the user in the bucket's policy instead";
        return Err(Conflict::of("user", reason).into());
    }
    Ok(())
}

/// Makes a grant exist, without a barrier.
pub(super) async fn apply(
    admin: &AccessAdmin,
    spec: &GrantSpec,
) -> Result<UserChangeResult, ChangeError> {
    let location = spec.location()?;
    let change = admin
        .grants
        .store(
            &Operator,
            &spec.user,
            &location,
            spec.level,
            Creation::Never,
        )
        .await?;
    admin.grants.set_provisioned(&change.who, &location, true);
    let already = if change.is_changed { "" } else { " already" };
    let text = format!(
        "{} may{already} {} {location}",
        change.who,
        spec.level.verbs()
    );
    Ok(UserChangeResult::new(&spec.user, change.is_changed, text))
}

/// Makes sure that a grant does not exist, whatever its level.
pub(super) async fn remove(
    admin: &AccessAdmin,
    spec: &GrantSpec,
) -> Result<UserChangeResult, ChangeError> {
    let location = spec.location()?;
    let scope = Scope::Exactly(location.clone());
    let is_changed = match admin.grants.remove(&Operator, &spec.user, &scope).await {
        // A user who does not exist has no grant.
        Err(GrantError::Invalid { .. }) => false,
        result => {
            let (who, removed) = result?;
            admin.grants.set_provisioned(&who, &location, false);
            !removed.is_empty()
        }
    };
    let text = if is_changed {
        format!("revoked the grant of {} for {location}", spec.user)
    } else {
        format!("{} has no grant for {location}", spec.user)
    };
    Ok(UserChangeResult::new(&spec.user, is_changed, text))
}

/// Returns the owner that a bucket has after `entries`; `None` if the bucket will not exist.
async fn future_owner(
    admin: &AccessAdmin,
    name: &BucketName,
    entries: &[Declaration],
) -> Result<Option<String>, ChangeError> {
    if entries.contains(&Declaration::AbsentBucket(name.to_string())) {
        return Ok(None);
    }
    let declared = entries.iter().find_map(|entry| match entry {
        Declaration::Bucket(spec) if spec.name == name.as_str() => {
            Some(spec.owner.clone().unwrap_or_default())
        }
        _ => None,
    });
    let existing = admin.grants.find_bucket(name).await?;
    Ok(existing.map(|bucket| bucket.owner.clone()).or(declared))
}
