//! Every process reports a gateway that cannot store objects.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use cairn_dev_tests::fake_time;

use crate::fixture::start_cluster;

#[test]
fn gateway_whose_clock_is_behind_the_collection_horizon_is_named_by_the_others() {
    let arguments = [
        "--meta=1",
        "--storage=2",
        "--gateways=2",
        "--profile=1+1",
        "--set=workers.collect_interval_ms=200",
        "--set=workers.collect_age_ms=30000",
    ];
    let cluster = start_cluster("write-probe", &arguments);
    cluster.control("stop", &["gateway-2"]);
    // The cluster script itself does not run under libfaketime.
    let variables = fake_time::environment("-5m").map(|(name, value)| format!("{name}={value}"));
    let launcher = cluster.directory().join("launcher");
    let script = format!("#!/bin/sh\nshift\nexec env {} \"$@\"", variables.join(" "));
    fs::write(&launcher, script).unwrap();
    fs::set_permissions(&launcher, fs::Permissions::from_mode(0o700)).unwrap();
    let mut start = cluster.script(&["start", "gateway-2"]);
    let started = start.env("CLUSTER_EXEC", launcher).output().unwrap();
    assert!(started.status.success(), "{started:?}");

    // The command calls the first gateway.
    cluster.wait_for_status("the gateway is named", |status| {
        matches!(&status.problems[..], [only] if only.starts_with("gateway-2 cannot store"))
    });
    cluster.finish(&[]);
}
