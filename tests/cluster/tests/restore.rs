//! The metadata survives the loss of most of its nodes, by a backup or by one replica, and damage in its files.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::wait;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::fixture::{KIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};
use crate::identities::{self, user_and_session};

const METAS: [&str; 3] = ["meta-1", "meta-2", "meta-3"];

const START_STORAGE: [&str; 4] = ["start", "storage-1", "storage-2", "storage-3"];

/// Lengths of an inline object and of one with shards.
const LENS: [u64; 2] = [2 * KIB, 100 * KIB];

#[test]
fn lost_majority_is_restored_from_the_disks_and_then_from_one_replica() {
    let runtime = runtime();
    let cluster = start("restore");
    let mut kept = write(&runtime, &cluster, "in-snapshot");
    let callers = |name| user_and_session(&cluster.roots()[0], name);
    let mut kept_callers = callers("in-snapshot").to_vec();
    let writer = json(&cluster, &["backup", "now", "--wait"], 0)["node"].clone();
    cluster.admin_stdout(&["metadata-group", "transfer-leader", "0"]);
    // All data keys now need a version of the cluster key that only the log of the backup has.
    cluster.admin_stdout(&["key", "rotate", "default"]);
    kept.extend(write(&runtime, &cluster, "in-log"));
    kept_callers.extend(callers("in-log"));
    let verified = verify_backup(&cluster);
    assert_ne!(verified["node"], writer, "{verified}");
    assert_refused(
        &restore(&cluster, "meta-1", &["--from-disks"]),
        "runs as a metadata node",
    );

    let old = lose_metadata_nodes(&cluster);
    let planned = restore(&cluster, "meta-2", &["--from-disks", "--dry-run", "--json"]);
    assert!(planned.status.success(), "{planned:?}");
    assert_eq!(verdict(&planned), [Some(true), Some(false), Some(false)]);
    assert_eq!(
        fs::read_dir(directory(&cluster, "meta-2")).unwrap().count(),
        0
    );
    let restored = restore(&cluster, "meta-2", &["--from-disks"]);
    assert!(restored.status.success(), "{restored:?}");
    come_up(&cluster);
    assert_readable(&runtime, &cluster, &kept);
    assert_eq!(json(&cluster, &["collector", "status"], 0)["is_on"], false);
    json(&cluster, &["promote"], 0);
    let census = json(&cluster, &["census"], 0);
    assert_eq!(census["under_replicated_versions"], 0, "{census}");
    kept.extend(write(&runtime, &cluster, "restored"));
    kept_callers.extend(callers("restored"));
    verify_backup(&cluster);

    assert_old_majority_is_kept_out(&cluster, &old);

    restore_from_the_only_replica(&cluster);
    kept.extend(write(&runtime, &cluster, "at-last"));
    let statuses: Vec<_> = kept_callers.iter().map(identities::status).collect();
    assert_eq!(statuses, [200; 6]);
    assert_readable(&runtime, &cluster, &kept);
    cluster.finish(&["from before the cluster was restored"]);
}

/// Returns the fields of a dry run by which `cairn-cluster recover` chooses a source.
fn verdict(output: &std::process::Output) -> [Option<bool>; 3] {
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    ["has_disks", "is_damaged", "lacks_disks"].map(|field| printed[field].as_bool())
}

/// Loses all metadata nodes but `meta-2`, and starts the cluster from its replica.
fn restore_from_the_only_replica(cluster: &Cluster) {
    assert_refused(
        &restore(cluster, "meta-2", &["--from-replica"]),
        "runs as a metadata node",
    );
    cluster.run(&["down"]);
    for name in ["meta-1", "meta-3"] {
        take_directory(cluster, name, "refused");
    }
    let restored = restore(cluster, "meta-2", &["--from-replica"]);
    assert!(restored.status.success(), "{restored:?}");
    assert!(
        directory(cluster, "meta-2")
            .join("damaged-1/db/CURRENT")
            .exists()
    );
    come_up(cluster);
}

