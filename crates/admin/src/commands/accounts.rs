//! `cairn admin account`: the accounts besides the default one. Their roots are stored like standalone users, so
//! the module `users` makes most changes.

use cairn_types::account::AccountEntry;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::model::error::ChangeError;
use crate::users::{Key, Subject, User, UserChangeResult, UserEdit, check_owns_none};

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
    let directory = admin.users.directory().await?;
    Ok(Subject::Account
        .entries(&directory)
        .map(Account::from)
        .collect())
}

/// Deletes an account that owns no bucket, with all its IAM entities. An interrupted call can be repeated.
///
/// # Errors
/// All kinds of `ChangeError`.
pub fn remove<'a>(
    admin: &'a Admin,
    name: &'a str,
) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
    Box::pin(async move {
        let roots = admin.users.of(Subject::Account);
        let directory = roots.directory().await?;
        let id = &Subject::Account.find(&directory, name)?.id;
        check_owns_none(
            Subject::Account,
            id.as_str(),
            &admin.buckets.entries().await?,
        )?;
        // The entities go in batches. Meanwhile, nobody may add new ones, or act with a part of their policies.
        let suspension = UserEdit {
            id: id.to_string(),
            suspended: Some(true),
            ..UserEdit::default()
        };
        roots.edit(&suspension).await?;
        roots.barrier().await;
        roots.service().delete_records(id).await?;
        roots.remove_stored(&directory, id.as_str()).await
    })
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
