//! Snapshots: a group's tables as they are sent to another node.
//!
//! Creating a snapshot only pins the tables in RocksDB. The rows are read while they are sent, in batches of
//! about `BATCH_LEN`.
//!
//! The tables stay pinned until the snapshot is dropped, so an interrupted transfer can go back to the last row
//! that has arrived. The receiver checks row count and hashes, and uses the rows only if they are complete.
//!
//! A batch is a sequence of rows. Each row consists of key length (u32), value length (u32), key and value.
//! Numbers are big endian.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_catalog::Cursor;
use cairn_runtime::threads;
use rocksdb::{BoundColumnFamily, ReadOptions, SnapshotWithThreadMode};
use tokio::sync::{mpsc, oneshot};
use xxhash_rust::xxh3::Xxh3;

use super::staging::{StageError, Staging};
use super::tables::{TableView, Tables};
use crate::consensus::{LogId, Snapshot, SnapshotMeta, StoredMembership};
use crate::database::{
    AccessError, Database, GroupRow, Rocks, decode_generation, decode_row, row_key,
};

/// Target size of a batch in bytes. A row larger than this is sent as a batch of its own.
pub(super) const BATCH_LEN: usize = 1024 * 1024;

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
/// never sent: openraft needs only their log position. Dropping the stream releases the tables.
pub(crate) struct SnapshotRows {
    /// Running hash over all commands that produced these rows.
    pub(crate) state_hash: u128,
    passes: mpsc::Sender<ReadPass>,
    /// Key after which the next pass begins.
    after: Bytes,
    /// Batches of the current pass; `None` if the next call of `next` begins one.
    batches: Option<mpsc::Receiver<io::Result<SnapshotBatch>>>,
}

/// Request to the reader for the rows after a key.
struct ReadPass {
    after: Bytes,
    batches: mpsc::Sender<io::Result<SnapshotBatch>>,
}

/// Count and hash of all rows up to a key. A row that is sent again is not added again.
#[derive(Default)]
struct RowsDigest {
    last_key: Vec<u8>,
    count: u64,
    hash: Xxh3,
}

impl SnapshotRows {
    /// Creates a stream of the given batches.
    #[cfg(test)]
    pub(crate) fn of(batches: mpsc::Receiver<io::Result<SnapshotBatch>>) -> Self {
        Self {
            state_hash: 0,
            passes: mpsc::channel(1).0,
            after: Bytes::new(),
            batches: Some(batches),
        }
    }

    /// Returns the next batch; `None` after `SnapshotBatch::End` or if the reader stopped early. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<io::Result<SnapshotBatch>> {
        if self.batches.is_none() {
            let (batches, receiver) = mpsc::channel(BATCHES_AHEAD);
            let after = self.after.clone();
            self.passes.send(ReadPass { after, batches }).await.ok()?;
            self.batches = Some(receiver);
        }
        self.batches.as_mut()?.recv().await
    }

    /// Makes the stream continue after a key that it has returned. Its end still describes all rows.
    pub(crate) fn rewind(&mut self, after: Bytes) {
        self.after = after;
        self.batches = None;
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
                    staging.finish(row_count, rows_hash, rows.state_hash)?;
                    return Ok(staging);
                }
            }
        }
    }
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
    let (passes, requests) = mpsc::channel(1);
    let tables = Arc::clone(tables);
    threads::spawn("meta-snapshot", move || {
        read_tables(&tables, header_sender, requests);
    })?;
    let (meta, state_hash) = header
        .await
        .map_err(|_| io::Error::other("the snapshot reader has stopped"))??;
    let rows = SnapshotRows {
        state_hash,
        passes,
        after: Bytes::new(),
        batches: None,
    };
    Ok((meta, rows))
}

type SnapshotHeader = (SnapshotMeta, u128);

fn read_tables(
    tables: &Tables,
    header: oneshot::Sender<io::Result<SnapshotHeader>>,
    mut passes: mpsc::Receiver<ReadPass>,
) {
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
    let mut digest = RowsDigest::default();
    while let Some(pass) = threads::wait(passes.recv()) {
        if let Err(error) = send_rows(&view, &pass, &mut digest) {
            tables.set_snapshot_error(cairn_runtime::error_chain(&error));
            let _ = threads::wait(pass.batches.send(Err(error)));
            return;
        }
    }
}

/// Returns the last applied entry and the state hash at that entry, from one consistent read.
pub(crate) fn applied_hash(tables: &Tables) -> io::Result<(Option<LogId>, u128)> {
    let ((meta, state_hash), _) = freeze(tables)?;
    Ok((meta.last_log_id, state_hash))
}

/// Takes a consistent snapshot of the tables and reads its header.
fn freeze(tables: &Tables) -> io::Result<(SnapshotHeader, TableView<'_>)> {
    let database = tables.database();
    let snapshot = database.rocks().snapshot();
    let (meta, family) = locate(database, &snapshot, tables.group())?;
    let view = TableView::of(database.rocks(), family, Some(snapshot));
    let state_hash = cairn_catalog::state_hash(&view).map_err(io::Error::other)?;
    Ok(((meta, state_hash), view))
}

/// Returns the position of a group as of a RocksDB snapshot, and the tables that were in use then. The tables stay
/// readable through the result, even if they are dropped later.
///
/// # Errors
/// `Interrupted` if they have been dropped already, or the failure of a read.
pub(super) fn locate<'a>(
    database: &'a Database,
    snapshot: &SnapshotWithThreadMode<'a, Rocks>,
    group: u16,
) -> io::Result<(SnapshotMeta, Arc<BoundColumnFamily<'a>>)> {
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
    let family = database.tables_family(group, generation).ok_or_else(|| {
        let reason = "the tables were replaced during a snapshot";
        io::Error::new(io::ErrorKind::Interrupted, reason)
    })?;
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: membership.unwrap_or_default(),
    };
    Ok((meta, family))
}

/// Sends the rows of a pass, until they end or their receiver is dropped.
fn send_rows(view: &TableView<'_>, pass: &ReadPass, digest: &mut RowsDigest) -> io::Result<()> {
    let send = |batch| threads::wait(pass.batches.send(Ok(batch))).is_ok();
    // Every row is read once, and must not displace the rows that requests need.
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    let mut cursor = view.cursor_with(options);
    let first = [&pass.after[..], &[0]].concat();
    cursor.seek(&first).map_err(io::Error::other)?;
    let mut batch = Vec::new();
    while let Some((key, value)) = cursor.current() {
        let is_full = !batch.is_empty() && batch.len() + 8 + key.len() + value.len() > BATCH_LEN;
        if is_full && !send(SnapshotBatch::Rows(std::mem::take(&mut batch).into())) {
            return Ok(());
        }
        let row_at = batch.len();
        put_len(&mut batch, key)?;
        put_len(&mut batch, value)?;
        batch.extend_from_slice(key);
        batch.extend_from_slice(value);
        if key > digest.last_key.as_slice() {
            key.clone_into(&mut digest.last_key);
            digest.count += 1;
            digest.hash.update(batch.split_at(row_at).1);
        }
        cursor.next().map_err(io::Error::other)?;
    }
    if send(SnapshotBatch::Rows(batch.into())) {
        send(SnapshotBatch::End {
            row_count: digest.count,
            rows_hash: digest.hash.digest128(),
        });
    }
    Ok(())
}

fn put_len(batch: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    let len = u32::try_from(bytes.len()).map_err(|_| io::Error::other("a row is too large"))?;
    batch.extend_from_slice(&len.to_be_bytes());
    Ok(())
}
