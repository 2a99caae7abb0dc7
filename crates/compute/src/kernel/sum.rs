//! Arithmetic of sums.

use super::{Fold, columns};
use crate::element::round_to_f32;

/// Independent float sums within a row: eight AVX2 registers, which hide the latency of additions.
const LANES: usize = 32;

/// Lanes when four rows are read side by side: one cache line of `float32` from each.
const ROWS_LANES: usize = 16;

/// `float64` elements of one row that are summed without compensation; of four rows, half as many from each.
/// An element passes through fewer than 50 additions there, which is within the documented error bound.
const BLOCK_LEN: usize = 32 * LANES;

macro_rules! wrapping_sum {
    ($name:ident, $type:ty, $size:literal) => {
        /// Sum of signed or unsigned integers in two's complement.
        #[derive(Clone, Copy)]
        pub(super) struct $name;

        impl Fold<$size, $size> for $name {
            #[inline(always)]
            fn add_few(self, state: [u8; $size], elements: &[[u8; $size]]) -> [u8; $size] {
                let mut sum = <$type>::from_le_bytes(state);
                for &element in elements {
                    sum = sum.wrapping_add(<$type>::from_le_bytes(element));
                }
                sum.to_le_bytes()
            }

            fn merge(self, state: [u8; $size], other: [u8; $size]) -> [u8; $size] {
                self.add_few(state, &[other])
            }

            fn result(self, state: [u8; $size], _: bool) -> [u8; $size] {
                state
            }
        }
    };
}

wrapping_sum!(WrappingSum32, u32, 4);
wrapping_sum!(WrappingSum64, u64, 8);

/// Sum of bytes of 0 or 1 in a `u64`. It never wraps, since it is at most the number of elements.
#[derive(Clone, Copy)]
pub(super) struct FlagSum;

impl Fold<1, 8> for FlagSum {
    #[inline(always)]
    fn add_few(self, state: [u8; 8], flags: &[[u8; 1]]) -> [u8; 8] {
        let sum = flags
            .iter()
            .fold(0, |sum: u8, &[flag]| sum.wrapping_add(flag));
        u64::from_le_bytes(state)
            .wrapping_add(sum.into())
            .to_le_bytes()
    }

    #[inline(always)]
    fn add_row(self, mut state: [u8; 8], flags: &[[u8; 1]]) -> [u8; 8] {
        // The sum of a block fits a byte.
        let (blocks, rest) = flags.as_chunks::<128>();
        for block in blocks {
            state = self.add_few(state, block);
        }
        self.add_few(state, rest)
    }

    fn merge(self, state: [u8; 8], other: [u8; 8]) -> [u8; 8] {
        WrappingSum64.merge(state, other)
    }

    fn result(self, state: [u8; 8], _: bool) -> [u8; 1] {
        [u8::from(state != [0; 8])]
    }
}

/// Sum of `float32` elements in a `float64`, rounded once at the end.
#[derive(Clone, Copy)]
pub(super) struct WideningSum;

impl Fold<4, 8> for WideningSum {
    #[inline(always)]
    fn add_few(self, state: [u8; 8], elements: &[[u8; 4]]) -> [u8; 8] {
        (f64::from_le_bytes(state) + sum_in_order(elements, widen)).to_le_bytes()
    }

    #[inline(always)]
    fn add_row(self, state: [u8; 8], elements: &[[u8; 4]]) -> [u8; 8] {
        (f64::from_le_bytes(state) + sum_in_lanes(elements, widen)).to_le_bytes()
    }

    #[inline(always)]
    fn add_rows(self, state: [u8; 8], rows: [&[[u8; 4]]; 4]) -> [u8; 8] {
        (f64::from_le_bytes(state) + sum_rows(rows, widen)).to_le_bytes()
    }

    fn merge(self, state: [u8; 8], other: [u8; 8]) -> [u8; 8] {
        (f64::from_le_bytes(state) + f64::from_le_bytes(other)).to_le_bytes()
    }

    fn result(self, state: [u8; 8], _: bool) -> [u8; 4] {
        let sum = round_to_f32(f64::from_le_bytes(state));
        if sum.is_nan() { f32::NAN } else { sum }.to_le_bytes()
    }
}

#[inline(always)]
fn widen(element: [u8; 4]) -> f64 {
    f32::from_le_bytes(element).into()
}

/// Sum of `float64` elements in blocks. The state is the sum of the blocks, then the sum of the rounding
/// errors of adding them.
///
/// Source: Knuth's two-sum; algorithm Sum2 of Ogita, Rump and Oishi 2005, "Accurate Sum and Dot Product".
#[derive(Clone, Copy)]
pub(super) struct CompensatedSum;

