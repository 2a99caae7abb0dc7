//! The cluster restores lost shards by itself, and no move of a placement group loses a write.

use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::fixture::{
    KIB, MIB, STORED_MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster,
};
use crate::traffic::{DEFAULT_MIX, Traffic};

const OBJECTS: u64 = 40;

/// Setting that gives every blob a shard on every member of its placement group.
const NO_NARROW_BLOBS: &str = "--set=engine.small_limit_bytes=0";

#[test]
fn without_a_spare_node_objects_stay_short_and_served_until_the_node_is_back() {
    let cluster = start(
        "no-place",
        6,
        &[NO_NARROW_BLOBS, "--profile=4+2", "--meta=1"],
    );
    let bucket = create_buckets(&runtime(), &cluster, "no-place", 1).remove(0);
    write(&cluster, &bucket, 0..OBJECTS / 2);
    cluster.control("kill", &["storage-1"]);
    write(&cluster, &bucket, OBJECTS / 2..OBJECTS);
    let directory = cluster.description().process("storage-1").data[0].clone();
    wait_for(&cluster, "the dead node's disk has its path", |status| {
        let mut disks = status["disks"].as_array().into_iter().flatten();
        disks.any(|disk| disk["path"] == "" && disk["recorded_path"] == directory.to_str().unwrap())
    });

    wait_for(&cluster, "the status has advice", |status| {
        let advice = status["repair"]["stuck"][0]["advice"].as_str();
        advice.is_some_and(|advice| advice.contains("add a storage node"))
            && status["census"]["under_replicated_versions"] == OBJECTS
    });
    check(&cluster, &bucket);

    cluster.control("start", &["storage-1"]);
    wait_until_healed(&cluster);
    let rebuilt = cluster.metric_sum(Role::Storage, "cairn_repair_rebuilt_shards_total", &[]);
    assert!(rebuilt >= OBJECTS / 2, "{rebuilt}");
    // Every read now needs the shard on the node that was away.
    cluster.kill(&["storage-2", "storage-3"]);
    check(&cluster, &bucket);
    cluster.finish(&[]);
}

#[test]
fn lost_node_is_rebuilt_from_k_shards_and_loses_its_old_copies_when_it_returns() {
    let cluster = start("lost-node", 7, &["--profile=4+2", "--meta=1"]);
    let bucket = create_buckets(&runtime(), &cluster, "lost-node", 1).remove(0);
    write(&cluster, &bucket, 0..OBJECTS);
    wait_until_healed(&cluster);
    assert!(live_bytes(&status(&cluster), "storage-1") > 0);

    cluster.control("kill", &["storage-1"]);
    wait_for(&cluster, "no object needs the node", |status| {
        disk(status, "storage-1")["affected_blobs"] == 0 && is_whole(status)
    });
    let [read, written] = ["read", "written"].map(|direction| {
        let name = format!("cairn_repair_{direction}_bytes_total");
        cluster.metric_sum(Role::Storage, &name, &[])
    });
    assert!(
        written > MIB && read * 100 <= written * 420,
        "{read} bytes were read for {written}"
    );

    cluster.control("start", &["storage-1"]);
    wait_for(&cluster, "the old copies are removed", |status| {
        disk(status, "storage-1")["state"] == "in service" && live_bytes(status, "storage-1") == 0
    });
    wait_until_healed(&cluster);
    cluster.kill(&["storage-2", "storage-3"]);
    check(&cluster, &bucket);
    cluster.finish(&[]);
}

