//! Two histories of one store are never joined, and a copy begins its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, run_until_exit};
use serde_json::Value;

use super::backup::with_backup;
use super::{
    TIMEOUT, assert_refused, finding, has, mount, serve, start_with_objects, status_now, unmount,
    wait_for_status, wait_until_safe, write,
};
use crate::census::run;

#[test]
fn disk_that_was_used_elsewhere_stays_untouched_until_one_history_is_chosen() {
    let (scratch, options) = serve(2);
    let own = &options.disks[0];
    let pulled = &options.disks[1];
    let server = start_with_objects(&options);
    unmount(pulled);
    wait_for_status(&server, |status| {
        status["server"]["directories"][1]["is_present"] == false
            && status["disks"].to_string().contains("out of service")
    });
    write(&server, "meanwhile");
    // The server may still hold locks on the files.
    let laptop = scratch.path().join("laptop");
    copy(&pulled.with_extension("away"), &laptop);
    use_elsewhere(&options, &laptop);
    let before = files(&laptop);

    let refused = server.admin(&["disk", "add", laptop.to_str().unwrap()]);
    assert!(
        refused.stderr.contains("two histories"),
        "{}",
        refused.stderr
    );
    fs::rename(&laptop, pulled).unwrap();
    assert_kept_out(&server, pulled);
    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(&options);
    assert_kept_out(&server, pulled);
    assert!(has(&server, "meanwhile") && !has(&server, "elsewhere"));
    server.kill();
    assert_refused(&on_other_machine(&options, "third"), "two histories");
    assert_refused(&restore_from_disks(&options), "two histories");
    assert_eq!(files(pulled), before);

    let server = Server::start(&keeping(&options, own));
    let status = wait_until_safe(&server, 1);
    assert_eq!(finding(&status, "quiet"), None);
    assert!(server.terminate(TIMEOUT).success());
    assert!(pulled.join("meta.damaged-1/db").exists());
    for disk in &options.disks {
        fs::remove_dir_all(disk.join("meta")).unwrap();
    }
    let restored = run_until_exit(&restore_from_disks(&options), TIMEOUT).unwrap();
    assert!(restored.status.success(), "{}", restored.stderr);
    let server = Server::start(&options);
    assert!(has(&server, "meanwhile") && !has(&server, "elsewhere"));
}

#[test]
fn history_from_elsewhere_prevails_only_on_request() {
    let (_scratch, options) = serve(2);
    start_with_objects(&options).kill();
    let pulled = &options.disks[1];
    unmount(pulled);
    use_elsewhere(&options, &pulled.with_extension("away"));
    mount(pulled);
    assert_refused(&options, "two histories");

    let server = Server::start(&keeping(&options, pulled));
    let status = wait_until_safe(&server, 1);
    assert!(finding(&status, "quiet").is_some(), "{status}");
    assert!(has(&server, "first") && has(&server, "elsewhere"));
    assert!(options.disks[0].join("meta.damaged-1/db").exists());
}

#[test]
fn copy_is_quiet_and_leaves_the_original_alone() {
    let (scratch, options) = serve(2);
    let added = scratch.path().join("added");
    fs::create_dir(&added).unwrap();
    let server = start_with_objects(&options);
    run(&server, &format!("disk add {}", added.display()), 0);
    wait_for_status(&server, |status| {
        status["server"]["directories"][2]["has_metadata"] == true
    });
    assert!(server.terminate(TIMEOUT).success());
    let witnesses = options.home.join("state/cairn/stores");
    let witness = files(&witnesses);
    let added_files = files(&added);

    let clone = copied(&scratch, &options);
    for _ in 0..2 {
        let server = Server::start(&clone);
        wait_for_status(&server, |status| finding(status, "quiet").is_some());
        assert!(has(&server, "first"));
    }
    assert_eq!(files(&added), added_files);
    assert!(witness.iter().all(|file| files(&witnesses).contains(file)));

    // Both have a witness here, so neither counts as this machine's own.
    let mixed = Options {
        disks: vec![options.disks[0].clone(), clone.disks[1].clone()],
        ..options.clone()
    };
    assert_refused(&mixed, "two histories");

    // One disk that is copied to a new one is no copy of the store.
    let moved = scratch.path().join("moved");
    copy(&options.disks[1], &moved);
    fs::remove_dir_all(&options.disks[1]).unwrap();
    fs::rename(&moved, &options.disks[1]).unwrap();
    let status = wait_until_safe(&Server::start(&options), 1);
    assert_eq!(finding(&status, "quiet"), None);
}

