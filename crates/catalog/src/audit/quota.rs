//! Consistency rules for the quotas of owners.

use cairn_types::id::BucketId;
use cairn_types::namespace::quota::{QuotaLedger, Share, Usage};

use super::Row;
use crate::record::bucket::RangeRow;
use crate::store::StoreError;
use crate::{key, record};

pub(super) fn check_ledger(row: &mut Row<'_, '_>, owner: &str) -> Result<(), StoreError> {
    let ledger: QuotaLedger = row.decode()?;
    row.require(ledger.owner.as_str() == owner, "a ledger has another owner");
    Ok(())
}

pub(super) fn check_share(row: &mut Row<'_, '_>, owner: &str) -> Result<(), StoreError> {
    let share: Share = row.decode()?;
    let mut table = key::data::range(BucketId::new(0), "").into_bytes();
    table.truncate(1);
    let counted: Usage = record::all::<RangeRow>(row.audit.store, &table)?
        .into_iter()
        .filter(|range| (range.quota_owner.as_ref()).is_some_and(|id| id.as_str() == owner))
        .map(|range| Usage::from(range.counters))
        .sum();
    let problem = "the usage of a share differs from the counters of its buckets";
    row.require(share.usage == counted, problem);
    Ok(())
}
