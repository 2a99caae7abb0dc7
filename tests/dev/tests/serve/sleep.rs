//! The disks of an idle server sleep.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cairn_dev_tests::wait;

use super::{TIMEOUT, has, serve, start_with_objects, status_now, wait_for_status, write};

/// Time in which a server that is awake writes to each of its directories, and runs the collector.
const WATCH_INTERVAL: Duration = Duration::from_secs(16);

/// Returns the time of the last change of everything below a directory.
fn changes(directory: &Path) -> BTreeMap<PathBuf, Option<SystemTime>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let changed = entry.metadata().and_then(|file| file.modified());
        found.insert(entry.path(), changed.ok());
        found.extend(changes(&entry.path()));
    }
    found
}

#[test]
fn idle_server_leaves_its_disks_alone_until_a_request_needs_them() {
    let (_scratch, options) = serve(3);
    let options = options
        .env("CAIRN_SERVE_DISK_SLEEP", "1h")
        .env("CAIRN_WORKERS_COLLECT_INTERVAL_MS", "15000")
        .env("CAIRN_TEST_POLLING_DIVISOR", "10");
    let server = start_with_objects(&options);
    let wait_for_sleep = || {
        let status = wait_for_status(&server, |status| status["server"]["rest"].is_object());
        status["server"]["rest"].clone()
    };
    let files = || -> Vec<_> { options.disks.iter().map(|disk| changes(disk)).collect() };

    // Work that was under way when the sleep began may still write, so a second look is allowed.
    let sleep = wait::poll(TIMEOUT, || {
        let sleep = wait_for_sleep();
        let before = files();
        assert!(server.is_ready() && server.try_scrape().is_some());
        let has_written = wait::until(WATCH_INTERVAL, || files() != before);
        (!has_written && status_now(&server)["server"]["rest"] == sleep).then_some(sleep)
    });
    let sleep = sleep.unwrap_or_else(|| panic!("the disks do not sleep\n{}", server.log_tail()));
    let checked_ms = sleep["checked_ms"].as_u64().unwrap();
    assert_eq!(sleep["next_check_ms"], checked_ms + 3_600_000);
    let text = server.admin(&["status"]).stdout;
    assert!(text.contains("the disks rest: last checked"), "{text}");
    assert!(server.admin(&["repair"]).stdout.contains("repair is on"));
    assert!(
        server
            .admin(&["activity", "--jobs"])
            .stdout
            .contains("scrub disks")
    );
    assert_eq!(status_now(&server)["server"]["rest"], sleep);
    assert!(server.scrape().sum("cairn_cluster_disks_resting", &[]) > 0.0);

    assert!(has(&server, "first"));
    write(&server, "later");
    assert!(has(&server, "later"));
    let status = status_now(&server);
    assert_ne!(status["server"]["rest"], sleep);
    assert!(status["problems"][0].is_null(), "{status}");

    wait_for_sleep();
    assert!(server.terminate(TIMEOUT).success());
}
