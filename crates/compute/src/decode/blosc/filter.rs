//! Filters inside a Blosc chunk, which apply to each block separately.

use super::header::BlockFormat;
use crate::DecodeError;
use crate::decode::shuffle::{unshuffle, unshuffle_bits};

pub(super) const NONE: u8 = 0;
pub(super) const SHUFFLE: u8 = 1;
pub(super) const BIT_SHUFFLE: u8 = 2;
pub(super) const DELTA: u8 = 3;
const TRUNCATE_FLOATS: u8 = 4;
const BYTE_DELTA: u8 = 35;
const TRUNCATE_INTEGERS: u8 = 36;

/// Inverse of a chunk's filters.
pub(super) struct Pipeline {
    /// Filters in the order in which they are undone, each with its element size, which is not 0.
    filters: Vec<(BlockFilter, usize)>,
    scratch: Vec<u8>,
    /// First decoded block, if the delta filter needs it; empty until that block is decoded.
    reference: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BlockFilter {
    Shuffle,
    /// Leaves the last elements alone if their number is not a multiple of 8.
    BitShuffle,
    /// Leaves the whole block alone if the number of elements is not a multiple of 8.
    Blosc1BitShuffle,
    /// XOR with the preceding element in the first block, and with the first block in all others.
    Delta,
    /// Difference from the preceding byte, in each plane of a shuffled block.
    ByteDelta,
}

impl Pipeline {
    pub(super) fn new(format: &BlockFormat) -> Result<Self, DecodeError> {
        let size = format.element_size;
        let mut filters = Vec::new();
        for (id, parameter) in format.filters.into_iter().rev() {
            let chosen_size = match parameter {
                0 => size,
                _ => usize::from(parameter),
            };
            filters.push(match id {
                // Truncation loses bits, and there is nothing to undo.
                NONE | TRUNCATE_FLOATS | TRUNCATE_INTEGERS => continue,
                SHUFFLE => (BlockFilter::Shuffle, chosen_size),
                BIT_SHUFFLE if format.is_blosc1 => (BlockFilter::Blosc1BitShuffle, size),
                BIT_SHUFFLE => (BlockFilter::BitShuffle, size),
                DELTA if matches!(size, 2 | 4) => (BlockFilter::Delta, size),
                DELTA if size.is_multiple_of(8) => (BlockFilter::Delta, 8),
                DELTA => (BlockFilter::Delta, 1),
                BYTE_DELTA => (BlockFilter::ByteDelta, chosen_size),
                _ => {
                    return Err(DecodeError::Unsupported(
                        "blosc2 filters other than shuffle, bitshuffle, delta, bytedelta and truncation",
                    ));
                }
            });
        }
        Ok(Self {
            filters,
            scratch: Vec::new(),
            reference: Vec::new(),
        })
    }

    /// Undoes the filters of the next block. No filter changes the bytes after the last whole element.
    pub(super) fn undo(&mut self, block: &mut Vec<u8>) {
        let mut has_delta = false;
        for &(filter, size) in &self.filters {
            let count = block.len() / size;
            let whole_len = count * size;
            match filter {
                BlockFilter::Shuffle => {
                    self.scratch.resize(block.len(), 0);
                    let (shuffled, tail) = block.split_at(whole_len);
                    let (elements, tail_copy) = self.scratch.split_at_mut(whole_len);
                    unshuffle(shuffled, size, 0, elements);
                    tail_copy.copy_from_slice(tail);
                    std::mem::swap(block, &mut self.scratch);
                }
                BlockFilter::Blosc1BitShuffle if !count.is_multiple_of(8) => {}
                BlockFilter::BitShuffle | BlockFilter::Blosc1BitShuffle => {
                    let len = count / 8 * 8 * size;
                    self.scratch.resize(block.len(), 0);
                    let scratch = self.scratch.split_at_mut(len).0;
                    unshuffle_bits(block.split_at_mut(len).0, size, scratch);
                }
                BlockFilter::Delta => {
                    has_delta = true;
                    undo_delta(block.split_at_mut(whole_len).0, size, &self.reference);
                }
                BlockFilter::ByteDelta => undo_byte_delta(block.split_at_mut(whole_len).0, count),
            }
        }
        if has_delta && self.reference.is_empty() {
            self.reference.clone_from(block);
        }
    }
}

fn undo_delta(elements: &mut [u8], element_size: usize, reference: &[u8]) {
    if !reference.is_empty() {
        xor(elements, reference);
        return;
    }
    let mut previous = &[][..];
    for element in elements.chunks_exact_mut(element_size) {
        xor(element, previous);
        previous = element;
    }
}

fn xor(bytes: &mut [u8], others: &[u8]) {
    for (byte, other) in bytes.iter_mut().zip(others) {
        *byte ^= other;
    }
}

fn undo_byte_delta(planes: &mut [u8], plane_len: usize) {
    for plane in planes.chunks_exact_mut(plane_len.max(1)) {
        let mut sum = 0_u8;
        for byte in plane {
            sum = sum.wrapping_add(*byte);
            *byte = sum;
        }
    }
}
