//! Creation and changes of IAM users. Results name such a user by its ARN.

use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, IdentityError, Kind, Transaction, User};
use cairn_policy::CanonicalId;
use futures::future::BoxFuture;

use super::subject::is_iam;
use super::{NewKey, Subject, UserChangeResult, UserEdit, Users};
use crate::grants::check_name;

impl Users {
    /// Creates the IAM user that `new` names in the default account, with that access key and no permissions. Stores
    /// both or neither.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn create_iam<'a>(
        &'a self,
        new: &'a NewKey,
    ) -> BoxFuture<'a, Result<UserChangeResult, ChangeError>> {
        Box::pin(async move {
            let name = new.id.as_str();
            check_name(Kind::User, name)?;
            let pair = self.key_pair(new.access_key.as_deref(), new.secret_key.as_deref())?;
            let directory = self.directory().await?;
            self.check_master_key(&directory)?;
            let creating = self.service.change_without_barrier(|transaction| {
                let user: User = transaction.create(DEFAULT_ACCOUNT, name, "/");
                let arn = transaction.directory().arn(&user);
                transaction.add_key_with_terms(user, &pair, new.terms.to_stored())?;
                Ok::<_, ChangeError>(arn)
            });
            let arn = creating.await?;
            let text = format!("created user {name}");
            Ok(UserChangeResult::with_new_key(&arn, &pair, &text))
        })
    }

    /// Deletes all that the IAM API has stored, in all accounts. Standalone users and the roots of accounts stay,
    /// with their access keys that have no terms. Returns whether there was anything to delete.
    ///
    /// # Errors
    /// All kinds of `ChangeError`. Some entities may have been deleted.
    pub fn purge_iam(&self) -> BoxFuture<'_, Result<bool, ChangeError>> {
        Box::pin(async move {
            let directory = self.directory().await?;
            let stored = directory
                .accounts()
                .entries()
                .iter()
                .map(|entry| &entry.account.id);
            // The records of standalone users go first, because they refer to groups and policies of the root user.
            let owners = stored.chain([&self.service.config().root.identity.id]);
            let owners: Vec<_> = owners
                .filter(|owner| directory.has_records(owner))
                .collect();
            for owner in &owners {
                if let Some(user) = directory.stored_user(owner) {
                    // Otherwise these keys would outlast their limits.
                    let removing = self.change_user(user, |transaction, mut user| {
                        user.keys
                            .retain(|key| !user.key_terms.contains_key(&key.id));
                        transaction.put(user)
                    });
                    removing.await?;
                }
                self.service.delete_records(owner).await?;
            }
            Ok(!owners.is_empty())
        })
    }

    /// Finds an IAM user by its ARN, or by its name in the default account. A standalone user with this id takes
    /// precedence.
    pub fn find_iam<'a>(&self, directory: &'a Directory, name: &str) -> Option<&'a User> {
        let stored = CanonicalId::parse(name)
            .ok()
            .and_then(|id| directory.stored_user(&id));
        let user = stored
            .or_else(|| directory.by_arn(name))
            .or_else(|| directory.find(DEFAULT_ACCOUNT, name));
        user.filter(|user| self.subject == Subject::User && is_iam(user))
    }

    pub(super) async fn edit_iam(
        &self,
        user: &User,
        edit: &UserEdit,
    ) -> Result<UserChangeResult, ChangeError> {
        if edit.display_name.is_some() || edit.email.is_some() {
            let reason = "an IAM user has no display name or e-mail address: give it tags through the IAM API";
            return Err(ChangeError::refused(reason));
        }
        let editing = self.change_user(user, |transaction, mut user| {
            user.is_suspended = edit.suspended.unwrap_or(user.is_suspended);
            transaction.put(user)
        });
        let changed = edit.suspended == Some(!user.is_suspended);
        Ok(self.edited(&editing.await?, changed, edit))
    }

    pub(super) async fn remove_iam(&self, user: &User) -> Result<UserChangeResult, ChangeError> {
        let removing = self.change_user(user, |transaction, user| transaction.delete(&user));
        Ok(self.deleted(&removing.await?))
    }

    /// Applies `change` to the latest state of any user. Returns the ARN of an IAM user, or else the id.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub async fn change_user(
        &self,
        user: &User,
        change: impl Fn(&mut Transaction<'_>, User) -> Result<(), IdentityError> + Send + Sync,
    ) -> Result<String, ChangeError> {
        let changing = self.service.change_without_barrier(|transaction| {
            let directory = transaction.directory();
            let deleted =
                || ChangeError::NoSuch(format!("user {} does not exist", user.entity.name));
            let latest: &User = directory.get(&user.entity.id).ok_or_else(deleted)?;
            change(transaction, latest.clone())?;
            Ok(if is_iam(latest) {
                directory.arn(latest)
            } else {
                latest.entity.name.clone()
            })
        });
        changing.await
    }
}
