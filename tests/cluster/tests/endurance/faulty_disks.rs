//! Disks whose syncs are slow or fail are noticed and avoided.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::wait::until;

use crate::disks::{disks_of, wait_for_conditions};
use crate::fixture::{
    TIMEOUT, create_buckets, first_client, runtime, start_cluster_with_environment,
};

/// Contents of the file `fault`; see `faulty_sync.c`.
const SLOW: &str = "0";
const EIO: &str = "5";
const EROFS: &str = "30";

/// Starts four nodes with one disk each. A write needs three of them.
fn start() -> Cluster {
    let size = ["--meta=1", "--gateways=1", "--storage=4", "--profile=2+2"];
    start_cluster_with_environment("faulty-disks", &size, |scratch| {
        let library = scratch.join("faulty_sync.so");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/endurance/faulty_sync.c");
        let mut compiler = Command::new("cc");
        compiler
            .args(["-std=gnu23", "-shared", "-fPIC", "-o"])
            .args([&library, &source]);
        assert!(compiler.status().unwrap().success());
        vec![("LD_PRELOAD".to_owned(), library.display().to_string())]
    })
}

#[test]
#[ignore = "needs a minute: make endurance"]
fn slow_read_only_and_failed_disks_are_noticed_and_written_around() {
    let cluster = start();
    let runtime = runtime();
    let client = first_client(&cluster);
    let bucket = &create_buckets(&runtime, &cluster, "faulty", 1)[0];
    let put = |key: &str| {
        let put = runtime.block_on(client.put(bucket, key, vec![7; 50_000].into()));
        assert_eq!(put.unwrap().status, 200);
    };
    let fault = |node: &str| cluster.description().process(node).data[0].join("fault");
    let inject = |node: &str, kind: &str, condition: &str| {
        fs::write(fault(node), kind).unwrap();
        let is_noticed = || {
            put("traffic");
            disks_of(&cluster, node)
                .iter()
                .any(|disk| disk["condition"] == condition)
        };
        assert!(
            until(TIMEOUT, is_noticed),
            "{:#?}",
            disks_of(&cluster, node)
        );
    };
    let gateway = || cluster.description().process("gateway-1").scrape().unwrap();

    inject("storage-1", SLOW, "slow");
    let is_left_out = || {
        let left_out = || gateway().count("cairn_engine_left_out_shards_total", &[]);
        let before = left_out();
        (0..5).for_each(|_| put("traffic"));
        left_out() == before + 5
    };
    assert!(until(TIMEOUT, is_left_out));
    fs::remove_file(fault("storage-1")).unwrap();
    wait_for_conditions(&cluster, "storage-1", &["in"]);

    put("kept");
    cluster.admin_stdout(&["repair", "--wait", "--timeout=2m"]);
    inject("storage-2", EROFS, "readonly");
    inject("storage-3", EIO, "failed");
    // Two disks are left, so the read needs the read-only one.
    cluster.control("kill", &["storage-4"]);
    let get = runtime.block_on(client.get(bucket, "kept"));
    assert_eq!(get.unwrap().body, vec![7; 50_000]);
    cluster.finish(&["disk is missing", "disk has failed", "disk is read-only"]);
}
