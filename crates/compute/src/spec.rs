//! Description of a reduction as a client sends it, before validation.

use std::fmt;

/// Unchecked description of an array and of the operation on it.
#[derive(Clone, Debug, PartialEq)]
pub struct ReductionSpec {
    /// Operation on the selected elements.
    pub operation: Operation,
    /// Type of the stored elements.
    pub data_type: DataType,
    /// Byte order of the stored elements.
    pub byte_order: ByteOrder,
    /// Length of each dimension. Without a shape, the array has one dimension and any length.
    pub shape: Option<Vec<u64>>,
    /// Layout of the stored array.
    pub order: Order,
    /// One slice per dimension; `None` selects everything.
    pub selection: Option<Vec<Slice>>,
    /// Dimensions to reduce, ascending. `None` reduces all; an empty list passes the elements through.
    pub axes: Option<Vec<u64>>,
    /// Elements to leave out of the result.
    pub missing: Option<Missing>,
}

impl ReductionSpec {
    /// Describes `operation` over all elements of a little-endian array without a shape.
    pub fn new(operation: Operation, data_type: DataType) -> Self {
        Self {
            operation,
            data_type,
            byte_order: ByteOrder::Little,
            shape: None,
            order: Order::C,
            selection: None,
            axes: None,
            missing: None,
        }
    }
}

/// Operation on the selected elements of an array.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Number of elements that are not missing, as `int64`.
    Count,
    /// Smallest element, or NaN if there is one; -0.0 is below +0.0. Without elements, the largest finite
    /// value of the type.
    Min,
    /// Largest element, or NaN if there is one; +0.0 is above -0.0. Without elements, the lowest finite
    /// value of the type.
    Max,
    /// Sum in the type of the elements. Integers wrap.
    ///
    /// The last bits of a float sum depend on the pieces. Before the final rounding to the type, the error
    /// for `n` elements is at most `n · 2⁻⁵³ · Σ|x|` for `float32`, which is summed in `float64`, and
    /// `(64 + n² · 2⁻⁵³) · 2⁻⁵³ · Σ|x|` for `float64`, which is summed with compensation.
    Sum,
    /// The selected elements themselves, including the missing ones.
    Select,
}

impl Operation {
    /// All operations.
    pub const ALL: [Self; 5] = [Self::Count, Self::Min, Self::Max, Self::Sum, Self::Select];

    /// Returns the name in the path of a request.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Min => "min",
            Self::Max => "max",
            Self::Sum => "sum",
            Self::Select => "select",
        }
    }

    /// Finds the operation with exactly this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|operation| operation.name() == name)
    }
}

/// Type of an element, named as in `NumPy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DataType {
    /// `i32`.
    Int32,
    /// `i64`.
    Int64,
    /// `u32`.
    Uint32,
    /// `u64`.
    Uint64,
    /// `f32`.
    Float32,
    /// `f64`.
    Float64,
}

impl DataType {
    /// All types.
    pub const ALL: [Self; 6] = [
        Self::Int32,
        Self::Int64,
        Self::Uint32,
        Self::Uint64,
        Self::Float32,
        Self::Float64,
    ];

    /// Returns the name in requests and responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Uint32 => "uint32",
            Self::Uint64 => "uint64",
            Self::Float32 => "float32",
            Self::Float64 => "float64",
        }
    }

    /// Finds the type with exactly this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|data_type| data_type.name() == name)
    }

    /// Returns the length of an element in bytes.
    pub const fn size(self) -> u64 {
        match self {
            Self::Int32 | Self::Uint32 | Self::Float32 => 4,
            Self::Int64 | Self::Uint64 | Self::Float64 => 8,
        }
    }
}

/// Order of the bytes in a stored element.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ByteOrder {
    /// Least significant byte first.
    #[default]
    Little,
    /// Most significant byte first.
    Big,
}

/// Order of the elements in a stored array.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// Row-major: the last index changes fastest.
    #[default]
    C,
    /// Column-major: the first index changes fastest.
    F,
}

/// Python's `slice(start, end, stride)`: negative bounds count from the end, and bounds are clamped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slice {
    /// First index.
    pub start: i64,
    /// Index at which the slice stops, exclusive.
    pub end: i64,
    /// Distance between indices; negative to go backwards, never 0.
    pub stride: i64,
}

/// Number in a description of missing data, before its conversion to the type of the elements.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// Integer literal.
    Signed(i64),
    /// Integer literal, possibly above `i64::MAX`.
    Unsigned(u64),
    /// Any other literal. Only float types accept it.
    Float(f64),
}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Signed(value) => write!(formatter, "{value}"),
            Self::Unsigned(value) => write!(formatter, "{value}"),
            Self::Float(value) => write!(formatter, "{value:?}"),
        }
    }
}

/// Rule for missing elements. Numbers are compared in the type of the elements; NaN is never missing.
#[derive(Clone, Debug, PartialEq)]
pub enum Missing {
    /// Elements equal to the number are missing.
    Value(Number),
    /// Elements equal to any of the numbers are missing.
    Values(Vec<Number>),
    /// Elements below the number are missing.
    ValidMin(Number),
    /// Elements above the number are missing.
    ValidMax(Number),
    /// Elements below the first number or above the second are missing.
    ValidRange(Number, Number),
}
