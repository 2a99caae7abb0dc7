//! The largest object of a single upload, and more data than a disk holds.

use std::fs;
use std::os::unix::fs::symlink;
use std::time::Duration;

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_dev_tests::wait;

use crate::fixture::{
    MIB, TIMEOUT, create_buckets, first_client, runtime, start_cluster_with_environment,
};

const GIB: u64 = 1024 * MIB;

#[test]
#[ignore = "needs 8 GiB of disk and minutes: make endurance"]
fn object_of_5_gib_streams_in_little_memory_and_frees_its_space() {
    let scratch = Scratch::new("largest-object");
    let options = Options::new(&scratch, scratch.disks(6));
    let runtime = runtime();
    let server = Server::start(&options);
    let client = server.client().with_timeout(Duration::from_mins(20));
    let send = |request| runtime.block_on(client.send(request)).unwrap();
    let object = |method| Request::key(method, "bucket", "key");
    let metric = |name| server.scrape().count(name, &[]);
    assert_eq!(send(Request::new("PUT", "/bucket")).status, 200);
    let pattern = Pattern::of("key", 0, 5 * GIB);

    let put = object("PUT").unsigned();
    let put = put.header("content-length", pattern.len_bytes().to_string());
    let mut connection = Connection::connect(options.s3);
    connection.send(&put.signed(&server.signer(), client.host()).head());
    for start in (0..5 * 1024).map(|number| number * MIB) {
        connection.send(&pattern.range(start..start + MIB));
    }
    assert_eq!(connection.read_response("PUT").unwrap().status, 200);

    let mut offset = 0;
    let reading = client.stream(object("GET"), |piece| {
        pattern.check(offset, piece).unwrap();
        offset += piece.len() as u64;
    });
    assert_eq!(runtime.block_on(reading).unwrap().status, 200);
    assert_eq!(offset, 5 * GIB);
    // Each GiB is a blob of its own.
    for end in (1..=5).map(|number| (number * GIB + 100).min(5 * GIB)) {
        let get = object("GET").header("range", format!("bytes={}-{}", end - 200, end - 1));
        assert!(send(get).body == pattern.range(end - 200..end), "{end}");
    }
    let peak = metric("process_peak_resident_memory_bytes");
    println!("largest-object: peak memory {} MiB", peak / MIB);
    assert!(peak < 256 * MIB);

    let used = || {
        let scrape = server.scrape();
        scrape.count("cairn_disk_live_bytes", &[]) + scrape.count("cairn_disk_removed_bytes", &[])
    };
    assert!(used() >= 5 * GIB);
    assert_eq!(send(object("DELETE")).status, 204);
    // With the default settings, this takes about 40 s.
    assert!(wait::until(2 * TIMEOUT, || used() < 64 * MIB), "{}", used());
}

#[test]
#[ignore = "needs 1.5 GiB of memory and minutes: make endurance"]
fn full_storage_disk_refuses_writes_and_takes_5_gib_in_rounds_after_deletions() {
    let disk = SmallDisk::mount(1536 * MIB).unwrap();
    let arguments = "--meta=1 --storage=1 --gateways=1 --set storage.read_grace_ms=2000";
    let arguments: Vec<&str> = arguments.split(' ').collect();
    let cluster = start_cluster_with_environment("small-disk", &arguments, |scratch| {
        fs::create_dir(scratch.join("cluster")).unwrap();
        symlink(disk.path(), scratch.join("cluster/storage-1")).unwrap();
        Vec::new()
    });
    let runtime = runtime();
    let client = first_client(&cluster).with_unsigned_bodies();
    let bucket = create_buckets(&runtime, &cluster, "rounds", 1).remove(0);
    let body = Pattern::of("key", 0, 32 * MIB).bytes();
    let send = |request| runtime.block_on(client.send(request));
    let object = |method, number: u32| Request::key(method, &bucket, &number.to_string());
    let is_stored = |number| {
        send(object("PUT", number).body(body.clone())).is_ok_and(|response| response.status == 200)
    };
    let read_and_delete = |count| {
        for number in 0..count {
            assert!(
                send(object("GET", number)).unwrap().body == body,
                "{number}"
            );
            assert_eq!(send(object("DELETE", number)).unwrap().status, 204);
        }
        let available = || cluster.metric_sum(Role::Storage, "cairn_disk_available_bytes", &[]);
        assert!(
            wait::until(TIMEOUT, || available() > 1280 * MIB),
            "{}",
            available()
        );
        cluster.wait_until_writable();
    };

    let count = (0..48).find(|number| !is_stored(*number)).unwrap();
    assert!(count >= 36, "only {count} objects fit");
    cluster.wait_for_status("the disk is full", |status| status.reports("is full"));
    let refused = (count..count + 100)
        .map(|number| send(object("PUT", number).body(body.slice(..1 << 20))).unwrap())
        .find(|response| response.status != 200)
        .unwrap();
    assert_eq!(
        (refused.status, refused.header("x-cairn-effect")),
        (503, Some("none"))
    );
    read_and_delete(count);

    for round in 0..7 {
        assert!((0..24).all(is_stored), "round {round}");
        read_and_delete(24);
    }
    cluster.finish(&[]);
}
