//! The reports about the backup of everything match what can be restored from its place.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use cairn_dev_tests::inline::flip;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};
use serde_json::Value;

use super::{files, restore, successor, with_backup};
use crate::census::run;
use crate::fixture::{BUCKET, one_disk_server};
use crate::serve::{has, mount, serve, start_with_objects, unmount, wait_for_status, write};

const RESTORABLE: &str = "cairn_backup_restorable_time_seconds";

#[test]
fn truncated_or_flipped_pack_is_found_and_replaced_without_a_command() {
    let (scratch, options) = with_backup(1);
    let options = options.env("CAIRN_BACKUP_VERIFY_PERIOD", "1s");
    let server = start_with_objects(&options);
    let place = scratch.path().join("backup");
    run(&server, "backup now --wait", 0);
    let truncate = |pack: &Path| {
        File::options()
            .write(true)
            .open(pack)
            .unwrap()
            .set_len(999)
            .unwrap();
    };
    let damages: [&dyn Fn(&Path); 2] = [&truncate, &|pack| flip(pack, 5_000, 1)];
    for damage in damages {
        let before = wait_for_backup(&server, |backup| backup["verified_ms"].is_u64());
        damage(&newest_large_pack(&place));
        wait_for_backup(&server, |backup| {
            backup["mended_ms"].as_u64() > before["restorable_ms"].as_u64()
        });
    }
    server.kill();

    let list = restore(&options, &["--list"], 0);
    assert!(list.contains("missing or damaged"), "{list}");
    assert!(!list.lines().last().unwrap().contains("damaged"), "{list}");
    assert!(restores(&options, &[], "first"));
}

#[test]
fn retry_does_not_send_the_beginning_of_a_lost_object_again() {
    const MIB: u64 = 1 << 20;
    let (scratch, options) = with_backup(1);
    let without_backup = options.clone().env("CAIRN_BACKUP_DESTINATION", "");
    let server = start_with_objects(&without_backup);
    let put = Request::key("PUT", BUCKET, "large");
    server.root().send(put.body(vec![7; 12 << 20])).ok();
    server.kill();
    let len_of = |file: &PathBuf| file.metadata().map_or(0, |metadata| metadata.len());
    for file in files(&options.disks[0]) {
        if len_of(&file) > 12 * MIB {
            flip(&file, 12 * MIB - 5_000, 1);
        }
    }

    let server = Server::start(&options);
    let sent_len = || {
        let labels = [("kind", "everything")];
        let scrape = server.scrape();
        scrape.count("cairn_backup_written_bytes_total", &labels)
    };
    run(&server, "backup now --wait", 2);
    let first_len = sent_len();
    run(&server, "backup now --wait", 2);

    wait_for_backup(&server, |backup| backup["unreadable_blobs"] == 1);
    assert!(first_len > 8 * MIB, "{first_len}");
    assert!(sent_len() < first_len + MIB, "{}", sent_len());
    let stored = files(&scratch.path().join("backup"));
    assert!(stored.iter().map(len_of).sum::<u64>() < MIB);
}

#[test]
fn unmounted_place_is_not_claimed_and_gets_nothing_written() {
    let (scratch, options) = with_backup(1);
    let server = start_with_objects(&options);
    let place = scratch.path().join("backup");
    let backup = run(&server, "backup verify --wait", 0);
    let seconds = |name: &str| backup[name].as_u64().unwrap() / 1000;
    let gauge = |name| server.scrape().count(name, &[]);
    assert_eq!(gauge(RESTORABLE), seconds("restorable_ms"));
    assert_eq!(
        gauge("cairn_full_backup_verified_time_seconds"),
        seconds("verified_ms")
    );
    assert_eq!(
        gauge("cairn_backup_verified_time_seconds"),
        seconds("verified_ms")
    );
    wait_for_status(&server, |status| {
        status["findings"]
            .to_string()
            .contains("on the same disk as")
    });

    unmount(&place);
    let gone = wait_for_backup(&server, |backup| backup["is_unreachable"] == true);
    assert!(gone["restorable_ms"].is_null() && gone["verified_ms"].is_null());
    run(&server, "backup", 2);
    run(&server, "backup now --wait", 2);
    assert_eq!(gauge(RESTORABLE), 0);

    mount(&place);
    wait_for_backup(&server, |backup| {
        backup["restorable_ms"].is_u64() && backup["error"].is_null()
    });
}

#[test]
fn wrong_key_of_the_bucket_is_named_as_the_cause() {
    let (_other, target) = one_disk_server("wrong-backup-key", &[]);
    run(&target, "bucket create backups", 0);
    let (scratch, options) = with_backup(1);
    let secret = scratch.path().join("secret");
    fs::write(&secret, "not-the-secret").unwrap();
    let endpoint = format!("http://{}", target.options().s3);
    let options = options
        .env("CAIRN_BACKUP_DESTINATION", "s3://backups/cairn")
        .env("CAIRN_BACKUP_ENDPOINT", &endpoint)
        .env("CAIRN_BACKUP_ACCESS_KEY", ACCESS_KEY)
        .env("CAIRN_BACKUP_SECRET_KEY_FILE", secret.to_str().unwrap());
    let server = Server::start(&options);

    wait_for_backup(&server, |backup| backup["is_key_refused"] == true);

    let findings = run(&server, "backup", 2)["findings"].to_string();
    assert!(findings.contains("correct backup.access_key"), "{findings}");
    assert!(!findings.contains("bring the place back"), "{findings}");
}

