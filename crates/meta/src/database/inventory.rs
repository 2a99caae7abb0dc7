//! Sums over the files of each column family.
//!
//! Listing the files takes time in proportion to their number and blocks writes. So the sums are kept until RocksDB
//! reports a new set of files, which it does after a flush or a compaction.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use cairn_runtime::Mutex;

use super::{AccessError, Database};
use crate::scrub::count_rows;

/// Sums by the name of the column family.
pub(super) type Inventory = BTreeMap<String, Arc<FileSums>>;

/// Sums over the files of one column family. Lengths are in bytes.
#[derive(Default)]
pub(super) struct FileSums {
    /// RocksDB's number for this set of files.
    version: u64,
    pub(super) tables_len: u64,
    pub(super) largest_table_len: u64,
    pub(super) values_len: u64,
    /// Part of `values_len` that no row refers to.
    pub(super) dead_values_len: u64,
    pub(super) value_files: u64,
    /// Rows of the table files that RocksDB has counts for.
    counted: Garbage,
    /// Names of the other table files, which include all from before the last start.
    uncounted: Vec<String>,
    /// Rows and deletions that were read from such files. Later sums of the family take them over.
    read_counts: Arc<Mutex<BTreeMap<String, (u64, u64)>>>,
    garbage: OnceLock<Garbage>,
}

/// Amounts that show whether the compaction of a column family pays off.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Garbage {
    /// Number of stored rows, including outdated ones and deletions.
    pub(crate) rows: u64,
    /// Number of deleted rows that compaction has not dropped yet.
    pub(crate) deletions: u64,
    /// Bytes in value files that rows refer to.
    pub(crate) live_len: u64,
    /// Other bytes in value files.
    pub(crate) dead_len: u64,
}

impl Database {
    /// Returns the sums of a column family, which are zero if it was dropped. Does not read the disk.
    pub(super) fn file_sums(&self, name: &str) -> Result<Arc<FileSums>, AccessError> {
        let version = |name: &str| self.number(name, "rocksdb.current-super-version-number");
        let mut inventory = self.inventory.lock();
        if let Some(sums) = inventory.get(name)
            && sums.version == version(name)?
        {
            return Ok(Arc::clone(sums));
        }
        // RocksDB lists the files of all families at once. The versions are read first, so that a change during
        // the listing causes another one.
        let mut changed = BTreeMap::new();
        for name in self.family_names() {
            let version = version(&name)?;
            let old = inventory.get(&name);
            if old.is_none_or(|old| old.version != version) {
                let sums = FileSums {
                    version,
                    values_len: self.number(&name, "rocksdb.live-blob-file-size")?,
                    dead_values_len: self.number(&name, "rocksdb.live-blob-file-garbage-size")?,
                    value_files: self.number(&name, "rocksdb.num-blob-files")?,
                    read_counts: old.map_or_else(Arc::default, |old| Arc::clone(&old.read_counts)),
                    ..FileSums::default()
                };
                changed.insert(name, sums);
            }
        }
        for file in self.rocks.live_files()? {
            if let Some(sums) = changed.get_mut(&file.column_family_name) {
                sums.tables_len += file.size as u64;
                sums.largest_table_len = sums.largest_table_len.max(file.size as u64);
                sums.counted.rows += file.num_entries;
                sums.counted.deletions += file.num_deletions;
                if file.num_entries == 0 {
                    sums.uncounted.push(file.name);
                }
            }
        }
        for (name, sums) in changed {
            inventory.insert(name, Arc::new(sums));
        }
        Ok(inventory.get(name).cloned().unwrap_or_default())
    }

    /// Returns the garbage of a column family. The first call after a start reads three blocks of each table file.
    pub(crate) fn garbage(&self, name: &str) -> Result<Garbage, AccessError> {
        let sums = self.file_sums(name)?;
        let mut garbage = match sums.garbage.get() {
            Some(garbage) => *garbage,
            None => self.garbage_in_files(name, &sums)?,
        };
        sums.garbage.get_or_init(|| garbage);
        garbage.rows += self.number(name, "rocksdb.num-entries-active-mem-table")?;
        garbage.deletions += self.number(name, "rocksdb.num-deletes-active-mem-table")?;
        Ok(garbage)
    }

    fn garbage_in_files(&self, name: &str, sums: &FileSums) -> Result<Garbage, AccessError> {
        let mut garbage = sums.counted;
        let mut counts = sums.read_counts.lock();
        let known = std::mem::take(&mut *counts);
        for file in &sums.uncounted {
            let read = || count_rows(&self.rocks.path().join(file.trim_start_matches('/')));
            // An unreadable file was just replaced or is damaged. Neither is a reason for a compaction.
            if let Some((rows, deletions)) = known.get(file).copied().or_else(read) {
                counts.insert(file.clone(), (rows, deletions));
                garbage.rows += rows;
                garbage.deletions += deletions;
            }
        }
        for file in self.value_files(name)? {
            garbage.live_len += file.live_len;
            garbage.dead_len += file.garbage_len;
        }
        Ok(garbage)
    }

    /// Returns a numeric property of a column family; 0 if the family was dropped.
    pub(super) fn number(&self, name: &str, property: &str) -> Result<u64, AccessError> {
        let Some(handle) = self.rocks.cf_handle(name) else {
            return Ok(0);
        };
        let value = self.rocks.property_int_value_cf(&handle, property)?;
        Ok(value.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_listed_again_only_when_they_have_changed() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), Some(0)).unwrap();
        let sums = || database.file_sums("group-0-0").unwrap();
        let before = sums();
        let tables = database.tables_family(0, 0).unwrap();
        database.rocks.put_cf(&tables, b"key", b"value").unwrap();
        assert!(Arc::ptr_eq(&before, &sums()));
        database.flush().unwrap();
        assert!(sums().tables_len > before.tables_len);
        database.drop_tables(0, 0).unwrap();
        assert_eq!(sums().tables_len, 0);
    }
}
