//! Speed of sum, min and max on one core, against `NumPy` on the same data in memory.

use std::time::Instant;

use cairn_compute::{DataType, Missing, Number, Operation, Reducer, Reduction, ReductionSpec};
use cairn_dev_tests::scratch::Scratch;
use serde::Deserialize;

use super::array::{ARRAY_LEN, Array};
use super::python;
use crate::Failure;
use crate::counters::as_float;
use crate::load::{Completed, Tally};
use crate::report::Report;

const OPERATIONS: [Operation; 3] = [Operation::Sum, Operation::Min, Operation::Max];

/// The two sides take turns for this number of rounds. The best time of each counts, because other programs
/// can only add time.
const ROUNDS: usize = 3;
/// Number of reductions per round, on each side.
const REPEATS: usize = 4;

/// Bytes per call of the reducer, which never gets a large array at once in a server either.
const PIECE_LEN: usize = 1 << 20;

/// Best time of one way to write a reduction in `NumPy`.
#[derive(Debug, Deserialize)]
struct Idiom {
    operation: String,
    expression: String,
    seconds: f64,
    value: f64,
}

/// Returns a report for each operation.
pub(super) fn measure(array: &Array) -> Result<Vec<Report>, Failure> {
    let scratch = Scratch::new("bench-arithmetic");
    let mut script = python::script("arithmetic.py");
    script.arg(array.write(&scratch)?).arg(REPEATS.to_string());
    script.args(
        array
            .missing_value
            .map(|value| format!("--missing={value}")),
    );
    let mut tallies = OPERATIONS.map(|operation| (operation, Tally::new()));
    let mut idioms = Vec::new();
    for _ in 0..ROUNDS {
        idioms.extend(python::run::<Vec<Idiom>>(&mut script)?);
        for (operation, tally) in &mut tallies {
            for _ in 0..REPEATS {
                let started = Instant::now();
                let outcome = reduce(array, *operation);
                let took = started.elapsed();
                tally.record(took, outcome);
                tally.elapsed += took;
            }
        }
    }
    let reports = tallies.iter();
    reports
        .map(|(operation, tally)| compare(array, *operation, tally, &idioms))
        .collect()
}

fn reduce(array: &Array, operation: Operation) -> Result<Completed, String> {
    let mut spec = ReductionSpec::new(operation, DataType::Float32);
    spec.shape = Some(vec![ARRAY_LEN / 4]);
    spec.missing = array
        .missing_value
        .map(|value| Missing::Value(Number::Float(value.into())));
    let mut reducer = Reducer::new(&Reduction::new(spec).map_err(|error| error.to_string())?);
    for (offset, piece) in (0..).step_by(PIECE_LEN).zip(array.bytes.chunks(PIECE_LEN)) {
        reducer
            .push(offset, piece)
            .map_err(|error| error.to_string())?;
    }
    let output = reducer.finish().map_err(|error| error.to_string())?;
    array.verify(operation, &output.bytes, output.counts.iter().sum())?;
    Ok(Completed { bytes: ARRAY_LEN })
}

/// Compares Cairn's best time with that of the fastest idiom that has the right result.
fn compare(
    array: &Array,
    operation: Operation,
    tally: &Tally,
    idioms: &[Idiom],
) -> Result<Report, Failure> {
    let name = match array.missing_value {
        Some(_) => format!("{} in memory, missing", operation.name()),
        None => format!("{} in memory", operation.name()),
    };
    let fastest = idioms
        .iter()
        .filter(|idiom| {
            idiom.operation == operation.name() && array.is_close(operation, idiom.value)
        })
        .min_by(|one, other| one.seconds.total_cmp(&other.seconds))
        .ok_or_else(|| Failure::Check(format!("{name}: NumPy has no right result")))?;
    let report = Report::new(name, 1, tally);
    if tally.latency.is_empty() {
        return Ok(report);
    }
    let seconds = as_float(tally.latency.min()) / 1e6;
    let rate = |seconds: f64| as_float(ARRAY_LEN) / seconds / 1e9;
    let numpy = format!("GB/s of NumPy, {}", fastest.expression);
    Ok(report
        .with_figure("GB/s of Cairn", rate(seconds))
        .with_figure(&numpy, rate(fastest.seconds))
        .with_figure(
            "speed against NumPy (bar: at least 1)",
            fastest.seconds / seconds,
        ))
}
