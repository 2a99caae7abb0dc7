//! `cairn recover` for a server that is started by hand.

use std::fs;
use std::process::Command;

use cairn_dev_tests::server::{
    ACCESS_KEY, Options, SECRET_KEY, Server, binary, remove_server_variables,
};
use cairn_dev_tests::tool;
use serde_json::Value;

use super::backup::{successor, with_backup};
use super::{
    TIMEOUT, finding, has, serve, start_with_objects, status_now, unmount, wait_for_status,
    wait_until_safe, write,
};
use crate::census::run;

#[test]
fn lost_metadata_is_rebuilt_after_a_yes_and_the_ending_is_a_decision_of_its_own() {
    let (_scratch, options) = serve(2);
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    assert_eq!(
        recover(&options, &[], 0)["proposals"],
        Value::Array(Vec::new())
    );
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(options.disks[0].join("meta")).unwrap();
    fs::remove_file(options.disks[1].join("meta/db/CURRENT")).unwrap();

    for arguments in [&["--real"][..], &["--yes", "--dry-run"]] {
        let proposal = &recover(&options, arguments, 2)["proposals"][0];
        assert_eq!(proposal["way"], "restore-metadata");
        assert_eq!(proposal["is_agreed"], false);
    }
    let report = recover(&options, &["--yes"], 0);
    assert_eq!(report["is_real"], false);
    assert_eq!(report["unreadable_versions"], 0);
    assert!(options.disks[1].join("meta.damaged-1/db").exists());

    let server = Server::start(&options);
    assert!(has(&server, "first"));
    assert!(finding(&status_now(&server), "quiet").is_some());
    assert_eq!(recover(&options, &["--real"], 0)["is_real"], true);
    let collector = run(&server, "collector", 0);
    assert_eq!(collector["is_on"], true);
    assert_eq!(collector["is_quiet"], false);
}