#[test]
fn disks_alone_restore_all_metadata_after_an_election_a_drain_and_the_loss_of_a_node() {
    let runtime = runtime();
    let cluster = start("restore-disks");
    let mut kept = write(&runtime, &cluster, "in-snapshot");
    let first = json(&cluster, &["backup", "now", "--wait"], 0);
    cluster.admin_stdout(&["metadata-group", "transfer-leader", "0"]);
    kept.extend(write(&runtime, &cluster, "in-log"));
    let callers = user_and_session(&cluster.roots()[0], "in-log");
    let second = verify_backup(&cluster);
    assert_eq!(second["snapshot_ms"], first["snapshot_ms"]);
    cluster.run(&["add", "storage"]);
    assert_refused(
        &cluster.admin(&["node", "remove", "storage-1"]),
        "use the disks",
    );
    cluster.run(&["remove", "storage-1"]);
    json(&cluster, &["repair", "--wait"], 0);
    cluster.run(&["down"]);
    for name in METAS {
        take_directory(&cluster, name, "old");
    }

    let planned = restore(&cluster, "meta-2", &["--from-disks", "--dry-run", "--json"]);
    assert_eq!(verdict(&planned), [None, None, Some(true)]);
    cluster.run(&["start", "storage-3", "storage-4"]);
    let restored = restore(&cluster, "meta-2", &["--from-disks"]);
    let text = String::from_utf8_lossy(&restored.stdout);
    assert!(
        restored.status.success() && text.contains("storage-2"),
        "{restored:?}"
    );
    cluster.run(&["start", "meta-1", "meta-2", "meta-3", "gateway-1"]);
    for name in ["storage-3", "storage-4", "gateway-1"] {
        let health = || cluster.description().process(name).health("/-/ready");
        assert!(
            wait::until(TIMEOUT, || health().is_some_and(|(code, _)| code == 200)),
            "{name}: {:?}",
            health()
        );
    }
    assert_readable(&runtime, &cluster, &kept);
    assert_eq!(callers.each_ref().map(identities::status), [200; 2]);
    cluster.run(&["up"]);
    cluster.finish(&[]);
}

#[test]
fn objects_that_were_converted_after_the_last_backup_survive_a_restore() {
    let runtime = runtime();
    let arguments = [
        "--meta=1",
        "--storage=3",
        "--gateways=1",
        "--profile=1+0",
        "--set=meta.data_groups=2",
        "--set=backup.interval=1h",
        "--set=storage.read_grace_ms=0",
        "--set=workers.reclaim_interval_ms=100",
    ];
    let cluster = start_cluster("restore-converted", &arguments);
    let kept = write(&runtime, &cluster, "kept");
    cluster.run(&["down"]);
    cluster.run(&["up", "--set=pool.profile=1+1"]);
    let has_new_pool = || cluster.admin_stdout(&["placement-group"]).contains("1+1");
    assert!(wait::until(TIMEOUT, has_new_pool));
    json(&cluster, &["backup", "now", "--wait"], 0);

    json(&cluster, &["convert", "--all", "--wait"], 0);
    let held = json(&cluster, &["backup"], 0)["held_bytes"].as_u64();
    assert_eq!(held.unwrap() / LENS[1], 2, "both old copies are kept");

    // An orderly stop would complete the backup.
    cluster.kill(&["meta-1"]);
    cluster.run(&["down"]);
    take_directory(&cluster, "meta-1", "old");
    cluster.run(&START_STORAGE);
    let restored = restore(&cluster, "meta-1", &["--from-disks"]);
    assert!(restored.status.success(), "{restored:?}");
    cluster.run(&["up"]);
    assert_readable(&runtime, &cluster, &kept);

    json(&cluster, &["convert", "--all", "--wait"], 0);
    assert_eq!(
        json(&cluster, &["backup", "now", "--wait"], 0)["held_bytes"],
        0
    );
    assert_readable(&runtime, &cluster, &kept);
    cluster.finish(&[]);
}

#[test]
fn groups_that_were_added_while_a_node_was_down_get_the_new_buckets_and_are_restored() {
    let runtime = runtime();
    let cluster = start("add-groups");
    let mut kept = write(&runtime, &cluster, "before");
    json(&cluster, &["backup", "now", "--wait"], 0);
    for (total, reason) in [
        (
            "--total=1",
            "2 to 1000, not 1: data groups cannot be removed",
        ),
        ("--total=1001", "cannot have more data groups"),
    ] {
        assert_refused(&cluster.admin(&["metadata-group", "add", total]), reason);
    }
    json(
        &cluster,
        &["metadata-group", "add", "--total=9", "--dry-run"],
        0,
    );
    cluster.control("stop", &["meta-3"]);

    for added in [2, 0] {
        assert_eq!(
            json(&cluster, &["metadata-group", "add", "--total=4"], 0)["added"],
            added
        );
    }
    come_up(&cluster);
    let applied = || {
        ["3", "4"].map(|group| {
            let labels = [("group", group)];
            cluster.metric_sum(Role::Meta, "cairn_raft_entries_applied_total", &labels)
        })
    };
    let before = applied();
    kept.extend(write(&runtime, &cluster, "after"));
    // Three replicas apply the creation of a bucket and two writes.
    assert!(wait::until(TIMEOUT, || applied()
        .iter()
        .zip(before)
        .all(|(now, before)| *now >= before + 9)));
    verify_backup(&cluster);

    lose_metadata_nodes(&cluster);
    let restored = restore(&cluster, "meta-2", &["--from-disks"]);
    assert!(restored.status.success(), "{restored:?}");
    come_up(&cluster);
    assert_eq!(cluster.status().groups.len(), 5);
    assert_readable(&runtime, &cluster, &kept);
    cluster.finish(&[]);
}

