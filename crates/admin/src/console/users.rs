//! Admin API for users, accounts and access keys.

use cairn_types::namespace::IDENTITY_VERSION;
use serde::{Deserialize, Serialize};

use super::api::{ErrorResponse, read, status_of};
use crate::users::{Subject, UserChangeResult, UserEdit, UserSpec};
use crate::{Admin, accounts};

/// Path that lists the users.
pub const USERS: &str = "/admin/v1/users";

/// Path that creates a standalone user.
pub const ADD_USER: &str = "/admin/v1/add-user";
/// Path that changes, suspends or resumes a user.
pub const EDIT_USER: &str = "/admin/v1/edit-user";
pub(crate) const PROVISION_USER: &str = "/admin/v1/provision-user";
/// Path that removes a user with all access keys.
pub const REMOVE_USER: &str = "/admin/v1/remove-user";
/// Path that gives a user another access key.
pub const ADD_KEY: &str = "/admin/v1/add-key";
/// Path that revokes an access key.
pub const REMOVE_KEY: &str = "/admin/v1/remove-key";

pub(crate) const ADD_ACCOUNT: &str = "/admin/v1/add-account";
pub(crate) const EDIT_ACCOUNT: &str = "/admin/v1/edit-account";
pub(crate) const REMOVE_ACCOUNT: &str = "/admin/v1/remove-account";
pub(crate) const ADD_ACCOUNT_KEY: &str = "/admin/v1/add-account-key";

/// Paths that accept changes by POST.
pub(crate) const CHANGES: [&str; 10] = [
    ADD_ACCOUNT,
    EDIT_ACCOUNT,
    REMOVE_ACCOUNT,
    ADD_ACCOUNT_KEY,
    ADD_USER,
    EDIT_USER,
    PROVISION_USER,
    REMOVE_USER,
    ADD_KEY,
    REMOVE_KEY,
];

/// Body of a request about one user.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct UserReference {
    pub(crate) id: String,
}

/// Body of a request that adds an access key.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewKey {
    pub(crate) id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) access_key: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) secret_key: Option<String>,
}

/// Body of a request about one access key.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyReference {
    pub(crate) access_key: String,
}

/// Applies the change that `path` selects, and waits until it holds on all gateways. A provisioning run waits only
/// once, at its end.
pub(super) async fn change(
    admin: &Admin,
    path: &str,
    body: &[u8],
) -> Result<UserChangeResult, ErrorResponse> {
    let users = admin.users.of(match path {
        ADD_ACCOUNT | EDIT_ACCOUNT | ADD_ACCOUNT_KEY => Subject::Account,
        _ => Subject::User,
    });
    let done = match path {
        ADD_ACCOUNT => match admin.manager.require_format(IDENTITY_VERSION).await {
            Ok(()) => users.add(&read::<UserSpec>(body)?).await,
            Err(error) => Err(error),
        },
        REMOVE_ACCOUNT => accounts::remove(admin, &read::<UserReference>(body)?.id).await,
        ADD_USER => users.add(&read::<UserSpec>(body)?).await,
        EDIT_USER | EDIT_ACCOUNT => users.edit(&read::<UserEdit>(body)?).await,
        PROVISION_USER => admin.provision_owner(Subject::User, &read(body)?).await,
        REMOVE_USER => users.remove(&read::<UserReference>(body)?.id).await,
        ADD_KEY | ADD_ACCOUNT_KEY => {
            let NewKey {
                id,
                access_key,
                secret_key,
            } = read(body)?;
            let (key, secret) = (access_key.as_deref(), secret_key.as_deref());
            users.add_key(&id, key, secret).await
        }
        _ => {
            users
                .remove_key(&read::<KeyReference>(body)?.access_key)
                .await
        }
    };
    if done.is_ok() && path != PROVISION_USER {
        users.barrier().await;
    }
    done.map_err(|error| (status_of(&error), error.to_string()))
}
