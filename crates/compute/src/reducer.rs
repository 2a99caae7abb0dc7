//! Reduction of an array that arrives in pieces.

use std::collections::BTreeMap;
use std::fmt;

use crate::output::Output;
use crate::partial::{Fragment, Partial};
use crate::reduction::{LengthError, Reduction};
use crate::strided::index;
use crate::totals::Totals;

/// State of a running reduction. CPU-bound: use it on a CPU pool. Discard it after an error.
///
/// Pieces may have any order, length and alignment, and may be spread over several reducers. Only the last
/// bits of float sums depend on that.
pub struct Reducer {
    reduction: Reduction,
    totals: Totals,
    /// Number of selected elements in the totals.
    elements: u64,
    /// Offset after the last byte pushed.
    end: u64,
    /// Selected elements of which some bytes are still absent, by position in the array.
    incomplete: BTreeMap<u64, [Option<u8>; 8]>,
}

/// Pieces or partial results that do not make up the array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReduceError {
    /// A piece ends after the array.
    #[error("{len} bytes at offset {offset} end after the array")]
    OutOfRange {
        /// Offset of the piece.
        offset: u64,
        /// Length of the piece.
        len: u64,
    },
    /// Some bytes arrived twice. Not every overlap is detected.
    #[error("pieces of the array overlap")]
    Overlap,
    /// Some selected bytes did not arrive.
    #[error("only {actual} of {expected} selected elements are complete")]
    Incomplete {
        /// Number of selected elements.
        expected: u64,
        /// Number of elements that were reduced.
        actual: u64,
    },
    /// An array without a shape ends within an element.
    #[error(transparent)]
    Length(#[from] LengthError),
    /// A partial result contradicts itself or the reduction.
    #[error("partial result is malformed: {0}")]
    MalformedPartial(&'static str),
}

impl Reducer {
    /// Starts a reduction. Allocates up to [`Reduction::memory_len`] bytes: check that first.
    ///
    /// Without a shape, the array ends with the last byte pushed, and the memory of `select` grows with it.
    pub fn new(reduction: &Reduction) -> Self {
        Self {
            reduction: reduction.clone(),
            totals: Totals::new(reduction),
            elements: 0,
            end: 0,
            incomplete: BTreeMap::new(),
        }
    }

    /// Reduces the piece that starts `offset` bytes into the array. Pieces must be disjoint. Bytes outside
    /// the selection may be left out.
    ///
    /// # Errors
    /// Fails if the piece ends after the array, or evidently overlaps another.
    pub fn push(&mut self, offset: u64, bytes: &[u8]) -> Result<(), ReduceError> {
        let len = bytes.len() as u64;
        let end = self
            .end_of(offset, len)
            .ok_or(ReduceError::OutOfRange { offset, len })?;
        if bytes.is_empty() {
            return Ok(());
        }
        self.end = self.end.max(end);

        let size = self.reduction.spec().data_type.size();
        let (head, rest) = bytes.split_at(index(((size - offset % size) % size).min(len)));
        let (whole, tail) = rest.split_at(rest.len() - rest.len() % index(size));
        self.push_fragment(offset, head)?;
        self.push_elements(offset.div_ceil(size), whole)?;
        self.push_fragment(end - tail.len() as u64, tail)
    }

    /// Returns the result so far, for [`Self::merge`]. Only useful if [`Reduction::partial_len`] is `Some`.
    pub fn into_partial(self) -> Partial {
        let size = self.reduction.spec().data_type.size();
        let mut partial = self.totals.to_partial(&self.reduction);
        partial.elements = self.elements;
        for (position, bytes) in self.incomplete {
            let mut start = 0;
            for run in bytes.split(Option::is_none) {
                if !run.is_empty() {
                    let bytes = run.iter().flatten().copied().collect();
                    partial.fragments.push(Fragment {
                        offset: position * size + start,
                        bytes,
                    });
                }
                start += run.len() as u64 + 1;
            }
        }
        partial
    }

    /// Adds the result of other pieces of the same array.
    ///
    /// # Errors
    /// Fails if `partial` is malformed or evidently overlaps other pieces, and for reductions without a shape
    /// or without partial results. [`ReduceError::MalformedPartial`] leaves the reducer unchanged and usable.
    pub fn merge(&mut self, partial: Partial) -> Result<(), ReduceError> {
        self.check(&partial)
            .map_err(ReduceError::MalformedPartial)?;
        self.count_elements(partial.elements)?;
        self.totals.merge(&self.reduction, &partial);
        partial
            .fragments
            .into_iter()
            .try_for_each(|fragment| self.push_fragment(fragment.offset, &fragment.bytes))
    }

    /// Returns the result.
    ///
    /// # Errors
    /// Fails unless exactly the selected number of elements arrived.
    pub fn finish(self) -> Result<Output, ReduceError> {
        let reduction = self
            .reduction
            .with_array_len(self.reduction.array_len().unwrap_or(self.end))?;
        let expected = reduction.layout.selected.len();
        let actual = self.elements;
        if actual < expected {
            return Err(ReduceError::Incomplete { expected, actual });
        }
        if actual > expected || !self.incomplete.is_empty() {
            return Err(ReduceError::Overlap);
        }
        Output::new(&reduction, self.totals).ok_or(ReduceError::MalformedPartial(
            "more missing elements than inputs",
        ))
    }

    /// Returns the end of a piece, if the array contains the piece.
    fn end_of(&self, offset: u64, len: u64) -> Option<u64> {
        offset
            .checked_add(len)
            .filter(|&end| end <= self.reduction.layout.array_len)
    }

    fn count_elements(&mut self, elements: u64) -> Result<(), ReduceError> {
        if elements > self.reduction.layout.selected.len() - self.elements {
            return Err(ReduceError::Overlap);
        }
        self.elements += elements;
        Ok(())
    }

    /// Reduces whole elements, of which the first has `position` in the array.
    fn push_elements(&mut self, position: u64, bytes: &[u8]) -> Result<(), ReduceError> {
        let count = bytes.len() as u64 / self.reduction.spec().data_type.size();
        let ranks = self
            .reduction
            .layout
            .selected
            .ranks(position..position + count);
        self.count_elements(ranks.end - ranks.start)?;
        self.totals.add(&self.reduction, ranks, (position, bytes));
        Ok(())
    }

    /// Stores bytes that lie within one element, and reduces the element once it is complete.
    fn push_fragment(&mut self, offset: u64, bytes: &[u8]) -> Result<(), ReduceError> {
        let size = self.reduction.spec().data_type.size();
        let position = offset / size;
        if bytes.is_empty()
            || self
                .reduction
                .layout
                .selected
                .ranks(position..position + 1)
                .is_empty()
        {
            return Ok(());
        }
        let element = self.incomplete.entry(position).or_default();
        for (slot, &byte) in element.iter_mut().skip(index(offset % size)).zip(bytes) {
            if slot.replace(byte).is_some() {
                return Err(ReduceError::Overlap);
            }
        }
        let Some(element) = element
            .iter()
            .take(index(size))
            .copied()
            .collect::<Option<Vec<u8>>>()
        else {
            return Ok(());
        };
        self.incomplete.remove(&position);
        self.push_elements(position, &element)
    }

    fn check(&self, partial: &Partial) -> Result<(), &'static str> {
        let reduction = &self.reduction;
        if reduction.layout.passes_through || reduction.array_len().is_none() {
            return Err("the reduction has no partial results");
        }
        let outputs = &partial.outputs;
        if !outputs.is_sorted_by(|first, second| first < second) {
            return Err("outputs are not ascending");
        }
        if outputs
            .last()
            .is_some_and(|&last| last >= reduction.layout.output_count)
        {
            return Err("an output is outside the result");
        }
        if outputs.len() as u64 > partial.elements
            || partial.elements > reduction.layout.selected.len()
        {
            return Err("the number of elements is impossible");
        }
        if partial.states.len() != outputs.len() * index(reduction.state_len()) {
            return Err("states do not match the outputs");
        }
        if partial.missing_counts.len() != reduction.mask.as_ref().map_or(0, |_| outputs.len()) {
            return Err("missing counts do not match the outputs");
        }
        if partial
            .missing_counts
            .iter()
            .copied()
            .try_fold(partial.elements, u64::checked_sub)
            .is_none()
        {
            return Err("more missing elements than elements");
        }
        let size = reduction.spec().data_type.size();
        let is_within_element = |fragment: &Fragment| {
            let len = fragment.bytes.len() as u64;
            (1..size).contains(&len)
                && fragment.offset % size + len <= size
                && self.end_of(fragment.offset, len).is_some()
        };
        if !partial.fragments.iter().all(is_within_element) {
            return Err("a fragment is not part of one element");
        }
        Ok(())
    }
}

impl fmt::Debug for Reducer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Reducer")
            .field("reduction", &self.reduction)
            .field("elements", &self.elements)
            .finish_non_exhaustive()
    }
}
