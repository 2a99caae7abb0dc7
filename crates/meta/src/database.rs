//! The RocksDB database of a metadata process: Raft logs, rows about groups, and tables of all groups.
//!
//! Column families:
//! - `default`: a few rows of Raft state for each group, see `GroupRow`, and the hints of `deleted_rows`;
//! - `log`: entries under `group u16 | index u64`, big endian;
//! - `group-<id>-<generation>`: tables of a group in the catalog's layout. A snapshot is installed into new
//!   tables with the next generation. Then one atomic write to `default` puts them into use.
//!
//! All column families share one write-ahead log, so a synced write also makes every earlier write durable.
//! Applying an entry needs no sync: after a crash, the entry is applied again from the Raft log. Purging the
//! Raft log does sync, which makes the effects of the purged entries durable.

mod compaction;
mod deleted_rows;
mod inventory;
mod options;
mod resources;
mod stalls;
mod table_files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, MutexGuard, OnceLock};

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_runtime::illness::{Operation, Operations};
use cairn_runtime::io_fault::IoFault;
use rocksdb::{
    BoundColumnFamily, ColumnFamilyDescriptor, DBRecoveryMode, DBWithThreadMode, Env,
    MultiThreaded, WriteBatch, WriteOptions,
};

use crate::damage::recorded_damage;
use crate::service::messages::{MessageError, Stored};
use crate::space::Space;
use inventory::Inventory;
use options::Tuning;

pub(crate) use compaction::{Family, Usage, ValueFile};
pub(crate) use deleted_rows::{Hint, MANY_DELETED_ROWS, count_deleted_rows};
pub(crate) use options::CompactionMode;
pub use resources::Resources;
pub(crate) use stalls::WriteStalls;
pub(crate) use table_files::TableDraft;

/// RocksDB handle with column families that are created and dropped at run time.
pub(crate) type Rocks = DBWithThreadMode<MultiThreaded>;

const DEFAULT: &str = "default";
const LOG: &str = "log";

/// Per-group Raft state that is stored outside the group's tables, under the key `group u16 | row u8`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum GroupRow {
    /// This node's `Vote`, which is synced to disk before it is sent.
    Vote = 0,
    /// `LogId` of the last purged entry.
    Purged = 1,
    /// `LogId` of the last applied entry; written in the same batch as the entry's effects.
    Applied = 2,
    /// `StoredMembership` as of `Applied`.
    Membership = 3,
    /// Generation number of the tables currently in use (u64, big endian).
    Generation = 4,
}

/// The database could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum DatabaseError {
    /// Another process has opened the database.
    #[error("{} is in use by another process", dir.display())]
    Locked {
        /// Directory of the database.
        dir: PathBuf,
    },
    /// The data on disk is corrupt.
    #[error(
        "the metadata in {} is damaged: {reason}",
        dir.display()
    )]
    Damaged {
        /// Directory of the database.
        dir: PathBuf,
        /// Corruption that was detected.
        reason: String,
    },
    /// The disk has no room for the files that RocksDB writes when it opens.
    #[error("the disk of {} is too full to open the metadata: enlarge the disk, or free space without removing any of Cairn's files", dir.display())]
    NoSpace {
        /// Directory of the database.
        dir: PathBuf,
    },
    /// RocksDB failed for another reason, for example because access is denied.
    #[error("open the metadata in {}", dir.display())]
    Io {
        /// Directory of the database.
        dir: PathBuf,
        /// Error that RocksDB returned.
        #[source]
        source: rocksdb::Error,
    },
}

