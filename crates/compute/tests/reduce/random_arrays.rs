//! Random reductions in random pieces, compared with the model bit for bit.
//!
//! Finite floats are small multiples of 1/4, so that their sums are exact in any order.

use std::ops::Range;

use cairn_compute::{
    ByteOrder, DataType, Missing, Number, Operation, Order, Output, Reducer, Reduction,
    ReductionSpec, Slice,
};

use super::model::{self, Value};
use super::support::{spec, valid};

/// Generator with the algorithm `SplitMix64`.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (bits ^ bits >> 31) % limit
    }

    fn index(&mut self, len: usize) -> usize {
        self.below(len as u64).try_into().expect("below a length")
    }

    fn pick<T: Copy>(&mut self, options: &[T]) -> T {
        *options
            .get(self.index(options.len()))
            .expect("below the length")
    }

    fn small(&mut self) -> i32 {
        self.pick(&[0, 1, 2, 3, 5, 8, 13, 21, 34]) * self.pick(&[1, -1])
    }

    fn slice(&mut self, len: u64) -> Slice {
        let stride = self.pick(&[1, 1, 1, 1, -1, -1, 2, -2, 3, -5, i64::MAX, i64::MIN]);
        let mut bound = |outside| match self.below(3) {
            0 => self.below(2 * len + 5).cast_signed() - len.cast_signed() - 2,
            _ => outside,
        };
        let (start, end) = if stride > 0 {
            (i64::MIN, i64::MAX)
        } else {
            (i64::MAX, i64::MIN)
        };
        Slice {
            start: bound(start),
            end: bound(end),
            stride,
        }
    }

    fn missing(&mut self, data_type: DataType) -> Missing {
        let form = self.below(6);
        let list_len = self.pick(&[0, 1, 2, 3, 8, 9, 20]);
        let mut number = |shift: i32| match (data_type, self.small() + shift) {
            (DataType::Float32 | DataType::Float64, number) => {
                Number::Float(f64::from(number) / 4.0)
            }
            (DataType::Int32 | DataType::Int64, number) => Number::Signed(number.into()),
            (_, number) => Number::Unsigned(number.unsigned_abs().into()),
        };
        match form {
            0 => Missing::Value(number(0)),
            1 => Missing::ValidMin(number(0)),
            2 => Missing::ValidMax(number(0)),
            3 => Missing::ValidRange(Number::Signed(2), number(43)),
            _ => Missing::Values((0..list_len).map(|_| number(0)).collect()),
        }
    }

    fn spec(&mut self, shape: &[u64]) -> ReductionSpec {
        let mut spec = spec(self.pick(&Operation::ALL), self.pick(&DataType::ALL), shape);
        spec.byte_order = self.pick(&[ByteOrder::Little, ByteOrder::Little, ByteOrder::Big]);
        spec.order = self.pick(&[Order::C, Order::F]);
        spec.selection =
            (self.below(2) > 0).then(|| shape.iter().map(|&len| self.slice(len)).collect());
        spec.axes = (self.below(4) > 0).then(|| {
            (0..shape.len() as u64)
                .filter(|_| self.below(2) > 0)
                .collect()
        });
        spec.missing = (self.below(2) > 0).then(|| self.missing(spec.data_type));
        spec
    }

    fn array(&mut self, spec: &ReductionSpec, count: u64) -> Vec<u8> {
        let data_type = spec.data_type;
        let specials =
            [f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0].map(Value::Float);
        let rarity = self.pick(&[5, count + 1, u64::MAX]);
        let element = |_| {
            let value = match (model::is_float(data_type), self.below(rarity) == 0) {
                (true, true) => self.pick(&specials),
                (true, false) => Value::Float(f64::from(self.small()) / 4.0),
                (false, true) => self.pick(&model::limits(data_type)),
                (false, false) => Value::Integer(self.small().into()),
            };
            let mut bytes = model::encode(value, data_type);
            if spec.byte_order == ByteOrder::Big {
                bytes.reverse();
            }
            bytes
        };
        (0..count).flat_map(element).collect()
    }

    /// Cuts `ranges` into pieces of 1 to `len_max` bytes, in random order.
    fn pieces(&mut self, ranges: &[Range<u64>], len_max: u64) -> Vec<Range<u64>> {
        let mut pieces = Vec::new();
        for range in ranges {
            let mut start = range.start;
            while start < range.end {
                let end = range.end.min(start + 1 + self.below(len_max));
                pieces.push(start..end);
                start = end;
            }
        }
        pieces.sort_by_cached_key(|_| self.below(u64::MAX));
        pieces
    }
}