#[test]
fn flipped_bit_in_a_table_is_found_by_the_scrub() {
    let runtime = runtime();
    let cluster = start("meta-scrub");
    let kept = write(&runtime, &cluster, "scrubbed");

    // A start turns the write-ahead log into table files.
    cluster.control("stop", &["meta-3"]);
    cluster.control("start", &["meta-3"]);
    let is_ready = || {
        matches!(
            cluster.description().process("meta-3").health("/-/ready"),
            Some((200, _))
        )
    };
    assert!(wait::until(TIMEOUT, is_ready));
    json(&cluster, &["scrub", "start", "--wait"], 0);
    assert!(!cluster.log_of("meta-3").contains("unknown layout"));
    let label = directory(&cluster, "meta-3").join("NODE");
    let old_label = fs::read(&label).unwrap();
    let tables = files(&directory(&cluster, "meta-3").join("db")).into_iter();
    let tables = tables.filter(|path| path.extension().is_some_and(|kind| kind == "sst"));
    let table = tables
        .max_by_key(|path| fs::metadata(path).unwrap().len())
        .unwrap();
    // RocksDB reads the block before the footer only when it opens the file. Damage in a data block could be found
    // first by any other reader, such as a new leader.
    let before_footer = |len| len - 64;
    flip_bit_at(&table, before_footer);
    cluster.admin_stdout(&["scrub", "start"]);
    let has_stopped = || cluster.log_of("meta-3").contains("start this node again");
    assert!(wait::until(TIMEOUT, has_stopped));
    assert!(
        cluster
            .log_of("meta-3")
            .contains("the scrub found a damaged metadata file")
    );
    cluster.run(&["stop", "meta-3"]);
    // The record of the scrub must be enough, because a start does not read every block.
    flip_bit_at(&table, before_footer);
    cluster.control("start", &["meta-3"]);
    assert!(wait::until(TIMEOUT, is_ready));
    assert_ne!(fs::read(&label).unwrap(), old_label);
    let scrape = cluster.description().process("meta-3").scrape().unwrap();
    assert_eq!(
        scrape.count("cairn_meta_scrub_damaged_files", &[("cause", "table")]),
        1
    );
    assert_readable(&runtime, &cluster, &kept);
    cluster.finish(&["is damaged"]);
}

fn start(label: &str) -> Cluster {
    let arguments = [
        "--storage=3",
        "--gateways=1",
        "--profile=2+1",
        "--set=meta.data_groups=2",
        "--set=backup.interval=200ms",
    ];
    start_cluster(label, &arguments)
}

/// Makes a trial restore of the backup on the disks. The command exits with 2, because the objects have no backup.
#[track_caller]
fn verify_backup(cluster: &Cluster) -> Value {
    let report = json(cluster, &["backup", "verify", "--wait"], 2);
    assert!(report["request_error"].is_null(), "{report}");
    report
}

/// Empties all metadata nodes, and leaves only the storage nodes running. Returns the paths of the old directories.
fn lose_metadata_nodes(cluster: &Cluster) -> [PathBuf; 3] {
    cluster.run(&["down"]);
    let old = METAS.map(|name| take_directory(cluster, name, "old"));
    cluster.run(&START_STORAGE);
    old
}

/// Starts all processes, and waits until every group has three voters with the same contents.
fn come_up(cluster: &Cluster) {
    cluster.run(&["up"]);
    cluster.wait_for_status("the metadata nodes have joined", |status| {
        let mut groups = status.groups.iter();
        status.problems.is_empty()
            && groups.all(|group| group.voters == METAS && group.agrees() == Some(true))
    });
}

