//! Rebuilds the quotas of owners for a restore.
//!
//! Ledgers and shares from different times could allow more than a quota. So all allowances are withdrawn, and
//! the first write of each owner counts the buckets again.

use std::collections::BTreeMap;

use cairn_types::id::{Epoch, GroupId};
use cairn_types::namespace::quota::{QuotaLedger, Share};

use super::{all, put, stored_buckets};
use crate::key::quota::{LEDGERS, SHARES};
use crate::query::directory::entry_by_id;
use crate::query::quota::{ledger, limited_owner};
use crate::record::quota::QuotasRow;
use crate::store::{Store, StoreError, Txn};
use crate::{key, record};

/// Invalidates the reservations of all ledgers. `raised` moves a counter beyond the lost history.
pub(super) fn restore_ledgers(
    root: &mut dyn Txn,
    raised: impl Fn(u64) -> u64,
) -> Result<(), StoreError> {
    for mut ledger in record::all::<QuotaLedger>(root, &[LEDGERS])? {
        ledger.revision = Epoch::new(raised(ledger.revision.get()));
        ledger.needs_count = ledger.quota.limits_usage();
        put(root, key::quota::ledger(ledger.owner.as_str()), &ledger);
    }
    if let Some(QuotasRow(epoch)) = record::get(root, &key::quota::quotas())? {
        let row = QuotasRow(Epoch::new(raised(epoch.get())));
        put(root, key::quota::quotas(), &row);
    }
    Ok(())
}

/// Replaces the shares of a data group by those that the restored `root` group calls for, without allowances.
///
/// # Errors
/// The rows cannot be read.
pub fn restore_shares(
    data: &mut dyn Txn,
    group: GroupId,
    root: &dyn Store,
) -> Result<(), StoreError> {
    for (owner, _) in all::<Share>(data, &[SHARES])? {
        data.delete([vec![SHARES], owner].concat());
    }
    let mut shares = BTreeMap::<_, Share>::new();
    for stored in stored_buckets(data, group)? {
        let row_key = key::data::range(stored.bucket, "");
        let Some(mut range) = record::get(data, &row_key)? else {
            continue;
        };
        range.quota_owner = match entry_by_id(root, stored.bucket)? {
            Some(entry) => limited_owner(root, &entry.owner)?,
            None => None,
        };
        put(data, row_key, &range);
        if let Some(owner) = range.quota_owner {
            let share = shares.entry(owner).or_default();
            share.usage = share.usage.plus(range.counters.into());
        }
    }
    for (owner, mut share) in shares {
        share.revision = ledger(root, &owner)?.revision;
        put(data, key::quota::share(owner.as_str()), &share);
    }
    Ok(())
}
