//! Startup messages name the problem, and do not repeat its cause.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, run_until_exit};

use crate::fixture::six_disks;

const TIMEOUT: Duration = Duration::from_secs(40);

fn failure(options: &Options) -> String {
    let exit = run_until_exit(options, TIMEOUT).unwrap();
    assert_eq!(exit.status.code(), Some(1), "{}", exit.stderr);
    exit.stderr.lines().last().unwrap().to_owned()
}

fn one_disk() -> (Scratch, Options) {
    let scratch = Scratch::new("messages");
    let options = Options::new(&scratch, scratch.disks(1));
    (scratch, options)
}

#[test]
fn missing_directories_are_named() {
    let (_scratch, options) = six_disks("missing");
    assert!(Server::start(&options).terminate(TIMEOUT).success());
    // The first directory has a copy of the metadata, the last one has none.
    for given in [&options.disks[0], &options.disks[5]] {
        let message = failure(&Options {
            disks: vec![given.clone()],
            ..options.clone()
        });
        let (_, advice) = message.split_once(": add ").expect(&message);
        for disk in &options.disks {
            assert_eq!(
                advice.contains(disk.to_str().unwrap()),
                disk != given,
                "{message}"
            );
        }
    }
    Server::start(&options);
}

#[test]
fn changed_region_is_named_as_the_cause() {
    let (_scratch, options) = one_disk();
    assert!(Server::start(&options).terminate(TIMEOUT).success());
    let message = failure(&options.clone().env("CAIRN_S3_REGION", "eu-west-1"));
    assert!(
        message.contains("set s3.region to us-east-1") && !message.contains("missing"),
        "{message}"
    );
    Server::start(&options);
}

#[test]
fn causes_are_not_repeated() {
    let (_scratch, options) = one_disk();
    let message = failure(&options.clone().args(&["--profile", "4+2"]));
    assert_eq!(message.matches("6 disks").count(), 1, "{message}");
    let disk = options.disks[0].join("disk");
    fs::remove_dir_all(&disk).unwrap();
    fs::write(&disk, "not a directory").unwrap();
    let message = failure(&options);
    assert_eq!(message.matches("os error").count(), 1, "{message}");
}

#[test]
fn foreign_files_and_the_console_are_explained_without_changing_stdout() {
    let (_scratch, options) = one_disk();
    fs::create_dir(&options.disks[0]).unwrap();
    fs::write(options.disks[0].join("photo.jpg"), "").unwrap();
    for _ in 0..2 {
        assert!(Server::start(&options).terminate(TIMEOUT).success());
    }
    let read = |name| fs::read_to_string(options.home.join(name)).unwrap();
    let log = read("stderr.log");
    assert_eq!(log.matches("photo.jpg").count(), 1, "{log}");
    assert!(log.contains("web_pages=true"), "{log}");
    let lines = format!(
        "API: http://{}\nConsole: http://{}\nStatus:         1 Online, 0 Offline.\nReady.\n",
        options.s3, options.console
    );
    assert_eq!(read("stdout.log"), lines.repeat(2));
}
