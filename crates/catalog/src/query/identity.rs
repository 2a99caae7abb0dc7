//! Lists the changes of identity records and accounts.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::namespace::RootView;
use cairn_types::namespace::identity::{
    AccountChanges, BATCH_BYTES_MAX, IdentityTransaction, IdentityVersion, RecordChanges,
};

use crate::error::Error;
use crate::record::account::AccountRow;
use crate::record::identity::RevisionRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of changed records in a page.
const MAX_PAGE_LEN: usize = 1_000;

/// Returns the version of the identities from the root group's rows, with two point reads.
///
/// # Errors
/// The rows cannot be read.
pub fn identity_version(store: &dyn Store) -> Result<IdentityVersion, StoreError> {
    let accounts = record::get(store, &key::root::identities())?.unwrap_or_default();
    let totals = record::get(store, &key::identity::totals())?.unwrap_or_default();
    Ok(IdentityVersion {
        accounts: accounts.epoch,
        records: Epoch::new(totals.revision),
    })
}

/// Returns the number of bytes by which a transaction would lengthen the identity records.
///
/// # Errors
/// The rows cannot be read.
pub fn identity_growth(
    store: &dyn Store,
    transaction: &IdentityTransaction,
) -> Result<usize, StoreError> {
    let mut before = 0;
    let mut after = 0_usize;
    for (record, value) in &transaction.writes {
        let len = |value: &Bytes| record.name.len() + value.len();
        after += value.as_ref().map_or(0, len);
        if let Some(RevisionRow(revision)) = record::get(store, &key::identity::record(record))?
            && let Some(stored) = record::get(store, &key::identity::change(revision))?
        {
            before += stored.value.as_ref().map_or(0, len);
        }
    }
    Ok(after.saturating_sub(before))
}

/// Whether an account owns at least one identity record.
pub(crate) fn has_records(store: &dyn Store, owner: &CanonicalId) -> Result<bool, StoreError> {
    let prefix = key::identity::records_of(owner);
    Ok(!record::scan::<RevisionRow>(store, &prefix, &prefix, 1)?.is_empty())
}

pub(super) fn changes(store: &dyn Store, after: IdentityVersion) -> Result<RootView, Error> {
    let totals = record::get(store, &key::identity::totals())?.unwrap_or_default();
    let mut page = RecordChanges {
        version: identity_version(store)?,
        forgotten_through: Epoch::new(totals.forgotten_through),
        changes: Vec::new(),
        truncated: false,
        accounts: None,
    };
    let table = key::identity::changes();
    let first = key::identity::change(Epoch::new(after.records.get().saturating_add(1)));
    let mut cursor = record::cursor_at(store, &table, first.as_bytes())?;
    let mut read_len = 0;
    while let Some((row_key, value)) = cursor.current()
        && row_key.starts_with(&table)
    {
        read_len += value.len();
        if page.changes.len() == MAX_PAGE_LEN || read_len > BATCH_BYTES_MAX {
            page.truncated = true;
            return Ok(RootView::IdentityChanges(page));
        }
        page.changes
            .push(record::decode(Bytes::copy_from_slice(value))?);
        cursor.next()?;
    }
    page.accounts = account_changes(store, after.accounts, page.version.accounts)?;
    Ok(RootView::IdentityChanges(page))
}

/// Returns `None` if the ring lacks one of the changes: it was overwritten, or made under an older apply
/// version, or a restore has skipped its epoch.
fn account_changes(
    store: &dyn Store,
    after: Epoch,
    current: Epoch,
) -> Result<Option<AccountChanges>, StoreError> {
    if after > current {
        return Ok(None);
    }
    let mut changed = BTreeSet::new();
    for previous in after.get()..current.get() {
        let epoch = Epoch::new(previous + 1);
        let row = record::get(store, &key::identity::account_change(epoch))?;
        let Some(row) = row.filter(|row| row.epoch == epoch) else {
            return Ok(None);
        };
        changed.insert(row.account);
    }
    let mut accounts = AccountChanges::default();
    for id in changed {
        match record::get(store, &key::root::account(&id))? {
            Some(AccountRow(entry)) => accounts.written.push(entry),
            None => accounts.deleted.push(id),
        }
    }
    Ok(Some(accounts))
}
