//! Objects get the profile of the write pool: by `cairn admin convert`, or by themselves after growth and from a
//! fallback pool.

use std::fs;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{Outcome, S3Client};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::fixture::{
    KIB, MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster,
    start_cluster_with_environment,
};
use crate::prepare_stop::{assert_exit, prepare_stop};

const OBJECTS: u64 = 8;

/// Number of objects with which chance cannot make the load of the disks look uneven.
const SPREAD_OBJECTS: u64 = 120;

const LOCKED: &str = "locked";

#[test]
fn bucket_of_a_grown_cluster_is_converted_by_the_next_leader_and_survives_two_losses() {
    let runtime = runtime();
    let arguments = [
        "--meta=2",
        "--storage=3",
        "--gateways=1",
        "--set=meta.data_groups=2",
    ];
    let cluster = start_cluster("convert", &arguments);
    wait_for_profile(&cluster, "2+1");
    let client = first_client(&cluster);
    let other = create_buckets(&runtime, &cluster, "other", 1).remove(0);
    let lock = Request::new("PUT", format!("/{LOCKED}"))
        .header("x-amz-bucket-object-lock-enabled", "true");
    send(&runtime, &client, lock);
    put_all(&runtime, &client, &other);
    put_all(&runtime, &client, LOCKED);
    let big = Pattern::of("parts", 0, 5 * MIB + 100 * KIB);
    let parts = big.parts(5 * MIB);
    assert_eq!(
        runtime.block_on(client.put_parts(LOCKED, "completed", &parts)),
        Outcome::Done
    );
    let (upload, document) = runtime
        .block_on(client.upload_parts(LOCKED, "open", &parts))
        .unwrap();
    let versions = || {
        send(
            &runtime,
            &client,
            Request::new("GET", format!("/{LOCKED}")).query("versions", ""),
        )
    };
    let listed = versions();
    cluster.admin_stdout(&["repair", "pause"]);
    cluster.run(&["add", "storage"]);
    wait_for_automatic_conversion(&cluster);
    convert(&cluster, &["--all", "--cancel"]);

    let missing = cluster.admin(&["convert", "absent"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("does not exist"));
    assert_eq!(due_blobs(&cluster, LOCKED), OBJECTS + 4);
    let id = start_while_paused(&cluster, &other);
    assert_eq!(due_blobs(&cluster, LOCKED), OBJECTS + 4);

    cluster.admin_stdout(&["metadata-group", "transfer-leader", "0"]);
    cluster.admin_stdout(&["repair", "resume"]);
    cluster.admin_stdout(&["convert", "--wait", "--timeout=2m"]);
    let done = convert(&cluster, &[]).get(0).cloned().unwrap();
    assert_eq!((&done["id"], &done["state"]), (&id, &json!("done")));
    assert_eq!(done["converted"], done["due"]);
    assert_eq!(due_blobs(&cluster, LOCKED), 0);
    assert_eq!(due_blobs(&cluster, "--all"), OBJECTS);
    assert_eq!(versions(), listed);
    assert_all_nodes_have_copied(&cluster);

    cluster.kill(&["storage-1", "storage-2"]);
    let complete = Request::key("POST", LOCKED, "open").query("uploadId", upload);
    send(&runtime, &client, complete.body(document));
    check_all(&runtime, &client, LOCKED);
    for key in ["completed", "open"] {
        let body = send(&runtime, &client, Request::key("GET", LOCKED, key));
        assert!(body == big.bytes(), "{key}");
    }
    cluster.finish(&[]);
}

#[test]
fn new_cluster_waits_for_its_nodes_and_converts_by_itself_when_a_late_one_joins() {
    let runtime = runtime();
    let arguments = [
        "--meta=1",
        "--storage=3",
        "--gateways=1",
        "--set=meta.data_groups=1",
        "--no-start",
    ];
    let faster = |_: &_| vec![("CAIRN_TEST_POLLING_DIVISOR".to_owned(), "20".to_owned())];
    let cluster = start_cluster_with_environment("late-node", &arguments, faster);
    cluster.control("start", &["meta-1", "storage-1", "storage-2", "gateway-1"]);
    await_status(&cluster, "waits for its storage nodes: 2 of 3 have joined");
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "late-node", 1).remove(0);
    let early = Request::key("PUT", &bucket, "early").body(object(1).bytes());
    let refusal = runtime.block_on(client.send(early)).unwrap();
    assert_eq!(refusal.status, 503);
    assert!(refusal.text().contains("waits for its storage nodes"));

    cluster.control("stop", &["meta-1"]);
    cluster.run(&["up", "--no-start", "--set=cluster.away_grace=3s"]);
    cluster.control("start", &["meta-1"]);
    wait_for_profile(&cluster, "1+1");
    cluster.wait_until_writable();
    put_all(&runtime, &client, &bucket);

    cluster.control("start", &["storage-3"]);
    let is_converted = wait::until(TIMEOUT, || convert(&cluster, &[])[0]["state"] == "done");
    let conversions = convert(&cluster, &[]);
    assert!(is_converted, "{conversions:#}");
    assert_eq!(conversions[0]["is_automatic"], true);
    assert_eq!(conversions[0]["converted"]["blobs"], OBJECTS);
    assert_eq!(due_blobs(&cluster, "--all"), 0);
    check_all(&runtime, &client, &bucket);
    cluster.finish(&[]);
}

