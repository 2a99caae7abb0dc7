//! `cairn dev` restores the shards of replaced directories and damaged cells by itself.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::census::run;
use crate::damage::flip_in_records;
use crate::fixture::{
    BUCKET, KIB, MIB, TestObject, check_all, runtime, six_disks, test_objects, write_all,
};

const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
fn replaced_directories_are_filled_and_leave_the_status() {
    let (_scratch, options) = six_disks("healing-replaced");
    let (server, objects) = start_with_objects(&options, 6 * MIB);
    let server = replace(server, &options, [0, 5]);
    wait_until_healed(&server, 6);

    // Reads now need the new disks.
    let server = replace(server, &options, [1, 2]);
    runtime().block_on(check_all(&server.client(), &objects));
}

#[test]
fn small_objects_of_all_groups_are_rebuilt_together_and_give_a_rate() {
    let (_scratch, options) = six_disks("healing-batches");
    let runtime = runtime();
    let server = Server::start(&options);
    let client = server.client();
    let buckets = ["one", "two", "three"];
    for bucket in buckets {
        let created = runtime.block_on(client.create_bucket(bucket));
        assert_eq!(created.unwrap().status, 200);
    }
    let objects = || (0..120_u8).zip(buckets.into_iter().cycle());
    for (number, bucket) in objects() {
        let key = number.to_string();
        let body = vec![number; 200_000];
        let put = runtime.block_on(client.put(bucket, &key, body.into()));
        assert_eq!(put.unwrap().status, 200);
    }
    let server = replace(server, &options, [0]);
    wait_until_healed(&server, 6);
    let metrics = server.scrape();
    let calls = |method| metrics.count("cairn_rpc_requests_total", &[("method", method)]);
    let shards = metrics.count("cairn_repair_rebuilt_shards_total", &[]);
    // Usually one call does it all. On a busy machine, the groups may start one by one.
    assert!(
        (1..shards / 4).contains(&calls("RebuildShards")),
        "{shards}"
    );

    let what_if = format!(
        "what-if lose {}",
        run(&server, "disk list", 0)[0]["disk"].as_str().unwrap()
    );
    let has_estimate = || {
        let report = run(&server, &what_if, 0);
        report["expected_rate"]["measured_by"] == "rebuild" && report["expected_seconds"].is_u64()
    };
    assert!(wait::until(TIMEOUT, has_estimate));
    let text = server.admin(&what_if.split(' ').collect::<Vec<_>>()).stdout;
    assert!(text.contains("lost disk is replaced, about "), "{text}");

    let server = replace(server, &options, [1, 2]);
    for (number, bucket) in objects() {
        let get = runtime.block_on(server.client().get(bucket, &number.to_string()));
        assert!(get.unwrap().body == vec![number; 200_000]);
    }
}

#[test]
fn cells_that_reads_find_damaged_are_rewritten() {
    let (_scratch, options) = six_disks("healing-damaged");
    let (server, objects) = start_with_objects(&options, 100 * KIB);
    // A third of the objects have a data shard on this disk.
    assert!(flip_in_records(&options.disks[0], None, 1_000) > 0);
    runtime().block_on(check_all(&server.client(), &objects));
    let count = |name, labels| server.scrape().count(name, labels);
    let are_rewritten = || {
        count("cairn_repair_rebuilt_shards_total", &[("cause", "damaged")]) > 0
            && count("cairn_disk_known_damaged_cells", &[]) == 0
    };
    assert!(wait::until(TIMEOUT, are_rewritten), "{}", server.log_tail());
    wait_until_healed(&server, 6);

    // The same reads find no damage again.
    let failed_reads = count("cairn_disk_damaged_cells_total", &[]);
    runtime().block_on(check_all(&server.client(), &objects));
    assert_eq!(count("cairn_disk_damaged_cells_total", &[]), failed_reads);
}

#[test]
fn damage_that_reads_find_leads_to_the_repair_of_parity_too() {
    let (_scratch, options) = six_disks("healing-parity");
    let runtime = runtime();
    let server = Server::start(&options);
    let client = server.client();
    let created = runtime.block_on(client.create_bucket(BUCKET));
    assert_eq!(created.unwrap().status, 200);
    let keys = || (0..40_u8).map(|number| (number.to_string(), vec![number; 20_000]));
    for (key, body) in keys() {
        let put = runtime.block_on(client.put(BUCKET, &key, body.into()));
        assert_eq!(put.unwrap().status, 200);
    }
    let read_all = |server: &Server| {
        for (key, body) in keys() {
            let get = runtime.block_on(server.client().get(BUCKET, &key)).unwrap();
            assert!(get.status == 200 && get.body == body, "{key}");
        }
    };
    wait_until_healed(&server, 6);
    run(&server, "repair pause", 0);
    let flipped = flip_in_records(&options.disks[0], None, 1_000) as u64;
    read_all(&server);
    let text = server.admin(&["status"]).stdout;
    assert!(text.contains("redundancy is not confirmed"), "{text}");

    run(&server, "repair resume", 0);
    wait_until_healed(&server, 6);
    let found = server.scrape().count("cairn_disk_damage_found_total", &[]);
    assert_eq!(found, flipped);
    // Reads now need the shards on the first disk, whether those are data or parity.
    read_all(&replace(server, &options, [4, 5]));
}

/// Three directories have no place for the fourth member of the old 2+2 groups.
#[test]
fn empty_groups_of_an_older_profile_do_not_keep_a_disk_registered() {
    let scratch = Scratch::new("healing-empty");
    let mut options = Options::new(&scratch, scratch.disks(4));
    assert!(Server::start(&options).terminate(TIMEOUT).success());
    options.disks.pop();
    let options = options.args(&["--replace-lost"]);
    let (server, objects) = start_with_objects(&options, 100 * KIB);

    let is_retired = || server.log().contains("retired a replaced disk");
    assert!(wait::until(TIMEOUT, is_retired), "{}", server.log_tail());
    wait_until_healed(&server, 3);
    runtime().block_on(check_all(&server.client(), &objects));
}

/// Starts a server, and writes the test objects from 100 KiB to `len_max` bytes.
fn start_with_objects(options: &Options, len_max: u64) -> (Server, Vec<TestObject>) {
    let server = Server::start(options);
    let mut objects = test_objects();
    objects.retain(|object| (100 * KIB..=len_max).contains(&object.pattern.len_bytes()));
    runtime().block_on(write_all(&server.client(), &objects));
    (server, objects)
}

/// Restarts the server without the shards of some directories.
pub(crate) fn replace(
    server: Server,
    options: &Options,
    lost: impl IntoIterator<Item = usize>,
) -> Server {
    assert!(server.terminate(TIMEOUT).success());
    for at in lost {
        fs::remove_dir_all(options.disks[at].join("disk")).unwrap();
    }
    Server::start(options)
}

/// Waits until the status has no problem and this many disks, and has a fresh census confirm it.
#[track_caller]
pub(crate) fn wait_until_healed(server: &Server, disk_count: usize) {
    let is_healed = wait::until(TIMEOUT, || {
        let status: Value = serde_json::from_str(&server.admin_status()).unwrap();
        status["problems"][0].is_null()
            && status["disks"].as_array().map(Vec::len) == Some(disk_count)
            && status["repair"]["open_moves"] == 0
    });
    assert!(is_healed, "{}", server.admin(&["status"]).stdout);
    assert!(server.admin(&["census"]).status.success());
}
