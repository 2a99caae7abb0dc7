//! Frees the space of purged log entries and deleted rows when space is short.
//!
//! RocksDB frees space only as a side effect of new writes, and a full disk receives none. RocksDB also does
//! not check whether a compaction's temporary files will fit. This module therefore starts compactions
//! itself, and only ones that are known to fit.

use crate::database::{AccessError, CompactionMode, Database, Family, ValueFile};

/// Threshold for freeing space, as a divisor: more than 1/8 of the rows or bytes must be garbage.
const GARBAGE_SHARE: u64 = 8;

/// Like `GARBAGE_SHARE`, on a disk that is full or almost full.
const URGENT_GARBAGE_SHARE: u64 = 128;

/// Number of deleted rows that triggers a compaction on a full or almost full disk, even if they are only a
/// small share of all rows. A few deleted rows can hold much space if their values are large.
const URGENT_DELETIONS: u64 = 3_000;

/// Adapts the compaction mode to the free space, and frees space if it is short. `log_len` is the total size
/// in bytes of the log entries that are not purged. Blocks, possibly for minutes in a large database.
pub(super) fn reclaim(database: &Database, log_len: u64) -> Result<(), AccessError> {
    let space = database.space();
    // Compactions stay paused, because RocksDB stops all writes if a compaction reads a damaged file.
    if database.is_damaged() {
        return database.set_compaction_mode(CompactionMode::Paused);
    }
    let mode = space.compaction_mode();
    if mode == CompactionMode::Normal {
        return database.set_compaction_mode(database.mode_with_ample_space()?);
    }
    database.set_compaction_mode(mode)?;
    let room = space.room();
    let is_urgent = room.available < room.reserve + room.floor;
    let buffers_len = database.usage()?.buffers_len;
    if is_urgent
        && buffers_len < space.working_len()
        && buffers_len.max(database.write_ahead_len()) >= space.write_buffer_len()
    {
        // A flush lets RocksDB delete the write-ahead log. That can be far larger than the buffers, because one
        // unflushed row of an idle group keeps all later files.
        database.flush()?;
    }
    for family in database.families()? {
        if !family.is_log() {
            reclaim_rows(database, &family, is_urgent)?;
        } else if family.tables_len > log_len / 2 * 3 + space.write_buffer_len()
            && log_len + family.buffers_len < space.working_len()
        {
            database.compact(&family.name)?;
        }
    }
    Ok(())
}

fn reclaim_rows(database: &Database, family: &Family, is_urgent: bool) -> Result<(), AccessError> {
    let needed = family.compaction_len() + family.buffers_len;
    let spare_len = || database.space().working_len().checked_sub(needed);
    let garbage = database.garbage(&family.name)?;
    let (share, deletions) = if is_urgent {
        (
            URGENT_GARBAGE_SHARE,
            (garbage.rows / URGENT_GARBAGE_SHARE).min(URGENT_DELETIONS),
        )
    } else {
        (GARBAGE_SHARE, garbage.rows / GARBAGE_SHARE)
    };
    if garbage.deletions > deletions && spare_len().is_some() {
        // This drops deleted rows, and counts their values as garbage.
        database.compact(&family.name)?;
    } else if garbage.dead_len <= garbage.live_len / share {
        return Ok(());
    }
    // RocksDB always rewrites the oldest value files first, so reaching the files with garbage may take many
    // rounds.
    let mut files = database.value_files(&family.name)?;
    for _ in 0..files.len() {
        let live_len: u64 = files.iter().map(|file| file.live_len).sum();
        let garbage_len: u64 = files.iter().map(|file| file.garbage_len).sum();
        let count = spare_len().map_or(0, |len| files_that_fit(&files, len / 3 * 2));
        if garbage_len <= live_len / share || count == 0 {
            break;
        }
        database.rewrite_values(&family.name, count, files.len())?;
        files = database.value_files(&family.name)?;
    }
    Ok(())
}

/// Returns how many of the oldest value files can be rewritten in `len` bytes of temporary space. The
/// estimate uses the largest files instead of the oldest. RocksDB splits a long compaction into parts and
/// selects the oldest files anew for each part, so any file may end up being rewritten.
fn files_that_fit(files: &[ValueFile], len: u64) -> usize {
    let mut lens: Vec<u64> = files.iter().map(|file| file.live_len).collect();
    let oldest_fits = lens.first().is_some_and(|oldest| *oldest <= len);
    lens.sort_unstable();
    let fitting = lens.iter().rev().scan(len, |left, len| {
        *left = left.checked_sub(*len)?;
        Some(())
    });
    fitting.count().max(usize::from(oldest_fits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restart_on_a_crowded_disk_compacts_only_if_many_rows_are_deleted() {
        for (deletions, is_compacted) in [(0, false), (100, false), (2_000, true)] {
            let dir = tempfile::tempdir().unwrap();
            let open = || Database::open_for_test(dir.path(), Some(0)).unwrap();
            {
                let database = open();
                let rocks = database.rocks();
                let tables = database.tables_family(0, 0).unwrap();
                for key in (0..5_000).map(u64::to_be_bytes) {
                    rocks.put_cf(&tables, key, b"row").unwrap();
                }
                database.flush().unwrap();
                for key in (0..deletions).map(u64::to_be_bytes) {
                    rocks.delete_cf(&tables, key).unwrap();
                }
                database.flush().unwrap();
            }

            let database = open();
            let files = || {
                let files = database.rocks().live_files().unwrap().into_iter();
                files.map(|file| file.name).collect::<Vec<_>>()
            };
            let before = files();
            let garbage = database.garbage("group-0-0").unwrap();
            for family in database.families().unwrap() {
                reclaim_rows(&database, &family, false).unwrap();
            }

            assert_eq!(
                (garbage.rows, garbage.deletions),
                (5_000 + deletions, deletions)
            );
            assert_eq!(files() != before, is_compacted, "{deletions} deletions");
        }
    }

    #[test]
    fn one_step_rewrites_no_more_than_fits() {
        let files = [2, 1, 10, 10].map(|live_len| ValueFile {
            number: 0,
            live_len,
            garbage_len: 5,
        });
        for (len, count) in [(1, 0), (2, 1), (19, 1), (20, 2), (23, 4)] {
            assert_eq!(files_that_fit(&files, len), count, "{len}");
        }
    }
}
