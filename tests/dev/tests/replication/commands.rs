//! Text and exit codes of `cairn admin replication`, its warnings and its gauges.

use cairn_dev_tests::wait;
use serde_json::json;

use super::{Site, version};
use crate::encryption_keys::{TIMEOUT, assert_refused};

#[track_caller]
fn assert_prints(site: &Site, command: &str, code: i32, part: &str) {
    let ran = site.server().admin(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(
        ran.status.code(),
        Some(code),
        "{}{}",
        ran.stdout,
        ran.stderr
    );
    assert!(ran.stdout.contains(part), "{}", ran.stdout);
}

#[test]
fn outages_and_refusals_are_warnings_and_differences_are_exit_codes() {
    let (east, mut west) = Site::pair("commands");
    assert_prints(&east, "replication status", 0, "no replication");
    assert_refused(
        east.server(),
        &["replication", "status", "other"],
        "does not exist",
    );
    assert_refused(
        east.server(),
        &["replication", "compare", "bucket"],
        "no enabled",
    );
    east.replicate("");
    let id = east.put("a\nb", "lost");
    assert_prints(&east, "replication status", 0, "acts as its author");
    east.catch_up();
    west.ok(version("DELETE", "a\nb", &id));
    assert_prints(
        &east,
        "replication compare s3://bucket",
        2,
        &format!("missing  \"a\\nb\"  {id}"),
    );

    west.set_faults(&[
        json!({"action": "error", "code": "InvalidRequest", "operation": "PutObject", "key": "a\nb"}),
    ]);
    assert_prints(
        &east,
        "replication resync bucket --wait",
        2,
        "1 version failed",
    );
    assert_prints(&east, "status", 0, "has failed for 1 version");
    west.set_faults(&[]);
    assert_prints(
        &east,
        "replication resync bucket --wait",
        0,
        "peer/bucket  r1",
    );
    assert_prints(
        &east,
        "replication compare bucket",
        0,
        "1 version with peer/bucket: 0 differences",
    );

    west.kill();
    east.put("late", "12345");
    east.await_status(|status| status["error"].is_string());
    assert_prints(&east, "status", 0, "to peer/bucket fails");
    let labels = [("bucket", "bucket"), ("rule", "r1")];
    let pending = || {
        east.server()
            .scrape()
            .count("cairn_replication_pending_bytes", &labels)
    };
    assert!(wait::until(TIMEOUT, || pending() == 5));
}
