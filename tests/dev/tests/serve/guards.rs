//! Mistakes at a start are refused, and change nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server, binary, remove_server_variables};
use cairn_dev_tests::tool;

use super::{TIMEOUT, assert_refused, has, serve, start_with_objects, unmount, wait_until_safe};

fn as_dev(options: &Options) -> Options {
    Options {
        subcommand: "dev",
        ..options.clone()
    }
}

#[test]
fn generated_keys_are_kept_and_found_and_no_well_known_ones_work() {
    let (_scratch, options) = serve(1);
    let options = options.without_root_keys();
    let file = options.home.join("state/cairn/root-keys.env");
    Server::start(&options).kill();
    let keys = fs::read_to_string(&file).unwrap();
    let server = Server::start(&options);
    assert_eq!(fs::read_to_string(&file).unwrap(), keys);
    assert_eq!(
        fs::metadata(&file).unwrap().permissions().mode() & 0o777,
        0o600
    );
    let admin = |state: &str, action: &str| {
        let configure = |command: &mut Command| {
            remove_server_variables(command);
            command.env("XDG_STATE_HOME", options.home.join(state));
            command.args([
                "admin",
                action,
                "--console-address",
                &options.console.to_string(),
            ]);
        };
        tool::run(&binary().unwrap(), configure, TIMEOUT)
    };
    assert!(
        admin("state", "status")
            .stdout
            .starts_with("survives the loss of 0 disks\ncan store about")
    );
    assert!(
        admin("other", "status")
            .stderr
            .contains("CAIRN_ROOT_ACCESS_KEY")
    );
    assert!(!admin("state", "reset").status.success());
    for key in ["cairnadmin", "minioadmin", "test"] {
        assert_eq!(
            server
                .root()
                .with_key(key, key)
                .send(Request::new("GET", "/"))
                .status,
            403
        );
    }
    assert!(cairn_dev_tests::wait::until(TIMEOUT, || server
        .log()
        .contains(file.to_str().unwrap())));
    assert!(
        !server
            .log()
            .contains(keys.trim().rsplit('=').next().unwrap())
    );
    assert_eq!(
        server.log().matches("created a new, empty store").count(),
        1
    );
    server.kill();
    assert_refused(&as_dev(&options), "refuses the well-known ones");
}

#[test]
fn settings_for_tests_and_clusters_are_refused_with_the_right_name() {
    let (_scratch, options) = serve(1);
    for (name, value, reason) in [
        ("CAIRN_DEV_TEST_CONTROLS", "on", "is for tests"),
        ("CAIRN_STORAGE_DIRECTORIES", "disk", "serve.directories"),
        ("CAIRN_TLS_KEY_FILE", "key", "s3.tls_key_file"),
    ] {
        assert_refused(&options.clone().env(name, value), reason);
    }
    let tls = ["CA", "CERTIFICATE", "KEY"].map(|name| format!("CAIRN_TLS_{name}_FILE"));
    assert_refused(
        &tls.iter()
            .fold(as_dev(&options), |options, name| options.env(name, "file")),
        "s3.tls_key_file",
    );
    let known = options
        .clone()
        .env("CAIRN_ROOT_ACCESS_KEY", "minioadmin")
        .env("CAIRN_ROOT_SECRET_KEY", "minioadmin");
    assert_refused(&known, "well-known");
    assert!(!options.disks[0].exists());
}

#[test]
fn directory_of_minio_is_left_alone() {
    let (_scratch, options) = serve(2);
    fs::create_dir_all(options.disks[1].join(".minio.sys")).unwrap();
    for options in [&options, &as_dev(&options)] {
        assert_refused(options, "MinIO with `cairn admin import`");
    }
    assert!(!options.disks[0].exists() && fs::read_dir(&options.disks[1]).unwrap().count() == 1);
}

#[test]
fn empty_mount_point_of_the_only_disk_becomes_a_store_only_on_request() {
    let (_scratch, options) = serve(1);
    start_with_objects(&options).kill();
    unmount(&options.disks[0]);
    assert_refused(&options, "mount its disk");
    assert!(!has(
        &Server::start(&options.args(&["--replace-lost"])),
        "first"
    ));
}

#[test]
fn master_key_stays_apart_and_is_never_replaced() {
    let (scratch, options) = serve(2);
    let file = scratch.path().join("apart.key");
    let options = options.env("CAIRN_CLUSTER_MASTER_KEY_FILE", file.to_str().unwrap());
    let server = start_with_objects(&options);
    wait_until_safe(&server, 1);
    assert!(
        server
            .admin(&["status"])
            .stdout
            .contains("apart from the disks")
    );
    assert!(
        options
            .disks
            .iter()
            .all(|disk| !disk.join("master.key").exists())
    );
    server.kill();
    fs::remove_file(&file).unwrap();
    assert_refused(&options, "apart.key does not exist; restore that file");
    assert!(!file.exists());
}
