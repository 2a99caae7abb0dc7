//! Disks are added, replaced and removed while the server runs.

use std::fs;
use std::process::Command;

use cairn_dev_tests::server::{Options, Server, binary, remove_server_variables};
use cairn_dev_tests::tool;

use super::{
    TIMEOUT, has, serve, start_with_objects, status_now, unmount, wait_for_status, wait_until_safe,
    write,
};
use crate::census::run;

#[test]
fn store_of_dev_grows_from_one_disk_to_four_and_then_outlives_the_first() {
    let (scratch, options) = serve(1);
    start_with_objects(&Options {
        subcommand: "dev",
        ..options.clone()
    })
    .kill();
    let server = Server::start(&options);
    wait_until_safe(&server, 0);
    let disks = scratch.disks(4);
    for disk in &disks[1..] {
        fs::create_dir(disk).unwrap();
        run(
            &server,
            &format!("disk add {} --dry-run", disk.display()),
            0,
        );
        assert_eq!(fs::read_dir(disk).unwrap().count(), 0);
        run(&server, &format!("disk add {}", disk.display()), 0);
    }
    wait_until_safe(&server, 2);
    server.kill();

    unmount(&disks[0]);
    unmount(&disks[2]);
    assert!(has(&Server::start(&options), "first"));
}

#[test]
fn restore_of_the_metadata_finds_the_added_disk() {
    let (scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let disks = scratch.disks(2);
    fs::create_dir(&disks[1]).unwrap();
    run(&server, &format!("disk add {}", disks[1].display()), 0);
    wait_until_safe(&server, 1);
    assert!(server.admin(&["backup", "now", "--wait"]).status.success());
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(disks[0].join("meta")).unwrap();

    // Only the added disk has a copy left, which the restore has to move aside.
    let restore = |command: &mut Command| {
        remove_server_variables(command);
        command
            .args(["admin", "restore-metadata", "--accept-loss", "--from-disks"])
            .arg(&disks[0]);
    };
    let ran = tool::run(&binary().unwrap(), restore, TIMEOUT);

    assert!(ran.status.success(), "{}", ran.stderr);
    assert!(!disks[1].join("meta/db").exists());
    assert!(has(&Server::start(&options), "first"));
}

#[test]
fn added_disk_is_found_although_the_named_directory_has_a_damaged_list() {
    let (scratch, options) = serve(1);
    let server = start_with_objects(&options);
    let added = scratch.disks(2).remove(1);
    fs::create_dir(&added).unwrap();
    run(&server, &format!("disk add {}", added.display()), 0);
    wait_until_safe(&server, 1);
    server.kill();

    fs::write(options.disks[0].join("cairn-directories.json"), "{").unwrap();
    let server = Server::start(&options);
    wait_until_safe(&server, 1);
    assert!(has(&server, "first"));
}

#[test]
fn advice_for_a_missing_disk_replaces_it() {
    let (_scratch, options) = serve(2);
    let mut server = start_with_objects(&options);
    for (disk, restarts) in options.disks.iter().zip([true, false]) {
        unmount(disk);
        if restarts {
            server.kill();
            server = Server::start(&options);
        }
        let command = format!("disk replace {}", disk.display());
        wait_for_status(&server, |status| {
            status["problems"]
                .to_string()
                .contains(&format!("`cairn admin {command}`"))
        });
        write(&server, "meanwhile");
        let text = server.admin(&["status"]).stdout;
        let (problems, _) = text.split_once("\n\n").unwrap();
        assert_eq!(problems.matches(" is missing").count(), 1, "{text}");
        assert!(problems.contains("`mkdir -p "), "{text}");
        let check = run(&server, &format!("{command} --dry-run"), 0);
        assert!(check["warning"].to_string().contains("mount it first"));
        assert!(
            run(&server, &command, 0)["done"]
                .to_string()
                .contains("same file system")
        );
        wait_for_status(&server, |status| {
            assert!(status["repair"]["stuck"][0].is_null(), "{status}");
            status["problems"][0].is_null()
        });
        run(&server, "repair --wait", 0);
        wait_until_safe(&server, 1);
    }
    server.kill();
    let server = Server::start(&options);
    assert!(has(&server, "first") && has(&server, "meanwhile"));
}

#[test]
fn one_of_four_disks_is_given_up() {
    let (_scratch, options) = serve(4);
    let server = start_with_objects(&options);
    let disk = options.disks[0].display();
    for command in [&["disk", "drain"][..], &["disk", "remove", "--wait"]] {
        let refused = server.admin(&[command, &[disk.to_string().as_str()]].concat());
        let reason = &refused.stderr;
        assert!(
            reason.contains("from 2+2 to 2+1") && reason.contains("--yes"),
            "{reason}"
        );
        assert_eq!(refused.status.code(), Some(1));
    }
    let drain = run(&server, &format!("disk drain {disk} --yes"), 0);
    assert_eq!(drain["losses"], drain["warnings"]);
    assert!(
        drain["warnings"].to_string().contains("from 2+2 to 2+1"),
        "{drain}"
    );
    let is_drained = || {
        server
            .admin(&["disk", "remove", &disk.to_string()])
            .status
            .success()
    };
    assert!(
        cairn_dev_tests::wait::until(TIMEOUT, is_drained),
        "{}",
        server.log_tail()
    );
    assert!(status_now(&server)["server"]["directories"][3].is_null());
    wait_until_safe(&server, 1);
    server.kill();

    // The removed disk is still among the arguments.
    unmount(&options.disks[1]);
    let server = Server::start(&options);
    assert!(has(&server, "first"));
    assert!(run(&server, "status", 2)["disks"][3].is_null());
}

#[test]
fn metadata_moves_to_its_own_disks() {
    let (scratch, options) = serve(4);
    start_with_objects(&options).kill();
    let ssds = scratch.path().join("ssd{1...2}");
    let options = options.args(&["--meta-directory", ssds.to_str().unwrap()]);
    let server = Server::start(&options);
    wait_until_safe(&server, 1);
    wait_for_status(&server, |_| {
        options.disks.iter().all(|disk| !disk.join("meta").exists())
    });
    server.kill();
    unmount(&scratch.path().join("ssd1"));
    assert!(has(&Server::start(&options), "first"));
}
