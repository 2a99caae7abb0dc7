//! Hashes that bind bytes to their position in a blob.
//!
//! A cell is hashed in frames of 64 KiB (the last may be shorter). The hash protects a frame from end to end:
//!
//! 1. The gateway computes the hash before it sends the frame.
//! 2. The storage node verifies the hash when the frame arrives, and stores it unchanged.
//! 3. The reader verifies the hash again.
//!
//! The hash also depends on the frame's position, so correct bytes at the wrong position do not verify.

use bytes::{BufMut, Bytes, BytesMut};
use cairn_types::id::BlobId;
use twox_hash::XxHash3_128;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

/// Length of a frame in bytes; the last frame of a cell may be shorter.
pub const FRAME_LEN: usize = 64 * 1024;

/// Length in bytes of a frame hash and of a shard root.
pub const HASH_LEN: usize = 16;

/// Reason why frames do not match their hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame at this index in its cell does not match its hash.
    #[error("frame {0} is damaged or belongs to another position")]
    Mismatch(u32),
    /// The number of hashes does not match the number of frames.
    #[error("got {hashes_len} bytes of hashes for {data_len} bytes of frames")]
    Count {
        /// Total length of the frames in bytes.
        data_len: usize,
        /// Total length of the hashes in bytes; 16 are expected per frame.
        hashes_len: usize,
    },
}

/// Number of frames of a cell of `cell_len` bytes.
pub const fn frame_count(cell_len: usize) -> usize {
    cell_len.div_ceil(FRAME_LEN)
}

/// Computes the hash of a frame: XXH3-128, big endian.
///
/// The seed is the XXH3-64 of the frame's position: `blob (16 bytes) | stripe (4) | frame (4) | shard (1)`,
/// big endian. The hash detects damage and bugs, but not forgery, because it is not cryptographic.
///
/// Cost: one pass over `data`, tens of GB/s.
pub fn frame_hash(blob: BlobId, stripe: u32, shard: u8, frame: u32, data: &[u8]) -> [u8; HASH_LEN] {
    let mut place = [0; 25];
    let mut rest = &mut place[..];
    rest.put_u128(blob.get());
    rest.put_u32(stripe);
    rest.put_u32(frame);
    rest.put_u8(shard);
    // Unlike `xxhash_rust`, this implementation selects AVX2 at run time, which makes it twice as fast.
    XxHash3_128::oneshot_with_seed(xxh3_64(&place), data).to_be_bytes()
}

/// Computes the hashes of all frames of a cell: 16 bytes each, in order.
pub fn frame_hashes(blob: BlobId, stripe: u32, shard: u8, cell: &[u8]) -> Bytes {
    let mut hashes = BytesMut::with_capacity(frame_count(cell.len()) * HASH_LEN);
    for (frame, data) in (0..).zip(cell.chunks(FRAME_LEN)) {
        hashes.put_slice(&frame_hash(blob, stripe, shard, frame, data));
    }
    hashes.freeze()
}

/// Verifies consecutive whole frames of one cell, from `first_frame` on, against their hashes.
///
/// # Errors
/// A frame does not match (the error names the first one), or `hashes` does not have 16 bytes per frame.
pub fn verify_frames(
    blob: BlobId,
    stripe: u32,
    shard: u8,
    first_frame: u32,
    data: &[u8],
    hashes: &[u8],
) -> Result<(), FrameError> {
    if frame_count(data.len()) * HASH_LEN != hashes.len() {
        return Err(FrameError::Count {
            data_len: data.len(),
            hashes_len: hashes.len(),
        });
    }
    let (expected, _) = hashes.as_chunks::<HASH_LEN>();
    for ((frame, data), expected) in (first_frame..).zip(data.chunks(FRAME_LEN)).zip(expected) {
        if frame_hash(blob, stripe, shard, frame, data) != *expected {
            return Err(FrameError::Mismatch(frame));
        }
    }
    Ok(())
}

/// Root hash of a shard: XXH3-128, big endian, of the hashes of all its frames in stripe order.
///
/// The metadata records the root at commit. A shard that is outdated, truncated or belongs to another blob
/// has a different root, so it is always detected.
#[derive(Clone)]
pub struct ShardRoot {
    hasher: Xxh3Default,
}

impl ShardRoot {
    /// Creates the hash of an empty shard.
    pub fn new() -> Self {
        Self {
            hasher: Xxh3Default::new(),
        }
    }