/// Failure of a read or a write.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AccessError {
    /// RocksDB failed.
    #[error("access the metadata on disk")]
    Rocks(#[from] rocksdb::Error),
    /// A `GroupRow` cannot be decoded.
    #[error("decode the row {row:?} of group {group}")]
    Row {
        group: u16,
        row: GroupRow,
        #[source]
        source: MessageError,
    },
    /// A log entry cannot be decoded.
    #[error("decode an entry of the log of group {group}")]
    Entry {
        group: u16,
        #[source]
        source: MessageError,
    },
    /// The group has applied entries, but its tables do not exist.
    #[error("the tables of group {group} are missing")]
    TablesGone { group: u16 },
    /// A table file that is not in use could not be removed.
    #[error("remove the draft of a table file")]
    Draft(#[source] std::io::Error),
    /// The watermark could not be lowered.
    #[error("lower the watermark")]
    Watermark(#[source] std::io::Error),
}

impl From<AccessError> for std::io::Error {
    fn from(error: AccessError) -> Self {
        Self::other(error)
    }
}

/// Policy for opening a database whose write-ahead log contains an unreadable record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpenMode {
    /// Opening fails if any record is unreadable.
    WholeLog,
    /// The first unreadable record and all later ones are permanently discarded.
    CutLog,
    /// Shows the result of `CutLog` without changing any file. The database is read-only.
    Preview,
}

/// Open database.
pub(crate) struct Database {
    rocks: Rocks,
    space: Arc<Space>,
    /// Held while a column family is created or the compaction mode changes. Lock this before `names`.
    tuning: Mutex<Tuning>,
    /// Lock this after `tuning` and before `names`.
    inventory: Mutex<Inventory>,
    /// Names of the column families, tracked here because the `rocksdb` crate cannot list those of an open
    /// database. May include dropped ones.
    names: Mutex<BTreeSet<String>>,
    is_damaged: AtomicBool,
    /// Number of deleted rows in the tables that listings read.
    deletions: AtomicU64,
    /// Unset unless the database belongs to a running node.
    operations: OnceLock<Operations>,
}

impl Database {
    /// Opens or creates the database in `dir`, with tables for the groups 0 to `last_group`. If `last_group`
    /// is `None`, no tables are created. Blocks for a few syncs.
    ///
    /// # Errors
    /// See `DatabaseError`.
    pub(crate) fn open(
        dir: &Path,
        last_group: Option<u16>,
        space: Arc<Space>,
        mode: OpenMode,
    ) -> Result<Arc<Self>, DatabaseError> {
        let explain = |error: rocksdb::Error| explain(dir, error);
        let is_damaged = dir.parent().and_then(recorded_damage).is_some();
        let compactions = if is_damaged {
            CompactionMode::Paused
        } else {
            space.compaction_mode()
        };
        let tuning = Tuning::new(&space, compactions);
        let mut options = tuning.database_options(match mode {
            OpenMode::WholeLog => DBRecoveryMode::AbsoluteConsistency,
            OpenMode::CutLog | OpenMode::Preview => DBRecoveryMode::PointInTime,
        });
        if space.is_in_memory() {
            options.set_env(&Env::mem_env().map_err(explain)?);
        }
        let existing = if dir.join("CURRENT").exists() {
            Rocks::list_cf(&options, dir).map_err(explain)?
        } else {
            vec![DEFAULT.to_owned()]
        };
        let names: BTreeSet<String> = existing.iter().cloned().chain([LOG.to_owned()]).collect();
        let families = names
            .iter()
            .map(|name| ColumnFamilyDescriptor::new(name, tuning.family_options(name)));
        let opened = if mode == OpenMode::Preview {
            Rocks::open_cf_descriptors_read_only(&options, dir, families, false)
        } else {
            Rocks::open_cf_descriptors(&options, dir, families)
        };
        let database = Self {
            rocks: opened.map_err(explain)?,
            space,
            tuning: Mutex::new(tuning),
            inventory: Mutex::default(),
            names: Mutex::new(names),
            is_damaged: AtomicBool::new(is_damaged),
            deletions: AtomicU64::new(0),
            operations: OnceLock::new(),
        };
        let last_group = last_group.filter(|_| mode != OpenMode::Preview);
        let tidied = last_group.map_or(Ok(()), |last_group| {
            database.tidy(last_group, &existing)?;
            database.make_groups(last_group)
        });
        tidied.map_err(|error| match error {
            AccessError::Rocks(error) => explain(error),
            AccessError::Row { .. }
            | AccessError::Entry { .. }
            | AccessError::Draft(_)
            | AccessError::Watermark(_)
            | AccessError::TablesGone { .. } => DatabaseError::Damaged {
                dir: dir.to_owned(),
                reason: error.to_string(),
            },
        })?;
        Ok(Arc::new(database))
    }

    /// Opens a database that belongs to no node.
    #[cfg(test)]
    pub(crate) fn open_for_test(
        dir: &Path,
        last_group: Option<u16>,
    ) -> Result<Arc<Self>, DatabaseError> {
        std::fs::create_dir_all(dir).unwrap();
        let space = Arc::new(Space::open(dir, 1).unwrap());
        Self::open(dir, last_group, space, OpenMode::CutLog)
    }

    /// Drops tables that an interrupted snapshot installation left behind.
    fn tidy(&self, last_group: u16, names: &[String]) -> Result<(), AccessError> {
        for group in 0..=last_group {
            let current = family_name(group, self.generation(group)?);
            let prefix = format!("group-{group}-");
            for name in names {
                if name.starts_with(&prefix) && *name != current {
                    if let Err(error) = self.remove_draft(name) {
                        tracing::warn!(%error, name, "failed to free the space of an incomplete snapshot");
                    }
                    self.rocks.drop_cf(name)?;
                }
            }
        }
        Ok(())
    }

    /// Creates any missing tables for the groups 0 to `last_group`. Syncs the manifest.
    ///
    /// # Errors
    /// `TablesGone` if a group has applied entries but no tables. Creating empty tables would hide the data
    /// loss.
    pub(crate) fn make_groups(&self, last_group: u16) -> Result<(), AccessError> {
        for group in 0..=last_group {
            let current = family_name(group, self.generation(group)?);
            if self.rocks.cf_handle(&current).is_some() {
                continue;
            }
            let applied = row_key(group, GroupRow::Applied);
            if self
                .rocks
                .get_cf(&self.default_family(), applied)?
                .is_some()
            {
                return Err(AccessError::TablesGone { group });
            }
            self.create_family(&current)?;
        }
        Ok(())
    }

    pub(crate) fn space(&self) -> &Arc<Space> {
        &self.space
    }

    /// Lets `begin_operation` count in `operations`.
    pub(crate) fn count_operations_in(&self, operations: &Operations) {
        self.operations.get_or_init(|| operations.clone());
    }

    /// Records the start of an operation by which the disk is judged. Its work must be small: a leader runs queries
    /// that its peers do not, so a long scan would make it seem ill.
    pub(crate) fn begin_operation(&self) -> Option<Operation> {
        self.operations.get().map(Operations::begin)
    }

    pub(crate) fn rocks(&self) -> &Rocks {
        &self.rocks
    }

    /// Returns the column family that holds the `GroupRow` values.
    pub(crate) fn default_family(&self) -> Arc<BoundColumnFamily<'_>> {
        self.rocks
            .cf_handle(DEFAULT)
            .expect("every database has the default column family")
    }

    /// Returns the column family of the log entries.
    pub(crate) fn log_family(&self) -> Arc<BoundColumnFamily<'_>> {
        self.rocks
            .cf_handle(LOG)
            .expect("created with the database, not dropped while groups run")
    }

    /// Estimates the length in bytes of the log entries between two keys, without reading them.
    pub(crate) fn log_len(&self, from: &[u8], to: &[u8]) -> u64 {
        let range = rocksdb::Range::new(from, to);
        let sizes = self
            .rocks
            .get_approximate_sizes_cf(&self.log_family(), &[range]);
        sizes.iter().sum()
    }

    /// Returns the column family for one generation of a group's tables, or `None` if it was dropped.
    pub(crate) fn tables_family(
        &self,
        group: u16,
        generation: u64,
    ) -> Option<Arc<BoundColumnFamily<'_>>> {
        self.rocks.cf_handle(&family_name(group, generation))
    }

    /// Creates empty tables for a group, dropping leftovers of an interrupted attempt first. Syncs the
    /// manifest.
    pub(crate) fn create_tables(&self, group: u16, generation: u64) -> Result<(), AccessError> {
        let name = family_name(group, generation);
        if self.rocks.cf_handle(&name).is_some() {
            self.rocks.drop_cf(&name)?;
        }
        self.create_family(&name)
    }

    fn create_family(&self, name: &str) -> Result<(), AccessError> {
        let tuning = self.tuning();
        self.rocks.create_cf(name, &tuning.family_options(name))?;
        let is_current = |other: &String| other != name && self.rocks.cf_handle(other).is_some();
        self.inventory.lock().retain(|other, _| is_current(other));
        let mut names = self.names.lock();
        names.retain(|name| self.rocks.cf_handle(name).is_some());
        names.insert(name.to_owned());
        Ok(())
    }

    fn family_names(&self) -> BTreeSet<String> {
        self.names.lock().clone()
    }

    fn tuning(&self) -> MutexGuard<'_, Tuning> {
        self.tuning.lock()
    }

    /// Removes the log entries of all groups without reading them. Must not be called while any group is
    /// running.
    pub(crate) fn drop_log(&self) -> Result<(), AccessError> {
        self.rocks.drop_cf(LOG)?;
        self.create_family(LOG)
    }

    /// Drops the tables of a generation. Ongoing reads of the tables can finish.
    pub(crate) fn drop_tables(&self, group: u16, generation: u64) -> Result<(), AccessError> {
        Ok(self.rocks.drop_cf(&family_name(group, generation))?)
    }

    pub(crate) fn row<T: Stored>(
        &self,
        group: u16,
        row: GroupRow,
    ) -> Result<Option<T>, AccessError> {
        let bytes = self
            .rocks
            .get_cf(&self.default_family(), row_key(group, row))?;
        decode_row(group, row, bytes)
    }

    /// Returns the generation number of the tables that a group currently uses. The first generation is 0.
    pub(crate) fn generation(&self, group: u16) -> Result<u64, AccessError> {
        let key = row_key(group, GroupRow::Generation);
        let bytes = self.rocks.get_cf(&self.default_family(), key)?;
        decode_generation(group, bytes)
    }

    /// Writes a batch to the write-ahead log and the write buffers, without a sync.
    pub(crate) fn write(&self, batch: WriteBatch) -> Result<(), AccessError> {
        let _operation = self.begin_operation();
        Ok(self.rocks.write_opt(batch, &WriteOptions::default())?)
    }

    /// Makes all completed writes durable with one fdatasync. Concurrent writes are not blocked.
    pub(crate) fn sync(&self) -> Result<(), AccessError> {
        // RocksDB rejects a sync of files in memory.
        Ok(self.rocks.flush_wal(!self.space.is_in_memory())?)
    }

    /// Stops the background work. The database closes when its last reference is dropped.
    pub(crate) fn stop_background_work(&self) {
        self.rocks.cancel_all_background_work(true);
    }
}

