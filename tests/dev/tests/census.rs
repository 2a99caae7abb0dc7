//! `cairn admin census`, `fsck` and `what-if` report exact numbers, and raise no false alarm.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_dev_tests::client::Outcome;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use serde_json::{Value, json};

use crate::damage::flip_in_records;
use crate::fixture::{BUCKET, runtime, six_disks_without_narrow_blobs};

const TIMEOUT: Duration = Duration::from_mins(2);

/// Bucket with versioning.
const VERSIONED: &str = "versioned";

/// Length of an object that is stored as one blob.
const BLOB_LEN: usize = 100_000;

const UNDER_REPLICATED: &str = "cairn_cluster_under_replicated_versions";

#[test]
fn wait_outlasts_the_start_of_the_server() {
    let scratch = Scratch::new("census-start");
    let server = Server::spawn(&Options::new(&scratch, scratch.disks(1))).unwrap();
    let waited = server.admin(&["census", "--wait"]);
    assert!(waited.status.success(), "{}", waited.stderr);
}

#[test]
fn lost_disks_are_counted_by_version_until_they_are_repaired() {
    let (_scratch, options) = six_disks_without_narrow_blobs("census-lost");
    let server = Server::start(&options);
    let multipart_version = write_mixed_objects(&server);
    assert_eq!(numbers(&run(&server, "census", 0)), [7, 0, 0]);
    check_what_if(&server);

    run(&server, "repair pause", 0);
    assert!(server.terminate(TIMEOUT).success());
    for disk in &options.disks[..2] {
        fs::remove_dir_all(disk.join("disk")).unwrap();
    }
    let server = Server::start(&options);
    let census = run(&server, "census", 2);
    assert_eq!(numbers(&census), [7, 5, 0]);
    assert_eq!(census["versions_by_lost_shards"], json!([2, 0, 5]));
    assert_eq!(census["under_replicated_parts"], 2);
    assert_eq!(
        numbers(&run(&server, "census --bucket versioned", 2)),
        [2, 2, 0]
    );
    assert_eq!(
        numbers(&run(&server, "census --wait --timeout 1s", 2)),
        [7, 5, 0]
    );
    check_fsck(&server, &multipart_version);
    assert!(wait::until(TIMEOUT, || run(&server, "status", 2)["census"]
        ["under_replicated_versions"]
        == 5));
    assert_eq!(server.scrape().count(UNDER_REPLICATED, &[]), 5);
    let text = status_text(&server);
    for part in [
        "7 versions, 5 with reduced redundancy",
        " s ago)",
        "repair: paused",
        "cairn admin repair resume",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }

    run(&server, "repair resume", 0);
    let wait = ["census", "--wait", "--timeout", "5s"];
    assert!(wait::until(TIMEOUT, || server
        .admin(&wait)
        .status
        .success()));
    let is_healthy = || {
        status_text(&server).contains("7 versions, all whole")
            && server.admin(&["status"]).status.success()
    };
    assert!(wait::until(TIMEOUT, is_healthy), "{}", status_text(&server));
    let scrape = server.scrape();
    assert!(scrape.has_metric(UNDER_REPLICATED));
    assert_eq!(scrape.count(UNDER_REPLICATED, &[]), 0);
}

