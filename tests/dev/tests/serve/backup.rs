//! The backup of everything, and its restore onto other disks.

mod claims;
mod drill;
mod locks;
mod partial;
mod readers;
mod resumption;
mod space;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::inline::flip;
use cairn_dev_tests::key_model::KeyModel;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server, binary};
use cairn_dev_tests::{tool, wait};

use super::{
    assert_refused, has, serve, start_with_objects, wait_for_status, wait_until_safe, write,
};
use crate::census::run;
use crate::fixture::{
    BUCKET, KIB, MIB, TestObject, check_all, in_batches, one_disk_server, runtime,
};
use crate::load::{Load, SMALL_PERCENT};
use crate::shared_data::write_shared;

const LONG_TIMEOUT: Duration = Duration::from_mins(30);

#[test]
fn backup_under_load_is_incremental_and_restores_onto_other_disks() {
    back_up_and_restore(100, 24 * MIB);
}

#[test]
#[ignore = "needs 45 GiB of disk and minutes: make endurance"]
fn backup_of_10_gib_in_200_000_objects_is_incremental_and_restores() {
    back_up_and_restore(200_000, 100 * MIB);
}

#[test]
fn copies_and_renamed_objects_are_restored_and_still_share_their_data() {
    let (_scratch, options) = with_backup(1);
    let server = Server::start(&options);
    let objects = write_shared(&server);
    run(&server, "backup now --wait", 0);
    server.kill();
    let (_new, new) = successor(&options, 1);
    restore(&new, &[], 0);
    let restored = Server::start(&new);
    runtime().block_on(check_all(&restored.client(), &objects));
    let live = restored.scrape().count("cairn_disk_live_bytes", &[]);
    assert!(live < 22 * MIB, "{live}");
}

#[test]
fn earlier_point_in_a_bucket_is_restored_with_its_users() {
    let (_other, target) = one_disk_server("backup-target", &[]);
    run(&target, "bucket create backups", 0);
    let (scratch, options) = with_backup(1);
    let secret = scratch.path().join("secret");
    fs::write(&secret, SECRET_KEY).unwrap();
    let options = options
        .env("CAIRN_BACKUP_DESTINATION", "s3://backups/office")
        .env("CAIRN_BACKUP_VERIFY_PERIOD", "0")
        .env(
            "CAIRN_BACKUP_ENDPOINT",
            &format!("http://{}", target.options().s3),
        )
        .env("CAIRN_BACKUP_ACCESS_KEY", ACCESS_KEY)
        .env("CAIRN_BACKUP_SECRET_KEY_FILE", secret.to_str().unwrap());
    let server = start_with_objects(&options);
    let card = run(&server, &format!("grant alice {BUCKET}"), 0);
    let point = run(&server, "backup now --wait", 0)["restorable_ms"].to_string();
    write(&server, "later");
    assert!(run(&server, "backup", 0)["verified_ms"].is_null());
    let report = run(&server, "backup verify --wait", 0);
    let verified = report["verified_ms"].clone();
    let newest_seconds = report["restorable_ms"].as_u64().unwrap() / 1000;
    for gauge in [
        "cairn_backup_restorable_time_seconds",
        "cairn_full_backup_restorable_time_seconds",
    ] {
        assert_eq!(server.scrape().count(gauge, &[]), newest_seconds, "{gauge}");
    }
    server.kill();
    let server = Server::start(&options);
    wait_for_status(&server, |status| {
        verified.is_u64() && status["server"]["backup"]["verified_ms"] == verified
    });

    assert!(restore(&options, &["--list"], 0).contains(&point));
    assert!(restore(&options, &[], 1).contains("is not empty"));
    let (_new, new) = successor(&options, 1);
    restore(&new, &["--point", &point], 0);
    let restored = Server::start(&new);
    assert!(has(&restored, "first") && !has(&restored, "later"));
    let alice = restored.root().with_key(
        card["access_key"].as_str().unwrap(),
        card["secret_key"].as_str().unwrap(),
    );
    alice.send(Request::key("GET", BUCKET, "first-100000")).ok();
    wait_until_safe(&restored, 0);
    restored.kill();
    fs::write(new.disks[0].join("restore-unfinished"), "").unwrap();
    assert_refused(&new, "has not ended");
}

