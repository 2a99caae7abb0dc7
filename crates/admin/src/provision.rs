//! Makes the users and buckets of a cluster match the entries of a provisioning file.
//!
//! Provisioning has two phases. `Admin::check` compares all entries with the cluster and changes nothing.
//! `Admin::provision` then applies one entry at a time. A file that conflicts with the cluster therefore has
//! no effect, unless another client causes the conflict between the two phases.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;

use cairn_client::Identities;
use cairn_iam::CanonicalId;
use cairn_types::namespace::root::BucketEntry;
use serde::{Deserialize, Serialize};

use crate::Admin;
use crate::buckets::{BucketChangeResult, BucketSpec};
use crate::manage::ChangeError;
use crate::users::{UserChangeResult, UserForecast, UserSpec};

/// Tenant of each user, by the user's id. The text is empty for a user without a tenant.
pub(crate) type Tenants = BTreeMap<CanonicalId, String>;

/// Entry of a provisioning file: a user or a bucket that must exist, or must not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Declaration {
    /// The bucket with this name must not exist. It is deleted only if it is empty.
    AbsentBucket(String),
    /// The user with this id must not exist.
    AbsentUser(String),
    /// The user must exist with these attributes and this access key.
    User(UserSpec),
    /// The bucket must exist with these settings.
    Bucket(Box<BucketSpec>),
}

/// Result of applying one entry, in the format of `cairn admin provision --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Provisioned {
    /// Result for a user, which has the field `id`.
    User(UserChangeResult),
    /// Result for a bucket, which has the field `bucket`.
    Bucket(BucketChangeResult),
}

/// Reason why an entry cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct Conflict {
    /// Key of the entry that causes the conflict, such as `owner`; `None` if no single key does.
    pub key: Option<String>,
    /// One line that describes the conflict for humans.
    pub reason: String,
}

/// First entry of a list that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// Position of the entry in the list, from 0.
    pub index: usize,
    /// Reason why the entry cannot be applied.
    pub conflict: Conflict,
}

