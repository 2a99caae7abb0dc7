//! When a storage node or disk is lost, the status counts the affected blobs. The node or disk can be
//! replaced, and is no longer reported as a problem once no data depends on it.

use std::fs;

use cairn_cluster_tests::cluster::Cluster;

use crate::fixture::{create_buckets, first_client, runtime};

/// Number of test objects. Each is one blob, with a shard on every disk.
const OBJECTS: u64 = 6;

#[test]
fn replaced_node_is_a_problem_until_no_data_depends_on_it() {
    let (cluster, buckets) = cluster_without_first_disk("replaced-node", "3", "1");
    cluster.wait_for_status("the loss is counted", |status| {
        status.reports("storage-1 is unreachable") && status.reports("6 blobs lack shards")
    });
    let refused = cluster.try_run(&["start", "storage-1"]).unwrap_err();
    assert!(
        refused.message.contains("storage.replace_lost"),
        "{refused}"
    );
    replace_and_rewrite(&cluster, &buckets);
    cluster.finish(&[]);
}

#[test]
fn replaced_disk_is_a_problem_until_no_data_depends_on_it() {
    let (cluster, buckets) = cluster_without_first_disk("replaced-disk", "1", "3");
    cluster.control("start", &["storage-1"]);
    cluster.wait_for_status("the empty directory is no replacement yet", |status| {
        status.reports("is missing; 6 blobs lack shards") && status.reports("storage.replace_lost")
    });
    cluster.control("stop", &["storage-1"]);
    replace_and_rewrite(&cluster, &buckets);
    cluster.finish(&["failed to open a disk"]);
}

/// Starts a cluster with three disks, writes the objects, kills `storage-1` and empties its first disk.
fn cluster_without_first_disk(label: &str, nodes: &str, disks: &str) -> (Cluster, Vec<String>) {
    let size = [
        "--meta=1",
        "--gateways=1",
        "--profile=2+1",
        "--storage",
        nodes,
        "--disks",
        disks,
    ];
    let cluster = Cluster::start(label, &size);
    let buckets = create_buckets(&runtime(), &cluster, label, 2);
    write_objects(&cluster, &buckets);
    cluster.control("kill", &["storage-1"]);
    let disk = cluster.description().process("storage-1").data[0].clone();
    fs::remove_dir_all(&disk).unwrap();
    fs::create_dir(&disk).unwrap();
    (cluster, buckets)
}

fn replace_and_rewrite(cluster: &Cluster, buckets: &[String]) {
    let mut start = cluster.script(&["start", "storage-1"]);
    assert!(
        start
            .env("CAIRN_STORAGE_REPLACE_LOST", "true")
            .status()
            .unwrap()
            .success()
    );
    cluster.wait_for_status("the replaced disk is the only problem", |status| {
        status.problems.len() == 1
            && status.reports("of storage-1 was replaced")
            && status.blobs_on_unavailable_disks == Some(OBJECTS)
    });
    write_objects(cluster, buckets);
    let status = cluster.wait_for_status("it is healthy", |status| status.problems.is_empty());
    assert_eq!((status.disks.len(), status.nodes_in("down")), (3, 0));
}

fn write_objects(cluster: &Cluster, buckets: &[String]) {
    let (runtime, client) = (runtime(), first_client(cluster));
    for (number, bucket) in (0..OBJECTS).zip(buckets.iter().cycle()) {
        let put = runtime.block_on(client.put(bucket, &number.to_string(), vec![7; 50_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
}
