//! Mutual TLS between real processes: certificates change under load, and wrong ones stop the start.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Process;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::binary;
use cairn_dev_tests::wait;
use rcgen::{CertificateParams, Issuer, KeyPair, SanType};
use serde_json::Value;

use crate::fixture::{TIMEOUT, create_buckets, first_client, runtime, start_cluster};
use crate::traffic::{DEFAULT_MIX, Traffic};

const EXPIRY: &str = "cairn_rpc_certificate_expiry_time_seconds";
const RELOADED: &str = "reloaded TLS certificate";
const NOT_RELOADED: &str = "failed to reload the TLS certificate";
const NOT_CONNECTED: &str = "failed to establish a connection between roles";

/// Lifetime of the certificates that expire during a test. They must be replaced in this time.
const SHORT_LIFETIME_SECONDS: u64 = 10;

/// Runs `cairn admin ca` on a directory. Returns its result, or its error message.
fn try_ca(directory: &Path, arguments: &[&str]) -> Result<Value, String> {
    let mut command = Command::new(binary().unwrap());
    command.args(["admin", "--json", "ca"]).args(arguments);
    let output = command.arg("--directory").arg(directory).output().unwrap();
    if output.status.success() {
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

fn ca(directory: &Path, arguments: &[&str]) -> Value {
    try_ca(directory, arguments).unwrap()
}

fn role(process: &Process) -> String {
    format!("{:?}", process.role).to_lowercase()
}

/// Returns the directory with the certificate that a process uses.
fn files(cluster: &Cluster, process: &Process) -> PathBuf {
    let ca = cluster.directory().join("ca");
    ca.join(role(process)).join(&process.name)
}

fn issue(directory: &Path, role: &str, node: &str, out: &Path) {
    let out = out.to_str().unwrap();
    ca(
        directory,
        &["issue", "--role", role, "--node", node, "--out", out],
    );
}

/// Writes a certificate that expires at a given second, which `cairn admin ca` cannot do.
fn issue_until(directory: &Path, process: &Process, out: &Path, expiry: u64) {
    let read = |name| fs::read_to_string(directory.join(name)).unwrap();
    let ca_key = KeyPair::from_pem(&read("ca.key")).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&read("ca.crt"), ca_key).unwrap();
    let cluster = ca(directory, &["init"])["cluster"].take();
    let cluster = cluster.as_str().unwrap();
    let uri = format!("cairn://{cluster}/{}/{}", role(process), process.name);
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(uri.try_into().unwrap())];
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(expiry);
    let key = KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap();
    fs::write(out.join("tls.crt"), certificate.pem()).unwrap();
    fs::write(out.join("tls.key"), key.serialize_pem()).unwrap();
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// Changes the files of all processes, and waits until each has loaded them.
fn exchange(cluster: &Cluster, change: impl Fn(&Process, &Path)) {
    let processes = cluster.description().processes;
    let reloads = |process: &Process| cluster.log_of(&process.name).matches(RELOADED).count();
    let before: Vec<usize> = processes.iter().map(reloads).collect();
    for process in &processes {
        change(process, &files(cluster, process));
    }
    for (process, before) in processes.iter().zip(before) {
        let is_reloaded = wait::until(TIMEOUT, || reloads(process) > before);
        assert!(is_reloaded, "{} keeps its certificate", process.name);
    }
}

#[track_caller]
fn wait_for_log(cluster: &Cluster, name: &str, text: &str) {
    let is_logged = wait::until(TIMEOUT, || cluster.log_of(name).contains(text));
    assert!(is_logged, "{name} does not log {text:?}");
}

#[test]
fn certificates_and_their_ca_are_exchanged_under_load_without_a_failed_request() {
    let mut rng = Rng::from_environment("tls");
    let runtime = runtime();
    let size = ["--meta=3", "--storage=3", "--gateways=1", "--profile=2+1"];
    let cluster = start_cluster("tls", &size);
    let old = cluster.directory().join("ca");
    let new = cluster.directory().join("new-ca");
    let issue_all = |directory: &Path| {
        exchange(&cluster, |process, out| {
            issue(directory, &role(process), &process.name, out);
        });
    };
    let traffic = Traffic::start(&runtime, &cluster, &mut rng, 4, DEFAULT_MIX);
    traffic.wait_for_operations(10);

    // Connections are made with certificates that expire soon. The rest of the test renews them in time.
    let expiry = now() + SHORT_LIFETIME_SECONDS;
    exchange(&cluster, |process, out| {
        issue_until(&old, process, out, expiry);
    });
    let gateway = cluster.description().process("gateway-1").clone();
    assert_eq!(gateway.scrape().unwrap().count(EXPIRY, &[]), expiry);

    // The rounds of a new CA: trust both CAs, move to the new one, and drop the old one.
    let name = ca(&old, &["init"])["cluster"].take();
    ca(&new, &["init", "--name", name.as_str().unwrap()]);
    let [old_ca, new_ca] = [&old, &new].map(|ca| fs::read_to_string(ca.join("ca.crt")).unwrap());
    for directory in [&old, &new] {
        fs::write(directory.join("ca.crt"), format!("{old_ca}{new_ca}")).unwrap();
    }
    issue_all(&old);
    traffic.wait_for_operations(10);
    issue_all(&new);
    traffic.wait_for_operations(10);
    fs::write(new.join("ca.crt"), new_ca).unwrap();
    issue_all(&new);

    // A certificate of the old CA, and a file that is cut off, are not loaded.
    let storage = cluster.description().process("storage-1").clone();
    issue_until(&old, &gateway, &files(&cluster, &gateway), now() + 3_600);
    fs::write(files(&cluster, &storage).join("tls.key"), "-----BEGIN").unwrap();
    wait_for_log(&cluster, "gateway-1", "not signed by a CA");
    wait_for_log(&cluster, "storage-1", NOT_RELOADED);

    assert!(wait::until(TIMEOUT, || now() > expiry + 1));
    traffic.wait_for_operations(20);
    let mut expected = traffic.stop(&runtime);
    expected.report("tls");
    assert_eq!(expected.failures, BTreeMap::new());
    expected.check(&runtime, &cluster);
    for process in cluster.description().processes {
        let log = cluster.log_of(&process.name);
        assert!(log.matches(NOT_RELOADED).count() <= 1, "{log}");
        assert!(
            !log.contains(NOT_CONNECTED) && !log.contains("refused a call"),
            "{log}"
        );
    }
    cluster.finish(&[]);
}

#[test]
fn plain_cluster_moves_to_tls_and_mistakes_are_explained() {
    let runtime = runtime();
    let size = [
        "--meta=1",
        "--storage=1",
        "--gateways=1",
        "--profile=1+0",
        "--no-tls",
    ];
    let cluster = start_cluster("tls-mistakes", &size);
    let bucket = create_buckets(&runtime, &cluster, "plain", 1).remove(0);
    wait_for_log(&cluster, "meta-1", "listen on loopback only");
    let storage = cluster.description().process("storage-1").clone();
    let plain_config = fs::read(&storage.config).unwrap();
    let refused = cluster.try_run(&["enable-tls"]).unwrap_err();
    assert!(refused.message.contains("`down` first"), "{refused}");
    for command in ["down", "enable-tls", "up"] {
        cluster.run(&[command]);
    }
    wait_for_log(&cluster, "meta-1", "use mutual TLS");
    assert!(
        runtime
            .block_on(first_client(&cluster).list_keys(&bucket))
            .is_some()
    );

    cluster.control("stop", &["storage-1"]);
    let own = cluster.directory().join("ca");
    let foreign = cluster.directory().join("foreign");
    let out = files(&cluster, &storage);
    let assert_no_start = |reason: &str| {
        let message = cluster
            .try_run(&["start", "storage-1"])
            .unwrap_err()
            .message;
        let error = message.lines().last().unwrap();
        let advice = "--role storage --node storage-1";
        assert!(error.contains(reason) && error.contains(advice), "{error}");
    };
    issue(&own, "gateway", "storage-1", &out);
    assert_no_start("/gateway/storage-1, but this process is storage node");
    issue(&own, "storage", "storage-2", &out);
    assert_no_start("/storage/storage-2, but this process is storage node storage-1");
    issue_until(&own, &storage, &out, now() - 10);
    assert_no_start("has expired");
    fs::copy(own.join("ca.key"), out.join("tls.key")).unwrap();
    assert_no_start("does not match");
    ca(&foreign, &["init"]);
    issue_until(&foreign, &storage, &out, now() + 3_600);
    assert_no_start("not signed by a CA");

    // A node that was forgotten when TLS was turned on. The script would wait for it to become ready.
    fs::write(&storage.config, plain_config).unwrap();
    let mut starting = cluster.script(&["start", "storage-1"]).spawn().unwrap();
    wait_for_log(
        &cluster,
        "storage-1",
        "the peer uses TLS, but this process does not",
    );
    wait_for_log(&cluster, "meta-1", "the peer does not use TLS");
    wait_for_log(&cluster, "storage-1", "causes=\"meta-1 at");
    starting.kill().unwrap();
    starting.wait().unwrap();
    for name in ["meta-1", "storage-1"] {
        assert_eq!(
            cluster.log_of(name).matches(NOT_CONNECTED).count(),
            1,
            "{name}"
        );
    }
    cluster.finish(&[]);
}

#[test]
fn ca_is_kept_and_issues_private_keys() {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("ca");
    let issue = |node| try_ca(&directory, &["issue", "--role=meta", "--node", node]);
    assert!(issue("meta-1").unwrap_err().contains("admin ca init"));
    let created = ca(&directory, &["init", "--name=test", "--days=30"]);
    let read = |name| fs::read(directory.join(name)).unwrap();
    let first = ["ca.crt", "ca.key"].map(read);
    assert_eq!(ca(&directory, &["init"])["created"], false);
    let other = try_ca(&directory, &["init", "--name=other"]).unwrap_err();
    assert!(other.contains("CA of cluster test"), "{other}");
    assert_eq!(["ca.crt", "ca.key"].map(read), first);

    let issued = issue("meta-1").unwrap();
    assert_eq!(issued["holder"], "cairn://test/meta/meta-1");
    assert_eq!(issued["expires"], created["expires"]);
    let key = read("meta/meta-1/tls.key");
    issue("meta-1").unwrap();
    assert_ne!(read("meta/meta-1/tls.key"), key);
    for name in ["ca.key", "meta/meta-1/tls.key"] {
        let mode = fs::metadata(directory.join(name))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
    for wrong in ["", "..", "../meta", "Meta", "*a"] {
        assert!(issue(wrong).is_err(), "{wrong}");
    }
}
