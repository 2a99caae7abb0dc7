//! Changes of access keys and their terms.

use super::Transaction;
use crate::{AccessKey, DEFAULT_ACCOUNT, IdentityError, KeyPair, KeyTerms, User, UserKind};

impl Transaction<'_> {
    /// Adds an active access key without terms to a user, and stores the user.
    ///
    /// # Errors
    /// Those of `set_key` and `put`.
    pub fn add_key(&mut self, user: User, pair: &KeyPair) -> Result<AccessKey, IdentityError> {
        self.add_key_with_terms(user, pair, KeyTerms::default())
    }

    /// Adds an active access key to a user, and stores the user. Empty terms are not stored.
    ///
    /// # Errors
    /// `InvalidTerms` if the key would be expired, and those of `set_key` and `put`.
    pub fn add_key_with_terms(
        &mut self,
        mut user: User,
        pair: &KeyPair,
        terms: KeyTerms,
    ) -> Result<AccessKey, IdentityError> {
        let id = pair.id.as_str();
        if user.key(id).is_some() {
            return Err(IdentityError::KeyTaken(id.to_owned()));
        }
        if terms.is_expired(self.now) {
            return Err(IdentityError::InvalidTerms(
                "expiry is in the past".to_owned(),
            ));
        }
        if terms != KeyTerms::default() {
            user.key_terms.insert(id.to_owned(), terms);
        }
        self.set_key(&mut user, pair)?;
        let key = user.key(id).cloned().expect("set above");
        self.put(user)?;
        Ok(key)
    }

    /// Adds an active access key to `user`, or replaces the secret of one, which ends its sessions. The user must
    /// then be stored with `put`.
    ///
    /// # Errors
    /// `KeyTaken` if somebody else has the key, or `SealingKeyMissing`.
    pub fn set_key(&mut self, user: &mut User, pair: &KeyPair) -> Result<(), IdentityError> {
        let id = pair.id.to_string();
        let holder = self.directory.key(&id);
        if id == self.config.root_key
            || holder.is_some_and(|(holder, _)| holder.entity.id != user.entity.id)
        {
            return Err(IdentityError::KeyTaken(id));
        }
        let owner = self.directory.record_key(user)?.owner;
        let Some(sealed) = self.sealing_keys.seal(user, &owner, pair) else {
            self.missing_key = Some(user.kind());
            return Err(IdentityError::SealingKeyMissing);
        };
        if user.kind() == UserKind::Iam {
            // Access key ids are unique across accounts.
            self.rewrite_head(DEFAULT_ACCOUNT)?;
        }
        match user.keys.iter_mut().find(|key| key.id == id) {
            Some(key) => key.sealed = sealed,
            None => user.keys.push(AccessKey {
                id,
                created_ms: self.now.as_millis(),
                is_active: true,
                sealed,
            }),
        }
        Ok(())
    }

    /// Drops the terms of the keys that a user no longer has, and checks those that have changed.
    pub(super) fn prepare_terms(&self, user: &mut User) -> Result<(), IdentityError> {
        user.key_terms
            .retain(|id, _| user.keys.iter().any(|key| key.id == *id));
        if user.kind() == UserKind::AccountRoot && !user.key_terms.is_empty() {
            return Err(IdentityError::Unmodifiable(
                "keys of an account's root have no name, expiry or policy: create an IAM user",
            ));
        }
        let old = self.directory.get::<User>(&user.entity.id);
        user.key_terms
            .iter()
            .filter(|(id, terms)| old.and_then(|old| old.key_terms.get(*id)) != Some(*terms))
            .try_for_each(|(_, terms)| terms.check())
    }

    /// Removes the last uses of the keys that a user no longer has, because their ids can be used again.
    pub(super) fn forget_removed_keys(
        &mut self,
        old: &User,
        user: &User,
    ) -> Result<(), IdentityError> {
        let Some(stored) = self.directory.last_uses.get(&old.entity.id) else {
            return Ok(());
        };
        let mut remaining = stored.clone();
        remaining.by_id.retain(|id, _| user.key(id).is_some());
        if remaining == *stored {
            return Ok(());
        }
        self.put_last_uses(old, &remaining)
    }
}
