//! Further access keys of users, with their names, expiries and policies.

use cairn_admin_api::ChangeError;
use cairn_identity::{Directory, KeyTerms, User, UserKind};
use cairn_policy::policy;
use cairn_s3::date::{format_iso8601_seconds, parse_iso8601};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::spec::parse_key;
use super::{Subject, UserChangeResult, Users};

/// Access key to add or to provision. Parts that are `None` are generated. `Debug` omits the secret.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct NewKey {
    /// Id or name of the user or account.
    pub id: String,
    /// Id of the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// Secret that belongs to `access_key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
    /// Name and limits.
    #[serde(default, skip_serializing_if = "Terms::is_empty")]
    pub terms: Terms,
}

/// Name and limits of an access key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Terms {
    /// Label for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Time from which the key is rejected, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
    /// JSON text of the policy that limits the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
}

impl std::fmt::Debug for NewKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "access key {:?} of {}", self.access_key, self.id)
    }
}

impl Terms {
    /// Whether the key has no name and no limit.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn of_key(user: &User, access_key: &str) -> Self {
        let stored = user.key_terms.get(access_key).cloned().unwrap_or_default();
        Self {
            name: stored.name,
            expires_ms: stored.expires_ms,
            policy: stored.policy,
        }
    }

    /// Returns the stored form, in which the policy has no white space.
    pub fn to_stored(&self) -> KeyTerms {
        KeyTerms {
            name: self.name.clone(),
            expires_ms: self.expires_ms,
            policy: self.policy.as_deref().map(policy::compact),
            ..KeyTerms::default()
        }
    }
}

impl std::fmt::Display for Terms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.expires_ms.map(Timestamp::from_millis) {
            Some(end) => write!(f, "valid until {}", format_iso8601_seconds(end))?,
            None => f.write_str("no expiry")?,
        }
        f.write_str(match self.policy {
            Some(_) => ", limited by its policy",
            None => ", all rights of the user",
        })
    }
}

/// Parses a time with its zone, or a date, which stands for its start in UTC. Returns milliseconds since 1970.
///
/// # Errors
/// A description of the accepted forms.
pub fn parse_expiry(typed: &str) -> Result<u64, &'static str> {
    let time = parse_iso8601(&typed.replacen(' ', "T", 1));
    time.or_else(|| parse_iso8601(&format!("{typed}T00:00:00Z")))
        .map(Timestamp::as_millis)
        .ok_or("a date such as 2030-01-31, or a time such as 2030-01-31T12:00:00Z")
}

impl Users {
    /// Adds an access key to a user. Nothing is changed if the key is in use.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn add_key<'a>(
        &'a self,
        new: &'a NewKey,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let pair = self.key_pair(new.access_key.as_deref(), new.secret_key.as_deref())?;
            let directory = self.directory().await?;
            self.check_master_key(&directory)?;
            let user = self.find_holder(&directory, &new.id)?;
            let adding = self.change_user(user, |transaction, user| {
                transaction
                    .add_key_with_terms(user, &pair, new.terms.to_stored())
                    .map(drop)
            });
            let id = adding.await?;
            let mut text = format!("added an access key to {} {id}", self.subject);
            if !new.terms.is_empty() {
                text = format!("{text} ({})", new.terms);
            }
            Ok(UserChangeResult::with_new_key(&id, &pair, &text))
        })
    }

    /// Deletes an access key, whatever the kind of its holder.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn remove_key<'a>(
        &'a self,
        access_key: &'a str,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let key = parse_key(access_key)?;
            let removing = self.service.change_without_barrier(|transaction| {
                let directory = transaction.directory();
                let no_key = || ChangeError::NoSuch(format!("no user has the access key {key}"));
                let mut user = directory.key(access_key).ok_or_else(no_key)?.0.clone();
                let (subject, id) = match user.kind() {
                    UserKind::Iam => (Subject::User, directory.arn(&user)),
                    UserKind::Standalone => (Subject::User, user.entity.name.clone()),
                    UserKind::AccountRoot => (Subject::Account, user.entity.name.clone()),
                };
                user.keys.retain(|held| held.id != access_key);
                transaction.put(user)?;
                Ok(UserChangeResult::new(
                    &id,
                    true,
                    format!("deleted access key {key} of {subject} {id}"),
                ))
            });
            removing.await
        })
    }

    /// Finds the IAM user, standalone user or root of an account that a request for an access key names.
    ///
    /// # Errors
    /// `NoSuch`, or `Refused` for a malformed id.
    pub fn find_holder<'a>(
        &self,
        directory: &'a Directory,
        name: &str,
    ) -> Result<&'a User, ChangeError> {
        if let Some(user) = self.find_iam(directory, name) {
            return Ok(user);
        }
        let stored = directory.stored_user(&self.subject.find(directory, name)?.id);
        Ok(stored.expect("each stored account appears as a user"))
    }
}
