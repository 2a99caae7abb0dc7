//! A backup of everything comes back on other machines: a cluster on a cluster or a server, and a server on a cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, binary};
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::fixture::{KIB, MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};

/// Lengths of an inline object, a narrow blob, and a blob that spans two packs.
const LENS: [u64; 3] = [2 * KIB, 100 * KIB, 9 * MIB];

#[test]
fn cluster_is_restored_onto_another_layout_through_interruptions_beside_its_original() {
    let place = Scratch::new("new-layout-place");
    let (original, buckets) = backed_up_cluster("new-layout", place.path());
    let layout = ["--storage=2", "--disks=2", "--profile=2+2", "--gateways=1"];
    let new = original.prepare_successor(&layout);
    let restore = |cluster: &Cluster| {
        let config = cluster.description().process("meta-1").config.clone();
        cairn_restore(place.path(), &["--config".as_ref(), &config])
    };
    assert_refused(&restore(&original), "runs as a metadata node");
    new.control("start", &["meta-2"]);
    for _ in 0..2 {
        let restored = restore(&new);
        assert!(restored.status.success(), "{restored:?}");
    }

    new.control("start", &["meta-1", "meta-3"]);
    new.wait_for_status("the restore waits for disks", |status| {
        status.reports("waiting for disks") && status.disks.is_empty()
    });
    for command in ["promote", "fsck"] {
        assert_refused(&new.admin(&[command]), "is being restored");
    }
    let pack = largest_file(place.path());
    let aside = pack.with_extension("aside");
    fs::rename(&pack, &aside).unwrap();
    fs::create_dir(&pack).unwrap();
    new.control("start", &["storage-1", "storage-2"]);
    let mut gateway = new.script(&["start", "gateway-1"]).spawn().unwrap();
    new.wait_for_status("the restore is stuck", |status| {
        let mut groups = status.groups.iter();
        status.reports("cannot read the backup") && groups.all(|group| group.voters.len() == 3)
    });
    assert!(gateway.wait().unwrap().success());
    assert_is_restoring(&new, &buckets[0]);

    let leader = new.status().groups[0].leader.clone().unwrap();
    new.kill(&[&leader]);
    fs::remove_dir(&pack).unwrap();
    fs::rename(&aside, &pack).unwrap();
    new.wait_until_writable();
    new.admin_stdout(&["restore", "--wait", "--timeout=1m"]);
    assert_readable(&first_client(&new), &buckets);
    new.control("start", &[&leader]);
    new.wait_for_status("only the new disks are known", |status| {
        status.problems.is_empty() && status.disks.len() == 4
    });
    new.admin_stdout(&["fsck"]);
    assert_readable(&first_client(&original), &buckets);
    assert_eq!(original.status().problems, Vec::<String>::new());

    assert_old_disk_is_kept_out(&original, &new);
    new.finish(&["the disks are from before"]);
}

#[test]
fn restore_notices_a_running_node_that_has_replaced_the_configured_members() {
    let place = Scratch::new("later-member-place");
    let (cluster, _) = backed_up_cluster("later-member", place.path());
    cluster.run(&["add", "meta"]);
    cluster.admin_stdout(&["node", "remove", "meta-1", "--yes"]);
    cluster.control("stop", &["meta-1"]);

    let config = cluster.description().process("meta-2").config.clone();
    let refused = cairn_restore(place.path(), &["--config".as_ref(), &config]);

    assert_refused(&refused, "runs as a metadata node");
    cluster.finish(&[]);
}

#[test]
fn cluster_is_restored_onto_a_server_and_that_by_a_setting_onto_a_cluster() {
    let scratch = Scratch::new("new-shape-server");
    let [first, second] = ["first", "second"].map(|name| scratch.path().join(name));
    fs::create_dir(&first).unwrap();
    fs::create_dir(&second).unwrap();
    let (original, buckets) = backed_up_cluster("new-shape", &first);
    original.run(&["down"]);
    let key = original.directory().join("master.key");
    let disks = scratch.disks(2);
    let arguments: [&Path; 4] = ["--master-key-file".as_ref(), &key, &disks[0], &disks[1]];
    let restored = cairn_restore(&first, &arguments);
    assert!(restored.status.success(), "{restored:?}");
    let options = Options {
        subcommand: "serve",
        ..Options::new(&scratch, disks)
    };
    let options = options
        .env("CAIRN_CLUSTER_MASTER_KEY_FILE", key.to_str().unwrap())
        .env("CAIRN_BACKUP_DESTINATION", second.to_str().unwrap());
    let server = Server::start(&options);
    assert_readable(&server.client(), &buckets);
    for command in [&["promote"][..], &["backup", "now", "--wait"]] {
        let ran = server.admin(command);
        assert!(ran.status.success(), "{}{}", ran.stdout, ran.stderr);
    }
    server.kill();

    let destination = format!("--set=backup.destination={}", second.display());
    let setting = "--set=backup.restore_point=latest";
    let layout = ["--storage=2", "--profile=1+1", "--gateways=1"];
    let new = original.prepare_successor(&[&layout[..], &[&destination, setting]].concat());
    new.run(&["up"]);
    assert_readable(&first_client(&new), &buckets);

    // The setting stays, and a first member without its directory still joins the living cluster.
    let later = write(&new, "later");
    new.wait_for_status("all metadata nodes vote", |status| {
        status.groups.iter().all(|group| group.voters.len() == 3)
    });
    new.run(&["down"]);
    fs::remove_dir_all(&new.description().process("meta-1").data[0]).unwrap();
    new.run(&["up"]);
    assert_readable(&first_client(&new), &later);
    new.finish(&[]);
}

