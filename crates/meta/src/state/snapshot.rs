//! Snapshots: a group's tables as they are sent to another node.
//!
//! Creating a snapshot only pins the tables in RocksDB. The rows are read while they are sent, in batches of
//! about `BATCH_LEN`.
//!
//! The receiver fills a new generation of tables beside the one in use (`Staging`). It then checks row count
//! and hashes, and activates the new generation only if it is complete.
//!
//! A batch is a sequence of rows. Each row consists of key length (u32), value length (u32), key and value.
//! Numbers are big endian.

use std::io;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use cairn_catalog::{Cursor, Store, StoreError};
use rocksdb::WriteBatch;
use tokio::sync::{mpsc, oneshot};
use xxhash_rust::xxh3::Xxh3;

use super::tables::{Applied, TableView, Tables};
use crate::consensus::{LogId, Snapshot, SnapshotMeta, StoredMembership};
use crate::database::{AccessError, GroupRow, decode_generation, decode_row, row_key};

/// Target size of a batch in bytes. A row larger than this is sent as a batch of its own.
const BATCH_LEN: usize = 1024 * 1024;

/// Maximum number of batches that are read ahead from the tables and wait to be sent.
const BATCHES_AHEAD: usize = 2;

/// Part of a snapshot, as it is sent.
#[derive(Debug, Clone)]
pub(crate) enum SnapshotBatch {
    /// Encoded rows; none if the tables are empty.
    Rows(Bytes),
    /// Summary after the last row.
    End {
        /// Number of rows.
        row_count: u64,
        /// XXH3-128 of the bytes of all `Rows`.
        rows_hash: u128,
    },
}

/// Stream of a snapshot's rows. Reading starts only at the first call of `next`, because most snapshots are
/// never sent: openraft needs only their log position. Dropping the stream stops the reader.
pub(crate) struct SnapshotRows {
    /// Running hash over all commands that produced these rows.
    pub(crate) state_hash: u128,
    start: Option<oneshot::Sender<()>>,
    batches: mpsc::Receiver<io::Result<SnapshotBatch>>,
}

impl SnapshotRows {
    /// Creates a stream of the given batches.
    #[cfg(test)]
    pub(crate) fn of(batches: mpsc::Receiver<io::Result<SnapshotBatch>>) -> Self {
        Self {
            state_hash: 0,
            start: None,
            batches,
        }
    }

    /// Returns the next batch; `None` after `SnapshotBatch::End` or if the reader stopped early. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<io::Result<SnapshotBatch>> {
        if let Some(start) = self.start.take() {
            // Fails if the reader has stopped; then `recv` returns its error or `None`.
            let _ = start.send(());
        }
        self.batches.recv().await
    }
}

/// Snapshot as openraft passes it around.
pub(crate) enum SnapshotData {
    /// Snapshot of this node's tables.
    Local(SnapshotRows),
    /// Snapshot received completely from another node.
    Received(Staging),
}