#[test]
fn promotion_of_a_copy_makes_the_original_on_the_same_machine_quiet() {
    let (scratch, options) = serve(1);
    start_with_objects(&options).kill();
    let clone = copied(&scratch, &options);
    run(&Server::start(&clone), "promote", 0);

    let original = Server::start(&options);
    let status = status_now(&original);
    let message = finding(&status, "other-copy").unwrap();
    assert!(
        message.contains(clone.disks[0].to_str().unwrap()),
        "{message}"
    );
    assert!(finding(&status, "quiet").is_some(), "{status}");
    run(&original, "promote", 0);
    assert_eq!(finding(&status_now(&original), "quiet"), None);
}

#[test]
fn copy_that_was_left_out_joins_later_but_its_original_does_not() {
    let (scratch, options) = serve(3);
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
    let clone = copied(&scratch, &options);
    let mut partial = clone.clone();
    partial.disks.truncate(1);
    assert_refused(&partial, "incomplete copy");

    let mut mistyped = clone.clone();
    mistyped.disks[2] = scratch.path().join("typo");
    write(&Server::start(&mistyped), "later");
    let mut mixed = clone.clone();
    mixed.disks[2].clone_from(&options.disks[2]);
    assert_refused(&mixed, "two histories");

    let server = Server::start(&clone);
    wait_until_safe(&server, 1);
    assert!(has(&server, "first") && has(&server, "later"));
}

#[test]
fn move_to_another_file_system_is_no_copy() {
    let (scratch, options) = serve(1);
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
    let moved = copied(&scratch, &options);
    fs::remove_dir_all(&options.disks[0]).unwrap();
    let server = Server::start(&moved);
    assert_eq!(finding(&status_now(&server), "quiet"), None);
    assert!(has(&server, "first"));
}

#[test]
fn copy_is_quiet_if_a_directory_above_the_original_was_renamed() {
    let (scratch, mut options) = serve(1);
    let parent = scratch.path().join("store");
    options.disks = vec![parent.join("disk")];
    fs::create_dir_all(&options.disks[0]).unwrap();
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
    let clone = copied(&scratch, &options);
    fs::rename(&parent, parent.with_extension("kept")).unwrap();
    assert_quiet(&clone, "from copied directories", true);
}

#[test]
fn move_to_a_larger_disk_is_no_copy_and_the_old_disk_is_quiet() {
    let (scratch, options) = with_backup(1);
    let disk = &options.disks[0];
    let [old, spare] = ["old", "spare"].map(|name| scratch.path().join(name));
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
    fs::rename(disk, &old).unwrap();
    copy(&old, disk);
    let server = Server::start(&options);
    write(&server, "later");
    run(&server, "backup now --wait", 0);
    assert!(server.terminate(TIMEOUT).success());

    let beside = Options {
        disks: vec![old.clone()],
        ..options.clone()
    };
    copy(&old, &spare);
    assert_quiet(&beside, "from copied directories", true);
    fs::rename(disk, scratch.path().join("larger")).unwrap();
    fs::rename(&spare, disk).unwrap();
    assert_quiet(&options, "were put back", false);

    fs::remove_dir_all(disk).unwrap();
    fs::rename(scratch.path().join("larger"), disk).unwrap();
    run(&Server::start(&options), "backup now --wait", 0);
}

#[test]
fn copy_at_the_same_path_is_quiet_without_a_stop_or_with_a_copied_state_directory() {
    let replace_by_copy = |path: &Path| {
        let original = path.with_extension("original");
        fs::rename(path, &original).unwrap();
        copy(&original, path);
    };
    let (_scratch, options) = serve(1);
    start_with_objects(&options).kill();
    replace_by_copy(&options.disks[0]);
    assert_quiet(&options, "were put back", false);

    let (_scratch, options) = serve(1);
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
    replace_by_copy(&options.disks[0]);
    replace_by_copy(&options.home.join("state/cairn"));
    assert_quiet(&options, "from copied directories", true);
}

