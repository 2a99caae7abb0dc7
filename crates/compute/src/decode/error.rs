//! Errors of decoding.

use super::Encoding;
use crate::{LengthError, ReduceError};

/// Reason why an encoded array cannot be reduced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The stored bytes are not valid in the format of the compression, or fail its checksum.
    #[error("{0}")]
    Damaged(&'static str),
    /// The stored bytes use the named part of Blosc, which is not implemented.
    #[error("{0} are not supported")]
    Unsupported(&'static str),
    /// Another process found the stored bytes damaged or unsupported. Contains its description.
    #[error("{0}")]
    Reported(String),
    /// The decoded length does not fit the shape or the data type.
    #[error(transparent)]
    Length(#[from] LengthError),
    /// Decoding was stopped at the end of the shape.
    #[error("shape: the decompressed data is longer than the {expected} bytes of the shape")]
    LongerThanShape {
        /// Length of the shape in bytes.
        expected: u64,
    },
    /// The decoded length exceeds the limit.
    #[error("the decoded data is longer than the limit of {limit} bytes")]
    TooLarge {
        /// Limit in bytes.
        limit: u64,
    },
    /// The operating system refused a buffer for the decoded array.
    #[error("{len} bytes of memory for the decoded data are not available")]
    OutOfMemory {
        /// Length of the buffer in bytes.
        len: u64,
    },
    /// There are more than [`Encoding::FILTERS_MAX`] filters.
    #[error("filters: at most {} filters are allowed", Encoding::FILTERS_MAX)]
    TooManyFilters,
    /// A shuffle has elements without bytes.
    #[error("filters: element_size must be greater than 0")]
    ZeroElementSize,
    /// The decoded length is not a multiple of a shuffle's element size.
    #[error(
        "filters: the data length of {len} bytes is not a multiple of element_size {element_size}"
    )]
    ElementSize {
        /// Decoded length in bytes.
        len: u64,
        /// Element size of the shuffle.
        element_size: u64,
    },
    /// The reducer rejected the decoded bytes.
    #[error(transparent)]
    Reduce(#[from] ReduceError),
}

impl DecodeError {
    pub(super) const TRUNCATED: Self = Self::Damaged("the compressed data ends too early");
}
