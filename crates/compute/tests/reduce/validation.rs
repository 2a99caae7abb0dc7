//! Rejection of invalid descriptions and lengths.

use cairn_compute::DataType::{Float32, Float64, Int32, Int64, Uint32, Uint64};
use cairn_compute::Number::{Float, Signed, Unsigned};
use cairn_compute::Operation::Sum;
use cairn_compute::{LengthError, Missing, Reduction, ReductionSpec, SpecProblem};

use super::support::{slices, spec, valid};

fn problems(spec: ReductionSpec) -> Vec<SpecProblem> {
    Reduction::new(spec)
        .err()
        .map_or_else(Vec::new, |invalid| invalid.problems)
}

#[test]
fn invalid_shapes_selections_and_axes_are_named() {
    let shaped = |shape: &[u64]| spec(Sum, Int32, shape);
    let selected = |selection: &[_]| ReductionSpec {
        selection: Some(slices(selection)),
        ..shaped(&[2, 2])
    };
    let reduced = |axes: &[u64]| ReductionSpec {
        axes: Some(axes.to_vec()),
        ..shaped(&[2, 2])
    };
    for (spec, problem) in [
        (shaped(&[]), SpecProblem::DimensionCount(0)),
        (shaped(&[1; 65]), SpecProblem::DimensionCount(65)),
        (shaped(&[u64::MAX, 0]), SpecProblem::EmptyDimension),
        (shaped(&[1 << 31, 1 << 31]), SpecProblem::ArrayTooLarge),
        (
            selected(&[]),
            SpecProblem::SliceCount {
                slices: 0,
                dimensions: 2,
            },
        ),
        (
            selected(&[(0, 1, 1), (0, 1, 0)]),
            SpecProblem::ZeroStride(1),
        ),
        (reduced(&[0, 2]), SpecProblem::UnknownAxis(2)),
        (reduced(&[1, 0]), SpecProblem::UnorderedAxes),
        (reduced(&[1, 1]), SpecProblem::UnorderedAxes),
    ] {
        assert_eq!(problems(spec), [problem]);
    }
}

#[test]
fn all_problems_are_reported_with_their_fields() {
    let spec = ReductionSpec {
        selection: Some(slices(&[(0, 1, 0)])),
        axes: Some(Vec::new()),
        missing: Some(Missing::ValidMin(Float(1.0))),
        ..ReductionSpec::new(Sum, Int32)
    };
    assert_eq!(
        Reduction::new(spec).unwrap_err().to_string(),
        "selection: requires a shape\n\
         selection[0]: the stride must not be 0\n\
         axis: requires a shape\n\
         missing: 1.0 is not a value of dtype int32"
    );
}

#[test]
fn missing_numbers_must_fit_the_type() {
    let check = |data_type, missing| {
        problems(ReductionSpec {
            missing: Some(missing),
            ..ReductionSpec::new(Sum, data_type)
        })
    };
    for (data_type, fits, exceeds) in [
        (Int32, Signed(-(1 << 31)), Unsigned(1 << 31)),
        (Int64, Signed(i64::MAX), Unsigned(1 << 63)),
        (Uint32, Unsigned(u32::MAX.into()), Signed(-1)),
        (Uint64, Unsigned(u64::MAX), Float(1.0)),
        (Float32, Float(3.402_823_5e38), Float(3.5e38)),
        (Float64, Unsigned(u64::MAX), Float(f64::INFINITY)),
    ] {
        assert_eq!(check(data_type, Missing::Value(fits)), []);
        let expected = [SpecProblem::IncompatibleNumber(exceeds, data_type)];
        assert_eq!(
            check(data_type, Missing::Values(vec![fits, exceeds])),
            expected
        );
        assert_eq!(
            check(data_type, Missing::ValidRange(fits, exceeds)),
            expected
        );
    }
    for (min, max) in [(2.0, 1.0), (-0.0, 0.0), (1.0, 1.0 + 1e-12)] {
        assert_eq!(
            check(Float32, Missing::ValidRange(Float(min), Float(max))),
            [SpecProblem::EmptyValidRange]
        );
    }
}

#[test]
fn length_must_match_the_shape_or_sets_one() {
    let shaped = valid(spec(Sum, Int32, &[2, 3]));
    assert_eq!(
        shaped.with_array_len(20).unwrap_err(),
        LengthError::Shape {
            expected: 24,
            actual: 20
        }
    );
    let shapeless = valid(ReductionSpec::new(Sum, Int64));
    assert_eq!(
        shapeless.with_array_len(24).unwrap().spec().shape,
        Some(vec![3])
    );
    assert_eq!(
        shapeless.with_array_len(20).unwrap_err(),
        LengthError::PartialElement {
            element_size: 8,
            actual: 20
        }
    );
}
