//! A metadata node whose master key does not open the store writes and deletes no backup, and every status names it.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::wait;

use crate::backup::{root_leader, start};
use crate::feature_gate::wait_for_json;
use crate::fixture::TIMEOUT;
use crate::restore::{assert_refused, json};

const OTHER_KEY: &str = "0f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a6978";

#[test]
fn node_that_has_missed_a_rotation_leaves_the_backups_to_another() {
    let place = Scratch::new("stale-key");
    let cluster = start_with_backup("stale-key", "--meta=3", place.path());
    let leader = root_leader(&cluster);
    let stale = if leader == "meta-1" {
        "meta-2"
    } else {
        "meta-1"
    };
    let common = cluster.directory().join("master.key");
    let old_key = fs::read_to_string(&common).unwrap();
    stop_and_give_key(&cluster, stale, &old_key);
    fs::write(&common, format!("{OTHER_KEY}\n{old_key}")).unwrap();
    wait_for_json(&cluster, "the old key may leave the file", |status| {
        let key = &status["master_keys"][1];
        key["state"] == "unused" || key["needed_at"].is_array()
    });
    fs::write(&common, OTHER_KEY).unwrap();
    cluster.control("start", &[stale]);

    let named = format!("metadata node {stale} cannot decrypt");
    for name in ["meta-1", "meta-2", "meta-3", "gateway-1"] {
        let names_the_node = || status_at(&cluster, name).contains(&named);
        assert!(
            wait::until(TIMEOUT, names_the_node),
            "{}",
            status_at(&cluster, name)
        );
    }
    let has_led_and_resigned = || {
        if cluster.log_of(stale).contains("handed over group 0") {
            return true;
        }
        cluster.admin(&["metadata-group", "transfer-leader", "0", stale]);
        false
    };
    assert!(wait::until(TIMEOUT, has_led_and_resigned));
    let verifies = || {
        cluster
            .admin(&["backup", "verify", "--wait"])
            .status
            .success()
    };
    assert!(wait::until(TIMEOUT, verifies));

    let status = json(&cluster, &["status"], 2);
    let mut keys = status["master_keys"].as_array().unwrap().iter();
    let in_use = keys.find(|key| key["secrets"] != 0).unwrap();
    assert_ne!(status["full_backup"]["node"], stale);
    assert_eq!(
        status["full_backup"]["master_keys"],
        serde_json::json!([in_use["id"]])
    );
    cluster.finish(&[]);
}

#[test]
fn only_node_changes_no_backup_while_its_key_is_unrelated() {
    let place = Scratch::new("unrelated-key");
    let cluster = start_with_backup("unrelated-key", "--meta=1", place.path());
    let own_file = stop_and_give_key(&cluster, "meta-1", OTHER_KEY);
    let before = points(place.path());
    cluster.control("start", &["meta-1"]);

    cluster.wait_for_status("the node is named", |status| {
        status.reports("metadata node meta-1 cannot decrypt") && status.reports("cannot begin")
    });
    assert_refused(
        &cluster.admin(&["backup", "now"]),
        "does not have master key",
    );
    let has_spared_the_disks = || {
        let activity = json(&cluster, &["activity"], 0);
        let mut jobs = activity["jobs"].as_array().unwrap().iter();
        jobs.any(|job| {
            let error = job["last_error"].to_string();
            job["name"] == "back up metadata changes" && error.contains("does not have master key")
        })
    };
    assert!(wait::until(TIMEOUT, has_spared_the_disks));
    assert_eq!(points(place.path()), before);

    cluster.control("stop", &["meta-1"]);
    fs::copy(cluster.directory().join("master.key"), own_file).unwrap();
    cluster.control("start", &["meta-1"]);
    cluster.wait_for_status("all is well", |status| status.problems.is_empty());
    json(&cluster, &["backup", "verify", "--wait"], 0);
    cluster.finish(&[]);
}

#[test]
fn retention_waits_while_a_point_needs_the_first_key_of_a_running_node() {
    let place = Scratch::new("key-in-use");
    let cluster = start_with_backup("key-in-use", "--meta=3", place.path());
    let first = root_leader(&cluster);
    let odd = if first == "meta-1" {
        "meta-2"
    } else {
        "meta-1"
    };
    let common = fs::read_to_string(cluster.directory().join("master.key")).unwrap();
    let own_file = stop_and_give_key(&cluster, odd, &format!("{OTHER_KEY}\n{common}"));
    cluster.control("start", &[odd]);
    let back_up_on = |name: &str| {
        let has_backed_up = || {
            cluster.admin(&["metadata-group", "transfer-leader", "0", name]);
            let ran = cluster.admin(&["backup", "now", "--wait"]);
            ran.status.success() && root_leader(&cluster) == name
        };
        assert!(wait::until(TIMEOUT, has_backed_up));
    };
    back_up_on(odd);
    let of_odd = points(place.path()).pop().unwrap();

    for _ in 0..3 {
        back_up_on(&first);
    }
    assert!(of_odd.exists() && points(place.path()).len() > 3);
    assert_refused(
        &cluster.admin(&["backup", "prune", "--yes"]),
        "may be in use elsewhere",
    );

    cluster.control("stop", &[odd]);
    fs::write(own_file, common).unwrap();
    cluster.control("start", &[odd]);
    let has_expired = || {
        back_up_on(&first);
        !of_odd.exists()
    };
    assert!(wait::until(TIMEOUT, has_expired));
    cluster.finish(&[]);
}

/// Starts a cluster with a secret and a backup, whose points expire at once.
fn start_with_backup(label: &str, nodes: &str, place: &Path) -> Cluster {
    let destination = format!("--set=backup.destination={}", place.display());
    let cluster = start(label, &[nodes, &destination, "--set=backup.retention=1ms"]);
    cluster.admin_stdout(&["user", "create", "--standalone", "zoe"]);
    json(&cluster, &["backup", "now", "--wait"], 0);
    cluster
}

/// Stops a node, and gives it a key file of its own, whose path is returned.
fn stop_and_give_key(cluster: &Cluster, name: &str, key: &str) -> PathBuf {
    cluster.control("stop", &[name]);
    let file = cluster.directory().join("own.key");
    // The copy has the mode of a key file.
    fs::copy(cluster.directory().join("master.key"), &file).unwrap();
    fs::write(&file, key).unwrap();
    let config = cluster.description().process(name).config.clone();
    let settings = fs::read_to_string(&config).unwrap();
    fs::write(config, settings.replace("/master.key", "/own.key")).unwrap();
    file
}

/// Returns the text of the status that one process gives.
fn status_at(cluster: &Cluster, name: &str) -> String {
    let description = cluster.description();
    let console = description.process(name).admin.to_string();
    let output = std::process::Command::new(cairn_dev_tests::server::binary().unwrap())
        .args(["admin", "--console-address", &console, "status", "--json"])
        .env("CAIRN_ROOT_ACCESS_KEY", &description.access_key)
        .env("CAIRN_ROOT_SECRET_KEY", &description.secret_key)
        .env("CAIRN_S3_REGION", &description.region)
        .output()
        .unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns the files of all points in a place.
fn points(place: &Path) -> Vec<PathBuf> {
    let histories = fs::read_dir(place).unwrap();
    let folders =
        histories.filter_map(|history| fs::read_dir(history.unwrap().path().join("points")).ok());
    let mut files: Vec<PathBuf> = folders.flatten().map(|file| file.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty());
    files
}
