//! When a storage node or disk is lost, the status counts the affected blobs. The node or disk can be
//! replaced, and leaves the status once its data is rebuilt.

use std::fs;
use std::time::SystemTime;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::wait;

use crate::disks::disks_of;
use crate::fixture::{TIMEOUT, create_buckets, first_client, runtime, start_cluster};

/// Number of test objects. Each is one blob, with a shard on every disk.
const OBJECTS: u64 = 6;

#[test]
fn lost_node_is_replaced_at_its_start_and_rebuilt() {
    let cluster = cluster_without_first_disk("replaced-node", "3", "1");
    cluster.wait_for_status("the loss is counted", |status| {
        status.reports("storage-1 is unreachable") && status.reports("6 blobs lack shards")
    });
    let refused = cluster.try_run(&["start", "storage-1"]).unwrap_err();
    assert!(
        refused.message.contains("storage.replace_lost"),
        "{refused}"
    );
    start_with_replace_lost(&cluster);
    wait_until_rebuilt(&cluster);
    cluster.finish(&[]);
}

#[test]
fn missing_disk_is_replaced_by_the_command_or_at_a_start() {
    let cluster = cluster_without_first_disk("replaced-disk", "1", "3");
    cluster.control("start", &["storage-1"]);
    cluster.wait_for_status("the empty directory is no replacement yet", |status| {
        status.reports("is missing; up to 6 blobs lack shards") && status.reports("disk replace")
    });
    let directories = cluster.description().process("storage-1").data.clone();
    let name = format!("storage-1:{}", directories[0].display());
    cluster.admin_stdout(&["disk", "replace", &name]);
    wait_until_rebuilt(&cluster);

    cluster.control("stop", &["storage-1"]);
    fs::remove_dir_all(&directories[1]).unwrap();
    start_with_replace_lost(&cluster);
    wait_until_rebuilt(&cluster);
    cluster.finish(&["failed to open a disk"]);
}

#[test]
fn directories_on_one_physical_disk_count_once_where_that_matters() {
    let size = ["--meta=3", "--gateways=1", "--storage=1", "--disks=2"];
    let cluster = start_cluster("shared-disk", &[&size[..], &["--profile=1+1"]].concat());
    let status = || String::from_utf8(cluster.admin(&["status"]).stdout).unwrap();
    let is_reported = || {
        let status = status();
        status.contains("1 disk, or 0 nodes, but directories share a physical disk")
            && status.contains("of storage node storage-1 are not all on separate physical disks")
    };
    assert!(wait::until(TIMEOUT, is_reported), "{}", status());
    let shares_space = || {
        let disks = disks_of(&cluster, "storage-1");
        disks
            .iter()
            .any(|disk| disk["sharing"]["space_sharers"] == 2)
    };
    assert!(wait::until(TIMEOUT, shares_space), "{}", status());
    cluster.finish(&[]);
}

#[test]
fn new_volume_replaces_a_lost_disk_but_an_empty_mount_point_does_not() {
    let size = ["--meta=1", "--gateways=1", "--storage=1", "--disks=2"];
    let guard = "--set=storage.replace_lost_if_new=true";
    let cluster = start_cluster("new-volume", &[&size[..], &[guard]].concat());
    let disk = cluster.description().process("storage-1").data[0].clone();
    cluster.control("stop", &["storage-1"]);
    // The emptied directory is older than the last start, like the path below a mounted disk.
    for entry in fs::read_dir(&disk).unwrap() {
        let entry = entry.unwrap();
        fs::rename(entry.path(), cluster.directory().join(entry.file_name())).unwrap();
    }
    let directory = fs::File::open(&disk).unwrap();
    directory.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    cluster.control("start", &["storage-1"]);
    cluster.wait_for_status("the disk is missing", |status| status.reports("is missing"));
    assert!(cluster.log_of("storage-1").contains("replaces no disk"));
    assert_eq!(fs::read_dir(&disk).unwrap().count(), 0);

    cluster.control("stop", &["storage-1"]);
    fs::remove_dir(&disk).unwrap();
    fs::create_dir(&disk).unwrap();
    cluster.control("start", &["storage-1"]);
    cluster.wait_for_status("the volume is in service", |status| {
        let disks = status.disks.iter();
        disks.filter(|disk| disk.state == "in service").count() == 2
    });
    cluster.finish(&["failed to open a disk"]);
}

/// Starts a cluster with three disks, writes the objects, pauses repair, kills `storage-1` and empties its
/// first disk.
fn cluster_without_first_disk(label: &str, nodes: &str, disks: &str) -> Cluster {
    let size = [
        "--meta=1",
        "--gateways=1",
        "--profile=2+1",
        "--storage",
        nodes,
        "--disks",
        disks,
    ];
    let cluster = start_cluster(label, &size);
    let buckets = create_buckets(&runtime(), &cluster, label, 2);
    write_objects(&cluster, &buckets);
    cluster.admin_stdout(&["repair", "pause"]);
    cluster.control("kill", &["storage-1"]);
    let disk = cluster.description().process("storage-1").data[0].clone();
    fs::remove_dir_all(&disk).unwrap();
    fs::create_dir(&disk).unwrap();
    cluster
}

fn start_with_replace_lost(cluster: &Cluster) {
    let mut start = cluster.script(&["start", "storage-1"]);
    let started = start.env("CAIRN_STORAGE_REPLACE_LOST", "true").status();
    assert!(started.unwrap().success());
}

fn wait_until_rebuilt(cluster: &Cluster) {
    cluster.admin_stdout(&["repair", "resume", "--wait", "--timeout=2m"]);
    cluster.wait_for_status("only the new disk is left", |status| {
        status.problems.is_empty() && (status.disks.len(), status.nodes_in("down")) == (3, 0)
    });
}

fn write_objects(cluster: &Cluster, buckets: &[String]) {
    let runtime = runtime();
    let client = first_client(cluster);
    for (number, bucket) in (0..OBJECTS).zip(buckets.iter().cycle()) {
        let put = runtime.block_on(client.put(bucket, &number.to_string(), vec![7; 50_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
}