#[test]
fn writes_without_one_of_three_machines_use_all_live_disks_and_return_to_the_write_pool() {
    let runtime = runtime();
    let arguments = [
        "--meta=1",
        "--storage=3",
        "--disks=3",
        "--gateways=2",
        "--profile=4+2",
        "--set=meta.data_groups=2",
    ];
    let cluster = start_cluster("fallback", &arguments);
    let clients = cluster.clients();
    let bucket = create_buckets(&runtime, &cluster, "fallback", 1).remove(0);
    let groups = || cluster.admin_stdout(&["placement-group", "list"]);
    let uses_all_nodes =
        |group: &str| (1..=3).all(|node| group.contains(&format!("storage-{node}:")));
    let is_spread = wait::until(TIMEOUT, || groups().lines().skip(1).all(uses_all_nodes));
    assert!(is_spread, "{}", groups());
    cluster.kill(&["storage-1"]);
    cluster.wait_for_status("a node is down", |status| status.nodes_in("down") == 1);
    let body = |number: u64| Pattern::of(&number.to_string(), 0, 20 * KIB);
    let numbers = || 0..SPREAD_OBJECTS;
    let puts = numbers()
        .zip(clients.iter().cycle())
        .map(|(number, client)| {
            let put = Request::key("PUT", &bucket, &number.to_string());
            let client = client.clone();
            let put = put.body(body(number).bytes());
            runtime.spawn(async move { client.send(put).await })
        });
    let puts: Vec<_> = puts.collect();
    for put in puts {
        let response = runtime.block_on(put).unwrap().unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
    }
    let written = written_bytes_by_disk(&cluster, &["storage-2", "storage-3"]);
    // Each disk should have two thirds of the objects, and would have all of them in a single group.
    let mean = written.iter().sum::<u64>() / 6;
    let is_even = |bytes: &u64| (mean / 2..mean * 29 / 20).contains(bytes);
    assert!(
        written.len() == 6 && written.iter().all(is_even),
        "{written:?}"
    );
    assert_eq!(due_blobs(&cluster, &bucket), SPREAD_OBJECTS);

    cluster.control("start", &["storage-1"]);
    let has_returned = wait::until(TIMEOUT, || !groups().contains("fallback"));
    assert!(has_returned, "{}", groups());
    assert_eq!(due_blobs(&cluster, &bucket), 0);
    cluster.wait_for_status("all is well", |status| status.problems.is_empty());
    cluster.kill(&["storage-2"]);
    for number in numbers() {
        let get = Request::key("GET", &bucket, &number.to_string());
        assert!(send(&runtime, &clients[0], get) == body(number).bytes());
    }
    cluster.finish(&[]);
}

