//! Time of a sum over a client link of 1 Gbit/s, against a download and a sum in `NumPy`.

use std::time::Duration;

use cairn_compute::Operation;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::binary;
use serde::Deserialize;

use super::array::{ARRAY_LEN, Array};
use super::python;
use crate::Failure;
use crate::counters::as_float;
use crate::load::{Completed, Tally};
use crate::report::Report;
use crate::target::TargetError;

/// Measurements of one download and one sum by the server.
#[derive(Debug, Deserialize)]
struct Round {
    get_seconds: f64,
    numpy_seconds: f64,
    numpy_sum: f64,
    sum_seconds: f64,
    sum_bytes: Vec<u8>,
    sum_count: u64,
}

/// Returns a report for each way, and compares their medians. Without root, the only report is a failure.
pub(super) fn measure(array: &Array) -> Result<Vec<Report>, Failure> {
    let mut downloads = Tally::new();
    let mut sums = Tally::new();
    let sum_name = "1 Gbit/s, sum";
    if !rustix::process::geteuid().is_root() {
        let reason = "not measured: network namespaces need root";
        sums.record(Duration::ZERO, Err(reason.to_owned()));
        return Ok(vec![Report::new(sum_name, 1, &sums)]);
    }
    let scratch = Scratch::new("bench-link");
    let mut script = python::script("link.py");
    script
        .arg(array.write(&scratch)?)
        .arg(scratch.path().join("cluster"));
    script.env("CAIRN_BIN", binary().map_err(TargetError::from)?);
    let rounds: Vec<Round> = python::run(&mut script)?;

    for round in &rounds {
        let is_right = array.is_close(Operation::Sum, round.numpy_sum);
        let downloaded = is_right
            .then_some(())
            .ok_or("wrong sum of the download".to_owned());
        record(
            &mut downloads,
            round.get_seconds + round.numpy_seconds,
            downloaded,
        );
        let summed = array.verify(Operation::Sum, &round.sum_bytes, round.sum_count);
        record(&mut sums, round.sum_seconds, summed);
    }
    let get_seconds: f64 = rounds.iter().map(|round| round.get_seconds).sum();
    let megabits = as_float(ARRAY_LEN * 8 * rounds.len() as u64) / 1e6;
    let download = Report::new("1 Gbit/s, GET + NumPy", 1, &downloads)
        .with_figure("Mbit/s of the GET alone, payload", megabits / get_seconds);
    let sum = Report::new(sum_name, 1, &sums);
    if sum.failed() + download.failed() > 0 {
        return Ok(vec![download, sum]);
    }
    let ratio = sum.latency_ms.p50 / download.latency_ms.p50;
    let sum = sum.with_figure("time against GET + NumPy (bar: at most 0.2)", ratio);
    Ok(vec![download, sum])
}

fn record(tally: &mut Tally, seconds: f64, outcome: Result<(), String>) {
    let took = Duration::from_secs_f64(seconds);
    tally.record(took, outcome.map(|()| Completed { bytes: ARRAY_LEN }));
    tally.elapsed += took;
}
