//! Injected faults, as clients observe them over HTTP/1.1 and HTTP/2.

mod late_listing;

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{ACCESS_KEY, SECRET_KEY};
use cairn_dev_tests::{tool, xml};
use serde_json::json;

use crate::fixture::{BUCKET, MIB};
use crate::wire::{Received, Wire};

fn create_bucket(wire: &Wire) {
    wire.ok(Request::new("PUT", format!("/{BUCKET}")));
}

fn put(key: &str) -> Request {
    Request::key("PUT", BUCKET, key).body("content")
}

fn get(key: &str) -> Request {
    Request::key("GET", BUCKET, key)
}

/// Returns the values of `x-cairn-fault` and `x-cairn-effect`.
fn markers(response: &Response) -> [Option<&str>; 2] {
    ["x-cairn-fault", "x-cairn-effect"].map(|name| response.header(name))
}

#[track_caller]
fn assert_no_response(received: &Received) {
    assert!(matches!(received, Received::Nothing), "{received:?}");
}

#[test]
fn injected_error_has_no_effect_and_is_marked_and_logged() {
    Wire::with_each_protocol("fault-error", |wire| {
        create_bucket(wire);
        wire.set_faults(&[
            json!({"action": "error", "operation": "PutObject", "times": 1}),
            json!({"action": "error", "operation": "PutObject", "times": 1, "code": "SlowDown"}),
            json!({"action": "error", "operation": "PutObject", "times": 1, "code": "InternalError"}),
        ]);
        for (status, code) in [
            (503, "ServiceUnavailable"),
            (503, "SlowDown"),
            (500, "InternalError"),
        ] {
            let failed = wire.send(put("key"));
            assert_eq!(failed.status_and_code(), (status, code.to_owned()));
            assert_eq!(markers(&failed), [Some("error"), Some("none")]);
            assert_eq!(wire.send(get("key")).status, 404);
        }
        assert_eq!(markers(&wire.ok(put("key"))), [None, None]);
        assert_eq!(wire.hits(), [1, 1, 1]);

        let log = wire.server.log();
        let lines = log.lines().filter(|line| line.contains("injected a fault"));
        let lines: Vec<_> = lines.collect();
        assert_eq!(lines.len(), 3, "{log}");
        assert!(lines.iter().all(|line| line.contains("INFO")), "{log}");
        assert!(!log.contains("request failed"), "{log}");
    });
}

#[test]
fn rule_applies_only_to_the_requests_that_it_selects() {
    let wire = Wire::start("fault-selectors");
    create_bucket(&wire);
    wire.ok(Request::new("PUT", "/other"));
    wire.set_faults(&[json!({
        "action": "error", "operation": ["PutObject", "DeleteObject"],
        "bucket": "buck*", "key": "in/*.jpg", "skip": 1, "times": 2,
    })]);
    let delete = || Request::key("DELETE", BUCKET, "in/a/b c.jpg");
    for (request, status) in [
        (put("in/skipped.jpg"), 200),
        (get("in/skipped.jpg"), 200),
        (put("in/a.png"), 200),
        (Request::key("PUT", "other", "in/a.jpg"), 200),
        (put("in/a.jpg"), 503),
        (delete(), 503),
        (delete(), 204),
    ] {
        let target = request.target();
        assert_eq!(wire.send(request).status, status, "{target}");
    }
    assert_eq!(wire.hits(), [2]);

    // A rule without selectors spares health checks, test controls and requests with a wrong signature.
    wire.set_faults(&[json!({"action": "error"})]);
    assert_eq!(
        wire.send_unsigned(Request::new("GET", "/healthz")).status,
        200
    );
    assert_eq!(
        wire.send_as([ACCESS_KEY, "wrong"], get("in/a.png")).status,
        403
    );
    assert_eq!(wire.hits(), [0]);
    assert_eq!(wire.send(Request::new("GET", "/")).status, 503);
    assert_eq!(wire.send_unsigned(get("in/a.png")).status, 503);
}

#[test]
fn same_seed_fails_the_same_requests() {
    let wire = Wire::start("fault-seed");
    let failures = |seed: u64| -> Vec<bool> {
        wire.set_faults(&[json!({"action": "error", "probability": 0.5, "seed": seed})]);
        let statuses = (0..40).map(|_| wire.send(Request::new("GET", "/")).status);
        statuses.map(|status| status == 503).collect()
    };
    let first = failures(7);
    let count = first.iter().filter(|has_failed| **has_failed).count();
    assert!((10..=30).contains(&count), "{first:?}");
    assert_eq!(wire.hits(), [count as u64]);
    assert_eq!(failures(7), first);
    assert_ne!(failures(8), first);
}

#[test]
fn delayed_request_succeeds_after_the_delay() {
    Wire::with_each_protocol("fault-delay", |wire| {
        create_bucket(wire);
        wire.set_faults(&[json!({"action": "delay", "duration": "200ms", "times": 1})]);
        let start = Instant::now();
        let stored = wire.ok(put("key"));
        assert!(start.elapsed() >= Duration::from_millis(200));
        assert_eq!(markers(&stored), [Some("delay"), None]);
        assert_eq!(wire.ok(get("key")).body, b"content");
    });
}

