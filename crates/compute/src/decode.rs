//! Reductions of compressed and filtered arrays.
//!
//! Stored bytes pass a decompressor, then the filters in reverse order, and then reach a [`Reducer`].

mod blosc;
mod encoding;
mod error;
mod inflate;
mod input;
mod shuffle;
mod unfilter;

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use self::blosc::BloscDecoder;
pub use self::encoding::{Compression, Encoding, Filter};
pub use self::error::DecodeError;
use self::inflate::Inflater;
use self::input::{Input, Progress};
use self::unfilter::Unfilter;
use crate::{Output, Reducer, Reduction};

/// Bytes that are decoded and then reduced together, few enough to stay in the L2 cache in between.
const PIECE_LEN: usize = 256 << 10;

/// Bytes read and written after which a step returns: a few milliseconds of the slowest codec.
const STEP_LEN: usize = 1 << 20;

/// Result of [`DecodingReducer::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// More work can be done without further input.
    Again,
    /// All queued bytes are used, and more are needed.
    NeedsInput,
    /// The array is reduced. Stored bytes that have not been pushed yet are not needed.
    Done,
}

/// Reduction of an encoded array, done in steps so that the caller can share its thread or give up.
///
/// gzip and zlib are decoded as they arrive, and their checksums are verified. A Blosc chunk has no checksum;
/// it is collected first and then decoded block by block. Filters need the whole decompressed array in
/// memory. Bytes after the end of the compressed data are ignored, including further gzip members.
pub struct DecodingReducer {
    input: Input,
    stage: Stage,
    array: Array,
}

impl DecodingReducer {
    /// Prepares the reduction of `stored_len` stored bytes, which may decode to at most `decoded_len_max`.
    ///
    /// Takes no memory for the array yet. The caller checks [`Reduction::memory_len`] and
    /// [`Encoding::memory_len`] first.
    ///
    /// # Errors
    ///
    /// The filters are invalid, the shape exceeds `decoded_len_max`, or the data is not compressed and
    /// `stored_len` does not fit.
    pub fn new(
        reduction: &Reduction,
        encoding: &Encoding,
        stored_len: u64,
        decoded_len_max: u64,
    ) -> Result<Self, DecodeError> {
        encoding.check()?;
        if reduction.array_len() > Some(decoded_len_max) {
            return Err(DecodeError::TooLarge {
                limit: decoded_len_max,
            });
        }
        let decoded_len = reduction.array_len().unwrap_or(decoded_len_max);
        let array = Array {
            reduction: reduction.clone(),
            reducer: Reducer::new(reduction),
            len: 0,
            len_max: decoded_len_max,
            unfilter: Unfilter::new(
                &encoding.filters,
                encoding.decoded_len_max(stored_len).min(decoded_len),
            ),
        };
        let stage = match encoding.compression {
            None => {
                array.check_len(stored_len)?;
                Stage::Copy
            }
            Some(Compression::Gzip) => Stage::Inflate(Inflater::gzip()),
            Some(Compression::Zlib) => Stage::Inflate(Inflater::zlib()),
            Some(Compression::Blosc2) => Stage::Blosc(Box::new(BloscDecoder::new(stored_len))),
        };
        Ok(Self {
            input: Input::new(stored_len),
            stage,
            array,
        })
    }

    /// Queues the next stored bytes without copying them. Bytes beyond the stored length are dropped.
    ///
    /// The queue is not part of [`Encoding::memory_len`]; pushing only after [`Step::NeedsInput`] keeps it
    /// short.
    pub fn push(&mut self, stored: Bytes) {
        if !matches!(self.stage, Stage::Unfilter | Stage::Done | Stage::Failed(_)) {
            self.input.push(stored);
        }
    }

    /// Decodes and reduces about 1 MiB, or one Blosc block of at most 16 MiB.
    ///
    /// CPU-bound: call on a CPU pool. Panics: never; the panic of a codec is returned as damaged data.
    ///
    /// # Errors
    ///
    /// The data is damaged, or decodes to a wrong length. All later calls return the same error.
    pub fn step(&mut self) -> Result<Step, DecodeError> {
        let mut work_len = 0;
        while work_len < STEP_LEN {
            match self.advance() {
                Ok(Some(len)) => work_len += len,
                Ok(None) if matches!(self.stage, Stage::Done) => return Ok(Step::Done),
                Ok(None) => return Ok(Step::NeedsInput),
                Err(error) => {
                    self.stage = Stage::Failed(error.clone());
                    return Err(error);
                }
            }
        }
        Ok(Step::Again)
    }

    /// Returns the number of bytes that have been decompressed so far.
    pub fn decoded_len(&self) -> u64 {
        self.array.len
    }

