//! Digests of the live shards in the index, by placement group, data group and shard number.
//!
//! Digests are kept in memory only, so neither a crash nor an older release can leave wrong ones behind. Those of
//! a placement group are built from its rows when they are first needed. From then on, each write updates them.

use std::collections::{BTreeMap, BTreeSet};

use cairn_runtime::Mutex;
use cairn_types::digest::{MAX_LISTED_BLOBS, Selection, ShardDigest, shard_hash};
use cairn_types::id::{BlobId, GroupId, PlacementGroupId};
use rocksdb::{DB, ReadOptions, Snapshot};

use super::rows::{ShardRow, key};
use super::{Batch, Index, IndexError};

/// Number of rows per step of a build.
const STEP_LEN: usize = 1000;

/// Blob and shard number.
type ShardId = (BlobId, u8);

/// Terms in a digest, by shard.
pub(super) type Terms = BTreeMap<ShardId, u128>;

/// Digests of an index. The lock is taken after that of the database, and is held during each write. So digests and
/// rows agree whenever it is free.
#[derive(Debug, Default)]
pub(super) struct Digests(Mutex<BTreeMap<PlacementGroupId, GroupDigests>>);

#[derive(Debug)]
struct GroupDigests {
    /// First shard that the sums do not cover; `None` when the build has ended.
    end: Option<ShardId>,
    sums: BTreeMap<(GroupId, u8), u128>,
}

/// Returns the term of a row. A shard that lacks cells gets one that the metadata does not expect.
pub(super) fn term((blob, shard): ShardId, row: &ShardRow) -> u128 {
    if row.removed_at.is_some() {
        return 0;
    }
    let lacks_cells = row.cells.iter().any(|cell| cell.data_len == 0);
    shard_hash(blob, shard, row.root).wrapping_add(lacks_cells.into())
}

impl Digests {
    /// Writes a batch, and updates the digests. Drops them after an error, whose effect is unknown.
    pub(super) fn write(&self, db: &DB, batch: Batch) -> Result<(), IndexError> {
        let mut locked = self.0.lock();
        let mut groups = std::mem::take(&mut *locked);
        for (id @ (blob, shard), new) in batch.1 {
            if let Some(group) = groups.get_mut(&blob.placement_group())
                && group.end.is_none_or(|end| id < end)
            {
                // The registry has just read the row, so it is cached.
                let old = stored_term(id, db.get_pinned(key::shard(blob, shard))?.as_deref())?;
                group.add(id, new.wrapping_sub(old));
            }
        }
        db.write(batch.0)?;
        *locked = groups;
        Ok(())
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl GroupDigests {
    fn add(&mut self, (blob, shard): ShardId, term: u128) {
        let sum = self.sums.entry((blob.group(), shard)).or_default();
        *sum = sum.wrapping_add(term);
    }
}

impl Index {
    /// Makes one step in the build of a placement group's digests. Returns whether they are complete.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn build_digests(&self, group: PlacementGroupId) -> Result<bool, IndexError> {
        let start = Some((BlobId::first_in(group), 0));
        let last = BlobId::last_in(group);
        let end = self.digests.0.lock().get(&group).map(|known| known.end);
        let Some(from) = end.unwrap_or(start) else {
            return Ok(true);
        };
        self.with_db(|db| {
            // This read fills the cache, so that writes do not wait for the disk during the next one.
            read_terms(&db.snapshot(), from, last, STEP_LEN)?;
            let mut groups = self.digests.0.lock();
            let digests = groups.entry(group).or_insert(GroupDigests {
                end: start,
                sums: BTreeMap::new(),
            });
            if digests.end == Some(from) {
                let page = read_terms(&db.snapshot(), from, last, STEP_LEN)?;
                for (id, term) in page.terms {
                    digests.add(id, term);
                }
                digests.end = page.next;
            }
            Ok(digests.end.is_none())
        })
    }

    /// Returns the digest of the selected shards with the number `shard`. Reads only the rows of recent and of ignored
    /// blobs. Returns `None` if the digests are not complete, too many blobs are recent, or `is_late` becomes true.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn digest(
        &self,
        shard: u8,
        selection: &Selection,
        is_late: &dyn Fn() -> bool,
    ) -> Result<Option<ShardDigest>, IndexError> {
        let from = selection.recent_from;
        let (first, last) = from.group_bounds();
        self.with_db(|db| {
            let groups = self.digests.0.lock();
            let Some(GroupDigests { end: None, sums }) = groups.get(&from.placement_group()) else {
                return Ok(None);
            };
            let mut numbers = sums.range((from.group(), 0)..=(from.group(), u8::MAX));
            let mut digest = ShardDigest {
                sum: sums.get(&(from.group(), shard)).copied().unwrap_or(0),
                surplus: Vec::new(),
                has_other_shards: numbers.any(|((_, other), sum)| *other != shard && *sum != 0),
            };
            let snapshot = db.snapshot();
            drop(groups);

            let TermPage {
                mut terms,
                next: None,
            } = read_terms(&snapshot, (from, 0), last, MAX_LISTED_BLOBS)?
            else {
                return Ok(None);
            };
            let recent: BTreeSet<BlobId> = selection.recent.iter().copied().collect();
            terms.retain(|((blob, number), _)| *number == shard && !recent.contains(blob));
            let ignored: BTreeSet<BlobId> = selection.ignored.iter().copied().collect();
            for &blob in ignored.range(first..from) {
                if is_late() {
                    return Ok(None);
                }
                let value = snapshot.get(key::shard(blob, shard))?;
                terms.push(((blob, shard), stored_term((blob, shard), value.as_deref())?));
            }
            for ((blob, _), term) in terms.into_iter().filter(|(_, term)| *term != 0) {
                digest.sum = digest.sum.wrapping_sub(term);
                digest.surplus.push(blob);
            }
            Ok(Some(digest))
        })
    }
}