#[test]
fn backup_behind_a_private_ca_is_restored_and_goes_on() {
    let (scratch, options) = serve(1);
    let file = |name: &str, content: &str| {
        let path = scratch.path().join(name);
        fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let certificate = issued.cert.pem();
    let (_other, vault) = serve(1);
    let vault = vault
        .env("CAIRN_S3_TLS_CERTIFICATE_FILE", &file("crt", &certificate))
        .env(
            "CAIRN_S3_TLS_KEY_FILE",
            &file("tls.key", &issued.signing_key.serialize_pem()),
        );
    let target = Server::start(&vault);
    run(&target, "bucket create backups", 0);
    let key = scratch.path().join("key").display().to_string();
    let options = options.env("CAIRN_CLUSTER_MASTER_KEY_FILE", &key);
    let server = start_with_objects(&options);
    let endpoint = format!("https://{}", vault.s3);
    let lost = file("lost.pem", &certificate);
    let settings = format!(
        "config set backup.destination=s3://backups backup.endpoint={endpoint} backup.access_key={ACCESS_KEY} \
         backup.secret_key={SECRET_KEY} backup.ca_file={lost}"
    );
    run(&server, &settings, 0);
    run(&server, "backup now --wait", 0);
    server.kill();
    fs::remove_file(lost).unwrap();

    let (_new, new) = successor(&options, 1);
    let arguments = [
        "--yes".to_owned(),
        "--real".to_owned(),
        "--from=s3://backups".to_owned(),
        format!("--endpoint={endpoint}"),
        format!("--access-key={ACCESS_KEY}"),
        format!("--secret-key-file={}", file("secret", SECRET_KEY)),
        format!("--ca-file={}", file("ca.pem", &certificate)),
    ];
    let arguments = arguments.each_ref().map(String::as_str);
    let refusal = recover(&new, &arguments[..6], 1).to_string();
    assert!(
        refusal.contains("--ca-file") && !refusal.contains("--endpoint"),
        "{refusal}"
    );
    recover(&new, &arguments, 0);
    let restored = Server::start(&new);
    assert!(has(&restored, "first"));
    run(&restored, "backup now --wait", 0);
}

#[test]
fn new_directory_on_a_disk_in_use_is_a_loss_that_the_yes_covers() {
    let (scratch, mut options) = serve(2);
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(&options.disks[1]).unwrap();
    options.disks[1] = scratch.path().join("other");
    fs::create_dir(&options.disks[1]).unwrap();
    let server = Server::start(&options);

    let new_disk = format!("--new-disk={}", options.disks[1].display());
    let report = recover(&options, &["--yes", &new_disk], 0);

    let losses = report["proposals"][0]["losses"].to_string();
    assert!(losses.contains("both would fail together"), "{report}");
    wait_until_safe(&server, 1);
}

#[test]
fn only_a_new_disk_takes_the_place_of_a_lost_one_and_too_many_need_the_backup() {
    let (scratch, options) = serve(3);
    let place = scratch.path().join("backup");
    fs::create_dir(&place).unwrap();
    let server = start_with_objects(&options);
    run(
        &server,
        &format!("config set backup.destination={}", place.display()),
        0,
    );
    wait_until_safe(&server, 1);
    let [second, third] =
        [1, 2].map(|index| format!("--new-disk={}", options.disks[index].display()));

    unmount(&options.disks[2]);
    wait_for_status(&server, |status| {
        status["server"]["directories"][2]["is_present"] == false
            && status["survives"]["disks"] == 0
    });
    let report = recover(&options, &["--yes"], 2);
    let disk = serde_json::json!({"kind": "disk", "path": options.disks[2]});
    assert_eq!(report["needs"], Value::Array(vec![disk]));
    assert_ne!(report["findings"], Value::Array(Vec::new()));
    assert_eq!(fs::read_dir(&options.disks[2]).unwrap().count(), 0);
    recover(&options, &["--yes", &third], 0);
    run(&server, "repair --wait", 0);
    run(&server, "backup now --wait", 0);
    write(&server, "later");
    assert!(server.terminate(TIMEOUT).success());

    for disk in &options.disks[1..] {
        fs::remove_dir_all(disk).unwrap();
    }
    let refusal = recover(&options, &["--yes"], 1).to_string();
    assert!(refusal.contains("may only be unmounted"), "{refusal}");
    let report = recover(&options, &["--yes", "--real", &second, &third], 0);
    assert_eq!(report["proposals"][0]["way"], "restore-backup");
    let former = report["kept"][0].as_str().unwrap();
    assert!(fs::exists(format!("{former}/disk/label")).unwrap());
    let server = Server::start(&options);
    assert!(has(&server, "first") && !has(&server, "later"));
}

#[test]
fn trial_on_another_machine_leaves_the_original_alone_and_is_restored_once() {
    let (scratch, options) = with_backup(1);
    let original = start_with_objects(&options);
    run(&original, "backup now --wait", 0);
    let (_new, new) = successor(&options, 2);
    let other_key = scratch.path().join("other-key");
    fs::write(&other_key, "0f".repeat(32)).unwrap();
    let with_other_key = format!("--master-key-file={}", other_key.display());
    let refusal = recover(&new, &["--yes", "--point=latest", &with_other_key], 1).to_string();
    assert!(refusal.contains("master key"), "{refusal}");

    for way in ["restore-backup", "start"] {
        let report = recover(&new, &["--yes", "--point=latest"], 0);
        assert_eq!(report["proposals"][0]["way"], way);
        assert_eq!(report["is_real"], false);
    }
    assert!(has(&Server::start(&new), "first"));
    run(&original, "backup now --wait", 0);
}

/// Runs `cairn recover` like the server, and returns its report or its error.
#[track_caller]
fn recover(options: &Options, arguments: &[&str], exit_code: i32) -> Value {
    let configure = |command: &mut Command| {
        remove_server_variables(command);
        command
            .args([
                "recover",
                "--json",
                &format!("--console-address={}", options.console),
            ])
            .args(&options.disks)
            .args(arguments)
            .env("XDG_STATE_HOME", options.home.join("state"))
            .env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY)
            .env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY)
            .envs(options.environment.clone());
    };
    let ran = tool::run(&binary().unwrap(), configure, TIMEOUT);
    assert_eq!(ran.status.code(), Some(exit_code), "{ran:?}");
    let last_line = ran.stderr.lines().last().unwrap_or_default();
    serde_json::from_str(if exit_code == 1 {
        last_line
    } else {
        &ran.stdout
    })
    .unwrap()
}
