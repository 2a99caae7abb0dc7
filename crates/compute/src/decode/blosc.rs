//! Decompression of a Blosc chunk.
//!
//! A chunk has a header, the offsets of its blocks, an optional dictionary, and the blocks in any order. Each
//! block is filtered, and then compressed as one stream or as one stream per byte of an element.
//!
//! The container is parsed here, because its bytes are foreign and reach storage nodes. The C library is not
//! memory-safe and needs cmake. Of its ports, `blusc` 0.0.7 ignores the delta filter and so returns wrong
//! numbers, and `blosc2-pure-rs` 0.2.4 relies on unsafe code and calls itself immature.
//!
//! Source: `README_CHUNK_FORMAT.rst` of c-blosc2.

mod blosclz;
mod codec;
mod filter;
mod header;

use self::codec::Codec;
use self::filter::Pipeline;
use self::header::{BlockFormat, Content, Header};
use super::input::{Input, Progress};
use super::{DecodeError, PIECE_LEN};

/// Largest decoded length: the header has a signed 32-bit field.
pub(super) const DECODED_LEN_MAX: u64 = i32::MAX as u64;

/// Largest block, which bounds the memory and the duration of a step. Blosc itself chooses at most 4 MiB.
const BLOCK_LEN_MAX: usize = 16 << 20;

/// Largest dictionary. Blosc writes at most 32 KiB.
const DICTIONARY_LEN_MAX: usize = 128 << 10;

/// Cost of starting a codec, in bytes of work, so that a step ends in time even if its streams are tiny.
const STREAM_WORK_LEN: usize = 4 << 10;

const BAD_BLOCK: DecodeError = DecodeError::Damaged("a block of the blosc2 data is invalid");

/// Returns an upper bound of the buffers of a [`BloscDecoder`].
pub(super) fn memory_len(stored_len: u64, decoded_len: u64) -> u64 {
    // The block, its scratch copy and the reference of the delta filter; three more while the window of zstd
    // grows. 4 MiB cover the tables of the codecs.
    let block_len = decoded_len.min(BLOCK_LEN_MAX as u64).next_power_of_two();
    stored_len.saturating_add(6 * block_len + (4 << 20))
}

/// Decompressor of one chunk.
pub(super) struct BloscDecoder {
    stored_len: u64,
    /// Bytes of the chunk that have arrived, including the header.
    chunk: Vec<u8>,
    header: Option<Header>,
    blocks: Option<BlockDecoder>,
    /// Repeated value of a chunk without blocks.
    run: Vec<u8>,
    /// Number of decoded bytes that have been returned.
    offset: usize,
}

impl BloscDecoder {
    pub(super) fn new(stored_len: u64) -> Self {
        Self {
            stored_len,
            chunk: Vec::new(),
            header: None,
            blocks: None,
            run: Vec::new(),
            offset: 0,
        }
    }

    /// Collects one piece of the chunk or, once the chunk is complete, decodes one block.
    pub(super) fn advance(&mut self, input: &mut Input) -> Result<Progress<'_>, DecodeError> {
        let wanted_len = match &self.header {
            Some(header) => header.chunk_len,
            None => Header::len_of(&self.chunk),
        };
        if self.chunk.len() < wanted_len {
            let missing_len = wanted_len - self.chunk.len();
            let piece = input.take(missing_len.min(PIECE_LEN));
            self.chunk.reserve_exact(missing_len);
            self.chunk.extend_from_slice(&piece);
            return Ok(match piece.len() {
                0 => Progress::NeedsInput,
                work_len => Progress::Decoded {
                    bytes: &[],
                    work_len,
                },
            });
        }
        let Some(header) = self.header else {
            let header = Header::parse(&self.chunk)?;
            if header.chunk_len as u64 > self.stored_len {
                return Err(DecodeError::TRUNCATED);
            }
            self.header = Some(header);
            let len = header.decoded_len as u64;
            return Ok(Progress::Declared { len });
        };
        self.decode(&header)
    }

    fn decode(&mut self, header: &Header) -> Result<Progress<'_>, DecodeError> {
        let remaining_len = header.decoded_len - self.offset;
        if remaining_len == 0 {
            return Ok(Progress::End);
        }
        let body = self.chunk.split_at(header.len).1;
        let (bytes, work_len) = match header.content {
            Content::Blocks(format) => {
                let blocks = match &mut self.blocks {
                    Some(blocks) => blocks,
                    none => none.insert(BlockDecoder::new(header, format, body)?),
                };
                blocks.decode(&self.chunk, self.offset, remaining_len)?
            }
            Content::Plain => (prefix(body.split_at(self.offset).1, PIECE_LEN), 0),
            Content::Run(value) => {
                if self.run.is_empty() {
                    let value = value.unwrap_or(body);
                    self.run = value.repeat(PIECE_LEN.min(remaining_len).div_ceil(value.len()));
                }
                (prefix(&self.run, remaining_len), 0)
            }
        };
        self.offset += bytes.len();
        Ok(Progress::Decoded {
            bytes,
            work_len: work_len + bytes.len(),
        })
    }
}

