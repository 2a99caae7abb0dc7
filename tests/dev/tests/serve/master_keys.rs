//! Key files that vanish, go stale or are rotated, and the claims of the status about them.

use std::fs;
use std::path::Path;

use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;
use serde_json::Value;

use super::{
    TIMEOUT, has, mount, serve, start_with_objects, unmount, wait_for_status, wait_until_safe,
};
use crate::census::run;

const NEW_KEY: &str = "0f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a6978\n";

#[test]
fn configured_file_that_is_gone_or_wrong_is_a_problem_until_the_key_is_saved() {
    let (scratch, options) = serve(2);
    let file = scratch.path().join("stick/keys/master.key");
    let options = options.env("CAIRN_CLUSTER_MASTER_KEY_FILE", file.to_str().unwrap());
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    let key = read(&file);

    fs::remove_dir_all(scratch.path().join("stick")).unwrap();
    let status = wait_for_status(&server, |status| {
        status["problems"].to_string().contains("do not stop") && status["survives"]["disks"] == 0
    });
    assert!(status["problems"].to_string().contains("key save-master"));
    let refused = server.admin(&["key", "save-master"]);
    assert!(refused.stderr.contains("--spare"), "{}", refused.stderr);
    assert!(!scratch.path().join("stick").exists());
    let spare = run(&server, "key save-master --spare", 0);
    assert_eq!(read(Path::new(spare["path"].as_str().unwrap())), key);

    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, NEW_KEY).unwrap();
    wait_for_problem(&server, "has none of the keys in use");
    let saved = run(&server, "key save-master", 0);
    assert!(!saved.to_string().contains(key.trim()));
    assert_eq!(
        read(Path::new(saved["former_file"].as_str().unwrap())),
        NEW_KEY
    );
    wait_until_safe(&server, 1);
    server.kill();
    assert!(has(&Server::start(&options), "first"));
}

#[test]
fn disk_that_has_missed_a_rotation_gets_the_new_key_on_its_return_and_at_a_start() {
    let (_scratch, options) = serve(2);
    let options = options.env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    let [edited, away] = [0, 1].map(|index| options.disks[index].join("master.key"));
    let old_key = read(&edited);

    unmount(&options.disks[1]);
    wait_for_status(&server, |status| {
        status["server"]["directories"][1]["is_present"] == false
    });
    fs::write(&edited, format!("{NEW_KEY}{old_key}")).unwrap();
    wait_for_old_key(&server, |key| key["state"] == "unused");
    fs::write(&edited, NEW_KEY).unwrap();
    wait_for_old_key(&server, Value::is_null);
    mount(&options.disks[1]);
    let status = wait_until_safe(&server, 1);
    assert_eq!(read(&away), NEW_KEY);
    assert_eq!(read(&options.disks[1].join("master.key.former-1")), old_key);
    assert!(!status["findings"].to_string().contains("master-key"));

    server.kill();
    fs::write(&edited, old_key).unwrap();
    let server = Server::start(&options);
    assert!(has(&server, "first"));
    assert_eq!(read(&edited), NEW_KEY);
    fs::write(&away, "").unwrap();
    assert!(wait::until(TIMEOUT, || read(&away) == NEW_KEY));
}

#[test]
fn old_key_is_left_to_older_backups_only_when_the_newest_one_restores_without_it() {
    let (scratch, options) = super::backup::with_backup(1);
    let options = options.env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    let file = scratch.path().join("key");
    fs::write(&file, format!("{NEW_KEY}{}", read(&file))).unwrap();
    wait_for_old_key(&server, |key| {
        key["state"] == "needed" && key["needed_at"].is_array()
    });
    server.kill();

    fs::write(&file, NEW_KEY).unwrap();
    let (_new, new) = super::backup::successor(&options, 1);
    super::backup::restore(&new, &[], 0);
    assert!(has(&Server::start(&new), "first"));
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[track_caller]
fn wait_for_old_key(server: &Server, holds: impl Fn(&Value) -> bool) {
    wait_for_status(server, |status| holds(&status["master_keys"][1]));
}

#[track_caller]
fn wait_for_problem(server: &Server, text: &str) {
    wait_for_status(server, |status| {
        status["problems"].to_string().contains(text)
    });
}
