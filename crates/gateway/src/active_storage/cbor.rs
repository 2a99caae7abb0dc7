//! The response to a successful reduction: one CBOR map.
//!
//! The elements are sent from the engine's buffer, and the counts are encoded piece by piece while they are
//! sent, so a large result is never copied as a whole.

use std::convert::Infallible;

use bytes::Bytes;
use cairn_engine::Reduced;
use cairn_runtime::CpuPool;
use cbor4ii::core::enc::{self, Encode, Write};
use cbor4ii::core::types::{self, Array, Map};
use http::{Response, header};

use super::with_header;
use crate::response_body::ResponseBody;

/// Number of counts that are encoded at a time, or measured without the CPU pool.
const COUNTS_PER_PIECE: usize = 16 * 1024;

/// Bits of an item's first byte that make it a byte string. Source: RFC 8949, section 3.1.
const BYTE_STRING_TYPE: u8 = 2 << 5;

/// Choice between CBOR arrays and byte strings of 64-bit numbers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub(super) has_shape_as_bytes: bool,
    pub(super) has_count_as_bytes: bool,
}

/// Part of a CBOR document.
#[derive(Default)]
struct Piece(Vec<u8>);

/// Builds the response. The result's memory stays reserved until the body has been sent or dropped.
pub(super) async fn response(
    reduced: Reduced,
    layout: Layout,
    cpu: &CpuPool,
) -> Response<ResponseBody> {
    let Reduced {
        output,
        cost,
        memory,
    } = reduced;
    let counts = output.counts;
    let as_bytes = layout.has_count_as_bytes;
    let elements = memory.attach_to(output.bytes);

    let mut start = Piece::default();
    written(Map::bounded(7, &mut start));
    start.add("bytes").byte_string_head(elements.len());
    let mut middle = Piece::default();
    middle.add("dtype").add(output.data_type.name());
    middle.shape(&output.shape, layout.has_shape_as_bytes);
    let mut end = Piece::default();
    if as_bytes {
        middle.add("count").add(&[0_u64; 0][..]);
        middle
            .add("count_as_bytes")
            .byte_string_head(size_of_val(&*counts));
    } else {
        written(Array::bounded(counts.len(), middle.add("count")));
        end.add("count_as_bytes").byte_string_head(0);
    }
    end.add("byte_order").add("little");

    let is_long = counts.len() > COUNTS_PER_PIECE;
    let measure = move || (encoded_len(&counts, as_bytes), counts);
    let (counts_len, counts) = if is_long {
        cpu.run(measure).await
    } else {
        measure()
    };
    let len = start.0.len() + elements.len() + middle.0.len() + counts_len + end.0.len();
    // The reservation covers the counts too, so the clone keeps it until they are dropped.
    let reserved = elements.clone();
    let count_pieces = (0..counts.len())
        .step_by(COUNTS_PER_PIECE)
        .map(move |first| {
            let _reserved = &reserved;
            let counts = counts.iter().skip(first).take(COUNTS_PER_PIECE);
            Bytes::from(Piece::of_counts(counts, as_bytes).0)
        });
    let pieces = [start.0.into(), elements, middle.0.into()].into_iter();
    let pieces = pieces.chain(count_pieces).chain([end.0.into()]);
    let pieces = pieces.filter(|piece| !piece.is_empty()).map(Ok);
    let body = ResponseBody::sized(futures::stream::iter(pieces), len as u64);

    let mut response = with_header(body, header::CONTENT_TYPE, "application/cbor");
    let headers = response.headers_mut();
    headers.insert("x-cairn-bytes-read", cost.read_bytes.into());
    headers.insert("x-cairn-bytes-moved", cost.moved_bytes.into());
    headers.insert("x-cairn-bytes-pushed-down", cost.pushed_down_bytes.into());
    response
}

impl Piece {
    fn of_counts<'a>(counts: impl Iterator<Item = &'a u64>, as_bytes: bool) -> Self {
        let mut piece = Self::default();
        for count in counts {
            if as_bytes {
                piece.0.extend(count.to_le_bytes());
            } else {
                piece.add(count);
            }
        }
        piece
    }

    fn add(&mut self, item: impl Encode) -> &mut Self {
        written(item.encode(self));
        self
    }

    /// Adds the head of a byte string whose content follows in other pieces. The library cannot write a head
    /// alone, but it differs from the number `len` only in its type.
    fn byte_string_head(&mut self, len: usize) {
        let start = self.0.len();
        self.add(len as u64);
        *self.0.get_mut(start).expect("a number has a first byte") |= BYTE_STRING_TYPE;
    }

    fn shape(&mut self, shape: &[u64], as_bytes: bool) {
        let (listed, packed): (&[u64], &[u64]) = if as_bytes { (&[], shape) } else { (shape, &[]) };
        let packed: Vec<u8> = packed.iter().flat_map(|len| len.to_le_bytes()).collect();
        self.add("shape").add(listed);
        self.add("shape_as_bytes").add(types::Bytes(&*packed));
    }
}

impl Write for Piece {
    type Error = Infallible;

    fn push(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

fn encoded_len(counts: &[u64], as_bytes: bool) -> usize {
    if as_bytes {
        return size_of_val(counts);
    }
    let pieces = counts.chunks(COUNTS_PER_PIECE);
    pieces
        .map(|counts| Piece::of_counts(counts.iter(), false).0.len())
        .sum()
}

fn written(result: Result<(), enc::Error<Infallible>>) {
    result.expect("writing to memory does not fail");
}
