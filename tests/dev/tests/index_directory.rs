//! The indexes of the disks on another medium: the setting is added, forgotten and changed, and the medium is lost.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, run_until_exit};
use cairn_dev_tests::wait;

use crate::fixture::{BUCKET, KIB, runtime};

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-r").args([from, to]).status();
    assert!(status.unwrap().success());
}

#[test]
fn index_follows_the_setting_and_is_never_used_when_outdated() {
    let scratch = Scratch::new("index-directory");
    let runtime = runtime();
    let plain = Options::new(&scratch, scratch.disks(1));
    let disk = plain.disks[0].join("disk");
    let [ssd, outdated, remounted] =
        ["ssd", "outdated", "remounted"].map(|name| scratch.path().join(name));
    let at = |path: &Path| {
        plain
            .clone()
            .env("CAIRN_STORAGE_INDEX_DIRECTORY", path.to_str().unwrap())
    };
    let places = |path: &Path| {
        (
            disk.join("index").exists(),
            fs::read_dir(path).unwrap().count(),
        )
    };
    let refusal = |options: &Options| {
        run_until_exit(options, Duration::from_secs(30))
            .unwrap()
            .stderr
    };
    let mut keys = Vec::new();
    // Adds an object, reads all, and kills the server.
    let mut serve = |options: &Options| {
        let server = Server::start(options);
        let client = server.client();
        let key = keys.len().to_string();
        let body = |key: &str| Pattern::of(key, 0, 100 * KIB).bytes();
        runtime.block_on(client.create_bucket(BUCKET)).unwrap();
        runtime
            .block_on(client.put(BUCKET, &key, body(&key)))
            .unwrap();
        keys.push(key);
        for key in &keys {
            assert!(runtime.block_on(client.get(BUCKET, key)).unwrap().body == body(key));
        }
        assert_eq!(server.error_lines(), Vec::<String>::new());
        server.kill();
    };

    serve(&plain);
    let text = refusal(&at(&ssd));
    assert!(text.contains("must be an existing") && text.contains("lost for good"));
    fs::create_dir(&ssd).unwrap();
    serve(&at(&ssd));
    assert_eq!(places(&ssd), (false, 1));
    serve(&plain);
    assert_eq!(places(&ssd), (true, 0));
    serve(&at(&ssd));

    copy(&ssd, &outdated);
    copy(&ssd, &remounted);
    fs::remove_dir_all(&ssd).unwrap();
    fs::create_dir(&ssd).unwrap();
    for options in [&at(&ssd), &plain] {
        assert!(refusal(options).contains("mount that medium"));
    }
    assert_eq!(places(&ssd), (false, 0));
    serve(&at(&remounted));

    fs::remove_dir_all(&remounted).unwrap();
    assert!(refusal(&at(&outdated)).contains("disk/index-location"));
    fs::remove_file(disk.join("index-location")).unwrap();
    serve(&at(&outdated));
    assert_eq!(places(&outdated), (false, 1));
}

#[test]
fn one_start_without_the_medium_names_the_files_of_all_disks() {
    let scratch = Scratch::new("index-lost");
    let ssd = scratch.path().join("ssd");
    fs::create_dir(&ssd).unwrap();
    let options = Options::new(&scratch, scratch.disks(3))
        .env("CAIRN_STORAGE_INDEX_DIRECTORY", ssd.to_str().unwrap());
    let server = Server::start(&options);
    let is_placed = || {
        options
            .disks
            .iter()
            .all(|disk| disk.join("disk/index-location").exists())
    };
    assert!(wait::until(Duration::from_secs(30), is_placed));
    server.kill();
    fs::remove_dir_all(&ssd).unwrap();
    fs::create_dir(&ssd).unwrap();

    let exit = run_until_exit(&options, Duration::from_secs(30)).unwrap();

    for disk in &options.disks {
        let file = disk.join("disk/index-location");
        assert!(
            exit.stderr.contains(file.to_str().unwrap()),
            "{}",
            exit.stderr
        );
    }
}
