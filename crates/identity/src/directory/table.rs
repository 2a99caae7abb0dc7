//! Records of one kind, by id and by name.

use std::sync::Arc;

use rpds::{HashTrieMapSync, RedBlackTreeMapSync};

use crate::{Group, ManagedPolicy, OidcProvider, Record, Role, Topic, User, UserKind};

/// One table for each kind of record.
#[derive(Clone, Default)]
pub(crate) struct Tables {
    pub(crate) users: Table<User>,
    pub(crate) groups: Table<Group>,
    pub(crate) roles: Table<Role>,
    pub(crate) policies: Table<ManagedPolicy>,
    pub(crate) providers: Table<OidcProvider>,
    pub(crate) topics: Table<Topic>,
}

/// Persistent index: a clone takes constant time, and shares all that is not changed afterwards.
#[derive(Clone, Default)]
pub(crate) struct Table<R> {
    by_id: HashTrieMapSync<String, Arc<R>>,
    /// The key has account, name in lowercase, name and id, separated by NUL. Names of standalone users may
    /// differ only in case, and two records may have one name until the last page of an update.
    by_name: RedBlackTreeMapSync<String, Arc<R>>,
    /// Number of listed records of each account.
    pub(super) counts: Counters,
}

impl<R: Record> Table<R> {
    pub(crate) fn get(&self, id: &str) -> Option<&Arc<R>> {
        self.by_id.get(id)
    }

    /// Returns the records that have this name in any case.
    pub(crate) fn named<'a>(
        &'a self,
        account: &str,
        name: &str,
    ) -> impl Iterator<Item = &'a R> + use<'a, R> {
        let prefix = format!("{account}\0{}", name.to_ascii_lowercase());
        let name = name.to_owned();
        // A requested name may contain the separator.
        self.range(format!("{prefix}\0"), format!("{prefix}\x01"))
            .filter(move |record| record.entity().name.eq_ignore_ascii_case(&name))
    }

    pub(super) fn after<'a>(
        &'a self,
        account: &str,
        name: &str,
    ) -> impl Iterator<Item = &'a R> + use<'a, R> {
        let start = format!("{account}\0{}\0{name}\x01", name.to_ascii_lowercase());
        self.range(start, format!("{account}\x01"))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &R> {
        self.by_name.values().map(Arc::as_ref)
    }

    /// Adds a record whose id the table does not have.
    pub(super) fn insert(&mut self, record: R) {
        let record = Arc::new(record);
        if let Some(key) = name_key(&*record) {
            self.by_name.insert_mut(key, Arc::clone(&record));
            self.counts.add(&record.entity().account, 1);
        }
        self.by_id.insert_mut(record.entity().id.clone(), record);
    }

    pub(super) fn remove(&mut self, id: &str) -> Option<Arc<R>> {
        let record = Arc::clone(self.get(id)?);
        self.by_id.remove_mut(id);
        if let Some(key) = name_key(&*record) {
            self.by_name.remove_mut(&key);
            self.counts.add(&record.entity().account, -1);
        }
        Some(record)
    }

    fn range(&self, start: String, end: String) -> impl Iterator<Item = &R> {
        self.by_name.range(start..end).map(|(_, record)| &**record)
    }
}

/// Persistent counters by name. Those at 0 take no memory.
#[derive(Clone, Default)]
pub(super) struct Counters(HashTrieMapSync<String, usize>);

impl Counters {
    pub(super) fn get(&self, name: &str) -> usize {
        self.0.get(name).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, name: &str, change: isize) {
        let count = self.get(name).saturating_add_signed(change);
        if count == 0 {
            self.0.remove_mut(name);
        } else {
            self.0.insert_mut(name.to_owned(), count);
        }
    }
}

/// Returns the key in `by_name`; `None` for the root of an account, which no name may lead to.
fn name_key<R: Record>(record: &R) -> Option<String> {
    let is_listed = record.as_user().map(User::kind) != Some(UserKind::AccountRoot);
    let entity = record.entity();
    let lowercase = entity.name.to_ascii_lowercase();
    is_listed.then(|| {
        [
            entity.account.as_str(),
            &lowercase,
            &entity.name,
            &entity.id,
        ]
        .join("\0")
    })
}
