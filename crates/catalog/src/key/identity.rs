//! Keys of the tables with identity records, and with the recent changes of records and accounts.
//!
//! Recent deletions and account changes are stored in rings: each new row overwrites the oldest one.

use cairn_types::account::CanonicalId;
use cairn_types::id::Epoch;
use cairn_types::namespace::identity::{
    ACCOUNT_CHANGES_KEPT, DELETIONS_KEPT, RecordChange, RecordKey,
};

#[cfg(feature = "audit")]
use super::KeyReader;
use super::{RowKey, text};
use crate::record::identity::{AccountChangeRow, IdentityTotalsRow, RevisionRow};
#[cfg(feature = "audit")]
use crate::store::StoreError;

const TOTALS: u8 = 0x70;
const RECORDS: u8 = 0x71;
const CHANGES: u8 = 0x72;
const DELETIONS: u8 = 0x73;
const ACCOUNT_CHANGES: u8 = 0x74;

pub(crate) fn totals() -> RowKey<IdentityTotalsRow> {
    RowKey::new(vec![TOTALS])
}

pub(crate) fn record(key: &RecordKey) -> RowKey<RevisionRow> {
    let mut bytes = records_of(&key.owner);
    bytes.extend(key.name.as_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all records of one owner.
pub(crate) fn records_of(owner: &CanonicalId) -> Vec<u8> {
    let mut bytes = vec![RECORDS];
    text::push(&mut bytes, owner.as_str());
    bytes
}

pub(crate) fn change(revision: Epoch) -> RowKey<RecordChange> {
    numbered(CHANGES, revision.get())
}

/// Prefix of the keys of all changes of records.
pub(crate) fn changes() -> Vec<u8> {
    vec![CHANGES]
}

/// Key of the slot for the deletion that follows `count` earlier ones.
pub(crate) fn deletion(count: u64) -> RowKey<RevisionRow> {
    numbered(DELETIONS, count % DELETIONS_KEPT)
}

/// Key of the slot for the change that gave the accounts this epoch.
pub(crate) fn account_change(epoch: Epoch) -> RowKey<AccountChangeRow> {
    numbered(ACCOUNT_CHANGES, epoch.get() % ACCOUNT_CHANGES_KEPT)
}

fn numbered<R>(table: u8, number: u64) -> RowKey<R> {
    let mut bytes = vec![table];
    bytes.extend(number.to_be_bytes());
    RowKey::new(bytes)
}

/// Key of a row of the identity tables, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum IdentityKey {
    Totals,
    Record(RecordKey),
    Change(Epoch),
    Deletion,
    AccountChange,
}

#[cfg(feature = "audit")]
impl IdentityKey {
    /// Parses a key of one of the identity tables. Returns `None` for a key of any other table.
    pub(crate) fn parse(key: &[u8]) -> Result<Option<Self>, StoreError> {
        let Some((&table, rest)) = key.split_first() else {
            return Ok(None);
        };
        let mut reader = KeyReader { table, rest };
        let parsed = match table {
            TOTALS => Self::Totals,
            RECORDS => {
                let owner = CanonicalId::parse(&reader.read_text()?).map_err(|_| reader.error())?;
                let name = reader.read_rest()?.into();
                return Ok(Some(Self::Record(RecordKey { owner, name })));
            }
            CHANGES => Self::Change(Epoch::new(u64::from_be_bytes(reader.read()?))),
            DELETIONS => reader.read::<8>().map(|_| Self::Deletion)?,
            ACCOUNT_CHANGES => reader.read::<8>().map(|_| Self::AccountChange)?,
            _ => return Ok(None),
        };
        reader.finish()?;
        Ok(Some(parsed))
    }
}
