//! Bytes of live cells by segment. They are stored, so that opening a disk does not have to read every row.
//!
//! A segment without live bytes is deleted, so a stored sum must never be outdated. But earlier releases, and a
//! recovery that is interrupted, change shards without the sums. Each batch that leaves the sums right therefore
//! ends with a stamp: RocksDB's number of changes so far. Any other write makes the stamp invalid.

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::id::BlobId;

use super::rows::{ShardRow, key};
use super::{Batch, Index, IndexError};

/// Total length of the records of live shards, for each segment that has any.
#[derive(Debug, Default)]
pub(crate) struct LiveBytes {
    sums: BTreeMap<u32, u64>,
    /// Segments whose sums have changed since they were stored.
    changed: BTreeSet<u32>,
}

impl LiveBytes {
    /// Reads the stored sums. They are right only if the index `is_stamped`.
    pub(crate) fn load(index: &Index) -> Result<Self, IndexError> {
        let mut loaded = Self::default();
        index.visit_rows(key::LIVE_BYTES, &[key::LIVE_BYTES], |key, value| {
            let sum = u64::from_le_bytes(value.try_into().ok()?);
            loaded.sums.insert(key::parse_number(key)?, sum);
            Some(true)
        })?;
        Ok(loaded)
    }

    /// Computes the sums from the shards, unless there are more than `limit`. Returns whether a sum was wrong.
    pub(crate) fn recount(&mut self, index: &Index, limit: usize) -> Result<bool, IndexError> {
        let mut counted = Self::default();
        let mut rows = 0;
        index.scan_shards((BlobId::from_bits(0), 0), &mut |_, _, row| {
            counted.replace(None, Some(&row));
            rows += 1;
            rows <= limit
        })?;
        let was_wrong = rows <= limit && counted.sums != self.sums;
        if was_wrong {
            self.changed
                .extend(self.sums.keys().chain(counted.sums.keys()));
            self.sums = counted.sums;
        }
        Ok(was_wrong)
    }

    /// Returns the segments that have live bytes.
    pub(crate) fn segments(&self) -> impl Iterator<Item = u32> {
        self.sums.keys().copied()
    }

    pub(crate) fn get(&self, segment: u32) -> u64 {
        self.sums.get(&segment).copied().unwrap_or(0)
    }

    /// Records that the row of a shard changes from `old` to `new`.
    pub(crate) fn replace(&mut self, old: Option<&ShardRow>, new: Option<&ShardRow>) {
        for cell in old.into_iter().flat_map(ShardRow::live_cells) {
            self.set(
                cell.segment,
                self.get(cell.segment).saturating_sub(cell.record_len()),
            );
        }
        for cell in new.into_iter().flat_map(ShardRow::live_cells) {
            self.set(cell.segment, self.get(cell.segment) + cell.record_len());
        }
    }

    /// Adds the changed sums to a batch.
    pub(crate) fn store(&mut self, batch: &mut Batch) {
        for segment in std::mem::take(&mut self.changed) {
            match self.get(segment) {
                0 => batch.0.delete(key::live_bytes(segment)),
                sum => batch.0.put(key::live_bytes(segment), sum.to_le_bytes()),
            }
        }
    }

    fn set(&mut self, segment: u32, sum: u64) {
        self.changed.insert(segment);
        if sum == 0 {
            self.sums.remove(&segment);
        } else {
            self.sums.insert(segment, sum);
        }
    }
}

impl Index {
    /// Like `write`, for a batch after which the stored [`LiveBytes`] are right. Writes must not overlap.
    pub(crate) fn write_stamped(&self, mut batch: Batch) -> Result<(), IndexError> {
        let before = self.with_db(|db| Ok(db.latest_sequence_number()))?;
        let after = before + batch.len() as u64 + 1;
        batch.0.put(key::STAMP, after.to_le_bytes());
        self.write(batch)
    }

    /// Returns whether the last write was a `write_stamped`.
    pub(crate) fn is_stamped(&self) -> Result<bool, IndexError> {
        self.with_db(|db| {
            let expected = db.latest_sequence_number().to_le_bytes();
            Ok(db
                .get_pinned(key::STAMP)?
                .is_some_and(|stamp| *stamp == expected))
        })
    }
}
