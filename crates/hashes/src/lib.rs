//! MD5 of several streams at once.
//!
//! Each step of MD5 depends on the step before, so one stream leaves most of a core idle. The lanes of a SIMD
//! register hash several streams in about the time of one: 16 with AVX-512, 8 with AVX2, and otherwise 4. The
//! instruction set is selected at run time.

mod lanes;

use fearless_simd::Level;
use md5::block_api::compress;

// Vectors are loaded in the byte order of the machine.
const _: () = assert!(cfg!(target_endian = "little"));

const BLOCK_LEN: usize = 64;

type Block = [u8; BLOCK_LEN];

/// MD5 of the bytes of one stream so far.
#[derive(Debug, Clone)]
pub struct Md5 {
    state: [u32; 4],
    len: u64,
    /// Bytes after the last whole block.
    rest: Vec<u8>,
}

impl Default for Md5 {
    fn default() -> Self {
        Self {
            state: [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476],
            len: 0,
            rest: Vec::new(),
        }
    }
}

impl Md5 {
    /// Hashes the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        let blocks = self.accept(bytes);
        compress(&mut self.state, blocks);
    }

    /// Returns the digest.
    pub fn finish(mut self) -> [u8; 16] {
        let bit_len = self.len.wrapping_mul(8).to_le_bytes();
        let mut last = std::mem::take(&mut self.rest);
        last.push(0x80);
        let padded_len = (last.len() + bit_len.len()).next_multiple_of(BLOCK_LEN);
        last.resize(padded_len - bit_len.len(), 0);
        last.extend_from_slice(&bit_len);
        self.update(&last);
        let words = self.state.map(u32::to_le_bytes);
        words
            .as_flattened()
            .try_into()
            .expect("four words have 16 bytes")
    }

    /// Takes the bytes before the first and after the last whole block. Returns the whole blocks, which the
    /// caller must add to the state.
    fn accept<'a>(&mut self, mut bytes: &'a [u8]) -> &'a [Block] {
        self.len = self.len.wrapping_add(bytes.len() as u64);
        if !self.rest.is_empty() {
            let (missing, others) = bytes.split_at(bytes.len().min(BLOCK_LEN - self.rest.len()));
            self.rest.extend_from_slice(missing);
            bytes = others;
            if let Ok(block) = Block::try_from(self.rest.as_slice()) {
                compress(&mut self.state, &[block]);
                self.rest.clear();
            }
        }
        let (blocks, rest) = bytes.as_chunks();
        self.rest.extend_from_slice(rest);
        blocks
    }
}

/// Returns the number of streams that this processor hashes at once.
pub fn lane_count() -> usize {
    lanes::count(Level::new())
}

/// Returns the name of the instruction set with which this processor hashes several streams.
pub fn instruction_set() -> &'static str {
    supported_levels().next().map_or("plain", |(name, _)| name)
}

/// Returns the instruction sets of this processor with their names, the selected one first.
fn supported_levels() -> impl Iterator<Item = (&'static str, Level)> {
    let levels: [(_, Option<Level>); _] = [
        #[cfg(target_arch = "x86_64")]
        ("avx512", Level::new().as_avx512().map(Level::Avx512)),
        #[cfg(target_arch = "x86_64")]
        ("avx2", Level::new().as_avx2().map(Level::Avx2)),
        #[cfg(target_arch = "x86_64")]
        ("sse4.2", Level::new().as_sse4_2().map(Level::Sse4_2)),
        #[cfg(target_arch = "x86_64")]
        ("sse2", Level::new().as_sse2().map(Level::Sse2)),
        #[cfg(target_arch = "aarch64")]
        ("neon", Level::new().as_neon().map(Level::Neon)),
    ];
    levels
        .into_iter()
        .filter_map(|(name, level)| Some((name, level?)))
}

/// Hashes the next bytes of any number of streams.
///
/// Cost: for up to [`lane_count`] streams, about that of the longest one. CPU-bound.
pub fn update_all<'a>(streams: impl IntoIterator<Item = (&'a mut Md5, &'a [u8])>) {
    update_at(Level::new(), streams);
}

fn update_at<'a>(level: Level, streams: impl IntoIterator<Item = (&'a mut Md5, &'a [u8])>) {
    let streams = streams.into_iter().map(|(md5, bytes)| {
        let blocks = md5.accept(bytes);
        (&mut md5.state, blocks)
    });
    let mut waiting = streams.filter(|(_, blocks)| !blocks.is_empty()).fuse();
    let mut running: Vec<lanes::Lane<'_>> = Vec::new();
    loop {
        running.extend(waiting.by_ref().take(lanes::count(level) - running.len()));
        let shortest = running.iter().map(|(_, blocks)| blocks.len()).min();
        let shortest = match (running.as_mut_slice(), shortest) {
            ([(state, blocks)], _) => return compress(state, blocks),
            (_, Some(shortest)) => shortest,
            (_, None) => return,
        };
        let step = running.iter_mut().map(|(state, blocks)| {
            let first = blocks.split_off(..shortest).expect("no lane is shorter");
            (&mut **state, first)
        });
        lanes::compress(level, &mut step.collect::<Vec<_>>());
        running.retain(|(_, blocks)| !blocks.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use fearless_simd::{Simd, dispatch, u32x4, u32x8, u32x16};
    use md5::Digest;
    use proptest::collection::vec;
    use proptest::prelude::any;
    use proptest::proptest;

    use super::*;

    fn plain(bytes: &[u8]) -> [u8; 16] {
        md5::Md5::digest(bytes).into()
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
        type Compress<S> = fn(S, &mut [lanes::Lane<'_>]);
        fn check<S: Simd>(simd: S) {
            let widths: [(u8, Compress<S>); 3] = [
                (4, lanes::compress_in::<S, u32x4<S>>),
                (8, lanes::compress_in::<S, u32x8<S>>),
                (16, lanes::compress_in::<S, u32x16<S>>),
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
                    let pieces = streams.iter().map(|pieces| pieces[piece].as_slice());
                    update_at(level, hashes.iter_mut().zip(pieces));
                }
                for (md5, pieces) in hashes.into_iter().zip(&streams) {
                    assert_eq!(md5.finish(), plain(&pieces.concat()));
                }
            }
        }
    }
}
