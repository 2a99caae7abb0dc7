//! The storage disks and the master key are enough to bring the metadata back.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use cairn_dev_tests::inline::{InlineObjects, damage};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, binary, remove_server_variables, run_until_exit};
use cairn_dev_tests::tool;
use cairn_dev_tests::wait::until;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_mins(1);

fn start(directories: usize, settings: &[(&str, &str)]) -> (Scratch, Options, Server) {
    let scratch = Scratch::new("disk-backup");
    let options = Options::new(&scratch, scratch.disks(directories));
    let options = settings
        .iter()
        .fold(options, |options, (name, value)| options.env(name, value));
    let server = Server::start(&options);
    (scratch, options, server)
}

fn stop(server: Server) {
    assert!(server.terminate(TIMEOUT).success());
}

/// Verifies the backup on the disks. The command exits with 2, because the objects have no backup.
fn verify(server: &Server) -> Value {
    let ran = server.admin(&["backup", "verify", "--wait", "--json"]);
    let report: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(ran.status.code(), Some(2), "{}", ran.stderr);
    let has_passed = report["request_error"].is_null() && report["verified_ms"].is_u64();
    assert!(has_passed && report["log_error"].is_null(), "{report}");
    report
}

/// Runs `cairn admin backup`.
fn backup(server: &Server, arguments: &[&str]) -> Value {
    let ran = server.admin(&[&["backup", "--json"], arguments].concat());
    assert!(
        arguments.is_empty() || ran.status.success(),
        "{}{}",
        ran.stdout,
        ran.stderr
    );
    serde_json::from_str(&ran.stdout).unwrap()
}

#[track_caller]
fn await_backup(server: &Server, is_expected: impl Fn(&Value) -> bool) {
    assert!(
        until(TIMEOUT, || is_expected(&backup(server, &[]))),
        "{}",
        backup(server, &[])
    );
}

/// Runs a restore, and checks its exit code and a part of its output.
#[track_caller]
fn restore(directories: &[PathBuf], code: i32, expected: &str) {
    let ran = tool::run(
        &binary().unwrap(),
        |command| {
            remove_server_variables(command);
            command
                .args(["admin", "restore-metadata", "--from-disks"])
                .args(directories);
        },
        TIMEOUT,
    );
    let output = ran.stdout + &ran.stderr;
    assert!(
        ran.status.code() == Some(code) && output.contains(expected),
        "{output}"
    );
}

fn accepting_loss(options: &Options) -> Vec<PathBuf> {
    [&options.disks[..], &["--accept-loss".into()]].concat()
}

fn is_diverged(backup: &Value) -> bool {
    backup["log_error"]
        .to_string()
        .contains("that the metadata has lost")
}

fn pieces(options: &Options) -> Vec<PathBuf> {
    let files = fs::read_dir(options.disks[0].join("disk/meta-backup")).unwrap();
    files.map(|file| file.unwrap().path()).collect()
}

#[test]
fn four_of_six_disks_bring_back_versions_locks_and_users_and_list_what_is_newer() {
    let (_scratch, options, server) = start(6, &[("CAIRN_BACKUP_INTERVAL", "1h")]);
    await_backup(&server, |backup| backup["restorable_ms"].is_u64());
    let user = server.add_standalone_user("zoe");
    let create = Request::new("PUT", "/locked").header("x-amz-bucket-object-lock-enabled", "true");
    assert_eq!(user.send(create).status, 200);
    let put = |len: usize| {
        let response = user.send(
            Request::key("PUT", "locked", "secret-name")
                .body(vec![7; len])
                .header("x-amz-object-lock-legal-hold", "ON"),
        );
        assert_eq!(response.status, 200, "{}", response.text());
        (response.header("x-amz-version-id").unwrap().to_owned(), len)
    };
    let versions = [10, 100_000].map(put);
    verify(&server);
    restore(&options.disks, 1, "stop the server first");
    put(200_000);
    server.kill();
    for piece in pieces(&options) {
        assert!(!String::from_utf8_lossy(&fs::read(piece).unwrap()).contains("secret-name"));
    }

    let (away, left) = options.disks.split_at(2);
    for directory in &left[..3] {
        fs::remove_dir_all(directory.join("meta")).unwrap();
    }
    restore(&left[1..], 1, "needs 4 of its disks, and only 3");
    restore(left, 0, "whose names are lost: 1.");
    // The other two directories return with replicas from before the restore.
    for directory in away {
        fs::remove_dir_all(directory.join("disk")).unwrap();
    }
    let server = Server::start(&options);
    assert!(server.log().contains("from before the last restore"));
    for (version, len) in versions {
        let send = |method| {
            user.send(Request::key(method, "locked", "secret-name").query("versionId", &version))
        };
        assert!(send("GET").body == vec![7; len]);
        assert_eq!(send("DELETE").status, 403);
    }
    put(100_000);
    backup(&server, &["now", "--wait"]);
}