#[test]
fn restore_follows_a_successor_but_does_not_choose_between_histories() {
    let (scratch, options) = with_backup(1);
    let original = start_with_objects(&options);
    run(&original, "backup now --wait", 0);
    original.kill();
    let (_copy, copy) = successor(&options, 1);
    restore(&copy, &[], 0);
    let copy = Server::start(&copy);
    assert!(
        copy.admin(&["backup"])
            .stdout
            .contains("cairn recover --real")
    );
    let refused = copy.admin(&["backup", "now"]);
    assert!(
        refused.stderr.contains("cairn recover --real"),
        "{refused:?}"
    );
    run(&copy, "promote", 0);
    wait_for_backup(&copy, |backup| backup["restorable_ms"].is_u64());
    write(&copy, "copied");
    run(&copy, "backup now --wait", 0);
    copy.kill();
    assert!(restores(&options, &[], "copied"));

    let original = Server::start(&options);
    run(&original, "promote", 0);
    write(&original, "later");
    let point = run(&original, "backup now --wait", 0)["restorable_ms"].to_string();
    original.kill();
    assert!(restore(&options, &[], 1).contains(&format!("--point {point}")));
    let list = restore(&options, &["--list"], 0);
    let line = list.lines().find(|line| line.starts_with(&point)).unwrap();
    let time = line.split_whitespace().nth(1).unwrap();
    assert!(restores(&options, &["--point", time], "later"));

    let mut points = files(&scratch.path().join("backup"));
    points.retain(|file| file.ends_with(&point));
    fs::remove_file(&points[0]).unwrap();
    assert!(restore(&options, &["--list"], 0).contains("is gone"));
    assert!(restore(&options, &[], 1).contains("--point"));
}

#[test]
fn new_master_key_alone_restores_the_backup_after_a_rotation() {
    let (scratch, options) = with_backup(1);
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    let old =
        wait_for_backup(&server, |backup| backup["restorable_ms"].is_u64())["master_keys"].take();

    let file = scratch.path().join("key");
    let new = "ab".repeat(32);
    let both = format!("{new}\n{}", fs::read_to_string(&file).unwrap());
    fs::write(&file, both).unwrap();
    wait_for_backup(&server, |backup| backup["older_master_keys"] == old);
    server.kill();
    fs::write(&file, new).unwrap();
    assert!(restores(&options, &[], "first"));
}

#[test]
fn backup_names_an_open_import_and_follows_its_end() {
    let (_source, source) = one_disk_server("import-source", &[]);
    run(&source, &format!("bucket create {BUCKET}"), 0);
    write(&source, "first");
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let url = format!("http://{}", source.options().s3);
    let keys = [
        ("IMPORT_ACCESS_KEY", ACCESS_KEY),
        ("IMPORT_SECRET_KEY", SECRET_KEY),
    ];
    assert!(
        server
            .admin_with(&["import", "start", &url], &keys)
            .status
            .success()
    );
    run(&server, "import switch", 0);
    let during = run(&server, "backup now --wait", 0);
    assert!(
        during["node"].to_string().contains("had not copied"),
        "{during}"
    );

    run(&server, "import finish", 0);
    wait_for_backup(&server, |backup| {
        backup["restorable_ms"].as_u64() > during["restorable_ms"].as_u64()
    });
    assert_eq!(
        run(&server, "backup", 0)["node"],
        "this server, with all objects"
    );
    server.kill();
    source.kill();
    assert!(restores(&options, &[], "first"));
}

#[test]
fn one_disk_without_a_backup_causes_a_warning() {
    let (_scratch, options) = serve(1);
    wait_for_status(&Server::start(&options), |status| {
        status["findings"].to_string().contains("no-backup") && status["problems"][0].is_null()
    });
}

#[track_caller]
fn wait_for_backup(server: &Server, holds: impl Fn(&Value) -> bool) -> Value {
    wait_for_status(server, |status| holds(&status["server"]["backup"]))["server"]["backup"].take()
}

/// Restores the backup on another machine, and returns whether it has these objects.
#[track_caller]
fn restores(options: &Options, arguments: &[&str], objects: &str) -> bool {
    let (_scratch, new) = successor(options, 1);
    restore(&new, arguments, 0);
    has(&Server::start(&new), objects)
}

pub(super) fn newest_large_pack(place: &Path) -> PathBuf {
    let large = files(place).into_iter().filter_map(|file| {
        let metadata = file.metadata().ok().filter(|one| one.len() > 100_000)?;
        Some((metadata.modified().unwrap(), file))
    });
    large.max().unwrap().1
}
