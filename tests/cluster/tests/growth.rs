//! A minimal cluster grows to the standard size under load.

use std::collections::BTreeMap;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use crate::fixture::{MIB, TIMEOUT, runtime, start_cluster};
use crate::traffic::{DEFAULT_MIX, Traffic};

const SMALL: [&str; 6] = ["--meta", "1", "--storage", "3", "--gateways", "1"];

#[test]
fn node_that_has_missed_the_arrival_of_the_leader_finds_it() {
    let cluster = start_cluster("unknown-leader", &SMALL);
    let pid = cluster.description().process("storage-1").pid.unwrap();
    let pid = Pid::from_raw(pid.cast_signed()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    cluster.run(&["add", "meta"]);
    let transfer = || cluster.admin(&["metadata-group", "transfer-leader", "0", "meta-2"]);
    let has_moved = wait::until(TIMEOUT, || transfer().status.success());
    kill_process(pid, Signal::CONT).unwrap();

    assert!(has_moved, "{:?}", transfer());
    let address = cluster.description().process("meta-2").address.to_string();
    let has_found_it = || cluster.log_of("storage-1").contains(&address);
    assert!(wait::until(TIMEOUT, has_found_it));
    cluster.finish(&[]);
}

#[test]
fn cluster_grows_to_standard_size_under_load() {
    let mut rng = Rng::from_environment("growth");
    let runtime = runtime();
    let cluster = start_cluster("growth", &SMALL);
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 3, DEFAULT_MIX);
    traffic.wait_for_operations(40);

    for _ in 0..2 {
        cluster.run(&["add", "meta"]);
        traffic.wait_for_operations(20);
    }
    let status = cluster.wait_for_status("three vote in every group", |status| {
        status.is_led() && status.groups.iter().all(|group| group.voters.len() == 3)
    });
    assert_eq!(
        status
            .groups
            .iter()
            .map(|group| group.learners.len())
            .sum::<usize>(),
        0
    );
    for _ in 0..3 {
        cluster.run(&["add", "storage"]);
        traffic.wait_for_operations(20);
    }
    cluster.run(&["add", "gateway"]);
    cluster.wait_for_status("six disks are in service", |status| {
        let in_service = status
            .disks
            .iter()
            .filter(|disk| disk.state == "in service");
        in_service.count() == 6
    });

    // The new nodes must receive writes. After that, the cluster must keep working without `meta-1` and
    // `storage-1`.
    let used = wait::until(TIMEOUT, || {
        let written = written_by_node(&cluster);
        ["storage-4", "storage-5", "storage-6"]
            .iter()
            .all(|name| written[*name] > MIB)
    });
    let written = written_by_node(&cluster);
    println!("growth: bytes written by node {written:?}");
    assert!(used, "new nodes get no writes");
    cluster.kill(&["meta-1"]);
    traffic.wait_for_operations(40);
    cluster.kill(&["storage-1"]);
    traffic.wait_for_operations(40);
    cluster.control("start", &["meta-1", "storage-1"]);
    cluster.wait_for_status("all nodes are back", |status| {
        status.is_led() && status.nodes_in("down") == 0
    });

    let failures = traffic.failures();
    let mut written = traffic.stop(&runtime);
    written.check(&runtime, &cluster);
    written.report("growth");
    assert!(failures.is_empty(), "{failures:?}");
    cluster.finish(&[]);
}

fn written_by_node(cluster: &Cluster) -> BTreeMap<String, u64> {
    let scrapes = cluster.scrapes(Role::Storage).into_iter();
    let written =
        scrapes.map(|(name, scrape)| (name, scrape.count("cairn_disk_written_bytes_total", &[])));
    written.collect()
}
