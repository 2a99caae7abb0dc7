//! Actions on things that Cairn does not have, such as passwords and MFA devices. Terraform looks for these
//! before it deletes a user or a role, and fails if an action is unknown.

use cairn_identity::Role;

use super::pager::Pager;
use super::scope::Scope;
use super::{Result, users};
use crate::query::{ErrorCode, QueryError};

pub(super) fn login_profile(scope: &Scope<'_>) -> Result {
    users::named_or_calling(scope)?;
    Err(QueryError::new(
        ErrorCode::NoSuchEntity,
        "The user has no login profile.",
    ))
}

pub(super) fn instance_profiles(scope: &Scope<'_>) -> Result {
    scope.existing::<Role>()?;
    empty_list(scope, "InstanceProfiles")
}

/// Returns the empty list `name` if the user exists.
pub(super) fn of_user(scope: &Scope<'_>, name: &str) -> Result {
    users::named_or_calling(scope)?;
    empty_list(scope, name)
}

pub(super) fn empty_list(scope: &Scope<'_>, name: &str) -> Result {
    Ok(Pager::new(scope.params)?.reply(|xml| xml.text(name, "")))
}
