//! Results for special values, long rows and extreme shapes.

use cairn_compute::DataType::{Float32, Float64, Int32};
use cairn_compute::Operation::{Count, Max, Min, Select, Sum};
use cairn_compute::{DataType, Missing, Number, Order, Reducer, ReductionSpec};

use super::model::{self, Value};
use super::support::{int32s, reduce, slices, spec, valid};

fn floats(values: &[f64], data_type: DataType) -> Vec<u8> {
    values
        .iter()
        .flat_map(|&value| model::encode(Value::Float(value), data_type))
        .collect()
}

#[test]
fn special_floats_give_the_results_of_numpy() {
    let nan = f64::NAN;
    let infinity = f64::INFINITY;
    let cases: [(&[f64], [f64; 3]); 8] = [
        (&[1.0, nan, -1.0], [nan, nan, nan]),
        (&[infinity, -nan, -infinity], [nan, nan, nan]),
        (&[-infinity, -infinity], [-infinity, -infinity, -infinity]),
        (&[infinity, infinity], [infinity, infinity, infinity]),
        (&[infinity, 1.0, -infinity], [-infinity, infinity, nan]),
        (&[0.0, -0.0], [-0.0, 0.0, 0.0]),
        (&[-0.0, 0.0], [-0.0, 0.0, 0.0]),
        (&[-0.0], [-0.0, -0.0, 0.0]),
    ];
    for data_type in [Float32, Float64] {
        for (values, results) in cases {
            for (operation, result) in [Min, Max, Sum].into_iter().zip(results) {
                let output = reduce(
                    ReductionSpec::new(operation, data_type),
                    &floats(values, data_type),
                );
                assert_eq!(
                    output.bytes,
                    floats(&[result], data_type),
                    "{operation:?} of {values:?}"
                );
            }
        }
    }
}

#[test]
fn every_nan_wins_and_becomes_the_canonical_one() {
    for bits in [0x7f80_0001_u32, 0x7fff_ffff, 0xff80_0001, 0xffff_ffff] {
        let array =
            [f32::INFINITY.to_bits(), bits, f32::NEG_INFINITY.to_bits()].map(u32::to_le_bytes);
        for operation in [Min, Max, Sum] {
            let output = reduce(ReductionSpec::new(operation, Float32), array.as_flattened());
            assert_eq!(
                output.bytes,
                f32::NAN.to_le_bytes(),
                "{operation:?} with {bits:x}"
            );
        }
    }
}

#[test]
fn empty_array_gives_finite_limits_and_a_count_of_zero() {
    for data_type in DataType::ALL {
        let [lowest, highest] = model::limits(data_type);
        for (operation, value) in [(Min, highest), (Max, lowest), (Sum, Value::Integer(0))] {
            let spec = ReductionSpec::new(operation, data_type);
            let output = reduce(spec.clone(), &[]);
            assert_eq!(
                (&output.bytes, &output.counts),
                (&model::encode(value, data_type), &vec![0])
            );
            assert_eq!(
                valid(spec).with_array_len(0).unwrap().result_without_data(),
                Some(output)
            );
        }
    }
    assert_eq!(reduce(ReductionSpec::new(Select, Int32), &[]).shape, [0]);
}

#[test]
fn each_element_of_a_long_row_counts_once() {
    for data_type in DataType::ALL {
        let encode = |value: i32| {
            let is_float = model::is_float(data_type);
            model::encode(
                if is_float {
                    Value::Float(value.into())
                } else {
                    Value::Integer(value.into())
                },
                data_type,
            )
        };
        let mut array: Vec<_> = (1..=4999).map(encode).collect();
        for _ in 0..5 {
            array.rotate_left(1249);
            for (operation, expected) in [(Min, 1), (Max, 4999), (Sum, 12_497_500)] {
                let output = reduce(ReductionSpec::new(operation, data_type), &array.concat());
                assert_eq!(
                    output.bytes,
                    encode(expected),
                    "{operation:?} of {data_type:?}"
                );
            }
        }
    }
}

#[test]
fn float32_is_summed_without_the_errors_of_its_type() {
    let tenths = reduce(
        ReductionSpec::new(Sum, Float32),
        &0.1_f32.to_le_bytes().repeat(1_000_000),
    );
    assert_eq!(tenths.bytes, 100_000_f32.to_le_bytes());
    let large = reduce(
        ReductionSpec::new(Sum, Float32),
        &floats(&[3e38, 3e38, -3e38], Float32),
    );
    assert_eq!(large.bytes, floats(&[3e38], Float32));
}

