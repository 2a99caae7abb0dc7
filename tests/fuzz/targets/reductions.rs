//! Decoders and reductions: the result must not depend on the pieces in which the bytes arrive. The input is
//! `HEAD_LEN` bytes that describe the request, and a [`SplitInput`] with the stored array. Zeros describe the
//! `count` of a plain array without a shape.

#![no_main]

use bytes::Bytes;
use cairn_compute::{
    ByteOrder, Compression, DataType, DecodeError, DecodingReducer, Encoding, Filter, Missing,
    Number, Operation, Order, Output, Reducer, Reduction, ReductionSpec, Slice, Step,
};
use cairn_fuzz::SplitInput;
use libfuzzer_sys::fuzz_target;

const HEAD_LEN: usize = 20;
const DECODED_LEN_MAX: u64 = 1 << 20;

fuzz_target!(|input: &[u8]| {
    let Some((head, rest)) = input.split_first_chunk::<HEAD_LEN>() else {
        return;
    };
    let [compression, shuffle, head @ ..] = *head;
    let (Ok(reduction), Some(stored)) = (Reduction::new(spec(head)), SplitInput::parse(rest))
    else {
        return;
    };
    let encoding = encoding(compression, shuffle);
    let pieces: Vec<Bytes> = stored.pieces().collect();
    let whole = decode(&reduction, &encoding, &[stored.bytes]).ok();
    let piecewise = decode(&reduction, &encoding, &pieces).ok();
    assert_eq!(whole.is_some(), piecewise.is_some());
    let (Some(whole), Some(piecewise)) = (whole, piecewise) else {
        return;
    };
    assert_same(&reduction, &whole, &piecewise);
    if encoding.is_plain()
        && let Some(merged) = merge(&reduction, &pieces)
    {
        assert_same(&reduction, &whole, &merged);
    }
});

fn spec(head: [u8; HEAD_LEN - 2]) -> ReductionSpec {
    let [
        operation,
        data_type,
        flags,
        axes,
        missing,
        number,
        rest @ ..,
    ] = head;
    let has = |bit: u8| flags & (1 << bit) != 0;
    let signed = |byte: u8| i64::from(byte.cast_signed());
    let rank = flags >> 6;
    let dimensions = || rest.as_chunks::<4>().0.iter().take(rank.into());
    let slice = |&[_, start, end, stride]: &[u8; 4]| Slice {
        start: signed(start),
        end: signed(end),
        stride: signed(stride),
    };
    let number = Number::Signed(signed(number));
    let zero = Number::Signed(0);
    let is_reduced = |axis: &u64| axes & (1 << axis) != 0;
    ReductionSpec {
        operation: Operation::ALL[usize::from(operation) % Operation::ALL.len()],
        data_type: DataType::ALL[usize::from(data_type) % DataType::ALL.len()],
        byte_order: [ByteOrder::Little, ByteOrder::Big][usize::from(has(0))],
        order: [Order::C, Order::F][usize::from(has(1))],
        shape: (rank > 0).then(|| dimensions().map(|[len, ..]| u64::from(len % 32)).collect()),
        selection: has(2).then(|| dimensions().map(slice).collect()),
        axes: has(3).then(|| (0..rank.into()).filter(is_reduced).collect()),
        missing: match missing % 6 {
            0 => None,
            1 => Some(Missing::Value(number)),
            2 => Some(Missing::Values(vec![number, zero])),
            3 => Some(Missing::ValidMin(number)),
            4 => Some(Missing::ValidMax(number)),
            _ => Some(Missing::ValidRange(zero, number)),
        },
    }
}

fn encoding(compression: u8, shuffle: u8) -> Encoding {
    let element_sizes = [shuffle % 16, shuffle / 16].map(u64::from);
    Encoding {
        compression: match compression % 4 {
            0 => None,
            1 => Some(Compression::Gzip),
            2 => Some(Compression::Zlib),
            _ => Some(Compression::Blosc2),
        },
        filters: (element_sizes.into_iter().filter(|size| *size > 0))
            .map(|element_size| Filter::Shuffle { element_size })
            .collect(),
    }
}

fn decode(
    reduction: &Reduction,
    encoding: &Encoding,
    pieces: &[Bytes],
) -> Result<Output, DecodeError> {
    let stored_len = pieces.iter().map(|piece| piece.len() as u64).sum();
    let mut reducer = DecodingReducer::new(reduction, encoding, stored_len, DECODED_LEN_MAX)?;
    for piece in pieces {
        reducer.push(piece.clone());
        while reducer.step()? == Step::Again {}
    }
    reducer.finish()
}

/// Reduces the pieces of a valid plain array on three nodes in turn. Returns `None` if the reduction has no
/// partial results.
fn merge(reduction: &Reduction, pieces: &[Bytes]) -> Option<Output> {
    let len = pieces.iter().map(|piece| piece.len() as u64).sum();
    let reduction = reduction.with_array_len(len).unwrap();
    reduction.partial_len(std::slice::from_ref(&(0..len)))?;
    let mut nodes = [(); 3].map(|()| Reducer::new(&reduction));
    let mut offset = 0;
    for (number, piece) in pieces.iter().enumerate() {
        nodes[number % 3].push(offset, piece).unwrap();
        offset += piece.len() as u64;
    }
    let mut gateway = Reducer::new(&reduction);
    for node in nodes {
        gateway.merge(node.into_partial()).unwrap();
    }
    Some(gateway.finish().unwrap())
}

/// Compares everything but the values of float sums, whose last bits depend on the pieces.
fn assert_same(reduction: &Reduction, left: &Output, right: &Output) {
    let is_float = matches!(left.data_type, DataType::Float32 | DataType::Float64);
    if is_float && reduction.spec().operation == Operation::Sum {
        assert_eq!((&left.shape, &left.counts), (&right.shape, &right.counts));
    } else {
        assert_eq!(left, right);
    }
}
