//! Construction of a directory from the stored accounts and records.

use std::sync::Arc;

use cairn_cluster_client::{Identities, IdentitySnapshot};
use cairn_policy::{Convention, managed};
use cairn_types::account::{AccountEntry, CanonicalId};
use cairn_types::namespace::identity::{IdentityVersion, RecordChange, RecordKey};
use prost::Message;
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::{AWS_ACCOUNT, Counters, DEFAULT_ACCOUNT, Directory, Tables, usage_key};
use crate::record::{AccountHead, LastUses, RecordName, decode, id};
use crate::{
    AccessKey, Entity, Group, Kind, ManagedPolicy, OidcProvider, Record, Role, Topic, User,
    UserKind,
};

impl IdentitySnapshot for Directory {
    fn set_accounts(&mut self, accounts: Arc<Identities>, changed: &[CanonicalId]) {
        let previous = std::mem::replace(&mut self.accounts, accounts);
        for owner in changed {
            if let Some(entry) = previous.account(owner) {
                self.replace::<User>(&id::of_account(&entry.account), None);
            }
            self.update_stored_user(owner);
        }
    }

    fn apply_records(&mut self, changes: Vec<RecordChange>) {
        for RecordChange {
            key,
            revision,
            value,
        } in changes
        {
            let is_present = self.apply_record(&key, value.as_deref());
            if let Some((_, old_len)) = self.stored.get(&key) {
                self.total_bytes -= key.name.len() + old_len;
            }
            let Some(value) = value else {
                self.stored.remove_mut(&key);
                continue;
            };
            if !is_present {
                tracing::error!(owner = %key.owner, record = %key.name, "failed to decode an identity record");
            }
            self.total_bytes += key.name.len() + value.len();
            self.stored.insert_mut(key, (revision, value.len()));
        }
    }

    fn set_version(&mut self, version: IdentityVersion) {
        self.version = version;
    }
}

impl Directory {
    /// Creates a directory that has only the built-in policies.
    pub(crate) fn new(root: CanonicalId, convention: Convention) -> Self {
        let mut tables = Tables::default();
        for built_in in managed::all() {
            let mut policy = ManagedPolicy {
                entity: Entity {
                    id: built_in.id.clone(),
                    account: AWS_ACCOUNT.to_owned(),
                    name: built_in.name.to_owned(),
                    path: "/".to_owned(),
                    ..Entity::default()
                },
                description: built_in.description.to_owned(),
                ..ManagedPolicy::default()
            };
            policy.add_version(built_in.document.clone(), 0);
            tables.policies.insert(policy);
        }
        Self {
            root,
            convention,
            version: IdentityVersion::default(),
            tables,
            accounts: Arc::default(),
            stored: RedBlackTreeMapSync::default(),
            additions: HashTrieMapSync::default(),
            keys: RedBlackTreeSetSync::default(),
            aliases: HashTrieMapSync::default(),
            last_uses: HashTrieMapSync::default(),
            attachments: Counters::default(),
            boundaries: Counters::default(),
            account_bytes: Counters::default(),
            total_bytes: 0,
        }
    }

    /// Replaces or removes a record, and returns whether there is a readable value. The previous value never
    /// stays in effect.
    fn apply_record(&mut self, key: &RecordKey, value: Option<&[u8]>) -> bool {
        let Some(name) = RecordName::parse(&key.name) else {
            return false;
        };
        let is_default = key.owner == self.root || name == RecordName::Additions;
        let account = if is_default {
            DEFAULT_ACCOUNT
        } else {
            key.owner.as_str()
        };
        if matches!(name, RecordName::Additions | RecordName::Entity(..)) {
            let (_, old_len) = self.stored(key);
            let len = value.map_or(0, <[u8]>::len);
            self.account_bytes
                .add(account, len.cast_signed() - old_len.cast_signed());
        }
        match name {
            RecordName::Head => {
                let head = value.and_then(|value| AccountHead::decode(value).ok());
                let alias = head.as_ref().and_then(|head| head.alias.clone());
                set(&mut self.aliases, account.to_owned(), alias);
                head.is_some()
            }
            RecordName::LastUses(id) => {
                let uses = value.and_then(|value| LastUses::decode(value).ok());
                set(&mut self.last_uses, id.to_owned(), uses);
                self.last_uses.contains_key(id)
            }
            RecordName::Retired(_) => value.is_some(),
            RecordName::Additions => {
                let is_standalone = |user: &User| user.kind() == UserKind::Standalone;
                let additions = value.map(|value| decode(value).filter(is_standalone));
                let is_present = matches!(additions, Some(Some(_)));
                set(&mut self.additions, key.owner.clone(), additions);
                self.update_stored_user(&key.owner);
                is_present
            }
            RecordName::Entity(kind, id) => match kind {
                Kind::User => self.apply_entity::<User>(account, id, value),
                Kind::Group => self.apply_entity::<Group>(account, id, value),
                Kind::Role => self.apply_entity::<Role>(account, id, value),
                Kind::Policy => self.apply_entity::<ManagedPolicy>(account, id, value),
                Kind::Provider => self.apply_entity::<OidcProvider>(account, id, value),
                Kind::Topic => self.apply_entity::<Topic>(account, id, value),
            },
        }
    }

