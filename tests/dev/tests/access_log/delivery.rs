//! Delivery of log objects: when they are written, and that each line arrives once.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_hex;
use cairn_dev_tests::client::{Outcome, outcome};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;

use super::{
    BAD_TARGET, LOGS, allow_source, configuration, configure, create_target, fields, flush_request,
    log_objects, log_with, on_bucket, put, start, with_document,
};
use crate::encryption_keys::{TIMEOUT, admin_json};
use crate::fixture::{BUCKET, runtime};

const JOURNAL: &str = "<LoggingType>Journal</LoggingType>";
const EACH_SECOND: &str = "<ObjectRollTime>1</ObjectRollTime>";

/// Returns the keys of the logged uploads, in order.
fn uploads(owner: &Caller, target: &str) -> Vec<String> {
    let log = log_objects(owner, target).concat();
    let rests = log.split(" REST.PUT.OBJECT ").skip(1);
    rests
        .map(|rest| rest.split(' ').next().unwrap().to_owned())
        .collect()
}

#[track_caller]
fn await_uploads(owner: &Caller, target: &str, expected: &[&str]) {
    wait::until(TIMEOUT, || uploads(owner, target).len() >= expected.len());
    assert_eq!(uploads(owner, target), expected);
}

#[test]
fn quiet_log_is_closed_by_its_roll_time_its_removal_and_the_end_of_its_bucket() {
    let (_scratch, _server, root) = start("log-closing", &[], EACH_SECOND);
    root.send(put("timed")).ok();
    await_uploads(&root, LOGS, &["timed"]);

    configure(&root, LOGS, "").ok();
    root.send(put("disabled")).ok();
    assert_eq!(uploads(&root, LOGS), ["timed"]);
    root.send(with_document(
        on_bucket("PUT", BUCKET),
        "logging",
        "<BucketLoggingStatus/>".to_owned(),
    ))
    .ok();
    root.send(put("unlogged")).ok();

    configure(&root, LOGS, "").ok();
    root.send(put("last")).ok();
    root.send(super::delete_all(&[
        "timed", "disabled", "unlogged", "last",
    ]))
    .ok();
    root.send(on_bucket("DELETE", BUCKET)).ok();
    await_uploads(&root, LOGS, &["timed", "disabled", "last"]);
}

#[test]
fn lines_wait_while_the_target_refuses_them_and_never_reach_its_next_owner() {
    let (_scratch, server, root) = start("log-refused", &[], &format!("{JOURNAL}{EACH_SECOND}"));
    allow_source(&root, LOGS, "other");
    root.send(put("kept")).ok();
    root.send(flush_request()).assert_error(400, BAD_TARGET);
    let status = || admin_json(&server, &["events", "status"]).to_string();
    assert!(wait::until(TIMEOUT, || status().contains("must allow s3:PutObject")));

    root.send(on_bucket("DELETE", LOGS)).ok();
    let bob = server.add_standalone_user("bob");
    create_target(&bob, LOGS);
    root.send(flush_request()).assert_error(400, BAD_TARGET);
    create_target(&root, "second");
    configure(&root, "second", JOURNAL).ok();
    await_uploads(&root, "second", &["kept"]);
    assert!(log_objects(&bob, LOGS).is_empty());
}

#[test]
fn lines_survive_a_stop_and_once_appended_a_kill() {
    let (_scratch, server, root) = start("log-restart", &[], "");
    let options = server.options().clone();
    for key in ["first", "queued"] {
        root.send(put(key)).ok();
    }
    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(&options);
    root.send(put("appended")).ok();
    let appended = || {
        server
            .scrape()
            .count("cairn_log_records_total", &[("result", "written")])
    };
    assert!(wait::until(TIMEOUT, || appended() == 1));
    server.kill();
    let _server = Server::start(&options);
    root.send(flush_request()).ok();
    assert_eq!(uploads(&root, LOGS), ["first", "queued", "appended"]);
}

