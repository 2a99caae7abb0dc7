//! Compression and filters of a stored array.

use super::{DecodeError, PIECE_LEN, blosc};

/// Largest expansion of DEFLATE: a match of 258 bytes in two bits.
const DEFLATE_RATIO_MAX: u64 = 1032;

/// Upper bound of the state of a DEFLATE decoder, including its window of 32 KiB.
const INFLATE_STATE_LEN: u64 = 128 << 10;

/// Format of compressed data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// One gzip member (RFC 1952).
    Gzip,
    /// A zlib stream (RFC 1950), as in HDF5 and netCDF-4.
    Zlib,
    /// One chunk of Blosc 1 or Blosc 2, as in Zarr; not a Blosc 2 frame.
    Blosc2,
}

/// Rearrangement of an array's bytes before compression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filter {
    /// The shuffle of HDF5: the first bytes of all elements, then their second bytes, and so on.
    Shuffle {
        /// Bytes per element: not 0, and a divisor of the array's length. Independent of the data type.
        element_size: u64,
    },
}

/// Transformation from an array to its stored bytes. The default stores the array as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Encoding {
    /// Compression, applied after the filters.
    pub compression: Option<Compression>,
    /// Filters in the order in which they were applied; they are undone from the last to the first.
    pub filters: Vec<Filter>,
}

impl Encoding {
    /// Largest number of filters. Each costs a pass over the array, and real files have one.
    pub const FILTERS_MAX: usize = 8;

    /// Returns whether the stored bytes are the array itself.
    pub fn is_plain(&self) -> bool {
        self.compression.is_none() && self.filters.is_empty()
    }

    /// Checks the rules that do not depend on the data.
    ///
    /// # Errors
    ///
    /// There are more than [`Self::FILTERS_MAX`] filters, or an element size is 0.
    pub fn check(&self) -> Result<(), DecodeError> {
        if self.filters.len() > Self::FILTERS_MAX {
            return Err(DecodeError::TooManyFilters);
        }
        if self.filters.contains(&Filter::Shuffle { element_size: 0 }) {
            return Err(DecodeError::ZeroElementSize);
        }
        Ok(())
    }

    /// Returns an upper bound of the buffers of a [`DecodingReducer`](super::DecodingReducer), without its
    /// reducer and its queue. Saturates.
    ///
    /// `decoded_len` is the length of the shape or, without a shape, the limit of the decoded length. The
    /// bound for gzip and zlib without filters is less than 1 MiB.
    pub fn memory_len(&self, stored_len: u64, decoded_len: u64) -> u64 {
        let decoded_len = decoded_len.min(self.decoded_len_max(stored_len));
        let decompressor = match self.compression {
            None => 0,
            Some(Compression::Gzip | Compression::Zlib) => PIECE_LEN as u64 + INFLATE_STATE_LEN,
            Some(Compression::Blosc2) => blosc::memory_len(stored_len, decoded_len),
        };
        let filters = match self.filters.len() {
            0 => 0,
            1 => decoded_len.saturating_add(PIECE_LEN as u64),
            _ => decoded_len
                .saturating_mul(2)
                .saturating_add(PIECE_LEN as u64),
        };
        decompressor.saturating_add(filters)
    }

    /// Returns the most bytes that the format can represent in `stored_len` bytes.
    pub(super) fn decoded_len_max(&self, stored_len: u64) -> u64 {
        match self.compression {
            None => stored_len,
            Some(Compression::Gzip | Compression::Zlib) => {
                stored_len.saturating_mul(DEFLATE_RATIO_MAX)
            }
            Some(Compression::Blosc2) => blosc::DECODED_LEN_MAX,
        }
    }
}
