//! Shows and changes the quota of an account or a standalone user.

use cairn_access_admin::buckets::{LimitsEdit, QuotaLimits};
use cairn_access_admin::users::Subject;
use cairn_admin_api::ChangeError;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that takes an [`OwnerQuotaEdit`] and returns an [`OwnerQuota`].
pub const EDIT_PATH: &str = "/admin/v1/edit-owner-quota";

/// Request to show or change the quota of an account or a standalone user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnerQuotaEdit {
    /// Kind of the owner.
    pub subject: Subject,
    /// Id of the user, or name or number of the account.
    pub name: String,
    /// Limits to change.
    pub limits: LimitsEdit,
}

/// Quota with its usage, in the format of `cairn admin account quota --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerQuota {
    /// Canonical id of the owner.
    pub owner: String,
    /// Number of current objects in all buckets of the owner.
    pub objects: u64,
    /// Total size of all versions and of the parts of open uploads in these buckets.
    pub stored_bytes: u64,
    /// Limits of the owner.
    pub quota: QuotaLimits,
    /// Controller of Kubernetes that has created the owner, and sets some of its limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
}

pub(crate) async fn edit(
    admin: &Admin,
    request: OwnerQuotaEdit,
) -> Result<OwnerQuota, ChangeError> {
    let owner = admin
        .access
        .users
        .of(request.subject)
        .find_owner(&request.name)
        .await?;
    let manager = admin.access.manager_of(owner.as_str()).await?;
    let edit = |quota| request.limits.apply(quota);
    let (quota, _) = admin.access.change_quota(&owner, edit).await?;
    let usage = admin.access.quotas().usage(&owner).await.map_err(|error| {
        ChangeError::Incomplete(format!(
            "the quota holds, but its usage is unknown: {error}"
        ))
    })?;
    Ok(OwnerQuota {
        owner: owner.to_string(),
        objects: usage.objects,
        stored_bytes: usage.bytes,
        quota: quota.into(),
        manager,
    })
}
