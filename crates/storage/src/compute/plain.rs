//! Reduction of the pieces of an array that start in one shard.

use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::{CellRange, ReducedCells, ShardAddress};
use cairn_compute::{ReduceError, Reducer, Reduction};
use cairn_crypto::body::{DecryptError, Decryptor};
use cairn_runtime::LowPriorityPool;
use cairn_types::encryption::PACKAGE_LEN;

use super::reads::{PieceReads, ReadCounts, StoredPiece};
use super::{Compute, ComputeError, READ_TIMEOUT, in_time};
use crate::shards::{ReadError, Shards};

/// Memory in bytes for a package that straddles cells: up to three frames, and the package itself.
const STRADDLING_MEMORY_LEN: u64 = 4 * PACKAGE_LEN as u64;

/// Bytes of an array that start in the shard of a call.
pub(crate) struct ArrayPiece {
    /// Index of the piece in the call.
    pub(crate) index: usize,
    /// Position of the first byte in the array.
    pub(crate) offset: u64,
    pub(crate) range: CellRange,
    /// Continuation of a package that straddles cells.
    pub(crate) rest: Vec<StoredPiece>,
    pub(crate) decryptor: Option<Decryptor>,
}

/// Result of the pieces so far.
struct Progress {
    reducer: Reducer,
    skipped: Vec<usize>,
    counts: ReadCounts,
}

impl Compute {
    /// Reduces pieces of a shard on `disk`. Skips those that are damaged, or whose continuation is unreadable.
    pub(crate) async fn reduce(
        &self,
        disk: &Arc<Shards>,
        shard: ShardAddress,
        reduction: Reduction,
        pieces: Vec<ArrayPiece>,
    ) -> Result<ReducedCells, ComputeError> {
        let (local, straddling): (Vec<_>, Vec<_>) =
            pieces.into_iter().partition(|piece| piece.rest.is_empty());
        let memory_len = reduction.memory_len();
        let buffer_len = straddling.first().map_or(0, |_| STRADDLING_MEMORY_LEN);
        let _memory = self
            .memory
            .reserve(memory_len.saturating_add(buffer_len))
            .await?;
        let start = move || Progress {
            reducer: Reducer::new(&reduction),
            skipped: Vec::new(),
            counts: ReadCounts::default(),
        };
        let mut progress = self.pool.run_sized(memory_len, start).await;
        progress = self.add_local(progress, disk, shard, local).await?;
        progress = self
            .add_straddling(progress, disk, shard, straddling)
            .await?;
        Ok(self.pool.run_sized(memory_len, || progress.finish()).await)
    }

    async fn add_local(
        &self,
        mut progress: Progress,
        disk: &Shards,
        shard: ShardAddress,
        pieces: Vec<ArrayPiece>,
    ) -> Result<Progress, ComputeError> {
        let located = in_time(READ_TIMEOUT, disk.locate(shard.blob, shard.shard)).await??;
        let ranges: Arc<[CellRange]> = pieces.iter().map(|piece| piece.range).collect();
        let mut pieces = pieces.into_iter();
        let mut next = 0;
        while next < ranges.len() {
            let _admitted = disk.admit_step().await;
            let results = in_time(READ_TIMEOUT, disk.read_step(&located, &ranges, next)).await?;
            next += results.len();
            let mut intact = Vec::new();
            let mut len = 0;
            for (result, piece) in results.into_iter().zip(&mut pieces) {
                match result {
                    Ok(bytes) => {
                        len += bytes.read_len as u64;
                        intact.push((piece, bytes.parts));
                    }
                    Err(ReadError::Damaged { .. }) => progress.skipped.push(piece.index),
                    Err(error) => return Err(error.into()),
                }
            }
            progress.counts.all += len;
            let job = move || intact.into_iter().try_fold(progress, Progress::add);
            progress = self.pool.run_sized(len, job).await?;
        }
        Ok(progress)
    }

    /// Adds packages that straddle cells. Gives up at the first failed read, so that a paused peer costs only one
    /// timeout.
    async fn add_straddling(
        &self,
        mut progress: Progress,
        disk: &Arc<Shards>,
        shard: ShardAddress,
        pieces: Vec<ArrayPiece>,
    ) -> Result<Progress, ComputeError> {
        let mut pieces = pieces.into_iter();
        for mut piece in &mut pieces {
            let mut stored = vec![StoredPiece {
                shard,
                range: piece.range,
                disk: Some(Arc::clone(disk)),
            }];
            stored.append(&mut piece.rest);
            let reads = PieceReads::new(self, &stored, &mut progress.counts);
            let Ok(package) = reads.join().await else {
                progress.skipped.push(piece.index);
                break;
            };
            let job = move || progress.add((piece, vec![package]));
            progress = self.pool.run_sized(PACKAGE_LEN as u64, job).await?;
        }
        progress.skipped.extend(pieces.map(|piece| piece.index));
        Ok(progress)
    }
}

impl Progress {
    /// Reduces a piece from its stored bytes, or skips it if they cannot be decrypted.
    fn add(mut self, (piece, stored): (ArrayPiece, Vec<Bytes>)) -> Result<Self, ReduceError> {
        let Ok(parts) = clear_text(piece.decryptor, stored) else {
            self.skipped.push(piece.index);
            return Ok(self);
        };
        let mut offset = piece.offset;
        for part in giving_way(parts) {
            self.reducer.push(offset, &part)?;
            offset += part.len() as u64;
        }
        Ok(self)
    }

    fn finish(mut self) -> ReducedCells {
        self.skipped.sort_unstable();
        ReducedCells {
            partial: self.reducer.into_partial(),
            skipped: self.skipped,
            read_bytes: self.counts.all,
            peer_bytes: self.counts.from_peers,
        }
    }
}

fn clear_text(
    decryptor: Option<Decryptor>,
    stored: Vec<Bytes>,
) -> Result<Vec<Bytes>, DecryptError> {
    match decryptor {
        Some(decryptor) => decryptor.finish(giving_way(stored)),
        None => Ok(stored),
    }
}

/// Iterates over `parts`, and lets other threads have the processor between long ones.
pub(super) fn giving_way(parts: Vec<Bytes>) -> impl Iterator<Item = Bytes> {
    let mut previous_len = 0;
    parts.into_iter().inspect(move |part| {
        if std::mem::replace(&mut previous_len, part.len()) > PACKAGE_LEN {
            LowPriorityPool::give_way();
        }
    })
}
