//! Changes of standalone users and of the roots of accounts, which are stored as accounts.

use cairn_keys::KeyError;
use cairn_types::account::{AccessKeyId, Account, CanonicalId, IssuedKey, SealedSecret};
use cairn_types::namespace::AccountMutation;
use cairn_types::time::Timestamp;

use super::{Transaction, full_name};
use crate::vacant_name::VacantName;
use crate::{AccessKey, DEFAULT_ACCOUNT, IdentityError, User, UserKind};

impl Transaction<'_> {
    /// Changes a stored account or one of its keys. A deletion includes the account's records, of which there
    /// must be fewer than 1,000.
    ///
    /// # Errors
    /// `NameTaken` or `KeyTaken` if an IAM user has the name or the key. The root group checks the rest.
    pub fn change_account(&mut self, mutation: AccountMutation) -> Result<(), IdentityError> {
        let directory = self.directory;
        match &mutation {
            AccountMutation::Put { account, .. } => {
                directory.check_standalone_name(account)?;
                self.remove(directory.retired_key(&account.id));
                self.taken_name =
                    Some(VacantName::of_account(account)).filter(|name| !name.is_taken(directory));
            }
            AccountMutation::PutKey { key, .. } => {
                let holder = directory.key(key.id.as_str());
                if holder.is_some_and(|(user, _)| user.kind() == UserKind::Iam) {
                    return Err(IdentityError::KeyTaken(key.id.to_string()));
                }
            }
            AccountMutation::Delete { id } if *id != directory.root => {
                let entry = directory.accounts().account(id);
                self.freed_name = entry.map(|entry| VacantName::of_account(&entry.account));
                for key in directory.record_keys(id) {
                    self.remove(key.clone());
                }
            }
            AccountMutation::Delete { .. }
            | AccountMutation::DeleteKey { .. }
            | AccountMutation::ResealKeys { .. } => {}
        }
        // The head is not written: each change that writes it has a condition on the accounts.
        self.conditions.insert(self.head_key(DEFAULT_ACCOUNT)?);
        self.is_serial = true;
        self.accounts.push(mutation);
        Ok(())
    }

    /// Records that something may still name the id of a deleted account.
    pub fn retire(&mut self, id: &CanonicalId) {
        self.write(self.directory.retired_key(id), &self.now.as_millis());
    }

    /// Stores the keys and the suspension of a user in its account, and everything else in a record.
    pub(super) fn put_stored_user(&mut self, old: &User, user: &User) -> Result<(), IdentityError> {
        if full_name(old) != full_name(user) {
            return Err(IdentityError::Unmodifiable(
                "the name and the path of a standalone user cannot be changed",
            ));
        }
        let unreadable = || IdentityError::Unreadable(old.entity.id.clone());
        let owner = self.directory.record_key(old)?.owner;
        let entry = self
            .directory
            .accounts()
            .account(&owner)
            .ok_or_else(unreadable)?;
        if user.is_suspended != old.is_suspended {
            let account = Account {
                is_suspended: user.is_suspended,
                ..entry.account.clone()
            };
            self.change_account(AccountMutation::Put {
                account,
                is_new: false,
            })?;
        }
        for key in entry
            .keys
            .iter()
            .filter(|key| user.key(key.id.as_str()).is_none())
        {
            self.change_account(AccountMutation::DeleteKey { id: key.id.clone() })?;
        }
        for key in user.keys.iter().filter(|key| !old.keys.contains(key)) {
            let account = owner.clone();
            let key = issued_key(key).ok_or(KeyError::Damaged)?;
            self.change_account(AccountMutation::PutKey { account, key })?;
        }
        let added = additions(user);
        let added_before = additions(old);
        if added == added_before {
            return Ok(());
        }
        if old.kind() == UserKind::AccountRoot {
            return Err(IdentityError::Unmodifiable(
                "the root of an account has no policies, groups or tags",
            ));
        }
        // Overwriting the record would lift the denials in it.
        if self.directory.is_unreadable(old) {
            return Err(unreadable());
        }
        self.is_serial = true;
        self.store(Some(&added_before), &added)
    }
}

/// Returns a user without the parts that its account stores.
fn additions(user: &User) -> User {
    User {
        keys: Vec::new(),
        is_suspended: false,
        ..user.clone()
    }
}

fn issued_key(key: &AccessKey) -> Option<IssuedKey> {
    Some(IssuedKey {
        id: AccessKeyId::parse(&key.id).ok()?,
        secret: SealedSecret::new(key.sealed.clone().into()).ok()?,
        created: Timestamp::from_millis(key.created_ms),
        is_active: key.is_active,
    })
}
