//! Transactions on identity records and the list of changes, compared with a simple reference model.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_catalog::{Txn, identity_version, restore_root};
use cairn_schema::proto::IdentityTotalsRecord;
use cairn_testkit::audit;
use cairn_types::account::Account;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{
    ACCOUNT_CHANGES_KEPT, DELETIONS_KEPT, IdentityTransaction, IdentityVersion, NAME_LEN_MAX,
    RecordChanges, RecordKey, TOTAL_BYTES_MAX, VALUE_LEN_MAX, VALUE_RESERVE_LEN,
};
use cairn_types::namespace::{
    AccountMutation, AccountRefusal, IDENTITY_RESERVE_VERSION, IDENTITY_VERSION, Refusal,
    RootMutation, RootQuery, RootReply, RootView,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::{ProptestConfig, Strategy, any, proptest};
use prost::Message;

use crate::accounts::{account, id};
use crate::group::{Group, malformed};
use crate::restore::meta_node;
use crate::root::{root, topology};

fn key(owner: &str, name: &str) -> RecordKey {
    RecordKey {
        owner: id(owner),
        name: name.into(),
    }
}

pub(crate) fn put_account(name: &str, is_account_root: bool) -> AccountMutation {
    let account = Account {
        is_account_root,
        ..account(name, None)
    };
    AccountMutation::Put {
        account,
        is_new: false,
    }
}

/// Creates a root group with the account `a`.
fn group() -> Group {
    let mut group = root();
    group.apply_version = IDENTITY_VERSION;
    add_account(&mut group, "a");
    group
}

fn add_account(group: &mut Group, name: &str) {
    let put = RootMutation::Account(put_account(name, true));
    group.mutate_root(put).unwrap();
}

fn commit(group: &mut Group, transaction: IdentityTransaction) -> Result<IdentityVersion, Refusal> {
    match group.mutate_root(RootMutation::Identity(transaction))? {
        RootReply::Identity(version) => Ok(version),
        other => panic!("{other:?}"),
    }
}

/// Gives records of the account `a` a value of `len` bytes, or deletes them.
fn write(
    group: &mut Group,
    names: impl IntoIterator<Item = impl ToString>,
    len: Option<usize>,
) -> Result<IdentityVersion, Refusal> {
    let value = len.map(|len| Bytes::from(vec![7; len]));
    let keys = names.into_iter().map(|name| key("a", &name.to_string()));
    let writes = keys.map(|key| (key, value.clone())).collect();
    commit(
        group,
        IdentityTransaction {
            writes,
            ..IdentityTransaction::default()
        },
    )
}

fn changes(group: &Group, after: IdentityVersion) -> RecordChanges {
    match group.query_root(RootQuery::IdentityChanges { after }) {
        Ok(RootView::IdentityChanges(page)) => page,
        other => panic!("{other:?}"),
    }
}

#[test]
fn root_user_owns_records_without_being_stored() {
    let mut group = group();
    let owner = topology(&group).cluster.to_string().repeat(2);
    let mut transaction = IdentityTransaction::default();
    transaction
        .writes
        .push((key(&owner, "user"), Some(Bytes::new())));
    commit(&mut group, transaction).unwrap();
    group.audit();
}

#[test]
fn transactions_and_pages_have_limits() {
    let mut group = group();
    for result in [
        write(&mut group, [""], Some(1)),
        write(&mut group, ["n".repeat(NAME_LEN_MAX + 1)], Some(1)),
        write(&mut group, ["twice", "twice"], Some(1)),
        write(&mut group, ["long"], Some(VALUE_LEN_MAX + 1)),
        write(&mut group, 0..4, Some(VALUE_LEN_MAX)),
        write(&mut group, 0..1_001, None),
    ] {
        assert_eq!(result, Err(malformed()));
    }
    let first = write(&mut group, 0..3, Some(VALUE_LEN_MAX)).unwrap();
    let second = write(&mut group, ["n".repeat(NAME_LEN_MAX)], Some(VALUE_LEN_MAX)).unwrap();
    write(&mut group, 3..1_003, Some(0)).unwrap();
    let pages = [IdentityVersion::default(), first, second].map(|after| changes(&group, after));
    let shapes = pages.map(|page| (page.changes.len(), page.truncated));
    assert_eq!(shapes, [(3, true), (1_000, true), (1_000, false)]);

    group.apply_version = IDENTITY_RESERVE_VERSION;
    let len_max = VALUE_LEN_MAX + VALUE_RESERVE_LEN;
    write(&mut group, ["long"], Some(len_max)).unwrap();
    assert_eq!(
        write(&mut group, ["long"], Some(len_max + 1)),
        Err(malformed())
    );
}

#[test]
fn full_store_accepts_only_changes_that_do_not_grow_it() {
    let mut group = group();
    let totals = IdentityTotalsRecord {
        total_len: TOTAL_BYTES_MAX - 10,
        ..IdentityTotalsRecord::default()
    };
    let row = [vec![1], totals.encode_to_vec()].concat();
    group.store.put(vec![0x70], row.into());
    assert_eq!(audit(&group.store).unwrap().len(), 1);
    for (name, len, fits) in [
        ("x", Some(10), false),
        ("x", Some(9), true),
        ("x", Some(9), true),
        ("y", Some(0), false),
        ("x", None, true),
        ("y", Some(9), true),
    ] {
        let refusal = (!fits).then_some(AccountRefusal::RecordsFull.into());
        assert_eq!(write(&mut group, [name], len).err(), refusal);
    }
}

#[test]
fn oldest_deletion_is_forgotten_when_too_many_follow() {
    let mut group = group();
    let before = write(&mut group, ["first"], Some(1)).unwrap();
    let deleted = write(&mut group, ["first"], None).unwrap();
    for _ in 0..DELETIONS_KEPT / 1_000 {
        assert_eq!(changes(&group, before).changes[0].revision, deleted.records);
        write(&mut group, 0..1_000, Some(1)).unwrap();
        write(&mut group, 0..1_000, None).unwrap();
    }
    let page = changes(&group, before);
    assert_eq!(page.forgotten_through, deleted.records);
    assert_eq!(page.changes[0].key, key("a", "0"));
    group.audit();
}

#[test]
fn changes_of_accounts_are_listed_only_if_none_is_missing() {
    let mut group = group();
    let count = |group: &Group, after| Some(changes(group, after).accounts?.written.len() as u64);
    let start = identity_version(&group.store).unwrap();
    for number in 0..ACCOUNT_CHANGES_KEPT {
        add_account(&mut group, &number.to_string());
    }
    assert_eq!(count(&group, start), Some(ACCOUNT_CHANGES_KEPT));
    let recent = identity_version(&group.store).unwrap();
    add_account(&mut group, "one-more");
    assert_eq!(
        [start, recent].map(|after| count(&group, after)),
        [None, Some(1)]
    );
    group.apply_version = IDENTITY_VERSION - 1;
    add_account(&mut group, "unlisted");
    assert_eq!(count(&group, recent), None);
}

#[test]
fn restore_keeps_the_records_and_uses_no_lost_revision_again() {
    let mut group = group();
    write(&mut group, ["kept"], Some(1)).unwrap();
    let backup = group.store.clone();
    add_account(&mut group, "lost");
    let lost = write(&mut group, 0..100, Some(1)).unwrap();
    group.store = backup;

    restore_root(&mut group.store, meta_node(), Vec::new(), "root", group.now).unwrap();

    assert_eq!(changes(&group, IdentityVersion::default()).changes.len(), 1);
    let page = changes(&group, lost);
    assert!(page.forgotten_through > lost.records && page.accounts.is_none());
    let next = write(&mut group, ["new"], Some(1)).unwrap();
    assert!(next.records > lost.records && next.accounts > lost.accounts);
    group.audit();
}

/// Reference model, and also a copy that follows the listed changes.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    /// `is_account_root` by id.
    accounts: BTreeMap<String, bool>,
    records: BTreeMap<RecordKey, (Epoch, Bytes)>,
    version: IdentityVersion,
}

