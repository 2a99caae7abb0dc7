//! Metrics that alerts and dashboards are built on.

use std::fs;
use std::time::{Duration, SystemTime};

use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use crate::fixture::{BUCKET, runtime};

const TIMEOUT: Duration = Duration::from_mins(1);

#[test]
fn metrics_describe_the_process_and_its_disks() {
    let scratch = Scratch::new("metrics-process");
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let before = now();
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let is_checked = || server.scrape().has_metric("cairn_cluster_problems");
    assert!(wait::until(TIMEOUT, is_checked), "without a status request");
    let scrape = server.scrape();
    assert!((before..=now()).contains(&scrape.count("process_start_time_seconds", &[])));
    let build = [("version", env!("CARGO_PKG_VERSION")), ("role", "dev")];
    assert_eq!(scrape.count("cairn_build_info", &build), 1);
    assert_eq!(scrape.count("cairn_cluster_disks", &[("state", "in")]), 1);
    assert_eq!(scrape.count("cairn_cluster_disks", &[]), 1);
    let census_time = wait::poll(TIMEOUT, || {
        server.admin_status();
        let time = server
            .scrape()
            .count("cairn_cluster_census_time_seconds", &[]);
        (time > 0).then_some(time)
    });
    assert!((before..=now()).contains(&census_time.unwrap()));
    for name in [
        "under_replicated_versions",
        "repair_pending_bytes",
        "open_moves",
    ] {
        assert!(
            server.scrape().has_metric(&format!("cairn_cluster_{name}")),
            "{name}"
        );
    }
    let ids = scrape.label_values("cairn_disk_available_bytes", "disk");
    let disk = ("disk", ids[0].as_str());
    assert_eq!(scrape.count("cairn_disk_info", &[disk, ("node", "dev")]), 1);
    let path = scrape.label_values("cairn_disk_info", "path").remove(0);
    let file_system = rustix::fs::statvfs(path).unwrap();
    assert_eq!(
        scrape.count("cairn_disk_size_bytes", &[disk]),
        file_system.f_blocks * file_system.f_frsize
    );
}

#[test]
fn bucket_has_metrics_until_it_is_deleted() {
    let scratch = Scratch::new("metrics-bucket");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let runtime = runtime();
    let client = server.client();
    runtime.block_on(client.create_bucket(BUCKET)).unwrap();
    runtime
        .block_on(client.put(BUCKET, "key", vec![1; 700].into()))
        .unwrap();
    let values = || {
        let scrape = server.scrape();
        ["objects", "bytes", "stored_bytes"]
            .map(|name| scrape.count(&format!("cairn_bucket_{name}"), &[("bucket", BUCKET)]))
    };
    assert!(
        wait::until(TIMEOUT, || values() == [1, 700, 700]),
        "{:?}",
        values()
    );
    runtime.block_on(client.delete(BUCKET, "key")).unwrap();
    runtime
        .block_on(client.send(Request::new("DELETE", "/bucket")))
        .unwrap();
    let is_gone = || !server.scrape().has_metric("cairn_bucket_objects");
    assert!(wait::until(TIMEOUT, is_gone));
}

#[test]
fn expiry_time_follows_the_certificate_in_use() {
    let scratch = Scratch::new("metrics-certificate");
    let files = ["certificate.pem", "key.pem"].map(|name| scratch.path().join(name));
    let key = rcgen::KeyPair::generate().unwrap();
    fs::write(&files[1], key.serialize_pem()).unwrap();
    let issue_until = |year| {
        let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
        fs::write(&files[0], parameters.self_signed(&key).unwrap().pem()).unwrap();
    };
    issue_until(2040);
    let options = Options::new(&scratch, scratch.disks(1))
        .env("CAIRN_S3_TLS_CERTIFICATE_FILE", files[0].to_str().unwrap())
        .env("CAIRN_S3_TLS_KEY_FILE", files[1].to_str().unwrap());
    let server = Server::start(&options);
    let expiry = || {
        server
            .scrape()
            .count("cairn_tls_certificate_expiry_time_seconds", &[])
    };
    assert_eq!(expiry(), 2_208_988_800);
    // X.509 uses a different time format for years from 2050 on.
    issue_until(2100);
    assert!(wait::until(TIMEOUT, || expiry() == 4_102_444_800));
}
