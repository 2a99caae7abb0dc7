//! Calls that make storage nodes reduce the pieces of a plain array.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_cluster_client::ShardClient;
use cairn_cluster_client::shards::{EncryptedPiece, ReducedCells, ShardAddress};
use cairn_compute::{Partial, Reduction};
use cairn_erasure::CellSlice;
use cairn_runtime::phases;
use cairn_runtime::{Mutex, timer_now};
use cairn_types::id::DiskId;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::batches::{Batch, BlobPieces, Piece, cell_range};
use super::{NodeAccess, ReduceCost, Run};
use crate::get::blob::BlobLocation;

/// Maximum length of a partial result in bytes.
pub(super) const PARTIAL_LEN_MAX: u64 = 1 << 20;

/// Minimum ratio of the bytes that a call saves to the length of its partial result.
const SAVING_MIN: u64 = 4;

/// Bytes that a read sends besides its frames: headers, request and hashes.
const READ_OVERHEAD_BYTES: u64 = 256;

/// Memory of a reducer that any call may need. Beyond it, a call must have data in proportion, because a node
/// clears and scans the accumulators of all outputs for each call.
const REDUCER_LEN_FREE: u64 = 1 << 20;

/// Timeout of a call to a node that is alive. It is long, because the node serves other requests first.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// After the first call of a batch has succeeded, the others get `LATE_FACTOR` times as long, and at least
/// `LATE_GRACE`.
const LATE_FACTOR: u32 = 10;
const LATE_GRACE: Duration = Duration::from_secs(2);

/// Calls of one request.
pub(super) struct PushDown {
    run: Run,
    reduction: Reduction,
    /// Disks that get no further calls, because one has failed or was late.
    failed_disks: Mutex<HashSet<DiskId>>,
}

impl PushDown {
    pub(super) fn new(run: &Run, reduction: &Reduction) -> Self {
        Self {
            run: run.clone(),
            reduction: reduction.clone(),
            failed_disks: Mutex::default(),
        }
    }

    /// Reduces pieces on their nodes where that is useful. Returns the partial results in the order of the
    /// shards, and exactly those pieces that are in none of them.
    pub(super) async fn offer(self: Arc<Self>, mut batch: BlobPieces) -> (Vec<Partial>, Batch) {
        if matches!(self.run.access, NodeAccess::Withheld) {
            return (Vec::new(), Batch::Blob(batch));
        }
        let location = &batch.location;
        let shared = &self.run.shared;
        let is_reachable =
            |slice: &CellSlice| self.is_usable(location.address(shared, slice.cell).disk);
        let mut by_shard: BTreeMap<u8, Vec<Piece>> = BTreeMap::new();
        for piece in batch
            .pieces
            .extract_if(.., |piece| piece.rest.iter().all(is_reachable))
        {
            by_shard.entry(piece.slice.cell).or_default().push(piece);
        }
        let mut calls = Vec::new();
        for (cell, pieces) in by_shard {
            let address = location.address(shared, cell);
            if self.is_useful(&pieces) && self.is_usable(address.disk) {
                calls.push((address, pieces));
            } else {
                batch.pieces.extend(pieces);
            }
        }
        let mut replies = self.call_all(location, &calls).await;
        let mut partials = Vec::new();
        for (address, pieces) in calls {
            let unreduced = if let Some(reply) = replies.remove(&address.shard) {
                let skipped = reply.skipped.iter().filter_map(|at| pieces.get(*at));
                let skipped: Vec<Piece> = skipped.cloned().collect();
                self.run.cost.add_pushed_down(ReduceCost {
                    read_bytes: reply.read_bytes,
                    moved_bytes: reply.peer_bytes.saturating_add(reply.partial.payload_len()),
                    pushed_down_bytes: total_len(&pieces) - total_len(&skipped),
                });
                partials.push(reply.partial);
                skipped
            } else {
                self.failed_disks.lock().insert(address.disk);
                pieces
            };
            if !unreduced.is_empty() {
                self.run.reductions().metrics.fallbacks.inc();
            }
            batch.pieces.extend(unreduced);
        }
        batch.pieces.sort_unstable_by_key(|piece| piece.offset);
        (partials, Batch::Blob(batch))
    }

