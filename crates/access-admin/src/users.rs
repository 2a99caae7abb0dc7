//! Standalone users and the roots of accounts: creation, changes and deletion.
//!
//! The child modules have their further access keys (`keys`), the encryption of secrets (`secrets`), the same
//! changes for IAM users (`iam`), the ids of deleted users (`retired`), and the keys that sign links (`sessions`).

mod iam;
mod keys;
mod listing;
mod result;
mod retired;
mod secrets;
mod sessions;
mod spec;
mod subject;

use std::fmt::Display;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, IdentityService};
use cairn_master_key::{ClusterKeyList, MasterKeys};
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::printable::{HELP_NAME_RULE, requests_help};
use cairn_types::account::{Account, CanonicalId};
use cairn_types::namespace::AccountMutation;
use cairn_types::namespace::root::BucketEntry;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use keys::{NewKey, Terms, parse_expiry};
pub use listing::{Key, User};
pub use result::UserChangeResult;
use secrets::check_free;
pub use secrets::key_in_use;
pub use spec::UserSpec;
use spec::parse_email;
pub use subject::{Subject, check_distinct, parse_id};

/// Changes to a user's attributes. A field that is `None` keeps its current value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserEdit {
    /// Canonical id of the user.
    pub id: String,
    /// New human-readable name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// New e-mail address. An empty string removes the address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Whether the user is suspended: requests signed with its keys are rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspended: Option<bool>,
}

/// Users of a cluster, or the roots of its accounts. A change holds on all gateways after `barrier`, or else
/// after two seconds.
#[derive(Clone)]
pub struct Users {
    service: IdentityService,
    master_keys: Option<MasterKeys>,
    cluster_keys: ClusterKeyList,
    subject: Subject,
}

impl Users {
    /// Creates a `Users` that manages the users of `service`. Without a master key, access keys cannot be created.
    pub fn new(
        service: IdentityService,
        master_keys: Option<MasterKeys>,
        cluster_keys: ClusterKeyList,
    ) -> Self {
        Self {
            service,
            master_keys,
            cluster_keys,
            subject: Subject::User,
        }
    }

    /// Returns the service that holds all identities of the process.
    pub const fn service(&self) -> &IdentityService {
        &self.service
    }

    /// Returns a `Users` whose changes apply to this kind of subject.
    #[must_use]
    pub fn of(&self, subject: Subject) -> Self {
        Self {
            subject,
            ..self.clone()
        }
    }

