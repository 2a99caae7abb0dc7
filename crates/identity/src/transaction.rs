//! Changes of identities, collected against one snapshot and applied atomically.
//!
//! A transaction has a condition on each record that it writes. If it changes anything that the checks of
//! other changes read (the existence and names of entities, attachments, memberships), it also rewrites the
//! head record of the account. So such changes of one account are serial, and all others are concurrent.

mod accounts;
mod keys;
mod room;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_types::namespace::AccountMutation;
use cairn_types::namespace::identity::{IdentityTransaction, RecordKey};
use cairn_types::time::Timestamp;
use prost::Message;

use crate::key_pair::SealingKeys;
use crate::record::{AccountHead, LastUses, RecordName, id};
use crate::vacant_name::VacantName;
use crate::{
    DEFAULT_ACCOUNT, Directory, Entity, IdentityConfig, IdentityError, Limits, Record, UserKind,
};

/// Change that is being prepared. Its reads and checks do not see its own writes, so it should put each
/// record once, and create at most one entity of a kind.
pub struct Transaction<'a> {
    directory: &'a Directory,
    config: &'a IdentityConfig,
    limits: Limits,
    sealing_keys: &'a SealingKeys,
    now: Timestamp,
    /// Records that must not have changed since the snapshot.
    conditions: BTreeSet<RecordKey>,
    writes: BTreeMap<RecordKey, Option<Bytes>>,
    accounts: Vec<AccountMutation>,
    /// Whether the change depends on a head record or on the stored accounts.
    pub(crate) is_serial: bool,
    /// Kind of user for which `SealingKeyMissing` was returned. The error itself cannot carry the kind to
    /// `IdentityService::change`, because callers convert it to their own type.
    pub(crate) missing_key: Option<UserKind>,
    /// Name of the principal that the change creates or renames.
    pub(crate) taken_name: Option<VacantName>,
    /// Name of the principal that the change deletes.
    pub(crate) freed_name: Option<VacantName>,
}

impl<'a> Transaction<'a> {
    pub(crate) const fn new(
        directory: &'a Directory,
        config: &'a IdentityConfig,
        sealing_keys: &'a SealingKeys,
        now: Timestamp,
    ) -> Self {
        Self {
            directory,
            config,
            limits: config.limits,
            sealing_keys,
            now,
            conditions: BTreeSet::new(),
            writes: BTreeMap::new(),
            accounts: Vec::new(),
            is_serial: false,
            missing_key: None,
            taken_name: None,
            freed_name: None,
        }
    }

