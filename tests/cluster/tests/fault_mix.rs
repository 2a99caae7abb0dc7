//! The short mix of faults of `tests/faults`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::{ports, tool};

use crate::fixture::short_or_full;

const SCRIPT_TIMEOUT: Duration = Duration::from_mins(15);

#[test]
fn mixed_faults_lose_nothing_and_heal() {
    let seed = Rng::from_environment("fault mix").below(u64::from(u32::MAX));
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../faults/run");
    let configure = |command: &mut Command| {
        command.arg(script).arg("mix").arg(format!("--seed={seed}"));
        // At any scale, each kind of fault occurs at least once.
        command.arg(short_or_full("--scale=0.1", "--scale=1"));
        command.env("CAIRN_BIN", binary().unwrap());
        command.env("CLUSTER_PORTS", ports::for_clusters());
    };
    let output = tool::run(&tool::python(), configure, SCRIPT_TIMEOUT);
    print!("{}", output.stdout);
    assert!(output.status.success(), "{}", output.stderr);
}