    /// Returns the result, after doing the remaining steps if [`Step::Done`] has not been returned yet.
    ///
    /// # Errors
    ///
    /// Those of [`Self::step`], or stored bytes are still missing.
    pub fn finish(mut self) -> Result<Output, DecodeError> {
        loop {
            match self.step()? {
                Step::Again => {}
                Step::NeedsInput => return Err(DecodeError::TRUNCATED),
                Step::Done => return Ok(self.array.reducer.finish()?),
            }
        }
    }

    /// Processes one piece and returns its cost in bytes, or `None` if nothing can be done.
    fn advance(&mut self) -> Result<Option<usize>, DecodeError> {
        let input = &mut self.input;
        let copied;
        let progress = match &mut self.stage {
            Stage::Copy => {
                copied = input.take(PIECE_LEN);
                match copied.len() {
                    0 if input.is_complete() => Progress::End,
                    0 => Progress::NeedsInput,
                    work_len => Progress::Decoded {
                        bytes: &copied,
                        work_len,
                    },
                }
            }
            Stage::Inflate(inflater) => without_panic(|| inflater.advance(input))?,
            Stage::Blosc(decoder) => without_panic(|| decoder.advance(input))?,
            Stage::Unfilter => {
                if !self.array.unfilter_piece()? {
                    self.stage = Stage::Done;
                }
                return Ok(Some(PIECE_LEN));
            }
            Stage::Done => return Ok(None),
            Stage::Failed(error) => return Err(error.clone()),
        };
        match progress {
            Progress::Declared { len } => self.array.check_len(len)?,
            Progress::Decoded { bytes, work_len } => {
                self.array.append(bytes)?;
                return Ok(Some(work_len));
            }
            Progress::NeedsInput if self.input.is_complete() => return Err(DecodeError::TRUNCATED),
            Progress::NeedsInput => return Ok(None),
            Progress::End => {
                self.array.check_len(self.array.len)?;
                self.input = Input::new(0);
                self.stage = match self.array.unfilter {
                    Some(_) => Stage::Unfilter,
                    None => Stage::Done,
                };
            }
        }
        Ok(Some(0))
    }
}

impl fmt::Debug for DecodingReducer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("DecodingReducer")
            .field("decoded_len", &self.array.len)
            .finish_non_exhaustive()
    }
}

/// Current work of a [`DecodingReducer`]. Leaving a stage frees its buffers.
enum Stage {
    Copy,
    Inflate(Inflater),
    Blosc(Box<BloscDecoder>),
    Unfilter,
    Done,
    Failed(DecodeError),
}

/// Receiver of the decompressed bytes, which enforces their length.
struct Array {
    reduction: Reduction,
    reducer: Reducer,
    /// Number of bytes received.
    len: u64,
    len_max: u64,
    /// `None` if there are no filters, so that the bytes go straight to the reducer.
    unfilter: Option<Unfilter>,
}

impl Array {
    fn append(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        if bytes.is_empty() {
            return Ok(());
        }
        let end = self.len.saturating_add(bytes.len() as u64);
        self.check_limits(end)?;
        match &mut self.unfilter {
            Some(unfilter) => unfilter.append(bytes)?,
            None => self.reducer.push(self.len, bytes)?,
        }
        self.len = end;
        Ok(())
    }

    /// Undoes the filters for one piece. Returns false once all bytes have reached the reducer.
    fn unfilter_piece(&mut self) -> Result<bool, DecodeError> {
        match &mut self.unfilter {
            Some(unfilter) => unfilter.advance(&mut self.reducer),
            None => Ok(false),
        }
    }

    /// Checks the length of the beginning of the array.
    fn check_limits(&self, len: u64) -> Result<(), DecodeError> {
        match self.reduction.array_len() {
            Some(expected) if len > expected => Err(DecodeError::LongerThanShape { expected }),
            _ if len > self.len_max => Err(DecodeError::TooLarge {
                limit: self.len_max,
            }),
            _ => Ok(()),
        }
    }

    /// Checks the length of the whole array.
    fn check_len(&self, len: u64) -> Result<(), DecodeError> {
        self.reduction.with_array_len(len)?;
        self.check_limits(len)?;
        let unfilter = self.unfilter.as_ref();
        unfilter.map_or(Ok(()), |unfilter| unfilter.check_len(len))
    }
}

/// Runs a decompressor on foreign bytes. After a panic, [`Stage::Failed`] replaces the decompressor, so its
/// broken state is never used.
fn without_panic<T>(decode: impl FnOnce() -> Result<T, DecodeError>) -> Result<T, DecodeError> {
    catch_unwind(AssertUnwindSafe(decode))
        .unwrap_or(Err(DecodeError::Damaged("the decompressor failed")))
}

#[cfg(test)]
mod tests {
    use super::{DecodeError, without_panic};

    #[test]
    fn panic_of_a_decompressor_is_damaged_data() {
        let outcome = without_panic::<()>(|| panic!("on purpose"));
        assert!(matches!(outcome, Err(DecodeError::Damaged(_))));
    }
}
