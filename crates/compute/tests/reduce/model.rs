//! Element-by-element model of a reduction, which shares no code with the crate.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::indexing_slicing,
    reason = "the model wraps and rounds as the types do, and only sees valid input"
)]

use std::collections::BTreeMap;

use cairn_compute::{
    ByteOrder, DataType, Missing, Number, Operation, Order, Output, ReductionSpec, Slice,
};

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(super) enum Value {
    Integer(i128),
    Float(f64),
}

pub(super) fn is_float(data_type: DataType) -> bool {
    matches!(data_type, DataType::Float32 | DataType::Float64)
}

/// Returns the lowest and the highest finite value.
pub(super) fn limits(data_type: DataType) -> [Value; 2] {
    match data_type {
        DataType::Int32 => [i32::MIN, i32::MAX].map(|limit| Value::Integer(limit.into())),
        DataType::Int64 => [i64::MIN, i64::MAX].map(|limit| Value::Integer(limit.into())),
        DataType::Uint32 => [0, u32::MAX].map(|limit| Value::Integer(limit.into())),
        DataType::Uint64 => [0, u64::MAX].map(|limit| Value::Integer(limit.into())),
        DataType::Float32 => [f32::MIN, f32::MAX].map(|limit| Value::Float(limit.into())),
        DataType::Float64 => [f64::MIN, f64::MAX].map(Value::Float),
    }
}

/// Returns the little-endian bytes of `value`, wrapped or rounded to the type.
pub(super) fn encode(value: Value, data_type: DataType) -> Vec<u8> {
    match (value, data_type) {
        (Value::Integer(value), _) => value.to_le_bytes()[..data_type.size() as usize].to_vec(),
        (Value::Float(value), DataType::Float32) => (value as f32).to_le_bytes().to_vec(),
        (Value::Float(value), _) => value.to_le_bytes().to_vec(),
    }
}

fn decode(bytes: &[u8], data_type: DataType) -> Value {
    let bits = bytes
        .iter()
        .rev()
        .fold(0, |bits, &byte| bits << 8 | u64::from(byte));
    match data_type {
        DataType::Int32 => Value::Integer((bits as u32).cast_signed().into()),
        DataType::Int64 => Value::Integer(bits.cast_signed().into()),
        DataType::Uint32 | DataType::Uint64 => Value::Integer(bits.into()),
        DataType::Float32 => Value::Float(f32::from_bits(bits as u32).into()),
        DataType::Float64 => Value::Float(f64::from_bits(bits)),
    }
}

fn is_missing(value: Value, spec: &ReductionSpec) -> bool {
    let convert = |number: &Number| match (*number, is_float(spec.data_type)) {
        (Number::Signed(number), false) => Value::Integer(number.into()),
        (Number::Unsigned(number), false) => Value::Integer(number.into()),
        (Number::Signed(number), true) => Value::Float(number as f64),
        (Number::Unsigned(number), true) => Value::Float(number as f64),
        (Number::Float(number), _) => Value::Float(number),
    };
    match &spec.missing {
        None => false,
        Some(Missing::Value(number)) => value == convert(number),
        Some(Missing::Values(numbers)) => numbers.iter().any(|number| value == convert(number)),
        Some(Missing::ValidMin(min)) => value < convert(min),
        Some(Missing::ValidMax(max)) => value > convert(max),
        Some(Missing::ValidRange(min, max)) => value < convert(min) || value > convert(max),
    }
}

fn slice_indices(slice: Slice, len: u64) -> Vec<u64> {
    let len = i128::from(len);
    let stride = i128::from(slice.stride);
    let (low, high) = if stride > 0 { (0, len) } else { (-1, len - 1) };
    let resolve =
        |bound: i64| (i128::from(bound) + if bound < 0 { len } else { 0 }).clamp(low, high);
    std::iter::successors(Some(resolve(slice.start)), |index| Some(index + stride))
        .take_while(|index| (resolve(slice.end) - index) * stride > 0)
        .filter_map(|index| index.try_into().ok())
        .collect()
}

/// Returns all indices of an array, in the given order.
fn all_indices(shape: &[u64], order: Order) -> Vec<Vec<u64>> {
    let mut all = shape.iter().fold(vec![Vec::new()], |all, &len| {
        all.iter()
            .flat_map(|prefix| (0..len).map(move |index| [prefix, &[index][..]].concat()))
            .collect()
    });
    if order == Order::F {
        all.sort_by(|first, second| first.iter().rev().cmp(second.iter().rev()));
    }
    all
}

