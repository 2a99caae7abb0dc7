//! Inner loops that add dense, little-endian elements to the states of outputs.
//!
//! The loops are plain Rust that the compiler vectorizes. Elements and states are byte arrays, so nothing
//! needs alignment. A state of zeros is always the state without elements: the operating system provides the
//! memory of untouched outputs for free, and partial results leave them out.
#![expect(
    clippy::inline_always,
    reason = "loops must be compiled with the CPU features of `vectorized`"
)]

mod extreme;
mod sum;

use std::sync::Arc;

use self::extreme::{Extreme32, Extreme64};
use self::sum::{CompensatedSum, FlagSum, WideningSum, WrappingSum32, WrappingSum64};
use crate::spec::{DataType, Operation};
use crate::strided::{Strided, Tile, Tiles, index};
use crate::vectorize::vectorized;

/// Operation on one data type.
pub(crate) trait Kernel: Send + Sync {
    /// Returns the bytes of one output's state.
    fn state_len(&self) -> usize;

    /// Returns an element that changes no state, padded with zeros.
    fn neutral(&self) -> [u8; 8];

    /// Adds each element to the state at the position that `outputs` has for it.
    fn add(&self, elements: &[u8], outputs: Tiles<'_>, states: &mut [u8]);

    /// Adds the `others`, one per entry of `outputs`, to the states of these outputs.
    fn merge(&self, others: &[u8], outputs: &[u64], states: &mut [u8]);

    /// Returns the final values of the outputs in `order`. `counts` has their numbers of inputs, in `order`.
    fn results(&self, states: &[u8], order: &Strided, counts: &[u64]) -> Vec<u8>;
}

/// Returns the kernel of `min`, `max` or `sum`.
pub(crate) fn new(operation: Operation, data_type: DataType) -> Option<Arc<dyn Kernel>> {
    let is_min = operation == Operation::Min;
    Some(match (operation, data_type) {
        (Operation::Count | Operation::Select, _) => return None,
        (Operation::Sum, DataType::Int32 | DataType::Uint32) => Arc::new(Loops(WrappingSum32)),
        (Operation::Sum, DataType::Int64 | DataType::Uint64) => Arc::new(Loops(WrappingSum64)),
        (Operation::Sum, DataType::Float32) => Arc::new(Loops(WideningSum)),
        (Operation::Sum, DataType::Float64) => Arc::new(Loops(CompensatedSum)),
        (_, DataType::Int32) => Arc::new(Loops(Extreme32::signed(is_min))),
        (_, DataType::Int64) => Arc::new(Loops(Extreme64::signed(is_min))),
        (_, DataType::Uint32) => Arc::new(Loops(Extreme32::unsigned(is_min))),
        (_, DataType::Uint64) => Arc::new(Loops(Extreme64::unsigned(is_min))),
        (_, DataType::Float32) => Arc::new(Loops(Extreme32::float(is_min))),
        (_, DataType::Float64) => Arc::new(Loops(Extreme64::float(is_min))),
    })
}

/// Kernel that counts missing elements: its elements are bytes of 0 or 1, and its states are `u64`.
pub(crate) const MISSING_COUNTER: &dyn Kernel = &Loops(FlagSum);

/// Bytes from which a row is read in four places at once. The processor then fetches more of it from memory
/// at the same time than for one sequential read.
const LONG_ROW_LEN: usize = 16 << 10;

/// Arithmetic of a kernel with elements of `N` bytes and states of `S` bytes.
trait Fold<const N: usize, const S: usize>: Copy + Send + Sync {
    /// Returns an element that changes no state.
    fn neutral(self) -> [u8; N] {
        [0; N]
    }

    /// Adds up to 128 elements, one after the other.
    fn add_few(self, state: [u8; S], elements: &[[u8; N]]) -> [u8; S];

    /// Adds any number of elements. The default suits operations that the compiler may reorder.
    #[inline(always)]
    fn add_row(self, state: [u8; S], elements: &[[u8; N]]) -> [u8; S] {
        self.add_few(state, elements)
    }

    /// Adds all elements of rows of the same length, reading the rows side by side.
    #[inline(always)]
    fn add_rows(self, mut state: [u8; S], rows: [&[[u8; N]]; 4]) -> [u8; S] {
        for column in columns(rows) {
            state = self.add_few(state, &column.map(|&element| element));
        }
        state
    }

