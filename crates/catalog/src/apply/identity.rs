//! Applies transactions on identity records.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{
    BATCH_BYTES_MAX, IdentityTransaction, NAME_LEN_MAX, RecordChange, RecordKey, TOTAL_BYTES_MAX,
    TOTAL_RESERVE_BYTES, TRANSACTION_ITEMS_MAX, VALUE_LEN_MAX, VALUE_RESERVE_LEN,
};
use cairn_types::namespace::{AccountRefusal, IDENTITY_RESERVE_VERSION, Refusal, RootReply};

use super::context::{CommandContext, subtract};
use super::limits::require;
use super::{accounts, topology};
use crate::error::Error;
use crate::key;
use crate::query::identity::identity_version;
use crate::record::identity::{IdentityTotalsRow, RevisionRow};
use crate::store::StoreError;

pub(super) fn commit(
    context: &mut CommandContext<'_>,
    transaction: &IdentityTransaction,
) -> Result<RootReply, Error> {
    let cluster = topology::cluster(context)?;
    let (value_len_max, total_len_max) = size_limits(context.apply_version());
    check_limits(transaction, value_len_max)?;
    check_conditions(context, transaction)?;
    let mut totals = context.get(&key::identity::totals())?.unwrap_or_default();
    for (record, value) in &transaction.writes {
        if value.is_none() && remove(context, &mut totals, record)? {
            list_deletion(context, &mut totals, record)?;
        }
    }
    for change in &transaction.accounts {
        accounts::change(context, change)?;
    }
    for (record, value) in &transaction.writes {
        let Some(value) = value else { continue };
        if !cluster.is_root_user(&record.owner)
            && context.get(&key::root::account(&record.owner))?.is_none()
        {
            return Err(Refusal::from(AccountRefusal::NotFound).into());
        }
        remove(context, &mut totals, record)?;
        let revision = append(context, &mut totals, record, Some(value.clone()));
        context.put(key::identity::record(record), &revision);
    }
    if totals.total_len > total_len_max {
        return Err(Refusal::from(AccountRefusal::RecordsFull).into());
    }
    context.put(key::identity::totals(), &totals);
    Ok(RootReply::Identity(identity_version(context.rows())?))
}

/// Returns the maximum length of a value, and that of all records together.
const fn size_limits(apply_version: u32) -> (usize, u64) {
    if apply_version < IDENTITY_RESERVE_VERSION {
        return (VALUE_LEN_MAX, TOTAL_BYTES_MAX);
    }
    (
        VALUE_LEN_MAX + VALUE_RESERVE_LEN,
        TOTAL_BYTES_MAX + TOTAL_RESERVE_BYTES,
    )
}

fn check_limits(transaction: &IdentityTransaction, value_len_max: usize) -> Result<(), Refusal> {
    let counts = [
        transaction.conditions.len(),
        transaction.accounts.len(),
        transaction.writes.len(),
    ];
    let is_valid = counts.iter().all(|count| *count <= TRANSACTION_ITEMS_MAX);
    require(
        is_valid,
        "a transaction can have at most 1000 items of each kind",
    )?;
    let mut written = BTreeSet::new();
    let mut len = 0;
    for (record, value) in &transaction.writes {
        require(written.insert(record), "a record is written twice")?;
        let is_valid = (1..=NAME_LEN_MAX).contains(&record.name.len());
        require(is_valid, "the name of a record must have 1 to 512 bytes")?;
        let value_len = value.as_ref().map_or(0, Bytes::len);
        require(
            value_len <= value_len_max,
            "a record can have at most 256 KiB",
        )?;
        len += record.name.len() + value_len;
    }
    require(
        len <= BATCH_BYTES_MAX,
        "a transaction can write at most 1 MiB",
    )
}

fn check_conditions(
    context: &CommandContext<'_>,
    transaction: &IdentityTransaction,
) -> Result<(), Error> {
    if let Some(epoch) = transaction.accounts_epoch
        && epoch != identity_version(context.rows())?.accounts
    {
        return Err(Refusal::PreconditionFailed.into());
    }
    for (record, revision) in &transaction.conditions {
        let stored = context.get(&key::identity::record(record))?;
        if stored.map_or(0, |row| row.0.get()) != revision.get() {
            return Err(Refusal::PreconditionFailed.into());
        }
    }
    Ok(())
}

/// Removes the rows of a record. Returns whether the record existed.
fn remove(
    context: &mut CommandContext<'_>,
    totals: &mut IdentityTotalsRow,
    record: &RecordKey,
) -> Result<bool, StoreError> {
    let Some(RevisionRow(revision)) = context.get(&key::identity::record(record))? else {
        return Ok(false);
    };
    let stored = context.get(&key::identity::change(revision))?;
    let stored = stored.ok_or(StoreError::Inconsistent {
        reason: "an identity record has no value",
    })?;
    let reason = "the total length of the identity records is too low";
    subtract(&mut totals.total_len, stored.stored_len(), reason)?;
    context.delete(key::identity::change(revision));
    context.delete(key::identity::record(record));
    Ok(true)
}

/// Adds a deletion to the changes, and drops the oldest deletion if the ring is full.
fn list_deletion(
    context: &mut CommandContext<'_>,
    totals: &mut IdentityTotalsRow,
    record: &RecordKey,
) -> Result<(), StoreError> {
    let slot = key::identity::deletion(totals.deletion_count);
    if let Some(RevisionRow(oldest)) = context.get(&slot)? {
        context.delete(key::identity::change(oldest));
        // A restore may have set a higher value.
        totals.forgotten_through = totals.forgotten_through.max(oldest.get());
    }
    let revision = append(context, totals, record, None);
    context.put(slot, &revision);
    totals.deletion_count += 1;
    Ok(())
}

/// Stores a change under the next revision.
fn append(
    context: &mut CommandContext<'_>,
    totals: &mut IdentityTotalsRow,
    record: &RecordKey,
    value: Option<Bytes>,
) -> RevisionRow {
    totals.revision += 1;
    let change = RecordChange {
        key: record.clone(),
        revision: Epoch::new(totals.revision),
        value,
    };
    totals.total_len += change.stored_len();
    context.put(key::identity::change(change.revision), &change);
    RevisionRow(change.revision)
}
