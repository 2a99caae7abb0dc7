//! Header of a Blosc chunk.
//!
//! | bytes | content; numbers are little-endian |
//! |---|---|
//! | 0, 1 | versions of the chunk format and of the codec |
//! | 2 | flags; the upper three bits are the codec |
//! | 3 | element size |
//! | 4..16 | decoded length, block length and length of the chunk, 32 bits each |
//! | 16..22, 24..30 | Blosc 2 only: six filters, and a parameter for each |
//! | 30, 31 | Blosc 2 only: further flags |

use super::{BLOCK_LEN_MAX, filter};
use crate::DecodeError;

const SHORT_LEN: usize = 16;
const EXTENDED_LEN: usize = 32;

const BLOSC1_VERSION: u8 = 2;
/// Version that left the sixth filter uninitialized.
const ALPHA_VERSION: u8 = 3;
const NEWEST_VERSION: u8 = 6;

const SHUFFLE: u8 = 0x01;
const PLAIN: u8 = 0x02;
const BIT_SHUFFLE: u8 = 0x04;
const DELTA: u8 = 0x08;
const NOT_SPLIT: u8 = 0x10;
/// Both shuffles together mark the header of Blosc 2.
const EXTENDED: u8 = SHUFFLE | BIT_SHUFFLE;

/// Flags in byte 31: a dictionary, and the kind of a chunk without blocks.
const DICTIONARY: u8 = 0x01;
const SPECIAL: u8 = 0x70;
/// Flag in byte 31 that records the byte order of the writer, and has no effect on decoding.
const BIG_ENDIAN: u8 = 0x02;

const NAN_32: [u8; 4] = 0x7fc0_0000_u32.to_le_bytes();
const NAN_64: [u8; 8] = 0x7ff8_0000_0000_0000_u64.to_le_bytes();

const INVALID: DecodeError = DecodeError::Damaged("invalid blosc2 compressed data");

/// Checked header.
#[derive(Clone, Copy)]
pub(super) struct Header {
    /// Length of the header itself; at most `chunk_len`.
    pub(super) len: usize,
    pub(super) chunk_len: usize,
    pub(super) decoded_len: usize,
    pub(super) content: Content,
}

/// Meaning of the bytes after the header.
#[derive(Clone, Copy)]
pub(super) enum Content {
    /// Exactly the decoded bytes.
    Plain,
    /// One repeated value: the given one, or else the bytes after the header. Never empty.
    Run(Option<&'static [u8]>),
    Blocks(BlockFormat),
}

/// Parameters that all blocks of a chunk share.
#[derive(Clone, Copy)]
pub(super) struct BlockFormat {
    /// Decoded length of each block but the last; not 0.
    pub(super) block_len: usize,
    /// Not 0.
    pub(super) element_size: usize,
    /// Whether a full block has one stream per byte of an element.
    pub(super) is_split: bool,
    pub(super) is_blosc1: bool,
    pub(super) has_dictionary: bool,
    pub(super) codec: u8,
    /// Ids and parameters of the filters, in the order in which they were applied.
    pub(super) filters: [(u8, u8); 6],
}

impl Header {
    /// Returns the length of the header, as far as the first bytes of a chunk determine it.
    pub(super) fn len_of(chunk: &[u8]) -> usize {
        match chunk.get(2) {
            Some(flags) if flags & EXTENDED == EXTENDED => EXTENDED_LEN,
            _ => SHORT_LEN,
        }
    }

