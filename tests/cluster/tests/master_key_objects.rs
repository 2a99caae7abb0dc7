//! Encryption in a cluster without users, whose gateways need not have the same master key at first.

use std::fs;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::wait;

use crate::feature_gate::wait_for_json;
use crate::fixture::{TIMEOUT, runtime, start_cluster};

const SMALL: [&str; 4] = ["--meta=1", "--storage=1", "--gateways=2", "--profile=1+0"];

#[test]
fn uploads_begin_when_all_gateways_have_the_master_key_and_follows_its_rotation() {
    let cluster = start_cluster("shared-key", &SMALL);
    let runtime = runtime();
    let config = cluster.description().process("gateway-2").config.clone();
    let with_key = fs::read_to_string(&config).unwrap();
    let without_key = with_key.replace("master_key_file", "#");
    let restart_second = |settings: &str| {
        fs::write(&config, settings).unwrap();
        cluster.control("kill", &["gateway-2"]);
        cluster.try_run(&["start", "gateway-2"])
    };
    let send = |gateway: usize, request| {
        let response = runtime
            .block_on(cluster.clients()[gateway].send(request))
            .unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        response
    };
    let put = |gateway: usize| {
        let request = Request::key("PUT", "bucket", "key").body("text");
        let response = runtime.block_on(cluster.clients()[gateway].send(request));
        response.unwrap()
    };
    let is_put_encrypted = || put(0).header("x-amz-server-side-encryption").is_some();
    let read_at_second = || send(1, Request::key("GET", "bucket", "key")).text();

    restart_second(&without_key).unwrap();
    send(0, Request::new("PUT", "/bucket"));
    // A client's request must neither create a key that locks out the second gateway, nor store plain text.
    assert_eq!([put(0).status, put(1).status], [503, 503]);
    wait_for_json(&cluster, "the difference is reported", |status| {
        status["findings"]
            .to_string()
            .contains("encryption-differs")
    });

    cluster.admin_stdout(&["key", "create", "pay"]);
    let second = cluster.description().process("gateway-2").clone();
    let is_unready = || second.health("/-/ready").unwrap().1.trim() == "wrong-master-key";
    assert!(wait::until(TIMEOUT, is_unready));
    let refused = restart_second(&without_key).unwrap_err();
    assert!(refused.message.contains("1 cluster key (pay)"), "{refused}");

    restart_second(&with_key).unwrap();
    assert!(wait::until(TIMEOUT, is_put_encrypted));
    let rotated = cluster.admin_stdout(&["key", "rotate", "default"]);
    assert!(rotated.contains("resealed 1 data key"), "{rotated}");
    let file = cluster.directory().join("master.key");
    let new_key = "0f".repeat(32);
    let both = format!("{new_key}\n{}", fs::read_to_string(&file).unwrap());
    fs::write(&file, both).unwrap();
    wait_for_json(&cluster, "the old key seals nothing", |status| {
        let keys = &status["master_keys"];
        status["encryption"]["is_on"] == true && keys[0]["secrets"] == 3 && keys[1]["secrets"] == 0
    });
    fs::write(&file, new_key).unwrap();
    restart_second(&with_key).unwrap();
    assert_eq!(read_at_second(), "text");
    cluster.finish(&["cannot decrypt", "no common master key", "no master key"]);
}
