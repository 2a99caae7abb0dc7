//! Decoding of an array whose cells lie on this node and on others.

use std::sync::Arc;
use std::time::Duration;

use cairn_client::Decoder;
use cairn_client::shards::{CellRange, DecodedCells, Decoding, ShardAddress, Slice};
use cairn_compute::{DecodeError, Output};
use cairn_erasure::frame::verify_frames;
use cairn_erasure::{CELL_LEN_MAX, FRAME_LEN};
use futures::StreamExt;
use futures::stream::FuturesOrdered;

use super::{Compute, ComputeError, READ_TIMEOUT, in_time};
use crate::shards::{RangeBytes, Shards, frames_of};

/// Number of pieces that are read ahead of the decoder.
const READ_AHEAD: usize = 4;

/// Time for which the decoder waits for a piece from another node. The caller can rebuild a late cell from
/// parity, and this node cannot.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// Stored bytes of an array in one cell.
pub(crate) struct StoredPiece {
    pub(crate) shard: ShardAddress,
    pub(crate) range: CellRange,
    /// Disk of the shard, if it belongs to this node.
    pub(crate) disk: Option<Arc<Shards>>,
}

/// Bytes that were read for one array.
#[derive(Default)]
struct ReadCounts {
    all: u64,
    from_peers: u64,
}

impl Compute {
    /// Decodes and reduces the array that consists of `pieces`.
    pub(crate) async fn decode(
        &self,
        decoding: &Decoding,
        pieces: &[StoredPiece],
    ) -> Result<DecodedCells, ComputeError> {
        let frames_len = decoding.stored_len + 2 * FRAME_LEN as u64;
        let buffers_len = frames_len.min((READ_AHEAD as u64 + 1) * u64::from(CELL_LEN_MAX));
        let needed = decoding.memory_len().saturating_add(buffers_len);
        let _memory = self.memory.reserve(needed).await?;
        let mut counts = ReadCounts::default();
        let output = match Decoder::start(&self.pool, decoding).await {
            Ok(decoder) => self.feed(decoder, pieces, &mut counts).await?,
            Err(error) => Err(error),
        };
        Ok(DecodedCells {
            output,
            read_bytes: counts.all,
            peer_bytes: counts.from_peers,
        })
    }

    /// Passes the pieces to `decoder`, and returns its result.
    async fn feed(
        &self,
        mut decoder: Decoder,
        pieces: &[StoredPiece],
        counts: &mut ReadCounts,
    ) -> Result<Result<Output, DecodeError>, ComputeError> {
        let (mut unread, mut reads) = (pieces.iter(), FuturesOrdered::new());
        for piece in pieces {
            while reads.len() < READ_AHEAD
                && let Some(next) = unread.next()
            {
                reads.push_back(self.read(next));
            }
            let is_remote = piece.disk.is_none();
            let timeout = if is_remote {
                PEER_TIMEOUT
            } else {
                READ_TIMEOUT
            };
            let read = in_time(timeout, reads.next()).await?;
            let bytes = read.expect("each piece has a read")?;
            counts.all += bytes.read_len as u64;
            counts.from_peers += if is_remote { bytes.read_len as u64 } else { 0 };
            for part in bytes.parts {
                decoder = match decoder.push(part).await {
                    Ok(decoder) => decoder,
                    Err(error) => return Ok(Err(error)),
                };
            }
            if decoder.is_done() {
                break;
            }
        }
        drop(reads);
        Ok(decoder.finish(&self.decode_seconds).await)
    }

    async fn read(&self, piece: &StoredPiece) -> Result<RangeBytes, ComputeError> {
        let ShardAddress { blob, shard, .. } = piece.shard;
        match &piece.disk {
            Some(disk) => disk
                .read_range(blob, shard, piece.range)
                .await
                .map_err(unreadable),
            None => self.read_from_peer(piece.shard, piece.range).await,
        }
    }

    /// Reads a range from another node, and verifies its frames.
    async fn read_from_peer(
        &self,
        address: ShardAddress,
        range: CellRange,
    ) -> Result<RangeBytes, ComputeError> {
        let peers = self.peers.as_ref();
        let peers = peers.ok_or_else(|| unreadable("its disk is not on this node"))?;
        let (slice, wanted) = frames_of(range.stripe, range.start..range.start + range.len);
        let (stripe, first_frame) = (slice.stripe, slice.first_frame);
        let slice = Slice {
            stripe,
            first_frame,
            frame_count: slice.frame_count,
        };
        let reading = peers.read_peer_shard(address, slice);
        let frames = reading.await.map_err(unreadable)?;
        if frames.data.len() < wanted.end {
            return Err(unreadable("its node sent too few bytes"));
        }
        // Hashing a cell takes less time than receiving it did, so it stays on this thread.
        let (data, hashes) = (&frames.data, &frames.frame_hashes);
        verify_frames(
            address.blob,
            stripe,
            address.shard,
            first_frame,
            data,
            hashes,
        )
        .map_err(unreadable)?;
        Ok(RangeBytes {
            parts: vec![data.slice(wanted)],
            read_len: data.len(),
        })
    }
}

fn unreadable(reason: impl std::fmt::Display) -> ComputeError {
    ComputeError::Cell(reason.to_string())
}
