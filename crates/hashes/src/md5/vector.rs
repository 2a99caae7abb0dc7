//! The compression function of MD5 for several streams, with one stream in each 32-bit lane of a vector.
//!
//! Source: RFC 1321, section 3.4.

#![expect(
    clippy::inline_always,
    reason = "only inlined code is compiled for the instruction set that is selected at run time"
)]

use fearless_simd::{Level, Simd, SimdBase, SimdInt, dispatch, u32x4, u32x8};

use crate::lanes::{self, Lane, WORDS};

/// Constant of each step: the integer part of `2³² × |sin(step + 1)|`.
const SINES: [u32; 64] = [
    0xd76a_a478,
    0xe8c7_b756,
    0x2420_70db,
    0xc1bd_ceee,
    0xf57c_0faf,
    0x4787_c62a,
    0xa830_4613,
    0xfd46_9501,
    0x6980_98d8,
    0x8b44_f7af,
    0xffff_5bb1,
    0x895c_d7be,
    0x6b90_1122,
    0xfd98_7193,
    0xa679_438e,
    0x49b4_0821,
    0xf61e_2562,
    0xc040_b340,
    0x265e_5a51,
    0xe9b6_c7aa,
    0xd62f_105d,
    0x0244_1453,
    0xd8a1_e681,
    0xe7d3_fbc8,
    0x21e1_cde6,
    0xc337_07d6,
    0xf4d5_0d87,
    0x455a_14ed,
    0xa9e3_e905,
    0xfcef_a3f8,
    0x676f_02d9,
    0x8d2a_4c8a,
    0xfffa_3942,
    0x8771_f681,
    0x6d9d_6122,
    0xfde5_380c,
    0xa4be_ea44,
    0x4bde_cfa9,
    0xf6bb_4b60,
    0xbebf_bc70,
    0x289b_7ec6,
    0xeaa1_27fa,
    0xd4ef_3085,
    0x0488_1d05,
    0xd9d4_d039,
    0xe6db_99e5,
    0x1fa2_7cf8,
    0xc4ac_5665,
    0xf429_2244,
    0x432a_ff97,
    0xab94_23a7,
    0xfc93_a039,
    0x655b_59c3,
    0x8f0c_cc92,
    0xffef_f47d,
    0x8584_5dd1,
    0x6fa8_7e4f,
    0xfe2c_e6e0,
    0xa301_4314,
    0x4e08_11a1,
    0xf753_7e82,
    0xbd3a_f235,
    0x2ad7_d2bb,
    0xeb86_d391,
];

/// Returns the number of lanes at this level.
pub(super) fn count(level: Level) -> usize {
    fn of<S: Simd>(_: S) -> usize {
        S::u32s::LEN
    }
    dispatch!(level, simd => of(simd))
}

/// Adds the blocks of each lane to its state. There are at most `count(level)` lanes, all with equally many
/// blocks.
///
/// Uses the narrowest vector that has enough lanes. A wider one takes more shuffles to load, and fewer execution
/// units can process 512 bits.
pub(super) fn compress(level: Level, lanes: &mut [Lane<'_, 4>]) {
    match lanes.len() {
        ..=4 => dispatch!(level, simd => compress_in::<_, u32x4<_>>(simd, lanes)),
        5..=8 => dispatch!(level, simd => compress_in::<_, u32x8<_>>(simd, lanes)),
        _ => dispatch!(level, simd => compress_natively(simd, lanes)),
    }
}

#[inline(always)]
fn compress_natively<S: Simd>(simd: S, lanes: &mut [Lane<'_, 4>]) {
    compress_in::<S, S::u32s>(simd, lanes);
}

/// Like `compress`, with vectors of type `V`.
#[inline(always)]
pub(super) fn compress_in<S: Simd, V: SimdInt<S, Element = u32>>(
    simd: S,
    lanes: &mut [Lane<'_, 4>],
) {
    let (mut state, inputs) = lanes::load::<S, V, 4>(simd, lanes);
    // If the compiler sees the constants, it adds them last, which makes the chain of dependent instructions longer.
    let sines = std::hint::black_box(&SINES);
    for block in 0..inputs[0].len() {
        let words = lanes::load_words(simd, &inputs, block);
        add_block(&mut state, &words, sines);
    }
    lanes::store(&state, lanes);
}

/// Runs the 64 steps for one block.
#[inline(always)]
fn add_block<S: Simd, V: SimdInt<S, Element = u32>>(
    state: &mut [V; 4],
    words: &[V; WORDS],
    sines: &[u32; 64],
) {
    let [mut a, mut b, mut c, mut d] = *state;
    // Each step depends on the step before only through `b`, so everything else is added first.
    macro_rules! round {
        ($mix:expr, $word:expr, $shifts:expr, $($step:literal)*) => {$(
            let shift = $shifts[$step % 4];
            let sum = a + words[const { ($word.0 * $step + $word.1) % WORDS }] + sines[$step] + $mix;
            (a, b, c, d) = (d, b + (sum << shift | sum >> (32 - shift)), b, c);
        )*};
    }
    round!(d ^ (b & (c ^ d)), (1, 16), [7_u32, 12, 17, 22], 0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    round!((c & !d) | (b & d), (5, 1), [5_u32, 9, 14, 20], 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31);
    round!(b ^ (c ^ d), (3, 5), [4_u32, 11, 16, 23], 32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47);
    round!(c ^ (b | !d), (7, 16), [6_u32, 10, 15, 21], 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63);
    *state = [state[0] + a, state[1] + b, state[2] + c, state[3] + d];
}
