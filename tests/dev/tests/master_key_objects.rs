//! The master key of a server that has encrypted objects, but no users.

use std::fs;
use std::path::PathBuf;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use crate::encryption_keys::{
    TIMEOUT, admin_json, assert_no_start, assert_readable, get, put, put_kms, send,
    start_with_bucket, succeed,
};
use crate::fixture::BUCKET;
use crate::status::wait_for_problems;

const NEW_KEY: &str = "0f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a6978";

/// Directory of a server with the objects `s3` and `kms`, each under its own cluster key.
struct Store {
    _scratch: Scratch,
    options: Options,
    key_file: PathBuf,
    first_key: String,
}

impl Store {
    fn start(label: &str) -> (Self, Server) {
        let scratch = Scratch::new(label);
        let options =
            Options::new(&scratch, scratch.disks(1)).env("CAIRN_BACKUP_INTERVAL", "200ms");
        let server = start_with_bucket(&options);
        admin_json(&server, &["key", "create", "pay"]);
        succeed(&server, put("s3"));
        succeed(&server, put_kms("kms", "pay"));
        let key_file = options.disks[0].join("master.key");
        let store = Self {
            _scratch: scratch,
            options,
            first_key: fs::read_to_string(&key_file).unwrap(),
            key_file,
        };
        (store, server)
    }
}

#[test]
fn server_with_encrypted_objects_starts_only_with_their_master_key() {
    let (store, server) = Store::start("objects-wrong-key");
    server.kill();
    fs::remove_file(&store.key_file).unwrap();
    let wrong = store.options.clone().env("CAIRN_MASTER_KEY", NEW_KEY);
    let off = store.options.clone().env("CAIRN_ENCRYPTION_ENABLED", "off");
    for options in [&store.options, &wrong, &off] {
        assert_no_start(options, "the objects of 2 cluster keys (default, pay)");
        assert!(!store.key_file.exists());
    }
    fs::write(&store.key_file, &store.first_key).unwrap();
    assert_readable(&Server::start(&store.options), "s3");
}

#[test]
fn old_master_key_is_unused_only_when_all_versions_of_all_cluster_keys_have_left_it() {
    let (store, server) = Store::start("objects-rotated-key");
    admin_json(&server, &["key", "rotate", "default"]);
    admin_json(&server, &["key", "disable", "pay"]);
    // As the second line, the new key is loaded, but seals nothing.
    fs::write(&store.key_file, format!("{}{NEW_KEY}", store.first_key)).unwrap();
    wait_for_log(&server, "reloaded the master keys");
    fs::write(&store.key_file, NEW_KEY).unwrap();
    wait_for_log(&server, "which still seals secrets");
    assert_readable(&server, "s3");
    let is_reported = || server.admin_status().contains("master-key-copy");
    assert!(wait::until(TIMEOUT, is_reported));

    let old_id = admin_json(&server, &["status"])["master_keys"][0]["id"].clone();
    fs::write(&store.key_file, format!("{NEW_KEY}\n{}", store.first_key)).unwrap();
    let keys = wait::poll(TIMEOUT, || {
        let keys = admin_json(&server, &["status"])["master_keys"].take();
        (keys[1]["id"] == old_id && keys[1]["state"] == "unused").then_some(keys)
    });
    server.kill();
    assert_eq!(keys.unwrap()[0]["secrets"], 3);
    fs::write(&store.key_file, NEW_KEY).unwrap();
    let server = Server::start(&store.options);
    admin_json(&server, &["key", "enable", "pay"]);
    assert_readable(&server, "s3");
    assert_readable(&server, "kms");
}

#[test]
fn replaced_master_key_allows_writes_and_old_objects_return_with_the_lost_one() {
    let (store, server) = Store::start("objects-lost-key");
    succeed(&server, put("given-up"));
    server.kill();
    fs::remove_file(&store.key_file).unwrap();
    let options = store.options.clone();
    Server::start(&options.env("CAIRN_CLUSTER_REPLACE_LOST_MASTER_KEY", "true")).kill();

    let server = Server::start(&store.options);
    succeed(&server, put("new-s3"));
    succeed(&server, put_kms("new-kms", "pay"));
    for key in ["s3", "kms"] {
        let response = send(&server, get(key));
        assert_eq!(response.status, 503);
        assert!(response.text().contains("master key"), "{key}");
    }
    let deletion = Request::key("DELETE", BUCKET, "given-up");
    assert_eq!(send(&server, deletion).status, 204);
    let findings = || wait_for_problems(&server, &[])["findings"].to_string();
    assert!(findings().contains("master-key-lost"));
    let resealed = server.admin(&["key", "reseal", "default"]);
    assert_eq!(resealed.status.code(), Some(2), "{}", resealed.stderr);

    let both = fs::read_to_string(&store.key_file).unwrap() + &store.first_key;
    fs::write(&store.key_file, both).unwrap();
    wait_for_log(&server, "reloaded the master keys");
    for key in ["s3", "kms", "new-s3", "new-kms"] {
        assert_readable(&server, key);
    }
    assert!(!findings().contains("master-key-lost"));
}

#[track_caller]
fn wait_for_log(server: &Server, text: &str) {
    let is_logged = wait::until(TIMEOUT, || server.log().contains(text));
    assert!(is_logged, "{}", server.log_tail());
}
