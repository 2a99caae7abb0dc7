//! Disks are added, replaced and removed while their nodes run.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::wait::{poll, until};
use serde_json::Value;

use crate::fixture::{TIMEOUT, create_buckets, first_client, runtime, start_cluster};

const OBJECTS: u8 = 6;

/// Returns the rows of `cairn admin disk list` for one node.
pub(crate) fn disks_of(cluster: &Cluster, node: &str) -> Vec<Value> {
    let output = cluster.admin(&["disk", "list", "--json"]);
    print!("{}", String::from_utf8_lossy(&output.stderr));
    let mut disks: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap_or_default();
    disks.retain(|disk| disk["node"] == node);
    disks
}

/// Waits until the disks of a node are in these conditions, and those that are `in` are in service.
#[track_caller]
pub(crate) fn wait_for_conditions(cluster: &Cluster, node: &str, conditions: &[&str]) {
    let holds = || {
        let disks = disks_of(cluster, node);
        let is_settled = |disk: &Value| disk["condition"] != "in" || disk["state"] == "in service";
        let actual = disks.iter().map(|disk| &disk["condition"]);
        actual.eq(conditions) && disks.iter().all(is_settled)
    };
    assert!(until(TIMEOUT, holds), "{:#?}", disks_of(cluster, node));
}

#[track_caller]
pub(crate) fn assert_refused(cluster: &Cluster, arguments: &[&str], reason: &str) {
    let output = cluster.admin(arguments);
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {message}");
    assert!(message.contains(reason), "{arguments:?}: {message}");
}

fn start(label: &str) -> Cluster {
    let size = ["--meta=1", "--gateways=1", "--storage=3", "--profile=2+1"];
    start_cluster(label, &size)
}

