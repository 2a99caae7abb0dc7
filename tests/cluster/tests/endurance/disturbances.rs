//! Pauses, unsteady networks, rolling restarts and a vanished disk, each under load.

use std::collections::BTreeMap;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_cluster_tests::namespace::{
    Namespace, drop_incoming, isolate, mark_connections, write_exec_wrapper,
};
use cairn_dev_tests::rng::Rng;
use rustix::process::{Pid, Signal, kill_process};

use crate::fixture::{STANDARD_CLUSTER, runtime, start_cluster, start_cluster_with_environment};
use crate::registers::Registers;
use crate::traffic::{DEFAULT_MIX, Traffic};

/// Runs `disturb` under load, and asserts that no write is lost and no read is stale. Returns the failed
/// requests of the writers of objects, by reason.
fn under_load(
    cluster: &Cluster,
    disturb: impl FnOnce(&Traffic, &Registers),
) -> BTreeMap<String, u64> {
    let runtime = runtime();
    let mut rng = Rng::from_environment("disturbances");
    let registers = Registers::start(&runtime, cluster, &mut rng, 8, 2);
    let traffic = Traffic::start(&runtime, cluster, &mut rng, 2, DEFAULT_MIX);
    registers.wait_for_round(50);

    disturb(&traffic, &registers);

    cluster.wait_until_writable();
    registers.wait_for_round(50);
    assert_eq!(registers.stop(&runtime).violations, Vec::<String>::new());
    let mut written = traffic.stop(&runtime);
    written.check(&runtime, cluster);
    written.report("disturbances");
    written.failures
}

fn root_leader(cluster: &Cluster) -> String {
    cluster.status().group(0).unwrap().leader.clone().unwrap()
}

#[test]
#[ignore = "needs minutes: make endurance"]
fn paused_nodes_cause_no_loss_and_no_stale_read() {
    let cluster = start_cluster("pauses", &STANDARD_CLUSTER);
    let description = cluster.description();
    let signal = |names: &[&str], signal| {
        for name in names {
            let pid = i32::try_from(description.process(name).pid.unwrap()).unwrap();
            kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
        }
    };
    under_load(&cluster, |traffic, registers| {
        for (has_leader, storage, seconds) in [
            (true, &[][..], 5),
            (false, &["storage-1"], 5),
            (false, &["storage-2", "storage-3"], 10),
            (true, &["storage-4"], 30),
        ] {
            let leader = root_leader(&cluster);
            let mut paused = storage.to_vec();
            paused.extend(has_leader.then_some(leader.as_str()));
            signal(&paused, Signal::STOP);
            // The length of the pause is the tested condition.
            sleep(Duration::from_secs(seconds));
            traffic.wait_for_operations(20);
            registers.wait_for_round(50);
            signal(&paused, Signal::CONT);
            registers.wait_for_round(50);
            cluster.wait_for_status("all nodes are back", |status| status.nodes_in("down") == 0);
        }
    });
    cluster.finish(&[]);
}

#[test]
#[ignore = "needs root access: make endurance"]
fn leader_with_a_one_way_or_flapping_network_causes_no_loss_and_no_stale_read() {
    Namespace::create().unwrap().run(|| {
        mark_connections(6);
        let cluster = start_cluster_with_environment("unsteady", &STANDARD_CLUSTER, |scratch| {
            let wrapper = write_exec_wrapper(scratch).display().to_string();
            vec![("CLUSTER_EXEC".to_owned(), wrapper)]
        });
        under_load(&cluster, |_, registers| {
            let one_way = drop_incoming(&cluster.description(), &root_leader(&cluster));
            // Writes that were committed just before the cut can end the first round.
            (0..2).for_each(|_| registers.wait_for_round(50));
            assert!(one_way.dropped() > 0, "no packet was dropped");
            drop(one_way);

            let leader = root_leader(&cluster);
            for _ in 0..10 {
                // The rhythm of one second is the tested condition.
                let isolation = isolate(&cluster.description(), &leader);
                sleep(Duration::from_secs(1));
                drop(isolation);
                sleep(Duration::from_secs(1));
            }
        });
        cluster.finish(&[]);
    });
}

#[test]
#[ignore = "needs a minute: make endurance"]
fn rolling_restart_with_a_new_profile_fails_no_request() {
    let cluster = start_cluster("new-profile", &STANDARD_CLUSTER);
    let description = cluster.description();
    let failures = under_load(&cluster, |traffic, _| {
        for node in description
            .of_role(Role::Storage)
            .chain(description.of_role(Role::Meta))
        {
            let config = fs::read_to_string(&node.config).unwrap();
            fs::write(&node.config, config.replace("4+2", "2+2")).unwrap();
            cluster.control("stop", &[&node.name]);
            cluster.control("start", &[&node.name]);
            cluster.wait_for_status("the node is back", |status| {
                status.is_led() && status.nodes_in("down") == 0
            });
            traffic.wait_for_operations(10);
        }
    });
    assert_eq!(failures, BTreeMap::new());
    let status = String::from_utf8(cluster.admin(&["status"]).stdout).unwrap();
    assert!(status.contains("2+2"), "{status}");
    cluster.finish(&[]);
}

#[test]
#[ignore = "needs a minute: make endurance"]
fn directory_that_vanishes_under_a_running_node_is_reported_with_the_remedy() {
    let cluster = start_cluster("vanished-disk", &STANDARD_CLUSTER);
    let failures = under_load(&cluster, |traffic, _| {
        let disk = cluster.description().process("storage-1").data[0].clone();
        // The node may create a file while the directory is being removed.
        assert!((0..10).any(|_| fs::remove_dir_all(&disk).is_ok()));
        cluster.wait_for_status("the disk is lost", |status| {
            status.reports("cairn admin disk replace") && status.reports("restart storage-1")
        });
        traffic.wait_for_operations(20);
    });
    assert_eq!(failures, BTreeMap::new());
}
