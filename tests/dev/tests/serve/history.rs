//! Quiet stores, their promotion, and the mark at the backup's place.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use cairn_dev_tests::webhook::{Webhook, put_rules, rule};
use serde_json::{Value, json};

use super::backup::{restore, successor, with_backup};
use super::{
    TIMEOUT, finding, has, mount, start_with_objects, status_now, unmount, wait_for_status, write,
};
use crate::census::run;
use crate::fixture::BUCKET;

#[test]
fn restored_store_sends_nothing_until_it_is_promoted() {
    let hook = Webhook::start();
    let (scratch, options) = with_backup(1);
    let options = options
        .env("CAIRN_EVENTS_TARGETS_HOOK_TYPE", "webhook")
        .env("CAIRN_EVENTS_TARGETS_HOOK_URL", &hook.url);
    let place = scratch.path().join("backup");
    let original = start_with_objects(&options);
    let rules = [rule("arn:cairn:sqs::hook:webhook", "ObjectCreated:*", "")];
    original.root().send(put_rules(BUCKET, &rules)).ok();
    run(&original, "backup now --wait", 0);
    let (_new, new) = successor(&options, 1);
    assert!(restore(&new, &[], 0).contains("cairn admin promote"));

    let trial = Server::start(&new);
    assert!(has(&trial, "first"));
    wait_for_history_findings(&trial, &["quiet"]);
    write(&trial, "trial");
    assert!(trial.terminate(TIMEOUT).success());
    let trial = Server::start(&new);
    write(&original, "original");
    hook.records(2);
    let status = wait_for_history_findings(&trial, &["quiet", "quiet-in-use"]);
    let problem = finding(&status, "quiet-in-use").unwrap();
    assert!(
        problem.contains("the backup to") && problem.contains("and 2 changes"),
        "{problem}"
    );
    run(&trial, "status", 2);
    assert!(
        status.to_string().contains("it was restored at"),
        "{status}"
    );
    assert!(trial.admin(&["backup", "now"]).stderr.contains("--real"));
    // This switch does not promote.
    run(&trial, "collector off", 0);
    assert_eq!(run(&trial, "collector on", 0)["is_quiet"], true);
    let planned = run(&trial, "promote --dry-run", 0);
    assert_eq!(planned["consumers"][0]["pending_changes"], 2, "{planned}");
    assert_eq!(planned["backup"], place.to_str().unwrap());
    let plan = trial.admin(&["promote", "--dry-run"]).stdout;
    assert!(plan.contains("the original of this store was"), "{plan}");
    assert_eq!((hook.records(2).len(), histories(&place)), (2, 1));

    for was_quiet in [true, false] {
        let promotion = run(&trial, "promote", 0);
        assert_eq!(promotion["was_quiet"], was_quiet);
        assert_eq!(promotion["original_active_ms"].is_u64(), was_quiet);
    }
    hook.records(4);
    assert_eq!(status_now(&trial)["server"]["backup"]["is_quiet"], false);
    run(&trial, "backup now --wait", 0);
    assert_eq!(histories(&place), 2);

    // The two share only the backup's place.
    original.kill();
    let original = Server::start(&options);
    let status = status_now(&original);
    let plan = original.admin(&["promote", "--dry-run"]).stdout;
    assert!(plan.contains("makes that copy quiet"), "{plan}");
    let message = finding(&status, "other-copy").unwrap();
    assert!(
        message.contains(new.disks[0].to_str().unwrap()),
        "{message}"
    );
    assert!(finding(&status, "quiet").is_some(), "{status}");
    wait_for_history_findings(&trial, &[]);
}