#[test]
fn three_nodes_with_second_disks_keep_their_profile_until_the_hint_is_followed() {
    let runtime = runtime();
    let arguments = [
        "--meta=3",
        "--storage=3",
        "--zones=3",
        "--gateways=1",
        "--set=meta.data_groups=1",
    ];
    let cluster = start_cluster("second-disks", &arguments);
    wait_for_profile(&cluster, "2+1");
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "second-disks", 1).remove(0);
    put_all(&runtime, &client, &bucket);
    for node in ["storage-1", "storage-2", "storage-3"] {
        let disk = cluster.directory().join(node).join("added");
        fs::create_dir(&disk).unwrap();
        cluster.admin_stdout(&["disk", "add", node, disk.to_str().unwrap()]);
    }
    // The planner adds groups only after it has chosen the profile.
    let has_grown = wait::until(TIMEOUT, || {
        let status = cluster.admin(&["status", "--json"]).stdout;
        let status: Value = serde_json::from_slice(&status).unwrap_or_default();
        let mut pools = status["pools"].as_array().into_iter().flatten();
        pools.any(|pool| pool["profile"] == "2+1" && pool["placement_groups"].as_u64() >= Some(16))
    });
    assert!(has_grown);
    let status = await_status(&cluster, "hint: the profile 4+2 would survive");
    assert!(status.contains("\nthe metadata survives the loss of 1 zone\n"));
    assert_eq!(cluster.admin(&["status"]).status.code(), Some(0));
    let other = cluster.admin(&["convert", "--all", "--profile=2+2"]);
    let refusal = String::from_utf8_lossy(&other.stderr);
    assert!(refusal.contains("does not offer 2+2 in place of 2+1, but 4+2"));

    let (_, hint) = status.split_once("hint: the profile").unwrap();
    let command = hint.split('`').nth(1).unwrap().split(' ').skip(2);
    cluster.admin_stdout(
        &command
            .chain(["--wait", "--timeout=2m"])
            .collect::<Vec<_>>(),
    );
    assert_eq!(convert(&cluster, &[])[0]["converted"]["blobs"], OBJECTS);
    let losses = "survives the loss of 2 storage disks, or 1 disk with metadata, or 1 node, or 1 storage zone";
    assert!(!await_status(&cluster, losses).contains("hint: the profile"));
    let forecast = cluster.admin_stdout(&["what-if", "lose", "zone-3", "--json"]);
    let forecast: Value = serde_json::from_str(&forecast).unwrap();
    assert_eq!(forecast["lost_meta_nodes"], json!(["meta-3"]));
    cluster.kill(&["storage-3"]);
    check_all(&runtime, &client, &bucket);

    // With one of its two disks, the node is back, but no other node can be spared.
    let added = cluster.directory().join("storage-3/added");
    fs::rename(&added, added.with_file_name("pulled")).unwrap();
    cluster.control("start", &["storage-3"]);
    await_status(&cluster, "survives the loss of 1 disk, or 0 nodes");
    let is_recorded = wait::until(TIMEOUT, || {
        let disks = cluster.admin_stdout(&["disk", "list", "--json"]);
        disks.matches(r#""condition": "in""#).count() == 5
    });
    assert!(is_recorded);
    let prepared = prepare_stop(&cluster, "storage-1", &[]).output();
    assert_exit(&prepared.unwrap(), 2, "disks of other nodes are lost");
    // The prepared node runs, so the status must explain why it takes no writes.
    cluster.kill(&["storage-2"]);
    await_status(&cluster, "node prepare-stop --cancel` for storage-1");
    cluster.finish(&["failed to open a disk"]);
}

/// Waits until the text of the status contains `part`, and returns that text.
fn await_status(cluster: &Cluster, part: &str) -> String {
    let mut text = String::new();
    let is_shown = wait::until(TIMEOUT, || {
        text = String::from_utf8(cluster.admin(&["status"]).stdout).unwrap();
        text.contains(part)
    });
    assert!(is_shown, "no {part:?} in:\n{text}");
    text
}