/// Creates a bucket in each data group with objects of both `LENS`, and returns the buckets.
fn write(runtime: &Runtime, cluster: &Cluster, label: &str) -> Vec<String> {
    let buckets = create_buckets(runtime, cluster, label, 2);
    let client = first_client(cluster);
    for bucket in &buckets {
        for (key, len) in LENS.into_iter().enumerate() {
            let body = Pattern::of(bucket, 0, len).bytes();
            let put = runtime
                .block_on(client.put(bucket, &key.to_string(), body))
                .unwrap();
            assert_eq!(put.status, 200, "{}", put.text());
        }
    }
    buckets
}

fn assert_readable(runtime: &Runtime, cluster: &Cluster, buckets: &[String]) {
    let client = first_client(cluster);
    for bucket in buckets {
        for (key, len) in LENS.into_iter().enumerate() {
            let got = runtime
                .block_on(client.get(bucket, &key.to_string()))
                .unwrap();
            assert_eq!(got.status, 200, "{bucket}/{key}: {}", got.text());
            assert!(
                got.body == Pattern::of(bucket, 0, len).bytes(),
                "{bucket}/{key}"
            );
        }
    }
}

/// Runs `cairn admin`, checks its exit code, and returns its result.
#[track_caller]
pub(crate) fn json(cluster: &Cluster, arguments: &[&str], code: i32) -> Value {
    let timeout = if arguments.contains(&"--wait") {
        &["--timeout", "1m"][..]
    } else {
        &[]
    };
    let output = cluster.admin(&[arguments, timeout, &["--json"]].concat());
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

fn restore(cluster: &Cluster, name: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(binary().unwrap());
    command.args(["admin", "restore-metadata", "--config"]);
    command.arg(&cluster.description().process(name).config);
    command.args(arguments).output().unwrap()
}

#[track_caller]
pub(crate) fn assert_refused(output: &Output, reason: &str) {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains(reason),
        "{output:?}"
    );
}

/// Brings back `meta-1` and `meta-3` from before the restore, a majority of the old cluster. Afterwards, `meta-2`
/// is the only replica of the restored one.
fn assert_old_majority_is_kept_out(cluster: &Cluster, old: &[PathBuf; 3]) {
    let names = ["meta-1", "meta-3"];
    cluster.control("stop", &METAS);
    for (name, old) in names.into_iter().zip([&old[0], &old[2]]) {
        take_directory(cluster, name, "lost");
        fs::rename(old, directory(cluster, name)).unwrap();
    }
    cluster.control("start", &names);
    let description = cluster.description();
    let is_refused_by_disks = || {
        let mut status = Command::new(binary().unwrap());
        status.args(["admin", "status", "--config"]);
        status.arg(&description.process("meta-1").config);
        status.env("CAIRN_ROOT_ACCESS_KEY", &description.access_key);
        status.env("CAIRN_ROOT_SECRET_KEY", &description.secret_key);
        let shown = String::from_utf8(status.output().unwrap().stdout).unwrap();
        shown.contains("not a metadata node of the restored cluster")
    };
    assert!(wait::until(TIMEOUT, is_refused_by_disks));

    cluster.kill(&names);
    cluster.control("start", &["meta-2"]);
    let is_listening = || description.process("meta-2").health("/-/ready");
    let is_listening = || is_listening().is_some_and(|(_, reason)| !reason.contains("starting"));
    assert!(wait::until(TIMEOUT, is_listening));
    // The script fails or not, depending on whether the nodes have ended before it looks.
    let _ = cluster.try_run(&[&["start"], &names[..]].concat());
    for name in names {
        let has_refused = || {
            cluster
                .log_of(name)
                .contains("from before the cluster was restored")
        };
        assert!(wait::until(TIMEOUT, has_refused), "{name}");
    }
}

fn directory(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.description().process(name).data[0].clone()
}

/// Replaces the directory of a metadata node by an empty one, and returns the new path of the old one.
fn take_directory(cluster: &Cluster, name: &str, suffix: &str) -> PathBuf {
    let path = directory(cluster, name);
    let taken = path.with_extension(suffix);
    fs::rename(&path, &taken).unwrap();
    fs::create_dir(path).unwrap();
    taken
}

/// Returns all files below a directory, in order.
fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut all: Vec<PathBuf> = paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect();
    all.sort();
    all
}

fn flip_bit_at(path: &Path, offset_for_len: fn(usize) -> usize) {
    let bytes = fs::read(path).unwrap();
    let at = offset_for_len(bytes.len());
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
}
