//! The write probe makes the status report refused writes, and leaves nothing behind.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::server::Server;
use cairn_dev_tests::{connection, fake_time, wait};

use crate::census::run;
use crate::fixture::{BUCKET, runtime, six_disks};
use crate::status::wait_for_problems;

const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
fn probe_leaves_nothing_behind_even_after_a_kill() {
    let (_scratch, options) = six_disks("probe-traces");
    let server = Server::start(&options);
    let is_probed = || {
        options
            .disks
            .iter()
            .any(|disk| disk.join("disk/probe").exists())
    };
    assert!(wait::until(TIMEOUT, is_probed), "{}", server.log_tail());
    server.kill();

    let server = Server::start(&options);
    let status = run(&server, "status", 0);
    for group in &status["groups"].as_array().unwrap()[1..] {
        for count in ["freed_blobs", "condemned_blobs", "degraded_blobs"] {
            assert_eq!(group[count], 0, "{group}");
        }
    }
    assert_eq!(run(&server, "fsck", 0)["unreferenced_shards"], 0);
    for disk in &options.disks {
        assert_eq!(fs::read_dir(disk.join("disk/segments")).unwrap().count(), 0);
    }
    assert_eq!(
        server.scrape().count("cairn_disk_written_bytes_total", &[]),
        0
    );
}

#[test]
fn status_has_a_problem_while_the_clock_is_behind_the_collection_horizon() {
    let (_scratch, options) = six_disks("probe-horizon");
    let collecting = options
        .clone()
        .env("CAIRN_WORKERS_COLLECT_INTERVAL_MS", "100")
        .env("CAIRN_WORKERS_COLLECT_AGE_MS", "10000");
    let runtime = runtime();
    let server = Server::start(&collecting);
    let created = runtime.block_on(server.client().create_bucket(BUCKET));
    assert_eq!(created.unwrap().status, 200);
    assert!(server.terminate(TIMEOUT).success());
    let put = |server: &Server| {
        let body = vec![1; 20_000].into();
        runtime
            .block_on(server.client().put(BUCKET, "key", body))
            .unwrap()
    };

    let mut behind = collecting;
    behind.environment.extend(fake_time::environment("-5m"));
    let server = Server::start(&behind);
    let is_refused = || put(&server).header("x-cairn-reason") == Some("overtaken");
    assert!(wait::until(TIMEOUT, is_refused));
    let status = wait_for_problems(&server, &["writes-refused"]);
    let problem = status["problems"][0].as_str().unwrap();
    assert!(problem.contains("correct the clocks"), "{problem}");
    let writable = connection::fetch(options.console, "/-/writable", TIMEOUT).unwrap();
    assert_eq!(writable.text(), "writes-refused\n");
    assert!(server.terminate(TIMEOUT).success());

    let server = Server::start(&options);
    assert_eq!(put(&server).status, 200);
    run(&server, "status", 0);
}
