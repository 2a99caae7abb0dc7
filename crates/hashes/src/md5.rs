//! MD5. The lanes hash several streams in about the time of one: 16 with AVX-512, 8 with AVX2, and otherwise 4.

mod vector;

use ::md5::block_api::compress;
use fearless_simd::Level;

use crate::stream::{Kernel, Stream};

const KERNEL: Kernel<4> = Kernel {
    compress,
    lane_count: vector::count,
    compress_lanes: vector::compress,
    encode_len: u64::to_le_bytes,
};

/// MD5 of the bytes of one stream so far.
#[derive(Debug, Clone)]
pub struct Md5(Stream<4>);

impl Default for Md5 {
    fn default() -> Self {
        Self(Stream::new([
            0x6745_2301,
            0xefcd_ab89,
            0x98ba_dcfe,
            0x1032_5476,
        ]))
    }
}

impl Md5 {
    /// Returns the number of streams that this processor hashes at once.
    pub fn lane_count() -> usize {
        vector::count(Level::new())
    }

    /// Hashes the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        KERNEL.update(&mut self.0, bytes);
    }

    /// Hashes the next bytes of any number of streams.
    ///
    /// Cost: for up to [`Self::lane_count`] streams, about that of the longest one. CPU-bound.
    pub fn update_all<'a>(streams: impl IntoIterator<Item = (&'a mut Self, &'a [u8])>) {
        let streams = streams
            .into_iter()
            .map(|(md5, bytes)| (&mut md5.0, [bytes]));
        KERNEL.update_all(Level::new(), streams);
    }

    /// Returns the digest.
    pub fn finish(self) -> [u8; 16] {
        let words = KERNEL.finish(self.0).map(u32::to_le_bytes);
        words
            .as_flattened()
            .try_into()
            .expect("four words have 16 bytes")
    }
}

#[cfg(test)]
mod tests {
    use ::md5::Digest;
    use fearless_simd::{Simd, dispatch, u32x4, u32x8, u32x16};
    use proptest::collection::vec;
    use proptest::prelude::any;
    use proptest::proptest;

    use super::*;
    use crate::lanes::Lane;
    use crate::stream::Block;
    use crate::supported_levels;

    fn plain(bytes: &[u8]) -> [u8; 16] {
        ::md5::Md5::digest(bytes).into()
    }

    #[test]
    fn every_length_around_the_padding_gives_the_plain_digest() {
        let bytes: Vec<u8> = (0..=255).collect();
        for len in 0..bytes.len() {
            let mut md5 = Md5::default();
            md5.update(&bytes[..len]);
            assert_eq!(md5.finish(), plain(&bytes[..len]), "{len}");
        }
    }

    /// Vectors that are wider than the registers are emulated, so this covers all widths on every processor.
    #[test]
    fn vectors_of_every_width_give_the_plain_state() {
        type Compress<S> = fn(S, &mut [Lane<'_, 4>]);
        fn check<S: Simd>(simd: S) {
            let widths: [(u8, Compress<S>); 3] = [
                (4, vector::compress_in::<S, u32x4<S>>),
                (8, vector::compress_in::<S, u32x8<S>>),
                (16, vector::compress_in::<S, u32x16<S>>),
            ];
            for (width, compress_lanes) in widths {
                let block = |seed: u8| {
                    std::array::from_fn(|at| plain(&[seed, u8::try_from(at).unwrap()])[0])
                };
                let inputs: Vec<[Block; 2]> =
                    (0..width).map(|lane| [block(lane), block(!lane)]).collect();
                let mut states: Vec<[u32; 4]> =
                    (0..width).map(|lane| [lane.into(), 1, 2, 3]).collect();
                let mut expected = states.clone();
                for (state, blocks) in expected.iter_mut().zip(&inputs) {
                    compress(state, blocks);
                }
                let blocks = inputs.iter().map(<[Block; 2]>::as_slice);
                compress_lanes(simd, &mut states.iter_mut().zip(blocks).collect::<Vec<_>>());
                assert_eq!(states, expected, "{width} lanes");
            }
        }
        for (_, level) in supported_levels() {
            dispatch!(level, simd => check(simd));
        }
    }

    proptest! {
        #[test]
        fn streams_of_any_lengths_give_their_plain_digests(
            streams in vec([vec(any::<u8>(), 0..400), vec(any::<u8>(), 0..400)], 0..20),
        ) {
            for (_, level) in supported_levels() {
                let mut hashes = vec![Md5::default(); streams.len()];
                for piece in 0..2 {
                    let pieces = streams.iter().map(|pieces| [pieces[piece].as_slice()]);
                    KERNEL.update_all(level, hashes.iter_mut().map(|md5| &mut md5.0).zip(pieces));
                }
                for (md5, pieces) in hashes.into_iter().zip(&streams) {
                    assert_eq!(md5.finish(), plain(&pieces.concat()));
                }
            }
        }
    }
}
