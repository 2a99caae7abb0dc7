//! The states of all outputs, and the steps that add whole elements to them.
//!
//! Dense little-endian elements without a mask go to the kernel as they are. All others pass through up to
//! three steps first, in blocks that stay in the processor's cache: gather the selected elements, swap their
//! bytes, and replace the missing ones.

use std::ops::Range;

use crate::kernel::MISSING_COUNTER;
use crate::partial::Partial;
use crate::reduction::Reduction;
use crate::spec::ByteOrder;
use crate::strided::index;
use crate::vectorize::vectorized;

/// Bytes of elements in a block. A block and its copies fit a first-level cache of 32 KiB.
const BLOCK_LEN: u64 = 8 << 10;

/// Upper bound of the memory that does not depend on the size of the array.
pub(crate) const SCRATCH_LEN: u64 = 8 * BLOCK_LEN;

pub(crate) struct Totals {
    /// The kernel's state per output, or the selected elements if they are the result.
    states: Vec<u8>,
    /// Number of missing elements per output, as little-endian `u64`; empty without a mask.
    missing_counts: Vec<u8>,
    /// Buffers for a block: the result of each step, and one flag per element.
    scratch: [Vec<u8>; 4],
}

impl Totals {
    pub(crate) fn new(reduction: &Reduction) -> Self {
        let output_count = reduction.layout.output_count;
        let states_len = if reduction.copies_elements() {
            reduction.selected_count().unwrap_or(0) * reduction.spec().data_type.size()
        } else {
            output_count.saturating_mul(reduction.state_len())
        };
        let missing_counts_len = reduction
            .mask
            .as_ref()
            .map_or(0, |_| output_count.saturating_mul(8));
        Self {
            states: vec![0; index(states_len)],
            missing_counts: vec![0; index(missing_counts_len)],
            scratch: Default::default(),
        }
    }

    /// Adds the selected elements with `ranks`. `source` is a position in the array and the stored bytes from
    /// there on, which contain these elements.
    pub(crate) fn add(&mut self, reduction: &Reduction, ranks: Range<u64>, source: (u64, &[u8])) {
        let spec = reduction.spec();
        let needs_elements =
            reduction.kernel.is_some() || reduction.mask.is_some() || reduction.copies_elements();
        if ranks.is_empty() || !needs_elements {
            return;
        }
        if reduction.mask.is_none()
            && spec.byte_order == ByteOrder::Little
            && dense(reduction, &ranks, source).is_some()
        {
            return self.add_block(reduction, ranks, source);
        }
        let block_len = BLOCK_LEN / spec.data_type.size();
        for start in ranks.clone().step_by(index(block_len)) {
            self.add_block(reduction, start..ranks.end.min(start + block_len), source);
        }
    }

    fn add_block(&mut self, reduction: &Reduction, ranks: Range<u64>, source: (u64, &[u8])) {
        let layout = &reduction.layout;
        let size = index(reduction.spec().data_type.size());
        let count = index(ranks.end - ranks.start);
        let [gathered, swapped, cleaned, flags] = &mut self.scratch;

        let mut elements = dense(reduction, &ranks, source).unwrap_or_else(|| {
            let gathered = prefix(gathered, count * size);
            layout
                .selected
                .gather(ranks.clone(), size, source, gathered);
            gathered
        });
        if reduction.spec().byte_order == ByteOrder::Big {
            let swapped = prefix(swapped, count * size);
            swap_bytes(size, elements, swapped);
            elements = swapped;
        }
        if reduction.copies_elements() {
            let end = index(ranks.end) * size;
            prefix(&mut self.states, end)
                .split_at_mut(end - elements.len())
                .1
                .copy_from_slice(elements);
        }
        if let Some(mask) = &reduction.mask {
            let neutral = reduction
                .kernel
                .as_ref()
                .map_or([0; 8], |kernel| kernel.neutral());
            let cleaned = prefix(cleaned, count * size);
            let flags = prefix(flags, count);
            if mask.apply(elements, neutral, cleaned, flags) {
                MISSING_COUNTER.add(
                    flags,
                    layout.outputs.tiles(ranks.clone()),
                    &mut self.missing_counts,
                );
            }
            elements = cleaned;
        }
        if let Some(kernel) = &reduction.kernel {
            kernel.add(elements, layout.outputs.tiles(ranks), &mut self.states);
        }
    }

    /// Returns the outputs that differ from their initial state.
    pub(crate) fn to_partial(&self, reduction: &Reduction) -> Partial {
        let mut partial = Partial::default();
        if reduction.layout.passes_through
            || self.states.is_empty() && self.missing_counts.is_empty()
        {
            return partial;
        }
        let mut states = self.states.as_slice();
        let mut missing_counts = self
            .missing_counts
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(u64::from_le_bytes);
        let state_len = index(reduction.state_len());
        for output in 0..reduction.layout.output_count {
            let state = states
                .split_off(..state_len)
                .expect("each output has a state");
            let missing_count = missing_counts.next();
            if missing_count.unwrap_or(0) > 0 || state.iter().any(|&byte| byte != 0) {
                partial.outputs.push(output);
                partial.states.extend_from_slice(state);
                partial.missing_counts.extend(missing_count);
            }
        }
        partial
    }

    /// Adds the outputs of a checked partial result.
    pub(crate) fn merge(&mut self, reduction: &Reduction, partial: &Partial) {
        if let Some(kernel) = &reduction.kernel {
            kernel.merge(&partial.states, &partial.outputs, &mut self.states);
        }
        let missing_counts: Vec<_> = partial
            .missing_counts
            .iter()
            .map(|count| count.to_le_bytes())
            .collect();
        MISSING_COUNTER.merge(
            missing_counts.as_flattened(),
            &partial.outputs,
            &mut self.missing_counts,
        );
    }

    /// Returns the states and the missing counts.
    pub(crate) fn into_parts(self) -> (Vec<u8>, Vec<u8>) {
        (self.states, self.missing_counts)
    }
}

/// Returns the stored bytes of the elements with `ranks`, if there are no others between them.
fn dense<'a>(
    reduction: &Reduction,
    ranks: &Range<u64>,
    (position, bytes): (u64, &'a [u8]),
) -> Option<&'a [u8]> {
    let selected = &reduction.layout.selected;
    let start = selected.position(ranks.start);
    let end = selected.position(ranks.end - 1) + 1;
    let offset = |element: u64| index((element - position) * reduction.spec().data_type.size());
    bytes
        .get(offset(start)..offset(end))
        .filter(|_| end - start == ranks.end - ranks.start)
}

/// Returns the first `len` bytes of `buffer`, which grows if necessary.
fn prefix(buffer: &mut Vec<u8>, len: usize) -> &mut [u8] {
    buffer.resize(len.max(buffer.len()), 0);
    buffer.split_at_mut(len).0
}

fn swap_bytes(size: usize, source: &[u8], target: &mut [u8]) {
    vectorized(
        #[inline(always)]
        || {
            if size == 4 {
                for (target, &element) in target
                    .as_chunks_mut()
                    .0
                    .iter_mut()
                    .zip(source.as_chunks().0)
                {
                    *target = u32::from_be_bytes(element).to_le_bytes();
                }
            } else {
                for (target, &element) in target
                    .as_chunks_mut()
                    .0
                    .iter_mut()
                    .zip(source.as_chunks().0)
                {
                    *target = u64::from_be_bytes(element).to_le_bytes();
                }
            }
        },
    );
}