#[test]
fn damage_is_reported_and_healed_and_deleted_objects_expire() {
    let (scratch, options) = with_backup(1);
    let options = options
        .env("CAIRN_BACKUP_RETENTION", "1ms")
        .env("CAIRN_BACKUP_VERIFY_PERIOD", "0")
        .env("CAIRN_ENCRYPTION_ENABLED", "false");
    let mut server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    let large_packs = || {
        let mut packs = files(&scratch.path().join("backup"));
        for content in packs.iter().map(|pack| fs::read(pack).unwrap()) {
            assert!(
                !content
                    .windows(9)
                    .any(|part| part == [7; 9] || part == b"first-100")
            );
        }
        packs.retain(|pack| pack.metadata().unwrap().len() > 100_000);
        packs
    };
    let (_new, new) = successor(&options, 1);
    for damages_result in [false, true] {
        let newest = large_packs()
            .into_iter()
            .max_by_key(|pack| pack.metadata().unwrap().modified().unwrap());
        flip(&newest.unwrap(), 5_000, 1);
        if !damages_result {
            assert!(restore(&new, &[], 1).contains("lacks 1 object or part"));
        }
        assert!(
            run(&server, "backup verify --wait", 2)["request_error"]
                .to_string()
                .contains("damaged")
        );
        // A restart must not make the damaged point count again.
        server.kill();
        if damages_result {
            let all = files(&scratch.path().join("backup"));
            flip(
                all.iter().find(|file| file.ends_with("checks")).unwrap(),
                20,
                1,
            );
        }
        server = Server::start(&options);
        wait_for_status(&server, |status| {
            status["server"]["backup"]["restorable_ms"].is_u64()
        });
        let (_healed, healed) = successor(&options, 1);
        restore(&healed, &[], 0);
        run(&server, "backup verify --wait", 0);
    }

    server
        .root()
        .send(Request::key("DELETE", BUCKET, "first-100000"))
        .ok();
    for _ in 0..3 {
        run(&server, "backup now --wait", 0);
    }
    assert_eq!(large_packs(), Vec::<PathBuf>::new());
    assert!(
        Server::start(&new)
            .admin(&["fsck"])
            .stdout
            .contains("first-100000")
    );
}

/// Stores `count` objects of 52 KiB and a large one, and changes a hundredth between two backups.
fn back_up_and_restore(count: u64, large_len: u64) {
    let (scratch, options) = with_backup(3);
    // No file may change while the test adds up their lengths.
    let options = options.env("CAIRN_BACKUP_VERIFY_PERIOD", "0");
    let server = start_with_objects(&options);
    let runtime = runtime();
    let object = |number: u64, version| {
        let key = format!("kept/{number}");
        let len = if number == count { large_len } else { 52 * KIB };
        TestObject {
            pattern: Pattern::of(&key, version, len),
            key,
            part_bytes: None,
        }
    };
    let back_up = || {
        run(&server, "backup now", 0);
        let status = || {
            let ran = server.admin(&["backup", "--json"]);
            serde_json::from_str::<serde_json::Value>(&ran.stdout).expect(&ran.stderr)
        };
        assert!(wait::until(LONG_TIMEOUT, || status()["is_requested"] == false));
        run(&server, "backup", 0);
        files(&scratch.path().join("backup"))
            .iter()
            .map(|file| file.metadata().unwrap().len())
            .sum::<u64>()
    };
    let mut objects: Vec<_> = (0..=count).map(|number| object(number, 0)).collect();
    put(&server, &objects);
    let mut rng = Rng::from_environment("backup");
    let mut start_load = || {
        let models = vec![KeyModel::new(BUCKET)];
        let load = Load::start(&runtime, &server.client(), models, &mut rng, SMALL_PERCENT);
        assert!(load.wait_for(50, LONG_TIMEOUT));
        load
    };
    let load = start_load();
    back_up();
    load.abort();
    // Adds the last writes of the load, so that they do not count as the change.
    let first = back_up();
    for (number, changed) in (0..count).zip(&mut objects).step_by(100) {
        *changed = object(number, 1);
        put(&server, std::slice::from_ref(changed));
    }
    let second = back_up() - first;
    println!("backup: first {first} bytes, second {second} bytes");
    assert!(second * 100 <= first * 3);

    let load = start_load();
    back_up();
    server.kill();
    load.end(&runtime);
    let (_new, mut new) = successor(&options, 2);
    restore(&new, &[], 0);
    new.environment
        .retain(|(name, _)| name != "CAIRN_BACKUP_DESTINATION");
    let restored = Server::start(&new);
    wait_until_safe(&restored, 1);
    assert_all_readable(&restored, &objects);
}

