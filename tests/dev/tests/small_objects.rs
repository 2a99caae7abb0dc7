//! Small objects lie on fewer disks than large ones, and survive the same losses and maintenance.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::census::{numbers, run};
use crate::damage::flip_in_records;
use crate::fixture::{BUCKET, KIB, MIB, TestObject, check_all, runtime, write_all};
use crate::healing::{replace, wait_until_healed};

const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
fn mixed_sizes_survive_four_of_twelve_disks_as_predicted_and_four_more_after_repair() {
    let scratch = Scratch::new("small-lost");
    let options = Options::new(&scratch, scratch.disks(12));
    let (server, objects) = start_with_objects(&options);
    wait_for_space(&server, &objects, 3);

    run(&server, "repair pause", 0);
    let paths = options.disks[..4].iter().map(|disk| disk.to_str().unwrap());
    let lose = format!("what-if lose {}", paths.collect::<Vec<_>>().join(" "));
    let predicted = run(&server, &lose, 0);
    let server = replace(server, &options, [0, 1, 2, 3]);
    let census = run(&server, "census", 2);
    assert_eq!(numbers(&census), numbers(&predicted));
    assert_eq!(
        census["versions_by_lost_shards"],
        predicted["versions_by_lost_shards"]
    );
    runtime().block_on(check_all(&server.client(), &objects));

    run(&server, "repair resume", 0);
    wait_until_healed(&server, 12);
    wait_for_space(&server, &objects, 3);
    let server = replace(server, &options, [4, 6, 8, 10]);
    runtime().block_on(check_all(&server.client(), &objects));
}

#[test]
fn survivors_of_too_many_lost_disks_are_repaired_once_the_unreadable_objects_are_deleted() {
    let scratch = Scratch::new("small-survivors");
    let options = Options::new(&scratch, scratch.disks(6));
    let (server, mut objects) = start_with_objects(&options);
    wait_for_space(&server, &objects, 2);
    run(&server, "repair pause", 0);
    let server = replace(server, &options, [0, 2, 4]);
    let fsck = server.admin(&["fsck", "--limit", "100", "--json"]).stdout;
    let fsck: Value = serde_json::from_str(&fsck).unwrap();
    run(&server, "repair resume", 0);

    let written = objects.len();
    for blob in fsck["affected"].as_array().unwrap() {
        if blob["shards"].as_array().unwrap().len() > 2 {
            let key = blob["key"].as_str().unwrap();
            let deleted = runtime().block_on(server.client().delete(BUCKET, key));
            assert_eq!(deleted.unwrap().status, 204);
            objects.retain(|object| object.key != key);
        }
    }
    assert!((1..written).contains(&objects.len()), "{fsck}");
    wait_until_healed(&server, 6);

    // Reads now need the new disks.
    let server = replace(server, &options, [1, 3]);
    runtime().block_on(check_all(&server.client(), &objects));
}

#[test]
fn mixed_sizes_are_scrubbed_and_drained() {
    let scratch = Scratch::new("small-drained");
    let options = Options::new(&scratch, scratch.disks(7));
    let (server, objects) = start_with_objects(&options);
    wait_until_healed(&server, 7);

    let damaged = options.disks[..2].iter();
    let flipped: usize = damaged.map(|disk| flip_in_records(disk, None, 1_000)).sum();
    run(&server, "scrub start --wait", 2);
    wait_until_healed(&server, 7);
    let found = server.scrape().count("cairn_disk_damage_found_total", &[]);
    assert_eq!(found, flipped as u64);

    run(
        &server,
        &format!("disk drain {} --wait", options.disks[6].display()),
        0,
    );
    wait_for_space(&server, &objects, 2);
    let server = replace(server, &options, [2, 3, 6]);
    runtime().block_on(check_all(&server.client(), &objects));
}

#[test]
fn mixed_sizes_are_converted_once() {
    let scratch = Scratch::new("small-converted");
    let options = Options::new(&scratch, scratch.disks(12));
    let (server, objects) = start_with_objects(&options.clone().env("CAIRN_DEV_PROFILE", "4+2"));
    wait_for_space(&server, &objects, 2);
    assert!(server.terminate(TIMEOUT).success());

    let options = options.env("CAIRN_WORKERS_RECLAIM_INTERVAL_MS", "100");
    let server = Server::start(&options.env("CAIRN_DEV_PROFILE", "8+4"));
    run(&server, "convert --all --wait", 0);
    let status = server.admin(&["status"]).stdout;
    assert!(!status.contains("cairn admin convert"), "{status}");
    wait_for_space(&server, &objects, 3);
    let again = server.admin(&["convert", "--all", "--dry-run"]).stdout;
    assert!(again.contains("would convert 0 B in 0 objects"), "{again}");
    runtime().block_on(check_all(&server.client(), &objects));
}

fn start_with_objects(options: &Options) -> (Server, Vec<TestObject>) {
    let lens = (0..24)
        .map(|step| (17 + 5 * step) * KIB)
        .chain([MIB, MIB + 1]);
    let object = |len: u64| TestObject {
        key: len.to_string(),
        pattern: Pattern::of("mixed", len, len),
        part_bytes: len.is_multiple_of(3).then_some(5 * MIB),
    };
    let server = Server::start(options);
    let objects: Vec<_> = lens.map(object).collect();
    runtime().block_on(write_all(&server.client(), &objects));
    (server, objects)
}

/// Waits until no shard is missing, small objects take `small_factor` times their length, and large ones 1.5 times.
#[track_caller]
fn wait_for_space(server: &Server, objects: &[TestObject], small_factor: u64) {
    let lens = objects.iter().map(|object| object.pattern.len_bytes());
    let stored = lens.map(|len| {
        if len <= MIB {
            len * small_factor
        } else {
            len * 3 / 2
        }
    });
    let stored: u64 = stored.sum();
    let live = || server.scrape().count("cairn_disk_live_bytes", &[]);
    let is_reached = || {
        (stored..stored * 102 / 100).contains(&live()) && server.admin(&["census"]).status.success()
    };
    assert!(
        wait::until(TIMEOUT, is_reached),
        "{} bytes instead of {stored}",
        live()
    );
}