    fn apply_entity<R: Record>(&mut self, account: &str, id: &str, value: Option<&[u8]>) -> bool {
        let record = value.and_then(decode::<R>).filter(|record| {
            let is_iam = |user: &User| user.kind == i32::from(UserKind::Iam);
            let entity = record.entity();
            entity.id == id && entity.account == account && record.as_user().is_none_or(is_iam)
        });
        let is_present = record.is_some();
        self.replace(id, record);
        is_present
    }

    /// Builds the user that a stored account appears as.
    fn update_stored_user(&mut self, owner: &CanonicalId) {
        let Some(AccountEntry { account, keys }) = self.accounts.account(owner) else {
            return;
        };
        let additions = self
            .additions
            .get(owner)
            .cloned()
            .flatten()
            .unwrap_or_default();
        let (kind, number) = if account.is_account_root {
            (UserKind::AccountRoot, owner.as_str())
        } else {
            (UserKind::Standalone, DEFAULT_ACCOUNT)
        };
        let keys = keys.iter().map(|key| AccessKey {
            id: key.id.to_string(),
            created_ms: key.created.as_millis(),
            is_active: key.is_active,
            sealed: key.secret.as_bytes().to_vec(),
        });
        let id = id::of_account(account);
        let user = User {
            entity: Entity {
                id: id.clone(),
                account: number.to_owned(),
                name: owner.to_string(),
                path: "/".to_owned(),
                created_ms: account.created.as_millis(),
                tags: additions.entity.tags,
            },
            keys: keys.collect(),
            is_suspended: account.is_suspended,
            kind: kind.into(),
            ..additions
        };
        self.replace(&id, Some(user));
    }

    fn replace<R: Record>(&mut self, id: &str, record: Option<R>) {
        if let Some(old) = R::table_mut(self).remove(id) {
            self.count_policies(&*old, -1);
            for key in key_entries(&*old) {
                self.keys.remove_mut(&key);
            }
        }
        if let Some(record) = record {
            self.count_policies(&record, 1);
            for key in key_entries(&record) {
                self.keys.insert_mut(key);
            }
            R::table_mut(self).insert(record);
        }
    }

    fn count_policies<R: Record>(&mut self, record: &R, change: isize) {
        let Some(permissions) = record.held_policies() else {
            return;
        };
        let account = &record.entity().account;
        for id in &permissions.attached {
            self.attachments.add(&usage_key(account, id), change);
        }
        if let Some(id) = &permissions.boundary {
            self.boundaries.add(&usage_key(account, id), change);
        }
    }
}

/// Returns the entries that a record has in the index of access keys.
fn key_entries<R: Record>(record: &R) -> impl Iterator<Item = (String, String)> {
    let user = record.as_user().filter(|user| user.kind() == UserKind::Iam);
    let keys = user.into_iter().flat_map(|user| &user.keys);
    keys.map(|key| (key.id.clone(), record.entity().id.clone()))
}

fn set<K: Eq + std::hash::Hash, V>(map: &mut HashTrieMapSync<K, V>, key: K, value: Option<V>) {
    if let Some(value) = value {
        map.insert_mut(key, value);
    } else {
        map.remove_mut(&key);
    }
}
