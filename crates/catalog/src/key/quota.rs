//! Keys of the tables for the quotas of owners.

use cairn_types::namespace::quota::{QuotaLedger, Share};

use super::RowKey;
use crate::record::quota::QuotasRow;

pub(crate) const SHARES: u8 = 0x30;
pub(super) const QUOTAS: u8 = 0x60;
pub(crate) const LEDGERS: u8 = 0x61;

pub(crate) fn share(owner: &str) -> RowKey<Share> {
    RowKey::new([&[SHARES], owner.as_bytes()].concat())
}

pub(crate) fn quotas() -> RowKey<QuotasRow> {
    RowKey::new(vec![QUOTAS])
}

pub(crate) fn ledger(owner: &str) -> RowKey<QuotaLedger> {
    RowKey::new([&[LEDGERS], owner.as_bytes()].concat())
}
