//! Shape, order, selection and axes of a reduction, turned into three maps.
//!
//! The selected elements are always visited in the order in which they are stored. Negative strides and
//! column-major order only matter at the end, when the outputs are arranged as the result.

use crate::spec::{Operation, Order, ReductionSpec, Slice};
use crate::strided::{Dimension, Strided};

pub(crate) struct Layout {
    /// Bytes of the array; without a shape, of the longest possible one.
    pub(crate) array_len: u64,
    /// Position in the array of each selected element, ascending.
    pub(crate) selected: Strided,
    /// Output of each selected element. `select` has one output, for its count.
    pub(crate) outputs: Strided,
    pub(crate) output_count: u64,
    /// Output of each element of the result; for `select`, the selected element.
    pub(crate) result: Strided,
    pub(crate) result_shape: Vec<u64>,
    /// True for `select` and for an empty list of axes.
    pub(crate) passes_through: bool,
}

/// Selected indices of one dimension, ascending.
#[derive(Clone, Copy)]
struct Axis {
    /// Length of the dimension in the array.
    array_len: u64,
    first: u64,
    len: u64,
    stride: u64,
    /// True if the result has the indices in descending order.
    is_reversed: bool,
    /// True if the result has this dimension.
    is_kept: bool,
}

impl Layout {
    /// Requires a valid `spec`, except that the shape may be `[0]`.
    pub(crate) fn new(spec: &ReductionSpec) -> Self {
        let is_select = spec.operation == Operation::Select;
        let passes_through = is_select || spec.axes.as_ref().is_some_and(Vec::is_empty);
        let mut axes = axes(spec);
        let result_shape: Vec<u64> = axes
            .iter()
            .filter(|axis| axis.is_kept)
            .map(|axis| axis.len)
            .collect();
        if spec.order == Order::C {
            axes.reverse();
        }

        let mut selected = Vec::new();
        let mut outputs = Vec::new();
        let mut result = Vec::new();
        let mut first_selected = 0;
        let mut first_result = 0;
        let mut array_step = 1;
        let mut kept_step = 1;
        for axis in axes {
            let len = axis.len;
            first_selected += axis.first * array_step;
            selected.push(Dimension {
                len,
                step: axis.stride * array_step,
            });
            array_step *= axis.array_len;
            outputs.push(Dimension {
                len,
                step: if axis.is_kept && !is_select {
                    kept_step
                } else {
                    0
                },
            });
            if axis.is_kept {
                if axis.is_reversed {
                    first_result += (len - 1) * kept_step;
                }
                result.push(Dimension {
                    len,
                    step: if axis.is_reversed {
                        kept_step.wrapping_neg()
                    } else {
                        kept_step
                    },
                });
                kept_step *= len;
            }
        }
        // The API returns results row-major, unless they are the elements themselves.
        if spec.order == Order::F && (!passes_through || spec.operation == Operation::Count) {
            result.reverse();
        }
        Self {
            array_len: array_step * spec.data_type.size(),
            selected: Strided::new(first_selected, selected),
            outputs: Strided::new(0, outputs),
            output_count: if is_select { 1 } else { kept_step },
            result: Strided::new(first_result, result),
            result_shape,
            passes_through,
        }
    }
}

/// Returns the dimensions in the order of the shape.
fn axes(spec: &ReductionSpec) -> Vec<Axis> {
    let longest = [u64::MAX / spec.data_type.size()];
    let shape = spec.shape.as_deref().unwrap_or(&longest);
    let axis = |(number, &array_len): (usize, &u64)| {
        let is_reduced = spec
            .axes
            .as_ref()
            .is_none_or(|axes| axes.contains(&(number as u64)));
        let is_kept = spec.operation == Operation::Select || !is_reduced;
        let whole = Axis {
            array_len,
            first: 0,
            len: array_len,
            stride: 1,
            is_reversed: false,
            is_kept,
        };
        let slice = spec
            .selection
            .as_ref()
            .and_then(|selection| selection.get(number));
        slice.map_or(whole, |&slice| whole.sliced(slice))
    };
    shape.iter().enumerate().map(axis).collect()
}

impl Axis {
    /// Applies `slice` to a whole dimension, by the rules of Python's `slice.indices`.
    fn sliced(self, slice: Slice) -> Self {
        let array_len = self.array_len.cast_signed(); // Below 2⁶², since elements have at least 4 bytes.
        let is_reversed = slice.stride < 0;
        // A descending slice covers the indices above its end, up to and including its start.
        let shift = i64::from(is_reversed);
        let bound = |index: i64| {
            let index = if index < 0 { index + array_len } else { index };
            index
                .saturating_add(shift)
                .clamp(0, array_len)
                .cast_unsigned()
        };
        let (low, high) = if is_reversed {
            (bound(slice.end), bound(slice.start))
        } else {
            (bound(slice.start), bound(slice.end))
        };
        let stride = slice.stride.unsigned_abs();
        let len = high.saturating_sub(low).div_ceil(stride);
        let first = match len {
            0 => 0,
            _ if is_reversed => high - 1 - (len - 1) * stride,
            _ => low,
        };
        // A stride that is never taken may be too large to multiply.
        if len < 2 {
            Self { first, len, ..self }
        } else {
            Self {
                first,
                len,
                stride,
                is_reversed,
                ..self
            }
        }
    }
}