fn assert_all_nodes_have_copied(cluster: &Cluster) {
    for (name, scrape) in cluster.scrapes(Role::Meta) {
        assert!(
            scrape.count("cairn_worker_recoded_blobs_total", &[]) > 0,
            "{name}"
        );
    }
}

/// Starts and cancels the conversion of `other`, and starts that of `LOCKED`. Returns its id.
fn start_while_paused(cluster: &Cluster, other: &str) -> Value {
    convert(cluster, &[other]);
    assert_eq!(
        convert(cluster, &[other, "--cancel"])[0]["state"],
        "cancelled"
    );
    let id = convert(cluster, &[LOCKED])[0]["id"].clone();
    assert_eq!(convert(cluster, &[LOCKED])[0]["id"], id);
    let is_held = wait::until(TIMEOUT, || {
        convert(cluster, &[])[0]["note"] == "repair is paused"
    });
    assert!(is_held, "{:#}", convert(cluster, &[]));
    let timed_out = cluster.admin(&["convert", LOCKED, "--wait", "--timeout=3s"]);
    assert_eq!(timed_out.status.code(), Some(2));
    id
}

/// Runs `cairn admin convert`, and returns the conversions that it reports.
fn convert(cluster: &Cluster, arguments: &[&str]) -> Value {
    let output = cluster.admin_stdout(&[&["convert", "--json"], arguments].concat());
    serde_json::from_str::<Value>(&output).unwrap()["conversions"].take()
}

/// Returns the bytes that each disk of these storage nodes has written.
fn written_bytes_by_disk(cluster: &Cluster, nodes: &[&str]) -> Vec<u64> {
    let metric = "cairn_disk_written_bytes_total";
    let mut written = Vec::new();
    for node in nodes {
        let scrape = cluster.description().process(node).scrape().unwrap();
        for disk in scrape.label_values(metric, "disk") {
            written.push(scrape.count(metric, &[("disk", &disk)]));
        }
    }
    written
}

fn due_blobs(cluster: &Cluster, bucket: &str) -> u64 {
    convert(cluster, &[bucket, "--dry-run"])[0]["due"]["blobs"]
        .as_u64()
        .unwrap()
}

fn wait_for_automatic_conversion(cluster: &Cluster) {
    let is_requested = wait::until(TIMEOUT, || convert(cluster, &[])[0]["is_automatic"] == true);
    assert!(is_requested, "{:#}", convert(cluster, &[]));
}

fn wait_for_profile(cluster: &Cluster, profile: &str) {
    let is_selected = wait::until(TIMEOUT, || {
        let output = cluster.admin(&["convert", "--json"]).stdout;
        serde_json::from_slice::<Value>(&output).unwrap_or_default()["profile"] == profile
    });
    assert!(is_selected, "the write pool is not {profile}");
}

/// Sends a request that must succeed, and returns the body of the response.
fn send(runtime: &Runtime, client: &S3Client, request: Request) -> Vec<u8> {
    let response = runtime.block_on(client.send(request)).unwrap();
    assert_eq!(response.status, 200, "{}", response.text());
    response.body
}

fn put_all(runtime: &Runtime, client: &S3Client, bucket: &str) {
    for number in 0..OBJECTS {
        let put = Request::key("PUT", bucket, &number.to_string());
        send(runtime, client, put.body(object(number).bytes()));
    }
}

fn check_all(runtime: &Runtime, client: &S3Client, bucket: &str) {
    for number in 0..OBJECTS {
        let body = send(
            runtime,
            client,
            Request::key("GET", bucket, &number.to_string()),
        );
        assert!(body == object(number).bytes(), "{number}");
    }
}

/// Returns a test object that is not stored inline. The first has several stripes.
fn object(number: u64) -> Pattern {
    let len = if number == 0 {
        3 * MIB
    } else {
        20 * KIB * number
    };
    Pattern::of(&number.to_string(), 0, len + 1)
}