fn restart(cluster: &Cluster, node: &str) {
    cluster.control("stop", &[node]);
    cluster.control("start", &[node]);
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn added_disk_outlasts_a_restart_and_removed_disk_stays_out() {
    let cluster = start("add-disk");
    let own = cluster.description().process("storage-1").data[0].clone();
    let foreign = cluster.description().process("storage-2").data[0].clone();
    let new = own.with_file_name("new-disk");
    let add = ["disk", "add", "storage-1", text(&new), "--json"];
    let dry_run = [&add[..], &["--dry-run"]].concat();
    let assert_both_refused = |reason| {
        assert_refused(&cluster, &dry_run, reason);
        assert_refused(&cluster, &add, reason);
    };
    assert_both_refused("does not exist");
    fs::create_dir(&new).unwrap();
    fs::write(new.join("notes"), "").unwrap();
    assert_both_refused("has no label and contains");
    fs::remove_file(new.join("notes")).unwrap();
    fs::copy(foreign.join("label"), new.join("label")).unwrap();
    assert_both_refused("belongs to node");
    fs::remove_file(new.join("label")).unwrap();
    assert_refused(&cluster, &["disk", "add", "storage-1", "disk"], "absolute");
    let nested = own.join("segments");
    assert_refused(
        &cluster,
        &["disk", "add", "storage-1", text(&nested)],
        "inside",
    );

    assert!(cluster.admin_stdout(&dry_run).contains("as a new disk"));
    assert_eq!(fs::read_dir(&new).unwrap().count(), 0);
    let add = || serde_json::from_str::<Value>(&cluster.admin_stdout(&add)).unwrap();
    let first = add();
    let second = add();
    assert!(first["is_new"] == true && second["is_new"] == false);
    assert_eq!(first["disk"], second["disk"]);
    restart(&cluster, "storage-1");
    wait_for_conditions(&cluster, "storage-1", &["in", "in"]);

    let own_name = format!("storage-1:{}", text(&own));
    let remove = |disk: &str| {
        cluster.admin_stdout(&["disk", "remove", disk, "--yes", "--wait", "--timeout=2m"])
    };
    remove(&own_name);
    let is_closed = || {
        cluster
            .log_of("storage-1")
            .contains("closed a disk that was removed")
    };
    assert!(until(TIMEOUT, is_closed));
    restart(&cluster, "storage-1");
    wait_for_conditions(&cluster, "storage-1", &["in"]);
    assert_eq!(disks_of(&cluster, "storage-1")[0]["disk"], first["disk"]);

    // The settings name only the removed disk, whose list ends with its successor. Both leave the machine in turn.
    let newest = own.with_file_name("newest-disk");
    fs::create_dir(&newest).unwrap();
    cluster.admin_stdout(&["disk", "add", "storage-1", text(&newest)]);
    let new_name = format!("storage-1:{}", text(&new));
    remove(&new_name);
    for removed in [&new, &own] {
        cluster.control("stop", &["storage-1"]);
        fs::remove_dir_all(removed).unwrap();
        cluster.control("start", &["storage-1"]);
        wait_for_conditions(&cluster, "storage-1", &["in"]);
        assert_eq!(disks_of(&cluster, "storage-1")[0]["path"], text(&newest));
    }
    cluster.finish(&[]);
}

#[test]
fn segments_that_vanish_under_a_node_are_rebuilt_on_the_same_disk() {
    let cluster = start("lost-segments");
    let runtime = runtime();
    let client = first_client(&cluster);
    let bucket = &create_buckets(&runtime, &cluster, "segments", 1)[0];
    let put = runtime.block_on(client.put(bucket, "key", vec![7; 50_000].into()));
    assert_eq!(put.unwrap().status, 200);
    let segments = cluster.description().process("storage-1").data[0].join("segments");
    let files = || {
        fs::read_dir(&segments)
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    let has_shard = || {
        let disks = disks_of(&cluster, "storage-1");
        disks
            .iter()
            .any(|disk| disk["live_bytes"].as_u64() > Some(0))
    };
    assert!(until(TIMEOUT, has_shard));

    files().for_each(|path| fs::remove_file(path).unwrap());

    assert!(until(TIMEOUT, || files().count() > 0));
    cluster.wait_for_status("it is healthy", |status| status.problems.is_empty());
    cluster.control("kill", &["storage-2"]);
    let get = runtime.block_on(client.get(bucket, "key"));
    assert_eq!(get.unwrap().body, vec![7; 50_000]);
    cluster.finish(&[]);
}

#[test]
fn disk_that_vanishes_is_noticed_replaced_and_rebuilt_without_a_restart() {
    let cluster = start("replace-disk");
    let runtime = runtime();
    let client = first_client(&cluster);
    let bucket = &create_buckets(&runtime, &cluster, "replace", 1)[0];
    for number in 0..OBJECTS {
        let put =
            runtime.block_on(client.put(bucket, &number.to_string(), vec![number; 50_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
    let directory = cluster.description().process("storage-1").data[0].clone();
    let name = format!("storage-1:{}", text(&directory));
    let replace = ["disk", "replace", &name];
    assert_refused(&cluster, &replace, "still in service");

    fs::remove_file(directory.join("label")).unwrap();
    // The command does not depend on the next periodic check.
    assert_refused(&cluster, &replace, "use an empty directory");
    wait_for_conditions(&cluster, "storage-1", &["gone"]);
    fs::remove_dir_all(&directory).unwrap();
    fs::create_dir(&directory).unwrap();
    let planned = cluster.admin_stdout(&["disk", "replace", &name, "--dry-run"]);
    assert!(planned.contains("in place of disk"), "{planned}");
    assert!(!directory.join("label").exists());
    cluster.admin_stdout(&replace);
    cluster.admin_stdout(&["repair", "--wait", "--timeout=2m"]);
    wait_for_conditions(&cluster, "storage-1", &["in"]);
    assert_refused(&cluster, &replace, "still in service");

    // Without a second node, every read needs the rebuilt shard.
    cluster.control("kill", &["storage-2"]);
    for number in 0..OBJECTS {
        let get = runtime.block_on(client.get(bucket, &number.to_string()));
        assert_eq!(get.unwrap().body, vec![number; 50_000]);
    }
    cluster.finish(&["disk is missing", "disk has failed"]);
}

#[test]
fn disks_that_were_missing_at_the_start_are_replaced_in_other_directories() {
    let cluster = start("replace-elsewhere");
    wait_for_conditions(&cluster, "storage-1", &["in"]);
    let own = cluster.description().process("storage-1").data[0].clone();
    let old = ["old-disk-1", "old-disk-2"].map(|name| {
        let path = own.with_file_name(name);
        fs::create_dir(&path).unwrap();
        let added = cluster.admin_stdout(&["disk", "add", "storage-1", text(&path), "--json"]);
        let added: Value = serde_json::from_str(&added).unwrap();
        (path, added["disk"].as_str().unwrap().to_owned())
    });
    wait_for_conditions(&cluster, "storage-1", &["in", "in", "in"]);
    cluster.control("stop", &["storage-1"]);
    for (path, _) in &old {
        fs::remove_dir_all(path).unwrap();
        fs::create_dir(path).unwrap();
    }
    cluster.control("start", &["storage-1"]);
    let status = || String::from_utf8(cluster.admin(&["status"]).stdout).unwrap();
    for (number, (path, disk)) in old.iter().enumerate().rev() {
        let is_reported = || status().contains(&format!("cannot use {}", text(path)));
        assert!(until(TIMEOUT, is_reported), "{}", status());
        let rows = disks_of(&cluster, "storage-1");
        let row = rows.iter().find(|row| row["disk"] == *disk).unwrap();
        assert_eq!(row["recorded_path"], text(path), "{row}");
        let new = own.with_file_name(format!("new-disk-{number}"));
        fs::create_dir(&new).unwrap();
        cluster.admin_stdout(&["disk", "replace", disk, "--path", text(&new)]);
    }

    let wait_until_healthy = || {
        wait_for_conditions(&cluster, "storage-1", &["in", "in", "in"]);
        let is_healthy = || cluster.admin(&["status"]).status.success();
        assert!(until(TIMEOUT, is_healthy), "{}", status());
    };
    wait_until_healthy();
    cluster.control("stop", &["storage-1"]);
    cluster.control("start", &["storage-1"]);
    wait_until_healthy();
    for (path, _) in &old {
        assert_eq!(fs::read_dir(path).unwrap().count(), 0, "{path:?}");
    }
    cluster.finish(&["failed to open a disk"]);
}

#[test]
fn grace_of_a_gone_disk_waits_while_its_node_opens_it() {
    let cluster = start("opening-disk");
    wait_for_conditions(&cluster, "storage-1", &["in"]);
    let grace_end_ms = || {
        let status: Value =
            serde_json::from_slice(&cluster.admin(&["status", "--json"]).stdout).ok()?;
        let ends = status["repair"]["grace_ends_ms"].as_object()?;
        ends.values().next()?.as_u64()
    };
    cluster.control("kill", &["storage-1"]);
    let first_end_ms = poll(TIMEOUT, grace_end_ms).unwrap();

    // The node hangs in the opening of its disk, where it reads this file.
    let epochs = cluster.description().process("storage-1").data[0].join("epochs");
    assert!(
        Command::new("mkfifo")
            .arg(&epochs)
            .status()
            .unwrap()
            .success()
    );
    cluster.control("start", &["storage-1"]);
    let is_postponed = || grace_end_ms() > Some(first_end_ms + 59 * 60 * 1000);
    assert!(until(TIMEOUT, is_postponed), "{:?}", grace_end_ms());

    cluster.control("kill", &["storage-1"]);
    fs::remove_file(epochs).unwrap();
    cluster.control("start", &["storage-1"]);
    wait_for_conditions(&cluster, "storage-1", &["in"]);
    cluster.finish(&[]);
}
