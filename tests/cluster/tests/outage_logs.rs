//! Gateways and workers log the start and the end of a node's outage exactly once, even if no client sends
//! requests.

use cairn_dev_tests::wait;

use crate::fixture::{TIMEOUT, start_cluster};

/// Pairs of a process and a node whose outage that process must log. A metadata process is included because
/// it runs the workers.
const OBSERVATIONS: [(&str, &str); 3] = [
    ("gateway-1", "storage-1"),
    ("gateway-1", "meta-2"),
    ("meta-1", "storage-1"),
];

#[test]
fn outage_of_a_node_is_logged_once_with_its_name() {
    let arguments = ["--meta", "3", "--storage", "1", "--gateways", "1"];
    let cluster = start_cluster("outage-logs", &arguments);
    let count = |process: &str, words: [&str; 3]| {
        let path = cluster.directory().join(format!("logs/{process}.log"));
        let log = std::fs::read_to_string(path).unwrap();
        log.lines()
            .filter(|line| words.iter().all(|word| line.contains(word)))
            .count()
    };
    let await_open_outages = |expected: usize| {
        for (process, node) in OBSERVATIONS {
            let is_logged = wait::until(TIMEOUT, || {
                let ended = count(process, ["INFO", node, "node is reachable again"]);
                count(process, ["WARN", node, "node is unreachable"]) == ended + expected
            });
            assert!(is_logged, "{process} about {node}: {expected} open outages");
        }
    };

    cluster.kill(&["storage-1", "meta-2"]);
    await_open_outages(1);
    cluster.control("start", &["storage-1", "meta-2"]);
    await_open_outages(0);
    cluster.finish(&[]);
}