impl SnapshotData {
    /// Copies the snapshot's rows into a new generation of `tables`. A received snapshot is already staged
    /// and is returned as it is.
    pub(super) async fn stage(self, tables: &Arc<Tables>) -> Result<Staging, StageError> {
        let mut rows = match self {
            Self::Received(staging) => return Ok(staging),
            Self::Local(rows) => rows,
        };
        let mut staging = Staging::begin(Arc::clone(tables))?;
        loop {
            match rows.next().await.ok_or(StageError::Incomplete)?? {
                SnapshotBatch::Rows(batch) => staging.add(batch)?,
                SnapshotBatch::End {
                    row_count,
                    rows_hash,
                } => {
                    staging.check(row_count, rows_hash, rows.state_hash)?;
                    return Ok(staging);
                }
            }
        }
    }
}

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
    /// A batch does not consist of complete rows.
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
            row_count: 0,
            hash: Box::new(Xxh3::new()),
            is_installed: false,
        })
    }

    /// Adds the rows of a batch. Blocks on the write.
    pub(crate) fn add(&mut self, mut batch: Bytes) -> Result<(), StageError> {
        check_room(&self.tables)?;
        self.hash.update(&batch);
        let database = Arc::clone(self.tables.database());
        let family = database
            .tables_family(self.tables.group(), self.generation)
            .ok_or(StageError::Incomplete)?;
        let mut writes = WriteBatch::default();
        while !batch.is_empty() {
            let key_len = batch.try_get_u32().map_err(|_| StageError::Malformed)?;
            let value_len = batch.try_get_u32().map_err(|_| StageError::Malformed)?;
            let key = take(&mut batch, key_len)?;
            let value = take(&mut batch, value_len)?;
            writes.put_cf(&family, key, value);
            self.row_count += 1;
        }
        Ok(database.write(writes)?)
    }

    /// Compares the added rows with the sender's count and hashes.
    pub(crate) fn check(
        &self,
        row_count: u64,
        rows_hash: u128,
        state_hash: u128,
    ) -> Result<(), StageError> {
        if row_count != self.row_count {
            return Err(StageError::Damaged("number of rows"));
        }
        if rows_hash != self.hash.digest128() {
            return Err(StageError::Damaged("hash of rows"));
        }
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

    /// Activates the new generation in place of the current one. Durable when it returns. Blocks for a sync.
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

/// Creates a snapshot of the current tables. The tables are pinned when this returns; a separate thread reads
/// them later.
pub(super) async fn create(tables: &Arc<Tables>) -> io::Result<Snapshot> {
    let (meta, rows) = read_rows(tables).await?;
    let snapshot = SnapshotData::Local(rows);
    Ok(Snapshot { meta, snapshot })
}

/// Pins the current tables like `create`, and returns their position and their rows.
pub(crate) async fn read_rows(tables: &Arc<Tables>) -> io::Result<(SnapshotMeta, SnapshotRows)> {
    let (header_sender, header) = oneshot::channel();
    let (batches_sender, batches) = mpsc::channel(BATCHES_AHEAD);
    let (start_sender, start) = oneshot::channel();
    let tables = Arc::clone(tables);
    let channels = ReaderChannels {
        header: header_sender,
        start,
        batches: batches_sender,
    };
    std::thread::Builder::new()
        .name("meta-snapshot".to_owned())
        .spawn(move || read_tables(&tables, channels))?;
    let (meta, state_hash) = header
        .await
        .map_err(|_| io::Error::other("the snapshot reader has stopped"))??;
    let rows = SnapshotRows {
        state_hash,
        start: Some(start_sender),
        batches,
    };
    Ok((meta, rows))
}

type SnapshotHeader = (SnapshotMeta, u128);

/// Channels between a snapshot and the thread that reads its tables.
struct ReaderChannels {
    header: oneshot::Sender<io::Result<SnapshotHeader>>,
    start: oneshot::Receiver<()>,
    batches: mpsc::Sender<io::Result<SnapshotBatch>>,
}

fn read_tables(tables: &Tables, channels: ReaderChannels) {
    let ReaderChannels {
        header,
        start,
        batches,
    } = channels;
    let view = match freeze(tables) {
        Ok((frozen, view)) => {
            // The receiver may have been dropped.
            if header.send(Ok(frozen)).is_err() {
                return;
            }
            view
        }
        Err(error) => {
            let _ = header.send(Err(error));
            return;
        }
    };
    if start.blocking_recv().is_err() {
        return;
    }
    if let Err(error) = send_rows(&view, &batches) {
        tables.set_snapshot_error(cairn_runtime::error_chain(&error));
        let _ = batches.blocking_send(Err(error));
    }
}

/// Returns the last applied entry and the state hash at that entry, from one consistent read.
pub(crate) fn applied_hash(tables: &Tables) -> io::Result<(Option<LogId>, u128)> {
    let ((meta, state_hash), _) = freeze(tables)?;
    Ok((meta.last_log_id, state_hash))
}

/// Takes a consistent snapshot of the tables and reads its header.
fn freeze(tables: &Tables) -> io::Result<(SnapshotHeader, TableView<'_>)> {
    let group = tables.group();
    let database = tables.database();
    let snapshot = database.rocks().snapshot();
    let rows = database.default_family();
    let row = |row| {
        snapshot
            .get_cf(&rows, row_key(group, row))
            .map_err(AccessError::from)
    };
    let last_log_id: Option<LogId> = decode_row(group, GroupRow::Applied, row(GroupRow::Applied)?)?;
    let membership: Option<StoredMembership> =
        decode_row(group, GroupRow::Membership, row(GroupRow::Membership)?)?;
    let generation = decode_generation(group, row(GroupRow::Generation)?)?;
    let family = database
        .tables_family(group, generation)
        .ok_or_else(|| io::Error::other("the tables were replaced during a snapshot"))?;
    let view = TableView::of(database.rocks(), family, Some(snapshot));
    let state_hash = cairn_catalog::state_hash(&view).map_err(io::Error::other)?;
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: membership.unwrap_or_default(),
    };
    Ok(((meta, state_hash), view))
}

fn send_rows(
    view: &TableView<'_>,
    batches: &mpsc::Sender<io::Result<SnapshotBatch>>,
) -> io::Result<()> {
    let mut cursor = view.cursor();
    cursor.seek(&[]).map_err(io::Error::other)?;
    let mut batch = Vec::new();
    let mut row_count = 0;
    let mut hash = Xxh3::new();
    while let Some((key, value)) = cursor.current() {
        let row_len = 8 + key.len() + value.len();
        if !batch.is_empty() && batch.len() + row_len > BATCH_LEN {
            let full = Bytes::from(std::mem::take(&mut batch));
            hash.update(&full);
            if batches
                .blocking_send(Ok(SnapshotBatch::Rows(full)))
                .is_err()
            {
                return Ok(());
            }
        }
        put_len(&mut batch, key)?;
        put_len(&mut batch, value)?;
        batch.extend_from_slice(key);
        batch.extend_from_slice(value);
        row_count += 1;
        cursor.next().map_err(io::Error::other)?;
    }
    hash.update(&batch);
    let end = SnapshotBatch::End {
        row_count,
        rows_hash: hash.digest128(),
    };
    if batches
        .blocking_send(Ok(SnapshotBatch::Rows(Bytes::from(batch))))
        .is_ok()
    {
        // Fails if the receiver was dropped.
        let _ = batches.blocking_send(Ok(end));
    }
    Ok(())
}

fn put_len(batch: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    let len = u32::try_from(bytes.len()).map_err(|_| io::Error::other("a row is too large"))?;
    batch.extend_from_slice(&len.to_be_bytes());
    Ok(())
}
