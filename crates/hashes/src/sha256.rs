//! SHA-256. Only AVX2 has lanes: processors with the AVX-512 of `fearless_simd` have SHA instructions, as do
//! nearly all with NEON.

#[cfg(target_arch = "x86_64")]
mod avx2;

use fearless_simd::Level;
use sha2::block_api::compress256;

use crate::lanes::Lane;
use crate::stream::{Kernel, Stream};

const KERNEL: Kernel<8> = Kernel {
    compress: compress256,
    lane_count,
    compress_lanes,
    encode_len: u64::to_be_bytes,
};

/// SHA-256 of the bytes of one stream so far. For a stream that is hashed alone, `ring` is faster.
#[derive(Debug, Clone)]
pub struct Sha256(Stream<8>);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Stream::new([
            0x6a09_e667,
            0xbb67_ae85,
            0x3c6e_f372,
            0xa54f_f53a,
            0x510e_527f,
            0x9b05_688c,
            0x1f83_d9ab,
            0x5be0_cd19,
        ]))
    }
}

impl Sha256 {
    /// Returns whether [`Self::update_all`] is faster on this processor than hashing one stream after another.
    pub fn gains_from_lanes() -> bool {
        #[cfg(target_arch = "x86_64")]
        if is_x86_feature_detected!("sha") {
            return false;
        }
        lane_count(Level::new()) > 1
    }

    /// Hashes the next bytes of any number of streams. The bytes of each stream come in any number of pieces.
    ///
    /// Cost: with lanes, up to eight streams take a little longer than two would with `ring`. CPU-bound.
    pub fn update_all<'a, P: IntoIterator<Item = &'a [u8]>>(
        streams: impl IntoIterator<Item = (&'a mut Self, P)>,
    ) {
        let streams = streams
            .into_iter()
            .map(|(sha256, pieces)| (&mut sha256.0, pieces));
        KERNEL.update_all(Level::new(), streams);
    }

    /// Returns the digest.
    pub fn finish(self) -> [u8; 32] {
        let words = KERNEL.finish(self.0).map(u32::to_be_bytes);
        words
            .as_flattened()
            .try_into()
            .expect("eight words have 32 bytes")
    }
}

#[cfg(target_arch = "x86_64")]
fn lane_count(level: Level) -> usize {
    level.as_avx2().map_or(1, |_| avx2::LANE_COUNT)
}

#[cfg(target_arch = "x86_64")]
fn compress_lanes(level: Level, lanes: &mut [Lane<'_, 8>]) {
    avx2::compress(level.as_avx2().expect("only AVX2 has lanes"), lanes);
}

#[cfg(not(target_arch = "x86_64"))]
fn lane_count(_: Level) -> usize {
    1
}

#[cfg(not(target_arch = "x86_64"))]
fn compress_lanes(_: Level, _: &mut [Lane<'_, 8>]) {
    unreachable!("only AVX2 has lanes");
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{ProptestConfig, any};
    use proptest::proptest;
    use sha2::Digest;

    use super::*;
    use crate::supported_levels;

    /// Checks streams that consist of these pieces, with every instruction set.
    fn check(streams: &[Vec<Vec<u8>>]) {
        for (name, level) in supported_levels() {
            let mut hashes = vec![Sha256::default(); streams.len()];
            let pieces = streams
                .iter()
                .map(|pieces| pieces.iter().map(Vec::as_slice));
            KERNEL.update_all(level, hashes.iter_mut().map(|hash| &mut hash.0).zip(pieces));
            for (hash, pieces) in hashes.into_iter().zip(streams) {
                let plain: [u8; 32] = sha2::Sha256::digest(pieces.concat()).into();
                assert_eq!(hash.finish(), plain, "{name}");
            }
        }
    }

    #[test]
    fn every_length_around_the_padding_gives_the_plain_digest() {
        let stream = |len: u8| vec![(0..len).map(|at| at.wrapping_mul(len)).collect()];
        check(&(0..=255).map(stream).collect::<Vec<_>>());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn streams_in_any_pieces_give_their_plain_digests(
            streams in vec(vec(vec(any::<u8>(), 0..300), 0..4), 0..20),
        ) {
            check(&streams);
        }
    }
}
