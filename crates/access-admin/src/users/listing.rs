//! Users in the form of `cairn admin user list`.

use cairn_identity::{DEFAULT_ACCOUNT, Directory};
use cairn_types::account::{AccountEntry, EmailAddress};
use serde::{Deserialize, Serialize};

use super::Terms;

/// User, without secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Canonical id; for an IAM user, which has none, its ARN.
    pub id: String,
    /// Tenant that the user belongs to; empty if there is none.
    pub tenant: String,
    /// Human-readable name.
    pub display_name: String,
    /// E-mail address; empty if the user has none.
    pub email: String,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether the user is suspended: requests signed with its keys are rejected.
    pub suspended: bool,
    /// Access keys of the user.
    pub keys: Vec<Key>,
    /// Number of the account of an IAM user; `None` for a standalone user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
}

/// Access key, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Access key id, the public part of the key.
    pub access_key: String,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// Whether requests signed with the key are accepted until its expiry.
    pub active: bool,
    /// Name and limits.
    #[serde(flatten)]
    pub terms: Terms,
}

impl User {
    /// Whether `name` is the user's id, or the name of an IAM user of the default account.
    pub fn is_named(&self, name: &str) -> bool {
        let has_short_name = self.account.as_deref() == Some(DEFAULT_ACCOUNT);
        self.id == name || (has_short_name && self.display_name.eq_ignore_ascii_case(name))
    }

    pub(super) fn of_standalone(directory: &Directory, entry: &AccountEntry) -> Self {
        let mut listed = Self::from(entry);
        if let Some(user) = directory.stored_user(&entry.account.id) {
            for key in &mut listed.keys {
                key.terms = Terms::of_key(user, &key.access_key);
            }
        }
        listed
    }

    pub(super) fn of_iam(directory: &Directory, user: &cairn_identity::User) -> Self {
        let keys = user.keys.iter().map(|key| Key {
            access_key: key.id.clone(),
            created_ms: key.created_ms,
            active: key.is_active,
            terms: Terms::of_key(user, &key.id),
        });
        Self {
            id: directory.arn(user),
            tenant: String::new(),
            display_name: user.entity.name.clone(),
            email: String::new(),
            created_ms: user.entity.created_ms,
            suspended: user.is_suspended,
            keys: keys.collect(),
            account: Some(user.entity.account.clone()),
        }
    }
}

impl From<&AccountEntry> for User {
    fn from(entry: &AccountEntry) -> Self {
        let account = &entry.account;
        let keys = entry.keys.iter().map(|key| Key {
            access_key: key.id.to_string(),
            created_ms: key.created.as_millis(),
            active: key.is_active,
            terms: Terms::default(),
        });
        let email = account.email.as_ref().map(EmailAddress::to_string);
        Self {
            id: account.id.to_string(),
            tenant: account.tenant.clone(),
            display_name: account.display_name.clone(),
            email: email.unwrap_or_default(),
            created_ms: account.created.as_millis(),
            suspended: account.is_suspended,
            keys: keys.collect(),
            account: None,
        }
    }
}
