//! The compression function of SHA-256 for eight streams, with one stream in each 32-bit lane of a vector.
//!
//! Source: FIPS 180-4, section 6.2.2.

#![expect(
    clippy::inline_always,
    reason = "only inlined code is compiled for the instruction set that is selected at run time"
)]

use fearless_simd::{Avx2, SimdBase, u8x32, u32x8};

use crate::lanes::{self, Lane, WORDS};

type Vector = u32x8<Avx2>;

/// Number of streams that are hashed at once.
pub(super) const LANE_COUNT: usize = Vector::LEN;

/// Constant of each round: the first 32 bits of the fractional parts of the cube roots of the first 64 primes.
const ROOTS: [[u32; WORDS]; 4] = [
    [
        0x428a_2f98,
        0x7137_4491,
        0xb5c0_fbcf,
        0xe9b5_dba5,
        0x3956_c25b,
        0x59f1_11f1,
        0x923f_82a4,
        0xab1c_5ed5,
        0xd807_aa98,
        0x1283_5b01,
        0x2431_85be,
        0x550c_7dc3,
        0x72be_5d74,
        0x80de_b1fe,
        0x9bdc_06a7,
        0xc19b_f174,
    ],
    [
        0xe49b_69c1,
        0xefbe_4786,
        0x0fc1_9dc6,
        0x240c_a1cc,
        0x2de9_2c6f,
        0x4a74_84aa,
        0x5cb0_a9dc,
        0x76f9_88da,
        0x983e_5152,
        0xa831_c66d,
        0xb003_27c8,
        0xbf59_7fc7,
        0xc6e0_0bf3,
        0xd5a7_9147,
        0x06ca_6351,
        0x1429_2967,
    ],
    [
        0x27b7_0a85,
        0x2e1b_2138,
        0x4d2c_6dfc,
        0x5338_0d13,
        0x650a_7354,
        0x766a_0abb,
        0x81c2_c92e,
        0x9272_2c85,
        0xa2bf_e8a1,
        0xa81a_664b,
        0xc24b_8b70,
        0xc76c_51a3,
        0xd192_e819,
        0xd699_0624,
        0xf40e_3585,
        0x106a_a070,
    ],
    [
        0x19a4_c116,
        0x1e37_6c08,
        0x2748_774c,
        0x34b0_bcb5,
        0x391c_0cb3,
        0x4ed8_aa4a,
        0x5b9c_ca4f,
        0x682e_6ff3,
        0x748f_82ee,
        0x78a5_636f,
        0x84c8_7814,
        0x8cc7_0208,
        0x90be_fffa,
        0xa450_6ceb,
        0xbef9_a3f7,
        0xc671_78f2,
    ],
];

/// Shuffle that reverses the bytes of each word, in both halves of a vector.
const BYTE_SWAP: [[u8; 16]; 2] = [[3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12]; 2];

fearless_simd::kernel!(
    /// Adds the blocks of each lane to its state. There are at most `LANE_COUNT` lanes, all with equally many blocks.
    pub(super) fn compress(avx2: Avx2, lanes: &mut [Lane<'_, 8>]) {
        let (mut state, inputs) = lanes::load::<Avx2, Vector, 8>(avx2, lanes);
        let byte_swap = u8x32::from_slice(avx2, BYTE_SWAP.as_flattened());
        for block in 0..inputs[0].len() {
            let mut words: [Vector; WORDS] = lanes::load_words(avx2, &inputs, block);
            for word in &mut words {
                *word = word.swizzle_dyn_within_blocks(byte_swap);
            }
            add_block(&mut state, &mut words);
        }
        lanes::store(&state, lanes);
    }
);

/// Runs the 64 rounds for one block. `words` holds the last 16 words of the message schedule.
#[inline(always)]
#[expect(clippy::many_single_char_names, reason = "the names of the standard")]
fn add_block(state: &mut [Vector; 8], words: &mut [Vector; WORDS]) {
    let [mut a, mut b, mut c, mut d, mut e, mut f, mut g, mut h] = *state;
    macro_rules! rounds {
        ($roots:expr, $word:ident, $($round:literal)*) => {$(
            let choice = g ^ (e & (f ^ g));
            let sum = h + $word::<$round>(words) + $roots[$round] + choice + mix(e, [6, 11, 25]);
            let majority = b ^ ((a ^ b) & (b ^ c));
            (a, b, c, d, e, f, g, h) = (sum + majority + mix(a, [2, 13, 22]), a, b, c, d + sum, e, f, g);
        )*};
    }
    let [first, others @ ..] = &ROOTS;
    rounds!(first, given_word, 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    for roots in others {
        rounds!(roots, next_word, 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
    for (word, added) in state.iter_mut().zip([a, b, c, d, e, f, g, h]) {
        *word += added;
    }
}

/// Returns the word that is `offset` places after `index` in the ring of the last 16 words.
#[inline(always)]
#[expect(clippy::indexing_slicing, reason = "the index is a remainder")]
fn word_at(words: &[Vector; WORDS], index: usize, offset: usize) -> Vector {
    words[(index + offset) % WORDS]
}

#[inline(always)]
fn given_word<const INDEX: usize>(words: &[Vector; WORDS]) -> Vector {
    word_at(words, INDEX, 0)
}

/// Replaces the oldest word of the message schedule with the next one, and returns that.
#[inline(always)]
#[expect(clippy::indexing_slicing, reason = "the index is a remainder")]
fn next_word<const INDEX: usize>(words: &mut [Vector; WORDS]) -> Vector {
    let early = word_at(words, INDEX, 1);
    let late = word_at(words, INDEX, 14);
    let next = word_at(words, INDEX, 0)
        + word_at(words, INDEX, 9)
        + (rotate(early, 7) ^ rotate(early, 18) ^ (early >> 3))
        + (rotate(late, 17) ^ rotate(late, 19) ^ (late >> 10));
    words[INDEX % WORDS] = next;
    next
}

/// Computes the standard's function Σ with these rotations.
#[inline(always)]
fn mix(word: Vector, [first, second, third]: [u32; 3]) -> Vector {
    rotate(word, first) ^ rotate(word, second) ^ rotate(word, third)
}

#[inline(always)]
fn rotate(word: Vector, bits: u32) -> Vector {
    (word >> bits) | (word << (32 - bits))
}
