//! Admin API for users, accounts and access keys.

use cairn_access_admin::users::{Subject, UserChangeResult};
use cairn_admin_api::bodies::{ErrorResponse, read};
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path that lists the users.
pub const USERS: &str = "/admin/v1/users";

/// Path that creates an IAM user of the default account, with an access key.
pub const CREATE_USER: &str = "/admin/v1/create-user";
/// Path that creates a standalone user.
pub const ADD_USER: &str = "/admin/v1/add-user";
/// Path that changes, suspends or resumes a user.
pub const EDIT_USER: &str = "/admin/v1/edit-user";
/// Path that removes a user with all access keys.
pub const REMOVE_USER: &str = "/admin/v1/remove-user";
/// Path that gives a user another access key.
pub const ADD_KEY: &str = "/admin/v1/add-key";
/// Path that revokes an access key.
pub const REMOVE_KEY: &str = "/admin/v1/remove-key";

/// Path that creates an account.
pub const ADD_ACCOUNT: &str = "/admin/v1/add-account";
/// Path that changes, suspends or resumes an account.
pub const EDIT_ACCOUNT: &str = "/admin/v1/edit-account";
/// Path that removes an account.
pub const REMOVE_ACCOUNT: &str = "/admin/v1/remove-account";
/// Path that gives an account's root another access key.
pub const ADD_ACCOUNT_KEY: &str = "/admin/v1/add-account-key";

/// Body of a request about one user.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UserReference {
    /// Id or name of the user or account.
    pub id: String,
}

/// Body of a request about one access key.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeyReference {
    /// Id of the key.
    pub access_key: String,
}

/// Change of users, accounts or access keys.
#[derive(Clone, Copy)]
pub(super) enum Change {
    CreateUser,
    Add(Subject),
    Edit(Subject),
    RemoveUser,
    RemoveAccount,
    AddKey(Subject),
    RemoveKey,
}

impl Change {
    /// Applies the change, and waits until it holds on all gateways.
    pub(super) async fn apply(
        self,
        admin: &Admin,
        body: &[u8],
    ) -> Result<UserChangeResult, ErrorResponse> {
        let users = &admin.access.users;
        let done = match self {
            Self::CreateUser => users.create_iam(&read(body)?).await,
            Self::Add(subject) => users.of(subject).add(&read(body)?).await,
            Self::Edit(subject) => users.of(subject).edit(&read(body)?).await,
            Self::RemoveUser => users.remove(&read::<UserReference>(body)?.id).await,
            Self::RemoveAccount => {
                admin
                    .access
                    .remove_account(&read::<UserReference>(body)?.id)
                    .await
            }
            Self::AddKey(subject) => users.of(subject).add_key(&read(body)?).await,
            Self::RemoveKey => {
                let KeyReference { access_key } = read(body)?;
                users.remove_key(&access_key).await
            }
        }?;
        users.barrier().await;
        Ok(done)
    }
}
