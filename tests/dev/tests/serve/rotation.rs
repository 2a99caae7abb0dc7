//! `cairn admin rotate` on one server, with interruptions of the command and of the server.

use std::fs;
use std::path::Path;

use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;
use serde_json::json;

use super::backup::with_backup;
use super::{TIMEOUT, has, serve, start_with_objects, status_now, wait_until_safe};
use crate::census::run;

#[test]
fn master_key_in_the_directories_is_replaced_by_a_command_that_resumes() {
    let (_scratch, options) = serve(2);
    let options = options.env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = start_with_objects(&options);
    let old_id = wait_until_safe(&server, 1)["master_keys"][0]["id"].take();
    let file = options.disks[0].join("master.key");
    let next = options.disks[0].join("master.key.next");
    let old_key = read(&file);

    let interrupted = server.admin(&["rotate", "master-key", "--timeout", "0s"]);
    assert_eq!(interrupted.status.code(), Some(2), "{}", interrupted.stderr);
    assert!(interrupted.stderr.contains("Copy it to your safe place"));
    let saved = read(&next);
    let new_key = saved.strip_suffix(&old_key).unwrap();
    assert!(!interrupted.stderr.contains(new_key.trim()));
    server.kill();
    let server = Server::start(&options);
    let rotated = run(&server, "rotate master-key", 0);

    let new_id = status_now(&server)["master_keys"][0]["id"].take();
    assert_eq!(rotated["master_keys"], json!([new_id]));
    let former = format!("master.key.former-{}", old_id.as_str().unwrap());
    assert_eq!(read(&options.disks[0].join(former)), old_key);
    assert!(!next.exists());
    let has_only_new_key = |disk: &Path| read(&disk.join("master.key")) == new_key;
    assert!(wait::until(TIMEOUT, || has_only_new_key(&options.disks[1])));
    assert!(has_only_new_key(&options.disks[0]));

    // The file of an earlier rotation, as on a disk that returns, does not bring its key back.
    let stale = "0f".repeat(32);
    fs::write(&next, format!("{stale}\n{old_key}")).unwrap();
    server.admin(&["rotate", "master-key", "--timeout", "0s"]);
    assert!(read(&file).ends_with(new_key) && !read(&file).contains(&stale));
    server.kill();
    assert!(has(&Server::start(&options), "first"));
}

#[test]
fn old_master_key_stays_while_a_kept_backup_needs_it() {
    let (scratch, options) = with_backup(1);
    let options = options.env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    let file = scratch.path().join("key");
    let old_key = read(&file);

    let rotated = run(&server, "rotate master-key", 0);

    let both = read(&file);
    assert!(both.ends_with(&old_key) && both != old_key);
    let needed = status_now(&server)["full_backup"]["older_master_keys"].take();
    assert_eq!(needed, json!([rotated["master_keys"][1]]));
    let finished = run(&server, "rotate master-key --finish", 0);
    assert_eq!(finished["master_keys"], rotated["master_keys"]);
    assert!(rotated["secrets"].is_array() && finished["secrets"].is_null());
    assert_eq!(read(&file), both);
}

#[test]
fn generated_root_keys_are_replaced_with_one_restart() {
    let (_scratch, options) = serve(1);
    let options = options.without_root_keys();
    let state = options.home.join("state");
    let file = state.join("cairn/root-keys.env");
    let rotate = |server: &Server, timeout| {
        let arguments = ["rotate", "root-keys", "--timeout", timeout];
        server.admin_with(&arguments, &[("XDG_STATE_HOME", state.to_str().unwrap())])
    };
    let is_accepted = |server: &Server, keys: &str| {
        let variables = keys.lines().map(|line| line.split_once('=').unwrap());
        let listed = server.admin_with(&["bucket", "list"], &variables.collect::<Vec<_>>());
        listed.status.success()
    };
    let server = Server::start(&options);
    let old_keys = read(&file);

    let waiting = rotate(&server, "0s");
    assert_eq!(waiting.status.code(), Some(2), "{}", waiting.stderr);
    assert!(waiting.stderr.contains("restart it now"));
    let new_keys = read(&file);
    server.kill();
    let server = Server::start(&options);
    let resumed = rotate(&server, "1m");

    assert!(resumed.status.success(), "{}", resumed.stderr);
    assert_eq!(read(&file), new_keys);
    assert!(is_accepted(&server, &new_keys) && !is_accepted(&server, &old_keys));
    assert!(!state.join("cairn/root-keys.env.next").exists());
}

#[test]
fn keys_that_the_command_cannot_replace_are_refused_with_advice() {
    let (_scratch, options) = serve(1);
    let options = options.env("CAIRN_MASTER_KEY", &"0f".repeat(32));
    let server = Server::start(&options);
    let home = [("XDG_STATE_HOME", options.home.to_str().unwrap())];
    for (words, advice) in [
        ("master-key", "--master-key-file"),
        ("root-keys", "change them there"),
        ("authority", "no certificates between roles"),
        ("certificates --finish", "only for master-key"),
        ("master-key --kubernetes cairn", "cannot be combined"),
    ] {
        let arguments: Vec<&str> = ["rotate"].into_iter().chain(words.split(' ')).collect();
        let refused = server.admin_with(&arguments, &home);
        assert_eq!(refused.status.code(), Some(1), "{words}");
        assert!(refused.stderr.contains(advice), "{}", refused.stderr);
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}
