//! `cairn admin config` on one server: changes without a restart, pins, secrets, and restores.

use std::fs;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY, Server};
use cairn_dev_tests::webhook::Webhook;
use serde_json::Value;

use super::backup::{restore, successor, with_backup};
use super::{TIMEOUT, serve, start_with_objects};
use crate::census::run;
use crate::fixture::one_disk_server;

/// Returns the value and the source of a setting.
fn shown(server: &Server, name: &str) -> [String; 2] {
    let report = run(server, &format!("config show {name}"), 0);
    ["value", "source"].map(|field| report["settings"][0][field].as_str().unwrap().to_owned())
}

#[track_caller]
fn assert_refused(server: &Server, command: &str, reason: &str) {
    let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(ran.status.code(), Some(1), "{}", ran.stdout);
    assert!(ran.stderr.contains(reason), "{}", ran.stderr);
}

#[test]
fn backup_and_alerts_are_tried_apply_at_once_and_outlast_a_restart() {
    let (scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let webhook = Webhook::start();
    let place = scratch.path().join("backup");
    let set = format!(
        "config set backup.destination={} alerts.webhooks.chat.url={}/hush",
        place.display(),
        webhook.url
    );
    assert_refused(&server, &set, "does not exist");
    assert_eq!(
        run(&server, "config show", 0)["settings"],
        Value::Array(Vec::new())
    );
    fs::create_dir(&place).unwrap();

    let outcome = run(&server, &set, 0);

    assert_eq!(outcome["tried"].as_array().unwrap().len(), 2, "{outcome}");
    run(&server, "backup now --wait", 0);
    run(&server, "alerts test", 0);
    let log = server.log();
    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(&options);
    let before = webhook.posts().len();
    run(&server, "alerts test", 0);
    assert!(webhook.posts()[before].head.contains("/hush"));
    assert_eq!(shown(&server, "alerts.webhooks.chat.url"), ["***", "store"]);
    assert!(!format!("{outcome} {log}").contains("hush"));

    let left = format!("at {}, the newest", place.display());
    let other = format!("config set backup.destination={}", scratch.path().display());
    assert_refused(&server, &other, &left);
    let unset = "config unset backup.destination alerts.webhooks.chat";
    assert_refused(&server, unset, &left);
    run(&server, &format!("{unset} --yes"), 0);
    assert!(server.admin(&["backup"]).stdout.contains(&left));
    run(&server, "backup verify --wait", 2);
    assert_refused(&server, "backup list", "no backup of everything");
    assert_refused(&server, "alerts test", "no channel is set");
}

#[test]
fn pinned_retention_is_refused_to_the_command_and_outlasts_its_line_and_a_restore() {
    let (_scratch, plain) = with_backup(1);
    let pinned = plain.clone().env("CAIRN_BACKUP_RETENTION", "30d");
    let server = start_with_objects(&pinned.env("CAIRN_ALERTS_NAME", "office"));
    assert_refused(
        &server,
        "config set backup.retention=1d",
        "pinned by CAIRN_BACKUP_RETENTION",
    );
    // A change waits for the adoption of the pins.
    run(&server, "config set backup.full_interval=2d", 0);
    run(&server, "backup now --wait", 0);
    let older = run(&server, "backup list", 0)["points"][0]["time_ms"].to_string();
    run(&server, "config set backup.keep=monthly:12", 0);
    assert_refused(
        &server,
        "config unset backup.keep",
        "falls below monthly:12",
    );
    run(&server, "backup now --wait", 0);
    assert!(server.terminate(TIMEOUT).success());

    let server = Server::start(&plain);
    assert_eq!(shown(&server, "backup.retention"), ["30d", "store"]);
    assert_eq!(shown(&server, "alerts.name"), ["", "default"]);
    server.kill();

    let (_new, new) = successor(&plain, 1);
    assert!(!restore(&new, &["--point", &older], 0).contains("Warning"));
    let restored = Server::start(&new);
    assert_eq!(shown(&restored, "backup.retention"), ["30d", "store"]);
    assert_eq!(shown(&restored, "backup.keep"), ["monthly:12", "store"]);
    assert_eq!(shown(&restored, "alerts.name"), ["office", "store"]);
}

#[test]
fn tier_remote_and_target_are_tried_and_usable_at_once() {
    let (_other, far) = one_disk_server("config-far", &[]);
    run(&far, "bucket create cold", 0);
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    let keys = |section: &str, secret_key: &str| {
        let address = far.options().s3;
        format!(
            "{section}.endpoint=http://{address} {section}.access_key={ACCESS_KEY} {section}.secret_key={secret_key}"
        )
    };
    for (section, more) in [
        ("tiers.cold", " tiers.cold.url=s3://cold"),
        ("replication.remotes.west", ""),
    ] {
        let set = |secret_key| format!("config set {}{more}", keys(section, secret_key));
        assert_refused(&server, &set("mistyped"), "SignatureDoesNotMatch");
        run(&server, &set(SECRET_KEY), 0);
    }
    let webhook = Webhook::start();
    let target = format!(
        "events.targets.hook.type=webhook events.targets.hook.url={}",
        webhook.url
    );
    run(&server, &format!("config set {target}"), 0);

    run(&server, "events test hook", 0);
    assert_eq!(webhook.posts().len(), 2);
    run(&server, "storage-class set GLACIER --tier cold", 0);
    assert_refused(
        &server,
        "config unset tiers.cold --force",
        "is mapped to it",
    );
    let moved = "config set replication.remotes.west.endpoint=http://127.0.0.1:1";
    assert_refused(
        &server,
        moved,
        "enter replication.remotes.west.secret_key again",
    );
    let secrets = run(&server, "key secrets", 0).to_string();
    assert!(secrets.contains("tiers.cold.secret_key"), "{secrets}");

    run(&server, "bucket create watched", 0);
    let rules = "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:us-east-1:000000000000:hook</Queue>\
                 <Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>";
    let put = Request::new("PUT", "/watched").query("notification", "");
    server.root().send(put.body(rules)).ok();
    let removal = "config unset events.targets.hook";
    assert_refused(&server, removal, "for the rules of watched");
    run(&server, &format!("{removal} --yes"), 0);
    run(&server, "config unset replication.remotes.west", 0);

    let file = options.disks[0].with_file_name("checked.toml");
    let check = format!("config check {}", file.display());
    fs::write(&file, "[backup]\nretension = '30d'").unwrap();
    assert_refused(&server, &check, "line 2");
    fs::write(&file, "[backup]\nretention = '30d'").unwrap();
    assert_eq!(run(&server, &check, 0)["pinned"][0], "backup.retention");
    fs::write(&file, "[lifecycle]\nday = '10s'").unwrap();
    let warning = run(&server, &check, 0)["warnings"][0].to_string();
    assert!(warning.contains("lifecycle.day"), "{warning}");
}
