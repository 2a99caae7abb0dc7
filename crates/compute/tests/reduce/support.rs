//! Short forms for building and running reductions.

use cairn_compute::{DataType, Operation, Output, Reducer, Reduction, ReductionSpec, Slice};

pub(super) fn spec(operation: Operation, data_type: DataType, shape: &[u64]) -> ReductionSpec {
    ReductionSpec {
        shape: Some(shape.to_vec()),
        ..ReductionSpec::new(operation, data_type)
    }
}

pub(super) fn slices(slices: &[(i64, i64, i64)]) -> Vec<Slice> {
    slices
        .iter()
        .map(|&(start, end, stride)| Slice { start, end, stride })
        .collect()
}

pub(super) fn valid(spec: ReductionSpec) -> Reduction {
    Reduction::new(spec).expect("the test's spec is valid")
}

pub(super) fn reduce(spec: ReductionSpec, bytes: &[u8]) -> Output {
    let mut reducer = Reducer::new(&valid(spec));
    reducer.push(0, bytes).expect("the bytes fit the array");
    reducer.finish().expect("the bytes are the whole array")
}

pub(super) fn int32s(values: impl IntoIterator<Item = i32>) -> Vec<u8> {
    values.into_iter().flat_map(i32::to_le_bytes).collect()
}