#[test]
fn more_nodes_than_parity_return_after_their_grace_and_nothing_is_lost() {
    let cluster = start(
        "too-many",
        7,
        &[NO_NARROW_BLOBS, "--profile=4+2", "--meta=1"],
    );
    let bucket = create_buckets(&runtime(), &cluster, "too-many", 1).remove(0);
    write(&cluster, &bucket, 0..OBJECTS);
    let victims = ["storage-1", "storage-2", "storage-3"];
    cluster.control("kill", &victims);

    // A group that has lost three members has a spare node, but must keep its members.
    let status = wait_for(&cluster, "the grace is over", |status| {
        let stuck = status["repair"]["stuck"].to_string();
        stuck.contains("too few disks are left")
            && status["census"]["unreadable_versions"].as_u64() > Some(0)
    });
    assert_eq!(status["repair"]["open_moves"], 0);

    cluster.control("start", &victims);
    wait_until_healed(&cluster);
    check(&cluster, &bucket);
    cluster.finish(&[]);
}

#[test]
fn groups_move_under_writes_while_the_coordinator_is_killed() {
    let mut rng = Rng::from_environment("healing");
    let runtime = runtime();
    let cluster = start("mover-killed", 4, &["--profile=2+1", "--meta=3"]);
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 3, DEFAULT_MIX);
    traffic.wait_for_operations(60);

    cluster.admin_stdout(&["node", "drain", "storage-1"]);
    // The first kill hits moves that are open. The second hits the fences, the closings or the removals.
    for event in ["opened a move", "closed a move"] {
        let coordinator = wait::poll(TIMEOUT, || {
            let mut names = cluster.description().names(Role::Meta).into_iter();
            names.find(|name| cluster.log_of(name).contains(event))
        });
        let coordinator = coordinator.unwrap_or_else(|| panic!("no node has {event}"));
        cluster.kill_and_restart(&coordinator, Duration::from_millis(rng.below(300)));
        traffic.wait_for_operations(5);
    }
    wait_for(&cluster, "the node is empty", |status| {
        disk(status, "storage-1")["state"] == "in service" && live_bytes(status, "storage-1") == 0
    });

    let mut written = traffic.stop(&runtime);
    wait_until_healed(&cluster);
    // Two nodes are left, so every read needs both.
    cluster.kill(&["storage-1", "storage-2"]);
    written.check(&runtime, &cluster);
    written.report("mover-killed");
    cluster.finish(&[]);
}

/// Without parity, the object survives only if the move has copied the blob before its commit.
#[test]
fn blob_that_is_committed_after_its_move_is_on_the_new_disk() {
    // A blob has at most 16,384 stripes, which makes 1 MiB with these cells.
    let small_blobs = ["--profile=1+0", "--meta=1", "--set=pool.cell_len_bytes=64"];
    let cluster = start("late-commit", 1, &small_blobs);
    let runtime = runtime();
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "late-commit", 1).remove(0);
    let body = Pattern::of("late", 0, STORED_MIB + 2).bytes();
    let request = Request::key("PUT", &bucket, "late").body(body.clone());
    let request = request.unsigned().signed(client.signer(), client.host());
    let mut connection = Connection::try_connect(client.host().parse().unwrap(), TIMEOUT).unwrap();
    let (start, last_byte) = body.split_at(body.len() - 1);
    connection.send(&request.head());
    connection.send(start);
    wait_for(&cluster, "the first blob is durable", |status| {
        live_bytes(status, "storage-1") >= MIB
    });

    cluster.run(&["add", "storage"]);
    let drains = || {
        cluster
            .admin(&["node", "drain", "storage-1"])
            .status
            .success()
    };
    assert!(wait::until(TIMEOUT, drains));
    wait_for(&cluster, "the old copy is removed", |status| {
        disk(status, "storage-1")["state"] == "in service" && live_bytes(status, "storage-1") == 0
    });
    connection.send(last_byte);
    let put = connection.read_response("PUT").unwrap();
    assert_eq!(put.status, 200, "{}", put.text());

    cluster.control("stop", &["storage-1"]);
    let get = runtime.block_on(client.get(&bucket, "late")).unwrap();
    assert!(get.status == 200 && get.body == body, "{}", get.status);
    cluster.finish(&[]);
}