/// Returns the distance in elements between neighbours along `axis`.
fn step(shape: &[u64], order: Order, axis: usize) -> u64 {
    match order {
        Order::C => shape[axis + 1..].iter().product(),
        Order::F => shape[..axis].iter().product(),
    }
}

/// Returns the result, and the byte offsets of the selected elements. Requires a shape.
pub(super) fn evaluate(spec: &ReductionSpec, array: &[u8]) -> (Output, Vec<u64>) {
    let shape = spec.shape.as_ref().expect("the model needs a shape");
    let indices: Vec<Vec<u64>> = match &spec.selection {
        Some(slices) => slices
            .iter()
            .zip(shape)
            .map(|(&slice, &len)| slice_indices(slice, len))
            .collect(),
        None => shape.iter().map(|&len| (0..len).collect()).collect(),
    };
    let sliced: Vec<u64> = indices.iter().map(|indices| indices.len() as u64).collect();
    let is_select = spec.operation == Operation::Select;
    let is_kept = |axis: usize| {
        is_select
            || spec
                .axes
                .as_ref()
                .is_some_and(|axes| !axes.contains(&(axis as u64)))
    };
    let kept = |all: &[u64]| -> Vec<u64> {
        (0..all.len())
            .filter(|&axis| is_kept(axis))
            .map(|axis| all[axis])
            .collect()
    };

    let mut offsets = Vec::new();
    let mut inputs: BTreeMap<Vec<u64>, Vec<Vec<u8>>> = BTreeMap::new();
    for index in all_indices(&sliced, Order::C) {
        let position: u64 = (0..shape.len())
            .map(|axis| indices[axis][index[axis] as usize] * step(shape, spec.order, axis))
            .sum();
        let offset = position * spec.data_type.size();
        let mut element = array[offset as usize..][..spec.data_type.size() as usize].to_vec();
        if spec.byte_order == ByteOrder::Big {
            element.reverse();
        }
        offsets.push(offset);
        inputs.entry(kept(&index)).or_default().push(element);
    }

    let is_count = spec.operation == Operation::Count;
    let copies = is_select || !is_count && spec.axes == Some(Vec::new());
    let data_type = if is_count {
        DataType::Int64
    } else {
        spec.data_type
    };
    let mut output = Output {
        data_type,
        shape: kept(&sliced),
        bytes: Vec::new(),
        counts: Vec::new(),
    };
    for index in all_indices(&kept(&sliced), if copies { spec.order } else { Order::C }) {
        let elements = inputs.remove(&index).unwrap_or_default();
        let values = elements
            .iter()
            .map(|element| decode(element, spec.data_type));
        let values: Vec<Value> = values.filter(|&value| !is_missing(value, spec)).collect();
        output.counts.push(values.len() as u64);
        output.bytes.extend(if copies {
            elements.concat()
        } else {
            encode(combine(spec, &values), data_type)
        });
    }
    if is_select {
        output.counts = vec![output.counts.iter().sum()];
    }
    offsets.sort_unstable();
    (output, offsets)
}

fn combine(spec: &ReductionSpec, values: &[Value]) -> Value {
    let [lowest, highest] = limits(spec.data_type);
    let pair = |first, second| match (spec.operation, first, second) {
        (Operation::Sum, Value::Integer(first), Value::Integer(second)) => {
            Value::Integer(first + second)
        }
        (Operation::Min, Value::Integer(first), Value::Integer(second)) => {
            Value::Integer(first.min(second))
        }
        (Operation::Max, Value::Integer(first), Value::Integer(second)) => {
            Value::Integer(first.max(second))
        }
        (_, Value::Float(first), Value::Float(second)) if first.is_nan() || second.is_nan() => {
            Value::Float(f64::NAN)
        }
        (Operation::Sum, Value::Float(first), Value::Float(second)) => Value::Float(first + second),
        (Operation::Min, Value::Float(first), Value::Float(second)) => {
            Value::Float(std::cmp::min_by(first, second, f64::total_cmp))
        }
        (Operation::Max, Value::Float(first), Value::Float(second)) => {
            Value::Float(std::cmp::max_by(first, second, f64::total_cmp))
        }
        other => unreachable!("{other:?}"),
    };
    let values = values.iter().copied();
    let result = match spec.operation {
        Operation::Min => values.reduce(pair).unwrap_or(highest),
        Operation::Max => values.reduce(pair).unwrap_or(lowest),
        Operation::Sum => values.fold(decode(&[], spec.data_type), pair),
        Operation::Count | Operation::Select => Value::Integer(values.len() as i128),
    };
    match result {
        Value::Float(result) if result.is_nan() => Value::Float(f64::NAN),
        other => other,
    }
}
