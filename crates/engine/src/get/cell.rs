//! Request for the frames of one cell, and the verification of the reply.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cairn_cluster_client::shards::{FrameCheck, FrameStream, RequestedFrames, ShardAddress};
use cairn_cluster_client::{ShardError, ShardErrorKind};
use cairn_erasure::FRAME_LEN;
use cairn_erasure::frame::verify_frames;
use cairn_types::id::DiskId;

use super::stripe::{Purpose, StripeRead};
use crate::engine::SharedEngine;

/// Consecutive frames of a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameRange {
    pub(super) first: u32,
    pub(super) count: u32,
}

/// Reads frames of one cell from its disk and verifies each by its hash, unless this process has done so
/// already or the caller verifies tags. Also returns the pause that the disk demands.
pub(super) async fn read_frames(
    engine: &SharedEngine,
    read: &StripeRead<'_>,
    disk: DiskId,
    index: usize,
    frames: FrameRange,
) -> Result<(Bytes, Duration), ShardError> {
    let fail = |kind, reason: &str| ShardError {
        disk,
        kind,
        reason: reason.to_owned(),
    };
    let malformed = |reason| fail(ShardErrorKind::Malformed, reason);
    let location = &read.location;
    let shard = location.holders.shard(index);
    let cell_len = location.geometry.cell_len(read.stripe);
    let expected = frames_len(cell_len, frames)
        .ok_or_else(|| malformed("the frames are not within the cell"))?;
    let slice = RequestedFrames {
        stripe: read.stripe,
        first_frame: frames.first,
        frame_count: frames.count,
    };
    let address = ShardAddress {
        disk,
        blob: location.blob,
        shard,
    };
    let mut messages = request(engine, read, index, address, slice).await?;
    let mut pause = Duration::ZERO;
    let mut pieces: Vec<Bytes> = Vec::new();
    let mut len = 0;
    while let Some(message) = messages.next().await? {
        let next_frame = usize::try_from(message.first_frame)
            .ok()
            .and_then(|frame| frame.checked_mul(FRAME_LEN));
        let start = usize::try_from(frames.first).expect("a cell has 16 frames") * FRAME_LEN;
        let is_next = message.stripe == read.stripe && next_frame == Some(start + len);
        if !is_next || usize::try_from(message.cell_len) != Ok(cell_len) {
            return Err(malformed("the disk sent frames that were not requested"));
        }
        if read.purpose != Purpose::Client(FrameCheck::Tags) && !messages.is_verified() {
            verify_frames(
                location.blob,
                read.stripe,
                shard,
                message.first_frame,
                &message.data,
                &message.frame_hashes,
            )
            .map_err(|error| fail(ShardErrorKind::Damaged, &error.to_string()))?;
        }
        pause = pause.max(message.pause);
        len += message.data.len();
        pieces.push(message.data);
    }
    if len != expected {
        return Err(malformed(
            "the disk sent more or fewer bytes than requested",
        ));
    }
    Ok((concat(pieces, len), pause))
}

/// Requests a slice of the cell with this index, together with its neighbours if the read is joined with theirs.
async fn request(
    engine: &SharedEngine,
    read: &StripeRead<'_>,
    index: usize,
    address: ShardAddress,
    slice: RequestedFrames,
) -> Result<FrameStream, ShardError> {
    let shards = &engine.shards;
    let Purpose::Client(check) = read.purpose else {
        return shards.read_shard_in_background(address, slice).await;
    };
    if let Some(joined) = read.joined
        && let Some(reply) = joined.take(shards, index, address, slice, check).await
    {
        return Ok(reply);
    }
    shards.read_shard(address, &[slice], check).await
}

/// Returns the length of these frames in bytes, or `None` if the cell ends before them.
pub(super) fn frames_len(cell_len: usize, frames: FrameRange) -> Option<usize> {
    let start = usize::try_from(frames.first).ok()?.checked_mul(FRAME_LEN)?;
    let len = usize::try_from(frames.count).ok()?.checked_mul(FRAME_LEN)?;
    let end = start.checked_add(len)?.min(cell_len);
    end.checked_sub(start).filter(|len| *len > 0)
}

/// Joins buffers of `len` bytes in all. A single buffer is returned without copying.
pub(super) fn concat(mut pieces: Vec<Bytes>, len: usize) -> Bytes {
    if pieces.len() == 1 {
        return pieces.pop().unwrap_or_default();
    }
    let mut joined = BytesMut::with_capacity(len);
    for piece in pieces {
        joined.extend_from_slice(&piece);
    }
    joined.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_frame_of_a_cell_may_be_shorter() {
        let len = |cell_len, first, count| frames_len(cell_len, FrameRange { first, count });
        assert_eq!(len(64, 0, 1), Some(64));
        assert_eq!(len(FRAME_LEN + 64, 0, 2), Some(FRAME_LEN + 64));
        assert_eq!(len(FRAME_LEN + 64, 1, 1), Some(64));
        assert_eq!(len(FRAME_LEN + 64, 2, 1), None);
        assert_eq!(len(1 << 20, 0, 16), Some(1 << 20));
        assert_eq!(len(1 << 20, u32::MAX, u32::MAX), None);
    }

    #[test]
    fn messages_of_a_slice_are_joined_in_order() {
        let pieces = vec![Bytes::from_static(b"ab"), Bytes::from_static(b"c")];
        assert_eq!(concat(pieces, 3), Bytes::from_static(b"abc"));
    }
}
