//! One process is isolated from all others, but S3 clients and the admin command still reach it.

use std::thread::sleep;
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::namespace::{Namespace, isolate, mark_connections, write_exec_wrapper};
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::wait;

use crate::fixture::{STANDARD_CLUSTER, TIMEOUT, runtime, start_cluster_with_environment};
use crate::registers::Registers;
use crate::sdk_user::SdkUser;
use crate::traffic::{DEFAULT_MIX, Traffic};

const REGISTERS: usize = 16;
const READERS: usize = 6;
/// Duration of an isolation. It is long enough for elections to finish, leases to expire and RPC attempts to
/// time out.
const ISOLATION_TIME: Duration = Duration::from_secs(5);
/// Upper bound on the number of processes of any one role.
const MAX_PROCESSES_PER_ROLE: u32 = 12;

#[test]
fn isolated_leader_follower_and_gateway_cause_no_loss_and_no_stale_read() {
    let namespace = match Namespace::create() {
        Ok(namespace) => namespace,
        Err(reason) => return cairn_dev_tests::skip::report(reason),
    };
    namespace.run(|| {
        mark_connections(MAX_PROCESSES_PER_ROLE);
        let cluster = start_cluster_with_environment("partition", &STANDARD_CLUSTER, |scratch| {
            let wrapper = write_exec_wrapper(scratch).display().to_string();
            vec![("CLUSTER_EXEC".to_owned(), wrapper)]
        });
        isolate_each_victim(&cluster);
        cluster.finish(&[]);
    });
}

fn isolate_each_victim(cluster: &Cluster) {
    let mut rng = Rng::from_environment("partition");
    let runtime = runtime();
    let registers = Registers::start(&runtime, cluster, &mut rng, REGISTERS, READERS);
    let traffic = Traffic::start(&runtime, cluster, &mut rng, 2, DEFAULT_MIX);
    // The gateway of this client is never isolated, so no request may fail.
    let user = SdkUser::start(&runtime, cluster, "gateway-2");
    registers.wait_for_round(100);

    let status = cluster.status();
    let root = status.group(0).unwrap();
    let leader = root.leader.clone().unwrap();
    let mut followers = root.voters.iter().filter(|name| **name != leader);
    let follower = followers.next().unwrap().clone();
    for victim in [leader, follower, "gateway-1".to_owned()] {
        traffic.take_slowest();
        let started = Instant::now();
        let isolation = isolate(&cluster.description(), &victim);
        wait_until_detected(cluster, &victim);
        if victim.starts_with("meta") {
            registers.wait_for_round(50);
        }
        sleep(ISOLATION_TIME.saturating_sub(started.elapsed()));
        let dropped = isolation.dropped();
        assert!(dropped > 0, "no packet was dropped");
        drop(isolation);
        let healed = Instant::now();
        cluster.wait_until_writable();
        let writable = healed.elapsed();
        registers.wait_for_round(50);
        let back = healed.elapsed();
        cluster.status();
        traffic.wait_for_operations(10);
        let slowest = traffic.take_slowest();
        println!(
            "partition: {victim} cut off, {dropped} packets dropped; all can write {writable:.1?} after it was back, and all are \
             served after {back:.1?}; slowest operation {slowest:.1?}; failures {:?}",
            registers.failures()
        );
    }
    let (requests, failures) = user.stop(&runtime);
    assert_eq!(failures, Vec::<String>::new(), "of {requests} requests");
    let report = registers.stop(&runtime);
    let mut written = traffic.stop(&runtime);
    println!("partition: {report:#?}; the SDK's {requests} requests all succeeded");
    assert_eq!(report.violations, Vec::<String>::new());
    written.check(&runtime, cluster);
    written.report("partition");
}

/// Waits until the other nodes, or the isolated gateway, have detected the isolation.
fn wait_until_detected(cluster: &Cluster, victim: &str) {
    if victim.starts_with("meta") {
        cluster.wait_for_status("others lead", |status| {
            status.is_led() && !status.led().contains_key(victim)
        });
        return;
    }
    let description = cluster.description();
    let gateway = description.process(victim);
    let mut last = None;
    let detected = wait::until(TIMEOUT, || {
        last = gateway.health("/-/writable");
        last.as_ref().is_some_and(|(status, _)| *status == 503)
    });
    assert!(detected, "{victim} reports {last:?}");
    println!("partition: {victim} reports {last:?}");
    assert_eq!(gateway.health("/-/live").unwrap().0, 200);
}