#[derive(Default)]
struct TermPage {
    terms: Vec<(ShardId, u128)>,
    /// First shard of the next page; `None` after the last page.
    next: Option<ShardId>,
}

/// Reads the terms of at most `limit` rows, from the shard `from` through the blob `last`.
fn read_terms(
    snapshot: &Snapshot<'_>,
    from: ShardId,
    last: BlobId,
    limit: usize,
) -> Result<TermPage, IndexError> {
    let mut options = ReadOptions::default();
    let mut end = key::shard(last, u8::MAX);
    end.push(0);
    options.set_iterate_upper_bound(end);
    let mut rows = snapshot.raw_iterator_opt(options);
    let mut page = TermPage::default();
    rows.seek(key::shard(from.0, from.1));
    while let Some((row_key, value)) = rows.item() {
        let id = key::parse_shard(row_key).ok_or(IndexError::Damaged)?;
        if page.terms.len() == limit {
            page.next = Some(id);
            break;
        }
        page.terms.push((id, stored_term(id, Some(value))?));
        rows.next();
    }
    rows.status()?;
    Ok(page)
}

fn stored_term(id: ShardId, value: Option<&[u8]>) -> Result<u128, IndexError> {
    let Some(value) = value else {
        return Ok(0);
    };
    let row = ShardRow::decode(value).ok_or(IndexError::Damaged)?;
    Ok(term(id, &row))
}

#[cfg(test)]
mod tests {
    use cairn_types::id::Epoch;

    use super::*;

    #[test]
    fn digest_follows_changes_on_both_sides_of_a_running_build() {
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        let group = PlacementGroupId::new(1);
        let blob = |time| BlobId::new(group, GroupId::new(1), time, 0);
        let row = |root, removed_at| ShardRow {
            removed_at,
            epoch: Epoch::new(1),
            sequence: 1,
            root: [root; 16],
            cells: Vec::new(),
        };
        let selection = Selection {
            recent_from: blob(2498),
            recent: vec![blob(2498)],
            ignored: [0, 7, 7, 2499].map(blob).into(),
        };
        let digest = || index.digest(3, &selection, &|| false).unwrap();
        let mut batch = Batch::default();
        let mut roots: BTreeMap<u64, u8> = (0..2500).map(|time| (time, 1)).collect();
        for time in roots.keys() {
            batch.put_shard(blob(*time), 3, &row(1, None));
        }
        index.write(batch).unwrap();

        for (times, is_built) in [([0, 999], false), ([1998, 2200], false), ([20, 2300], true)] {
            assert_eq!(digest(), None);
            assert_eq!(index.build_digests(group).unwrap(), is_built);
            let mut batch = Batch::default();
            for time in times {
                batch.put_shard(blob(time), 3, &row(1, Some(1)));
                batch.put_shard(blob(time + 1), 3, &row(2, None));
                batch.delete_shard(blob(time + 2), 3);
                batch.put_shard(blob(time + 2), 4, &row(1, None));
                roots.retain(|other, _| ![time, time + 2, 7, 2499].contains(other));
                roots.insert(time + 1, 2);
            }
            index.write(batch.clone()).unwrap();
            index.write(batch).unwrap();
        }

        let terms = roots
            .iter()
            .map(|(time, root)| shard_hash(blob(*time), 3, [*root; 16]));
        let expected = ShardDigest {
            sum: terms.fold(0, u128::wrapping_add),
            surplus: vec![blob(2499), blob(7)],
            has_other_shards: true,
        };
        assert_eq!(digest(), Some(expected));
    }
}