/// Starts a cluster that has a point at `place`, and returns it with its buckets.
fn backed_up_cluster(label: &str, place: &Path) -> (Cluster, Vec<String>) {
    let destination = format!("--set=backup.destination={}", place.display());
    let layout = ["--meta=1", "--storage=3", "--profile=2+1", "--gateways=1"];
    let settings = ["--set=meta.data_groups=2", &destination];
    let cluster = start_cluster(label, &[&layout[..], &settings].concat());
    let buckets = write(&cluster, "kept");
    cluster.admin_stdout(&["backup", "now", "--wait", "--timeout=1m"]);
    (cluster, buckets)
}

/// Creates a bucket in each data group with objects of all `LENS`, and returns the buckets.
fn write(cluster: &Cluster, label: &str) -> Vec<String> {
    let runtime = runtime();
    let buckets = create_buckets(&runtime, cluster, label, 2);
    let client = first_client(cluster);
    for bucket in &buckets {
        for len in LENS {
            let body = Pattern::of(bucket, 0, len).bytes();
            let put = runtime.block_on(client.put(bucket, &len.to_string(), body));
            assert_eq!(put.unwrap().status, 200);
        }
    }
    buckets
}

fn assert_readable(client: &S3Client, buckets: &[String]) {
    let runtime = runtime();
    for bucket in buckets {
        for len in LENS {
            let got = runtime.block_on(client.get(bucket, &len.to_string()));
            let got = got.unwrap();
            assert_eq!(got.status, 200, "{bucket}/{len}: {}", got.text());
            assert!(got.body == Pattern::of(bucket, 0, len).bytes());
        }
    }
}

fn assert_is_restoring(cluster: &Cluster, bucket: &str) {
    let description = cluster.description();
    let gateway = description.of_role(Role::Gateway).next().unwrap();
    let is_waiting = || {
        let health = gateway.health("/-/ready");
        health.is_some_and(|(code, reason)| code == 503 && reason.contains("restoring"))
    };
    assert!(wait::until(TIMEOUT, is_waiting));
    let got = runtime().block_on(first_client(cluster).get(bucket, "absent"));
    assert_eq!(got.unwrap().status, 503);
    let shown = cluster.admin(&["restore", "--json"]);
    assert_eq!(shown.status.code(), Some(2), "{shown:?}");
    let shown: Value = serde_json::from_slice(&shown.stdout).unwrap();
    assert_eq!(shown["is_running"], true);
}

/// Gives a disk of the original to a storage node of the restored cluster, which must not start with it.
fn assert_old_disk_is_kept_out(original: &Cluster, new: &Cluster) {
    original.run(&["down"]);
    new.control("stop", &["storage-1"]);
    let own = new.description().process("storage-1").data.clone();
    for disk in &own {
        fs::remove_dir_all(disk).unwrap();
    }
    let old = &original.description().process("storage-1").data[0].clone();
    fs::rename(old, &own[0]).unwrap();
    // The script fails or not, depending on whether the node has ended before it looks.
    let _ = new.try_run(&["start", "storage-1"]);
    let has_refused = || {
        new.log_of("storage-1")
            .contains("the disks are from before")
    };
    assert!(wait::until(TIMEOUT, has_refused));
}

fn cairn_restore(place: &Path, arguments: &[&Path]) -> Output {
    let mut command = Command::new(binary().unwrap());
    command.args(["restore", "--from"]).arg(place);
    command.args(arguments).output().unwrap()
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(reason), "{text}");
}

fn largest_file(path: &Path) -> PathBuf {
    let Ok(entries) = fs::read_dir(path) else {
        return path.to_owned();
    };
    let largest = entries.map(|entry| largest_file(&entry.unwrap().path()));
    let largest = largest.max_by_key(|file| file.metadata().unwrap().len());
    largest.unwrap_or_else(|| path.to_owned())
}
