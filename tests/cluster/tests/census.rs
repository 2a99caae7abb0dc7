//! The census and `what-if` in a cluster of separate processes, with zones and with nodes that are away.

use cairn_cluster_tests::cluster::Cluster;
use serde_json::{Value, json};

use crate::fixture::{create_buckets, first_client, runtime, start_cluster};

/// Number of test objects. Each is one blob, with a shard on each of the first three storage nodes.
const OBJECTS: u64 = 6;

#[test]
fn forecast_of_a_loss_equals_the_census_after_it() {
    let size = ["--meta=1", "--gateways=1", "--storage=3", "--profile=2+1"];
    let cluster = start_cluster("census", &size);
    let runtime = runtime();
    let client = first_client(&cluster);
    let buckets = create_buckets(&runtime, &cluster, "census", 2);
    for (number, bucket) in (0..OBJECTS).zip(buckets.iter().cycle()) {
        let put = runtime.block_on(client.put(bucket, &number.to_string(), vec![7; 50_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
    let card = run(&cluster, &format!("grant anna {}", buckets[0]), 0);
    assert_eq!(card["endpoint"], cluster.description().endpoints[0]);
    run(&cluster, "rebalance pause", 0);
    assert!(run(&cluster, "what-if lose storage-1", 0)["no_place"].is_string());
    let without_metadata = run(&cluster, "what-if lose meta-1", 2);
    assert_eq!(without_metadata["groups_without_majority"][0], 0);
    assert_eq!(without_metadata["writes"], "stopped");

    cluster.run(&["add", "storage", "--zone", "annex"]);
    cluster.wait_for_status("the new disk is in service", |status| {
        status.disks.len() == 4
    });
    let without_zone = run(&cluster, "what-if lose annex", 0);
    assert_eq!(without_zone["lost_disks"].as_array().unwrap().len(), 1);
    assert_eq!(losses(&without_zone), json!([0, 0]));

    let one = run(&cluster, "what-if lose storage-1", 0);
    assert_eq!(
        (losses(&one), &one["no_place"]),
        (json!([OBJECTS, 0]), &Value::Null)
    );
    let two = run(&cluster, "what-if lose storage-1 storage-2", 2);
    assert_eq!(losses(&two), json!([OBJECTS, OBJECTS]));
    cluster.control("kill", &["storage-1"]);
    assert_eq!(losses(&run(&cluster, "census", 2)), losses(&one));
    cluster.control("kill", &["storage-2"]);
    assert_eq!(losses(&run(&cluster, "census", 2)), losses(&two));
    cluster.wait_for_status("the periodic census agrees", |status| {
        status.reports("found 6 versions that cannot be read")
    });

    cluster.control("start", &["storage-1", "storage-2"]);
    run(&cluster, "census --wait --timeout 1m", 0);
    cluster.wait_for_status("it is healthy", |status| status.problems.is_empty());
    cluster.finish(&[]);
}

#[track_caller]
fn run(cluster: &Cluster, command: &str, exit_code: i32) -> Value {
    let ran = cluster.admin(&command.split(' ').chain(["--json"]).collect::<Vec<_>>());
    assert_eq!(ran.status.code(), Some(exit_code), "{command}: {ran:?}");
    serde_json::from_slice(&ran.stdout).unwrap()
}

fn losses(census: &Value) -> Value {
    json!([
        census["under_replicated_versions"],
        census["unreadable_versions"]
    ])
}