fn check_what_if(server: &Server) {
    let disks = run(server, "disk list", 0);
    let lose = |count: usize| {
        let ids = (0..count).map(|at| disks[at]["disk"].as_str().unwrap());
        format!("what-if lose {}", ids.collect::<Vec<_>>().join(" "))
    };
    let two = run(server, &lose(2), 0);
    assert_eq!(numbers(&two), [7, 5, 0]);
    assert_eq!(
        (&two["writes"], &two["repair_seconds"]),
        (&json!("reduced"), &Value::Null)
    );
    assert!(two["no_place"].as_str().unwrap().contains("add a"), "{two}");
    let text = server.admin(&lose(2).split(' ').collect::<Vec<_>>()).stdout;
    assert!(
        text.contains("cannot finish until there is a place"),
        "{text}"
    );
    assert!(text.contains("redundancy: none is left"), "{text}");
    // The periodic census may still show a late shard.
    let keeps_redundancy = || run(server, &lose(1), 0)["leaves_no_redundancy"] == false;
    assert!(wait::until(TIMEOUT, keeps_redundancy));
    // Each of the two disks has a quarter of the seven small blobs and of the large part. Encryption
    // adds 32 bytes to each of their 2 and 81 packages.
    let stored_len = 7 * (BLOB_LEN + 2 * 32) + (5 << 20) + 81 * 32;
    assert_eq!(two["repair_bytes"], stored_len / 4 * 2);
    assert_eq!(numbers(&run(server, &lose(3), 2)), [7, 5, 5]);
    assert_eq!(run(server, "what-if lose dev", 2)["writes"], "stopped");
    for (command, message) in [
        ("what-if lose nowhere", "unknown node nowhere"),
        ("census --bucket missing", "unknown bucket missing"),
    ] {
        let refused = server.admin(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(refused.status.code(), Some(1));
        assert!(refused.stderr.contains(message), "{}", refused.stderr);
    }
}

fn check_fsck(server: &Server, multipart_version: &str) {
    let fsck = run(server, "fsck", 2);
    let affected = fsck["affected"].as_array().unwrap();
    let names: Vec<Value> = affected
        .iter()
        .map(|blob| {
            json!([
                blob["bucket"],
                blob["key"],
                blob["part"],
                blob["is_open_upload"]
            ])
        })
        .collect();
    let expected = json!([
        [BUCKET, "blob-0", null, false],
        [BUCKET, "blob-1", null, false],
        [BUCKET, "blob-2", null, false],
        [BUCKET, "open", 1, true],
        [BUCKET, "open", 2, true],
        [VERSIONED, "key", null, false],
        [VERSIONED, "key", 1, false],
        [VERSIONED, "key", 2, false],
    ]);
    assert_eq!(json!(names), expected);
    assert_eq!(affected[0]["version"], "null");
    assert_eq!(affected[7]["version"], multipart_version);
    assert_eq!(affected[0]["shards"].as_array().unwrap().len(), 2);
    let text = server.admin(&["fsck", "--limit", "3"]).stdout;
    assert!(text.contains("and 5 more"), "{text}");
}

#[test]
fn census_lists_no_shards_of_whole_groups_but_finds_a_damaged_one() {
    let (_scratch, options) = six_disks_without_narrow_blobs("census-digests");
    let server = Server::start(&options);
    write_whole_blob(&server);
    let lists = || {
        server
            .scrape()
            .count("cairn_rpc_requests_total", &[("method", "ListBlobs")])
    };
    let before = lists();
    let by_rows = run(&server, &format!("census --bucket {BUCKET}"), 0);
    assert!(lists() > before);

    // Background work also lists shards now and then.
    assert!(wait::until(TIMEOUT, || {
        let before = lists();
        let census = run(&server, "census", 0);
        for field in ["versions_by_lost_shards", "buckets", "placement_groups"] {
            assert_eq!(census[field], by_rows[field], "{field}");
        }
        lists() == before
    }));

    for disk in &options.disks {
        flip_in_records(disk, Some(0), 1_000);
    }
    assert!(wait::until(TIMEOUT, || {
        let get = runtime().block_on(server.client().get(BUCKET, "blob-0"));
        assert_eq!(get.unwrap().status, 200);
        server.scrape().count("cairn_disk_damage_found_total", &[]) > 0
    }));
    assert_eq!(numbers(&run(&server, "census", 2)), [1, 1, 0]);
}

#[test]
fn shard_that_a_working_disk_lacks_counts_in_census_and_what_if() {
    let (scratch, options) = six_disks_without_narrow_blobs("census-missing");
    assert!(Server::start(&options).terminate(TIMEOUT).success());
    let disk = options.disks[0].join("disk");
    let empty = scratch.path().join("empty");
    copy(&disk, &empty);
    let server = Server::start(&options);
    write_whole_blob(&server);
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(&disk).unwrap();
    copy(&empty, &disk);

    let server = Server::start(&options);

    assert_eq!(
        run(&server, "census", 2)["versions_by_lost_shards"],
        json!([0, 1])
    );
    let lose = format!("what-if lose {}", options.disks[1].display());
    let is_warned = || run(&server, &lose, 0)["leaves_no_redundancy"] == true;
    assert!(wait::until(TIMEOUT, is_warned));

    for key in ["second", "third"] {
        server
            .root()
            .send(crate::shared_data::copy("blob-0", key))
            .ok();
    }
    let text = server.admin(&["fsck", "--limit", "1"]).stdout;
    assert!(text.contains("and 2 more"), "{text}");
}

#[test]
fn fsck_lists_shards_without_a_version_and_leaves_them_alone() {
    let scratch = Scratch::new("census-orphans");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = Server::start(&options);
    write_blobs(&server, 1);
    assert!(server.terminate(TIMEOUT).success());
    let meta = options.disks[0].join("meta");
    let older = scratch.path().join("older");
    copy(&meta, &older);
    let server = Server::start(&options);
    let put = runtime().block_on(server.client().put(
        BUCKET,
        "forgotten",
        vec![1; BLOB_LEN].into(),
    ));
    assert_eq!(put.unwrap().status, 200);
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(&meta).unwrap();
    copy(&older, &meta);

    let server = Server::start(&options);
    let fsck = run(&server, "fsck", 0);
    assert_eq!(
        (numbers(&fsck), &fsck["unreferenced_shards"]),
        ([1, 0, 0], &json!(1))
    );
    let shard = &fsck["unreferenced"][0];
    assert_eq!(shard["collected"], "when-old");
    assert!((1..600_000).contains(&shard["age_ms"].as_u64().unwrap()));
    run(&server, "collector off", 0);
    let again = run(&server, "fsck", 0);
    assert_eq!(again["unreferenced"][0]["blob"], shard["blob"]);
    assert_eq!(again["unreferenced"][0]["collected"], "collector-off");
    assert!(status_text(&server).contains("warning: the collector is off"));
}

#[test]
fn overwrites_during_a_count_raise_no_alarm() {
    let scratch = Scratch::new("census-overwrites");
    // Without parity, a write cannot leave out a late shard, so every shortfall would be a false alarm.
    let options =
        Options::new(&scratch, scratch.disks(1)).env("CAIRN_WORKERS_RECLAIM_INTERVAL_MS", "10");
    let server = Server::start(&options);
    write_blobs(&server, 8);
    let is_done = AtomicBool::new(false);
    let codes: Vec<_> = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                write_blobs(&server, 8);
            }
        });
        let codes = (0..10)
            .map(|_| server.admin(&["census"]).status.code())
            .collect();
        is_done.store(true, Ordering::Relaxed);
        codes
    });
    assert_eq!(codes, [Some(0); 10]);
}

