//! Immutable snapshot of all identities, with its lookups.

mod arns;
mod collisions;
mod table;
mod trust;
mod update;

use std::fmt;
use std::sync::Arc;

use cairn_cluster_client::Identities;
use cairn_policy::Convention;
use cairn_types::account::{AccessKeyId, CanonicalId};
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{IdentityVersion, RecordKey};
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::record::{LastUses, RecordName, id};
use crate::{AccessKey, Entity, IdentityError, LastUse, Record, Role, User, UserKind};

pub(crate) use table::Table;
use table::{Counters, Tables};

/// Number of the account whose root is the cluster's root user.
pub const DEFAULT_ACCOUNT: &str = "000000000000";

/// Returns the name of an owner in commands and metrics. Only the id of the `root` user is not its name.
pub fn owner_name<'a>(owner: &'a CanonicalId, root: &CanonicalId) -> &'a str {
    if owner == root {
        DEFAULT_ACCOUNT
    } else {
        owner.as_str()
    }
}

/// Account of the built-in managed policies.
pub const AWS_ACCOUNT: &str = "aws";

/// All accounts, users, groups, roles, policies and providers at one version. Lookups take logarithmic time.
#[derive(Clone)]
pub struct Directory {
    /// Canonical id of the cluster's root user.
    pub(crate) root: CanonicalId,
    pub(crate) convention: Convention,
    pub(crate) version: IdentityVersion,
    pub(crate) tables: Tables,
    accounts: Arc<Identities>,
    /// Revision and length of each record, also of unreadable ones.
    stored: RedBlackTreeMapSync<RecordKey, (Epoch, usize)>,
    /// Records of standalone users; `None` for an unreadable one.
    additions: HashTrieMapSync<CanonicalId, Option<User>>,
    /// Access key ids of IAM users, each with the id of its user.
    keys: RedBlackTreeSetSync<(String, String)>,
    /// Aliases by account.
    aliases: HashTrieMapSync<String, String>,
    /// Last uses by the id of a user or role.
    pub(crate) last_uses: HashTrieMapSync<String, LastUses>,
    /// Uses of managed policies, by `usage_key`.
    attachments: Counters,
    boundaries: Counters,
    /// Stored bytes of each account's entities.
    account_bytes: Counters,
    /// Length of the names and values of all records.
    total_bytes: usize,
}

/// Uses of a managed policy in one account.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PolicyUsage {
    /// Number of users, groups and roles that the policy is attached to.
    pub attachments: usize,
    /// Number of users and roles whose permissions boundary is the policy.
    pub boundaries: usize,
}

impl Directory {
    /// Returns the record with this unique id, of any account.
    pub fn get<R: Record>(&self, id: &str) -> Option<&R> {
        R::table(self).get(id).map(Arc::as_ref)
    }

    /// Returns the record with this name, regardless of case. Standalone users whose names differ only in
    /// case are found by their exact names only.
    pub fn find<R: Record>(&self, account: &str, name: &str) -> Option<&R> {
        let named: Vec<&R> = R::table(self).named(account, name).collect();
        let is_unique = named.len() == 1;
        named
            .into_iter()
            .find(|record| is_unique || record.entity().name == name)
    }