#[test]
fn old_copy_of_a_disk_rejoins_but_does_not_serve_alone() {
    let (scratch, options) = serve(2);
    let current = &options.disks[0];
    let outdated = &options.disks[1];
    start_with_objects(&options).kill();
    let old = scratch.path().join("old");
    copy(outdated, &old);
    write(&Server::start(&options), "later");
    fs::remove_dir_all(outdated).unwrap();
    fs::rename(&old, outdated).unwrap();

    unmount(current);
    assert_refused(&options, "is outdated");
    mount(current);
    let server = Server::start(&options);
    let status = wait_until_safe(&server, 1);
    assert!(has(&server, "later") && finding(&status, "quiet").is_none());
}

#[test]
fn roster_and_witness_that_are_deleted_are_written_again() {
    let (_scratch, options) = serve(2);
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    let roster = options.disks[0].join("cairn-directories.json");
    let witnesses = options.home.join("state/cairn/stores");
    fs::remove_file(&roster).unwrap();
    fs::remove_dir_all(&witnesses).unwrap();
    let is_witness = |file: &String| !file.starts_with('.');
    wait_for_status(&server, |_| {
        roster.exists() && files(&witnesses).iter().any(is_witness)
    });
    server.kill();
    unmount(&options.disks[1]);
    assert!(has(&Server::start(&options), "first"));
}

/// Starts one directory of a mirror on another machine, and writes the objects `elsewhere`.
fn use_elsewhere(options: &Options, directory: &Path) {
    let alone = Options {
        disks: vec![directory.to_owned()],
        s3: cairn_dev_tests::ports::free(),
        console: cairn_dev_tests::ports::free(),
        ..on_other_machine(options, "other-state")
    };
    let server = Server::start(&alone.args(&["--accept-outdated"]));
    write(&server, "elsewhere");
    assert!(server.terminate(TIMEOUT).success());
}

fn on_other_machine(options: &Options, state: &str) -> Options {
    options.clone().env("CAIRN_SERVE_STATE_DIRECTORY", state)
}

fn keeping(options: &Options, directory: &Path) -> Options {
    let flag = format!("--accept-outdated={}", directory.display());
    options.clone().args(&[&flag])
}

fn restore_from_disks(options: &Options) -> Options {
    let mut command = vec!["admin", "restore-metadata", "--from-disks"];
    command.extend(options.disks.iter().map(|disk| disk.to_str().unwrap()));
    options.clone().whole_command(&command)
}

#[track_caller]
fn assert_kept_out(server: &Server, directory: &Path) {
    let conflict = |status: &Value| finding(status, "histories-differ");
    let status = wait_for_status(server, |status| conflict(status).is_some());
    let message = conflict(&status).unwrap();
    let choice = format!("cairn recover --keep {}", directory.display());
    assert!(
        message.contains(&choice) && message.contains("last used 2"),
        "{message}"
    );
}

/// Starts a server, and checks why it is quiet and whether it holds back its alerts.
#[track_caller]
fn assert_quiet(options: &Options, reason: &str, is_muted: bool) {
    let server = Server::start(options);
    let status = wait_for_status(&server, |status| status["alerts"].is_object());
    let message = finding(&status, "quiet").unwrap_or_default();
    assert!(message.contains(reason), "{status}");
    assert_eq!(run(&server, "alerts", 0)["is_quiet"], is_muted);
}

/// Copies the configured directories, and returns the options for the copies.
fn copied(scratch: &Scratch, options: &Options) -> Options {
    let mut clone = options.clone();
    for (number, disk) in clone.disks.iter_mut().enumerate() {
        let target = scratch.path().join(format!("copy{number}"));
        copy(disk, &target);
        *disk = target;
    }
    clone
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-aT").args([from, to]).status();
    assert!(status.unwrap().success());
}

/// Returns the name, length and time of each file below a directory.
fn files(directory: &Path) -> Vec<String> {
    let mut find = Command::new("find");
    find.arg(directory)
        .args(["-type", "f", "-printf", "%P %s %T@\n"]);
    let listed = String::from_utf8(find.output().unwrap().stdout).unwrap();
    let mut files: Vec<_> = listed.lines().map(str::to_owned).collect();
    files.sort();
    files
}
