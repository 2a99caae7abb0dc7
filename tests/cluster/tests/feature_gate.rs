//! Activation of the newest metadata format. `make upgrade-test` covers processes of the previous release.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::connection;
use cairn_dev_tests::wait;
use serde_json::{Value, json};

use crate::fixture::{TIMEOUT, start_cluster};

/// Directories of `NODES` as release 23985c1 left them after `deploy/local/cluster up` with these arguments.
const OLD_CLUSTER: &str = "data/cluster-of-format-3.tar.xz";
const ARGUMENTS: [&str; 5] = [
    "--meta=1",
    "--storage=2",
    "--gateways=1",
    "--profile=1+1",
    "--set=meta.data_groups=1",
];
const NODES: [&str; 3] = ["meta-1", "storage-1", "storage-2"];

#[test]
fn new_cluster_has_the_newest_format_and_an_old_one_serves_nothing_until_it_has() {
    let cluster = start_cluster("feature-gate", &ARGUMENTS);
    let status = wait_for_json(&cluster, "the newest format is active", is_upgraded);
    let newest = &status["format"]["supported"];
    let processes = ["nodes", "gateways"].map(|field| status[field].as_array().unwrap());
    assert_eq!(processes.map(Vec::len), [3, 1]);
    for process in processes.into_iter().flatten() {
        assert_eq!(process["release"], status["version"], "{process}");
        assert_eq!(&process["format"], newest, "{process}");
    }
    assert!(
        cluster
            .admin_stdout(&["node", "list"])
            .contains("gateway-1")
    );
    let log = fs::read_to_string(cluster.directory().join("logs/meta-1.log")).unwrap();
    assert!(!log.contains("watches for older gateways"), "{log}");

    replace_data_with_old_cluster(&cluster);
    cluster.control("start", &["meta-1", "storage-1", "gateway-1"]);
    let status = wait_for_json(&cluster, "only storage-2 holds the format back", |status| {
        let reasons = status["format"]["waiting_for"].to_string();
        reasons.contains("storage-2") && !reasons.contains("storage-1")
    });
    assert_eq!(status["format"]["active"], 3);
    let text = String::from_utf8(cluster.admin(&["status"]).stdout).unwrap();
    let cause = "Metadata format 4 is not active yet: storage node storage-2";
    assert!(text.contains(cause), "{text}");
    assert_serves_nothing(&cluster);
    for (name, reason) in [("storage-1", "is running"), ("meta-1", "no storage node")] {
        let refused = cluster.admin(&["node", "upgrade-without", name]);
        let message = String::from_utf8_lossy(&refused.stderr);
        assert!(
            !refused.status.success() && message.contains(reason),
            "{message}"
        );
    }

    cluster.admin_stdout(&["node", "upgrade-without", "storage-2"]);
    wait_for_json(&cluster, "the cluster watches for old gateways", |status| {
        let reasons = status["format"]["waiting_for"].to_string();
        status["format"]["active"] == 3 && reasons.contains("watches for older gateways")
    });
    wait_for_json(&cluster, "the newest format is active", is_upgraded);
    let is_served = wait::until(TIMEOUT, || s3_status(&cluster) < 500);
    assert!(is_served, "the gateway still rejects all requests");
    cluster.admin_stdout(&["bucket", "list"]);
    cluster.finish(&[]);
}

fn assert_serves_nothing(cluster: &Cluster) {
    let description = cluster.description();
    let (status, reason) = description.process("gateway-1").health("/-/ready").unwrap();
    assert_eq!((status, reason.trim()), (503, "format-too-old"));
    assert_eq!(s3_status(cluster), 503);
    let refused = cluster.admin(&["bucket", "create", "early"]);
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(message.contains("metadata format is too old"), "{message}");
}

/// Returns the status of an anonymous S3 request for a bucket that does not exist.
fn s3_status(cluster: &Cluster) -> u16 {
    let description = cluster.description();
    let address = description.endpoints[0]
        .trim_start_matches("http://")
        .parse()
        .unwrap();
    connection::fetch(address, "/missing", TIMEOUT)
        .unwrap()
        .status
}

/// Waits until the output of `cairn admin status --json` fulfils a condition, and returns it.
#[track_caller]
pub(crate) fn wait_for_json(
    cluster: &Cluster,
    what: &str,
    holds: impl Fn(&Value) -> bool,
) -> Value {
    let mut last = Value::Null;
    let is_fulfilled = wait::until(TIMEOUT, || {
        let output = cluster.admin(&["status", "--json"]);
        last = serde_json::from_slice(&output.stdout).unwrap_or_default();
        !last.is_null() && holds(&last)
    });
    assert!(is_fulfilled, "not fulfilled: {what}; last state: {last:#}");
    last
}

fn is_upgraded(status: &Value) -> bool {
    let format = &status["format"];
    format["active"] == format["supported"] && format["waiting_for"] == json!([])
}

fn replace_data_with_old_cluster(cluster: &Cluster) {
    cluster.control("kill", &[NODES.as_slice(), &["gateway-1"]].concat());
    for node in NODES {
        fs::remove_dir_all(cluster.directory().join(node)).unwrap();
    }
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(OLD_CLUSTER);
    let mut tar = Command::new("tar");
    tar.arg("-xJf")
        .arg(archive)
        .current_dir(cluster.directory());
    assert!(tar.status().unwrap().success());
}
