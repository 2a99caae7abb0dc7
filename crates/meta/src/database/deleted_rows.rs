//! Finds the deleted rows that slow down listings.
//!
//! RocksDB keeps an entry for each deleted row until a compaction drops it, and a cursor has to step over these
//! entries. A *hint* is a key near which there may be many. Deletions and listings leave hints, and `space::sweep`
//! follows them.
//!
//! Hints are rows of the column family `default` with the key `ff | group u16 | row key`, so they outlast a
//! restart. They belong to this node alone, and losing one costs only time.

use std::ops::Range;
use std::sync::atomic::Ordering;

use rocksdb::{
    AsColumnFamilyRef, DBRawIteratorWithThreadMode, ErrorKind, PerfContext, ReadOptions,
    WriteBatch, perf::PerfMetric,
};

use super::{AccessError, Database, Rocks, family_name};

/// First byte of the key of a hint. The key of a `GroupRow` starts with a lower one.
const HINT_TAG: u8 = 0xff;

/// Number of deletions per hint. A prime, because deletions often alternate between tables.
const DELETIONS_PER_HINT: u64 = 1_021;

/// Number of deleted rows around a hint that justifies a compaction. Stepping over them costs a fraction of what
/// a page of 1,000 keys does.
pub(crate) const MANY_DELETED_ROWS: u64 = 4_096;

/// Number of rows on either side of a hint between which deleted rows are counted.
const NEIGHBORS: usize = 100;

/// Number of RocksDB's entries after which the count on one side of a hint ends.
const MAX_COUNTED: u64 = 4_000_000;

/// Length of table files that is compacted behind a hint if the deleted rows are too many to count, in bytes.
const UNCOUNTED_LEN: u64 = 16 << 20;

/// Length in bytes that no key of a row exceeds.
const MAX_KEY_LEN: usize = 2_200;

/// Key of a group's tables near which there may be many deleted rows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Hint {
    pub(crate) group: u16,
    pub(crate) key: Vec<u8>,
}

impl Database {
    /// Counts the deletion of a row that listings read, and now and then adds a hint to its batch.
    pub(crate) fn record_deletion(&self, group: u16, key: &[u8], batch: &mut WriteBatch) {
        if cairn_catalog::listed_range(key).is_some()
            && (self.deletions.fetch_add(1, Ordering::Relaxed) + 1)
                .is_multiple_of(DELETIONS_PER_HINT)
        {
            self.add_hint(group, key, batch);
        }
    }

    /// Returns the number of deletions that `record_deletion` has counted since the database was opened.
    pub(crate) fn deletions(&self) -> u64 {
        self.deletions.load(Ordering::Relaxed)
    }

    pub(crate) fn add_hint(&self, group: u16, key: &[u8], batch: &mut WriteBatch) {
        batch.put_cf(&self.default_family(), hint_key(group, key), []);
    }

    /// Returns at most `limit` hints in ascending order, beginning at `from`.
    pub(crate) fn hints(&self, from: &Hint, limit: usize) -> Result<Vec<Hint>, AccessError> {
        let mut rows = self.rocks.raw_iterator_cf(&self.default_family());
        rows.seek(hint_key(from.group, &from.key));
        let mut hints = Vec::new();
        while hints.len() < limit
            && let Some([HINT_TAG, high, low, key @ ..]) = rows.key()
        {
            let group = u16::from_be_bytes([*high, *low]);
            let key = key.to_vec();
            hints.push(Hint { group, key });
            rows.next();
        }
        rows.status()?;
        Ok(hints)
    }

    pub(crate) fn remove_hints(&self, hints: &[Hint]) -> Result<(), AccessError> {
        let mut batch = WriteBatch::default();
        for hint in hints {
            batch.delete_cf(&self.default_family(), hint_key(hint.group, &hint.key));
        }
        self.write(batch)
    }

