//! `cairn admin grant`, `revoke` and `access`, and the grants of provisioning files.

use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::name::BucketName;
use serde::{Deserialize, Serialize};

use super::Admin;
use super::provision::Declaration;
use crate::grants::{
    Access, Creation, GrantError, Granted, Holder, Level, Operator, Place, Revoked, Scope,
};
use crate::model::error::{ChangeError, Conflict, ProvisionError};
use crate::principals::Principals;
use crate::users::{self, UserChangeResult};

/// Path of the endpoint that takes a [`GrantSpec`] and returns a [`Granted`].
pub const GRANT_PATH: &str = "/admin/v1/grant";

/// Path of the endpoint that takes a [`Selection`] with a user, and returns a [`Revoked`].
pub const REVOKE_PATH: &str = "/admin/v1/revoke";

/// Path of the endpoint that takes a [`Selection`] and returns an [`Access`]. It changes nothing.
pub const LIST_PATH: &str = "/admin/v1/access";

/// Description of a grant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrantSpec {
    /// Name of a user of the default account, or ARN of a user or role.
    pub user: String,
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket.
    #[serde(default)]
    pub folder: String,
    /// Level of the grant.
    pub level: Level,
}

/// Person and place. `None` selects all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Selection {
    /// Name of a user of the default account, or ARN of a user or role.
    pub user: Option<String>,
    /// Name of the bucket.
    pub bucket: Option<String>,
    /// Folder in the bucket. In a listing, a path without a final slash is one key.
    pub path: String,
}

impl GrantSpec {
    /// Returns the bucket and the folder.
    ///
    /// # Errors
    /// See [`Place::new`].
    pub fn place(&self) -> Result<Place, GrantError> {
        Place::new(&self.bucket, &self.folder)
    }
}

pub(crate) async fn grant(admin: &Admin, spec: GrantSpec) -> Result<Granted, ChangeError> {
    let place = spec.place()?;
    if admin.grants.find_bucket(&place.bucket).await?.is_none() {
        let name = place.bucket;
        return Err(ChangeError::NoSuch(format!(
            "bucket {name} does not exist: create it with `cairn admin bucket create {name}`"
        )));
    }
    let granting = admin.grants.grant(
        &Operator,
        &spec.user,
        &place,
        spec.level,
        Creation::IfMissing,
    );
    let granted = granting.await?;
    tracing::info!(who = granted.grant.who.arn, bucket = spec.bucket, folder = place.folder, level = %spec.level, "gave a grant");
    Ok(granted)
}

pub(crate) async fn revoke(admin: &Admin, selection: Selection) -> Result<Revoked, ChangeError> {
    let user = selection
        .user
        .ok_or_else(|| ChangeError::refused("user is missing"))?;
    let scope = match &selection.bucket {
        Some(bucket) => Scope::Within(Place::new(bucket, &selection.path)?),
        None => Scope::All,
    };
    let revoked = admin.grants.revoke(&Operator, &user, &scope).await?;
    tracing::info!(
        who = revoked.who.arn,
        count = revoked.removed.len(),
        "revoked grants"
    );
    Ok(revoked)
}

pub(crate) async fn list(admin: &Admin, selection: Selection) -> Result<Access, ChangeError> {
    let who = selection.user.as_deref();
    let Some(bucket) = &selection.bucket else {
        return Ok(admin.grants.survey(&Operator, who, None, "").await?);
    };
    let bucket = Place::new(bucket, "")?.bucket;
    Ok(admin
        .grants
        .of_bucket(&Operator, &bucket, &selection.path, who)
        .await?)
}

/// Checks that the user and the bucket of a grant will exist after `entries`, and in the same account.
pub(super) async fn check(
    admin: &Admin,
    spec: &GrantSpec,
    entries: &[Declaration],
    directory: &Directory,
    principals: &Principals,
) -> Result<(), ProvisionError> {
    let place = spec.place().map_err(ChangeError::from)?;
    let owner = future_owner(admin, &place.bucket, entries)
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
pub(super) async fn provision(
    admin: &Admin,
    spec: &GrantSpec,
) -> Result<UserChangeResult, ChangeError> {
    let place = spec.place()?;
    let storing = admin
        .grants
        .store(&Operator, &spec.user, &place, spec.level, Creation::Never);
    let change = storing.await?;
    admin.grants.set_provisioned(&change.who, &place, true);
    let already = if change.is_changed { "" } else { " already" };
    let text = format!("{} may{already} {} {place}", change.who, spec.level.verbs());
    Ok(users::done(&spec.user, change.is_changed, text))
}

/// Makes sure that a grant does not exist, whatever its level.
pub(super) async fn provision_absent(
    admin: &Admin,
    spec: &GrantSpec,
) -> Result<UserChangeResult, ChangeError> {
    let place = spec.place()?;
    let scope = Scope::Exactly(place.clone());
    let is_changed = match admin.grants.remove(&Operator, &spec.user, &scope).await {
        // A user who does not exist has no grant.
        Err(GrantError::Invalid { .. }) => false,
        result => {
            let (who, removed) = result?;
            admin.grants.set_provisioned(&who, &place, false);
            !removed.is_empty()
        }
    };
    let text = if is_changed {
        format!("revoked the grant of {} for {place}", spec.user)
    } else {
        format!("{} has no grant for {place}", spec.user)
    };
    Ok(users::done(&spec.user, is_changed, text))
}

/// Returns the owner that a bucket has after `entries`; `None` if the bucket will not exist.
async fn future_owner(
    admin: &Admin,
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
