//! The part of the simulation that CI runs.

use std::process::Command;

/// Runs `cairn-sim` on one core, and asserts that this number of seeds has passed.
fn assert_passes(count: u32, arguments: &str) {
    // The shell of `.ci/rustc-wrapper` drops Cargo's variable with this path, because its name has a hyphen.
    let own_path = std::env::current_exe().expect("the test has a path");
    // The test is in `build/PACKAGE/HASH/out`, and the program is beside `build`.
    let output = Command::new(own_path.with_file_name("../../../../cairn-sim"))
        .args(["--jobs", "1", "--log", "off", "--seeds", &count.to_string()])
        .args(arguments.split(' '))
        .output()
        .expect("the program starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(
        text.contains(&format!("\n{count} passed, 0 failed")),
        "{text}"
    );
    assert!(output.status.success(), "{text}");
}

#[test]
fn fixed_seeds_keep_every_promise() {
    assert_passes(3, "--seed 1");
}

#[test]
fn further_seeds_keep_every_promise() {
    assert_passes(3, "--seed 4");
}

#[test]
fn seeds_that_once_failed_pass() {
    for seed in [352, 416, 584, 663, 1379, 1409, 1708, 1752, 6280] {
        assert_passes(1, &format!("--seed {seed}"));
    }
}

#[test]
fn same_seed_gives_the_same_trace() {
    assert_passes(1, "--seed 11 --twice");
}

#[test]
fn same_seed_gives_the_same_trace_with_crowded_metadata_disks() {
    assert_passes(1, "--seed 5 --twice");
}

#[test]
fn simulated_parts_behave_like_the_real_ones() {
    assert_passes(1, "--seed 1 --contracts");
}

#[test]
fn planted_faults_still_fit_the_code() {
    let status = Command::new("git")
        .args(["apply", "--check", "tests/simulation/planted.patch"])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
        .status();
    assert!(status.unwrap().success(), "update planted.patch");
}