/// Starts a cluster with a short grace, and waits until all its disks are in placement groups.
fn start(label: &str, nodes: usize, arguments: &[&str]) -> Cluster {
    let storage = format!("--storage={nodes}");
    let common = [
        &storage,
        "--gateways=1",
        "--set=cluster.away_grace=1s",
        "--set=s3.idle_timeout_ms=300000",
    ];
    let cluster = start_cluster(label, &[&common, arguments].concat());
    // Rebalancing would move shards that the tests count.
    let is_active = || cluster.admin(&["rebalance", "pause"]).status.success();
    assert!(wait::until(TIMEOUT, is_active));
    cluster.wait_for_status("all disks are registered", |status| {
        status.disks.len() == nodes
    });
    for node in cluster.description().names(Role::Storage) {
        // A drain is refused if the node's members have no other place.
        let is_used = || {
            let plan = cluster
                .admin(&["node", "drain", &node, "--dry-run", "--json"])
                .stdout;
            serde_json::from_slice::<Value>(&plan).unwrap_or_default()["placement_groups"] != 0
        };
        assert!(wait::until(TIMEOUT, is_used), "{node} is not used");
    }
    cluster
}

fn status(cluster: &Cluster) -> Value {
    serde_json::from_slice(&cluster.admin(&["status", "--json"]).stdout).unwrap_or_default()
}

/// Waits until the output of `cairn admin status --json` fulfils a condition, and returns it.
#[track_caller]
fn wait_for(cluster: &Cluster, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    // A blob of 16,384 stripes takes long to write and to copy on a busy machine.
    let found = wait::poll(3 * TIMEOUT, || Some(status(cluster)).filter(&holds));
    found.unwrap_or_else(|| panic!("not fulfilled: {what}; {:#}", status(cluster)))
}

fn is_whole(status: &Value) -> bool {
    let census = &status["census"];
    let repair = &status["repair"];
    census["under_replicated_versions"] == 0
        && census["is_outdated"] == false
        && repair["open_moves"] == 0
        && repair["stuck"][0].is_null()
}

/// Waits until the status is clean, and has a fresh census confirm it.
#[track_caller]
fn wait_until_healed(cluster: &Cluster) {
    wait_for(cluster, "it is healthy", |status| {
        is_whole(status) && status["problems"][0].is_null()
    });
    cluster.admin_stdout(&["census"]);
}

/// Returns the first disk of a node; null if the status has none.
fn disk<'a>(status: &'a Value, node: &str) -> &'a Value {
    let mut disks = status["disks"].as_array().into_iter().flatten();
    let disk = disks.find(|disk| disk["node"] == node);
    disk.unwrap_or(&Value::Null)
}

fn live_bytes(status: &Value, node: &str) -> u64 {
    disk(status, node)["live_bytes"].as_u64().unwrap_or(0)
}

/// Returns a test object. Every tenth has two stripes, and none is stored inline.
fn object(number: u64) -> Pattern {
    let len = match number % 10 {
        9 => 4_500 * KIB + number,
        _ => 20 * KIB + number * 7_777,
    };
    Pattern::of(&number.to_string(), 0, len)
}

fn write(cluster: &Cluster, bucket: &str, numbers: std::ops::Range<u64>) {
    let runtime = runtime();
    let client = first_client(cluster);
    for number in numbers {
        let key = number.to_string();
        let body = object(number).bytes();
        let put = runtime.block_on(client.put(bucket, &key, body)).unwrap();
        assert_eq!(put.status, 200, "{number}: {}", put.text());
    }
}

fn check(cluster: &Cluster, bucket: &str) {
    let runtime = runtime();
    let client = first_client(cluster);
    for number in 0..OBJECTS {
        let get = runtime.block_on(client.get(bucket, &number.to_string()));
        let get = get.unwrap();
        assert_eq!(get.status, 200, "{number}: {}", get.text());
        assert!(get.body == object(number).bytes(), "{number}");
    }
}
