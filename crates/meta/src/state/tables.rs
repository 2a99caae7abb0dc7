//! A group's tables in RocksDB, as the catalog reads and writes them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_catalog::{BoxedCursor, Cursor, Store, StoreError, Writes};
use cairn_runtime::metrics::Counter;
use cairn_runtime::{Mutex, RwLock};
use rocksdb::{
    BoundColumnFamily, DBRawIteratorWithThreadMode, ReadOptions, SnapshotWithThreadMode, WriteBatch,
};

use crate::consensus::{LogId, StoredMembership};
use crate::database::{AccessError, Database, GroupRow, Rocks, batch_for, row_key};
use crate::frontier::Frontier;
use crate::service::messages::Stored;

/// Counters of the reads that queries cause.
#[derive(Clone, Default)]
pub(crate) struct ReadCounters {
    pub(crate) gets: Counter,
    pub(crate) seeks: Counter,
    /// Number of times that a cursor moved to the next row.
    pub(crate) nexts: Counter,
    /// Number of deleted rows that listings stepped over.
    pub(crate) deleted_rows: Counter,
}

/// Position in the log up to which entries are applied, and the membership at that position.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Applied {
    /// Last applied entry.
    pub(crate) log_id: Option<LogId>,
    /// Last applied membership.
    pub(crate) membership: StoredMembership,
}

pub(crate) struct Tables {
    group: u16,
    database: Arc<Database>,
    /// Generation of the tables in use. A snapshot from another node is installed as a new generation.
    generation: AtomicU64,
    /// Highest generation number created so far, whether or not that generation is in use.
    newest: AtomicU64,
    /// Numbers of the writes that have begun and that have succeeded: see `read_briefly`.
    begun_writes: AtomicU64,
    ended_writes: AtomicU64,
    applied: RwLock<Applied>,
    snapshot_error: Mutex<Option<String>>,
    reads: ReadCounters,
    frontier: Option<Arc<Frontier>>,
}

impl Tables {
    /// Opens the tables as stored in the database.
    ///
    /// # Errors
    /// When the rows about the group cannot be read.
    pub(crate) fn recover(
        group: u16,
        database: Arc<Database>,
        reads: ReadCounters,
    ) -> Result<Self, AccessError> {
        let generation = database.generation(group)?;
        let membership: Option<StoredMembership> = database.row(group, GroupRow::Membership)?;
        let applied = Applied {
            log_id: database.row(group, GroupRow::Applied)?,
            membership: membership.unwrap_or_default(),
        };
        Ok(Self {
            group,
            database,
            generation: AtomicU64::new(generation),
            newest: AtomicU64::new(generation),
            begun_writes: AtomicU64::new(0),
            ended_writes: AtomicU64::new(0),
            applied: RwLock::new(applied),
            snapshot_error: Mutex::default(),
            reads,
            frontier: None,
        })
    }

    /// Makes the tables report their progress to the other replicas in this process.
    pub(crate) fn with_frontier(self, frontier: Option<Arc<Frontier>>) -> Self {
        Self { frontier, ..self }
    }

    pub(crate) fn frontier(&self) -> Option<&Frontier> {
        self.frontier.as_deref()
    }

    pub(crate) fn group(&self) -> u16 {
        self.group
    }

    pub(crate) fn database(&self) -> &Arc<Database> {
        &self.database
    }

    pub(crate) fn reads(&self) -> &ReadCounters {
        &self.reads
    }

    pub(crate) fn applied(&self) -> Applied {
        self.applied.read().clone()
    }

    /// Returns the index of the last applied entry; 0 before the first.
    pub(crate) fn applied_index(&self) -> u64 {
        let applied = self.applied.read();
        applied.log_id.map_or(0, |log_id| log_id.index)
    }

