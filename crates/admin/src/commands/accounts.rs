//! `cairn admin account`: the accounts besides the default one. Their roots are stored like standalone users, so
//! `cairn_access_admin::users` makes most changes.

use cairn_access_admin::users::{Key, Subject, User};
use cairn_admin_api::ChangeError;
use cairn_types::account::AccountEntry;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns an [`Account`] for each account.
pub const LIST_PATH: &str = "/admin/v1/accounts";

/// Account, in the format of `cairn admin account list --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// Number, which is also the canonical id that owns the account's buckets.
    pub id: String,
    /// Name, unique regardless of case.
    pub name: String,
    /// E-mail address; empty if the account has none.
    pub email: String,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether the requests of the account's root, users and sessions are rejected.
    pub suspended: bool,
    /// Access keys of the account's root.
    pub keys: Vec<Key>,
}

pub(crate) async fn list(admin: &Admin) -> Result<Vec<Account>, ChangeError> {
    let directory = admin.access.users.directory().await?;
    Ok(Subject::Account
        .entries(&directory)
        .map(Account::from)
        .collect())
}

impl From<&AccountEntry> for Account {
    fn from(entry: &AccountEntry) -> Self {
        let root = User::from(entry);
        Self {
            id: root.id,
            name: root.display_name,
            email: root.email,
            created_ms: root.created_ms,
            suspended: root.suspended,
            keys: root.keys,
        }
    }
}
