//! `cairn admin node prepare-stop` keeps work away from a process, and lets the nodes of a role take turns.

use std::net::TcpStream;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_dev_tests::connection::fetch;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use crate::fixture::{TIMEOUT, create_buckets, first_client, runtime, start_cluster};

const SMALL: [&str; 6] = ["--meta", "3", "--storage", "4", "--gateways", "1"];

#[test]
fn storage_nodes_take_turns_and_get_no_new_shards() {
    let runtime = runtime();
    let cluster = start_cluster(
        "stop-storage",
        &[&SMALL[..], &["--profile", "2+2"]].concat(),
    );
    let bucket = create_buckets(&runtime, &cluster, "stop", 1).swap_remove(0);
    let client = first_client(&cluster);
    let body = vec![7; 100_000];

    let pid = cluster.description().process("storage-1").pid.unwrap();
    let variables = std::fs::read_to_string(format!("/proc/{pid}/environ")).unwrap();
    let with_storage_keys = |name| {
        let variables = variables.split('\0').filter_map(|one| one.split_once('='));
        let keys = variables.filter(|(name, _)| name.starts_with("CAIRN_ROOT_"));
        let mut command = prepare_stop(&cluster, name, &["--cancel"]);
        command.envs(keys).output().unwrap()
    };
    assert_exit(&with_storage_keys("storage-1"), 0, "not preparing to stop");
    for name in ["meta-1", "gateway-1"] {
        assert_exit(&with_storage_keys(name), 1, "InvalidAccessKeyId");
    }

    let (first, (second, waiting)) = race(&cluster, ["storage-1", "storage-2"]);
    let written = || {
        let scrape = cluster.description().process(first).scrape().unwrap();
        scrape.count("cairn_disk_written_bytes_total", &[])
    };
    let before = written();
    let put = runtime.block_on(client.put(&bucket, "key", body.clone().into()));
    assert_eq!(put.unwrap().status, 200);
    assert_eq!(written(), before);
    let repeated = prepare_stop(&cluster, first, &[]).output().unwrap();
    assert_exit(&repeated, 0, "the process can be stopped");

    cluster.control("stop", &[first]);
    assert_eq!(readiness(&cluster, second), "ready");
    cluster.control("start", &[first]);
    let waited = waiting.wait_with_output().unwrap();
    assert_exit(&waited, 0, &format!("{first} is starting"));
    let got = runtime.block_on(client.get(&bucket, "key")).unwrap();
    assert!(got.status == 200 && got.body == body, "{}", got.status);

    // A node whose disk hangs counts as absent. Reading a pipe blocks, and a node reads its labels every few seconds.
    let label = cluster.description().process("storage-4").data[0].join("label");
    let shell = |script| {
        Command::new("sh")
            .args(["-ec", script])
            .arg(&label)
            .status()
    };
    assert!(
        shell(r#"ln "$0" "$0.kept"; mkfifo "$0.pipe"; mv "$0.pipe" "$0""#)
            .unwrap()
            .success()
    );
    assert!(wait::until(TIMEOUT, || {
        prepare_stop(&cluster, second, &["--cancel"])
            .output()
            .unwrap();
        let output = prepare_stop(&cluster, second, &["--timeout", "1s"])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        output.status.code() == Some(2) && text.contains("storage-4 is starting, or is ill")
    }));
    assert!(
        shell(r#"exec 3<>"$0"; mv "$0.kept" "$0"; cat "$0" >&3"#)
            .unwrap()
            .success()
    );
    // If two reads have waited, one has found the pipe empty.
    cluster.finish(&["the label is damaged"]);
}

#[test]
fn metadata_nodes_take_turns_and_keep_no_leadership() {
    let cluster = start_cluster("stop-meta", &SMALL);
    let (first, (second, waiting)) = race(&cluster, ["meta-1", "meta-2"]);
    let wait_until_it_leads_nothing = |name| {
        cluster.wait_for_status("others lead all groups", |status| {
            status.is_led() && status.led().get(name).is_none_or(Vec::is_empty)
        })
    };
    let term = wait_until_it_leads_nothing(first).group(1).unwrap().term;
    // The command may miss the moment in which the node leads, so its result does not matter.
    cluster.admin(&["metadata-group", "transfer-leader", "1", first]);
    assert!(wait_until_it_leads_nothing(first).group(1).unwrap().term > term);

    let impatient = prepare_stop(&cluster, "meta-3", &["--timeout", "1s"]).output();
    assert_exit(&impatient.unwrap(), 2, "requests may fail during this stop");
    for name in ["meta-3", first] {
        let cancelled = prepare_stop(&cluster, name, &["--cancel"]).output();
        assert_exit(&cancelled.unwrap(), 0, "not preparing to stop");
        assert_ne!(readiness(&cluster, name), "stopping");
    }
    assert_exit(
        &waiting.wait_with_output().unwrap(),
        0,
        &format!("{first} is stopping"),
    );
    wait_until_it_leads_nothing(second);
    cluster.finish(&[]);
}

#[test]
fn gateway_keeps_serving_and_waits_its_drain_delay_once() {
    const DRAIN_DELAY: Duration = Duration::from_secs(4);
    let runtime = runtime();
    let size = ["--meta", "1", "--storage", "1", "--gateways", "1"];
    let delay = format!("s3.drain_delay_ms={}", DRAIN_DELAY.as_millis());
    let cluster = start_cluster("stop-gateway", &[&size[..], &["--set", &delay]].concat());
    let mut stranger = prepare_stop(&cluster, "gateway-1", &[]);
    stranger.env("CAIRN_ROOT_SECRET_KEY", "not-the-secret-key");
    assert_exit(&stranger.output().unwrap(), 1, "SignatureDoesNotMatch");
    assert_exit(
        &cluster.admin(&["node", "prepare-stop"]),
        1,
        "concerns one process",
    );
    assert_eq!(readiness(&cluster, "gateway-1"), "ready");
    let address = cluster.description().process("gateway-1").address;
    let mc_ready = || fetch(address, "/minio/health/cluster", TIMEOUT).unwrap();
    assert_eq!(mc_ready().status, 200);

    let started = Instant::now();
    let prepared = prepare_stop(&cluster, "gateway-1", &["--json"]).output();
    assert_exit(&prepared.unwrap(), 0, r#""state": "prepared""#);
    assert!(started.elapsed() >= DRAIN_DELAY);
    assert_eq!(readiness(&cluster, "gateway-1"), "stopping");
    assert_eq!(mc_ready().status, 503);
    let created = runtime.block_on(first_client(&cluster).create_bucket("late"));
    let created = created.unwrap();
    assert_eq!(
        (created.status, created.header("connection")),
        (200, Some("close"))
    );
    let gateway = cluster.description().process("gateway-1").clone();
    let pid = Pid::from_raw(gateway.pid.unwrap().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    let is_closed = || TcpStream::connect(gateway.address).is_err();
    assert!(wait::until(DRAIN_DELAY * 3 / 4, is_closed));

    // A process that cannot finish its start has nothing to wait for.
    cluster.control("stop", &["gateway-1", "meta-1"]);
    cluster.control("start", &["gateway-1"]);
    let starting = prepare_stop(&cluster, "gateway-1", &[]).output();
    assert_exit(&starting.unwrap(), 0, "still starting");
    cluster.finish(&[]);
}

/// Prepares the stop of two nodes at the same time. Returns the node that got its turn, and the other node with
/// its command, which is still waiting.
fn race<'a>(cluster: &Cluster, names: [&'a str; 2]) -> (&'a str, (&'a str, Child)) {
    let mut commands = names.map(|name| (name, prepare_stop(cluster, name, &[]).spawn().unwrap()));
    let ended = wait::poll(TIMEOUT, || {
        let mut commands = commands.iter_mut();
        commands.position(|(_, command)| command.try_wait().unwrap().is_some())
    });
    commands.swap(0, ended.expect("one node gets its turn"));
    let [(first, ended), (second, mut waiting)] = commands;
    assert_exit(
        &ended.wait_with_output().unwrap(),
        0,
        "the process can be stopped",
    );
    assert_eq!(readiness(cluster, first), "stopping");
    assert_ne!(readiness(cluster, second), "stopping");
    assert_eq!(waiting.try_wait().unwrap(), None);
    (first, (second, waiting))
}

pub(crate) fn prepare_stop(cluster: &Cluster, name: &str, arguments: &[&str]) -> Command {
    let description = cluster.description();
    let mut command = Command::new(binary().unwrap());
    command
        .args(["admin", "node", "prepare-stop", "--config"])
        .arg(&description.process(name).config)
        .args(arguments)
        .env("CAIRN_ROOT_ACCESS_KEY", &description.access_key)
        .env("CAIRN_ROOT_SECRET_KEY", &description.secret_key)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

fn readiness(cluster: &Cluster, name: &str) -> String {
    let (_, text) = cluster
        .description()
        .process(name)
        .health("/-/ready")
        .unwrap();
    text.trim().to_owned()
}

#[track_caller]
pub(crate) fn assert_exit(output: &Output, code: i32, part: &str) {
    let text = [output.stderr.as_slice(), &output.stdout].concat();
    let text = String::from_utf8_lossy(&text);
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert!(text.contains(part), "{part:?} is not in: {text}");
}
