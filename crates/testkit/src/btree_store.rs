//! In-memory store for the rows of the catalog.

use std::collections::BTreeMap;
use std::collections::btree_map::Range;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Cursor, Store, StoreError, Txn};

/// In-memory [`Store`] that counts its reads. Clones start with zero counts; equality compares only the rows.
#[derive(Debug, Default)]
pub struct BTreeStore {
    rows: BTreeMap<Vec<u8>, Bytes>,
    gets: AtomicU64,
    seeks: AtomicU64,
    nexts: AtomicU64,
}

/// Numbers of reads since the store was created or [`BTreeStore::reset_read_counts`] was last called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadCounts {
    /// Calls of `Store::get`.
    pub gets: u64,
    /// Calls of `Cursor::seek`.
    pub seeks: u64,
    /// Calls of `Cursor::next`.
    pub nexts: u64,
}

impl BTreeStore {
    /// Creates an empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Iterates over all rows in key order, as a snapshot contains them.
    pub fn rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.rows
            .iter()
            .map(|(key, value)| (key.as_slice(), value.as_ref()))
    }

    /// Returns the read counts and resets them to zero.
    pub fn reset_read_counts(&self) -> ReadCounts {
        ReadCounts {
            gets: self.gets.swap(0, Ordering::Relaxed),
            seeks: self.seeks.swap(0, Ordering::Relaxed),
            nexts: self.nexts.swap(0, Ordering::Relaxed),
        }
    }
}

impl FromIterator<(Vec<u8>, Bytes)> for BTreeStore {
    fn from_iter<I: IntoIterator<Item = (Vec<u8>, Bytes)>>(rows: I) -> Self {
        Self {
            rows: rows.into_iter().collect(),
            ..Self::default()
        }
    }
}

impl Clone for BTreeStore {
    fn clone(&self) -> Self {
        Self {
            rows: self.rows.clone(),
            ..Self::default()
        }
    }
}

impl PartialEq for BTreeStore {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl Eq for BTreeStore {}

impl Store for BTreeStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.gets.fetch_add(1, Ordering::Relaxed);
        Ok(self.rows.get(key).cloned())
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(BTreeCursor {
            store: self,
            end: None,
            rest: None,
            current: None,
        })
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        Box::new(BTreeCursor {
            store: self,
            end: Some(end.to_vec()),
            rest: None,
            current: None,
        })
    }
}

impl Txn for BTreeStore {
    fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.rows.insert(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.rows.remove(&key);
    }
}

/// Cursor over the rows of a [`BTreeStore`].
#[derive(Debug)]
pub struct BTreeCursor<'a> {
    store: &'a BTreeStore,
    /// Lowest key that the cursor hides.
    end: Option<Vec<u8>>,
    rest: Option<Range<'a, Vec<u8>, Bytes>>,
    current: Option<(&'a [u8], &'a [u8])>,
}

impl BTreeCursor<'_> {
    fn advance(&mut self) {
        let next = self.rest.as_mut().and_then(Iterator::next);
        let next = next.filter(|(key, _)| self.end.as_ref().is_none_or(|end| *key < end));
        self.current = next.map(|(key, value)| (key.as_slice(), value.as_ref()));
    }
}

impl Cursor for BTreeCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        self.store.seeks.fetch_add(1, Ordering::Relaxed);
        let from: (Bound<&[u8]>, Bound<&[u8]>) = (Bound::Included(key), Bound::Unbounded);
        self.rest = Some(self.store.rows.range::<[u8], _>(from));
        self.advance();
        Ok(())
    }

    fn next(&mut self) -> Result<(), StoreError> {
        self.store.nexts.fetch_add(1, Ordering::Relaxed);
        self.advance();
        Ok(())
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        self.current
    }
}
