//! Turns the rows of a snapshot into a new generation of tables, beside the one in use.
//!
//! The rows arrive in order, so they are written straight into table files that do not overlap. They pass
//! neither the write-ahead log, which all groups of the node sync, nor any compaction.

use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use cairn_catalog::StoreError;
use xxhash_rust::xxh3::Xxh3;

use super::tables::{Applied, TableView, Tables};
use crate::database::{AccessError, TableDraft};

/// Length of a table file as a divisor of the length of all earlier ones, so that a large group has few files.
const FILE_SHARE: u64 = 128;

/// Length in bytes at which a table file ends in any case.
const MAX_FILE_LEN: u64 = 256 << 20;

/// Failure to stage a snapshot. No part of the snapshot is in use.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StageError {
    /// The tables could not be written.
    #[error("stage a snapshot")]
    Access(#[from] AccessError),
    /// The staged tables could not be read.
    #[error("read a staged snapshot")]
    Store(#[from] StoreError),
    /// The sender's tables could not be read.
    #[error("read the tables that a snapshot is made of")]
    Source(#[from] io::Error),
    /// The disk is exhausted.
    #[error("the disk has no room for the snapshot")]
    NoRoom,
    /// A batch does not consist of complete rows in ascending order.
    #[error("a batch of the snapshot is malformed")]
    Malformed,
    /// The snapshot ended before `SnapshotBatch::End`.
    #[error("the snapshot ended early")]
    Incomplete,
    /// The row count or a hash differs from the sender's.
    #[error("the snapshot is damaged: its {0} does not match the sender's")]
    Damaged(&'static str),
}

/// New generation of a group's tables, while it is being filled. Dropping this value also drops the tables,
/// unless they were installed.
pub(crate) struct Staging {
    tables: Arc<Tables>,
    generation: u64,
    /// File with the latest rows.
    draft: Option<TableDraft>,
    /// Length of the finished files in bytes.
    files_len: u64,
    last_key: Bytes,
    row_count: u64,
    hash: Box<Xxh3>,
    is_installed: bool,
}

impl Staging {
    /// Creates an empty generation. Blocks for one or two syncs.
    pub(crate) fn begin(tables: Arc<Tables>) -> Result<Self, StageError> {
        check_room(&tables)?;
        let generation = tables.begin_generation()?;
        Ok(Self {
            tables,
            generation,
            draft: None,
            files_len: 0,
            last_key: Bytes::new(),
            row_count: 0,
            hash: Box::new(Xxh3::new()),
            is_installed: false,
        })
    }

    /// Adds the rows of a batch. Blocks for a few syncs if they complete a file. After an error, the value must be
    /// dropped.
    pub(crate) fn add(&mut self, mut batch: Bytes) -> Result<(), StageError> {
        check_room(&self.tables)?;
        self.hash.update(&batch);
        while !batch.is_empty() {
            let key_len = batch.try_get_u32().map_err(|_| StageError::Malformed)?;
            let value_len = batch.try_get_u32().map_err(|_| StageError::Malformed)?;
            let key = take(&mut batch, key_len)?;
            let value = take(&mut batch, value_len)?;
            self.put(key, &value)?;
        }
        self.write_file_if_full()
    }

    /// Like `add`, for keys and values that their source has verified. Use `finish_rows` after them.
    pub(crate) fn add_rows(&mut self, rows: Vec<(Bytes, Bytes)>) -> Result<(), StageError> {
        check_room(&self.tables)?;
        for (key, value) in rows {
            self.put(key, &value)?;
        }
        self.write_file_if_full()
    }

    fn put(&mut self, key: Bytes, value: &[u8]) -> Result<(), StageError> {
        if key <= self.last_key {
            return Err(StageError::Malformed);
        }
        let database = self.tables.database();
        let draft = match &mut self.draft {
            Some(draft) => draft,
            none => none.insert(database.begin_table_file(self.tables.group(), self.generation)?),
        };
        draft.put(&key, value)?;
        self.last_key = key;
        self.row_count += 1;
        Ok(())
    }

    fn write_file_if_full(&mut self) -> Result<(), StageError> {
        let database = self.tables.database();
        let file_len =
            (self.files_len / FILE_SHARE).clamp(database.space().write_buffer_len(), MAX_FILE_LEN);
        if self.draft.as_ref().map_or(0, TableDraft::len_bytes) >= file_len {
            self.write_file()?;
        }
        Ok(())
    }

    /// Returns the key of the last added row; empty before the first.
    pub(crate) fn last_key(&self) -> &Bytes {
        &self.last_key
    }

    fn write_file(&mut self) -> Result<(), StageError> {
        if let Some(draft) = self.draft.take() {
            self.files_len += draft.len_bytes();
            self.tables.database().add_table_file(draft)?;
        }
        Ok(())
    }

    /// Writes the last rows, and compares all rows with the sender's count and hashes. Blocks for a few syncs.
    pub(crate) fn finish(
        &mut self,
        row_count: u64,
        rows_hash: u128,
        state_hash: u128,
    ) -> Result<(), StageError> {
        if rows_hash != self.hash.digest128() {
            return Err(StageError::Damaged("hash of rows"));
        }
        self.finish_rows(row_count, state_hash)
    }

    /// Like `finish`, without the hash of the encoded batches.
    pub(crate) fn finish_rows(
        &mut self,
        row_count: u64,
        state_hash: u128,
    ) -> Result<(), StageError> {
        if row_count != self.row_count {
            return Err(StageError::Damaged("number of rows"));
        }
        self.write_file()?;
        let database = self.tables.database();
        let family = database
            .tables_family(self.tables.group(), self.generation)
            .ok_or(StageError::Incomplete)?;
        let view = TableView::of(database.rocks(), family, None);
        if cairn_catalog::state_hash(&view)? != state_hash {
            return Err(StageError::Damaged("hash of the state"));
        }
        Ok(())
    }

    /// Activates the finished generation in place of the current one. Durable when it returns. Blocks for a sync.
    pub(crate) fn install(mut self, applied: Applied) -> Result<(), AccessError> {
        // The flag is set before activating, because the new tables may be in use even if activation fails
        // and so must not be dropped. If they are not in use, the next start drops them.
        self.is_installed = true;
        self.tables.activate(self.generation, applied)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if self.is_installed {
            return;
        }
        // The draft goes first, because a start finds it only through its tables.
        self.draft = None;
        let group = self.tables.group();
        if let Err(error) = self.tables.database().drop_tables(group, self.generation) {
            // The next start drops the tables.
            tracing::warn!(group, error = %error, "failed to drop an incomplete snapshot");
        }
    }
}

fn check_room(tables: &Tables) -> Result<(), StageError> {
    if tables.database().space().measure().is_exhausted() {
        return Err(StageError::NoRoom);
    }
    Ok(())
}

fn take(batch: &mut Bytes, len: u32) -> Result<Bytes, StageError> {
    let len = usize::try_from(len).map_err(|_| StageError::Malformed)?;
    if len > batch.len() {
        return Err(StageError::Malformed);
    }
    Ok(batch.split_to(len))
}
