//! Disks that lose files, have no free byte, or are not disks of their own.

use std::fs;
use std::path::Path;
use std::process::Command;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::small_disk::SmallDisk;
use cairn_dev_tests::wait;

use super::{
    TIMEOUT, has, serve, start_with_objects, unmount, wait_for_status, wait_until_safe, write,
};
use crate::census::run;
use crate::fixture::{BUCKET, MIB};

fn remove_segments(directory: &Path) {
    for entry in fs::read_dir(directory.join("disk/segments")).unwrap() {
        fs::remove_file(entry.unwrap().path()).unwrap();
    }
}

#[test]
fn lost_segments_count_at_once_and_are_repaired() {
    let (_scratch, options) = serve(2);
    let [one, other] = [0, 1].map(|at| options.disks[at].as_path());
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    run(&server, "repair pause", 0);
    server.kill();
    remove_segments(one);
    fs::write(one.join("disk/epochs"), "").unwrap();

    let server = Server::start(&options);
    let status = run(&server, "status", 2);
    assert_eq!(status["survives"]["disks"], 0);
    assert!(status["findings"].to_string().contains("damaged-cells"));
    let prediction = server.admin(&["what-if", "lose", other.to_str().unwrap()]);
    assert!(prediction.stdout.contains("1 of these unreadable"));
    run(&server, "repair resume", 0);
    wait_until_safe(&server, 1);

    remove_segments(other);
    let found = || server.scrape().count("cairn_disk_damage_found_total", &[]);
    assert!(
        wait::until(TIMEOUT, || found() == 2),
        "{}",
        server.log_tail()
    );
    wait_until_safe(&server, 1);
    server.kill();
    unmount(one);
    assert!(has(&Server::start(&options), "first"));
}

#[test]
fn advice_for_a_damaged_label_replaces_the_disk() {
    let (_scratch, options) = serve(2);
    start_with_objects(&options).kill();
    let disk = &options.disks[0];
    fs::remove_file(disk.join("disk/label")).unwrap();
    assert!(has(&Server::start(&options), "first"));
    fs::write(disk.join("disk/label"), "cairn").unwrap();

    let server = Server::start(&options);
    let problems = run(&server, "status", 2)["problems"].to_string();
    assert!(!problems.contains("restart dev"), "{problems}");
    let command = format!("disk replace {}", disk.display());
    assert!(
        problems.contains("label is damaged") && problems.contains(&command),
        "{problems}"
    );
    unmount(disk);
    run(&server, &command, 0);
    wait_until_safe(&server, 1);
}

#[test]
fn server_starts_without_a_free_byte_and_deletions_make_room() {
    let Some(disk) = SmallDisk::mount(256 * MIB) else {
        return;
    };
    // Only the shards are on the small disk, because the metadata would release its own reserve.
    let (_scratch, mut options) = serve(1);
    fs::create_dir_all(&options.disks[0]).unwrap();
    std::os::unix::fs::symlink(disk.mount_point(), options.disks[0].join("disk")).unwrap();
    options.prefix = disk.prefix();
    let server = start_with_objects(&options);
    let put = |server: &Server, len| {
        let request = Request::key("PUT", BUCKET, "large").body(vec![7; len]);
        server.root().send(request).status
    };
    assert_eq!(put(&server, 12 << 20), 200);
    server.kill();
    disk.fill(0);

    let server = Server::start(&options);
    assert!(has(&server, "first"));
    wait_for_status(&server, |status| status["disks"][0]["condition"] == "full");
    let delete = Request::key("DELETE", BUCKET, "large");
    assert_eq!(server.root().send(delete).status, 204);
    wait_for_status(&server, |status| {
        let bytes = |name: &str| status["disks"][0][name].as_u64().unwrap();
        bytes("live_bytes") + bytes("removed_bytes") < MIB
    });

    disk.remove_filler();
    assert!(wait::until(TIMEOUT, || put(&server, 100_000) == 200));
    write(&server, "later");
    assert!(has(&server, "first") && has(&server, "later"));
}

#[test]
fn promise_names_its_limit_if_directories_share_a_disk() {
    let (_scratch, options) = serve(2);
    let server = Server::start(&options);
    wait_until_safe(&server, 1);
    let limit = "survives the loss of 1 disk, but directories share a physical disk";
    assert!(server.admin(&["status"]).stdout.starts_with(limit));

    let [one, other] = [0, 1].map(|at| options.disks[at].to_str().unwrap());
    let prediction = server.admin(&["what-if", "lose", one]).stdout;
    assert!(prediction.contains(limit), "{prediction}");
    assert!(prediction.contains(&format!("also affect {other},")));
}

#[test]
fn first_directory_that_shares_a_disk_needs_a_yes() {
    let Some(disk) = SmallDisk::mount(256 * MIB) else {
        return;
    };
    let (scratch, mut options) = serve(2);
    options.disks[1] = disk.mount_point().join("cairn");
    options.prefix = disk.prefix();
    let server = Server::start(&options);
    let added = scratch.path().join("added");
    fs::create_dir(&added).unwrap();

    let refusal = server
        .admin(&["disk", "add", added.to_str().unwrap()])
        .stderr;

    assert!(refusal.contains("would fail together"), "{refusal}");
    assert_eq!(fs::read_dir(&added).unwrap().count(), 0);
    run(&server, &format!("disk add {} --yes", added.display()), 0);
}

#[test]
fn lost_shard_of_a_deleted_object_does_not_count_against_its_disk_for_long() {
    let (scratch, options) = serve(2);
    let server = start_with_objects(&options);
    write(&server, "deleted");
    assert!(server.terminate(TIMEOUT).success());
    let shards = options.disks[1].join("disk");
    let old = scratch.path().join("old");
    let copying = Command::new("cp").arg("-aT").args([&shards, &old]).status();
    assert!(copying.unwrap().success());
    let server = Server::start(&options);
    let delete = Request::key("DELETE", BUCKET, "deleted-100000");
    assert_eq!(server.root().send(delete).status, 204);
    wait_for_status(&server, |status| status["groups"][1]["freed_blobs"] == 0);
    assert!(server.terminate(TIMEOUT).success());

    // The old copy has a shard that nothing refers to.
    fs::remove_dir_all(&shards).unwrap();
    fs::rename(&old, &shards).unwrap();
    remove_segments(&options.disks[1]);
    let server = Server::start(&options);
    let is_removed = || server.log().contains("condemned unreferenced data");
    assert!(wait::until(TIMEOUT, is_removed), "{}", server.log_tail());
    wait_until_safe(&server, 1);
    server.kill();
    fs::remove_dir_all(&options.disks[0]).unwrap();
    assert!(has(&Server::start(&options), "first"));
}