/// Returns the files of the write-ahead log of the database in `dir`, oldest first.
pub(crate) fn write_ahead_logs(dir: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut logs: Vec<PathBuf> = files.map(|file| file.path()).collect();
    logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    logs.sort();
    logs
}

/// Creates a batch with room for rows of these lengths and a few short ones, so that it need not grow.
pub(crate) fn batch_for(row_lens: impl Iterator<Item = usize>) -> WriteBatch {
    WriteBatch::with_capacity_bytes(row_lens.map(|len| len + 16).sum::<usize>() + 256)
}

pub(crate) fn row_key(group: u16, row: GroupRow) -> [u8; 3] {
    let [high, low] = group.to_be_bytes();
    [high, low, row as u8]
}

pub(crate) fn decode_row<T: Stored>(
    group: u16,
    row: GroupRow,
    bytes: Option<Vec<u8>>,
) -> Result<Option<T>, AccessError> {
    bytes
        .map(|bytes| T::from_stored(Bytes::from(bytes)))
        .transpose()
        .map_err(|source| AccessError::Row { group, row, source })
}

pub(crate) fn decode_generation(group: u16, bytes: Option<Vec<u8>>) -> Result<u64, AccessError> {
    let Some(bytes) = bytes else { return Ok(0) };
    <[u8; 8]>::try_from(bytes.as_slice())
        .map(u64::from_be_bytes)
        .map_err(|_| AccessError::Row {
            group,
            row: GroupRow::Generation,
            source: MessageError::Range("generation"),
        })
}