#[test]
fn drain_is_activity_and_no_problem() {
    let scratch = Scratch::new("census-drain");
    // Five disks get the profile 2+2, so one can leave.
    let options = Options::new(&scratch, scratch.disks(5));
    let server = Server::start(&options);
    write_blobs(&server, 20);
    assert!(wait::until(TIMEOUT, || server
        .admin(&["status"])
        .status
        .success()));
    let disk = run(&server, "disk list", 0)[0]["disk"]
        .as_str()
        .unwrap()
        .to_owned();
    run(&server, &format!("disk drain {disk}"), 0);
    let mut has_seen_moves = false;
    let is_drained = wait::until(TIMEOUT, || {
        assert_eq!(numbers(&run(&server, "census", 0)), [20, 0, 0]);
        let status = run(&server, "status", 0);
        assert_eq!(status["disks"][0]["condition"], "draining");
        assert!(status["disks"][0]["condition_since_ms"].is_u64());
        let has_moves = status["repair"]["open_moves"] != 0;
        has_seen_moves |= has_moves;
        has_seen_moves && !has_moves
    });
    assert!(is_drained, "{}", status_text(&server));
}

/// Runs an admin command with `--json`, checks its exit code, and returns its output.
#[track_caller]
pub(crate) fn run(server: &Server, command: &str, exit_code: i32) -> Value {
    let ran = server.admin(&command.split(' ').chain(["--json"]).collect::<Vec<_>>());
    assert_eq!(
        ran.status.code(),
        Some(exit_code),
        "{command}: {}{}",
        ran.stdout,
        ran.stderr
    );
    serde_json::from_str(&ran.stdout).unwrap()
}

/// Returns the numbers of all, under-replicated and unreadable versions.
pub(crate) fn numbers(census: &Value) -> [u64; 3] {
    [
        "versions",
        "under_replicated_versions",
        "unreadable_versions",
    ]
    .map(|field| census[field].as_u64().unwrap())
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(status.unwrap().success());
}

/// Writes one object, waits until it has all its shards, and pauses repair.
fn write_whole_blob(server: &Server) {
    write_blobs(server, 1);
    assert!(wait::until(TIMEOUT, || server
        .admin(&["fsck"])
        .status
        .success()));
    run(server, "repair pause", 0);
}

fn status_text(server: &Server) -> String {
    server.admin(&["status"]).stdout
}

fn write_blobs(server: &Server, count: usize) {
    let runtime = runtime();
    let client = server.client();
    runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    for number in 0..count {
        let put = runtime.block_on(client.put(
            BUCKET,
            &format!("blob-{number}"),
            vec![1; BLOB_LEN].into(),
        ));
        assert_eq!(put.unwrap().status, 200);
    }
}

/// Writes two inline objects, three objects of one blob and an open upload of two parts. In the bucket with
/// versioning, one key gets a version of two parts, whose id is returned, and then a version of one blob.
fn write_mixed_objects(server: &Server) -> String {
    write_blobs(server, 3);
    let client = server.client();
    let small = || vec![1; BLOB_LEN].into();
    let version = runtime().block_on(async {
        for key in ["inline-0", "inline-1"] {
            assert_eq!(
                client.put(BUCKET, key, "tiny".into()).await.unwrap().status,
                200
            );
        }
        client
            .upload_parts(BUCKET, "open", &[small(), small()])
            .await
            .unwrap();
        client.create_bucket(VERSIONED).await.unwrap();
        let enable = Request::new("PUT", format!("/{VERSIONED}"))
            .query("versioning", "")
            .body("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>");
        assert_eq!(client.send(enable).await.unwrap().status, 200);
        let parts = [vec![2; 5 << 20].into(), small()];
        assert_eq!(
            client.put_parts(VERSIONED, "key", &parts).await,
            Outcome::Done
        );
        let head = client
            .send(Request::key("HEAD", VERSIONED, "key"))
            .await
            .unwrap();
        assert_eq!(
            client.put(VERSIONED, "key", small()).await.unwrap().status,
            200
        );
        head.header("x-amz-version-id").unwrap().to_owned()
    });
    // A write may have left out a late shard.
    assert!(wait::until(TIMEOUT, || server
        .admin(&["fsck"])
        .status
        .success()));
    version
}
