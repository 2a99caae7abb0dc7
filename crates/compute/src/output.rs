//! The final result of a reduction.

use crate::reduction::Reduction;
use crate::spec::{DataType, Operation};
use crate::strided::{Strided, index};
use crate::totals::Totals;

/// Result of a reduction.
///
/// Elements are in row-major order, with one exception: if a column-major array is passed through (`select`,
/// or `min`, `max` and `sum` with an empty list of axes), they stay in column-major order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// Type of the elements: `int64` for `count`, otherwise that of the array.
    pub data_type: DataType,
    /// Shape of the selection without the reduced axes; empty for a scalar.
    pub shape: Vec<u64>,
    /// Elements, little-endian.
    pub bytes: Vec<u8>,
    /// Per element, the number of inputs that were not missing. For `select`, one number for all elements.
    pub counts: Vec<u64>,
}

impl Output {
    /// Completes the totals of all selected elements. Returns `None` if an output has more missing elements
    /// than inputs, which only a wrong partial result can cause.
    pub(crate) fn new(reduction: &Reduction, totals: Totals) -> Option<Self> {
        let layout = &reduction.layout;
        let operation = reduction.spec().operation;
        let data_type = reduction.result_type();
        let size = index(data_type.size());
        let (states, missing_counts) = totals.into_parts();

        let inputs = layout
            .selected
            .len()
            .checked_div(layout.output_count)
            .unwrap_or(0);
        let mut counts = vec![inputs; index(layout.output_count)];
        if reduction.mask.is_some() {
            let missing_counts = missing_counts.as_chunks().0;
            let order = if operation == Operation::Select {
                &Strided::new(0, [])
            } else {
                &layout.result
            };
            for (count, output) in counts.iter_mut().zip(order.positions()) {
                *count =
                    inputs.checked_sub(u64::from_le_bytes(*missing_counts.get(index(output))?))?;
            }
        }

        let bytes = if let Some(kernel) = &reduction.kernel {
            kernel.results(&states, &layout.result, &counts)
        } else if operation == Operation::Count {
            counts
                .iter()
                .map(|count| count.to_le_bytes())
                .collect::<Vec<_>>()
                .into_flattened()
        } else if layout.result.is_identity() {
            states
        } else {
            let mut bytes = vec![0; states.len()];
            layout
                .result
                .gather(0..layout.result.len(), size, (0, &states), &mut bytes);
            bytes
        };
        Some(Self {
            data_type,
            shape: layout.result_shape.clone(),
            bytes,
            counts,
        })
    }
}
