//! A planned change of leaders causes no errors.

use std::collections::BTreeMap;
use std::time::Instant;

use cairn_dev_tests::rng::Rng;

use crate::fixture::{STANDARD_CLUSTER, runtime, short_or_full, start_cluster};
use crate::registers::Registers;

const REGISTERS: usize = 16;
const READERS: usize = 8;

#[test]
fn leadership_transfer_under_load_fails_no_request() {
    let mut rng = Rng::from_environment("handover");
    let runtime = runtime();
    let cluster = start_cluster("handover", &STANDARD_CLUSTER);
    let registers = Registers::start(&runtime, &cluster, &mut rng, REGISTERS, READERS);
    registers.wait_for_round(100);

    // Nine transfers move each group once.
    let transfers = short_or_full(9, 30);
    let mut took = Vec::new();
    for turn in 0..transfers {
        let status = cluster.status();
        let group = &status.groups[turn % status.groups.len()];
        let leader = group.leader.as_ref().unwrap();
        let others: Vec<&String> = group
            .voters
            .iter()
            .filter(|voter| *voter != leader)
            .collect();
        let new_leader = (*rng.choose(&others)).clone();
        let started = Instant::now();
        cluster.admin_stdout(&[
            "metadata-group",
            "transfer-leader",
            &group.group.to_string(),
            &new_leader,
        ]);
        // The command has already confirmed the new leader. The cluster may move the leadership again at any
        // time to balance the nodes, so the test can only rely on the term having increased.
        cluster.wait_for_status("the group has a new term", |status| {
            status
                .group(group.group)
                .is_some_and(|now| now.term > group.term)
        });
        took.push(started.elapsed().as_millis());
    }
    registers.wait_for_round(100);
    assert_eq!(
        registers.failures(),
        BTreeMap::new(),
        "after {transfers} transfers"
    );

    // A node that is stopped gracefully transfers its leadership before it exits.
    for name in ["meta-1", "meta-2", "meta-3"] {
        cluster.control("stop", &[name]);
        registers.wait_for_round(50);
        cluster.control("start", &[name]);
        cluster.wait_for_status("the node is back", |status| {
            status.is_led() && status.nodes_in("down") == 0
        });
    }
    registers.wait_for_round(100);
    let report = registers.stop(&runtime);
    println!("handover: {transfers} transfers in ms {took:?}; {report:#?}");
    assert_eq!(report.violations, Vec::<String>::new());
    assert_eq!(report.failures, BTreeMap::new());
    cluster.finish(&[]);
}
