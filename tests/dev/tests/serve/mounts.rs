//! Disks are known by their labels, and a wrong path gives up none of them.

use std::fs;
use std::path::Path;

use cairn_dev_tests::server::{Options, Server};

use super::{finding, has, serve, start_with_objects, wait_for_status, wait_until_safe};
use crate::census::run;

#[test]
fn swapped_and_changed_mount_points_need_nothing() {
    let (scratch, mut options) = serve(2);
    let added = scratch.path().join("added");
    fs::create_dir(&added).unwrap();
    let server = start_with_objects(&options);
    run(&server, &format!("disk add {}", added.display()), 0);
    wait_until_safe(&server, 1);
    server.kill();

    swap(&options.disks[0], &added);
    let renamed = scratch.path().join("renamed");
    fs::rename(&options.disks[1], &renamed).unwrap();
    options.disks[1] = renamed;
    let server = Server::start(&options);
    let status = wait_until_safe(&server, 1);
    assert_eq!(status["disks"].as_array().unwrap().len(), 3);
    assert!(has(&server, "first") && finding(&status, "quiet").is_none());
}

#[test]
fn mistyped_or_omitted_directory_replaces_no_disk() {
    let (scratch, options) = serve(2);
    start_with_objects(&options).kill();
    let first = &options.disks[0];
    let second = &options.disks[1];
    let with = |disks: &[&Path]| Options {
        disks: disks.iter().map(|disk| disk.to_path_buf()).collect(),
        ..options.clone()
    };
    let typo = scratch.path().join("typo");
    let further = scratch.path().join("further");
    for _ in 0..2 {
        let server = Server::start(&with(&[first, &typo, &further]));
        wait_for_status(&server, |status| {
            finding(status, "disk-missing").is_some_and(|message| message.contains("typo instead"))
        });
        assert!(has(&server, "first") && !typo.exists() && !further.exists());
    }

    let server = Server::start(&with(&[first]));
    let status = wait_for_status(&server, |status| finding(status, "disk-missing").is_some());
    let message = finding(&status, "disk-missing").unwrap();
    let second = second.to_str().unwrap();
    assert!(
        message.contains(second) && message.contains("disk add"),
        "{message}"
    );
    run(&server, &format!("disk add {second}"), 0);
    wait_until_safe(&server, 1);
    server.kill();

    let server = Server::start(&with(&[first, Path::new(second), &typo]));
    wait_for_status(&server, |status| status["disks"][2].is_object());
}

#[test]
fn new_path_replaces_a_dead_disk_by_the_command_in_the_status() {
    let (scratch, mut options) = serve(3);
    options.subcommand = "dev";
    start_with_objects(&options).kill();
    fs::remove_dir_all(&options.disks[1]).unwrap();
    options.disks[1] = scratch.path().join("new");
    let server = Server::start(&options);
    let status = wait_for_status(&server, |status| finding(status, "disk-missing").is_some());
    let message = finding(&status, "disk-missing").unwrap();
    let (_, command) = message.rsplit_once("`cairn admin ").unwrap();
    fs::create_dir(&options.disks[1]).unwrap();
    run(&server, command.trim_end_matches('`'), 0);
    wait_until_safe(&server, 1);
    assert!(options.disks[1].join("disk").exists() && has(&server, "first"));
}

#[test]
fn new_path_for_the_metadata_is_used_only_on_request() {
    let (scratch, options) = serve(1);
    let [first, second, dead, new] =
        ["ssd1", "ssd2", "ssd3", "ssd4"].map(|name| scratch.path().join(name));
    let with_third = |third: &Path| {
        let flag = |path: &Path| format!("--meta-directory={}", path.display());
        let flags = [first.as_path(), &second, third].map(flag);
        options.clone().args(&flags.each_ref().map(String::as_str))
    };
    start_with_objects(&with_third(&dead)).kill();
    fs::remove_dir_all(&dead).unwrap();
    let server = Server::start(&with_third(&new));
    wait_for_status(&server, |status| {
        status["problems"].to_string().contains("ssd4 instead")
    });
    assert!(has(&server, "first") && !new.exists());
    server.kill();

    let server = Server::start(&with_third(&new).args(&["--replace-lost"]));
    wait_until_safe(&server, 0);
    assert!(new.join("meta").exists());
}

fn swap(one: &Path, other: &Path) {
    let between = one.with_extension("swapped");
    for (from, to) in [(one, between.as_path()), (other, one), (&between, other)] {
        fs::rename(from, to).unwrap();
    }
}