/// Error of checking or applying one entry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProvisionError {
    #[error(transparent)]
    Conflict(#[from] Conflict),
    #[error(transparent)]
    Change(#[from] ChangeError),
}

impl Declaration {
    /// Returns the key by which entries must be sorted before they are checked and applied.
    ///
    /// Deletions come first, which frees their access keys and e-mail addresses. A bucket is deleted before
    /// its owner, and created after its owner.
    pub fn order(&self) -> u8 {
        match self {
            Self::AbsentBucket(_) => 0,
            Self::AbsentUser(_) => 1,
            Self::User(_) => 2,
            Self::Bucket(_) => 3,
        }
    }

    /// Returns the kind and the name of the entry for messages, such as `bucket photos`.
    pub fn subject(&self) -> String {
        match self {
            Self::AbsentBucket(name) => format!("bucket {name}"),
            Self::AbsentUser(id) => format!("user {id}"),
            Self::User(spec) => format!("user {}", spec.id.as_deref().unwrap_or_default()),
            Self::Bucket(spec) => format!("bucket {}", spec.name),
        }
    }
}

impl Provisioned {
    /// Returns the line that describes the result for humans.
    pub fn done(&self) -> &str {
        match self {
            Self::User(result) => &result.done,
            Self::Bucket(result) => &result.done,
        }
    }

    /// Logs the result. The log line contains no secret.
    fn log(&self) {
        match self {
            Self::User(UserChangeResult { id, changed, .. }) => {
                tracing::info!(id, changed, "provisioned a user");
            }
            Self::Bucket(BucketChangeResult {
                bucket, changed, ..
            }) => tracing::info!(bucket, changed, "provisioned a bucket"),
        }
    }
}

impl Conflict {
    pub(crate) fn of(key: &str, reason: impl Display) -> Self {
        Self {
            key: Some(key.to_owned()),
            reason: reason.to_string(),
        }
    }
}

impl Admin {
    /// Checks whether the entries can be applied in this order, and returns the first one that cannot.
    /// Changes nothing.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub async fn check(&self, entries: &[Declaration]) -> Result<Option<Rejection>, ChangeError> {
        let identities = self.users.identities().await?;
        let mut users = UserForecast::new(&self.users, &identities);
        let remaining = self.buckets_that_block_deletions(entries).await?;
        for (index, entry) in entries.iter().enumerate() {
            let checked = match entry {
                Declaration::AbsentBucket(name) => self.buckets.check_removal(name).await,
                Declaration::AbsentUser(id) => match check_owns_none(id, &remaining) {
                    Ok(()) => users.remove(id),
                    Err(conflict) => Err(conflict.into()),
                },
                Declaration::User(spec) => users.provision(spec),
                Declaration::Bucket(spec) => self.buckets.check(spec, users.tenants()).await,
            };
            let conflict = match checked {
                Ok(()) => continue,
                Err(ProvisionError::Conflict(conflict)) => conflict,
                Err(ProvisionError::Change(ChangeError::Refused(reason))) => {
                    Conflict { key: None, reason }
                }
                Err(ProvisionError::Change(error)) => return Err(error),
            };
            return Ok(Some(Rejection { index, conflict }));
        }
        Ok(None)
    }

    /// Applies one entry, and logs the result. Writes nothing if the cluster already matches the entry.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. The call can be repeated safely.
    pub async fn provision(&self, entry: &Declaration) -> Result<Provisioned, ChangeError> {
        let done = match entry {
            Declaration::AbsentBucket(name) => {
                Provisioned::Bucket(self.buckets.remove(name).await?)
            }
            Declaration::AbsentUser(id) => Provisioned::User(self.users.ensure_absent(id).await?),
            Declaration::User(spec) => Provisioned::User(self.users.provision(spec).await?),
            Declaration::Bucket(spec) => {
                let users = tenants(&self.users.identities().await?);
                Provisioned::Bucket(self.buckets.provision(spec, &users).await?)
            }
        };
        done.log();
        Ok(done)
    }

    /// Returns the buckets that could prevent the deletion of a user: all that the entries do not delete.
    /// The list is empty if the entries delete no user.
    async fn buckets_that_block_deletions(
        &self,
        entries: &[Declaration],
    ) -> Result<Vec<BucketEntry>, ChangeError> {
        let deletes_user = |entry| matches!(entry, &Declaration::AbsentUser(_));
        if !entries.iter().any(deletes_user) {
            return Ok(Vec::new());
        }
        let mut buckets = self.buckets.entries().await?;
        let deleted = entries.iter().filter_map(|entry| match entry {
            Declaration::AbsentBucket(name) => Some(name.as_str()),
            _ => None,
        });
        let deleted: HashSet<&str> = deleted.collect();
        buckets.retain(|bucket| !deleted.contains(bucket.name.as_str()));
        Ok(buckets)
    }
}

impl From<ProvisionError> for ChangeError {
    fn from(error: ProvisionError) -> Self {
        match error {
            ProvisionError::Conflict(conflict) => Self::Refused(conflict.reason),
            ProvisionError::Change(error) => error,
        }
    }
}

pub(crate) fn tenants(identities: &Identities) -> Tenants {
    let accounts = identities.entries().iter().map(|entry| &entry.account);
    accounts
        .map(|account| (account.id.clone(), account.tenant.clone()))
        .collect()
}

fn check_owns_none(id: &str, buckets: &[BucketEntry]) -> Result<(), Conflict> {
    match buckets.iter().find(|bucket| bucket.owner == id) {
        Some(BucketEntry { name, .. }) => {
            let reason = format!("the user owns bucket {name}: delete the bucket first");
            Err(Conflict::of("absent", reason))
        }
        None => Ok(()),
    }
}
