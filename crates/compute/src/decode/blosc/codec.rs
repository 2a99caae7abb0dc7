//! Codecs of the streams in a Blosc block.

use flate2::{Decompress, FlushDecompress, Status};
use ruzstd::decoding::{BlockDecodingStrategy, Dictionary, FrameDecoder};

use super::{BAD_BLOCK, blosclz};
use crate::DecodeError;

/// Window of zstd that is accepted even for a shorter stream.
const ZSTD_SMALL_WINDOW_LEN: usize = 128 << 10;

/// Decompressor with the state that the streams of a chunk share.
pub(super) enum Codec {
    BloscLz,
    /// LZ4 and LZ4HC, which have the same format.
    Lz4 {
        dictionary: Vec<u8>,
    },
    Snappy,
    Zlib(Decompress),
    Zstd(Box<FrameDecoder>),
}

impl Codec {
    /// Creates the codec with the id of the chunk's header. An empty dictionary means none.
    pub(super) fn new(id: u8, dictionary: &[u8]) -> Result<Self, DecodeError> {
        Ok(match id {
            0 => Self::BloscLz,
            1 => Self::Lz4 {
                dictionary: dictionary.to_vec(),
            },
            2 => Self::Snappy,
            3 => Self::Zlib(Decompress::new(true)),
            4 => {
                let mut decoder = Box::new(FrameDecoder::new());
                if !dictionary.is_empty() {
                    let dictionary = Dictionary::decode_dict(dictionary).map_err(|_| BAD_BLOCK)?;
                    decoder.add_dict(dictionary).map_err(|_| BAD_BLOCK)?;
                }
                Self::Zstd(decoder)
            }
            _ => {
                return Err(DecodeError::Unsupported(
                    "blosc2 codecs other than blosclz, lz4, lz4hc, snappy, zlib and zstd",
                ));
            }
        })
    }

    /// Decompresses `stream`, and returns whether it is valid and fills `target` exactly.
    pub(super) fn decompress(&mut self, stream: &[u8], target: &mut [u8]) -> bool {
        let len = match self {
            Self::BloscLz => blosclz::decompress(stream, target),
            Self::Lz4 { dictionary } if dictionary.is_empty() => {
                lz4_flex::block::decompress_into(stream, target).ok()
            }
            Self::Lz4 { dictionary } => {
                lz4_flex::block::decompress_into_with_dict(stream, target, dictionary).ok()
            }
            Self::Snappy => snap::raw::Decoder::new().decompress(stream, target).ok(),
            Self::Zlib(state) => decompress_zlib(state, stream, target),
            Self::Zstd(decoder) => decompress_zstd(decoder, stream, target),
        };
        len == Some(target.len())
    }
}

fn decompress_zlib(state: &mut Decompress, stream: &[u8], target: &mut [u8]) -> Option<usize> {
    state.reset(true);
    match state.decompress(stream, target, FlushDecompress::Finish) {
        Ok(Status::StreamEnd) => usize::try_from(state.total_out()).ok(),
        _ => None,
    }
}

/// Decompresses one frame. Neither its declared window nor its content can take much more memory than
/// `target`.
fn decompress_zstd(
    decoder: &mut FrameDecoder,
    mut stream: &[u8],
    target: &mut [u8],
) -> Option<usize> {
    let window_len = target.len().next_power_of_two().max(ZSTD_SMALL_WINDOW_LEN);
    decoder.set_max_window_size(window_len as u64);
    decoder.reset(&mut stream).ok()?;
    let limit = BlockDecodingStrategy::UptoBytes(target.len() + 1);
    let has_ended = decoder.decode_blocks(&mut stream, limit).ok()?;
    if !has_ended || decoder.can_collect() != target.len() {
        return None;
    }
    decoder.collect_to_writer(target).ok()
}
