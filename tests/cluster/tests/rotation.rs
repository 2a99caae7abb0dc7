//! `cairn admin rotate` on a cluster under load. The command is killed between its steps, and resumes.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::binary;

use crate::fixture::{runtime, start_cluster};
use crate::traffic::{DEFAULT_MIX, Traffic};

const SIZE: [&str; 5] = [
    "--meta=3",
    "--storage=1",
    "--gateways=2",
    "--profile=1+0",
    "--set=backup.interval=200ms",
];

#[test]
fn old_master_key_stays_until_a_stopped_node_is_back() {
    let mut rng = Rng::from_environment("rotate-master-key");
    let runtime = runtime();
    let cluster = start_cluster("rotate-master-key", &SIZE);
    let old_key = read(&cluster, "master.key");
    cluster.control("stop", &["meta-3"]);
    cluster.wait_until_writable();
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 2, DEFAULT_MIX);
    traffic.wait_for_operations(10);

    interrupt(&cluster, "master-key", "meta node meta-3 is down");
    let both = read(&cluster, "master.key");
    let new_key = both.strip_suffix(&old_key).unwrap();
    cluster.control("start", &["meta-3"]);
    let output = cluster.admin_stdout(&["rotate", "master-key", "--timeout", "2m"]);

    assert!(output.contains("safe place"), "{output}");
    assert_eq!(read(&cluster, "master.key"), new_key);
    let mut expected = traffic.stop(&runtime);
    assert_eq!(expected.failures, BTreeMap::new());
    // New gateways have never had the old key.
    cluster.control("kill", &["gateway-1", "gateway-2"]);
    cluster.control("start", &["gateway-1", "gateway-2"]);
    cluster.wait_until_writable();
    expected.check(&runtime, &cluster);
    cluster.finish(&[]);
}

#[test]
fn authority_and_certificates_are_replaced_without_a_failed_request() {
    let mut rng = Rng::from_environment("rotate-authority");
    let runtime = runtime();
    let cluster = start_cluster("rotate-authority", &SIZE);
    let old_ca = read(&cluster, "ca/ca.crt");
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 2, DEFAULT_MIX);
    traffic.wait_for_operations(10);

    interrupt(&cluster, "authority", "waiting");
    let new_key = read(&cluster, "ca/ca.key.next");
    assert!(read(&cluster, "ca/ca.crt").starts_with(&old_ca));
    interrupt(&cluster, "authority", "round 2");
    // A renewal in the middle issues certificates of the present round.
    cluster.admin_stdout(&["rotate", "certificates", "--timeout", "1m"]);
    interrupt(&cluster, "authority", "round 3");
    cluster.admin_stdout(&["rotate", "authority", "--timeout", "1m"]);

    let new_ca = read(&cluster, "ca/ca.crt");
    assert!(new_ca != old_ca && new_ca.matches("BEGIN").count() == 1);
    assert_eq!(read(&cluster, "ca/ca.key"), new_key);
    assert_eq!(read(&cluster, "ca/storage/storage-1/ca.crt"), new_ca);
    assert!(!cluster.directory().join("ca/ca.key.next").exists());
    traffic.wait_for_operations(10);
    let mut expected = traffic.stop(&runtime);
    assert_eq!(expected.failures, BTreeMap::new());
    expected.check(&runtime, &cluster);
    for process in cluster.description().processes {
        let log = cluster.log_of(&process.name);
        assert!(!log.contains("not signed by a CA"), "{log}");
    }
    cluster.finish(&[]);
}

/// Runs `cairn admin rotate`, and kills it as soon as it has reported `text`.
#[track_caller]
fn interrupt(cluster: &Cluster, rotated: &str, text: &str) {
    let mut command = Command::new(binary().unwrap());
    command.args(["admin", "rotate", rotated, "--timeout", "1m", "--cluster"]);
    command.arg(cluster.file()).stdin(Stdio::null());
    let mut running = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(running.stderr.take().unwrap()).lines();
    let mut messages = String::new();
    while !messages.contains(text)
        && let Some(line) = lines.next()
    {
        messages.push_str(&line.unwrap());
    }
    running.kill().unwrap();
    running.wait().unwrap();
    assert!(messages.contains(text), "{messages}");
}

fn read(cluster: &Cluster, path: &str) -> String {
    fs::read_to_string(cluster.directory().join(path)).unwrap()
}
