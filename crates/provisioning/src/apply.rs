//! Makes the accounts, users, keys, buckets and grants of a cluster match declarations.
//!
//! Provisioning has two phases. [`check`] compares all entries with the cluster and changes nothing. [`apply`]
//! then applies one entry at a time. A file that conflicts with the cluster therefore has no effect, unless
//! another client causes the conflict between the two phases. Between them, `preview` describes what `apply` would change,
//! and `losses` finds the changes that need an operator's consent.

pub(crate) mod bucket;
mod forecast;
mod grant;
pub(crate) mod losses;
pub(crate) mod preview;
pub(crate) mod principals;
mod user;

use std::collections::HashSet;

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::users::{Subject, UserChangeResult};
use cairn_admin_api::ChangeError;
use cairn_types::namespace::root::BucketEntry;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::conflict::{Conflict, ProvisionError, Rejection};
use crate::declaration::Declaration;

pub use bucket::BucketChangeResult;
use forecast::UserForecast;
use principals::Principals;

/// Result of applying one entry, in the format of `cairn admin provision --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Provisioned {
    /// Result for a user, an account, an access key or a grant, which has the field `id`.
    User(UserChangeResult),
    /// Result for a bucket, which has the field `bucket`.
    Bucket(BucketChangeResult),
}

impl Provisioned {
    /// Returns the line that describes the result for humans.
    pub fn done(&self) -> &str {
        match self {
            Self::User(result) => &result.done,
            Self::Bucket(result) => &result.done,
        }
    }

    /// Whether anything was changed.
    pub const fn is_changed(&self) -> bool {
        match self {
            Self::User(result) => result.changed,
            Self::Bucket(result) => result.changed,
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

/// Checks whether the entries can be applied in this order, and returns the first one that cannot. Changes nothing.
pub(crate) fn check<'a>(
    admin: &'a AccessAdmin,
    entries: &'a [Declaration],
) -> BoxFuture<'a, Result<Option<Rejection>, ChangeError>> {
    Box::pin(async move {
        let directory = admin.users.directory().await?;
        let mut users = UserForecast::new(&admin.users, &directory);
        let remaining = buckets_that_block_deletions(admin, entries).await?;
        for (index, entry) in entries.iter().enumerate() {
            let checked = match entry {
                Declaration::AbsentBucket(name) => {
                    bucket::check_removal(&admin.buckets, name).await
                }
                Declaration::AbsentUser(id) => users.remove(Subject::User, id, &remaining),
                Declaration::AbsentAccount(id) => users.remove(Subject::Account, id, &remaining),
                Declaration::User(spec) => users.provision(Subject::User, spec),
                Declaration::Account(spec) => users.provision(Subject::Account, spec),
                Declaration::AbsentKey(key, user) => users.remove_key(key, user.as_deref()),
                Declaration::Key(new) => users.provision_key(new),
                Declaration::Bucket(spec) => {
                    bucket::check(&admin.buckets, spec, users.principals()).await
                }
                Declaration::AbsentGrant(_) => Ok(()),
                Declaration::Grant(spec) => {
                    grant::check(admin, spec, entries, &directory, users.principals()).await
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

/// Applies one entry, and logs the result. Writes nothing if the cluster already matches the entry, so the call
/// can be repeated safely after any error.
pub(crate) fn apply<'a>(
    admin: &'a AccessAdmin,
    entry: &'a Declaration,
) -> BoxFuture<'a, Result<Provisioned, ChangeError>> {
    Box::pin(async move {
        let AccessAdmin { users, buckets, .. } = admin;
        let done = match entry {
            Declaration::AbsentBucket(name) => {
                Provisioned::Bucket(bucket::remove(buckets, name).await?)
            }
            Declaration::AbsentUser(id) => {
                let directory = users.directory().await?;
                absent(id, users.remove_stored(&directory, id).await)?
            }
            Declaration::AbsentAccount(id) => absent(id, admin.remove_account(id).await)?,
            Declaration::Account(spec) => {
                Provisioned::User(user::apply(admin, Subject::Account, spec).await?)
            }
            Declaration::User(spec) => {
                Provisioned::User(user::apply(admin, Subject::User, spec).await?)
            }
            Declaration::AbsentKey(key, _) => absent(key, users.remove_key(key).await)?,
            Declaration::Key(new) => Provisioned::User(user::apply_key(users, new).await?),
            Declaration::Bucket(spec) => {
                let principals = Principals::new(&users.directory().await?);
                Provisioned::Bucket(bucket::apply(buckets, spec, &principals).await?)
            }
            Declaration::AbsentGrant(spec) => Provisioned::User(grant::remove(admin, spec).await?),
            Declaration::Grant(spec) => Provisioned::User(grant::apply(admin, spec).await?),
        };
        done.log();
        Ok(done)
    })
}

/// Returns the buckets that could prevent the deletion of a user: all that the entries do not delete.
/// The list is empty if the entries delete no user.
async fn buckets_that_block_deletions(
    admin: &AccessAdmin,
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
    let mut buckets = admin.buckets.entries().await?;
    let deleted = entries.iter().filter_map(|entry| match entry {
        Declaration::AbsentBucket(name) => Some(name.as_str()),
        _ => None,
    });
    let deleted: HashSet<&str> = deleted.collect();
    buckets.retain(|bucket| !deleted.contains(bucket.name.as_str()));
    Ok(buckets)
}

/// Converts the result of a deletion, which also succeeds if its subject does not exist.
fn absent(
    id: &str,
    removed: Result<UserChangeResult, ChangeError>,
) -> Result<Provisioned, ChangeError> {
    Ok(Provisioned::User(match removed {
        Err(ChangeError::NoSuch(text)) => UserChangeResult::new(&id, false, text),
        removed => removed?,
    }))
}

#[cfg(test)]
mod tests;