    /// Adds the next frame hashes in stripe order. They need not cover a whole cell.
    pub fn update(&mut self, frame_hashes: &[u8]) {
        self.hasher.update(frame_hashes);
    }

    /// Returns the root of all hashes added so far.
    pub fn finish(&self) -> [u8; HASH_LEN] {
        self.hasher.digest128().to_be_bytes()
    }
}

impl Default for ShardRoot {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for ShardRoot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ShardRoot")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const BLOB: BlobId = BlobId::from_bits(0x0000_0001_0002_0000_0000_0003_0000_0004);

    #[test]
    fn hashes_match_the_stored_format() {
        assert_eq!(
            u128::from_be_bytes(frame_hash(BLOB, 5, 1, 2, b"cairn")),
            0x7abd_643c_dc5d_008e_eb2c_2db6_a341_be3d
        );
        let mut root = ShardRoot::new();
        root.update(&frame_hash(BLOB, 5, 1, 2, b"cairn"));
        assert_eq!(
            u128::from_be_bytes(root.finish()),
            0xb91b_2071_e965_f4e5_4404_ee2d_4c31_d8d0
        );
    }

    #[test]
    fn correct_bytes_at_wrong_position_do_not_verify() {
        let data = vec![7; FRAME_LEN + 100];
        let hashes = frame_hashes(BLOB, 3, 1, &data);
        assert_eq!(hashes.len(), 2 * HASH_LEN);
        assert_eq!(verify_frames(BLOB, 3, 1, 0, &data, &hashes), Ok(()));
        assert_eq!(
            verify_frames(BLOB, 3, 1, 1, &data[FRAME_LEN..], &hashes[HASH_LEN..]),
            Ok(())
        );
        let mismatch = Err(FrameError::Mismatch(0));
        let other = BlobId::from_bits(BLOB.get() + 1);
        assert_eq!(verify_frames(other, 3, 1, 0, &data, &hashes), mismatch);
        assert_eq!(verify_frames(BLOB, 4, 1, 0, &data, &hashes), mismatch);
        assert_eq!(verify_frames(BLOB, 3, 2, 0, &data, &hashes), mismatch);
        assert!(verify_frames(BLOB, 3, 1, 1, &data, &hashes).is_err());
        assert!(verify_frames(BLOB, 3, 1, 0, &data, &hashes[..HASH_LEN]).is_err());
        assert!(verify_frames(BLOB, 3, 1, 0, &data, &hashes[..31]).is_err());
    }

    #[test]
    fn shard_root_is_independent_of_update_sizes() {
        let hashes = frame_hashes(BLOB, 0, 0, &vec![1; 5 * FRAME_LEN]);
        let mut whole = ShardRoot::new();
        whole.update(&hashes);
        let mut pieces = ShardRoot::new();
        for piece in hashes.chunks(HASH_LEN) {
            pieces.update(piece);
        }
        assert_eq!(whole.finish(), pieces.finish());
        pieces.update(&[0; HASH_LEN]);
        assert_ne!(whole.finish(), pieces.finish());
    }

    proptest! {
        #[test]
        fn any_flipped_bit_is_detected(len in 1_usize..200_000, bit in any::<prop::sample::Index>()) {
            let mut data = vec![0x5a; len];
            let hashes = frame_hashes(BLOB, 0, 0, &data);
            let bit = bit.index(len * 8);
            data[bit / 8] ^= 1 << (bit % 8);
            let frame = u32::try_from(bit / 8 / FRAME_LEN).unwrap();
            prop_assert_eq!(verify_frames(BLOB, 0, 0, 0, &data, &hashes), Err(FrameError::Mismatch(frame)));
        }
    }

    #[test]
    fn both_implementations_of_xxh3_agree_for_every_class_of_lengths() {
        let data: Vec<u8> = (0..=250).cycle().take(FRAME_LEN).collect();
        for len in (0..2100).chain([FRAME_LEN - 1, FRAME_LEN]) {
            for seed in [0, 1, xxh3_64(&data[..len])] {
                let stored = xxhash_rust::xxh3::xxh3_128_with_seed(&data[..len], seed);
                assert_eq!(
                    XxHash3_128::oneshot_with_seed(seed, &data[..len]),
                    stored,
                    "{len}"
                );
            }
        }
    }
}