    /// Compacts the rows around a hint if many of them are deleted. Returns the end of the compacted keys.
    /// Blocks.
    pub(crate) fn follow_hint(&self, hint: &Hint) -> Result<Option<Vec<u8>>, AccessError> {
        let name = family_name(hint.group, self.generation(hint.group)?);
        let (Some(family), Some(listed)) = (
            self.rocks.cf_handle(&name),
            cairn_catalog::listed_range(&hint.key),
        ) else {
            return Ok(None);
        };
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(listed.start.clone());
        options.set_iterate_upper_bound(listed.end.clone());
        options.set_max_skippable_internal_keys(MAX_COUNTED);
        options.fill_cache(false);
        let mut rows = self.rocks.raw_iterator_cf_opt(&family, options);
        let Range { start, end } = listed;
        let (sides, deleted) = count_deleted_rows(|| {
            rows.seek(&hint.key);
            let last = walk(&mut rows, Rows::next, &end)?;
            rows.seek_for_prev(&hint.key);
            Ok::<_, AccessError>((walk(&mut rows, Rows::prev, &start)?, last))
        });
        // An iterator keeps the files that the compaction replaces.
        drop(rows);
        let (first, last) = sides?;
        if deleted < MANY_DELETED_ROWS {
            return Ok(None);
        }
        let first = first.unwrap_or_else(|| hint.key.clone());
        let last = last.unwrap_or_else(|| self.key_after(&family, &hint.key, &end, UNCOUNTED_LEN));
        self.compact_keys(&name, Some(&first), Some(&last))?;
        Ok(Some(last))
    }

    /// Returns a key such that the entries from `from` up to it take about `len` bytes of table files, or `end` if
    /// there are fewer before `end`. Reads only the indexes of the files.
    pub(crate) fn key_after(
        &self,
        family: &impl AsColumnFamilyRef,
        from: &[u8],
        end: &[u8],
        len: u64,
    ) -> Vec<u8> {
        let len_before = |key: &[u8]| -> u64 {
            let key = key.min(end);
            if key <= from {
                return 0;
            }
            let range = [rocksdb::Range::new(from, key)];
            self.rocks
                .get_approximate_sizes_cf(family, &range)
                .iter()
                .sum()
        };
        if len_before(end) <= len {
            return end.to_vec();
        }
        // A binary search, bit by bit.
        let mut key = Vec::new();
        while key.len() < MAX_KEY_LEN {
            let byte = (0..8).rev().fold(0_u8, |byte, bit| {
                let higher = byte | (1 << bit);
                let fits = len_before(&[key.as_slice(), &[higher]].concat()) <= len;
                if fits { higher } else { byte }
            });
            key.push(byte);
            if len_before(&key) > len / 2 {
                return key.as_slice().min(end).to_vec();
            }
        }
        end.to_vec()
    }
}

type Rows<'a> = DBRawIteratorWithThreadMode<'a, Rocks>;

/// Runs `read`, and also returns the number of deleted rows that its cursors have stepped over.
pub(crate) fn count_deleted_rows<T>(read: impl FnOnce() -> T) -> (T, u64) {
    // RocksDB keeps this count for each thread.
    let counts = PerfContext::default();
    let before = counts.metric(PerfMetric::InternalDeleteSkippedCount);
    let result = read();
    (
        result,
        counts.metric(PerfMetric::InternalDeleteSkippedCount) - before,
    )
}

/// Moves over the neighbors on one side, and returns the key that is reached; `bound` if the rows end, and `None`
/// after too many deleted rows.
fn walk<'a>(
    rows: &mut Rows<'a>,
    step: fn(&mut Rows<'a>),
    bound: &[u8],
) -> Result<Option<Vec<u8>>, AccessError> {
    let mut deleted = 0;
    for _ in 0..NEIGHBORS {
        if rows.valid() && deleted < MAX_COUNTED {
            deleted += count_deleted_rows(|| step(rows)).1;
        }
    }
    match rows.status() {
        Ok(()) => Ok(Some(rows.key().unwrap_or(bound).to_vec())),
        Err(error) if error.kind() == ErrorKind::Incomplete => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn hint_key(group: u16, key: &[u8]) -> Vec<u8> {
    let [high, low] = group.to_be_bytes();
    [&[HINT_TAG, high, low], key].concat()
}