/// Decoder of the blocks of a chunk, in the order of the array.
struct BlockDecoder {
    format: BlockFormat,
    /// Position of the table of block offsets in the chunk.
    table_offset: usize,
    codec: Codec,
    pipeline: Pipeline,
    block: Vec<u8>,
    /// Cost of each stream besides its bytes.
    stream_work_len: usize,
    /// Stored bytes that no block has used yet. Blocks that share their bytes could multiply the work.
    unused_len: usize,
}

impl BlockDecoder {
    fn new(header: &Header, format: BlockFormat, body: &[u8]) -> Result<Self, DecodeError> {
        let table_len = header.decoded_len.div_ceil(format.block_len).checked_mul(4);
        let mut rest = body;
        split_off(&mut rest, table_len.ok_or(BAD_BLOCK)?)?;
        let mut dictionary = &[][..];
        if format.has_dictionary {
            let len = usize::try_from(split_off_i32(&mut rest)?).ok();
            let len = len.filter(|len| *len <= DICTIONARY_LEN_MAX);
            dictionary = split_off(&mut rest, len.ok_or(BAD_BLOCK)?)?;
        }
        Ok(Self {
            format,
            table_offset: header.len,
            codec: Codec::new(format.codec, dictionary)?,
            pipeline: Pipeline::new(&format)?,
            block: Vec::new(),
            stream_work_len: STREAM_WORK_LEN + dictionary.len(),
            unused_len: rest.len(),
        })
    }

    /// Decodes the block at `offset` of the array. Returns it and its cost besides the returned bytes.
    fn decode(
        &mut self,
        chunk: &[u8],
        offset: usize,
        remaining_len: usize,
    ) -> Result<(&[u8], usize), DecodeError> {
        let len = remaining_len.min(self.format.block_len);
        let is_split = self.format.is_split && len == self.format.block_len;
        let stream_count = if is_split {
            self.format.element_size
        } else {
            1
        };
        if !len.is_multiple_of(stream_count) {
            return Err(BAD_BLOCK);
        }
        let entry = self.table_offset + offset / self.format.block_len * 4;
        let start = split_off_i32(&mut chunk.get(entry..).ok_or(BAD_BLOCK)?)?;
        let start = usize::try_from(start).map_err(|_| BAD_BLOCK)?;
        let stored = prefix(chunk.get(start..).ok_or(BAD_BLOCK)?, self.unused_len);

        let mut rest = stored;
        self.block.resize(len, 0);
        for stream in self.block.chunks_exact_mut(len / stream_count) {
            decode_stream(&mut self.codec, &mut rest, stream)?;
        }
        let used_len = stored.len() - rest.len();
        self.unused_len -= used_len;
        self.pipeline.undo(&mut self.block);
        Ok((&self.block, used_len + stream_count * self.stream_work_len))
    }
}

/// Fills `target` from the stream at the start of `stored`, and removes the stream from there.
fn decode_stream(
    codec: &mut Codec,
    stored: &mut &[u8],
    target: &mut [u8],
) -> Result<(), DecodeError> {
    let len = split_off_i32(stored)?;
    if len <= 0 {
        // A run of one byte, which is the negated length. Unless the byte is 0, a token with bit 0 follows.
        let byte = u8::try_from(len.unsigned_abs()).map_err(|_| BAD_BLOCK)?;
        if byte != 0 && !matches!(split_off(stored, 1)?, [token] if token & 1 == 1) {
            return Err(BAD_BLOCK);
        }
        target.fill(byte);
        return Ok(());
    }
    let stream = split_off(stored, len.unsigned_abs() as usize)?;
    if stream.len() == target.len() {
        target.copy_from_slice(stream);
        return Ok(());
    }
    // Only Snappy is stored when it expands its input, by at most a sixth and 32 bytes.
    let is_plausible = stream.len() <= target.len() + target.len() / 6 + 32;
    if is_plausible && codec.decompress(stream, target) {
        Ok(())
    } else {
        Err(BAD_BLOCK)
    }
}

fn prefix(bytes: &[u8], len_max: usize) -> &[u8] {
    bytes.get(..len_max).unwrap_or(bytes)
}

fn split_off<'a>(bytes: &mut &'a [u8], len: usize) -> Result<&'a [u8], DecodeError> {
    bytes.split_off(..len).ok_or(BAD_BLOCK)
}

fn split_off_i32(bytes: &mut &[u8]) -> Result<i32, DecodeError> {
    let (number, rest) = bytes.split_first_chunk().ok_or(BAD_BLOCK)?;
    *bytes = rest;
    Ok(i32::from_le_bytes(*number))
}
