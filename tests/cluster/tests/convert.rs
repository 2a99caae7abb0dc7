//! Objects get the profile of the write pool: by `cairn admin convert`, or by themselves from a fallback pool.

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{Outcome, S3Client};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::fixture::{KIB, MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster};

const OBJECTS: u64 = 8;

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
    cluster.run(&["add", "storage"]);
    wait_for_profile(&cluster, "2+2");

    let missing = cluster.admin(&["convert", "absent"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("does not exist"));
    assert_eq!(due_blobs(&cluster, LOCKED), OBJECTS + 4);
    let id = start_while_paused(&cluster, &other);
    assert_eq!(due_blobs(&cluster, LOCKED), OBJECTS + 4);

    cluster.admin_stdout(&["transfer-leader", "0"]);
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
fn objects_of_a_fallback_pool_move_to_the_write_pool_once_it_is_whole() {
    let runtime = runtime();
    let arguments = [
        "--meta=1",
        "--storage=4",
        "--gateways=1",
        "--profile=2+2",
        "--set=meta.data_groups=2",
    ];
    let cluster = start_cluster("fallback", &arguments);
    let client = first_client(&cluster);
    let bucket = create_buckets(&runtime, &cluster, "fallback", 1).remove(0);
    let away = ["storage-1", "storage-2"];
    let holders = ["storage-3", "storage-4"];
    cluster.kill(&away);
    cluster.wait_for_status("two nodes are down", |status| status.nodes_in("down") == 2);
    put_all(&runtime, &client, &bucket);
    assert_eq!(due_blobs(&cluster, &bucket), OBJECTS);

    cluster.control("start", &away);
    let bytes: u64 = (0..OBJECTS).map(|number| object(number).len_bytes()).sum();
    let converted = || cluster.metric_sum(Role::Meta, "cairn_converted_bytes_total", &[]);
    assert!(
        wait::until(TIMEOUT, || converted() == bytes),
        "{}",
        converted()
    );
    assert_eq!(due_blobs(&cluster, &bucket), 0);
    cluster.kill(&holders);
    check_all(&runtime, &client, &bucket);
    cluster.finish(&[]);
}

fn assert_all_nodes_have_copied(cluster: &Cluster) {
    for (name, scrape) in cluster.scrapes(Role::Meta) {
        assert!(
            scrape.count("cairn_worker_recoded_blobs_total", &[]) > 0,
            "{name}"
        );
    }
}

/// Pauses repair, starts and cancels the conversion of `other`, and starts that of `LOCKED`. Returns its id.
fn start_while_paused(cluster: &Cluster, other: &str) -> Value {
    cluster.admin_stdout(&["repair", "pause"]);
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

fn due_blobs(cluster: &Cluster, bucket: &str) -> u64 {
    convert(cluster, &[bucket, "--dry-run"])[0]["due"]["blobs"]
        .as_u64()
        .unwrap()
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