fn pushed(reduction: &Reduction, array: &[u8], pieces: &[Range<u64>]) -> Reducer {
    let index = |offset: u64| usize::try_from(offset).expect("the array is in memory");
    let mut reducer = Reducer::new(reduction);
    for piece in pieces {
        let bytes = array
            .get(index(piece.start)..index(piece.end))
            .expect("pieces lie in the array");
        reducer
            .push(piece.start, bytes)
            .expect("pieces are disjoint");
    }
    reducer
}

/// Spreads the pieces over up to four reducers, if the reduction has partial results.
fn reduce_apart(reduction: &Reduction, array: &[u8], pieces: &[Range<u64>]) -> Output {
    let share_count = if reduction.partial_len(&[]).is_some() {
        4
    } else {
        1
    };
    let mut shares = pieces.chunks(pieces.len().div_ceil(share_count).max(1));
    let mut reducer = pushed(reduction, array, shares.next().unwrap_or_default());
    for share in shares {
        let partial = pushed(reduction, array, share).into_partial();
        assert!(
            Some(partial.payload_len()) <= reduction.partial_len(share),
            "{reduction:?}"
        );
        reducer.merge(partial).expect("the partial result is valid");
    }
    reducer.finish().expect("all pieces were pushed")
}

fn check(seed: u64, shape: &[u64], piece_len_max: u64) {
    let mut random = Random(seed);
    let spec = random.spec(shape);
    let array = random.array(&spec, shape.iter().product());
    let (expected, offsets) = model::evaluate(&spec, &array);
    let context = format!("seed {seed}: {spec:?}");
    let reduction = valid(spec.clone());

    let gap = random
        .pick(&[0, 5, 16, 100, u64::MAX])
        .max(if piece_len_max > 100 { 100 } else { 0 });
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for offset in offsets {
        match ranges.last_mut() {
            Some(last) if offset - last.end <= gap => last.end = offset + spec.data_type.size(),
            _ => ranges.push(offset..offset + spec.data_type.size()),
        }
    }
    assert_eq!(
        reduction.needed_ranges(gap).collect::<Vec<_>>(),
        ranges,
        "gap {gap}, {context}"
    );

    let whole = 0..array.len() as u64;
    let whole = random.pieces(&[whole], piece_len_max);
    for pieces in [&whole, &random.pieces(&ranges, piece_len_max)] {
        assert_eq!(
            reduce_apart(&reduction, &array, pieces),
            expected,
            "{context}"
        );
    }
    if let Some(output) = reduction.result_without_data() {
        assert_eq!(output, expected, "{context}");
    }
    if shape.len() == 1 && spec.selection.is_none() && spec.axes.is_none() {
        let shapeless = valid(ReductionSpec {
            shape: None,
            ..spec
        });
        assert_eq!(
            pushed(&shapeless, &array, &whole).finish(),
            Ok(expected),
            "{context}"
        );
    }
}

#[test]
fn small_arrays_in_tiny_pieces_match_the_model() {
    for seed in 0..3000 {
        let mut random = Random(!seed);
        let rank = 1 + random.below(5);
        let len_max = [60, 12, 6, 4, 3][usize::try_from(rank - 1).unwrap()];
        let shape: Vec<u64> = (0..rank).map(|_| 1 + random.below(len_max)).collect();
        check(seed, &shape, random.pick(&[3, 20, 100]));
    }
}

#[test]
fn arrays_of_several_blocks_match_the_model() {
    let shapes: [&[u64]; 6] = [
        &[9001],
        &[2, 4200],
        &[1500, 3],
        &[70, 67],
        &[9, 14, 37],
        &[2; 11],
    ];
    for (seed, shape) in (10_000..10_090).zip(shapes.into_iter().cycle()) {
        check(seed, shape, if seed % 5 == 0 { 5000 } else { 1 << 20 });
    }
}
