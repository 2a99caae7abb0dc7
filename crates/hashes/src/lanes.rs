//! Moves the states and blocks of several streams into vectors, with one stream in each 32-bit lane.

#![expect(
    clippy::inline_always,
    reason = "only inlined code is compiled for the instruction set that is selected at run time"
)]

use fearless_simd::{Bytes, Simd, SimdBase, SimdInt};

use crate::stream::Block;

/// Number of lanes of the widest vector.
const LANES_MAX: usize = 16;

/// Number of 32-bit words in a block.
pub(crate) const WORDS: usize = 16;

/// State of a stream, which has `N` words, and the blocks to add to it.
pub(crate) type Lane<'a, const N: usize> = (&'a mut [u32; N], &'a [Block]);

/// Returns the states as vectors, and the blocks of each lane. Spare lanes repeat the blocks of other lanes.
///
/// Panics: unless there are 1 to `V::LEN` lanes, all with equally many blocks.
#[inline(always)]
#[expect(clippy::indexing_slicing, reason = "the assertion covers all indexes")]
pub(crate) fn load<'a, S: Simd, V: SimdInt<S, Element = u32>, const N: usize>(
    simd: S,
    lanes: &[Lane<'a, N>],
) -> ([V; N], [&'a [Block]; LANES_MAX]) {
    let block_count = lanes.first().map_or(0, |(_, blocks)| blocks.len());
    let are_alike = lanes.iter().all(|(_, blocks)| blocks.len() == block_count);
    assert!(are_alike && (1..=V::LEN).contains(&lanes.len()));
    let mut state = [V::splat(simd, 0); N];
    for (lane, (words, _)) in lanes.iter().enumerate() {
        for (vector, word) in state.iter_mut().zip(**words) {
            vector[lane] = word;
        }
    }
    let inputs = std::array::from_fn(|lane| lanes[lane % lanes.len()].1);
    (state, inputs)
}

/// Writes the vectors back to the states of the lanes that `load` was given.
#[inline(always)]
pub(crate) fn store<S: Simd, V: SimdInt<S, Element = u32>, const N: usize>(
    state: &[V; N],
    lanes: &mut [Lane<'_, N>],
) {
    for (lane, (words, _)) in lanes.iter_mut().enumerate() {
        **words = state.map(|vector| vector[lane]);
    }
}

/// Loads one block of each lane. Vector `n` of the result has word `n` of every lane, little-endian.
#[inline(always)]
#[expect(
    clippy::indexing_slicing,
    reason = "the lane count divides the number of words"
)]
pub(crate) fn load_words<S: Simd, V: SimdInt<S, Element = u32>>(
    simd: S,
    inputs: &[&[Block]; LANES_MAX],
    block: usize,
) -> [V; WORDS] {
    let mut words = [V::splat(simd, 0); WORDS];
    for first in (0..WORDS).step_by(V::LEN) {
        let mut rows = words;
        for lane in 0..V::LEN {
            let bytes = &inputs[lane][block][4 * first..4 * (first + V::LEN)];
            rows[lane] = Bytes::from_bytes(V::ByteVector::from_slice(simd, bytes));
        }
        // Interleaving the two halves of a square matrix log₂(n) times transposes the matrix.
        for _ in 0..V::LEN.ilog2() {
            let before = rows;
            for row in 0..V::LEN / 2 {
                (rows[2 * row], rows[2 * row + 1]) =
                    before[row].interleave(before[row + V::LEN / 2]);
            }
        }
        words[first..first + V::LEN].copy_from_slice(&rows[..V::LEN]);
    }
    words
}
