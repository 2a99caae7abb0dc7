//! Processes whose master key or root keys differ from those of their cluster.

use std::fs;

use cairn_dev_tests::wait;

use crate::fixture::{TIMEOUT, start_cluster};

const SMALL: [&str; 4] = ["--meta=1", "--storage=1", "--gateways=2", "--profile=1+0"];

#[test]
fn wrong_or_missing_master_key_is_reported_and_encrypts_nothing() {
    let cluster = start_cluster("master-key", &SMALL);
    let file = cluster.directory().join("master.key");
    fs::remove_file(&file).unwrap();
    let refused = cluster.try_run(&["up"]).unwrap_err();
    assert!(
        refused.message.contains("master.key is missing"),
        "{refused}"
    );
    assert!(!file.exists());

    // A wrong master key is not detected yet, because there are no users whose keys it would fail to decrypt.
    fs::write(&file, "0f".repeat(32)).unwrap();
    cluster.control("kill", &["gateway-2"]);
    cluster.control("start", &["gateway-2"]);
    cluster.admin_stdout(&["user", "create", "--standalone", "zoe"]);
    cluster.control("kill", &["gateway-1"]);
    cluster.wait_for_status("the wrong key is a problem", |status| {
        status.reports("gateway-2 cannot decrypt 1 access key")
    });
    let (status, reason) = cluster
        .description()
        .process("gateway-2")
        .health("/-/ready")
        .unwrap();
    assert_eq!((status, reason.trim()), (503, "wrong-master-key"));
    let added = cluster.admin(&["user", "create", "--standalone", "ben"]);
    assert!(
        String::from_utf8_lossy(&added.stderr).contains("cannot decrypt"),
        "{added:?}"
    );

    let refused = cluster.try_run(&["start", "gateway-1"]).unwrap_err();
    assert!(refused.message.contains("cannot decrypt"), "{refused}");
    let config = cluster.description().process("gateway-1").config.clone();
    let without_key = fs::read_to_string(&config)
        .unwrap()
        .replace("master_key_file", "#");
    fs::write(&config, without_key).unwrap();
    let refused = cluster.try_run(&["start", "gateway-1"]).unwrap_err();
    assert!(
        refused
            .message
            .lines()
            .last()
            .unwrap()
            .contains("cannot decrypt"),
        "{refused}"
    );
    cluster.finish(&[]);
}

#[test]
fn gateway_with_another_root_secret_warns() {
    let cluster = start_cluster("root-keys", &SMALL);
    assert!(!cluster.run(&["status"]).contains("root keys"));
    cluster.control("kill", &["gateway-1"]);
    let description = fs::read_to_string(cluster.file()).unwrap();
    let secret = cluster.description().secret_key;
    fs::write(
        cluster.file(),
        description.replace(&secret, "another-root-secret"),
    )
    .unwrap();
    cluster.control("start", &["gateway-1"]);
    let warning = "the root keys of gateway-1 differ from those of meta-1";
    let log = cluster.directory().join("logs/gateway-1.log");
    let is_reported = || {
        fs::read_to_string(&log).unwrap().contains(warning)
            && cluster.run(&["status"]).contains(warning)
    };
    assert!(wait::until(TIMEOUT, is_reported));
    cluster.finish(&[]);
}
