//! Validation of a [`ReductionSpec`].

use std::fmt;

use crate::element::Element;
use crate::spec::{DataType, Missing, Number, ReductionSpec};

/// Largest number of dimensions, as in `NumPy`.
pub const DIMENSIONS_MAX: usize = 64;

/// Largest number of missing values. The list is outside the memory budgets, and each call to a node repeats it.
const MISSING_VALUES_MAX: usize = 1024;

/// Rejection of a [`ReductionSpec`]. The text has one line per problem.
#[derive(Clone, Debug, PartialEq)]
pub struct InvalidSpec {
    /// All problems, each kind at most once; never empty.
    pub problems: Vec<SpecProblem>,
}

impl fmt::Display for InvalidSpec {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.problems.iter().map(ToString::to_string).collect();
        formatter.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for InvalidSpec {}

/// One problem of a [`ReductionSpec`]. The text starts with the name of the field in a request.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
pub enum SpecProblem {
    /// The shape has this number of dimensions: none, or too many.
    #[error("shape: must have 1 to {DIMENSIONS_MAX} dimensions, not {0}")]
    DimensionCount(usize),
    /// A dimension has the length 0.
    #[error("shape: every length must be greater than 0")]
    EmptyDimension,
    /// The array's length in bytes does not fit 64 bits.
    #[error("shape: the array must be smaller than 2^64 bytes")]
    ArrayTooLarge,
    /// There is a selection, but no shape.
    #[error("selection: requires a shape")]
    SelectionWithoutShape,
    /// The selection and the shape differ in length.
    #[error(
        "selection: must have one slice per dimension of the shape ({dimensions}), not {slices}"
    )]
    SliceCount {
        /// Length of the selection.
        slices: usize,
        /// Length of the shape.
        dimensions: usize,
    },
    /// The slice with this index is the first with a stride of 0.
    #[error("selection[{0}]: the stride must not be 0")]
    ZeroStride(usize),
    /// There are axes, but no shape.
    #[error("axis: requires a shape")]
    AxesWithoutShape,
    /// This axis is the first that the shape does not have.
    #[error("axis: the shape has no axis {0}")]
    UnknownAxis(u64),
    /// The axes are not strictly ascending.
    #[error("axis: must be in ascending order, without duplicates")]
    UnorderedAxes,
    /// This number is the first that the type cannot represent.
    #[error("missing: {0} is not a value of dtype {name}", name = .1.name())]
    IncompatibleNumber(Number, DataType),
    /// The list of missing values has this excessive length.
    #[error("missing: missing_values must have at most {MISSING_VALUES_MAX} numbers, not {0}")]
    MissingValueCount(usize),
    /// The bounds of the valid range are equal or reversed.
    #[error("missing: the minimum of valid_range must be less than its maximum")]
    EmptyValidRange,
}

pub(crate) fn validate(spec: &ReductionSpec) -> Result<(), InvalidSpec> {
    let mut problems = Vec::new();
    let dimensions = spec.shape.as_ref().map(Vec::len);
    if let Some(shape) = &spec.shape {
        if !(1..=DIMENSIONS_MAX).contains(&shape.len()) {
            problems.push(SpecProblem::DimensionCount(shape.len()));
        }
        if shape.contains(&0) {
            problems.push(SpecProblem::EmptyDimension);
        } else if shape
            .iter()
            .copied()
            .try_fold(spec.data_type.size(), u64::checked_mul)
            .is_none()
        {
            problems.push(SpecProblem::ArrayTooLarge);
        }
    }
    if let Some(selection) = &spec.selection {
        let slices = selection.len();
        problems.extend(match dimensions {
            None => Some(SpecProblem::SelectionWithoutShape),
            Some(dimensions) => {
                (slices != dimensions).then_some(SpecProblem::SliceCount { slices, dimensions })
            }
        });
        problems.extend(
            selection
                .iter()
                .position(|slice| slice.stride == 0)
                .map(SpecProblem::ZeroStride),
        );
    }
    if let Some(axes) = &spec.axes {
        problems.extend(match dimensions {
            None => Some(SpecProblem::AxesWithoutShape),
            Some(dimensions) => axes
                .iter()
                .copied()
                .find(|&axis| axis >= dimensions as u64)
                .map(SpecProblem::UnknownAxis),
        });
        if !axes.is_sorted_by(|first, second| first < second) {
            problems.push(SpecProblem::UnorderedAxes);
        }
    }
    if let Some(missing) = &spec.missing {
        let check = match spec.data_type {
            DataType::Int32 => check_missing::<i32, 4>,
            DataType::Int64 => check_missing::<i64, 8>,
            DataType::Uint32 => check_missing::<u32, 4>,
            DataType::Uint64 => check_missing::<u64, 8>,
            DataType::Float32 => check_missing::<f32, 4>,
            DataType::Float64 => check_missing::<f64, 8>,
        };
        problems.extend(check(missing, spec.data_type).err());
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(InvalidSpec { problems })
    }
}

fn check_missing<T: Element<N>, const N: usize>(
    missing: &Missing,
    data_type: DataType,
) -> Result<(), SpecProblem> {
    let convert = |&number: &Number| {
        T::from_number(number).ok_or(SpecProblem::IncompatibleNumber(number, data_type))
    };
    match missing {
        Missing::Value(number) | Missing::ValidMin(number) | Missing::ValidMax(number) => {
            convert(number).map(drop)
        }
        Missing::Values(numbers) if numbers.len() > MISSING_VALUES_MAX => {
            Err(SpecProblem::MissingValueCount(numbers.len()))
        }
        Missing::Values(numbers) => numbers
            .iter()
            .try_for_each(|number| convert(number).map(drop)),
        Missing::ValidRange(min, max) if convert(min)? < convert(max)? => Ok(()),
        Missing::ValidRange(..) => Err(SpecProblem::EmptyValidRange),
    }
}
