//! Makes the accounts, users, buckets and grants of a cluster match the entries of a provisioning file.
//!
//! Provisioning has two phases. `Admin::check` compares all entries with the cluster and changes nothing.
//! `Admin::provision` then applies one entry at a time. A file that conflicts with the cluster therefore has
//! no effect, unless another client causes the conflict between the two phases.

use std::collections::HashSet;

use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{IDENTITY_VERSION, KEY_TERMS_VERSION};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::access::{self, GrantSpec};
use super::{Admin, accounts};
use crate::buckets::{BucketChangeResult, BucketSpec};
use crate::model::error::{ChangeError, Conflict, ProvisionError};
use crate::principals::Principals;
use crate::users::forecast::UserForecast;
use crate::users::{self, NewKey, Subject, UserChangeResult, UserSpec};

/// Path of the endpoint that responds when all provisioned entries hold on every gateway.
pub const BARRIER_PATH: &str = "/admin/v1/identity-barrier";

/// Entry of a provisioning file: an account, user, access key, bucket or grant that must exist, or must
/// not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Declaration {
    /// The bucket with this name must not exist. It is deleted only if it is empty.
    AbsentBucket(String),
    /// The user with this id must not exist.
    AbsentUser(String),
    /// The account with this number must not exist.
    AbsentAccount(String),
    /// The account must exist with these attributes, and its root with this access key.
    Account(UserSpec),
    /// The user must exist with these attributes and this access key.
    User(UserSpec),
    /// The access key with this id must not exist. If a user is named, nobody else may have the key.
    AbsentKey(String, Option<String>),
    /// The access key must exist with this user, this secret and these terms.
    Key(NewKey),
    /// The bucket must exist with these settings.
    Bucket(Box<BucketSpec>),
    /// The user must have no grant for this place, of any level.
    AbsentGrant(GrantSpec),
    /// The user must have this grant.
    Grant(GrantSpec),
}

/// Result of applying one entry, in the format of `cairn admin provision --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Provisioned {
    /// Result for a user, an account, an access key or a grant, which has the field `id`.
    User(UserChangeResult),
    /// Result for a bucket, which has the field `bucket`.
    Bucket(BucketChangeResult),
}

/// First entry of a list that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// Position of the entry in the list, from 0.
    pub index: usize,
    /// Reason why the entry cannot be applied.
    pub conflict: Conflict,
}

impl Declaration {
    /// Returns the key by which entries must be sorted before they are checked and applied.
    ///
    /// Deletions come first, which frees their access keys and e-mail addresses. A bucket is deleted before
    /// its owner, and created after its owner.
    pub fn order(&self) -> u8 {
        match self {
            Self::AbsentBucket(_) => 0,
            Self::AbsentUser(_)
            | Self::AbsentAccount(_)
            | Self::AbsentKey(..)
            | Self::AbsentGrant(_) => 1,
            Self::User(_) | Self::Account(_) => 2,
            Self::Key(_) | Self::Bucket(_) => 3,
            Self::Grant(_) => 4,
        }
    }

