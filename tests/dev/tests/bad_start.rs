//! Starts that must fail: the process exits with an error code and reports the reason in one line.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use cairn_dev_tests::server::{Options, Server, run_until_exit};

use crate::fixture::{BUCKET, runtime, six_disks};

const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Asserts that the server exits with a failure and reports `reason` in a single line.
#[track_caller]
fn assert_start_fails(options: &Options, reason: &str) {
    let exit = run_until_exit(options, EXIT_TIMEOUT).unwrap();
    let code = exit.status.code();
    assert!(
        code.is_some_and(|code| code != 0),
        "{:?}: {}",
        exit.status,
        exit.stderr
    );
    // Log lines before the failure are not part of the reason.
    let is_log_line = |line: &&str| {
        [" INFO ", " WARN "]
            .iter()
            .any(|level| line.contains(level))
    };
    let lines: Vec<&str> = exit
        .stderr
        .lines()
        .filter(|line| !line.trim().is_empty() && !is_log_line(line))
        .collect();
    assert_eq!(lines.len(), 1, "{}", exit.stderr);
    assert!(
        lines[0].contains(reason),
        "{reason:?} is not in {:?}",
        lines[0]
    );
    assert!(!exit.stderr.contains("panicked"), "{}", exit.stderr);
}

#[test]
fn start_reports_port_in_use() {
    let (_scratch, options) = six_disks("port");
    for address in [options.s3, options.console] {
        let _listener = TcpListener::bind(address).unwrap();
        assert_start_fails(&options, &address.port().to_string());
        // The log is removed, because the next start would append to it.
        fs::remove_file(options.home.join("stderr.log")).unwrap();
    }
    // The failed starts must leave nothing behind that prevents a later start.
    Server::start(&options);
}

#[test]
fn start_rejects_directory_of_another_cluster_and_keeps_its_data() {
    let (_scratch, options) = six_disks("ours");
    let (_other_scratch, other) = six_disks("theirs");
    let runtime = runtime();
    for options in [&options, &other] {
        let server = Server::start(options);
        let created = runtime
            .block_on(server.client().create_bucket(BUCKET))
            .unwrap();
        assert_eq!(created.status, 200);
        let put = server.client();
        let put = runtime.block_on(put.put(BUCKET, "key", vec![1; 500_000].into()));
        assert_eq!(put.unwrap().status, 200);
        assert!(server.terminate(EXIT_TIMEOUT).success());
    }
    let mut mixed = options.clone();
    mixed.disks[5].clone_from(&other.disks[5]);
    mixed.home = options.home.join("mixed");
    fs::create_dir_all(&mixed.home).unwrap();
    assert_start_fails(&mixed, &other.disks[5].display().to_string());
    for options in [&options, &other] {
        let server = Server::start(options);
        let get = runtime
            .block_on(server.client().get(BUCKET, "key"))
            .unwrap();
        assert_eq!(get.body, vec![1; 500_000]);
    }
}

#[test]
fn start_rejects_directories_in_use_by_running_server() {
    let (scratch, options) = six_disks("shared");
    let server = Server::start(&options);
    let second = Options::new(&scratch, options.disks.clone());
    let second = Options {
        home: options.home.join("second"),
        ..second
    };
    fs::create_dir_all(&second.home).unwrap();
    assert_start_fails(&second, "disk1");
    assert!(server.is_ready());
}

#[test]
fn start_reports_too_low_open_file_limit() {
    let (_scratch, mut options) = six_disks("few-files");
    options.prefix = vec!["prlimit".to_owned(), "--nofile=256".to_owned()];
    assert_start_fails(&options, "256");
}

#[test]
fn start_rejects_duplicate_directory() {
    let (_scratch, mut options) = six_disks("twice");
    options.disks[3] = options.disks[1].clone();
    assert_start_fails(&options, "disk2");
}

#[test]
fn start_reports_unwritable_directory() {
    let (scratch, mut options) = six_disks("unwritable");
    // Nobody, not even root, can create files in `/proc`.
    options.disks[2] = "/proc".into();
    assert_start_fails(&options, "/proc");

    let (_scratch, mut options) = six_disks("file");
    let file = scratch.path().join("file");
    fs::write(&file, "not a directory").unwrap();
    options.disks[2].clone_from(&file);
    assert_start_fails(&options, &file.display().to_string());
}

#[test]
fn start_reports_invalid_config_file() {
    for (content, reason) in [
        (Some("[meta\nbroken = "), "config.toml"),
        (Some("nonsense = 1\n"), "nonsense"),
        (Some("[storage]\nnonsense = 1\n"), "nonsense"),
        (None, "config.toml"),
    ] {
        let (scratch, options) = six_disks("config");
        let path = scratch.path().join("config.toml");
        if let Some(content) = content {
            fs::write(&path, content).unwrap();
        }
        let options = options.args(&["--config", &path.display().to_string()]);
        assert_start_fails(&options, reason);
    }
}
