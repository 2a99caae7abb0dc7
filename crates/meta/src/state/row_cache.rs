//! Rows that were read for one batch of commands.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Store, StoreError};

/// Memory that a row needs beside its key and value, in bytes.
const ROW_OVERHEAD_LEN: usize = 64;

/// Values by key; `None` for a row that does not exist.
pub(super) type CachedRows = HashMap<Vec<u8>, Option<Bytes>>;

/// Store that reads each row only once, as far as its room goes.
///
/// It does not notice writes to the tables. So every row that was written since the first of its rows was read must be
/// hidden by an overlay.
pub(super) struct RowCache<'a> {
    store: &'a dyn Store,
    rows: RefCell<CachedRows>,
    room_len: Cell<usize>,
}

impl<'a> RowCache<'a> {
    /// Creates a cache that keeps up to `room_len` bytes of the rows that it reads.
    pub(super) fn new(store: &'a dyn Store, room_len: usize) -> Self {
        Self {
            store,
            rows: RefCell::default(),
            room_len: Cell::new(room_len),
        }
    }

    /// Adds rows that were read elsewhere.
    pub(super) fn add(&self, rows: CachedRows) {
        self.rows.borrow_mut().extend(rows);
    }

    pub(super) fn is_full(&self) -> bool {
        self.room_len.get() == 0
    }

    pub(super) fn into_rows(self) -> CachedRows {
        self.rows.into_inner()
    }
}

impl Store for RowCache<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(value) = self.rows.borrow().get(key) {
            return Ok(value.clone());
        }
        let value = self.store.get(key)?;
        let len = ROW_OVERHEAD_LEN + key.len() + value.as_ref().map_or(0, Bytes::len);
        self.room_len.set(self.room_len.get().saturating_sub(len));
        if !self.is_full() {
            self.rows.borrow_mut().insert(key.to_vec(), value.clone());
        }
        Ok(value)
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        self.store.cursor()
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        self.store.cursor_before(end)
    }
}
