//! Pending writes on top of a read-only store.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::{BoxedCursor, Cursor, Store, StoreError, Txn};

/// Writes of an overlay by key; `None` deletes the key.
pub type Writes = BTreeMap<Vec<u8>, Option<Bytes>>;

/// Transaction that never modifies the underlying store. Writes are kept in memory, and reads see them.
///
/// Cost: a point read needs one look-up in the pending writes, and one in the store if the key is not among
/// them.
pub struct Overlay<'a> {
    store: &'a dyn Store,
    writes: Writes,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay without writes.
    pub fn new(store: &'a dyn Store) -> Self {
        Self {
            store,
            writes: Writes::new(),
        }
    }

    /// Returns all writes, to be stored atomically.
    pub fn into_writes(self) -> Writes {
        self.writes
    }

    /// Returns the keys that were written or deleted.
    pub(crate) fn written_keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.writes.keys()
    }

    /// Returns the number of written and deleted keys.
    pub fn write_count(&self) -> usize {
        self.writes.len()
    }

    /// Drops all writes.
    pub fn discard(&mut self) {
        self.writes.clear();
    }
}

impl Store for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.writes.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.store.get(key),
        }
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(OverlayCursor {
            stored: self.store.cursor(),
            writes: &self.writes,
            written: None,
            position: Position::End,
            end: None,
        })
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        Box::new(OverlayCursor {
            stored: self.store.cursor_before(end),
            writes: &self.writes,
            written: None,
            position: Position::End,
            end: Some(end.to_vec()),
        })
    }
}

impl Txn for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.writes.insert(key, Some(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.writes.insert(key, None);
    }
}

/// Cursor that merges the rows of a store with an overlay's pending writes.
struct OverlayCursor<'a> {
    stored: BoxedCursor<'a>,
    writes: &'a Writes,
    written: Option<Peekable<Range<'a, Vec<u8>, Option<Bytes>>>>,
    position: Position<'a>,
    /// Key from which all rows are hidden; `None` hides no row.
    end: Option<Vec<u8>>,
}

/// Source of the current row.
#[derive(Debug, Clone, Copy)]
enum Position<'a> {
    Written {
        key: &'a [u8],
        value: &'a [u8],
        /// Whether this write shadows a stored row with the same key, at which the underlying cursor is
        /// positioned.
        hides_stored: bool,
    },
    Stored,
    /// Before the first `seek`, or after the last row.
    End,
}

impl OverlayCursor<'_> {
    /// Moves to whichever has the smaller key: the next pending write or the next stored row. Skips deleted
    /// rows.
    fn select_row(&mut self) -> Result<(), StoreError> {
        self.position = loop {
            let written = self.written.as_mut().and_then(|rows| rows.peek().copied());
            let stored = self.stored.current().map(|(key, _)| key);
            let is_visible = |key: &[u8]| self.end.as_deref().is_none_or(|end| key < end);
            let written = written.filter(|(key, _)| is_visible(key));
            let stored = stored.filter(|key| is_visible(key));
            let Some((key, value)) = written else {
                break match stored {
                    Some(_) => Position::Stored,
                    None => Position::End,
                };
            };
            if stored.is_some_and(|stored| stored < key.as_slice()) {
                break Position::Stored;
            }
            let hides_stored = stored == Some(key.as_slice());
            if let Some(value) = value {
                break Position::Written {
                    key,
                    value,
                    hides_stored,
                };
            }
            self.skip_written(hides_stored)?;
        };
        Ok(())
    }

    fn skip_written(&mut self, hides_stored: bool) -> Result<(), StoreError> {
        if let Some(rows) = &mut self.written {
            rows.next();
        }
        if hides_stored {
            self.stored.next()?;
        }
        Ok(())
    }
}

impl Cursor for OverlayCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        self.stored.seek(key)?;
        let from: (Bound<&[u8]>, Bound<&[u8]>) = (Bound::Included(key), Bound::Unbounded);
        self.written = Some(self.writes.range::<[u8], _>(from).peekable());
        self.select_row()
    }

    fn next(&mut self) -> Result<(), StoreError> {
        match self.position {
            Position::Written { hides_stored, .. } => self.skip_written(hides_stored)?,
            Position::Stored => self.stored.next()?,
            Position::End => return Ok(()),
        }
        self.select_row()
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        match self.position {
            Position::Written { key, value, .. } => Some((key, value)),
            Position::Stored => self.stored.current(),
            Position::End => None,
        }
    }
}