#[test]
fn mark_of_a_clone_begins_a_quiet_history_and_its_note_stops_deletions() {
    let (scratch, options) = with_backup(1);
    let options = options.env("CAIRN_BACKUP_RETENTION", "1ms");
    let place = scratch.path().join("backup");
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    let first = folders(&place).remove(0);
    let mark = first.join("mark");
    let note = first.join("mark-note");
    let points = || folders(&first.join("points"));

    fs::write(&note, "").unwrap();
    let before = points();
    for _ in 0..3 {
        server.admin(&["backup", "now", "--wait"]);
    }
    wait_for_history_findings(&server, &["other-copy"]);
    assert!(before.iter().all(|point| point.exists()) && points().len() > before.len());
    run(&server, "promote", 0);
    run(&server, "backup now --wait", 0);
    assert!(!note.exists());

    server.kill();
    let own: Value = serde_json::from_slice(&fs::read(&mark).unwrap()).unwrap();
    let clone = json!({"history_ms": 0, "count": own["count"].as_u64().unwrap() + 1, "token": 1});
    fs::write(&mark, clone.to_string()).unwrap();
    let before = points();
    let server = Server::start(&options);
    wait_for_history_findings(&server, &["other-copy", "quiet"]);
    assert!(wait::until(TIMEOUT, || note.exists()));
    write(&server, "later");

    // Like the marks of earlier releases, this one has no time.
    assert!(run(&server, "promote", 0)["original_active_ms"].is_null());
    run(&server, "backup now --wait", 0);
    wait_for_history_findings(&server, &[]);
    assert_eq!(fs::read_to_string(&mark).unwrap(), clone.to_string());
    assert_eq!((points(), histories(&place)), (before, 2));
    // The backup of everything builds on that of the metadata, which has begun a new folder too.
    let point = run(&server, "backup", 0)["restorable_ms"].to_string();
    let (_new, new) = successor(&options, 1);
    restore(&new, &["--point", &point], 0);
    assert!(has(&Server::start(&new), "later"));
}

#[test]
fn empty_place_is_used_only_on_request_and_an_earlier_one_without() {
    let (scratch, options) = with_backup(1);
    let place = scratch.path().join("backup");
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);

    unmount(&place);
    run(&server, "backup now --wait", 2);
    let status = wait_for_history_findings(&server, &["place-missing"]);
    assert_eq!(finding(&status, "backup-stale"), None);
    assert_eq!(folders(&place), Vec::<PathBuf>::new());
    assert!(!server.admin(&["accept-place", "bakup"]).status.success());
    run(&server, "accept-place backup", 0);
    let status = server.admin_status();
    assert!(!status.contains("lacks the mark"), "{status}");
    run(&server, "backup now --wait", 0);
    wait_for_history_findings(&server, &[]);

    server.kill();
    fs::remove_dir_all(&place).unwrap();
    mount(&place);
    let server = Server::start(&options);
    run(&server, "backup now --wait", 0);
    wait_for_history_findings(&server, &[]);

    // An earlier release has left points, but no mark.
    let mark = folders(&place).remove(0).join("mark");
    fs::remove_file(&mark).unwrap();
    run(&server, "backup now --wait", 0);
    assert!(mark.exists());
}

#[test]
fn mistyped_store_is_reported_while_it_is_empty_and_is_not_restored_unasked() {
    let (scratch, options) = with_backup(1);
    let real = start_with_objects(&options);
    run(&real, "backup now --wait", 0);
    real.kill();
    let mistyped = |name: &str| Options {
        disks: vec![scratch.path().join(name)],
        ..options.clone()
    };
    let warning = |server: &Server| finding(&status_now(server), "empty-store");

    let here = Server::start(&mistyped("typo"));
    assert!(
        warning(&here)
            .unwrap()
            .contains(options.disks[0].to_str().unwrap())
    );
    run(&here, "backup now --wait", 0);
    here.kill();
    let list = restore(&options, &["--list"], 0);
    assert!(
        list.contains("  2 objects") && list.contains("  0 objects"),
        "{list}"
    );
    assert!(!list.contains("original"), "{list}");
    let place = scratch.path().join("backup");
    let own = list
        .split("Its folder ")
        .nth(1)
        .unwrap()
        .split(' ')
        .next()
        .unwrap();
    fs::remove_dir_all(place.join(own).join("points")).unwrap();
    fs::remove_file(place.join(own).join("checks")).unwrap();
    assert!(restore(&mistyped("restored"), &[], 1).contains("0 objects"));

    let elsewhere = mistyped("second").env("CAIRN_SERVE_STATE_DIRECTORY", "other-state");
    Server::start(&elsewhere).kill();
    let second = Server::start(&elsewhere);
    assert!(warning(&second).unwrap().contains("has backups of another"));
    run(&second, &format!("bucket create {BUCKET}"), 0);
    write(&second, "first");
    wait_for_status(&second, |status| finding(status, "empty-store").is_none());
}

/// Waits until exactly these of the findings about copies and places are reported.
#[track_caller]
fn wait_for_history_findings(server: &Server, expected: &[&str]) -> Value {
    wait_for_status(server, |status| {
        let findings = status["findings"].as_array().unwrap().iter();
        findings
            .filter_map(|finding| finding["kind"].as_str())
            .filter(|kind| ["quiet", "quiet-in-use", "other-copy", "place-missing"].contains(kind))
            .eq(expected.iter().copied())
    })
}

fn histories(place: &Path) -> usize {
    folders(place).iter().filter(|path| path.is_dir()).count()
}

fn folders(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}