fn family_name(group: u16, generation: u64) -> String {
    format!("group-{group}-{generation}")
}

fn explain(dir: &Path, source: rocksdb::Error) -> DatabaseError {
    let dir = dir.to_owned();
    let text = source.to_string();
    match source.kind() {
        rocksdb::ErrorKind::Corruption => DatabaseError::Damaged { dir, reason: text },
        // RocksDB has no error kind for a held lock: "While lock file: …/LOCK: Resource temporarily
        // unavailable".
        _ if text.contains("lock") && text.contains("LOCK") => DatabaseError::Locked { dir },
        _ if IoFault::in_message(&text) == Some(IoFault::Full) => DatabaseError::NoSpace { dir },
        // The database refers to a file that does not exist.
        _ if text.contains("No such file") => DatabaseError::Damaged { dir, reason: text },
        _ => DatabaseError::Io { dir, source },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_in_use_is_reported_as_locked() {
        let dir = tempfile::tempdir().unwrap();
        let _first = Database::open_for_test(dir.path(), Some(1)).unwrap();
        let second = Database::open_for_test(dir.path(), Some(1));
        assert!(
            matches!(second, Err(DatabaseError::Locked { .. })),
            "{:?}",
            second.err()
        );
    }

    #[test]
    fn tables_of_an_interrupted_installation_are_dropped_on_open() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), Some(1)).unwrap();
        database.create_tables(1, 1).unwrap();
        drop(database);
        let database = Database::open_for_test(dir.path(), Some(2)).unwrap();
        assert!(database.tables_family(1, 0).is_some());
        assert!(database.tables_family(1, 1).is_none());
        assert!(
            database.tables_family(2, 0).is_some(),
            "a new group has tables"
        );
    }

    #[test]
    fn missing_tables_are_not_replaced_by_empty_ones() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::open_for_test(dir.path(), Some(1)).unwrap();
        let mut batch = WriteBatch::default();
        let key = row_key(1, GroupRow::Applied);
        batch.put_cf(&database.default_family(), key, b"an entry");
        database.write(batch).unwrap();
        database.drop_tables(1, 0).unwrap();
        drop(database);
        let opened = Database::open_for_test(dir.path(), Some(1));
        assert!(
            matches!(opened, Err(DatabaseError::Damaged { .. })),
            "{:?}",
            opened.err()
        );
    }
}
