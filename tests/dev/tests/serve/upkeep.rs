//! Matters that need an operator in time: the certificate, and metrics that others can read.

use std::fs;
use std::time::{Duration, SystemTime};

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use serde_json::Value;

use super::{serve, wait_for_status};

/// Returns the findings about certificates and restarts, each as its kind and its message.
fn findings(status: &Value) -> Vec<String> {
    let findings = status["findings"].as_array().unwrap().iter();
    let lines = findings.map(|finding| format!("{} {}", finding["kind"], finding["message"]));
    lines.filter(|line| line.contains("certificate")).collect()
}

#[test]
fn certificate_that_ends_or_cannot_be_loaded_is_reported_until_it_is_replaced() {
    let (scratch, options) = serve(1);
    let [certificate, key_file] =
        ["certificate.pem", "key.pem"].map(|name| scratch.path().join(name));
    let key = rcgen::KeyPair::generate().unwrap();
    fs::write(&key_file, key.serialize_pem()).unwrap();
    let issue_for = |days: u64| {
        let mut parameters = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        let end = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_hours(24 * days + 1);
        parameters.not_after = rcgen::date_time_ymd(1970, 1, 1) + end;
        fs::write(&certificate, parameters.self_signed(&key).unwrap().pem()).unwrap();
    };
    issue_for(20);
    let options = options
        .env(
            "CAIRN_S3_TLS_CERTIFICATE_FILE",
            certificate.to_str().unwrap(),
        )
        .env("CAIRN_S3_TLS_KEY_FILE", key_file.to_str().unwrap());
    let server = Server::start(&options);
    let wait_for = |words: &[&str]| {
        wait_for_status(&server, |status| {
            let findings = findings(status).concat();
            words.iter().all(|word| findings.contains(word))
        })
    };
    let status = wait_for(&[
        "certificate-renewal-due",
        "of the server expires in 20 days",
    ]);
    assert!(!status["problems"].to_string().contains("certificate"));

    fs::remove_file(&key_file).unwrap();
    wait_for(&["restart-blocked", "the server could not start", "key.pem"]);
    assert_eq!(server.admin(&["status"]).status.code(), Some(2));

    fs::write(&key_file, key.serialize_pem()).unwrap();
    issue_for(365);
    wait_for_status(&server, |status| findings(status).is_empty());
}

#[test]
fn metrics_stay_on_the_machine_by_default() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    let console = server.root().at(server.options().console);
    let requests = [
        Request::new("GET", "/metrics"),
        Request::new("GET", "/metrics").header("x-forwarded-for", "192.0.2.7"),
        Request::new("GET", "/-/ready").header("x-forwarded-for", "192.0.2.7"),
    ];
    let statuses = requests.map(|request| console.send_as_is(request).status);
    assert_eq!(statuses, [200, 403, 200]);
}
