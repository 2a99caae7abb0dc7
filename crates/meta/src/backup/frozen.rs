//! Frozen state of all groups, and the thread that reads it.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::{Tasks, threads};
use cairn_types::id::GroupId;
use cairn_types::namespace::{Query, View};
use futures::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use crate::consensus::LogId;
use crate::database::Database;
use crate::service::messages::Stored;
use crate::state::PinnedTables;

/// Maximum number of reads that wait for the thread. Further callers wait for a place.
const QUEUED_READS_MAX: usize = 16;

type Read = Box<dyn FnOnce(&PinnedTables<'_>) + Send>;

/// State of all groups at one instant, from `Meta::freeze`.
///
/// One thread serves its reads in turn. While it lives, the disk keeps the rows that are overwritten or deleted.
/// It does not delay the close of its node: its reads fail from then on.
#[derive(Debug)]
pub struct FrozenMetadata {
    time_ms: u64,
    positions: Vec<Vec<u8>>,
    len_bytes: u64,
    reads: mpsc::Sender<Read>,
}

/// Pinned tables of one node, which may lack acknowledged changes.
pub(super) struct Candidate {
    /// Indexed by group.
    positions: Vec<GroupPosition>,
    reads: mpsc::Sender<Read>,
}

/// Identity of the state of a group. Backups store it as the hash, big endian, followed by the stored log id.
#[derive(Clone, Copy)]
pub(crate) struct GroupPosition {
    pub(crate) last_applied: LogId,
    pub(crate) state_hash: u128,
}

impl FrozenMetadata {
    /// Returns the instant by the node's clock, in milliseconds since 1970. The state has every change that was
    /// acknowledged before it, and none that began after it.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns the position of each group, for `SavedGroup`. A group with an unchanged position has unchanged rows.
    /// The encoding is opaque, and stable between releases.
    pub fn positions(&self) -> &[Vec<u8>] {
        &self.positions
    }

    /// Returns the approximate size of the rows of all groups on the disk.
    pub fn len_bytes(&self) -> u64 {
        self.len_bytes
    }

    /// Returns about 1 MiB of a group's rows after a key, in ascending order; none at the end. The empty key
    /// precedes all rows.
    ///
    /// # Errors
    /// When there is no such group, the rows cannot be read, or the node has closed.
    pub fn rows(
        &self,
        group: GroupId,
        after: Bytes,
    ) -> BoxFuture<'_, io::Result<Vec<(Bytes, Bytes)>>> {
        Box::pin(self.read(move |tables| {
            let rows = tables.view(group.get())?.rows_after(&after);
            rows.map_err(io::Error::other)
        }))
    }

    /// Runs a query on the frozen rows of a group.
    ///
    /// # Errors
    /// Like `rows`, and when the query is refused.
    pub fn query(&self, group: GroupId, query: Query) -> BoxFuture<'_, io::Result<View>> {
        Box::pin(self.read(move |tables| {
            let result = cairn_catalog::query(&tables.view(group.get())?, group, &query);
            result.map_err(io::Error::other)?.map_err(io::Error::other)
        }))
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&PinnedTables<'_>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (sender, result) = oneshot::channel();
        // The caller may have been cancelled.
        let read: Read = Box::new(move |tables| drop(sender.send(read(tables))));
        self.reads.send(read).await.map_err(|_| closing())?;
        result.await.map_err(|_| closing())?
    }
}

impl Candidate {
    /// Pins the groups 0 to `last_group` until the result is dropped or `tasks` stops.
    ///
    /// # Errors
    /// `Interrupted` if a group's tables were replaced during the call, or the failure of a read.
    pub(super) async fn pin(
        database: Arc<Database>,
        last_group: u16,
        tasks: Tasks,
    ) -> io::Result<Self> {
        let (sender, pinned) = oneshot::channel();
        let (reads, queue) = mpsc::channel(QUEUED_READS_MAX);
        threads::spawn("meta-frozen", move || {
            // Sending fails if the caller was cancelled, which also closes the queue.
            match pin_with_positions(&database, last_group) {
                Ok((tables, positions)) => {
                    let _ = sender.send(Ok(positions));
                    serve(&tables, queue, &tasks);
                }
                Err(error) => drop(sender.send(Err(error))),
            }
        })?;
        let positions = pinned.await.map_err(|_| closing())??;
        Ok(Self { positions, reads })
    }

    /// Returns the first group whose log is not applied up to its entry of `indexes`.
    pub(super) fn first_behind(&self, indexes: &[u64]) -> Option<GroupId> {
        let mut groups = (0..=u16::MAX).zip(self.positions.iter().zip(indexes));
        groups
            .find(|(_, (position, index))| position.last_applied.index < **index)
            .map(|(group, _)| GroupId::new(group))
    }

    /// Declares the tables to be the state of the cluster at `time_ms`.
    pub(super) fn accept(self, time_ms: u64, len_bytes: u64) -> FrozenMetadata {
        FrozenMetadata {
            time_ms,
            positions: self.positions.iter().map(GroupPosition::encode).collect(),
            len_bytes,
            reads: self.reads,
        }
    }
}

impl GroupPosition {
    /// Returns `None` for bytes that are no position.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (hash, log_id) = bytes.split_first_chunk()?;
        Some(Self {
            last_applied: LogId::from_stored(Bytes::copy_from_slice(log_id)).ok()?,
            state_hash: u128::from_be_bytes(*hash),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = self.state_hash.to_be_bytes().to_vec();
        bytes.extend_from_slice(&self.last_applied.to_stored());
        bytes
    }
}

pub(super) fn closing() -> io::Error {
    io::Error::other("the node is closing")
}

fn pin_with_positions(
    database: &Database,
    last_group: u16,
) -> io::Result<(PinnedTables<'_>, Vec<GroupPosition>)> {
    let tables = PinnedTables::pin(database, last_group)?;
    let mut positions = Vec::new();
    for group in 0..=last_group {
        let view = tables.view(group)?;
        let empty = || io::Error::other(format!("group {group} has no data"));
        positions.push(GroupPosition {
            last_applied: view.last_applied.ok_or_else(empty)?,
            state_hash: cairn_catalog::state_hash(&view).map_err(io::Error::other)?,
        });
    }
    Ok((tables, positions))
}

/// Runs the queued reads until their sender is dropped or `tasks` stops.
fn serve(tables: &PinnedTables<'_>, mut queue: mpsc::Receiver<Read>, tasks: &Tasks) {
    loop {
        let next = threads::wait(async {
            tokio::select! {
                biased;
                () = tasks.stopped() => None,
                read = queue.recv() => read,
            }
        });
        let Some(read) = next else { return };
        read(tables);
    }
}