#[test]
fn one_directory_survives_a_damaged_table_and_then_the_loss_of_its_metadata() {
    let (_scratch, options, server) = start(1, &[]);
    InlineObjects::create(server.client(), 5);
    backup(&server, &["now", "--wait"]);
    stop(server);
    stop(Server::start(&options));
    let meta = options.disks[0].join("meta");
    let key = options.disks[0].join("master.key");
    damage(&meta, "blob", 0, 255);
    // A store this small could also be salvaged, and the backup may lack its last start.
    restore(&accepting_loss(&options), 0, "damaged-1");

    let server = Server::start(&options);
    await_backup(&server, |backup| backup["restorable_ms"].is_u64());
    let objects = InlineObjects::new(server.client());
    objects.check(0..5);
    // The stop ships this object.
    objects.put(5);
    stop(server);
    fs::remove_dir_all(&meta).unwrap();
    assert!(
        run_until_exit(&options, TIMEOUT)
            .unwrap()
            .stderr
            .contains("cairn recover")
    );
    let right = fs::read(&key).unwrap();
    fs::remove_file(&key).unwrap();
    restore(&options.disks, 1, "no master key");
    fs::write(&key, "0f".repeat(32)).unwrap();
    restore(&options.disks, 1, "need master key");
    let copy = options.home.join("copy.key");
    fs::write(&copy, &right).unwrap();
    let option = ["--master-key-file".into(), copy];
    restore(&[&options.disks[..], &option].concat(), 0, "Restored");
    fs::write(&key, right).unwrap();
    let server = Server::start(&options);
    InlineObjects::new(server.client()).check(0..6);
}

#[test]
fn lost_segment_causes_a_new_snapshot_which_replaces_the_old_one() {
    let (_scratch, options, server) = start(1, &[]);
    await_backup(&server, |backup| backup["restorable_ms"].is_u64());
    let earlier = pieces(&options);
    let objects = InlineObjects::create(server.client(), 1);
    let first = verify(&server);
    let mut lost = pieces(&options);
    lost.retain(|piece| !earlier.contains(piece) && piece.to_string_lossy().contains("_log_"));
    objects.put(1);
    stop(server);
    for piece in lost {
        fs::remove_file(piece).unwrap();
    }
    restore(&options.disks, 1, "the changes before it are missing");

    let server = Server::start(&options);
    await_backup(&server, |backup| {
        backup["verified_ms"].is_u64() && backup["snapshot_ms"] != first["snapshot_ms"]
    });
    assert!(until(TIMEOUT, || earlier
        .iter()
        .all(|piece| piece.ends_with(".draft") || !piece.exists())));
}

#[test]
fn salvage_that_loses_changes_begins_a_quiet_history_with_its_own_backup() {
    let (_scratch, options, server) = start(1, &[]);
    InlineObjects::create(server.client(), 3);
    verify(&server);
    stop(server);
    let meta = options.disks[0].join("meta");
    damage(&meta, "log", 2, 3);
    let salvage = |command: &mut std::process::Command| {
        command.args(["salvage", "--accept-loss"]).arg(&meta);
    };
    assert!(
        tool::run(&binary().unwrap(), salvage, TIMEOUT)
            .status
            .success()
    );

    let server = Server::start(&options);
    let objects = InlineObjects::new(server.client());
    (3..20).for_each(|number| objects.put(number));
    stop(server);
    let server = Server::start(&options);
    assert!(server.admin_status().contains("its metadata was salvaged"));
    await_backup(&server, |backup| backup["restorable_ms"].is_u64());
    stop(server);
    fs::remove_dir_all(&meta).unwrap();
    restore(&options.disks, 0, "Restored");
    let server = Server::start(&options);
    InlineObjects::new(server.client()).check(3..20);
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "moves files as an operator would"
)]
fn newer_metadata_is_replaced_only_on_request_and_can_be_put_back() {
    let (scratch, options, server) = start(1, &[]);
    InlineObjects::create(server.client(), 1);
    verify(&server);
    stop(server);
    let server = Server::start(&options.clone().env("CAIRN_BACKUP_ON_DISKS", "false"));
    InlineObjects::new(server.client()).put(1);
    stop(server);
    restore(&options.disks, 1, "newer than the backup");
    restore(&accepting_loss(&options), 0, "Restored");
    let server = Server::start(&options);
    backup(&server, &["now", "--wait"]);
    stop(server);

    let meta = options.disks[0].join("meta");
    let abandoned = scratch.path().join("abandoned");
    fs::rename(&meta, &abandoned).unwrap();
    fs::rename(abandoned.join("damaged-1"), &meta).unwrap();
    let server = Server::start(&options);
    await_backup(&server, is_diverged);
    backup(&server, &["now", "--wait"]);
    stop(server);
    fs::remove_dir_all(&meta).unwrap();
    restore(&options.disks, 0, "Restored");
    let server = Server::start(&options);
    InlineObjects::new(server.client()).check(0..2);
}

#[test]
fn restore_leaves_the_metadata_of_another_server_alone() {
    let [(_one, one), (_other, other)] = [(); 2].map(|()| {
        let (scratch, options, server) = start(1, &[]);
        stop(server);
        (scratch, options.disks[0].clone())
    });
    fs::remove_dir_all(other.join("disk")).unwrap();
    restore(&[one, other.clone()], 1, "belong to different servers");
    assert!(other.join("meta/db").exists());
}

#[test]
fn status_warns_of_a_backup_that_is_off_unless_all_data_is_in_memory() {
    let (scratch, _, server) = start(1, &[("CAIRN_BACKUP_ON_DISKS", "false")]);
    assert!(server.admin_status().contains("the metadata has no backup"));
    stop(server);
    let server = Server::start(&Options::new(&scratch, Vec::new()).args(&["--in-memory"]));
    assert!(!server.admin_status().contains("no backup"));
}
