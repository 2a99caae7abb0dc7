//! A validated reduction, and all that follows from it without the data.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crate::kernel::{self, Kernel};
use crate::layout::Layout;
use crate::mask::{self, Mask};
use crate::output::Output;
use crate::spec::{DataType, Operation, ReductionSpec};
use crate::totals::{SCRATCH_LEN, Totals};
use crate::validate::{InvalidSpec, validate};

/// Validated [`ReductionSpec`]. Cheap to clone.
#[derive(Clone)]
pub struct Reduction {
    spec: Arc<ReductionSpec>,
    pub(crate) layout: Arc<Layout>,
    /// `None` if no element can be missing.
    pub(crate) mask: Option<Arc<dyn Mask>>,
    /// `None` if the result is a count, or the elements themselves.
    pub(crate) kernel: Option<Arc<dyn Kernel>>,
}

/// Length of an array that contradicts its description.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LengthError {
    /// The shape requires another length.
    #[error("size: the data has {actual} bytes, but shape and dtype require {expected}")]
    Shape {
        /// Bytes that the shape requires.
        expected: u64,
        /// Bytes of the data.
        actual: u64,
    },
    /// The data ends within an element.
    #[error(
        "size: the data has {actual} bytes, which is not a multiple of the dtype's {element_size}"
    )]
    PartialElement {
        /// Bytes of an element.
        element_size: u64,
        /// Bytes of the data.
        actual: u64,
    },
}

impl Reduction {
    /// Validates `spec`.
    ///
    /// # Errors
    /// Reports all problems of `spec` at once.
    pub fn new(spec: ReductionSpec) -> Result<Self, InvalidSpec> {
        validate(&spec)?;
        let layout = Layout::new(&spec);
        Ok(Self {
            mask: spec
                .missing
                .as_ref()
                .and_then(|missing| mask::new(missing, spec.data_type)),
            kernel: kernel::new(spec.operation, spec.data_type).filter(|_| !layout.passes_through),
            layout: Arc::new(layout),
            spec: Arc::new(spec),
        })
    }

    /// Returns the description, including a shape set by [`Self::with_array_len`].
    pub fn spec(&self) -> &ReductionSpec {
        &self.spec
    }

    /// Returns the length of the array in bytes, or `None` without a shape.
    pub fn array_len(&self) -> Option<u64> {
        let shape = self.spec.shape.as_ref()?;
        Some(shape.iter().product::<u64>() * self.spec.data_type.size())
    }

    /// Returns the number of selected elements, or `None` without a shape.
    pub fn selected_count(&self) -> Option<u64> {
        self.spec.shape.as_ref().map(|_| self.layout.selected.len())
    }

    /// Checks the shape against an array of `len` bytes, or sets a one-dimensional shape if there is none.
    /// A length of 0 gives the shape `[0]`, which [`Self::new`] would reject.
    ///
    /// # Errors
    /// Fails if `len` differs from the shape's length, or is not a whole number of elements.
    pub fn with_array_len(&self, len: u64) -> Result<Self, LengthError> {
        let element_size = self.spec.data_type.size();
        match self.array_len() {
            Some(expected) if expected == len => Ok(self.clone()),
            Some(expected) => Err(LengthError::Shape {
                expected,
                actual: len,
            }),
            None if !len.is_multiple_of(element_size) => Err(LengthError::PartialElement {
                element_size,
                actual: len,
            }),
            None => {
                let spec = ReductionSpec {
                    shape: Some(vec![len / element_size]),
                    ..self.spec().clone()
                };
                Ok(Self {
                    layout: Arc::new(Layout::new(&spec)),
                    spec: Arc::new(spec),
                    ..self.clone()
                })
            }
        }
    }

    /// Returns ascending byte ranges of the array that cover the selection. Ranges that are at most `gap`
    /// bytes apart are joined. Without a shape, there is one range as long as the longest possible array.
    ///
    /// Cost: constant per returned range.
    pub fn needed_ranges(&self, gap: u64) -> impl Iterator<Item = Range<u64>> + Send + use<> {
        let size = self.spec.data_type.size();
        self.layout
            .selected
            .spans(gap / size)
            .map(move |span| span.start * size..span.end * size)
    }

    /// Returns the result if it does not depend on the data: for `count` without missing data, and for an
    /// empty selection. Requires a shape. Allocates up to [`Self::memory_len`] bytes: check that first.
    pub fn result_without_data(&self) -> Option<Output> {
        let only_counts = self.spec.operation == Operation::Count && self.mask.is_none();
        if self.selected_count()? > 0 && !only_counts {
            return None;
        }
        Output::new(self, Totals::new(self))
    }

    /// Returns an upper bound of the bytes that a [`Reducer`](crate::Reducer) and its [`Output`] or
    /// [`Partial`](crate::Partial) occupy, apart from a few bytes per piece that splits an element.
    ///
    /// Saturates. For `select` without a shape, the bound is that of the longest possible array: call
    /// [`Self::with_array_len`] with the longest allowed length first.
    pub fn memory_len(&self) -> u64 {
        let size = self.spec.data_type.size();
        let missing_len = if self.mask.is_some() { 8 } else { 0 };
        // An output has a state, then a count and a value, or else an entry in a partial result.
        let per_output = 2 * (self.state_len() + missing_len) + 16;
        let copies = match (self.copies_elements(), self.layout.result.is_identity()) {
            (false, _) => 0,
            (true, true) => 1,
            (true, false) => 2,
        };
        (self.layout.selected.len() * size)
            .saturating_mul(copies)
            .saturating_add(self.layout.output_count.saturating_mul(per_output))
            .saturating_add(SCRATCH_LEN)
    }

    /// Returns an upper bound of [`Partial::payload_len`](crate::Partial::payload_len) after these byte
    /// ranges of the array were pushed. Returns `None` for `select` and for an empty list of axes, which have
    /// no partial results.
    pub fn partial_len(&self, ranges: &[Range<u64>]) -> Option<u64> {
        if self.layout.passes_through {
            return None;
        }
        let size = self.spec.data_type.size();
        let mut outputs = 0_u64;
        let mut fragments = 0_u64;
        for range in ranges.iter().filter(|range| !range.is_empty()) {
            let ranks = self
                .layout
                .selected
                .ranks(range.start / size..range.end.div_ceil(size));
            outputs = outputs.saturating_add(self.layout.outputs.distinct_positions_max(ranks));
            fragments += u64::from(range.start % size != 0) + u64::from(range.end % size != 0);
        }
        let per_output = 8 + self.state_len() + if self.mask.is_some() { 8 } else { 0 };
        let outputs_len = outputs
            .min(self.layout.output_count)
            .saturating_mul(per_output);
        Some(outputs_len.saturating_add(8 + fragments * (8 + size)))
    }

    /// Returns the type of the result's elements.
    pub fn result_type(&self) -> DataType {
        match self.spec.operation {
            Operation::Count => DataType::Int64,
            _ => self.spec.data_type,
        }
    }

    /// Reports whether the result consists of the selected elements.
    pub(crate) fn copies_elements(&self) -> bool {
        self.layout.passes_through && self.spec.operation != Operation::Count
    }

    /// Returns the bytes of the kernel's state per output, or 0 without a kernel.
    pub(crate) fn state_len(&self) -> u64 {
        self.kernel
            .as_ref()
            .map_or(0, |kernel| kernel.state_len() as u64)
    }
}

impl fmt::Debug for Reduction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_tuple("Reduction")
            .field(&self.spec)
            .finish()
    }
}