impl CompensatedSum {
    #[inline(always)]
    fn read(state: [u8; 16]) -> (f64, f64) {
        let half =
            |half: Option<&[u8; 8]>| f64::from_le_bytes(*half.expect("a state has 16 bytes"));
        (half(state.first_chunk()), half(state.last_chunk()))
    }

    /// Adds `value`, whose own rounding error is `value_error`.
    #[inline(always)]
    fn add(state: [u8; 16], value: f64, value_error: f64) -> [u8; 16] {
        let (old, old_error) = Self::read(state);
        let sum = old + value;
        let added = sum - old;
        let error = old_error + value_error + ((old - (sum - added)) + (value - added));
        let mut state = [0; 16];
        let (first, second) = state.split_at_mut(8);
        first.copy_from_slice(&sum.to_le_bytes());
        second.copy_from_slice(&error.to_le_bytes());
        state
    }
}

// The compiler omits additions of -0.0, but not those of 0.0.
impl Fold<8, 16> for CompensatedSum {
    #[inline(always)]
    fn add_few(self, state: [u8; 16], elements: &[[u8; 8]]) -> [u8; 16] {
        Self::add(state, sum_in_order(elements, f64::from_le_bytes), -0.0)
    }

    #[inline(always)]
    fn add_row(self, mut state: [u8; 16], elements: &[[u8; 8]]) -> [u8; 16] {
        for block in elements.chunks(BLOCK_LEN) {
            state = Self::add(state, sum_in_lanes(block, f64::from_le_bytes), -0.0);
        }
        state
    }

    #[inline(always)]
    fn add_rows(
        self,
        mut state: [u8; 16],
        [first, second, third, fourth]: [&[[u8; 8]]; 4],
    ) -> [u8; 16] {
        let upper = first
            .chunks(BLOCK_LEN / 2)
            .zip(second.chunks(BLOCK_LEN / 2));
        let lower = third
            .chunks(BLOCK_LEN / 2)
            .zip(fourth.chunks(BLOCK_LEN / 2));
        for ((first, second), (third, fourth)) in upper.zip(lower) {
            state = Self::add(
                state,
                sum_rows([first, second, third, fourth], f64::from_le_bytes),
                -0.0,
            );
        }
        state
    }

    fn merge(self, state: [u8; 16], other: [u8; 16]) -> [u8; 16] {
        let (sum, error) = Self::read(other);
        Self::add(state, sum, error)
    }

    fn result(self, state: [u8; 16], _: bool) -> [u8; 8] {
        let (sum, error) = Self::read(state);
        // An infinite sum has an error of NaN.
        let sum = if error.is_finite() { sum + error } else { sum };
        if sum.is_nan() { f64::NAN } else { sum }.to_le_bytes()
    }
}

#[inline(always)]
fn sum_in_order<const N: usize>(elements: &[[u8; N]], read: impl Fn([u8; N]) -> f64) -> f64 {
    elements
        .iter()
        .fold(-0.0, |sum, &element| sum + read(element))
}

#[inline(always)]
fn sum_in_lanes<const N: usize>(elements: &[[u8; N]], read: impl Fn([u8; N]) -> f64 + Copy) -> f64 {
    let (groups, rest) = elements.as_chunks::<LANES>();
    let rest = sum_in_order(rest, read);
    if groups.is_empty() {
        return rest;
    }
    let mut lanes = [-0.0; LANES];
    for group in groups {
        for (lane, &element) in lanes.iter_mut().zip(group) {
            *lane += read(element);
        }
    }
    sum_of_lanes(&lanes) + rest
}

#[inline(always)]
fn sum_rows<const N: usize>(rows: [&[[u8; N]]; 4], read: impl Fn([u8; N]) -> f64 + Copy) -> f64 {
    let rows = rows.map(<[_]>::as_chunks::<ROWS_LANES>);
    let mut lanes = [-0.0; ROWS_LANES];
    for groups in columns(rows.map(|(groups, _)| groups)) {
        for (lane, [first, second, third, fourth]) in lanes
            .iter_mut()
            .zip(columns(groups.map(<[_; _]>::as_slice)))
        {
            *lane += (read(*first) + read(*second)) + (read(*third) + read(*fourth));
        }
    }
    sum_of_lanes(&lanes)
        + rows
            .iter()
            .map(|(_, rest)| sum_in_order(rest, read))
            .sum::<f64>()
}

#[inline(always)]
fn sum_of_lanes(lanes: &[f64]) -> f64 {
    let mut register = [-0.0; 4];
    for lanes in lanes.as_chunks::<4>().0 {
        for (sum, lane) in register.iter_mut().zip(lanes) {
            *sum += lane;
        }
    }
    register.iter().sum()
}
