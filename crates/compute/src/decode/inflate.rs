//! Streaming decompression of gzip and zlib.

use flate2::{Decompress, FlushDecompress, Status};

use super::input::{Input, Progress};
use super::{DecodeError, PIECE_LEN};

/// Binary logarithm of the largest window of DEFLATE.
const WINDOW_BITS: u8 = 15;

/// Decompressor of one gzip member or zlib stream, in constant memory.
pub(super) struct Inflater {
    state: Decompress,
    piece: Vec<u8>,
    has_ended: bool,
    damaged: DecodeError,
}

impl Inflater {
    pub(super) fn gzip() -> Self {
        let damaged = "the gzip data is invalid or has a wrong checksum";
        Self::new(Decompress::new_gzip(WINDOW_BITS), damaged)
    }

    pub(super) fn zlib() -> Self {
        let damaged = "the zlib data is invalid or has a wrong checksum";
        Self::new(Decompress::new(true), damaged)
    }

    fn new(state: Decompress, damaged: &'static str) -> Self {
        Self {
            state,
            piece: vec![0; PIECE_LEN],
            has_ended: false,
            damaged: DecodeError::Damaged(damaged),
        }
    }

    /// Decompresses one piece. The input is limited too, because any amount of it can decode to nothing.
    pub(super) fn advance(&mut self, input: &mut Input) -> Result<Progress<'_>, DecodeError> {
        if self.has_ended {
            return Ok(Progress::End);
        }
        let stored = input.peek(PIECE_LEN);
        let read_before = self.state.total_in();
        let written_before = self.state.total_out();
        let status = self
            .state
            .decompress(stored, &mut self.piece, FlushDecompress::None)
            .map_err(|_| self.damaged.clone())?;
        self.has_ended = status == Status::StreamEnd;
        let read = usize::try_from(self.state.total_in() - read_before).expect("at most a piece");
        let written = usize::try_from(self.state.total_out() - written_before);
        let written = written.expect("at most a piece");
        if read + written == 0 && !self.has_ended {
            return match stored {
                [] => Ok(Progress::NeedsInput),
                _ => Err(self.damaged.clone()),
            };
        }
        input.consume(read);
        Ok(Progress::Decoded {
            bytes: self.piece.split_at(written).0,
            work_len: read + written,
        })
    }
}