    /// Waits until all earlier changes hold for the next request on every gateway.
    pub fn barrier(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.service.barrier().await;
        })
    }

    /// Returns the standalone users, sorted by id, and then the IAM users of each account.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn list(&self) -> BoxFuture<'_, Result<Vec<User>, ChangeError>> {
        Box::pin(async move {
            let directory = self.directory().await?;
            let standalone = Subject::User
                .entries(&directory)
                .map(|entry| User::of_standalone(&directory, entry));
            let iam = directory.all().filter(|user| subject::is_iam(user));
            Ok(standalone
                .chain(iam.map(|user| User::of_iam(&directory, user)))
                .collect())
        })
    }

    /// Creates a user with an access key. Missing values are generated. The secret is returned only here.
    /// Nothing is changed if the id, the e-mail address or the key is in use.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn add<'a>(
        &'a self,
        spec: &'a UserSpec,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            if spec.quota.is_some() {
                return Err(ChangeError::refused("quota: set it after the creation"));
            }
            let account = spec.account(self.subject)?;
            let key_pair = self.key_pair(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
            let directory = self.directory().await?;
            let identities = directory.accounts();
            self.check_master_key(&directory)?;
            let id = account.id.clone();
            if let Some(entry) = identities.account(&id) {
                return Err(subject::exists(&entry.account));
            }
            if requests_help(id.as_str()) {
                return Err(ChangeError::Refused(format!("id: {HELP_NAME_RULE}")));
            }
            check_free(&directory, &key_pair.id)?;
            if !spec.inherits
                && let Some(inheritance) = self.inheritance(&directory, &id).await
            {
                return Err(ChangeError::refused(format!(
                    "{inheritance}. Choose another id{note}",
                    note = CommandLineNote("add --inherit if it is the same holder")
                )));
            }
            let put_key = self.sealed_key(identities, &id, &key_pair).await?;
            self.put_account(|_| Ok(account.clone()), true).await?;
            self.change(put_key).await?;
            Ok(UserChangeResult::with_new_key(
                &id,
                &key_pair,
                &format!("created {} {id}", self.subject),
            ))
        })
    }

    /// Changes attributes of a user.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn edit<'a>(
        &'a self,
        edit: &'a UserEdit,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let directory = self.directory().await?;
            if let Some(user) = self.find_iam(&directory, &edit.id) {
                return self.edit_iam(user, edit).await;
            }
            let before = self.subject.find(&directory, &edit.id)?;
            let edited = |latest: &Directory| {
                let mut account = self.subject.find(latest, before.id.as_str())?.clone();
                if let Some(name) = &edit.display_name {
                    account.display_name.clone_from(name);
                }
                if let Some(email) = &edit.email {
                    account.email = parse_email(email)?;
                }
                account.is_suspended = edit.suspended.unwrap_or(account.is_suspended);
                subject::check_attributes(&account)?;
                Ok(account)
            };
            let changed = edited(&directory)? != *before;
            if changed {
                self.put_account(edited, false).await?;
            }
            Ok(self.edited(&before.id, changed, edit))
        })
    }

    /// Deletes a user with its access keys, policies and memberships. A user that owns a bucket cannot be
    /// deleted.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn remove<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let directory = self.directory().await?;
            match self.find_iam(&directory, name) {
                Some(user) => self.remove_iam(user).await,
                None => self.remove_stored(&directory, name).await,
            }
        })
    }

    /// Deletes a standalone user or the root of an account. Does not look among the IAM users.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn remove_stored<'a>(
        &'a self,
        directory: &'a Directory,
        name: &'a str,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let id = &self.subject.find(directory, name)?.id;
            let references = self.references(id).await;
            let retires = references.is_some();
            let deleting = self.service.change_without_barrier(|transaction| {
                transaction.change_account(AccountMutation::Delete { id: id.clone() })?;
                if retires {
                    transaction.retire(id);
                }
                Ok::<_, ChangeError>(())
            });
            deleting.await?;
            let warning =
                references.map(|places| format!("{places}: do not give the id to somebody else"));
            Ok(self.deleted(id).with_warning(warning))
        })
    }

    /// Returns whether a stored user of any kind has this access key.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub fn has_key<'a>(&'a self, access_key: &'a str) -> BoxFuture<'a, Result<bool, ChangeError>> {
        Box::pin(async move { Ok(self.directory().await?.key(access_key).is_some()) })
    }

    /// Returns the id under which the quota of a standalone user or an account is stored.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub async fn find_owner(&self, name: &str) -> Result<CanonicalId, ChangeError> {
        if self.subject == Subject::Account && name == DEFAULT_ACCOUNT {
            return Ok(self.service.config().root.identity.id.clone());
        }
        let directory = self.directory().await?;
        match self.subject.find(&directory, name) {
            Ok(account) => Ok(account.id.clone()),
            Err(ChangeError::NoSuch(text)) if self.subject == Subject::User => {
                Err(ChangeError::NoSuch(format!(
                    "standalone {text}; an IAM user has the quota of its account"
                )))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the result for a user or an account that was updated, or was up to date.
    pub fn updated(&self, id: &impl Display, changed: bool) -> UserChangeResult {
        let text = if changed {
            format!("updated {} {id}", self.subject)
        } else {
            format!("{} {id} is up to date", self.subject)
        };
        UserChangeResult::new(id, changed, text)
    }

    /// Like `updated`, and states the effect of a suspension.
    fn edited(&self, id: &impl Display, changed: bool, edit: &UserEdit) -> UserChangeResult {
        let mut result = self.updated(id, changed);
        if edit.suspended == Some(true) {
            result.done += ": it is suspended, so clients get InvalidAccessKeyId for all its keys";
        }
        result
    }

    fn deleted(&self, id: &impl Display) -> UserChangeResult {
        UserChangeResult::new(
            id,
            true,
            format!("deleted {} {id} and its access keys", self.subject),
        )
    }

    /// Returns all identities as they are now.
    ///
    /// # Errors
    /// `ChangeError::Unavailable`.
    pub async fn directory(&self) -> Result<Arc<Directory>, ChangeError> {
        let fetched = self.service.latest().await;
        fetched.map_err(|error| ChangeError::Unavailable(format!("nothing was changed: {error}")))
    }

    /// Stores the account that `build` derives from the latest directory, so that no concurrent change is undone.
    /// With `is_new`, the id must be free.
    ///
    /// # Errors
    /// The error of `build`, and all kinds of `ChangeError`.
    pub async fn put_account(
        &self,
        build: impl Fn(&Directory) -> Result<Account, ChangeError> + Send + Sync,
        is_new: bool,
    ) -> Result<(), ChangeError> {
        let changing = self.service.change_without_barrier(|transaction| {
            let account = build(transaction.directory())?;
            let stored = transaction.directory().accounts();
            let all = stored.entries().iter().map(|entry| &entry.account);
            check_distinct(&account, all, |id| Some(&stored.account(id)?.account))?;
            Ok(transaction.change_account(AccountMutation::Put { account, is_new })?)
        });
        changing.await
    }

    async fn change(&self, change: AccountMutation) -> Result<(), ChangeError> {
        let changing = self
            .service
            .change_without_barrier(|transaction| Ok(transaction.change_account(change.clone())?));
        changing.await
    }
}

/// Checks that a user or an account owns none of `buckets`, and so can be deleted.
///
/// # Errors
/// `ChangeError::Refused`, which names the bucket.
pub fn check_owns_none(
    subject: Subject,
    id: &str,
    buckets: &[BucketEntry],
) -> Result<(), ChangeError> {
    match buckets.iter().find(|bucket| bucket.owner == id) {
        Some(BucketEntry { name, .. }) => {
            let reason = format!("the {subject} owns bucket {name}: delete the bucket first");
            Err(ChangeError::Refused(reason))
        }
        None => Ok(()),
    }
}