/// Checks the bytes of the `objects` below `kept/`, and that every other listed object can be read.
fn assert_all_readable(server: &Server, objects: &[TestObject]) {
    let runtime = runtime();
    let client = server.client();
    runtime.block_on(in_batches(objects, 32, |object| {
        let client = client.clone();
        async move {
            assert!(client.get(BUCKET, &object.key).await.unwrap().body == object.pattern.bytes());
        }
    }));
    for key in runtime
        .block_on(client.list_keys(BUCKET))
        .unwrap()
        .iter()
        .filter(|key| !key.starts_with("kept/"))
    {
        server.root().send(Request::key("GET", BUCKET, key)).ok();
    }
}

fn put(server: &Server, objects: &[TestObject]) {
    let client = server.client();
    runtime().block_on(in_batches(objects, 32, |object| {
        let client = client.clone();
        async move {
            assert_eq!(
                client
                    .put(BUCKET, &object.key, object.pattern.bytes())
                    .await
                    .unwrap()
                    .status,
                200
            );
        }
    }));
}

pub(super) fn with_backup(disks: usize) -> (Scratch, Options) {
    let (scratch, options) = serve(disks);
    let [place, key] =
        ["backup", "key"].map(|name| scratch.path().join(name).display().to_string());
    fs::create_dir(&place).unwrap();
    (
        scratch,
        options
            .env("CAIRN_BACKUP_DESTINATION", &place)
            .env("CAIRN_CLUSTER_MASTER_KEY_FILE", &key),
    )
}

/// Returns the options of another machine with the same settings.
pub(super) fn successor(options: &Options, disks: usize) -> (Scratch, Options) {
    let (scratch, new) = serve(disks);
    (
        scratch,
        Options {
            environment: options.environment.clone(),
            ..new
        },
    )
}

#[track_caller]
pub(super) fn restore(options: &Options, arguments: &[&str], exit_code: i32) -> String {
    let configure = |command: &mut Command| {
        command
            .arg("restore")
            .args(&options.disks)
            .args(arguments)
            .envs(options.environment.clone());
    };
    let ran = tool::run(&binary().unwrap(), configure, LONG_TIMEOUT);
    if arguments.contains(&"--list") {
        let is_point = |line: &str| line.starts_with(|first: char| first.is_ascii_digit());
        assert!(ran.stdout.lines().all(is_point), "{}", ran.stdout);
    }
    let output = ran.stderr + &ran.stdout;
    assert_eq!(ran.status.code(), Some(exit_code), "{output}");
    output
}

fn files(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries
            .flat_map(|entry| files(&entry.unwrap().path()))
            .collect(),
        Err(_) => vec![path.to_owned()],
    }
}
