//! Runs all conformance tests against a cluster: first with all processes, then with as many storage nodes
//! stopped as parity can replace.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::rng::Rng;

use crate::fixture::{PARITY, STANDARD_CLUSTER, start_cluster};

/// Minimum number of tests that must pass. The suite is several times larger; this limit only guards against
/// a run that executes almost nothing.
const MIN_TESTS: usize = 100;

/// Number of test threads. It exceeds the cores of a small machine, because the tests mostly wait for slow
/// clients and for server timeouts.
const TEST_THREADS: &str = "8";

#[test]
fn conformance_tests_pass_with_and_without_two_storage_nodes() {
    let tests = conformance_tests();
    let mut rng = Rng::from_environment("conformance");
    let cluster = start_cluster("conformance", &STANDARD_CLUSTER);
    run(&tests, &cluster, "gateway-1");
    let names = cluster.description().names(Role::Storage);
    let victims = rng.choose_some(&names, PARITY);
    cluster.kill(&victims);
    println!("conformance: killed {victims:?}");
    run(&tests, &cluster, "gateway-2");
    cluster.finish(&[]);
}

fn run(tests: &Path, cluster: &Cluster, gateway: &str) {
    let description = cluster.description();
    let address = description.process(gateway).address;
    let started = Instant::now();
    let output = Command::new(tests)
        .args(["--test-threads", TEST_THREADS])
        .env("CAIRN_TEST_ENDPOINT", format!("http://{address}"))
        .env("CAIRN_TEST_ACCESS_KEY", &description.access_key)
        .env("CAIRN_TEST_SECRET_KEY", &description.secret_key)
        .env("CAIRN_TEST_REGION", &description.region)
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "through {gateway}:\n{stdout}");
    let passed = stdout.lines().find_map(|line| {
        line.strip_prefix("test result: ok. ")?
            .split(' ')
            .next()?
            .parse()
            .ok()
    });
    println!(
        "conformance: {passed:?} passed through {gateway} in {:.1?}",
        started.elapsed()
    );
    assert!(passed >= Some(MIN_TESTS), "{stdout}");
}

/// Returns the executable of the conformance tests, and builds it if necessary.
fn conformance_tests() -> PathBuf {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    // Cargo sets these variables for each test. The build script of ring depends on them, so a nested cargo
    // that inherits them compiles ring and all its dependents again.
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&*name);
        }
    }
    let output = command
        .args([
            "test",
            "--release",
            "--locked",
            "--workspace",
            "--test",
            "conformance",
        ])
        .args(["--no-run", "--message-format", "json"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "cargo cannot build the conformance tests"
    );
    let stdout = String::from_utf8_lossy(&output.stdout);
    let messages = stdout
        .lines()
        .filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let mut built = messages.filter(|message| {
        message["target"]["name"] == "conformance" && message["profile"]["test"] == true
    });
    let executable = built.find_map(|message| message["executable"].as_str().map(PathBuf::from));
    executable.expect("the path of the executable")
}
