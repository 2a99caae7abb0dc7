//! Storage classes on storage nodes of their own, and in a cold tier.

use std::fs;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::wait;

use crate::fixture::{MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};

const SMALL: [&str; 3] = ["--storage=2", "--gateways=1", "--set=meta.data_groups=1"];

#[test]
fn class_stays_on_its_nodes_through_an_outage_growth_and_a_drain() {
    let runtime = runtime();
    let cluster = start_cluster("class-pool", &[&SMALL[..], &["--meta=1"]].concat());
    let add_hdd_node = || {
        let mut add = cluster.script(&["add", "storage"]);
        let added = add.env("CAIRN_STORAGE_DISK_CLASS", "hdd").output().unwrap();
        assert!(added.status.success(), "{added:?}");
    };
    add_hdd_node();
    add_hdd_node();
    cluster.admin_stdout(&[
        "storage-class",
        "set",
        "STANDARD_IA",
        "--profile=1+1",
        "--disk-class=hdd",
        "--yes",
    ]);
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "classes", 1).remove(0);
    let content = Pattern::of("key", 0, MIB).bytes();
    let put = |key, class| {
        let put = Request::key("PUT", &bucket, key).header("x-amz-storage-class", class);
        let response = runtime
            .block_on(client.send(put.body(content.clone())))
            .unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
    };
    put("hot", "STANDARD");
    put("cold", "STANDARD_IA");
    await_stored_mib(&cluster, &[1, 1, 1, 1]);

    cluster.kill(&["storage-4"]);
    cluster.wait_for_status("a node is down", |status| status.nodes_in("down") == 1);
    put("fallback", "STANDARD_IA");
    await_stored_mib(&cluster, &[2, 2, 1]);
    let mut start = cluster.script(&["start", "storage-4"]);
    assert!(
        start
            .env("CAIRN_STORAGE_DISK_CLASS", "hdd")
            .output()
            .unwrap()
            .status
            .success()
    );
    await_stored_mib(&cluster, &[1, 1, 2, 2]);

    add_hdd_node();
    cluster.admin_stdout(&["node", "drain", "storage-3", "--wait", "--yes"]);
    await_stored_mib(&cluster, &[1, 1, 0, 2, 2]);
    for key in ["hot", "cold", "fallback"] {
        assert!(
            runtime.block_on(client.get(&bucket, key)).unwrap().body == content,
            "{key}"
        );
    }
    cluster.finish(&[]);
}

#[test]
fn next_leader_restores_and_deletes_what_its_predecessor_has_archived() {
    let runtime = runtime();
    let scratch = Scratch::new("class-remote");
    let tier = Server::start(&Options::new(&scratch, scratch.disks(1)));
    runtime
        .block_on(tier.client().create_bucket("cold"))
        .unwrap();
    let copies = || {
        let mut keys = runtime.block_on(tier.client().list_keys("cold")).unwrap();
        keys.retain(|key| !key.starts_with("mark-"));
        keys
    };
    let secret = scratch.path().join("secret");
    fs::write(&secret, SECRET_KEY).unwrap();
    let settings = [
        "--set=lifecycle.day=1s",
        "--set=tiers.cold.url=s3://cold",
        &format!("--set=tiers.cold.endpoint=http://{}", tier.options().s3),
        &format!("--set=tiers.cold.access_key={ACCESS_KEY}"),
        &format!("--set=tiers.cold.secret_key_file={}", secret.display()),
    ];
    let cluster = start_cluster("class-tier", &[&SMALL[..], &settings].concat());
    cluster.admin_stdout(&["storage-class", "set", "GLACIER", "--tier=cold"]);
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "tier", 1).remove(0);
    let request = |method| Request::key(method, &bucket, "key");
    let send = |request| runtime.block_on(client.send(request)).unwrap();
    let content = Pattern::of("key", 0, 9 * MIB).bytes();

    let put = request("PUT").header("x-amz-storage-class", "GLACIER");
    assert_eq!(send(put.body(content.clone())).status, 200);
    assert!(wait::until(TIMEOUT, || send(request("GET")).status == 403));
    await_stored_mib(&cluster, &[0, 0]);
    assert!(wait::until(TIMEOUT, || copies().len() == 1));
    let report = cluster.admin_stdout(&["fsck"]);
    assert!(report.contains("tier cold: 1 archived version"), "{report}");

    let status = cluster.wait_for_status("all groups have three voters", |status| {
        status.is_led() && status.groups.iter().all(|group| group.voters.len() == 3)
    });
    cluster.kill(&[status.group(1).unwrap().leader.as_ref().unwrap()]);
    let restore = request("POST").query("restore", "");
    assert_eq!(
        send(restore.body("<RestoreRequest><Days>1000</Days></RestoreRequest>")).status,
        202
    );
    assert!(wait::until(TIMEOUT, || send(request("GET")).body == content));
    assert_eq!(send(request("DELETE")).status, 204);
    assert!(wait::until(TIMEOUT, || copies().is_empty()));

    tier.kill();
    let put = request("PUT").header("x-amz-storage-class", "GLACIER");
    assert_eq!(send(put.body("waits for the tier")).status, 200);
    cluster.wait_for_status("a metadata node reports the tier", |status| {
        status.reports("to the cold tier cold fail")
    });
    cluster.finish(&[]);
}

/// Waits until the running storage nodes hold these whole MiB of shards.
#[track_caller]
fn await_stored_mib(cluster: &Cluster, expected: &[u64]) {
    let stored = || -> Vec<u64> {
        let scrapes = cluster.scrapes(Role::Storage).into_iter();
        scrapes
            .map(|(_, scrape)| scrape.count("cairn_disk_live_bytes", &[]) / MIB)
            .collect()
    };
    assert!(
        wait::until(TIMEOUT, || stored() == expected),
        "{:?}",
        stored()
    );
}
