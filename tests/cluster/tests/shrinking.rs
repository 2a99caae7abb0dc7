//! Disks and storage nodes are drained, removed and brought back, and data follows weights.

use std::process::Output;
use std::thread;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::fixture::{MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};
use crate::traffic::{DEFAULT_MIX, Traffic};

const WAIT: [&str; 2] = ["--wait", "--timeout=2m"];

#[test]
fn node_is_drained_and_removed_under_writes_and_takes_no_data_until_it_is_brought_back() {
    let mut rng = Rng::from_environment("shrinking");
    let runtime = runtime();
    let cluster = start("shrinking", "4", "2+1");
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 2, DEFAULT_MIX);
    traffic.wait_for_operations(30);
    assert_refused(
        &cluster.admin(&["node", "remove", "storage-1"]),
        "add --wait",
    );
    let plan = json(&cluster, &["node", "drain", "storage-1", "--dry-run"]);
    assert_ne!(plan["moves"], Value::Array(Vec::new()));
    assert_eq!(disk_of(&cluster, "storage-1")["state"], "in");

    // Three nodes must remain, so only one of two drains may begin.
    cluster.admin_stdout(&["repair", "pause"]);
    let nodes = ["storage-1", "storage-2"];
    let outputs = thread::scope(|scope| {
        let cluster = &cluster;
        let drains = nodes.map(|node| scope.spawn(move || cluster.admin(&["node", "drain", node])));
        drains.map(|drain| drain.join().unwrap())
    });
    let winner = usize::from(outputs[1].status.success());
    assert!(outputs[winner].status.success(), "{outputs:?}");
    assert_refused(&outputs[1 - winner], "needs 3 usable disks");
    let node = nodes[winner];
    let paused = cluster.admin(&["node", "remove", node, "--wait", "--timeout=1s"]);
    assert_eq!(paused.status.code(), Some(2), "{paused:?}");

    cluster.admin_stdout(&["repair", "resume"]);
    run_to_end(&cluster, &["node", "remove", node]);
    cluster.control("stop", &[node]);
    traffic.wait_for_operations(20);
    cluster.control("start", &[node]);
    traffic.wait_for_operations(20);
    assert_eq!(disk_of(&cluster, node)["state"], "draining");
    assert_eq!(
        json(&cluster, &["node", "drain", node, "--dry-run"])["placement_groups"],
        0
    );

    let failures = traffic.failures();
    traffic.stop(&runtime).check(&runtime, &cluster);
    assert!(failures.is_empty(), "{failures:?}");
    run_to_end(&cluster, &["repair"]);
    cluster.admin_stdout(&["node", "drain", "--cancel", node]);
    assert_eq!(disk_of(&cluster, node)["state"], "in");
    cluster.finish(&[]);
}

#[test]
fn disk_of_a_dead_node_is_removed_without_the_grace() {
    let cluster = start("dead-drain", "3", "1+1");
    write_objects(&cluster, 12, 50_000);
    let id = disk_of(&cluster, "storage-3")["disk"]
        .as_str()
        .unwrap()
        .to_owned();
    let path = format!(
        "storage-3:{}",
        cluster.description().process("storage-3").data[0].display()
    );
    assert_eq!(
        json(&cluster, &["disk", "drain", &path, "--dry-run"])["disks"][0],
        id
    );
    cluster.control("kill", &["storage-3"]);
    assert_refused(
        &cluster.admin(&["node", "drain", "storage-2"]),
        "storage-3 (",
    );
    assert_refused(
        &cluster.admin(&["node", "drain", "meta-1"]),
        "is a metadata node",
    );

    run_to_end(&cluster, &["disk", "remove", &id[..8]]);
    cluster.admin_stdout(&["disk", "remove", &id]);
    cluster.run(&["remove", "storage-3"]);

    assert_eq!(json(&cluster, &["census"])["under_replicated_versions"], 0);
    cluster.wait_for_status("it is healthy", |status| {
        status.problems.is_empty() && status.disks.len() == 2
    });
    cluster.finish(&[]);
}

#[test]
#[ignore = "needs a minute: make endurance"]
fn data_leaves_a_disk_with_a_low_weight_unless_rebalancing_is_paused() {
    let cluster = start("weights", "2", "1+0");
    cluster.admin_stdout(&["rebalance", "pause"]);
    write_objects(&cluster, 40, 4 * MIB);
    // The sizes of placement groups come from the periodic census.
    let has_moves = || {
        json(&cluster, &["disk", "weight", "storage-1", "1", "--dry-run"])["moves"][0].is_object()
    };
    assert!(wait::until(TIMEOUT, has_moves), "no move is planned");
    assert_eq!(disk_of(&cluster, "storage-1")["weight_percent"], 100);

    cluster.admin_stdout(&["disk", "weight", "storage-1", "1%"]);
    let paused = cluster.admin(&["rebalance", "--wait", "--timeout=1s"]);
    assert_eq!(paused.status.code(), Some(2), "{paused:?}");
    assert_eq!(json(&cluster, &["rebalance"])["open_moves"], 0);
    run_to_end(&cluster, &["rebalance", "resume"]);

    let stored = disk_of(&cluster, "storage-2")["live_bytes"]
        .as_u64()
        .unwrap();
    assert!(stored > 120 * MIB, "{stored}");
    assert_eq!(json(&cluster, &["census"])["under_replicated_versions"], 0);
    cluster.finish(&[]);
}

/// Starts a cluster, and waits until all its disks are in placement groups.
fn start(label: &str, nodes: &str, profile: &str) -> Cluster {
    let size = [
        "--meta=1",
        "--gateways=1",
        "--storage",
        nodes,
        "--profile",
        profile,
    ];
    let cluster = start_cluster(label, &size);
    for number in 1..=nodes.parse::<u8>().unwrap() {
        let node = format!("storage-{number}");
        let is_used = || {
            let output = cluster.admin(&["node", "drain", &node, "--dry-run", "--json"]);
            let plan = serde_json::from_slice::<Value>(&output.stdout);
            plan.is_ok_and(|plan| plan["placement_groups"] != 0)
        };
        assert!(wait::until(TIMEOUT, is_used), "{node} is not used");
    }
    cluster
}

fn write_objects(cluster: &Cluster, count: u32, len: u64) {
    let runtime = runtime();
    let client = first_client(cluster);
    let bucket = create_buckets(&runtime, cluster, "objects", 1).swap_remove(0);
    for number in 0..count {
        let body = vec![7; usize::try_from(len).unwrap()];
        let put = runtime.block_on(client.put(&bucket, &number.to_string(), body.into()));
        assert_eq!(put.unwrap().status, 200);
    }
}

fn json(cluster: &Cluster, arguments: &[&str]) -> Value {
    serde_json::from_str(&cluster.admin_stdout(&[arguments, &["--json"]].concat())).unwrap()
}

fn run_to_end(cluster: &Cluster, arguments: &[&str]) {
    cluster.admin_stdout(&[arguments, &WAIT].concat());
}

/// Returns the first disk of a node in the output of `cairn admin rebalance`.
fn disk_of(cluster: &Cluster, node: &str) -> Value {
    let balance = json(cluster, &["rebalance"]);
    let mut disks = balance["disks"].as_array().unwrap().iter();
    disks.find(|disk| disk["node"] == node).unwrap().clone()
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && text.contains(reason),
        "{output:?}"
    );
}