    /// Returns an account's records, sorted by name regardless of case, that follow the name `after`.
    pub fn list<'a, R: Record>(
        &'a self,
        account: &str,
        after: Option<&str>,
    ) -> impl Iterator<Item = &'a R> + use<'a, R> {
        R::table(self).after(account, after.unwrap_or_default())
    }

    /// Returns the listings of all accounts, one after the other.
    pub fn all<R: Record>(&self) -> impl Iterator<Item = &R> {
        R::table(self).all()
    }

    /// Returns the length of an account's listing.
    pub fn count<R: Record>(&self, account: &str) -> usize {
        R::table(self).counts.get(account)
    }

    /// Counts the uses of a managed policy by the entities of an account.
    pub fn policy_usage(&self, account: &str, policy_id: &str) -> PolicyUsage {
        let key = usage_key(account, policy_id);
        PolicyUsage {
            attachments: self.attachments.get(&key),
            boundaries: self.boundaries.get(&key),
        }
    }

    /// Returns a long-term access key and its user, whether or not they are active.
    pub fn key(&self, access_key: &str) -> Option<(&User, &AccessKey)> {
        let user: &User =
            if let Some((account, _)) = self.accounts.key(&AccessKeyId::parse(access_key).ok()?) {
                self.get(&id::of_account(account))?
            } else {
                let first = (access_key.to_owned(), String::new());
                let (_, user_id) = self.keys.range(first..).next()?;
                self.get(user_id)?
            };
        Some((user, user.key(access_key)?))
    }

    /// Returns the stored accounts: standalone users and the roots of accounts.
    pub const fn accounts(&self) -> &Arc<Identities> {
        &self.accounts
    }

    /// Returns the standalone user or the account's root with this canonical id.
    pub fn stored_user(&self, id: &CanonicalId) -> Option<&User> {
        self.get(&id::of_account(&self.accounts.account(id)?.account))
    }

    /// Whether the owner that an entity acts for is suspended: see [`Entity::owner`].
    pub fn has_suspended_owner(&self, entity: &Entity) -> bool {
        let owner = entity.owner().and_then(|id| self.stored_user(&id));
        owner.is_some_and(|owner| owner.is_suspended)
    }

    /// Returns an id for the owner of a bucket that, unlike the canonical id, no later standalone user gets.
    pub fn owner_id(&self, canonical_id: &str) -> Option<&str> {
        if canonical_id == self.root.as_str() {
            return Some(DEFAULT_ACCOUNT);
        }
        let user = self.stored_user(&CanonicalId::parse(canonical_id).ok()?)?;
        Some(&user.entity.id)
    }

    /// Whether the owner with this result of `owner_id` still exists.
    pub fn has_owner(&self, id: &str) -> bool {
        id == DEFAULT_ACCOUNT || self.get::<User>(id).is_some()
    }

    /// Returns the root of an account; `None` for the default account, whose root is configured.
    pub fn account_root(&self, account: &str) -> Option<&User> {
        self.get::<User>(account)
            .filter(|user| user.kind() == UserKind::AccountRoot)
    }

    /// Whether an account with this number exists.
    pub fn has_account(&self, account: &str) -> bool {
        account == DEFAULT_ACCOUNT || self.account_root(account).is_some()
    }

    /// Whether any record belongs to this stored account, or to the cluster's root user.
    pub fn has_records(&self, owner: &CanonicalId) -> bool {
        self.record_keys(owner).next().is_some()
    }

    /// Whether the id was retired by `Transaction::retire`, and nobody has taken it since.
    pub fn is_retired(&self, id: &CanonicalId) -> bool {
        self.stored.contains_key(&self.retired_key(id))
    }

    pub(crate) fn retired_key(&self, id: &CanonicalId) -> RecordKey {
        RecordName::Retired(id.as_str()).key(self.root.clone())
    }

    /// Returns the alias of an account.
    pub fn alias(&self, account: &str) -> Option<&str> {
        self.aliases.get(account).map(String::as_str)
    }

    /// Returns the last recorded use of a long-term access key.
    pub fn key_last_use(&self, access_key: &str) -> Option<&LastUse> {
        let (user, _) = self.key(access_key)?;
        self.last_use(&user.entity.id, access_key)
    }

    /// Returns the last recorded request of a session of a role.
    pub fn role_last_use(&self, role: &Role) -> Option<&LastUse> {
        self.last_use(&role.entity.id, &role.entity.id)
    }

    pub(crate) fn last_use(&self, holder_id: &str, id: &str) -> Option<&LastUse> {
        self.last_uses.get(holder_id)?.by_id.get(id)
    }

    /// Returns a number that grows with each change.
    pub(crate) fn generation(&self) -> u64 {
        self.version
            .accounts
            .get()
            .wrapping_add(self.version.records.get())
    }

    pub(crate) fn has_alias(&self, alias: &str) -> bool {
        self.aliases.values().any(|taken| taken == alias)
    }

    /// Whether `user` is a standalone user whose policies cannot be decoded.
    pub(crate) fn is_unreadable(&self, user: &User) -> bool {
        self.record_key(user)
            .is_ok_and(|key| matches!(self.additions.get(&key.owner), Some(None)))
    }

    /// Returns the canonical id of an account's root.
    pub(crate) fn owner(&self, account: &str) -> Result<CanonicalId, IdentityError> {
        if account == DEFAULT_ACCOUNT {
            return Ok(self.root.clone());
        }
        let root = self
            .account_root(account)
            .and_then(|_| CanonicalId::parse(account).ok());
        root.ok_or_else(|| IdentityError::Unreadable(account.to_owned()))
    }

    /// Returns the key under which a record is stored.
    pub(crate) fn record_key<R: Record>(&self, record: &R) -> Result<RecordKey, IdentityError> {
        let entity = record.entity();
        if entity.account == AWS_ACCOUNT {
            return Err(IdentityError::Unmodifiable(
                "a built-in policy cannot be changed",
            ));
        }
        if record
            .as_user()
            .is_some_and(|user| user.kind() != UserKind::Iam)
        {
            let owner = CanonicalId::parse(&entity.name)
                .map_err(|_| IdentityError::Unreadable(entity.id.clone()))?;
            return Ok(RecordName::Additions.key(owner));
        }
        Ok(RecordName::Entity(R::KIND, &entity.id).key(self.owner(&entity.account)?))
    }

    /// Returns the keys of all records of an owner.
    pub(crate) fn record_keys<'a>(
        &'a self,
        owner: &'a CanonicalId,
    ) -> impl Iterator<Item = &'a RecordKey> {
        let first = RecordKey {
            owner: owner.clone(),
            name: "".into(),
        };
        let keys = self.stored.range(first..).map(|(key, _)| key);
        keys.take_while(move |key| key.owner == *owner)
    }

    /// Returns the revision and the length of a record; both are 0 if it does not exist.
    pub(crate) fn stored(&self, key: &RecordKey) -> (Epoch, usize) {
        self.stored.get(key).copied().unwrap_or((Epoch::new(0), 0))
    }

    pub(crate) fn account_bytes(&self, account: &str) -> usize {
        self.account_bytes.get(account)
    }

    pub(crate) const fn total_bytes(&self) -> usize {
        self.total_bytes
    }
}

impl fmt::Debug for Directory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "directory at {:?}", self.version)
    }
}

fn usage_key(account: &str, policy_id: &str) -> String {
    [account, policy_id].join("/")
}