#[test]
fn float64_compensation_survives_a_partial_result() {
    let reduction = valid(spec(Sum, Float64, &[4]));
    let mut here = Reducer::new(&reduction);
    let mut there = Reducer::new(&reduction);
    for (offset, value) in [(0, 1e100), (8, 1.0), (16, 2.0)] {
        there.push(offset, &floats(&[value], Float64)).unwrap();
    }
    here.push(24, &floats(&[-1e100], Float64)).unwrap();
    here.merge(there.into_partial()).unwrap();
    assert_eq!(here.finish().unwrap().bytes, floats(&[3.0], Float64));
}

#[test]
fn missing_numbers_are_compared_in_the_type_and_never_match_nan() {
    let array = floats(&[1e20, -0.0, 0.0, f64::NAN, 0.1], Float32);
    let cases = [
        (Missing::Value(Number::Float(1e20)), 4),
        (Missing::Value(Number::Signed(0)), 3),
        (Missing::Values(Vec::new()), 5),
        (
            Missing::Values((0..1024).map(Number::Unsigned).collect()),
            3,
        ),
        (Missing::ValidMin(Number::Float(0.0)), 5),
        (Missing::ValidMax(Number::Float(0.1)), 4),
        (Missing::ValidRange(Number::Signed(1), Number::Signed(2)), 1),
    ];
    for (number, (missing, count)) in cases.into_iter().enumerate() {
        let spec = ReductionSpec {
            missing: Some(missing),
            ..ReductionSpec::new(Count, Float32)
        };
        assert_eq!(reduce(spec, &array).counts, [count], "case {number}");
    }
}

#[test]
fn slices_follow_python() {
    let cases: [(_, &[i32]); 9] = [
        ((1, 4, 2), &[1, 3]),
        ((-2, 100, 1), &[3, 4]),
        ((4, 0, -1), &[4, 3, 2, 1]),
        ((4, -1, -1), &[]),
        ((100, -6, -2), &[4, 2, 0]),
        ((-6, -100, -1), &[]),
        ((3, 1, 1), &[]),
        ((i64::MAX, i64::MIN, i64::MIN), &[4]),
        ((i64::MIN, i64::MAX, i64::MAX), &[0]),
    ];
    for (slice, expected) in cases {
        let spec = ReductionSpec {
            selection: Some(slices(&[slice])),
            ..spec(Select, Int32, &[5])
        };
        assert_eq!(
            reduce(spec, &int32s(0..5)).bytes,
            int32s(expected.iter().copied()),
            "{slice:?}"
        );
    }
}

#[test]
fn column_major_results_have_the_order_of_the_api() {
    let run = |operation, shape: &[u64], axes: &[u64]| {
        let missing = Some(Missing::Value(Number::Signed(1)));
        let spec = ReductionSpec {
            order: Order::F,
            axes: Some(axes.to_vec()),
            missing,
            ..spec(operation, Int32, shape)
        };
        reduce(spec, &int32s(0..8))
    };
    assert_eq!(run(Sum, &[2, 2, 2], &[2]).bytes, int32s([4, 8, 5, 10]));
    assert_eq!(run(Select, &[2, 4], &[0]).bytes, int32s(0..8));
    assert_eq!(run(Sum, &[2, 4], &[]).bytes, int32s(0..8));
    assert_eq!(run(Sum, &[2, 4], &[]).counts, [1, 0, 1, 1, 1, 1, 1, 1]);
    assert_eq!(run(Count, &[2, 4], &[]).counts, [1, 1, 1, 1, 0, 1, 1, 1]);
}

#[test]
fn sixty_four_dimensions_work() {
    let shape = [&[2][..], &[1; 62], &[3]].concat();
    let spec = ReductionSpec {
        axes: Some((0..63).collect()),
        ..spec(Sum, Int32, &shape)
    };
    assert_eq!(reduce(spec, &int32s(0..6)).bytes, int32s([3, 5, 7]));
}

#[test]
fn huge_arrays_cost_only_what_is_selected() {
    let len = u64::MAX / 4;
    let count = valid(spec(Count, Int32, &[len]))
        .result_without_data()
        .unwrap();
    assert_eq!(count.counts, [len]);
    assert_eq!(valid(spec(Select, Int32, &[len])).memory_len(), u64::MAX);

    let strided = |slice| {
        valid(ReductionSpec {
            selection: Some(slices(&[slice])),
            ..spec(Select, Int32, &[len])
        })
    };
    let every_other = strided((0, i64::MAX, 2));
    assert_eq!(every_other.needed_ranges(4).next(), Some(0..4 * len));
    assert_eq!(every_other.needed_ranges(3).nth(1), Some(8..12));

    let ends = strided((-1, i64::MIN, 1 - len.cast_signed()));
    let mut reducer = Reducer::new(&ends);
    for (range, value) in ends.needed_ranges(0).zip([1, 2]) {
        reducer.push(range.start, &int32s([value])).unwrap();
    }
    assert_eq!(reducer.finish().unwrap().bytes, int32s([2, 1]));
}
