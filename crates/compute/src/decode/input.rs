//! Input and progress of a decompressor.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes};

/// Queue of the stored bytes that have arrived and are not used yet.
pub(super) struct Input {
    /// No piece is empty.
    pieces: VecDeque<Bytes>,
    /// Number of stored bytes that have not arrived.
    missing_len: u64,
}

/// Result of one call of a decompressor.
pub(super) enum Progress<'a> {
    /// A header states the decoded length. No memory has been taken for the data yet.
    Declared { len: u64 },
    /// The next decoded bytes, possibly none, and their cost in bytes read and written.
    Decoded { bytes: &'a [u8], work_len: usize },
    /// The queue is empty.
    NeedsInput,
    /// All decoded bytes have been returned.
    End,
}

impl Input {
    pub(super) fn new(stored_len: u64) -> Self {
        Self {
            pieces: VecDeque::new(),
            missing_len: stored_len,
        }
    }

    pub(super) fn push(&mut self, mut piece: Bytes) {
        piece.truncate(usize::try_from(self.missing_len).unwrap_or(usize::MAX));
        if !piece.is_empty() {
            self.missing_len -= piece.len() as u64;
            self.pieces.push_back(piece);
        }
    }

    /// Returns whether all stored bytes have arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.missing_len == 0
    }

    /// Returns up to `len_max` of the next bytes; none only if the queue is empty.
    pub(super) fn peek(&self, len_max: usize) -> &[u8] {
        let piece = self.pieces.front().map_or(&[][..], |piece| piece);
        piece.get(..len_max).unwrap_or(piece)
    }

    /// Removes `len` of the bytes that [`Self::peek`] has returned.
    pub(super) fn consume(&mut self, len: usize) {
        if let Some(piece) = self.pieces.front_mut() {
            piece.advance(len);
            if piece.is_empty() {
                self.pieces.pop_front();
            }
        }
    }

    /// Removes and returns the bytes of [`Self::peek`].
    pub(super) fn take(&mut self, len_max: usize) -> Bytes {
        let len = self.peek(len_max).len();
        let taken = self.pieces.front().map(|piece| piece.slice(..len));
        self.consume(len);
        taken.unwrap_or_default()
    }
}