fn increment(epoch: &mut Epoch) -> Epoch {
    *epoch = Epoch::new(epoch.get() + 1);
    *epoch
}

impl Model {
    fn revision(&self, key: &RecordKey) -> Epoch {
        self.records
            .get(key)
            .map_or(Epoch::new(0), |record| record.0)
    }

    fn committed(mut self, transaction: &IdentityTransaction) -> Result<Self, Refusal> {
        let mut conditions = transaction.conditions.iter();
        if conditions.any(|(key, revision)| self.revision(key) != *revision)
            || transaction
                .accounts_epoch
                .is_some_and(|epoch| epoch != self.version.accounts)
        {
            return Err(Refusal::PreconditionFailed);
        }
        for (key, value) in &transaction.writes {
            if value.is_none() && self.records.remove(key).is_some() {
                increment(&mut self.version.records);
            }
        }
        for change in &transaction.accounts {
            if self.change_account(change)? {
                increment(&mut self.version.accounts);
            }
        }
        for (key, value) in transaction.writes.clone() {
            let Some(value) = value else { continue };
            self.accounts
                .get(key.owner.as_str())
                .ok_or(AccountRefusal::NotFound)?;
            let revision = increment(&mut self.version.records);
            self.records.insert(key, (revision, value));
        }
        Ok(self)
    }

