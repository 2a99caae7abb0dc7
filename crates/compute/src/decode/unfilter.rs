//! Undoing the filters of a request.

use super::shuffle::unshuffle;
use super::{DecodeError, Filter, PIECE_LEN};
use crate::Reducer;

/// Buffer that collects a filtered array and then undoes its filters piece by piece.
///
/// The filter that is undone last feeds the reducer, so a single filter needs no second copy of the array.
pub(super) struct Unfilter {
    /// Element sizes of the shuffles that remain; the last is undone next.
    element_sizes: Vec<u64>,
    /// Upper bound of the array's length.
    capacity: u64,
    source: Vec<u8>,
    /// Result of the current filter, unless that filter feeds the reducer.
    target: Vec<u8>,
    piece: Vec<u8>,
    /// Number of bytes that the current filter has produced.
    offset: usize,
}

impl Unfilter {
    /// Returns `None` if there are no filters.
    pub(super) fn new(filters: &[Filter], capacity: u64) -> Option<Self> {
        let element_size = |&Filter::Shuffle { element_size }| element_size;
        (!filters.is_empty()).then(|| Self {
            element_sizes: filters.iter().map(element_size).collect(),
            capacity,
            source: Vec::new(),
            target: Vec::new(),
            piece: Vec::new(),
            offset: 0,
        })
    }

    /// Checks that the filters can be undone for an array of `len` bytes.
    pub(super) fn check_len(&self, len: u64) -> Result<(), DecodeError> {
        let mut sizes = self.element_sizes.iter();
        match sizes.find(|size| !len.is_multiple_of(**size)) {
            Some(&element_size) => Err(DecodeError::ElementSize { len, element_size }),
            None => Ok(()),
        }
    }

    /// Collects the next bytes. The capacity is reserved once, because growing would need room for two
    /// copies; pages that are never written cost nothing.
    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        if self.source.capacity() == 0 {
            reserve(&mut self.source, self.capacity)?;
        }
        self.source.extend_from_slice(bytes);
        Ok(())
    }

    /// Undoes a filter for one piece, after [`Self::check_len`] has passed. Returns whether work remains.
    pub(super) fn advance(&mut self, reducer: &mut Reducer) -> Result<bool, DecodeError> {
        let len = PIECE_LEN.min(self.source.len() - self.offset);
        let Some(&element_size) = self.element_sizes.last().filter(|_| len > 0) else {
            return Ok(false);
        };
        let element_size = usize::try_from(element_size).expect("divides the length of a buffer");
        self.piece.resize(len, 0);
        unshuffle(&self.source, element_size, self.offset, &mut self.piece);
        if self.element_sizes.len() == 1 {
            reducer.push(self.offset as u64, &self.piece)?;
        } else {
            if self.target.capacity() == 0 {
                reserve(&mut self.target, self.source.len() as u64)?;
            }
            self.target.extend_from_slice(&self.piece);
        }
        self.offset += len;
        if self.offset == self.source.len() {
            std::mem::swap(&mut self.source, &mut self.target);
            self.target.clear();
            self.element_sizes.pop();
            self.offset = 0;
        }
        Ok(!self.element_sizes.is_empty())
    }
}

fn reserve(buffer: &mut Vec<u8>, len: u64) -> Result<(), DecodeError> {
    let reserved = usize::try_from(len).is_ok_and(|len| buffer.try_reserve_exact(len).is_ok());
    if reserved {
        Ok(())
    } else {
        Err(DecodeError::OutOfMemory { len })
    }
}