    /// Parses a header of [`Self::len_of`] bytes.
    pub(super) fn parse(header: &[u8]) -> Result<Self, DecodeError> {
        if header.get(2..10) == Some(b"b2frame\0") {
            return Err(DecodeError::Unsupported(
                "blosc2 frames (.b2frame, .b2nd), unlike single chunks,",
            ));
        }
        let mut bytes = [0; EXTENDED_LEN];
        for (place, byte) in bytes.iter_mut().zip(header) {
            *place = *byte;
        }
        let [version, _, flags, element_size, ..] = bytes;
        let [.., more_flags, chunk_flags] = bytes;
        let decoded_len = length_at(&bytes, 4)?;
        let chunk_len = length_at(&bytes, 12)?;
        let body_len = chunk_len.checked_sub(header.len()).ok_or(INVALID)?;
        if !(BLOSC1_VERSION..=NEWEST_VERSION).contains(&version) || element_size == 0 {
            return Err(INVALID);
        }
        if more_flags != 0 || chunk_flags & !(DICTIONARY | SPECIAL | BIG_ENDIAN) != 0 {
            return Err(DecodeError::Unsupported(
                "blosc2 chunks that are lazy, instrumented or have blocks of variable length",
            ));
        }
        let content = match ((chunk_flags & SPECIAL) >> 4, element_size) {
            (0, _) if flags & PLAIN != 0 && body_len != decoded_len => return Err(INVALID),
            (0, _) if flags & PLAIN != 0 || decoded_len == 0 => Content::Plain,
            (0, _) => Content::Blocks(BlockFormat::parse(&bytes, decoded_len)?),
            (1, _) => Content::Run(Some(&[0])),
            (2, 4) => Content::Run(Some(&NAN_32)),
            (2, 8) => Content::Run(Some(&NAN_64)),
            (3, _) if (1..=BLOCK_LEN_MAX).contains(&body_len) && decoded_len % body_len == 0 => {
                Content::Run(None)
            }
            (4, _) => return Err(DecodeError::Unsupported("uninitialized blosc2 chunks")),
            _ => return Err(INVALID),
        };
        Ok(Self {
            len: header.len(),
            chunk_len,
            decoded_len,
            content,
        })
    }
}

impl BlockFormat {
    fn parse(bytes: &[u8; EXTENDED_LEN], decoded_len: usize) -> Result<Self, DecodeError> {
        let [version, _, flags, element_size, .., chunk_flags] = *bytes;
        let element_size = usize::from(element_size);
        let block_len = length_at(bytes, 8)?.min(decoded_len);
        if block_len == 0 {
            return Err(INVALID);
        }
        if block_len > BLOCK_LEN_MAX {
            return Err(DecodeError::Unsupported(
                "blosc2 blocks of more than 16 MiB",
            ));
        }
        let mut filters = [(filter::NONE, 0); 6];
        if flags & EXTENDED == EXTENDED {
            let count = if version == ALPHA_VERSION { 5 } else { 6 };
            let stored = bytes.iter().skip(16).zip(bytes.iter().skip(24));
            for (filter, (id, parameter)) in filters.iter_mut().zip(stored).take(count) {
                *filter = (*id, *parameter);
            }
        } else {
            let flagged = [
                (DELTA, filter::DELTA),
                (SHUFFLE, filter::SHUFFLE),
                (BIT_SHUFFLE, filter::BIT_SHUFFLE),
            ];
            for (filter, (flag, id)) in filters.iter_mut().zip(flagged) {
                if flags & flag != 0 {
                    *filter = (id, 0);
                }
            }
        }
        // Early releases of Blosc 1 have no flag, and split exactly the blocks with many small elements.
        let is_blosc1 = version == BLOSC1_VERSION;
        let may_split = !is_blosc1 || (element_size <= 16 && block_len / element_size >= 128);
        Ok(Self {
            block_len,
            element_size,
            is_split: flags & NOT_SPLIT == 0 && may_split,
            is_blosc1,
            has_dictionary: chunk_flags & DICTIONARY != 0,
            codec: flags >> 5,
            filters,
        })
    }
}

fn length_at(bytes: &[u8], offset: usize) -> Result<usize, DecodeError> {
    let field = bytes.get(offset..).and_then(<[u8]>::first_chunk);
    usize::try_from(i32::from_le_bytes(*field.ok_or(INVALID)?)).map_err(|_| INVALID)
}