    /// Returns a consistent view of the current state, for queries. Reads through the view are counted.
    pub(crate) fn freeze(&self) -> TableView<'_> {
        let family = self.family();
        let rocks = self.database.rocks();
        TableView {
            reads: Some(&self.reads),
            judged: Some(&self.database),
            ..TableView::of(rocks, family, Some(rocks.snapshot()))
        }
    }

    /// Returns the result of `read` for a consistent view of the current state. A snapshot takes RocksDB's main
    /// mutex twice, so `read` first runs without one. It runs again with a snapshot if a write has overlapped it.
    pub(crate) fn read_briefly<T>(&self, read: impl Fn(&TableView<'_>) -> T) -> T {
        let _operation = self.database.begin_operation();
        let ended = self.ended_writes.load(Ordering::SeqCst);
        let is_unchanged = || self.begun_writes.load(Ordering::SeqCst) == ended;
        if is_unchanged() {
            let result = read(&TableView {
                reads: Some(&self.reads),
                judged: None,
                ..self.latest()
            });
            if is_unchanged() {
                return result;
            }
        }
        read(&self.freeze())
    }

    /// Returns a view for the state machine. It needs no snapshot, because only the state machine changes the
    /// tables, and it hides the rows that it is writing.
    pub(crate) fn latest(&self) -> TableView<'_> {
        TableView {
            judged: Some(&self.database),
            ..TableView::of(self.database.rocks(), self.family(), None)
        }
    }

    /// Writes the effects of applied entries and the new applied position in one batch. Does not sync.
    pub(crate) fn write(&self, writes: Writes, applied: Applied) -> Result<(), AccessError> {
        if let (Some(frontier), Some(log_id)) = (&self.frontier, applied.log_id) {
            frontier.advance(log_id.index);
        }
        let lens = writes
            .iter()
            .map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len));
        let mut batch = batch_for(lens);
        let family = self.family();
        for (key, value) in writes {
            if let Some(value) = value {
                batch.put_cf(&family, key, value);
            } else {
                self.database.record_deletion(self.group, &key, &mut batch);
                batch.delete_cf(&family, key);
            }
        }
        let is_new_membership = self.applied.read().membership != applied.membership;
        self.add_applied(&applied, is_new_membership, &mut batch);
        self.begun_writes.fetch_add(1, Ordering::SeqCst);
        self.database.write(batch)?;
        self.ended_writes.fetch_add(1, Ordering::SeqCst);
        self.set_applied(applied);
        Ok(())
    }

    /// Replaces the tables with empty ones. The whole log must then be applied again.
    pub(crate) fn clear(&self) -> Result<(), AccessError> {
        self.activate(self.begin_generation()?, Applied::default())
    }

    /// Stores the reason why a snapshot could not be read, until `take_snapshot_error` is called.
    pub(super) fn set_snapshot_error(&self, reason: String) {
        *self.snapshot_error.lock() = Some(reason);
    }

    pub(crate) fn take_snapshot_error(&self) -> Option<String> {
        self.snapshot_error.lock().take()
    }

    /// Creates empty tables for a new generation.
    pub(super) fn begin_generation(&self) -> Result<u64, AccessError> {
        let generation = self.newest.fetch_add(1, Ordering::SeqCst) + 1;
        self.database.create_tables(self.group, generation)?;
        Ok(generation)
    }

    /// Durably switches to a fully populated generation of tables, and drops the previous generation. After
    /// an error it is unknown which of the two is in use, so the group must stop.
    pub(super) fn activate(&self, generation: u64, applied: Applied) -> Result<(), AccessError> {
        let mut batch = WriteBatch::default();
        batch.put_cf(
            &self.database.default_family(),
            row_key(self.group, GroupRow::Generation),
            generation.to_be_bytes(),
        );
        self.add_applied(&applied, true, &mut batch);
        self.database.write(batch)?;
        self.database.sync()?;
        let before = self.generation.swap(generation, Ordering::SeqCst);
        self.set_applied(applied);
        if let Err(error) = self.database.drop_tables(self.group, before) {
            // The next start drops the previous generation.
            tracing::warn!(group = self.group, error = %error, "failed to drop the old tables after a snapshot");
        }
        Ok(())
    }

    fn add_applied(&self, applied: &Applied, with_membership: bool, batch: &mut WriteBatch) {
        let rows = self.database.default_family();
        if let Some(log_id) = &applied.log_id {
            batch.put_cf(
                &rows,
                row_key(self.group, GroupRow::Applied),
                log_id.to_stored(),
            );
        }
        if with_membership {
            let membership = applied.membership.to_stored();
            batch.put_cf(&rows, row_key(self.group, GroupRow::Membership), membership);
        }
    }

    /// Blocks writes to the tables until the returned guard is dropped.
    #[cfg(test)]
    pub(crate) fn block_writes(&self) -> impl Sized + '_ {
        self.applied.write()
    }

    /// Returns the size of the files and write buffers, which includes rows that no compaction has dropped yet.
    pub(crate) fn len_bytes(&self) -> u64 {
        let generation = self.generation.load(Ordering::SeqCst);
        self.database
            .tables_len(self.group, generation)
            .unwrap_or(0)
    }

    fn set_applied(&self, applied: Applied) {
        *self.applied.write() = applied;
    }

    /// Returns the column family currently in use. Retries because `activate` may drop a generation between
    /// reading its number and looking up its column family.
    fn family(&self) -> Arc<BoundColumnFamily<'_>> {
        loop {
            let generation = self.generation.load(Ordering::SeqCst);
            if let Some(family) = self.database.tables_family(self.group, generation) {
                return family;
            }
        }
    }
}