    /// Returns whether the change has an effect.
    fn change_account(&mut self, change: &AccountMutation) -> Result<bool, AccountRefusal> {
        match change {
            AccountMutation::Put { account, .. } => match self
                .accounts
                .insert(account.id.to_string(), account.is_account_root)
            {
                Some(was_root) if was_root != account.is_account_root => {
                    Err(AccountRefusal::Exists)
                }
                old => Ok(old.is_none()),
            },
            AccountMutation::Delete { id } if self.records.keys().any(|key| key.owner == *id) => {
                Err(AccountRefusal::HasRecords)
            }
            AccountMutation::Delete { id } => Ok(self.accounts.remove(id.as_str()).is_some()),
            other => panic!("{other:?}"),
        }
    }

    fn follow(&mut self, group: &Group) {
        let page = changes(group, self.version);
        for change in page.changes {
            match change.value {
                Some(value) => self.records.insert(change.key, (change.revision, value)),
                None => self.records.remove(&change.key),
            };
        }
        let accounts = page.accounts.unwrap();
        self.accounts
            .retain(|name, _| !accounts.deleted.contains(&id(name)));
        for account in accounts.written.into_iter().map(|entry| entry.account) {
            self.accounts
                .insert(account.id.to_string(), account.is_account_root);
        }
        self.version = page.version;
    }
}

/// Generates transactions without conditions. One owner's id is a prefix of the other's.
fn transaction() -> impl Strategy<Value = IdentityTransaction> {
    let change = ("ab?", any::<Option<bool>>()).prop_map(|(name, is_root)| match is_root {
        Some(is_root) => put_account(&name, is_root),
        None => AccountMutation::Delete { id: id(&name) },
    });
    let keys = ("ab?", "b?c").prop_map(|(owner, name)| key(&owner, &name));
    let writes = btree_map(keys, option::of("x{0,3}".prop_map_into()), 0..3);
    (vec(change, 0..2), writes).prop_map(|(accounts, writes)| IdentityTransaction {
        accounts,
        writes: writes.into_iter().collect(),
        ..IdentityTransaction::default()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(128) })]

    /// The conditions come from a copy that is only sometimes up to date, as at a gateway.
    #[test]
    fn transactions_and_copies_agree_with_the_model(steps in vec((transaction(), any::<[bool; 3]>()), 1..40)) {
        let mut group = group();
        let mut copy = Model::default();
        copy.version.accounts = Epoch::new(1);
        copy.follow(&group);
        let mut model = copy.clone();
        for (mut transaction, [checks_records, checks_accounts, follows]) in steps {
            let checked = transaction.writes.iter().filter(|_| checks_records);
            transaction.conditions = checked.map(|(key, _)| (key.clone(), copy.revision(key))).collect();
            transaction.accounts_epoch = checks_accounts.then_some(copy.version.accounts);
            let expected = model.clone().committed(&transaction);
            assert_eq!(commit(&mut group, transaction), expected.clone().map(|model| model.version));
            model = expected.unwrap_or(model);
            if follows {
                copy.follow(&group);
                assert_eq!(copy, model);
            }
        }
        group.audit();
    }
}
