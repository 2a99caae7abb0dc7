//! A backup in a bucket with Object Lock on a second server, with the policy of the manual.

use std::fs;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::policy::{deny, from_manual};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::xml;

use super::{restore, successor, with_backup};
use crate::census::run;
use crate::fixture::{BUCKET, one_disk_server};
use crate::serve::{has, start_with_objects, wait_for_status, write};

const BACKUPS: &str = "backups";

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Deletes each version that is not locked, overwrites and hides each file, and adds a newer point.
fn destroy(thief: &Caller) {
    let listing = thief.send(Request::new("GET", format!("/{BACKUPS}")).query("versions", ""));
    let keys = xml::texts(&listing.ok().body, "Key");
    for (key, id) in keys.iter().zip(xml::texts(&listing.body, "VersionId")) {
        let deleted = thief.send(Request::key("DELETE", BACKUPS, key).query("versionId", id));
        let is_locked = ["/points/", "/volumes/", "/packs/"].map(|folder| key.contains(folder));
        assert_eq!(deleted.status == 403, is_locked.contains(&true), "{key}");
    }
    let put = |key: &str| {
        let garbage = Request::key("PUT", BACKUPS, key).body("garbage");
        thief.send(garbage).ok();
    };
    for key in &keys {
        put(key);
        thief.send(Request::key("DELETE", BACKUPS, key)).ok();
        if let Some((folder, _)) = key.split_once("/points/") {
            put(&format!("{folder}/points/9999999999999"));
        }
        if key.contains("/volumes/") {
            put(&key.replace("/volumes/", "/damaged/"));
        }
    }
}

/// Deletes all versions of an older point that has no lock, and waits until the status reports that point alone.
fn lose_unlocked_point(server: &Server, thief: &Caller, point: u64) {
    run(server, "backup now --wait", 0);
    let listing = thief.send(Request::new("GET", format!("/{BACKUPS}")).query("versions", ""));
    let keys = xml::texts(&listing.ok().body, "Key");
    for (key, id) in keys.iter().zip(xml::texts(&listing.body, "VersionId")) {
        if key.ends_with(&format!("/points/{point}")) {
            let delete = Request::key("DELETE", BACKUPS, key).query("versionId", id);
            thief.send(delete).ok();
        }
    }
    run(server, "backup now", 0);
    wait_for_status(server, |status| {
        status["full_backup"]["read_back"]["damaged_points"] == serde_json::json!([point])
    });
}

#[test]
fn point_survives_all_that_the_key_of_the_backup_can_do() {
    let (_other, target) = one_disk_server("locked-backup", &[]);
    run(&target, &format!("bucket create {BACKUPS} --lock"), 0);
    let root = target.root();
    let user = [("UserName", "backup")];
    root.iam("CreateUser", &user).ok();
    root.put_policy("User", "backup", &from_manual("operate/locked-backup.md"));
    let key = root.iam("CreateAccessKey", &user);
    let (scratch, options) = with_backup(1);
    let secret = scratch.path().join("secret");
    fs::write(&secret, key.field("SecretAccessKey")).unwrap();
    let endpoint = format!("http://{}", target.options().s3);
    let options = options
        .env("CAIRN_BACKUP_ENDPOINT", &endpoint)
        .env("CAIRN_BACKUP_ACCESS_KEY", &key.field("AccessKeyId"))
        .env("CAIRN_BACKUP_SECRET_KEY_FILE", secret.to_str().unwrap())
        .env("CAIRN_BACKUP_RETENTION", "30d")
        .env("CAIRN_BACKUP_DESTINATION", "s3://backups/cairn");
    let server = start_with_objects(&options);
    let report = run(&server, "backup verify --wait", 0);
    let point = report["restorable_ms"].as_u64().unwrap();
    assert_eq!(report["locked_until_ms"], point + 30 * DAY_MS);
    assert_eq!(report["findings"].as_array().unwrap().len(), 0, "{report}");

    destroy(&root.with_credentials(&key));
    let emptied = Request::key("DELETE", BUCKET, "first-100000");
    server.root().send(emptied).ok();
    write(&server, "later");
    let report = run(&server, "backup verify --wait", 0).to_string();
    assert!(report.contains("somebody has tried to delete"), "{report}");

    root.put_bucket_policy(
        BACKUPS,
        &deny("s3:PutObjectRetention", "arn:aws:s3:::backups/*")
            .replace("\"Effect\"", "\"Principal\":\"*\",\"Effect\""),
    );
    let report = run(&server, "backup now --wait", 0);
    assert!(report["locked_until_ms"].is_null());
    assert!(report.to_string().contains("denied s3:PutObjectRetention"));
    let unlocked = report["restorable_ms"].as_u64().unwrap();
    lose_unlocked_point(&server, &root, unlocked);
    server.kill();

    let list = restore(&options, &["--list"], 0);
    assert!(list.contains("locked until"), "{list}");
    assert!(!list.contains("damaged"), "{list}");
    let (_new, new) = successor(&options, 1);
    restore(&new, &["--point", &point.to_string()], 0);
    let restored = Server::start(&new);
    assert!(has(&restored, "first") && !has(&restored, "later"));
}
