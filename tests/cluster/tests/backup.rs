//! `backup.destination` backs up a whole cluster, whichever node leads, and the status reports each way in which it
//! would not.

use std::fs;
use std::thread;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::fixture::{MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};
use crate::restore::{assert_refused, json};

/// Number of objects of 4 MiB whose backup takes far longer than a kill.
const OBJECT_COUNT: u64 = 16;

#[test]
fn requested_backup_ends_on_the_next_leader_after_a_kill() {
    let runtime = runtime();
    let place = Scratch::new("backup-kill");
    let destination = format!("--set=backup.destination={}", place.path().display());
    let cluster = start("backup-kill", &["--meta=3", &destination]);
    json(&cluster, &["backup", "now", "--wait"], 0);
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "later", 1).remove(0);
    for key in (0..OBJECT_COUNT).map(|number| number.to_string()) {
        let body = Pattern::of(&key, 0, 4 * MIB).bytes();
        let put = runtime.block_on(client.put(&bucket, &key, body));
        assert_eq!(put.unwrap().status, 200);
    }
    let leader = root_leader(&cluster);
    let scratch = cluster.description().process(&leader).data[0].join("full-backup");

    let ended = thread::scope(|scope| {
        let waiting = scope.spawn(|| json(&cluster, &["backup", "verify", "--wait"], 0));
        assert!(wait::until(TIMEOUT, || scratch.exists()));
        cluster.kill(&[&leader]);
        waiting.join().unwrap()
    });

    let successor = root_leader(&cluster);
    assert_eq!(ended["node"], format!("{successor}, with all objects"));
    assert!(ended["verified_ms"].is_u64(), "{ended}");
    assert_eq!(ended["not_covered"][0]["kind"], "keys-and-settings");
    let newest = json(&cluster, &["backup", "list"], 0)["points"][0].clone();
    assert_eq!(newest["time_ms"], ended["restorable_ms"]);
    assert_eq!(newest["objects"], OBJECT_COUNT);
    assert!(newest["len_bytes"].as_u64() > Some(OBJECT_COUNT * 4 * MIB));
    assert_eq!(newest["defects"], Value::Array(Vec::new()));

    assert!(scratch.exists());
    cluster.control("start", &[&leader]);
    assert!(wait::until(TIMEOUT, || !scratch.exists()));
    cluster.wait_for_status("all is well", |status| status.problems.is_empty());
    let exporters = || -> Vec<String> {
        let mut scrapes = cluster.scrapes(Role::Meta);
        scrapes.retain(|(_, scrape)| scrape.count("cairn_backup_restorable_time_seconds", &[]) > 0);
        scrapes.into_iter().map(|(name, _)| name).collect()
    };
    let is_only_leader = || exporters() == [root_leader(&cluster)];
    assert!(wait::until(TIMEOUT, is_only_leader), "{:?}", exporters());
    cluster.finish(&[]);
}

#[test]
fn destination_is_set_node_by_node_and_an_empty_place_needs_acceptance() {
    let scratch = Scratch::new("backup-node-by-node");
    let place = scratch.path().join("place");
    fs::create_dir(&place).unwrap();
    let cluster = start("backup-node-by-node", &["--meta=3"]);
    let of_metadata = json(&cluster, &["backup", "now", "--wait"], 0);
    assert_eq!(of_metadata["not_covered"][0]["kind"], "objects");
    assert_refused(&cluster.admin(&["backup", "list"]), "backup.destination");

    let set_destination = |name: &str| {
        let path = cluster.description().process(name).config.clone();
        let settings = fs::read_to_string(&path).unwrap();
        let section = format!("\n[backup]\ndestination = '{}'\n", place.display());
        fs::write(path, settings + &section).unwrap();
        cluster.control("stop", &[name]);
        cluster.control("start", &[name]);
    };
    set_destination("meta-1");
    cluster.wait_for_status("the settings differ", |status| {
        status.reports("have not agreed on [backup]") && status.reports("not set on meta-2")
    });
    set_destination("meta-2");
    set_destination("meta-3");
    cluster.wait_for_status("all is well", |status| status.problems.is_empty());
    let of_everything = json(&cluster, &["backup", "now", "--wait"], 0);
    assert_eq!(of_everything["is_of_everything"], true);
    let status = json(&cluster, &["status"], 0);
    assert_eq!(status["full_backup"]["location"], place.to_str().unwrap());
    assert_eq!(status["backup"]["location"], "the storage disks");

    fs::rename(&place, scratch.path().join("away")).unwrap();
    fs::create_dir(&place).unwrap();
    cluster.wait_for_status("the mark is missed", |status| {
        status.reports("accept-place backup")
    });
    json(&cluster, &["backup", "now", "--wait"], 2);
    json(&cluster, &["accept-place", "backup"], 0);
    cluster.wait_for_status("all is well", |status| status.problems.is_empty());
    json(&cluster, &["backup", "now", "--wait"], 0);
    cluster.finish(&[]);
}