#[test]
fn cut_download_declares_the_full_length_and_delivers_exactly_the_given_bytes() {
    Wire::with_each_protocol("fault-cut-download", |wire| {
        create_bucket(wire);
        let large = 6 * MIB;
        for (len, cuts) in [(100, vec![0, 1, 99]), (large, vec![0, 300, MIB, large - 1])] {
            let content = Pattern::of("key", 0, len);
            wire.set_faults(&[]);
            wire.ok(put("key").body(content.bytes()).unsigned());
            for after in cuts {
                wire.set_faults(&[json!({"action": "cut-body", "after": after})]);
                let Received::Partial(cut) = wire.try_send(get("key")) else {
                    panic!("the download was not cut after {after} of {len} bytes");
                };
                assert_eq!((cut.status, cut.body.len() as u64), (200, after));
                assert_eq!(content.check(0, &cut.body), Ok(()));
                assert_eq!(cut.header("content-length"), Some(len.to_string().as_str()));
                assert_eq!(markers(&cut), [Some("cut-body"), None]);
            }
        }
    });
}

#[test]
fn body_that_cannot_be_cut_does_not_use_up_the_rule() {
    let wire = Wire::start("fault-cut-short");
    create_bucket(&wire);
    wire.ok(put("long").body("longer content"));
    wire.set_faults(&[json!({"action": "cut-body", "after": "content".len(), "times": 1})]);
    for request in [
        put("short"),
        get("short"),
        get("missing"),
        get("long").header("range", "bytes=0-6"),
        Request::key("HEAD", BUCKET, "long"),
        Request::new("GET", format!("/{BUCKET}")),
    ] {
        assert_eq!(wire.send(request).header("x-cairn-fault"), None);
    }
    assert_eq!(wire.hits(), [0]);
    let Received::Partial(cut) = wire.try_send(get("long").header("range", "bytes=2-")) else {
        panic!("the download was not cut");
    };
    assert_eq!((cut.status, cut.text().as_str()), (206, "nger co"));
    assert_eq!(wire.ok(get("long")).body, b"longer content");
}

#[test]
fn cut_upload_gets_no_response_and_stores_nothing() {
    Wire::with_each_protocol("fault-cut-upload", |wire| {
        create_bucket(wire);
        wire.ok(put("key"));
        let created = wire.ok(Request::key("POST", BUCKET, "key").query("uploads", ""));
        let upload = xml::text(&created.body, "UploadId").unwrap();
        for (len, after) in [(1, 0), (100, 99), (2 * MIB, 10), (2 * MIB, 2 * MIB - 1)] {
            let object = put("key")
                .body(Pattern::of("key", 0, len).bytes())
                .unsigned();
            let part = object.clone().query("partNumber", "1");
            wire.set_faults(&[json!({"action": "cut-body", "after": after})]);
            assert_no_response(&wire.try_send(object));
            assert_no_response(&wire.try_send(part.query("uploadId", &upload)));
            assert_eq!(wire.hits(), [2]);
        }
        assert_eq!(wire.ok(get("key")).body, b"content");
        let parts = wire.ok(get("key").query("uploadId", &upload));
        assert_eq!(xml::text(&parts.body, "PartNumber"), None);
    });
}

#[test]
fn write_is_committed_although_its_response_is_lost() {
    Wire::with_each_protocol("fault-lose", |wire| {
        create_bucket(wire);
        let writes = ["PutObject", "CopyObject", "DeleteObject"];
        wire.set_faults(&[json!({"action": "lose-response", "operation": writes})]);
        let content = Pattern::of("key", 0, MIB).bytes();
        assert_no_response(&wire.try_send(put("key").body(content.clone())));
        let copy = Request::key("PUT", BUCKET, "copy").header("x-amz-copy-source", "bucket/key");
        assert_no_response(&wire.try_send(copy));
        assert_no_response(&wire.try_send(Request::key("DELETE", BUCKET, "key")));
        assert!(wire.ok(get("copy")).body == content);
        assert_eq!(wire.send(get("key")).status, 404);
        assert_eq!(wire.hits(), [3]);
    });
}

#[test]
fn boto3_retries_injected_faults() {
    let wire = Wire::start("fault-boto3");
    let script = wire.scratch.path().join("faults.py");
    fs::write(&script, include_str!("faults/boto3_retries.py")).unwrap();
    let missing = wire.scratch.path().join("no-such-file");
    let configure = |command: &mut Command| {
        command
            .env_clear()
            .env("AWS_CONFIG_FILE", &missing)
            .env("AWS_SHARED_CREDENTIALS_FILE", &missing)
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .arg(&script)
            .args([&format!("http://{}", wire.host()), ACCESS_KEY, SECRET_KEY]);
    };
    let output = tool::run(&tool::python(), configure, Duration::from_mins(2));
    assert!(output.status.success(), "{}", output.stderr);
}
