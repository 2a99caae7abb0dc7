//! Running the Python side of a benchmark.

use std::path::Path;
use std::process::{Command, Stdio};

use serde::de::DeserializeOwned;

use crate::Failure;

/// Creates the command for a script in `tests/bench/active_storage`.
pub(super) fn script(name: &str) -> Command {
    let python = std::env::var_os("CAIRN_TEST_PYTHON").unwrap_or_else(|| "python3".into());
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("active_storage");
    let mut command = Command::new(python);
    command.arg(directory.join(name));
    // The comparison is per core.
    command.env("OPENBLAS_NUM_THREADS", "1");
    command
}

/// Runs a script, and parses the JSON that it prints. Its errors go to the terminal.
pub(super) fn run<T: DeserializeOwned>(command: &mut Command) -> Result<T, Failure> {
    let failed = |reason: String| Failure::Preparation {
        what: "run a script (CAIRN_TEST_PYTHON needs the packages of `make setup-test`)",
        reason,
    };
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(output.status.to_string()));
    }
    serde_json::from_slice(&output.stdout).map_err(|error| failed(error.to_string()))
}
