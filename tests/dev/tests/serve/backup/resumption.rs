//! A restore of one server continues after an interruption, and starts from a setting.

use std::fs;

use cairn_dev_tests::server::Server;

use super::{files, restore, successor, with_backup};
use crate::census::run;
use crate::serve::{assert_refused, has, start_with_objects, write};

#[test]
fn interrupted_restore_continues_with_its_own_point() {
    let (scratch, options) = with_backup(1);
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    server.kill();
    let all = files(&scratch.path().join("backup")).into_iter();
    let pack = all.max_by_key(|file| file.metadata().unwrap().len());
    let pack = pack.unwrap();
    let content = fs::read(&pack).unwrap();
    fs::remove_file(&pack).unwrap();
    fs::create_dir(&pack).unwrap();

    let (_new, new) = successor(&options, 2);
    assert!(restore(&new, &[], 1).contains("continues if you repeat it"));
    assert_refused(&new, "has not ended");
    fs::remove_dir(&pack).unwrap();
    fs::write(&pack, content).unwrap();
    let server = Server::start(&options);
    write(&server, "later");
    let newer = run(&server, "backup now --wait", 0)["restorable_ms"].to_string();
    assert!(restore(&new, &["--point", &newer], 1).contains("unfinished restore of point"));
    assert!(restore(&new, &[], 0).contains("Continuing"));
    let restored = Server::start(&new);
    assert!(has(&restored, "first") && !has(&restored, "later"));
}

#[test]
fn setting_restores_in_place_of_a_new_store_and_spares_a_living_one() {
    let (_scratch, options) = with_backup(1);
    let server = start_with_objects(&options);
    run(&server, "backup now --wait", 0);
    server.kill();

    let (_new, new) = successor(&options, 2);
    let mistyped = new.clone().env("CAIRN_BACKUP_RESTORE_POINT", "7");
    assert_refused(&mistyped, "created no empty store");
    let new = new.env("CAIRN_BACKUP_RESTORE_POINT", "latest");
    let restored = Server::start(&new);
    assert!(has(&restored, "first"));
    assert_eq!(run(&restored, "restore", 0)["is_running"], false);
    write(&restored, "later");
    restored.kill();
    assert!(has(&Server::start(&new), "later"));
}
