//! Cluster settings and helpers that most tests share.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::client::S3Client;
use tokio::runtime::Runtime;

pub(crate) const KIB: u64 = 1024;
pub(crate) const MIB: u64 = 1024 * KIB;
/// Number of object bytes that take 1 MiB when they are encrypted: 16 packages add 32 bytes each.
pub(crate) const STORED_MIB: u64 = MIB - 16 * 32;

/// Number of storage nodes that may be unavailable with the profile of [`STANDARD_CLUSTER`].
pub(crate) const PARITY: usize = 2;

/// Arguments for the standard cluster. It still works without two storage nodes, one metadata node and one
/// gateway.
pub(crate) const STANDARD_CLUSTER: [&str; 8] = [
    "--meta",
    "3",
    "--storage",
    "6",
    "--gateways",
    "2",
    "--profile",
    "4+2",
];

/// Settings that shorten the server's long timers. With them, deleted data leaves the disks within a second, so
/// tests do not wait for it, and overwritten objects do not fill the disk of a small machine.
const SHORT_TIMERS: [&str; 2] = [
    "--set=storage.read_grace_ms=500",
    "--set=workers.reclaim_interval_ms=500",
];

/// Timeout for anything that the cluster must do without intervention.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// Returns `short`, or `full` if `CAIRN_TEST_FULL` is set, as in the long suites. Both runs make the same checks,
/// with different amounts of repeated work.
pub(crate) fn short_or_full<Amount>(short: Amount, full: Amount) -> Amount {
    if std::env::var_os("CAIRN_TEST_FULL").is_some() {
        full
    } else {
        short
    }
}

/// Starts a cluster with [`SHORT_TIMERS`]. A setting in `arguments` takes precedence.
pub(crate) fn start_cluster(label: &str, arguments: &[&str]) -> Cluster {
    start_cluster_with_environment(label, arguments, |_| Vec::new())
}

/// Like [`start_cluster`], with the variables that `environment` returns for the cluster's scratch directory.
pub(crate) fn start_cluster_with_environment(
    label: &str,
    arguments: &[&str],
    environment: impl FnOnce(&Path) -> Vec<(String, String)>,
) -> Cluster {
    let arguments = [&SHORT_TIMERS[..], arguments].concat();
    Cluster::start_with_environment(label, &arguments, environment)
}

/// Creates a runtime for the clients of a test. It has only two threads, because the cluster needs the CPU
/// more.
pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
}

/// Creates the buckets `label-0`, `label-1` and so on, and returns their names. Consecutive buckets are in
/// different groups.
pub(crate) fn create_buckets(
    runtime: &Runtime,
    cluster: &Cluster,
    label: &str,
    count: usize,
) -> Vec<String> {
    let client = first_client(cluster);
    let names: Vec<String> = (0..count)
        .map(|number| format!("{label}-{number}"))
        .collect();
    for name in &names {
        let created = runtime.block_on(client.create_bucket(name)).unwrap();
        assert_eq!(created.status, 200, "{}", created.text());
    }
    names
}

/// Creates a client for the first gateway.
pub(crate) fn first_client(cluster: &Cluster) -> S3Client {
    cluster.clients().swap_remove(0)
}

/// Compiles a C file of the tests into a library for `LD_PRELOAD`, and returns its path in `directory`.
pub(crate) fn compile_library(source: &str, directory: &Path) -> PathBuf {
    let library = directory.join("preloaded.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests")
        .join(source);
    let mut compiler = Command::new("cc");
    compiler
        .args(["-std=gnu23", "-shared", "-fPIC", "-o"])
        .args([&library, &source]);
    assert!(compiler.status().unwrap().success());
    library
}
