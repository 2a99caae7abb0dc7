//! Predicts the effect of a provisioning file on the users, without changing the cluster.

use std::collections::HashMap;
use std::sync::Arc;

use cairn_access_admin::users::{
    NewKey, Subject, UserSpec, Users, check_distinct, check_owns_none, key_in_use, parse_id,
};
use cairn_admin_api::ChangeError;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, UserKind};
use cairn_types::account::{AccessKeyId, CanonicalId, EmailAddress};
use cairn_types::namespace::root::BucketEntry;

use super::principals::Principals;
use crate::conflict::{Conflict, ProvisionError};

/// Users and accounts as they will be after the entries that have been checked so far.
pub(super) struct UserForecast<'a> {
    users: &'a Users,
    /// Identities as they are now.
    directory: &'a Directory,
    principals: Principals,
    key_owners: HashMap<AccessKeyId, CanonicalId>,
    /// Owner of each e-mail address. The addresses are in lowercase.
    email_owners: HashMap<String, CanonicalId>,
}

impl<'a> UserForecast<'a> {
    pub(super) fn new(users: &'a Users, directory: &'a Arc<Directory>) -> Self {
        let mut key_owners = HashMap::new();
        let mut email_owners = HashMap::new();
        for entry in directory.accounts().entries() {
            let id = &entry.account.id;
            key_owners.extend(entry.keys.iter().map(|key| (key.id.clone(), id.clone())));
            if let Some(email) = &entry.account.email {
                email_owners.insert(email.to_lowercase(), id.clone());
            }
        }
        Self {
            users,
            directory,
            principals: Principals::new(directory),
            key_owners,
            email_owners,
        }
    }

    /// Returns the users that will exist.
    pub(super) fn principals(&self) -> &Principals {
        &self.principals
    }

    /// Checks that `user::apply` would succeed, and records its effect.
    pub(super) fn provision(
        &mut self,
        subject: Subject,
        spec: &UserSpec,
    ) -> Result<(), ProvisionError> {
        spec.check(subject)?;
        self.users.check_master_key(self.directory)?;
        let account = spec.account(subject)?;
        let id = account.id.clone();
        let stored = &self.principals.stored;
        check_distinct(&account, stored.values(), |id| stored.get(id))?;
        let named = self.directory.check_standalone_name(&account);
        named.map_err(|error| {
            Conflict::of(
                "id",
                format!(
                    "IAM {error}: choose another id, or name that user only under keys and grants"
                ),
            )
        })?;
        let key_pair = self
            .users
            .key_pair(spec.access_key.as_deref(), spec.secret_key.as_deref());
        let key = key_pair
            .map_err(|error| Conflict::of("access_key", error))?
            .id;
        if self.key_owners.get(&key).is_some_and(|owner| *owner != id) || self.is_of_iam_user(&key)
        {
            return Err(Conflict::of("access_key", key_in_use(&key)).into());
        }
        self.key_owners.insert(key, id.clone());
        self.release_email(&id);
        if let Some(email) = account.email.as_ref().map(EmailAddress::to_lowercase)
            && let Some(owner) = self.email_owners.insert(email, id.clone())
        {
            let reason = format!("the e-mail address belongs to user {owner}");
            return Err(Conflict::of("email", reason).into());
        }
        self.principals.stored.insert(id, account);
        Ok(())
    }

    /// Checks the values and the user of a further access key, and that nobody else will have the key.
    pub(super) fn provision_key(&self, new: &NewKey) -> Result<(), ProvisionError> {
        let key_pair = self
            .users
            .key_pair(new.access_key.as_deref(), new.secret_key.as_deref());
        let key = key_pair?.id;
        new.terms.to_stored().check().map_err(ChangeError::from)?;
        self.users.check_master_key(self.directory)?;
        let owner = self.key_owners.get(&key);
        let is_taken = if let Some(user) = self.users.find_iam(self.directory, &new.id) {
            owner.is_some() || (self.is_of_iam_user(&key) && user.key(key.as_str()).is_none())
        } else if self.principals.get(&new.id).map(Subject::of) == Some(Subject::User) {
            owner.is_some_and(|owner| owner.as_str() != new.id) || self.is_of_iam_user(&key)
        } else {
            return Err(Conflict::of("user", format!("user {} does not exist", new.id)).into());
        };
        if is_taken {
            return Err(Conflict::of("access_key", key_in_use(&key)).into());
        }
        Ok(())
    }

    /// Checks that an access key belongs to the user that its entry names.
    pub(super) fn remove_key(&self, key: &str, user: Option<&str>) -> Result<(), ProvisionError> {
        if let Some(((holder, _), name)) = self.directory.key(key).zip(user)
            && self.users.find_holder(self.directory, name).ok() != Some(holder)
        {
            let reason = format!("the key belongs to {}", holder.entity.name);
            return Err(Conflict::of("user", reason).into());
        }
        Ok(())
    }

    /// Checks that a user or an account owns none of `buckets`, and records its deletion with its access keys.
    pub(super) fn remove(
        &mut self,
        subject: Subject,
        id: &str,
        buckets: &[BucketEntry],
    ) -> Result<(), ProvisionError> {
        let id = parse_id(id)?;
        if self.principals.stored.get(&id).map(Subject::of) != Some(subject) {
            return Ok(());
        }
        check_owns_none(subject, id.as_str(), buckets)
            .map_err(|error| Conflict::of("absent", error))?;
        self.principals.stored.remove(&id);
        self.key_owners.retain(|_, owner| *owner != id);
        self.release_email(&id);
        Ok(())
    }

    /// Whether an IAM user of a remaining account has the key.
    fn is_of_iam_user(&self, key: &AccessKeyId) -> bool {
        self.directory.key(key.as_str()).is_some_and(|(user, _)| {
            let account = &user.entity.account;
            user.kind() == UserKind::Iam
                && (account == DEFAULT_ACCOUNT || self.principals.get(account).is_some())
        })
    }

    /// Makes the e-mail address that a user has now available to other users.
    fn release_email(&mut self, id: &CanonicalId) {
        let entry = self.directory.accounts().account(id);
        if let Some(email) = entry.and_then(|entry| entry.account.email.as_ref()) {
            self.email_owners.remove(&email.to_lowercase());
        }
    }
}
