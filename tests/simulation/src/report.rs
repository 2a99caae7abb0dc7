//! Result of one seed, which its process prints as JSON.

use std::time::Duration;

use anyhow::{Result, anyhow};
use cairn_runtime::process::ProcessUsage;
use serde::{Deserialize, Serialize};

use crate::{coverage, trace, world};

/// Real time after which a run counts as hung.
const RUN_TIMEOUT: Duration = Duration::from_mins(3);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) failure: Option<String>,
    pub(crate) trace_hash: u64,
    pub(crate) simulated: Duration,
    /// Processor time of all threads.
    pub(crate) cpu: Duration,
    pub(crate) branches: Vec<String>,
}

/// Makes any panic and any hang fail the run, also one that the product would survive.
pub(crate) fn catch_failures() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        finish(Err(anyhow!(
            "process: {}",
            panic.to_string().replace('\n', " ")
        )))
    }));
    std::thread::spawn(|| {
        // In steps, so that the time does not count for which the program is suspended.
        for _ in 0..100 {
            std::thread::sleep(RUN_TIMEOUT / 100);
        }
        finish(Err(anyhow!(
            "process: the run hangs in a loop, or a thread waits while it holds a lock"
        )))
    });
}

/// Prints the report, and ends the process without running any destructor.
pub(crate) fn finish(result: Result<()>) -> ! {
    let report = Report {
        branches: if result.is_ok() {
            coverage::reached()
        } else {
            Vec::new()
        },
        failure: result.err().map(|error| format!("{error:#}")),
        trace_hash: trace::hash(),
        simulated: world::elapsed(),
        cpu: ProcessUsage::read().cpu,
    };
    println!("{}", serde_json::json!(report));
    signal_hook::low_level::exit(0)
}