    /// Returns whether the partial result of these pieces is much cheaper than the pieces themselves.
    fn is_useful(&self, pieces: &[Piece]) -> bool {
        let ranges: Vec<_> = pieces.iter().map(Piece::array_range).collect();
        let Some(partial_len) = self.reduction.partial_len(&ranges) else {
            return false;
        };
        let frames = pieces.iter().map(|piece| piece.slice.frames_len as u64);
        let saved: u64 = frames.map(|len| len + READ_OVERHEAD_BYTES).sum();
        partial_len <= PARTIAL_LEN_MAX.min(saved / SAVING_MIN)
            && self.reduction.memory_len() <= REDUCER_LEN_FREE + saved * SAVING_MIN
            && pieces.iter().flat_map(Piece::slices).count() <= ShardClient::PIECES_MAX
    }

    fn is_usable(&self, disk: DiskId) -> bool {
        self.run.shared.shards.is_readable(disk) && !self.failed_disks.lock().contains(&disk)
    }

    /// Makes all calls at once. Returns the replies that came in time, by shard; the other calls are cancelled.
    async fn call_all(
        &self,
        location: &BlobLocation,
        calls: &[(ShardAddress, Vec<Piece>)],
    ) -> BTreeMap<u8, ReducedCells> {
        let mut running = FuturesUnordered::new();
        for (address, pieces) in calls {
            running.push(self.call(location, *address, pieces));
        }
        let start = timer_now();
        let mut deadline = start + CALL_TIMEOUT;
        let mut replies = BTreeMap::new();
        while let Ok(Some(reply)) = tokio::time::timeout_at(deadline, running.next()).await {
            if let Some((shard, reply)) = reply {
                replies.insert(shard, reply);
                let now = timer_now();
                deadline = deadline.min(now + LATE_GRACE.max((now - start) * LATE_FACTOR));
            }
        }
        replies
    }

    async fn call(
        &self,
        location: &BlobLocation,
        address: ShardAddress,
        pieces: &[Piece],
    ) -> Option<(u8, ReducedCells)> {
        let shards = &self.run.shared.shards;
        let reduction = &self.reduction;
        let _waiting = phases::wait_for_disk(address.disk);
        let reply = match &self.run.access {
            NodeAccess::Plain => {
                let ranges = pieces
                    .iter()
                    .map(|piece| (piece.offset, cell_range(&piece.slice)));
                let ranges: Vec<_> = ranges.collect();
                shards.reduce_cells(address, reduction, &ranges).await
            }
            NodeAccess::Key(key) => {
                let pieces = pieces
                    .iter()
                    .map(|piece| self.encrypted_piece(location, piece));
                let pieces: Vec<_> = pieces.collect::<Option<_>>()?;
                shards
                    .reduce_encrypted_cells(address, reduction, &pieces, key)
                    .await
            }
            NodeAccess::Withheld => return None,
        };
        match reply {
            Ok(reply) => Some((address.shard, reply)),
            Err(error) => {
                tracing::debug!(%error, "failed to reduce cells on their node");
                None
            }
        }
    }

    fn encrypted_piece(&self, location: &BlobLocation, piece: &Piece) -> Option<EncryptedPiece> {
        let locate = |slice: &CellSlice| {
            (
                location.address(&self.run.shared, slice.cell),
                cell_range(slice),
            )
        };
        Some(EncryptedPiece {
            offset: piece.offset,
            run: piece.run.clone()?,
            range: cell_range(&piece.slice),
            rest: piece.rest.iter().map(locate).collect(),
        })
    }
}

fn total_len(pieces: &[Piece]) -> u64 {
    pieces.iter().map(|piece| piece.len).sum()
}
