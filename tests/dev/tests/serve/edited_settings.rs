//! Settings that do not mean what they seem to: a file that was edited but not loaded, and doubtful retentions.

use std::fs;
use std::os::unix::fs::symlink;

use cairn_dev_tests::server::{Server, run_until_exit};
use serde_json::Value;

use super::{TIMEOUT, serve, wait_for_status};
use crate::census::run;

/// Returns the message of the finding of this kind.
fn message<'a>(status: &'a Value, kind: &str) -> Option<&'a str> {
    let mut findings = status["findings"].as_array()?.iter();
    findings.find(|finding| finding["kind"] == kind)?["message"].as_str()
}

#[test]
fn edited_file_is_reported_until_it_is_undone_or_loaded() {
    let (scratch, options) = serve(1);
    let [file, next] = ["cairn.toml", "next"].map(|name| scratch.path().join(name));
    // Kubernetes replaces a link too, and leaves the earlier file as it was.
    let publish = |name: &str, text: &str| {
        fs::write(scratch.path().join(name), text).unwrap();
        symlink(name, &next).unwrap();
        fs::rename(&next, &file).unwrap();
    };
    publish("first", "[backup]\nretention = '2d'\n");
    let options = options.args(&["--config", file.to_str().unwrap()]);
    let server = Server::start(&options);
    let wait_for = |kind: &str, part: &str| {
        let status = wait_for_status(&server, |status| message(status, kind).is_some());
        let found = message(&status, kind).unwrap();
        assert!(
            found.contains("cairn.toml") && found.contains(part),
            "{found}"
        );
    };
    let is_loaded = |status: &Value| {
        let kinds = ["config-not-loaded", "restart-blocked"];
        kinds.iter().all(|kind| message(status, kind).is_none())
    };

    publish("broken", "[backup]\nretention = '1M'\n");
    wait_for("restart-blocked", "line 2");
    publish("commented", "# Two days.\n[backup]\nretention = '48h'\n");
    wait_for_status(&server, is_loaded);
    publish("changed", "[backup]\nretention = '30d'\n");
    wait_for("config-not-loaded", "(backup.retention)");

    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(&options);
    wait_for_status(&server, is_loaded);
}

#[test]
fn retention_of_one_month_or_minute_is_refused_and_a_short_one_is_shown_with_a_warning() {
    let (scratch, options) = serve(1);
    let place = scratch.path().join("backup");
    fs::create_dir(&place).unwrap();
    let options = options.env("CAIRN_BACKUP_DESTINATION", place.to_str().unwrap());
    let exit = run_until_exit(
        &options.clone().env("CAIRN_BACKUP_RETENTION", "1M"),
        TIMEOUT,
    )
    .unwrap();
    for part in ["backup.retention", "\"1M\"", "minutes", "months"] {
        assert!(exit.stderr.contains(part), "{}", exit.stderr);
    }

    let server = Server::start(&options.env("CAIRN_BACKUP_RETENTION", "1m"));
    wait_for_status(&server, |status| {
        message(status, "backup-retention").is_some()
    });
    assert_eq!(run(&server, "backup now --wait", 0)["retention_ms"], 60_000);
    let text = server.admin(&["backup"]).stdout;
    assert!(text.contains("retention   60 s"), "{text}");
}
