//! A server that has lost most of its disks gives up the placement groups that it no longer needs.

use std::time::Duration;

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::fixture::{BUCKET, KIB, runtime, six_disks};

const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
fn groups_follow_a_shrinking_server_and_objects_stay_readable() {
    let (_scratch, options) = six_disks("retirement");
    let options = options.env("CAIRN_DEV_PROFILE", "1+1");
    let server = Server::start(&options.env("CAIRN_STORAGE_READ_GRACE_MS", "1500"));
    let runtime = runtime();
    let client = server.client();
    let list = |command| {
        let listed = server.admin(&[command, "--json"]).stdout;
        serde_json::from_str::<Vec<Value>>(&listed).unwrap()
    };
    let keys: Vec<String> = (0..60).map(|number| format!("key-{number}")).collect();
    let body = |key| Pattern::of(key, 0, 20 * KIB).bytes();
    runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    for key in &keys {
        let put = runtime.block_on(client.put(BUCKET, key, body(key)));
        assert_eq!(put.unwrap().status, 200);
    }
    assert_eq!(list("placement-group").len(), 24);

    let disks = list("disk");
    for command in [&["disk", "drain"][..], &["disk", "remove", "--wait"]] {
        for disk in &disks[2..] {
            let ran = server.admin(&[command, &[disk["disk"].as_str().unwrap(), "--yes"]].concat());
            assert!(ran.status.success(), "{}", ran.stderr);
        }
    }

    let has_shrunk = wait::until(TIMEOUT, || list("placement-group").len() == 12);
    assert!(
        has_shrunk,
        "{}",
        server.admin(&["placement-group", "list"]).stdout
    );
    for key in &keys {
        let get = runtime.block_on(client.get(BUCKET, key)).unwrap();
        assert!(get.body == body(key), "{key}: {}", get.status);
    }
    assert_eq!(server.error_lines(), Vec::<String>::new());
}
