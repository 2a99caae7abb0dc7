//! Queries for the quotas of owners.

use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Epoch};
use cairn_types::namespace::RootView;
use cairn_types::namespace::quota::{OwnerQuotas, QuotaLedger, Share};
use cairn_types::settings::Quota;

use super::directory;
use crate::error::Error;
use crate::record::quota::QuotasRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

pub(crate) fn ledger(store: &dyn Store, owner: &CanonicalId) -> Result<QuotaLedger, StoreError> {
    let stored = record::get(store, &key::quota::ledger(owner.as_str()))?;
    Ok(stored.unwrap_or_else(|| QuotaLedger::new(owner.clone())))
}

pub(crate) fn share(store: &dyn Store, owner: &CanonicalId) -> Result<Share, StoreError> {
    Ok(record::get(store, &key::quota::share(owner.as_str()))?.unwrap_or_default())
}

/// Returns the id of `owner` if a quota limits the contents of that owner's buckets.
pub(crate) fn limited_owner(
    store: &dyn Store,
    owner: &str,
) -> Result<Option<CanonicalId>, StoreError> {
    let ledger = record::get(store, &key::quota::ledger(owner))?;
    let limited = ledger.filter(|ledger| ledger.quota.limits_usage());
    Ok(limited.map(|ledger| ledger.owner))
}

pub(super) fn ledger_view(store: &dyn Store, owner: &CanonicalId) -> Result<RootView, Error> {
    let ledger = ledger(store, owner)?;
    let creating = ledger.needs_count.then(|| pending_buckets(store, owner));
    let creating = creating.transpose()?.unwrap_or_default();
    Ok(RootView::Ledger { ledger, creating })
}

/// Returns all quotas, unless their epoch is `known`. Cost: one point read, and after a change all ledgers.
pub(super) fn all(store: &dyn Store, known: Epoch) -> Result<RootView, Error> {
    let QuotasRow(epoch) = record::get(store, &key::quota::quotas())?.unwrap_or_default();
    if epoch == known {
        return Ok(RootView::OwnerQuotas(None));
    }
    let quotas = record::all::<QuotaLedger>(store, &[key::quota::LEDGERS])?
        .into_iter()
        .filter(|ledger| ledger.quota != Quota::default())
        .map(|ledger| (ledger.owner, ledger.quota))
        .collect();
    Ok(RootView::OwnerQuotas(Some(OwnerQuotas { epoch, quotas })))
}

fn pending_buckets(store: &dyn Store, owner: &CanonicalId) -> Result<Vec<BucketId>, StoreError> {
    let mut buckets = Vec::new();
    let mut cursor = record::table_cursor_at(store, &key::root::pending_buckets())?;
    while let Some((row_key, _)) = cursor.current()
        && let Some(bucket) = key::root::parse_pending_bucket(row_key)?
    {
        let entry = directory::entry_by_id(store, bucket)?;
        if entry.is_some_and(|entry| entry.owner == owner.as_str()) {
            buckets.push(bucket);
        }
        cursor.next()?;
    }
    Ok(buckets)
}
