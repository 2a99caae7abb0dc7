//! Consistency rules of the identity records.

use cairn_types::namespace::identity::{DELETIONS_KEPT, RecordChange};

use super::Row;
use crate::key::identity::IdentityKey;
use crate::query::identity::identity_version;
use crate::record::identity::{AccountChangeRow, IdentityTotalsRow, RevisionRow};
use crate::store::StoreError;
use crate::{key, record};

pub(super) fn check(row: &mut Row<'_, '_>, key: &IdentityKey) -> Result<(), StoreError> {
    let version = identity_version(row.audit.store)?;
    match key {
        IdentityKey::Totals => check_totals(row)?,
        IdentityKey::Record(record) => {
            let change = referenced_change(row)?;
            let has_value =
                change.is_some_and(|change| change.key == *record && change.value.is_some());
            row.require(has_value, "an identity record has no value");
            let cluster = row.get(&key::root::cluster())?;
            if !cluster.is_some_and(|cluster| cluster.is_root_user(&record.owner)) {
                let owner = key::root::account(&record.owner);
                row.require_row(&owner, "the owner of an identity record is missing")?;
            }
        }
        IdentityKey::Change(revision) => {
            let change: RecordChange = row.decode()?;
            let is_valid = change.revision == *revision && *revision <= version.records;
            row.require(is_valid, "a change of a record has a wrong revision");
            let latest = row.get(&key::identity::record(&change.key))?;
            let is_consistent = match change.value {
                Some(_) => latest == Some(RevisionRow(*revision)),
                None => latest.is_none_or(|latest| latest.0 > *revision),
            };
            row.require(is_consistent, "a change contradicts its record");
        }
        IdentityKey::Deletion => {
            let is_listed = referenced_change(row)?.is_some_and(|change| change.value.is_none());
            row.require(is_listed, "a deletion is missing from the changes");
        }
        IdentityKey::AccountChange => {
            let epoch = row.decode::<AccountChangeRow>()?.epoch;
            let slot = key::identity::account_change(epoch);
            let is_valid = slot.as_bytes() == row.key && epoch <= version.accounts;
            row.require(is_valid, "a change of an account has a wrong epoch");
        }
    }
    Ok(())
}

fn referenced_change(row: &Row<'_, '_>) -> Result<Option<RecordChange>, StoreError> {
    let RevisionRow(revision) = row.decode()?;
    row.get(&key::identity::change(revision))
}

fn check_totals(row: &mut Row<'_, '_>) -> Result<(), StoreError> {
    let totals: IdentityTotalsRow = row.decode()?;
    let changes: Vec<RecordChange> = record::all(row.audit.store, &key::identity::changes())?;
    let len: u64 = changes.iter().map(RecordChange::stored_len).sum();
    let problem = "the total length differs from that of the identity records";
    row.require(len == totals.total_len, problem);
    let deletions = changes.iter().filter(|change| change.value.is_none());
    let is_counted = deletions.count() as u64 == totals.deletion_count.min(DELETIONS_KEPT);
    row.require(
        is_counted,
        "the count of deletions differs from the number of rows",
    );
    Ok(())
}
