//! Space comes back: between small objects, on a disk without a free byte, and from forgotten uploads.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::client::{Outcome, outcome};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_dev_tests::wait::until;
use cairn_dev_tests::{fake_time, lifecycle};
use tokio::runtime::Runtime;

use crate::fixture::{BUCKET, KIB, MIB, runtime};
use crate::reclaim::disk_usage;

const TIMEOUT: Duration = Duration::from_mins(1);

/// Starts a server with a bucket. Only its shards are on the small disk.
fn start(label: &str, runtime: &Runtime) -> Option<(SmallDisk, Scratch, Server)> {
    let disk = SmallDisk::mount(256 * MIB)?;
    let scratch = Scratch::new(label);
    let mut options = Options::new(&scratch, scratch.disks(1))
        .env("CAIRN_STORAGE_READ_GRACE_MS", "0")
        .env("CAIRN_WORKERS_RECLAIM_INTERVAL_MS", "100");
    fs::create_dir_all(&options.disks[0]).unwrap();
    symlink(disk.mount_point(), options.disks[0].join("disk")).unwrap();
    options.prefix = disk.prefix();
    let server = Server::start(&options);
    let created = runtime.block_on(server.client().create_bucket(BUCKET));
    assert_eq!(outcome(&created), Outcome::Done);
    Some((disk, scratch, server))
}

/// Sends a request for each numbered object, from eight clients. All objects have `len` bytes. The clients take
/// turns, so that objects are written roughly in the order of their numbers.
fn for_each(
    runtime: &Runtime,
    server: &Server,
    method: &'static str,
    numbers: impl Iterator<Item = u64>,
    len: u64,
) {
    let numbers: Vec<u64> = numbers.collect();
    let clients = (0..8).map(|first| {
        let client = server.client().with_unsigned_bodies();
        let numbers: Vec<u64> = numbers.iter().skip(first).step_by(8).copied().collect();
        runtime.spawn(async move {
            for key in numbers.iter().map(u64::to_string) {
                let mut request = Request::key(method, BUCKET, &key);
                let body = Pattern::of(&key, 0, len);
                if method == "PUT" {
                    request = request.body(body.bytes());
                }
                let response = client.send(request).await.unwrap();
                assert!(response.status < 300, "{method} {key}: {}", response.text());
                assert!(method != "GET" || response.body == body.bytes(), "{key}");
            }
        })
    });
    for client in clients.collect::<Vec<_>>() {
        runtime.block_on(client).unwrap();
    }
}

