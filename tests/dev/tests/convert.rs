//! `cairn admin convert` after `cairn dev` was started with another profile.

use std::net::SocketAddr;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use crate::fixture::{BUCKET, MIB, runtime, six_disks};

const TIMEOUT: Duration = Duration::from_mins(1);

fn start(options: &Options, profile: &str) -> Server {
    let options = options.clone().env("CAIRN_DEV_PROFILE", profile);
    Server::start(&options.env("CAIRN_STORAGE_READ_GRACE_MS", "1500"))
}

/// Stores an object under one profile, and then stops the server.
fn store(options: &Options, profile: &str, object: &Pattern) {
    let server = start(options, profile);
    let runtime = runtime();
    runtime
        .block_on(server.client().create_bucket(BUCKET))
        .unwrap();
    let put = runtime.block_on(server.client().put(BUCKET, "key", object.bytes()));
    assert_eq!(put.unwrap().status, 200);
    server.terminate(TIMEOUT);
}

#[test]
fn stalled_download_outlasts_the_conversion_and_the_old_space_comes_back() {
    let (_scratch, options) = six_disks("convert");
    let object = Pattern::of("key", 0, 24 * MIB);
    store(&options, "2+2", &object);
    let server = start(&options, "4+2");
    let client = server.client();
    let mut download = Connection::connect(client.host().parse::<SocketAddr>().unwrap());
    download.send(
        &Request::key("GET", BUCKET, "key")
            .signed(client.signer(), client.host())
            .head(),
    );
    let head = download.read_head().unwrap();

    assert!(server.admin(&["convert", BUCKET]).status.success());
    let is_done = wait::until(TIMEOUT, || {
        let listed = server.admin(&["convert"]).stdout;
        listed.contains("bucket: done, converted 24.0 MiB in 1 object or part")
    });
    assert!(is_done, "{}", server.admin(&["convert"]).stdout);
    // The old shards take twice the object's length, the new ones one and a half times.
    let live_bytes = || server.scrape().count("cairn_disk_live_bytes", &[]);
    let is_freed = wait::until(TIMEOUT, || (36 * MIB..38 * MIB).contains(&live_bytes()));
    assert!(is_freed, "{}", live_bytes());
    assert!(download.read_rest("GET", head).unwrap().body == object.bytes());
    let get = runtime().block_on(client.get(BUCKET, "key")).unwrap();
    assert!(get.body == object.bytes());
    let status = server.admin(&["status"]).stdout;
    let profiles = status
        .lines()
        .filter(|line| line.contains("(data + parity)"));
    assert_eq!(
        profiles.collect::<Vec<_>>(),
        ["new objects are stored as 4+2 (data + parity)"]
    );
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn objects_are_not_converted_to_a_profile_with_less_parity() {
    let (_scratch, options) = six_disks("convert-kept");
    store(&options, "4+2", &Pattern::of("key", 0, MIB));
    let server = start(&options, "2+1");
    let ran = server.admin(&["convert", "--all", "--wait"]);
    assert_eq!(ran.status.code(), Some(2), "{}", ran.stderr);
    let expected =
        "all buckets: done, converted 0 B in 0 objects and parts; 1.0 MiB in 1 object or part kept";
    assert!(ran.stdout.starts_with(expected), "{}", ran.stdout);
}
