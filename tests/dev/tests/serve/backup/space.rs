//! The operator controls the space of the backup: retention, `forget` and `prune`, a full place, and lost objects.

use std::fs;

use cairn_dev_tests::inline::flip;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY, Server};
use serde_json::Value;

use super::{files, restore, successor, with_backup};
use crate::census::run;
use crate::fixture::{BUCKET, MIB, one_disk_server};
use crate::serve::{has, start_with_objects, wait_for_status};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Replaces an object of 1 MiB.
fn dump(server: &Server) {
    let put = Request::key("PUT", BUCKET, "dump");
    server.root().send(put.body(vec![7; 1 << 20])).ok();
}

/// Makes a backup with a new object, and returns the number of its point.
#[track_caller]
fn back_up_dump(server: &Server) -> u64 {
    dump(server);
    let report = run(server, "backup now --wait", 0);
    report["restorable_ms"].as_u64().unwrap()
}

/// Returns the numbers of the points in the output of a command, the oldest first.
fn numbers(output: &Value) -> Vec<u64> {
    let points = output["points"].as_array().unwrap().iter();
    let mut numbers: Vec<_> = points
        .filter_map(|point| point["number"].as_u64())
        .collect();
    numbers.sort_unstable();
    numbers
}

#[track_caller]
fn listed(server: &Server) -> Vec<u64> {
    numbers(&run(server, "backup list", 0))
}

#[track_caller]
fn assert_fails(server: &Server, command: &str, reason: &str) {
    let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(ran.status.code(), Some(1), "{command}: {}", ran.stdout);
    assert!(ran.stderr.contains(reason), "{command}: {}", ran.stderr);
}

#[test]
fn points_keep_their_retention_until_they_are_forgotten_or_shortened() {
    let (scratch, options) = with_backup(1);
    let server = start_with_objects(&options.clone().env("CAIRN_BACKUP_RETENTION", "30d"));
    let [first, second, third] = [(); 3].map(|()| back_up_dump(&server));
    server.kill();

    let server = Server::start(&options.env("CAIRN_BACKUP_RETENTION", "1ms"));
    let newest = back_up_dump(&server);
    let list = run(&server, "backup list", 0);
    assert!(numbers(&list).ends_with(&[first, second, third, newest]));
    assert_eq!(list["points"][1]["kept_until_ms"], third + 30 * DAY_MS);
    assert!(server.admin(&["backup"]).stdout.contains("prune --shorten"));
    assert!(numbers(&run(&server, "backup prune", 0)).is_empty());

    let stored_len = || -> u64 {
        let all = files(&scratch.path().join("backup"));
        all.iter()
            .map(|file| file.metadata().map_or(0, |metadata| metadata.len()))
            .sum()
    };
    let len_before = stored_len();
    assert_fails(&server, &format!("backup forget {second}"), "--yes");
    assert_fails(&server, "backup forget yesterday --yes", "has no point");
    let both = format!("backup forget {second} {newest} --yes");
    assert_fails(&server, &both, "the last good one");
    assert!(listed(&server).contains(&second));
    let forgotten = run(&server, &format!("backup forget {second} --yes"), 0);
    assert!(forgotten["freed_bytes"].as_u64() > Some(MIB), "{forgotten}");
    assert!(stored_len() < len_before - MIB);

    let preview = numbers(&run(&server, "backup prune --shorten --dry-run", 0));
    assert!(preview.ends_with(&[first]) && listed(&server).starts_with(&preview));
    assert_eq!(
        numbers(&run(&server, "backup prune --shorten --yes", 0)),
        preview
    );
    assert_eq!(listed(&server), [third, newest]);
    let next = back_up_dump(&server);
    assert_eq!(listed(&server), [newest, next]);
    run(&server, "backup verify --wait", 0);
}

#[test]
fn point_that_is_deleted_while_the_server_is_off_is_reported_until_it_is_forgotten() {
    let (scratch, options) = with_backup(1);
    let server = start_with_objects(&options);
    let [forgotten, lost, _] = [(); 3].map(|()| back_up_dump(&server));
    run(&server, &format!("backup forget {forgotten} --yes"), 0);
    server.kill();
    let mut points = files(&scratch.path().join("backup"));
    points.retain(|file| file.ends_with(lost.to_string()));
    fs::remove_file(&points[0]).unwrap();

    let await_damage = |server: &Server, expected: &[u64]| {
        wait_for_status(server, |status| {
            status["full_backup"]["read_back"]["damaged_points"] == serde_json::json!(expected)
        });
    };
    let server = Server::start(&options);
    await_damage(&server, &[lost]);
    run(&server, &format!("backup forget {lost} --yes"), 0);
    await_damage(&server, &[]);
    server.kill();
    await_damage(&Server::start(&options), &[]);
}