#[test]
fn space_between_small_objects_comes_back() {
    let runtime = runtime();
    let Some((disk, _scratch, server)) = start("space-small", &runtime) else {
        return;
    };
    let count = 2400;
    let len = 17 * KIB;
    let metric = |name| server.scrape().count(name, &[]);
    for_each(&runtime, &server, "PUT", 0..count, len);
    // Deletions at different times leave a partly used block each. Every fourth object stays.
    for round in 1..4 {
        for_each(&runtime, &server, "DELETE", (round..count).step_by(4), len);
        let is_freed = || {
            metric("cairn_worker_reclaimed_blobs_total") == round * count / 4
                && metric("cairn_disk_removed_bytes") == 0
        };
        assert!(until(TIMEOUT, is_freed));
    }

    let live = count / 4 * len;
    let used = || disk_usage(&disk.path().join("segments"));
    let is_compacted =
        || metric("cairn_disk_compacted_bytes_total") > 0 && used() <= live * 13 / 10;
    assert!(until(TIMEOUT, is_compacted), "{} for {live}", used());
    for_each(&runtime, &server, "GET", (0..count).step_by(4), len);
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn disk_that_another_program_has_filled_refuses_writes_and_recovers_by_deletions() {
    let runtime = runtime();
    let Some((disk, _scratch, server)) = start("space-full", &runtime) else {
        return;
    };
    for_each(&runtime, &server, "PUT", 0..80, MIB);
    let client = server.client();
    let put = || {
        runtime
            .block_on(client.put(BUCKET, "new", Pattern::of("new", 0, 20 * KIB).bytes()))
            .unwrap()
    };
    // A running server may still release a little space.
    let is_full = || {
        disk.fill(0);
        put().header("x-cairn-reason") == Some("storage-disk-full")
    };
    assert!(until(TIMEOUT, is_full));
    let refused = put();
    assert_eq!(
        (refused.status, refused.header("x-cairn-effect")),
        (503, Some("none"))
    );
    for_each(&runtime, &server, "GET", 0..8, MIB);

    for_each(
        &runtime,
        &server,
        "DELETE",
        (0..80).filter(|number| number % 5 != 0),
        MIB,
    );

    assert!(until(TIMEOUT, || put().status == 200));
    for_each(&runtime, &server, "GET", (0..80).step_by(5), MIB);
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn upload_is_aborted_some_time_after_its_last_part_unless_the_collector_is_off() {
    let scratch = Scratch::new("space-uploads");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = Server::start(&options.env("CAIRN_CLUSTER_ABORT_UPLOADS_AFTER", "3s"));
    let runtime = runtime();
    let client = server.client();
    let send = |request| runtime.block_on(client.send(request)).unwrap().status;
    let collector = |arguments: &[&str]| server.admin(&[&["collector"], arguments].concat()).stdout;
    let part = Pattern::of("part", 0, 20 * KIB).bytes();
    let create = |key| {
        let parts = std::slice::from_ref(&part);
        runtime
            .block_on(client.upload_parts(BUCKET, key, parts))
            .unwrap()
            .0
    };
    let is_open =
        |key, upload: &str| send(Request::key("GET", BUCKET, key).query("uploadId", upload)) == 200;
    assert_eq!(send(Request::new("PUT", format!("/{BUCKET}"))), 200);
    assert!(collector(&[]).contains("is on"));
    let active = create("active");
    let forgotten = create("forgotten");

    let is_aborted = || {
        let request = Request::key("PUT", BUCKET, "active").query("uploadId", &active);
        assert_eq!(
            send(request.query("partNumber", "2").body(part.clone())),
            200
        );
        !is_open("forgotten", &forgotten)
    };
    assert!(until(TIMEOUT, is_aborted));

    assert!(collector(&["off", "--json"]).contains("\"is_on\": false"));
    assert!(!until(Duration::from_secs(5), || !is_open(
        "active", &active
    )));
    assert!(collector(&["status"]).contains("is off"));
    assert!(collector(&["on"]).contains("is on"));
    assert!(until(TIMEOUT, || !is_open("active", &active)));
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn old_uploads_that_nothing_aborts_are_a_warning() {
    let runtime = runtime();
    let Some((_disk, _scratch, server)) = start("space-abandoned", &runtime) else {
        return;
    };
    let parts = [Pattern::of("part", 0, 3 * MIB).bytes()];
    for key in ["forgotten", "ruled"] {
        let client = server.client();
        let uploading = client.upload_parts(BUCKET, key, &parts);
        runtime.block_on(uploading).unwrap();
    }
    let abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>30</DaysAfterInitiation>\
                 </AbortIncompleteMultipartUpload>";
    let rules = lifecycle::put_rules(BUCKET, &[lifecycle::prefix_rule("ruled", abort)]);
    server.root().send(rules).ok();
    let mut options = server.options().clone();
    server.kill();

    let later = fake_time::environment("+8d");
    options.environment.extend(later.clone());
    let server = Server::start(&options);
    let variables = later.each_ref().map(|(name, value)| (&**name, &**value));
    let status = || server.admin_with(&["status"], &variables).stdout;
    let expected = format!("({BUCKET}: 3.0 MiB), and nothing removes them");
    assert!(
        until(TIMEOUT, || status().contains(&expected)),
        "{}",
        status()
    );
}
