//! Interface to the ordered key-value store that holds the rows. Rows are read by key or in key order, and
//! written atomically.
//!
//! `meta` implements `Store` with RocksDB, and tests implement it in memory. `Overlay` turns any `Store` into
//! a `Txn`, so an implementation only needs reads and atomic batches of writes.

mod overlay;

use std::error::Error;

use bytes::Bytes;
use cairn_schema::DecodeError;

pub use overlay::{Overlay, Writes};

/// Read access to ordered rows. All reads see one consistent state, because the rows do not change while a
/// `Store` is borrowed.
///
/// The catalog takes `&dyn Store`, so that its rules are compiled once, and not for each kind of store.
pub trait Store {
    /// Returns the value at `key`. This method must be fast, because commands and object reads consist mostly
    /// of such look-ups.
    ///
    /// # Errors
    /// `StoreError::Backend`.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Creates a cursor without a current row. Cheap: does not read the store.
    fn cursor(&self) -> BoxedCursor<'_>;

    /// Creates a cursor for a caller that ignores all rows from `end` on. The cursor may end there.
    ///
    /// A store that keeps markers for deleted rows should implement this method. Otherwise, a seek into an
    /// empty range steps over all markers up to the next row, however far away that is.
    fn cursor_before(&self, _end: &[u8]) -> BoxedCursor<'_> {
        self.cursor()
    }
}

/// Cursor of any store.
pub type BoxedCursor<'a> = Box<dyn Cursor + 'a>;

/// Position among ordered rows.
pub trait Cursor {
    /// Moves to the first row whose key is at least `key`.
    ///
    /// # Errors
    /// `StoreError::Backend` or `StoreError::OverBudget`.
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError>;

    /// Moves to the next row. Does nothing after the last row and before the first `seek`.
    ///
    /// # Errors
    /// `StoreError::Backend` or `StoreError::OverBudget`.
    fn next(&mut self) -> Result<(), StoreError>;

    /// Returns the key and value of the current row; `None` after the last row and before the first `seek`.
    fn current(&self) -> Option<(&[u8], &[u8])>;
}

/// Store that also accepts writes. Reads through the transaction see its earlier writes.
pub trait Txn: Store {
    /// Sets the value of a key, which may exist already.
    fn put(&mut self, key: Vec<u8>, value: Bytes);

    /// Deletes a key, if it exists.
    fn delete(&mut self, key: Vec<u8>);
}

/// Error for rows that cannot be read, or that are corrupt or inconsistent. A node must stop after such an
/// error, because it may diverge from its peers. `OverBudget` is the exception.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The implementation of the store failed.
    #[error("read the tables")]
    Backend(#[source] Box<dyn Error + Send + Sync>),
    /// A cursor has stepped over too many deleted rows, and has no current row any more. Only a store that
    /// serves a listing may return this error. The listing passes it on only if its page is still empty.
    #[error("too many deleted rows for one query")]
    OverBudget {
        /// Key from which the search for the next row must continue.
        position: Vec<u8>,
    },
    /// A row cannot be decoded.
    #[error("decode {kind}")]
    Record {
        /// Message name of the row type, such as `BucketRecord`.
        kind: &'static str,
        /// Reason why the row is invalid.
        #[source]
        source: DecodeError,
    },
    /// A key cannot be decoded.
    #[error("decode key of table {table:#04x}")]
    Key {
        /// Tag of the table, the first byte of the key.
        table: u8,
    },
    /// Rows contradict each other.
    #[error("the tables are inconsistent: {reason}")]
    Inconsistent {
        /// Description of the contradiction.
        reason: &'static str,
    },
}
