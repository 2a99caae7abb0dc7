//! Partial results, and pieces that do not make up the array.

use cairn_compute::DataType::{Float32, Int32};
use cairn_compute::Operation::{Max, Min, Select, Sum};
use cairn_compute::{
    Fragment, LengthError, Missing, Number, Partial, ReduceError, Reducer, Reduction, ReductionSpec,
};

use super::support::{int32s, spec, valid};

/// Returns the sums of the rows of a 3 × 2 array, where 9 is missing.
fn row_sums() -> Reduction {
    let missing = Some(Missing::Value(Number::Signed(9)));
    valid(ReductionSpec {
        axes: Some(vec![1]),
        missing,
        ..spec(Sum, Int32, &[3, 2])
    })
}

fn fragment(offset: u64, bytes: &[u8]) -> Fragment {
    Fragment {
        offset,
        bytes: bytes.to_vec(),
    }
}

/// Returns the result of `row_sums` for bytes 7 to 20 of the array 1, 2, 3, 9, 5, 6.
fn middle() -> Partial {
    Partial {
        elements: 3,
        outputs: vec![1, 2],
        states: int32s([3, 5]),
        missing_counts: vec![1, 0],
        fragments: vec![fragment(7, &[0]), fragment(20, &[6])],
    }
}

#[test]
fn partial_results_keep_their_format() {
    let mut reducer = Reducer::new(&row_sums());
    reducer.push(7, &int32s([1, 2, 3, 9, 5, 6])[7..21]).unwrap();
    assert_eq!(reducer.into_partial(), middle());

    for (operation, data_type, element, state) in [
        (Max, Int32, (i32::MIN + 5).to_le_bytes(), int32s([5])),
        (Min, Int32, (i32::MAX - 5).to_le_bytes(), int32s([5])),
        (Max, Float32, f32::MIN.to_le_bytes(), int32s([1])),
        (
            Sum,
            Float32,
            1.5_f32.to_le_bytes(),
            1.5_f64.to_le_bytes().to_vec(),
        ),
    ] {
        let mut reducer = Reducer::new(&valid(spec(operation, data_type, &[1])));
        reducer.push(0, &element).unwrap();
        assert_eq!(
            reducer.into_partial().states,
            state,
            "{operation:?} of {data_type:?}"
        );
    }
}

#[test]
fn malformed_partial_results_are_rejected_and_change_nothing() {
    let damages: [fn(&mut Partial); 14] = [
        |partial| partial.elements = 0,
        |partial| partial.elements = u64::MAX,
        |partial| partial.outputs = vec![2, 1],
        |partial| partial.outputs = vec![1, 1],
        |partial| partial.outputs = vec![1, 3],
        |partial| partial.states.push(0),
        |partial| partial.states.clear(),
        |partial| partial.missing_counts.clear(),
        |partial| partial.missing_counts = vec![u64::MAX, 1],
        |partial| partial.fragments.push(fragment(0, &[])),
        |partial| partial.fragments.push(fragment(0, &[0; 4])),
        |partial| partial.fragments.push(fragment(3, &[0; 2])),
        |partial| partial.fragments.push(fragment(24, &[0])),
        |partial| partial.fragments.push(fragment(u64::MAX, &[0])),
    ];
    let mut reducer = Reducer::new(&row_sums());
    for damage in damages {
        let mut partial = middle();
        damage(&mut partial);
        let result = reducer.merge(partial.clone());
        assert!(
            matches!(result, Err(ReduceError::MalformedPartial(_))),
            "{partial:?}: {result:?}"
        );
    }
    reducer.merge(middle()).unwrap();
    reducer.push(0, &int32s([1, 2])[..7]).unwrap();
    reducer.push(21, &[0; 3]).unwrap();
    let output = reducer.finish().unwrap();
    assert_eq!(
        (output.bytes, output.counts),
        (int32s([3, 3, 11]), vec![2, 1, 2])
    );
}

#[test]
fn more_missing_elements_than_an_output_has_are_an_error() {
    let mut reducer = Reducer::new(&row_sums());
    reducer
        .merge(Partial {
            elements: 6,
            missing_counts: vec![3, 0],
            fragments: Vec::new(),
            ..middle()
        })
        .unwrap();
    assert!(matches!(
        reducer.finish(),
        Err(ReduceError::MalformedPartial(_))
    ));
}

#[test]
fn select_has_no_partial_results() {
    let reduction = valid(spec(Select, Int32, &[2]));
    assert_eq!(reduction.partial_len(&[]), None);
    assert!(Reducer::new(&reduction).merge(Partial::default()).is_err());
}

#[test]
fn partial_len_counts_only_the_outputs_that_the_ranges_reach() {
    let sums = |axis| {
        valid(ReductionSpec {
            axes: Some(vec![axis]),
            ..spec(Sum, Int32, &[1000, 1000])
        })
    };
    let ten_rows = [0..20_000, 40_000..60_000];
    assert_eq!(sums(1).partial_len(&ten_rows), Some(8 + 10 * 12));
    assert_eq!(sums(0).partial_len(&ten_rows), Some(8 + 1000 * 12));
}

#[test]
fn pieces_must_make_up_the_array() {
    let run = |reduction: &Reduction, pieces: &[(u64, usize)]| {
        let mut reducer = Reducer::new(reduction);
        pieces
            .iter()
            .try_for_each(|&(offset, len)| reducer.push(offset, &vec![0; len]))?;
        reducer.finish().map(drop)
    };
    let incomplete = |expected, actual| Err(ReduceError::Incomplete { expected, actual });
    let shaped = row_sums();
    assert_eq!(run(&shaped, &[(0, 23)]), incomplete(6, 5));
    assert_eq!(run(&shaped, &[(0, 24), (4, 4)]), Err(ReduceError::Overlap));
    assert_eq!(run(&shaped, &[(0, 24), (5, 1)]), Err(ReduceError::Overlap));
    assert_eq!(run(&shaped, &[(0, 2), (1, 2)]), Err(ReduceError::Overlap));
    for offset in [24, u64::MAX] {
        assert_eq!(
            run(&shaped, &[(offset, 1)]),
            Err(ReduceError::OutOfRange { offset, len: 1 })
        );
    }
    let shapeless = valid(ReductionSpec::new(Sum, Int32));
    assert_eq!(run(&shapeless, &[(0, 4), (8, 4)]), incomplete(3, 2));
    assert_eq!(
        run(&shapeless, &[(0, 5)]),
        Err(LengthError::PartialElement {
            element_size: 4,
            actual: 5
        }
        .into())
    );
}