    fn merge(self, state: [u8; S], other: [u8; S]) -> [u8; S];

    /// Returns the final value. `is_empty` is true if all inputs were missing, or there were none.
    fn result(self, state: [u8; S], is_empty: bool) -> [u8; N];
}

/// The [`Kernel`] of a [`Fold`].
struct Loops<F: Fold<N, S>, const N: usize, const S: usize>(F);

const IN_STATES: &str = "the layout maps only to outputs that have a state";

impl<F: Fold<N, S>, const N: usize, const S: usize> Kernel for Loops<F, N, S> {
    fn state_len(&self) -> usize {
        S
    }

    fn neutral(&self) -> [u8; 8] {
        let neutral = self.0.neutral();
        std::array::from_fn(|index| neutral.get(index).copied().unwrap_or(0))
    }

    fn add(&self, elements: &[u8], outputs: Tiles<'_>, states: &mut [u8]) {
        vectorized(
            #[inline(always)]
            || {
                let fold = self.0;
                let mut elements = elements.as_chunks().0;
                let states = states.as_chunks_mut().0;
                for tile in outputs {
                    let elements = elements
                        .split_off(..tile.len())
                        .expect("tiles cover the elements");
                    let states = states.get_mut(index(tile.position)..).expect(IN_STATES);
                    add_tile(fold, tile, elements, states);
                }
            },
        );
    }

    fn merge(&self, others: &[u8], outputs: &[u64], states: &mut [u8]) {
        let states = states.as_chunks_mut().0;
        for (&other, &output) in others.as_chunks().0.iter().zip(outputs) {
            let state = states
                .get_mut(index(output))
                .expect("checked: the result has this output");
            *state = self.0.merge(*state, other);
        }
    }

    fn results(&self, states: &[u8], order: &Strided, counts: &[u64]) -> Vec<u8> {
        let states = states.as_chunks().0;
        let mut results = Vec::with_capacity(counts.len());
        let result = |(&state, &count)| self.0.result(state, count == 0);
        if order.is_identity() {
            results.extend(states.iter().zip(counts).map(result));
        } else {
            let states = order
                .positions()
                .map(|output| states.get(index(output)).expect(IN_STATES));
            results.extend(states.zip(counts).map(result));
        }
        results.into_flattened()
    }
}

/// Adds a tile to the states from its position on. Since neighbouring dimensions are merged where possible,
/// reduced and kept ones alternate: either each row has one output, or each column.
#[inline(always)]
fn add_tile<const N: usize, const S: usize>(
    fold: impl Fold<N, S>,
    tile: Tile,
    mut elements: &[[u8; N]],
    states: &mut [[u8; S]],
) {
    let len = index(tile.columns.len);
    if tile.columns.step == 0 {
        for state in states.get_mut(..index(tile.rows.len)).expect(IN_STATES) {
            let mut row = elements.split_off(..len).expect("the tile has this row");
            if size_of_val(row) >= LONG_ROW_LEN
                && let Some(quarters) = split_off_rows(&mut row, len / 4)
            {
                *state = fold.add_rows(*state, quarters);
            }
            *state = fold.add_row(*state, row);
        }
        return;
    }
    let states = states.get_mut(..len).expect(IN_STATES);
    // Four rows at once load and store the states less often.
    while let Some(rows) = split_off_rows(&mut elements, len) {
        for (state, column) in states.iter_mut().zip(columns(rows)) {
            *state = fold.add_few(*state, &column.map(|&element| element));
        }
    }
    while let Some(row) = elements.split_off(..len) {
        for (state, &element) in states.iter_mut().zip(row) {
            *state = fold.add_few(*state, &[element]);
        }
    }
}

/// Removes four rows of `len` items from the start of `items`, if there are enough.
#[inline(always)]
fn split_off_rows<'a, T>(items: &mut &'a [T], len: usize) -> Option<[&'a [T]; 4]> {
    let (upper, lower) = items.split_off(..4 * len)?.split_at(2 * len);
    let (first, second) = upper.split_at(len);
    let (third, fourth) = lower.split_at(len);
    Some([first, second, third, fourth])
}

#[inline(always)]
fn columns<T>([first, second, third, fourth]: [&[T]; 4]) -> impl Iterator<Item = [&T; 4]> {
    let columns = first.iter().zip(second).zip(third).zip(fourth);
    columns.map(|(((first, second), third), fourth)| [first, second, third, fourth])
}
