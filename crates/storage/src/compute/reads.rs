//! Reads of the pieces of an array, from this node and from others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::{CellRange, RequestedFrames, ShardAddress};
use cairn_erasure::frame::verify_frames;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;

use super::{Compute, ComputeError, READ_TIMEOUT, in_time};
use crate::shards::{RangeBytes, Shards, frames_of};

/// Number of pieces that are read ahead.
pub(super) const READ_AHEAD: usize = 4;

/// Time for which a call waits for a piece from another node. The caller can rebuild a late cell from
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
pub(super) struct ReadCounts {
    pub(super) all: u64,
    pub(super) from_peers: u64,
}

/// Reader of consecutive pieces.
pub(super) struct PieceReads<'a> {
    compute: &'a Compute,
    /// Pieces that were not returned yet. The first ones are being read.
    pieces: &'a [StoredPiece],
    running: FuturesOrdered<BoxFuture<'a, Result<RangeBytes, ComputeError>>>,
    counts: &'a mut ReadCounts,
}

impl<'a> PieceReads<'a> {
    pub(super) fn new(
        compute: &'a Compute,
        pieces: &'a [StoredPiece],
        counts: &'a mut ReadCounts,
    ) -> Self {
        Self {
            compute,
            pieces,
            running: FuturesOrdered::new(),
            counts,
        }
    }

    /// Returns the verified bytes of the next piece, or `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Bytes>>, ComputeError> {
        for piece in self.pieces.iter().take(READ_AHEAD).skip(self.running.len()) {
            self.running.push_back(Box::pin(self.compute.read(piece)));
        }
        let Some(piece) = self.pieces.split_off_first() else {
            return Ok(None);
        };
        let is_remote = piece.disk.is_none();
        let timeout = if is_remote {
            PEER_TIMEOUT
        } else {
            READ_TIMEOUT
        };
        let read = in_time(timeout, self.running.next()).await?;
        let bytes = read.expect("each piece has a read")?;
        self.counts.all += bytes.read_len as u64;
        self.counts.from_peers += if is_remote { bytes.read_len as u64 } else { 0 };
        Ok(Some(bytes.parts))
    }

    /// Returns a copy of all pieces in one buffer, so that their frames do not stay in memory.
    pub(super) async fn join(mut self) -> Result<Bytes, ComputeError> {
        let mut joined = Vec::with_capacity(self.pieces.iter().map(|piece| piece.range.len).sum());
        while let Some(parts) = self.next().await? {
            for part in parts {
                joined.extend_from_slice(&part);
            }
        }
        Ok(joined.into())
    }
}

impl Compute {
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
        let stripe = slice.stripe;
        let first_frame = slice.first_frame;
        let slice = RequestedFrames {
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
        let data = &frames.data;
        let hashes = &frames.frame_hashes;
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

pub(super) fn unreadable(reason: impl std::fmt::Display) -> ComputeError {
    ComputeError::Cell(reason.to_string())
}