    /// Returns the snapshot that the change is based on.
    pub const fn directory(&self) -> &'a Directory {
        self.directory
    }

    /// Returns the time of the change.
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// Raises the limits that identities from MinIO commonly exceed.
    pub fn widen_limits(&mut self) {
        self.limits = self.limits.widened();
    }

    /// Returns an empty record with a new id, for `put`.
    pub fn create<R: Record>(&self, account: &str, name: &str, path: &str) -> R {
        let mut record = R::default();
        *record.entity_mut() = Entity {
            id: id::for_entity(R::KIND),
            account: account.to_owned(),
            name: name.to_owned(),
            path: path.to_owned(),
            created_ms: self.now.as_millis(),
            tags: Vec::new(),
        };
        record
    }

    /// Stores a new or changed record. The groups and policies that it refers to must be in the snapshot.
    ///
    /// # Errors
    /// `NameTaken`, `LimitExceeded`, `InvalidTerms`, `Unmodifiable` or `Unreadable`.
    pub fn put<R: Record>(&mut self, mut record: R) -> Result<(), IdentityError> {
        if let Some(user) = <dyn std::any::Any>::downcast_mut(&mut record) {
            self.prepare_terms(user)?;
        }
        let entity = record.entity();
        let limits = self.limits;
        let old = self.directory.get::<R>(&entity.id);
        if old == Some(&record) {
            return Ok(());
        }
        self.check_quotas(old, &record)?;
        if let Some((old, user)) = old.and_then(R::as_user).zip(record.as_user()) {
            self.forget_removed_keys(old, user)?;
            if old.kind() != UserKind::Iam {
                return self.put_stored_user(old, user);
            }
        }
        if old.is_none_or(|old| full_name(old) != full_name(&record)) {
            self.check_name(&record)?;
            self.taken_name = VacantName::of_record(&record);
        }
        if old.is_none() {
            limits.check_count(R::KIND, self.directory.count::<R>(&entity.account) + 1)?;
        }
        self.store(old, &record)
    }

    /// Deletes a record with its keys, policies and memberships. The calling code checks that a group has no
    /// members and that a policy is unused: whoever refers to a missing record loses all permissions.
    ///
    /// # Errors
    /// `Unmodifiable` for a built-in policy.
    pub fn delete<R: Record>(&mut self, record: &R) -> Result<(), IdentityError> {
        let entity = record.entity();
        let key = self.directory.record_key(record)?;
        if record
            .as_user()
            .is_some_and(|user| user.kind() != UserKind::Iam)
        {
            return self.change_account(AccountMutation::Delete { id: key.owner });
        }
        self.remove(RecordName::LastUses(&entity.id).key(key.owner.clone()));
        self.freed_name = VacantName::of_record(record);
        self.remove(key);
        self.rewrite_head(&entity.account)
    }

    /// Sets or removes the alias of an account.
    ///
    /// # Errors
    /// `AliasTaken` if any account has the alias.
    pub fn set_alias(&mut self, account: &str, alias: Option<String>) -> Result<(), IdentityError> {
        if let Some(alias) = alias
            .as_ref()
            .filter(|alias| self.directory.has_alias(alias))
        {
            return Err(IdentityError::AliasTaken(alias.clone()));
        }
        // Aliases are unique across accounts.
        self.rewrite_head(DEFAULT_ACCOUNT)?;
        self.write(self.head_key(account)?, &AccountHead { alias });
        Ok(())
    }

    /// Stores the last uses of a user's keys or of a role, unless that holder changes meanwhile.
    pub(crate) fn put_last_uses<R: Record>(
        &mut self,
        holder: &R,
        uses: &LastUses,
    ) -> Result<(), IdentityError> {
        let key = self.directory.record_key(holder)?;
        self.is_serial |= holder
            .as_user()
            .is_some_and(|user| user.kind() != UserKind::Iam);
        self.write(
            RecordName::LastUses(&holder.entity().id).key(key.owner.clone()),
            uses,
        );
        self.conditions.insert(key);
        Ok(())
    }

    /// Makes sure that a record does not exist after the change.
    pub(crate) fn remove(&mut self, key: RecordKey) {
        let (revision, _) = self.directory.stored(&key);
        if revision.get() != 0 {
            self.writes.insert(key.clone(), None);
        }
        self.conditions.insert(key);
    }

    /// Returns the form that the root group applies; `None` if nothing changes.
    pub(crate) fn finish(self) -> Option<IdentityTransaction> {
        if self.writes.is_empty() && self.accounts.is_empty() {
            return None;
        }
        let conditions = self.conditions.into_iter().map(|key| {
            let (revision, _) = self.directory.stored(&key);
            (key, revision)
        });
        Some(IdentityTransaction {
            conditions: conditions.collect(),
            accounts_epoch: self.is_serial.then_some(self.directory.version.accounts),
            accounts: self.accounts,
            writes: self.writes.into_iter().collect(),
        })
    }

    fn check_name<R: Record>(&self, record: &R) -> Result<(), IdentityError> {
        let entity = record.entity();
        let mut namesakes = R::table(self.directory).named(&entity.account, &entity.name);
        if namesakes.any(|other| other.entity().id != entity.id)
            || record
                .as_user()
                .is_some_and(|user| self.directory.has_arn_of_stored_user(user))
        {
            let kind = R::KIND;
            let name = entity.name.clone();
            return Err(IdentityError::NameTaken { kind, name });
        }
        Ok(())
    }

    fn store<R: Record>(&mut self, old: Option<&R>, record: &R) -> Result<(), IdentityError> {
        let account = &record.entity().account;
        let key = self.directory.record_key(record)?;
        self.check_room(&key, old, record)?;
        if old.is_none_or(|old| {
            full_name(old) != full_name(record) || references(old).ne(references(record))
        }) {
            self.rewrite_head(account)?;
        }
        self.write(key, record);
        Ok(())
    }

    fn rewrite_head(&mut self, account: &str) -> Result<(), IdentityError> {
        self.is_serial = true;
        let key = self.head_key(account)?;
        if !self.writes.contains_key(&key) {
            let alias = self.directory.alias(account).map(str::to_owned);
            self.write(key, &AccountHead { alias });
        }
        Ok(())
    }

    fn head_key(&self, account: &str) -> Result<RecordKey, IdentityError> {
        Ok(RecordName::Head.key(self.directory.owner(account)?))
    }

    fn write(&mut self, key: RecordKey, value: &impl Message) {
        self.conditions.insert(key.clone());
        self.writes.insert(key, Some(value.encode_to_vec().into()));
    }
}

fn full_name<R: Record>(record: &R) -> (&str, &str) {
    (&record.entity().path, &record.entity().name)
}

/// Returns the ids of the policies and groups that a record refers to.
fn references<R: Record>(record: &R) -> impl Iterator<Item = &String> {
    let held = record.held_policies().into_iter();
    let groups = record.as_user().into_iter().flat_map(|user| &user.groups);
    held.flat_map(|held| held.attached.iter().chain(&held.boundary))
        .chain(groups)
}
