//! Admin API for users and access keys.

use serde::{Deserialize, Serialize};

use super::api::{ErrorResponse, read, status_of};
use crate::users::{UserChangeResult, UserEdit, UserSpec, Users};

pub(crate) const USERS: &str = "/admin/v1/users";

pub(crate) const ADD_USER: &str = "/admin/v1/add-user";
pub(crate) const EDIT_USER: &str = "/admin/v1/edit-user";
pub(crate) const PROVISION_USER: &str = "/admin/v1/provision-user";
pub(crate) const REMOVE_USER: &str = "/admin/v1/remove-user";
pub(crate) const ADD_KEY: &str = "/admin/v1/add-key";
pub(crate) const REMOVE_KEY: &str = "/admin/v1/remove-key";

/// Paths that accept changes by POST.
pub(crate) const CHANGES: [&str; 6] = [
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

/// Applies the user or access key change that `path` selects.
pub(super) async fn change(
    users: &Users,
    path: &str,
    body: &[u8],
) -> Result<UserChangeResult, ErrorResponse> {
    let done = match path {
        ADD_USER => users.add(&read::<UserSpec>(body)?).await,
        EDIT_USER => users.edit(&read::<UserEdit>(body)?).await,
        PROVISION_USER => users.provision(&read::<UserSpec>(body)?).await,
        REMOVE_USER => users.remove(&read::<UserReference>(body)?.id).await,
        ADD_KEY => {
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
    done.map_err(|error| (status_of(&error), error.to_string()))
}