#[test]
fn journal_has_the_committed_changes_of_the_filtered_keys() {
    let rule = "<FilterRule><Name>suffix</Name><Value>.txt</Value></FilterRule>";
    let (_scratch, _server, root) = start(
        "journal",
        &[],
        &format!("{JOURNAL}<Filter><S3Key>{rule}</S3Key></Filter>"),
    );
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    root.send(with_document(
        on_bucket("PUT", BUCKET),
        "versioning",
        enabled.to_owned(),
    ))
    .ok();
    let version = |request| {
        root.send(request)
            .ok()
            .header("x-amz-version-id")
            .unwrap()
            .to_owned()
    };
    let created = version(put("a.txt"));
    version(put("b.bin"));
    version(Request::key("GET", BUCKET, "a.txt"));
    assert_eq!(
        root.send(put("a.txt").header("if-none-match", "*")).status,
        412
    );
    let marker = version(Request::key("DELETE", BUCKET, "a.txt"));
    let log = log_with(&root, &marker);
    let lines: Vec<_> = log
        .lines()
        .map(|line| fields(line)[3..].join(" "))
        .collect();
    let etag = md5_hex(b"12345");
    assert_eq!(
        lines,
        [
            format!("REST.PUT.OBJECT a.txt 5 {created} {etag}"),
            format!("REST.DELETE.OBJECT a.txt - {marker} -")
        ]
    );

    allow_source(&root, BUCKET, BUCKET);
    configure(&root, BUCKET, JOURNAL).ok();
    for request in [put("own"), flush_request(), flush_request()] {
        root.send(request).ok();
    }
    assert_eq!(
        uploads(&root, BUCKET),
        ["own"],
        "log objects are not journaled"
    );
}

#[test]
fn journal_has_each_object_once_after_kills_during_competing_deliveries() {
    let (_scratch, mut server, root) = start(
        "journal-kills",
        &[("CAIRN_ACCESS_LOG_ROLL_BYTES", "1KiB")],
        JOURNAL,
    );
    let options = server.options().clone();
    let runtime = runtime();
    let count = AtomicUsize::new(0);
    for round in 1..=4 {
        let client = server.client();
        let succeeds = |request| outcome(&runtime.block_on(client.send(request))) == Outcome::Done;
        thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| while succeeds(flush_request()) {});
                scope.spawn(|| {
                    while succeeds(put(&count.fetch_add(1, Ordering::Relaxed).to_string())) {}
                });
            }
            wait::until(TIMEOUT, || count.load(Ordering::Relaxed) >= 40 * round);
            server.kill();
        });
        server = Server::start(&options);
    }
    root.send(flush_request()).ok();
    let mut journaled = uploads(&root, LOGS);
    journaled.sort();
    assert!(journaled.len() >= 150);
    assert_eq!(
        Some(journaled),
        runtime.block_on(server.client().list_keys(BUCKET))
    );
    assert!(
        log_objects(&root, LOGS)
            .iter()
            .all(|text| text.len() < 1300)
    );
}

#[test]
fn in_the_ceph_dialect_a_request_closes_one_object_for_all_buckets_of_a_prefix() {
    let (_scratch, _server, root) = start("log-ceph", &[("CAIRN_S3_DIALECT", "ceph")], EACH_SECOND);
    allow_source(&root, LOGS, "*");
    root.send(on_bucket("PUT", "other")).ok();
    root.send(configuration("other", LOGS, "")).ok();
    root.send(Request::key("PUT", "other", "shared").body("1"))
        .ok();
    let objects = wait::poll(TIMEOUT, || {
        root.send(put("key")).ok();
        Some(log_objects(&root, LOGS)).filter(|objects| !objects.is_empty())
    });
    let first = &objects.unwrap()[0];
    assert!(
        first.contains(" bucket [") && first.contains(" shared "),
        "{first}"
    );
    assert!(first.lines().all(|line| fields(line).len() == 26));
    root.send(on_bucket("POST", "other").query("logging", ""))
        .ok();
    assert_eq!(
        log_objects(&root, LOGS)
            .concat()
            .matches(" shared ")
            .count(),
        1
    );
}

#[test]
fn target_may_get_its_policy_after_the_configuration() {
    let (_scratch, _server, root) = start("log-early", &[], JOURNAL);
    root.send(on_bucket("PUT", "late")).ok();
    configure(&root, "late", JOURNAL).ok();
    root.send(put("early")).ok();
    root.send(flush_request()).assert_error(400, BAD_TARGET);
    assert!(log_objects(&root, "late").is_empty());
    allow_source(&root, "late", BUCKET);
    root.send(flush_request()).ok();
    await_uploads(&root, "late", &["early"]);
}

#[test]
fn only_the_ceph_dialect_flushes_an_empty_log() {
    for (dialect, count) in [("aws", 0), ("ceph", 1)] {
        let (_scratch, _server, root) =
            start("log-empty", &[("CAIRN_S3_DIALECT", dialect)], JOURNAL);
        root.send(flush_request()).ok();
        assert_eq!(log_objects(&root, LOGS), vec![""; count]);
    }
}
