//! `cairn admin grant`, `revoke` and `access`.

use cairn_access_admin::grants::{
    Access, BucketFolder, Creation, GrantSpec, Granted, Operator, Revoked, Scope,
};
use cairn_admin_api::ChangeError;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that takes a [`GrantSpec`] and returns a [`Granted`].
pub const GRANT_PATH: &str = "/admin/v1/grant";

/// Path of the endpoint that takes a [`Selection`] with a user, and returns a [`Revoked`].
pub const REVOKE_PATH: &str = "/admin/v1/revoke";

/// Path of the endpoint that takes a [`Selection`] and returns an [`Access`]. It changes nothing.
pub const LIST_PATH: &str = "/admin/v1/access";

/// Person and location. `None` selects all.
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

pub(crate) async fn grant(admin: &Admin, spec: GrantSpec) -> Result<Granted, ChangeError> {
    let location = spec.location()?;
    if admin
        .access
        .grants
        .find_bucket(&location.bucket)
        .await?
        .is_none()
    {
        let name = location.bucket;
        return Err(ChangeError::NoSuch(format!(
            "bucket {name} does not exist: create it with `cairn admin bucket create {name}`"
        )));
    }
    let granted = admin
        .access
        .grants
        .grant(
            &Operator,
            &spec.user,
            &location,
            spec.level,
            Creation::IfMissing,
        )
        .await?;
    tracing::info!(who = granted.grant.who.arn, bucket = spec.bucket, folder = location.folder, level = %spec.level, "gave a grant");
    let outbound = admin.outbound.as_ref();
    Ok(Granted {
        endpoint: outbound.map(|outbound| outbound.s3_url.clone()),
        ..granted
    })
}

pub(crate) async fn revoke(admin: &Admin, selection: Selection) -> Result<Revoked, ChangeError> {
    let user = selection
        .user
        .ok_or_else(|| ChangeError::refused("user is missing"))?;
    let scope = match &selection.bucket {
        Some(bucket) => Scope::Within(BucketFolder::new(bucket, &selection.path)?),
        None => Scope::All,
    };
    let revoked = admin.access.grants.revoke(&Operator, &user, &scope).await?;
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
        return Ok(admin.access.grants.survey(&Operator, who, None, "").await?);
    };
    let bucket = BucketFolder::new(bucket, "")?.bucket;
    Ok(admin
        .access
        .grants
        .of_bucket(&Operator, &bucket, &selection.path, who)
        .await?)
}