    /// Returns the kind and the name of the entry for messages, such as `bucket photos`.
    pub fn subject(&self) -> String {
        match self {
            Self::AbsentBucket(name) => format!("bucket {name}"),
            Self::AbsentUser(id) => format!("user {id}"),
            Self::AbsentAccount(id) => format!("account {id}"),
            Self::Account(spec) => format!("account {}", spec.id.as_deref().unwrap_or_default()),
            Self::User(spec) => format!("user {}", spec.id.as_deref().unwrap_or_default()),
            Self::AbsentKey(key, _) => format!("access key {key}"),
            Self::Key(new) => format!("an access key of user {}", new.id),
            Self::Bucket(spec) => format!("bucket {}", spec.name),
            Self::AbsentGrant(spec) | Self::Grant(spec) => {
                format!(
                    "the grant of {} for {}/{}",
                    spec.user, spec.bucket, spec.folder
                )
            }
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

    /// Whether a user or an account has changed, which holds on all gateways only after the barrier.
    pub const fn needs_barrier(&self) -> bool {
        matches!(self, Self::User(UserChangeResult { changed: true, .. }))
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

impl Admin {
    /// Checks whether the entries can be applied in this order, and returns the first one that cannot.
    /// Changes nothing.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn check<'a>(
        &'a self,
        entries: &'a [Declaration],
    ) -> BoxFuture<'a, Result<Option<Rejection>, ChangeError>> {
        Box::pin(async move {
            let directory = self.users.directory().await?;
            let mut users = UserForecast::new(&self.users, &directory);
            let remaining = self.buckets_that_block_deletions(entries).await?;
            for (index, entry) in entries.iter().enumerate() {
                let checked = match entry {
                    Declaration::AbsentBucket(name) => self.buckets.check_removal(name).await,
                    Declaration::AbsentUser(id) => users.remove(Subject::User, id, &remaining),
                    Declaration::AbsentAccount(id) => {
                        users.remove(Subject::Account, id, &remaining)
                    }
                    Declaration::User(spec) => {
                        self.check_owner(&mut users, Subject::User, spec).await
                    }
                    Declaration::Account(spec) => {
                        self.check_owner(&mut users, Subject::Account, spec).await
                    }
                    Declaration::AbsentKey(key, user) => users.remove_key(key, user.as_deref()),
                    Declaration::Key(new) => {
                        self.manager.require_format(KEY_TERMS_VERSION).await?;
                        users.provision_key(new)
                    }
                    Declaration::Bucket(spec) => self.buckets.check(spec, users.principals()).await,
                    Declaration::AbsentGrant(_) => Ok(()),
                    Declaration::Grant(spec) => {
                        access::check(self, spec, entries, &directory, users.principals()).await
                    }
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
        })
    }

    /// Applies one entry, and logs the result. Writes nothing if the cluster already matches the entry.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. The call can be repeated safely.
    pub fn provision<'a>(
        &'a self,
        entry: &'a Declaration,
    ) -> BoxFuture<'a, Result<Provisioned, ChangeError>> {
        Box::pin(async move {
            let done = match entry {
                Declaration::AbsentBucket(name) => {
                    Provisioned::Bucket(self.buckets.remove(name).await?)
                }
                Declaration::AbsentUser(id) => {
                    let directory = self.users.directory().await?;
                    absent(id, self.users.remove_stored(&directory, id).await)?
                }
                Declaration::AbsentAccount(id) => absent(id, accounts::remove(self, id).await)?,
                Declaration::Account(spec) => {
                    Provisioned::User(self.provision_owner(Subject::Account, spec).await?)
                }
                Declaration::User(spec) => {
                    Provisioned::User(self.provision_owner(Subject::User, spec).await?)
                }
                Declaration::AbsentKey(key, _) => absent(key, self.users.remove_key(key).await)?,
                Declaration::Key(new) => Provisioned::User(self.users.provision_key(new).await?),
                Declaration::Bucket(spec) => {
                    let users = Principals::new(&self.users.directory().await?);
                    Provisioned::Bucket(self.buckets.provision(spec, &users).await?)
                }
                Declaration::AbsentGrant(spec) => {
                    Provisioned::User(access::provision_absent(self, spec).await?)
                }
                Declaration::Grant(spec) => Provisioned::User(access::provision(self, spec).await?),
            };
            done.log();
            Ok(done)
        })
    }

    async fn check_owner(
        &self,
        users: &mut UserForecast<'_>,
        subject: Subject,
        spec: &UserSpec,
    ) -> Result<(), ProvisionError> {
        if subject == Subject::Account || spec.quota.is_some() {
            self.manager.require_format(IDENTITY_VERSION).await?;
        }
        users.provision(subject, spec)
    }

    /// Returns the buckets that could prevent the deletion of a user: all that the entries do not delete.
    /// The list is empty if the entries delete no user.
    async fn buckets_that_block_deletions(
        &self,
        entries: &[Declaration],
    ) -> Result<Vec<BucketEntry>, ChangeError> {
        let deletes_user = |entry| {
            matches!(
                entry,
                &(Declaration::AbsentUser(_) | Declaration::AbsentAccount(_))
            )
        };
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

pub(crate) async fn barrier(admin: &Admin) -> Result<(), ChangeError> {
    admin.users.barrier().await;
    Ok(())
}

/// Converts the result of a deletion, which also succeeds if its subject does not exist.
fn absent(
    id: &str,
    removed: Result<UserChangeResult, ChangeError>,
) -> Result<Provisioned, ChangeError> {
    Ok(Provisioned::User(match removed {
        Err(ChangeError::NoSuch(text)) => users::done(&id, false, text),
        removed => removed?,
    }))
}
