//! Rotation of the master key while users sign requests. The key file reaches the processes at different
//! times.

use std::fs;
use std::path::Path;
use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::wait;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::feature_gate::wait_for_json;
use crate::fixture::{TIMEOUT, runtime, start_cluster};

const SMALL: [&str; 5] = [
    "--meta=1",
    "--storage=1",
    "--gateways=2",
    "--profile=1+0",
    "--set=backup.interval=200ms",
];
const NEW_KEY: &str = "0f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a69780f1e2d3c4b5a6978";

/// Pause between two rounds of requests.
const ROUND_INTERVAL: Duration = Duration::from_millis(20);

/// Users of a cluster, each with a client for each gateway.
struct Users<'a> {
    cluster: &'a Cluster,
    runtime: Runtime,
    clients: Mutex<Vec<S3Client>>,
}

#[test]
fn master_key_is_rotated_without_a_failed_request() {
    let cluster = start_cluster("rotation", &SMALL);
    let common = cluster.directory().join("master.key");
    let old_key = fs::read_to_string(&common).unwrap().trim().to_owned();
    let late = cluster.directory().join("late.key");
    fs::copy(&common, &late).unwrap();
    let config = cluster.description().process("gateway-2").config.clone();
    let settings = fs::read_to_string(&config).unwrap();
    fs::write(&config, settings.replace("/master.key", "/late.key")).unwrap();
    cluster.control("kill", &["gateway-2"]);
    cluster.control("start", &["gateway-2"]);
    let users = Users {
        cluster: &cluster,
        runtime: runtime(),
        clients: Mutex::default(),
    };
    users.add("before");

    thread::scope(|scope| {
        // The requests end when the sender is dropped, also by a panic.
        let (_running, stopped) = mpsc::channel::<()>();
        let users = &users;
        scope.spawn(move || {
            while stopped.recv_timeout(ROUND_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                users.sign_requests();
            }
        });
        rotate(users, &old_key, &common, &late);
    });

    cluster.run(&["down"]);
    cluster.run(&["up"]);
    users.sign_requests();
    for name in ["meta-1", "gateway-1", "gateway-2"] {
        let log = log(&cluster, name);
        assert!(!log.contains(NEW_KEY) && !log.contains(&old_key), "{log}");
    }
    cluster.finish(&[]);
}

/// Rotates the key. `late` is the key file of gateway-2, and `common` that of the other processes.
fn rotate(users: &Users<'_>, old_key: &str, common: &Path, late: &Path) {
    let cluster = users.cluster;
    let both = format!("{NEW_KEY}\n{old_key}\n");
    fs::write(common, &both).unwrap();
    wait_for_json(cluster, "only gateway-2 lacks the new key", |status| {
        let note = status["master_keys"][0]["note"].to_string();
        note.contains("not the first key of gateway-2") && !note.contains("meta-1")
    });
    users.add("during");
    fs::write(common, NEW_KEY).unwrap();
    fs::write(late, &both[..both.len() - 10]).unwrap();
    wait_for_log(cluster, "gateway-1", "which still seals secrets");
    wait_for_log(cluster, "gateway-2", "key 2 of 2");
    wait_for_json(cluster, "the unusable files are problems", |status| {
        let problems = status["problems"].to_string();
        ["meta-1", "gateway-1", "gateway-2"]
            .iter()
            .all(|name| problems.contains(&format!("{name} could not start again")))
    });
    wait_for_keys(cluster, &json!([[0, "needed"], [2, "needed"]]));

    for file in [common, late] {
        fs::write(file, &both).unwrap();
    }
    wait_for_keys(cluster, &json!([[2, "current"], [0, "needed"]]));
    users.add("after");
    wait_for_keys(cluster, &json!([[3, "current"], [0, "unused"]]));
    let text = cluster.admin_stdout(&["status"]);
    assert!(text.contains("you can remove it"), "{text}");
    assert!(text.contains("rotate master-key --finish"), "{text}");

    for file in [common, late] {
        fs::write(file, NEW_KEY).unwrap();
    }
    wait_for_keys(cluster, &json!([[3, "current"]]));
}

impl Users<'_> {
    fn add(&self, id: &str) {
        let added = self
            .cluster
            .admin_stdout(&["user", "create", "--standalone", id, "--json"]);
        let added: Value = serde_json::from_str(&added).unwrap();
        let description = self.cluster.description();
        let signer = Signer {
            access_key: added["access_key"].as_str().unwrap().to_owned(),
            secret_key: added["secret_key"].as_str().unwrap().to_owned(),
            region: description.region.clone(),
        };
        let gateways = description.of_role(Role::Gateway);
        let clients = gateways.map(|one| S3Client::new(one.address.to_string(), signer.clone()));
        self.clients.lock().unwrap().extend(clients);
    }

    /// Sends one request of each user to each gateway, without retries.
    fn sign_requests(&self) {
        let clients = self.clients.lock().unwrap().clone();
        for client in clients {
            let response = self.runtime.block_on(client.send(Request::new("GET", "/")));
            let response = response.unwrap();
            assert_eq!(
                response.status,
                200,
                "{}: {}",
                client.host(),
                response.text()
            );
        }
    }
}

/// Waits until status shows these numbers of secrets and states of the master keys.
#[track_caller]
fn wait_for_keys(cluster: &Cluster, expected: &Value) {
    wait_for_json(cluster, &expected.to_string(), |status| {
        let keys = status["master_keys"].as_array().unwrap().iter();
        let found = keys.map(|key| json!([key["secrets"], key["state"]]));
        found.collect::<Value>() == *expected
    });
}

#[track_caller]
fn wait_for_log(cluster: &Cluster, name: &str, text: &str) {
    let is_logged = wait::until(TIMEOUT, || log(cluster, name).contains(text));
    assert!(is_logged, "{name} does not log {text:?}");
}

fn log(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(cluster.directory().join(format!("logs/{name}.log"))).unwrap()
}