#[test]
fn full_bucket_is_announced_and_only_an_operator_makes_room_with_unexpired_points() {
    let (_other, target) = one_disk_server("full-backup", &[]);
    run(&target, "bucket create backups", 0);
    let capacity = 9 * MIB / 2;
    run(
        &target,
        &format!("bucket quota backups --bytes {capacity}"),
        0,
    );
    let (scratch, options) = with_backup(1);
    let secret = scratch.path().join("secret");
    fs::write(&secret, SECRET_KEY).unwrap();
    let endpoint = format!("http://{}", target.options().s3);
    let options = options
        .env("CAIRN_BACKUP_DESTINATION", "s3://backups/cairn")
        .env("CAIRN_BACKUP_ENDPOINT", &endpoint)
        .env("CAIRN_BACKUP_ACCESS_KEY", ACCESS_KEY)
        .env("CAIRN_BACKUP_SECRET_KEY_FILE", secret.to_str().unwrap())
        .env("CAIRN_BACKUP_CAPACITY_BYTES", &capacity.to_string());
    let server = Server::start(&options);
    run(&server, &format!("bucket create {BUCKET}"), 0);
    let points = [(); 4].map(|()| back_up_dump(&server));
    let report = run(&server, "backup", 0).to_string();
    assert!(report.contains("backup-space"), "{report}");

    dump(&server);
    let report = run(&server, "backup now --wait", 2).to_string();
    assert!(report.contains("enlarge the place"), "{report}");
    assert!(listed(&server).ends_with(&points));

    let changed = run(&server, "config set backup.retention=1ms --yes", 0).to_string();
    assert!(changed.contains("prune --shorten"), "{changed}");
    run(&server, "backup now", 0);
    wait_for_status(&server, |status| {
        let findings = status["findings"].to_string();
        findings.contains("the present, shorter retention")
    });
    assert!(listed(&server).ends_with(&points));

    run(&server, "backup now --wait", 2);
    assert!(listed(&server).ends_with(&points));

    run(&server, "backup prune --shorten --yes", 0);
    let report = run(&server, "backup now --wait", 0);
    assert!(report["restorable_ms"].as_u64() > Some(points[3]));
    let left = listed(&server);
    assert!(!left.contains(&points[0]), "{left:?}");
    run(&server, "backup verify --wait", 0);
}

#[test]
fn lost_object_under_a_lock_stops_no_expiry_and_can_be_given_up() {
    let (_scratch, options) = with_backup(1);
    let options = options.env("CAIRN_BACKUP_RETENTION", "1ms");
    let server = start_with_objects(&options);
    run(&server, "bucket create records --lock", 0);
    let good = back_up_dump(&server);
    let put = Request::key("PUT", "records", "one")
        .header("x-amz-object-lock-legal-hold", "ON")
        .body(vec![7; 3 << 20]);
    server.root().send(put).ok();
    server.kill();
    for file in files(&options.disks[0].join("disk/segments")) {
        if file.metadata().unwrap().len() > 3 * MIB {
            flip(&file, 2 * MIB, 1);
        }
    }

    let server = Server::start(&options);
    for _ in 0..4 {
        run(&server, "backup now --wait", 2);
    }
    // A further attempt may be under way.
    let kept = listed(&server);
    assert!(kept[0] == good && kept.len() <= 4, "{kept:?}");

    assert_fails(&server, "fsck --give-up", "--yes");
    assert_fails(
        &server,
        &format!("fsck --give-up {BUCKET} --yes"),
        "no unreadable object",
    );
    assert_eq!(
        run(&server, "fsck --give-up --dry-run", 0)["is_given_up"],
        false
    );
    let given_up = run(&server, "fsck --give-up records/one --yes", 0);
    assert_eq!(given_up["affected"][0]["key"], "one");

    let report = run(&server, "backup now --wait", 0).to_string();
    assert!(
        report.contains("lost objects that were given up"),
        "{report}"
    );
    assert_eq!(run(&server, "fsck", 0)["affected"][0]["is_given_up"], true);
    assert_eq!(run(&server, "backup drill", 0)["given_up"], 1);
    let others = ["damaged-cells", "unreadable-versions", "backup-stale"];
    wait_for_status(&server, |status| {
        let findings = status["findings"].to_string();
        !others.iter().any(|kind| findings.contains(kind))
    });
    server
        .root()
        .send(Request::key("HEAD", "records", "one"))
        .ok();
    assert!(!listed(&server).contains(&good));
    server.kill();

    let (_new, new) = successor(&options, 1);
    assert!(restore(&new, &[], 0).contains("had given up"));
    let restored = Server::start(&new);
    assert!(has(&restored, "first"));
    assert_eq!(run(&restored, "fsck", 0)["given_up_blobs"], 1);
}
