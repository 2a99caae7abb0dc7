//! Processes whose configured metadata nodes have all been replaced, and a cluster without a gateway.

use std::fs;

use cairn_cluster_tests::cluster::Cluster;

use crate::disks::assert_refused;
use crate::fixture::start_cluster;

fn start(label: &str, gateways: &str) -> Cluster {
    let size = [
        "--meta=1",
        "--storage=1",
        "--set=meta.data_groups=1",
        gateways,
    ];
    start_cluster(label, &size)
}

#[test]
fn processes_start_after_all_configured_members_are_replaced_or_report_that_they_could_not() {
    let cluster = start("members", "--gateways=2");
    // A file in place of its state directory keeps this gateway from remembering anything.
    cluster.control("stop", &["gateway-2"]);
    let state = cluster.directory().join("gateway-2");
    fs::create_dir_all(&state).unwrap();
    fs::remove_dir_all(&state).unwrap();
    fs::write(&state, "").unwrap();
    cluster.control("start", &["gateway-2"]);
    cluster.run(&["add", "meta"]);
    cluster.admin_stdout(&["node", "remove", "meta-1", "--yes"]);
    cluster.control("stop", &["meta-1"]);

    let address = cluster.description().process("meta-2").address;
    let remedy = format!(r#"none of the present metadata nodes: set it to ["meta-2={address}"]"#);
    cluster.wait_for_status("only gateway-2 could not start", |status| {
        status.problems.len() == 1
            && status
                .reports("gateway gateway-2 could not start again: its setting cluster.members")
            && status.reports(&remedy)
    });

    let others = ["gateway-1", "storage-1", "meta-2"];
    cluster.control("stop", &["gateway-2"]);
    cluster.control("kill", &others);
    cluster.control("start", &others);
    cluster.wait_for_status("the cluster is healthy", |status| {
        status.is_led() && status.problems.is_empty()
    });
    cluster.wait_until_writable();
    cluster.finish(&[]);
}

#[test]
fn cluster_without_a_gateway_has_a_problem() {
    let cluster = start("no-gateway", "--gateways=1");
    assert_refused(&cluster, &["node", "remove", "gateway-1"], "is a gateway");
    cluster.control("kill", &["gateway-1"]);
    cluster.wait_for_status("the outage is reported", |status| {
        status.reports("no gateway runs")
    });
    cluster.control("start", &["gateway-1"]);
    cluster.wait_for_status("the cluster is healthy", |status| {
        status.problems.is_empty()
    });
    cluster.finish(&[]);
}
