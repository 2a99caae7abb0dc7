//! Checks that the rows of a group are consistent.
//!
//! Commands keep the rows consistent, so every inconsistency is a bug or a damaged table. The audit reads all
//! rows once and looks up the rows that each row refers to, so it needs little memory.

mod data;
mod feed;
mod identity;
mod lifecycle;
mod maintenance;
mod quota;
mod root;

use bytes::Bytes;
use cairn_types::time::Timestamp;

use self::data::DataTally;
use crate::key::{self, ParsedKey, RowKey};
use crate::record::group::{GroupRow, RequestRow, StateHashRow};
use crate::record::quota::QuotasRow;
use crate::record::{self, Record};
use crate::store::{Store, StoreError};

/// Number of inconsistencies after which an audit stops.
const MAX_FOUND: usize = 100;

/// Row that contradicts other rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inconsistency {
    /// Description of the contradiction.
    pub problem: &'static str,
    /// Key of the row, including the tag of its table.
    pub key: Vec<u8>,
}

/// Finds rows that contradict each other, and stops after 100.
///
/// Cost: reads every row, and for each row looks up a few others by key.
///
/// # Errors
/// A row cannot be read or decoded.
pub fn audit(store: &dyn Store) -> Result<Vec<Inconsistency>, StoreError> {
    let mut audit = Audit {
        store,
        found: Vec::new(),
    };
    let mut tally = DataTally::default();
    let mut cursor = store.cursor();
    cursor.seek(&[])?;
    while let Some((row_key, value)) = cursor.current() {
        if audit.found.len() >= MAX_FOUND {
            return Ok(audit.found);
        }
        let mut row = Row {
            audit: &mut audit,
            key: row_key,
            value,
        };
        match ParsedKey::parse(row_key)? {
            ParsedKey::Group => {
                tally.expect_upload_cleanups(row.decode::<GroupRow>()?.pending_upload_cleanups);
            }
            ParsedKey::StateHash => {
                row.decode::<StateHashRow>()?;
            }
            ParsedKey::Request(id) => {
                let until = row.decode::<RequestRow>()?.remembered_until;
                row.require_row(
                    &key::request_expiry(until, id),
                    "a remembered request has no expiry",
                )?;
            }
            ParsedKey::RequestExpiry(until, id) => {
                let request = row.get(&key::request(id))?;
                row.require(
                    until_of(request) == Some(until),
                    "an expiry refers to a request that is not remembered",
                );
            }
            ParsedKey::Data(key) => data::check(&mut row, &mut tally, &key)?,
            ParsedKey::Lifecycle(key) => lifecycle::check(&mut row, &tally.copies, &key)?,
            ParsedKey::Feed(table) => feed::check(&mut row, table)?,
            ParsedKey::Root(key) => root::check(&mut row, &key)?,
            ParsedKey::Share(owner) => quota::check_share(&mut row, &owner)?,
            ParsedKey::Quotas => {
                row.decode::<QuotasRow>()?;
            }
            ParsedKey::Ledger(owner) => quota::check_ledger(&mut row, &owner)?,
            ParsedKey::Identity(key) => identity::check(&mut row, &key)?,
            ParsedKey::External => {}
        }
        cursor.next()?;
    }
    tally.compare(&mut audit)?;
    Ok(audit.found)
}

fn until_of(row: Option<RequestRow>) -> Option<Timestamp> {
    row.map(|row| row.remembered_until)
}

struct Audit<'a> {
    store: &'a dyn Store,
    found: Vec<Inconsistency>,
}

impl Audit<'_> {
    fn require(&mut self, holds: bool, problem: &'static str, key: &[u8]) {
        if !holds {
            self.found.push(Inconsistency {
                problem,
                key: key.to_vec(),
            });
        }
    }
}

/// Row that is being checked.
struct Row<'r, 'a> {
    audit: &'r mut Audit<'a>,
    key: &'r [u8],
    value: &'r [u8],
}

impl Row<'_, '_> {
    fn decode<R: Record>(&self) -> Result<R, StoreError> {
        record::decode(Bytes::copy_from_slice(self.value))
    }

    /// Reads a row other than the one being checked.
    fn get<R: Record>(&self, key: &RowKey<R>) -> Result<Option<R>, StoreError> {
        record::get(self.audit.store, key)
    }

    fn require(&mut self, holds: bool, problem: &'static str) {
        self.audit.require(holds, problem, self.key);
    }

    /// Reports `problem` unless a row exists at `key`.
    fn require_row<R>(&mut self, key: &RowKey<R>, problem: &'static str) -> Result<(), StoreError> {
        let exists = self.audit.store.get(key.as_bytes())?.is_some();
        self.require(exists, problem);
        Ok(())
    }
}