#[test]
fn destination_that_would_be_lost_with_the_cluster_or_has_no_key_is_refused() {
    let runtime = runtime();
    let cluster = start("backup-itself", &["--meta=1"]);
    let bucket = create_buckets(&runtime, &cluster, "backups", 1).remove(0);
    let description = cluster.description();
    let secret = cluster.directory().join("backup.secret");
    fs::write(&secret, &description.secret_key).unwrap();
    cluster.run(&["down"]);
    cluster.run(&[
        "up",
        &format!("--set=backup.destination=s3://{bucket}/cairn"),
        &format!("--set=backup.endpoint={}", description.endpoints[0]),
        &format!("--set=backup.region={}", description.region),
        &format!("--set=backup.access_key={}", description.access_key),
        &format!("--set=backup.secret_key_file={}", secret.display()),
    ]);
    let failed = json(&cluster, &["backup", "now", "--wait"], 2);
    let error = failed["request_error"].to_string();
    assert!(error.contains("in this store itself"), "{failed}");

    cluster.run(&["down"]);
    let inside = description.process("meta-1").data[0].join("backup");
    let inside = format!("--set=backup.destination={}", inside.display());
    for (setting, reason) in [
        (inside.as_str(), "would be lost with the store"),
        ("--set=cluster.master_key_file=", "needs the master key"),
    ] {
        cluster.run(&["up", "--no-start", setting]);
        // The script fails or not, depending on whether the node has ended before it looks.
        let _ = cluster.try_run(&["start", "meta-1"]);
        let has_refused = || cluster.log_of("meta-1").contains(reason);
        assert!(wait::until(TIMEOUT, has_refused), "{reason}");
        cluster.run(&["down"]);
    }
    cluster.finish(&["backup.destination"]);
}

#[test]
fn shorter_retention_of_one_node_deletes_nothing_and_a_stored_setting_reaches_all_nodes() {
    let place = Scratch::new("backup-retention");
    let cluster = start(
        "backup-retention",
        &["--meta=3", "--set=backup.retention=30d"],
    );
    let shown = |name: &str| json(&cluster, &["config", "show", name], 0)["settings"][0].clone();
    let destination = format!("backup.destination={}", place.path().display());
    let is_set = || {
        cluster
            .admin(&["config", "set", &destination])
            .status
            .success()
    };
    assert!(wait::until(TIMEOUT, is_set));
    let refused = cluster.admin(&["config", "set", "backup.retention=1s"]);
    assert_refused(&refused, "is pinned by");
    let back_up = || json(&cluster, &["backup", "now", "--wait"], 0);
    back_up();

    let leader = root_leader(&cluster);
    let odd = if leader == "meta-1" {
        "meta-2"
    } else {
        "meta-1"
    };
    let path = cluster.description().process(odd).config.clone();
    let settings = fs::read_to_string(&path).unwrap();
    fs::write(&path, settings.replace("\"30d\"", "\"1ms\"")).unwrap();
    cluster.control("stop", &[odd]);
    cluster.control("start", &[odd]);
    let difference = format!("1ms on {odd} ({}, line", path.display());
    cluster.wait_for_status("the nodes differ", |status| status.reports(&difference));
    let is_leading = || {
        cluster
            .admin(&["metadata-group", "transfer-leader", "0", odd])
            .status
            .success()
            && root_leader(&cluster) == odd
    };
    assert!(wait::until(TIMEOUT, is_leading));
    let count = || {
        json(&cluster, &["backup", "list"], 0)["total"]
            .as_u64()
            .unwrap()
    };
    let before = count();
    for _ in 0..3 {
        cluster.admin(&["backup", "now", "--wait"]);
    }

    assert!(count() >= before + 3);
    let pruned = cluster.admin(&["backup", "prune", "--shorten", "--yes"]);
    assert_refused(&pruned, "have not agreed");
    assert_eq!(shown("backup.retention")["value"], "30d");
    assert_eq!(shown("backup.destination")["source"], "store");

    let target = ["type=webhook", "url=https://127.0.0.1:1", "ca_file=/absent"]
        .map(|setting| format!("events.targets.hook.{setting}"));
    cluster.admin(&[
        "config", "set", "--force", &target[0], &target[1], &target[2],
    ]);
    let is_named = || {
        let status = cluster.admin(&["status"]).stdout;
        String::from_utf8_lossy(&status).contains("cannot use the settings of events.targets")
    };
    assert!(wait::until(TIMEOUT, is_named));
    cluster.finish(&[]);
}

#[test]
fn deleted_bucket_comes_back_through_another_leader() {
    let runtime = runtime();
    let place = Scratch::new("backup-partial");
    let destination = format!("--set=backup.destination={}", place.path().display());
    let cluster = start("backup-partial", &["--meta=3", &destination]);
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "lost", 1).remove(0);
    let objects = [("inline", 100), ("blob", 3 * MIB)];
    let objects = objects.map(|(key, len)| (key, Pattern::of(key, 0, len).bytes()));
    for (key, body) in &objects {
        let put = runtime.block_on(client.put(&bucket, key, body.clone()));
        assert_eq!(put.unwrap().status, 200);
    }
    json(&cluster, &["backup", "now", "--wait"], 0);
    for (key, _) in &objects {
        runtime.block_on(client.delete(&bucket, key)).unwrap();
    }
    let deletion = Request::new("DELETE", format!("/{bucket}"));
    runtime.block_on(client.perform(deletion)).unwrap();
    cluster.admin_stdout(&["metadata-group", "transfer-leader", "0"]);

    let restored = json(&cluster, &["backup", "restore", &bucket], 0);

    assert!(restored["creates_bucket"] == true && restored["created"] == 2);
    for (key, body) in &objects {
        let got = runtime.block_on(client.get(&bucket, key)).unwrap();
        assert!(got.status == 200 && got.body == *body, "{key}");
    }
    cluster.finish(&[]);
}

pub(crate) fn start(label: &str, arguments: &[&str]) -> Cluster {
    let common = [
        "--storage=2",
        "--gateways=1",
        "--profile=1+1",
        "--set=meta.data_groups=2",
    ];
    start_cluster(label, &[&common[..], arguments].concat())
}

pub(crate) fn root_leader(cluster: &Cluster) -> String {
    let status = cluster.status();
    status.group(0).unwrap().leader.clone().unwrap()
}
