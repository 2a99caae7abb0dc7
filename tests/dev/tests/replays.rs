//! The ways in which test libraries and CI systems start an S3 container, from `tests/interop/testcontainers`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::server::binary;
use cairn_dev_tests::{skip, tool};

#[test]
fn every_replayed_caller_starts_the_server_and_uses_the_store() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../interop/testcontainers/replays.py");
    let configure = |command: &mut Command| {
        command
            .arg("-B")
            .arg(script)
            .env("CAIRN_BIN", binary().unwrap());
    };
    let output = tool::run(&tool::python(), configure, Duration::from_mins(5));
    match output.stdout.strip_prefix("skipped: ") {
        Some(reason) => skip::report(reason.trim_end()),
        None => print!("{}", output.stdout),
    }
    assert!(output.status.success(), "{}", output.stderr);
}