/// Read access to a group's tables.
pub(crate) struct TableView<'a> {
    rocks: &'a Rocks,
    family: Arc<BoundColumnFamily<'a>>,
    /// Options of all point reads, which refer to `snapshot`.
    options: ReadOptions,
    snapshot: Option<SnapshotWithThreadMode<'a, Rocks>>,
    reads: Option<&'a ReadCounters>,
    /// Database for which each point read counts as an operation.
    judged: Option<&'a Database>,
}

impl<'a> TableView<'a> {
    /// Creates a view of a column family, as of a snapshot if one is given.
    pub(super) fn of(
        rocks: &'a Rocks,
        family: Arc<BoundColumnFamily<'a>>,
        snapshot: Option<SnapshotWithThreadMode<'a, Rocks>>,
    ) -> Self {
        let mut options = ReadOptions::default();
        if let Some(snapshot) = &snapshot {
            options.set_snapshot(snapshot);
        }
        Self {
            rocks,
            family,
            options,
            snapshot,
            reads: None,
            judged: None,
        }
    }

    pub(super) fn family(&self) -> &Arc<BoundColumnFamily<'a>> {
        &self.family
    }

    pub(super) fn cursor_with(&self, options: ReadOptions) -> TableCursor<'_> {
        let rows = match &self.snapshot {
            Some(snapshot) => snapshot.raw_iterator_cf_opt(&self.family, options),
            None => self.rocks.raw_iterator_cf_opt(&self.family, options),
        };
        TableCursor {
            rows,
            reads: self.reads,
        }
    }
}

pub(crate) struct TableCursor<'a> {
    rows: DBRawIteratorWithThreadMode<'a, Rocks>,
    reads: Option<&'a ReadCounters>,
}

impl<'a> TableCursor<'a> {
    /// Creates a cursor whose reads are not counted as those of queries.
    pub(super) fn uncounted(rows: DBRawIteratorWithThreadMode<'a, Rocks>) -> Self {
        Self { rows, reads: None }
    }

    /// Whether the last move failed because of the option `max_skippable_internal_keys`.
    pub(super) fn has_skipped_too_much(&self) -> bool {
        let status = self.rows.status();
        status.is_err_and(|error| error.kind() == rocksdb::ErrorKind::Incomplete)
    }
}

impl Store for TableView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if let Some(reads) = self.reads {
            reads.gets.inc();
        }
        let _operation = self.judged.and_then(Database::begin_operation);
        let value = self.rocks.get_cf_opt(&self.family, key, &self.options);
        Ok(value.map_err(failed)?.map(Bytes::from))
    }

    fn cursor(&self) -> BoxedCursor<'_> {
        Box::new(self.cursor_with(ReadOptions::default()))
    }

    fn cursor_before(&self, end: &[u8]) -> BoxedCursor<'_> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        Box::new(self.cursor_with(options))
    }
}

impl Cursor for TableCursor<'_> {
    fn seek(&mut self, key: &[u8]) -> Result<(), StoreError> {
        if let Some(reads) = self.reads {
            reads.seeks.inc();
        }
        self.rows.seek(key);
        self.rows.status().map_err(failed)
    }

    fn next(&mut self) -> Result<(), StoreError> {
        // Calling `next` on an invalid iterator would make RocksDB report an error.
        if !self.rows.valid() {
            return Ok(());
        }
        if let Some(reads) = self.reads {
            reads.nexts.inc();
        }
        self.rows.next();
        self.rows.status().map_err(failed)
    }

    fn current(&self) -> Option<(&[u8], &[u8])> {
        self.rows.item()
    }
}

pub(super) fn failed(error: rocksdb::Error) -> StoreError {
    StoreError::Backend(Box::new(error))
}
