//! Every implemented operation of S3 with every kind of missing permission.
//!
//! The cases are generated from `tests/conformance/OPERATIONS.md`, which is generated from the product's table.
//! A new operation therefore gets a case, which fails until its request is valid and its effect is observed.

mod bucket;
mod callers;
mod cases;

use std::collections::HashMap;

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::xml;

use crate::fixture::one_disk_server;
use bucket::{BucketState, TestBucket};
use callers::{Callers, Withheld};
use cases::{Case, Signature};

#[test]
fn every_missing_permission_refuses_every_operation_and_changes_nothing() {
    let (_scratch, server) = server_with_target("matrix-refused");
    let callers = Callers::create(&server);
    let mut count = 0;
    let mut buckets = HashMap::new();
    for (number, case) in cases::all().iter().enumerate() {
        let state = case.bucket_state();
        let bucket = buckets
            .entry(state)
            .or_insert_with(|| TestBucket::prepare(&callers.root, format!("case-{number}"), state));
        for (action, _) in &case.permissions {
            let mut refused = callers.lacking_in_own_account(action);
            if state != BucketState::Absent {
                refused.extend(callers.lacking_at_bucket(action, &bucket.name));
            }
            refused.extend(callers.without_any_permission());
            let before = bucket.observe();
            for withheld in &refused {
                for signature in Signature::ALL {
                    let response = case.send(&withheld.caller, bucket, signature);
                    let what = format!(
                        "{} without {action}: {}, {signature:?}",
                        case.name, withheld.kind
                    );
                    assert!(
                        is_refusal(case, withheld, &response),
                        "{what}: {} {}",
                        response.status,
                        response.text()
                    );
                    count += 1;
                }
            }
            assert_eq!(bucket.observe(), before, "{} without {action}", case.name);
        }
    }
    println!("{count} requests were refused");
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

#[test]
fn documented_permissions_alone_allow_every_operation_to_a_session() {
    let (_scratch, server) = server_with_target("matrix-allowed");
    let callers = Callers::create(&server);
    let mut buckets = HashMap::new();
    for (number, case) in cases::all().iter().enumerate() {
        for (round, signature) in Signature::ALL.into_iter().enumerate() {
            let state = case.bucket_state();
            let bucket = buckets.entry(state).or_insert_with(|| {
                TestBucket::prepare(&callers.root, format!("case-{number}-{round}"), state)
            });
            let session = callers.with_exactly(case, &bucket.name);
            let before = case.has_effect().then(|| bucket.observe());
            let response = case.send(session, bucket, signature);
            let what = format!("{}, {signature:?}: {}", case.name, response.text());
            if case.reads_absent_configuration() {
                assert_eq!(response.status, 404, "{what}");
            } else {
                assert_eq!(
                    (response.status / 100, response.code()),
                    (2, None),
                    "{what}"
                );
            }
            // Shows that the other test would notice the effect of a refused request.
            if let Some(before) = before {
                assert_ne!(bucket.observe(), before, "{what}");
                buckets.remove(&state);
            }
        }
    }
}

#[test]
fn callers_of_the_matrix_lack_only_the_withheld_permission() {
    let (_scratch, server) = one_disk_server("matrix-callers", &[]);
    let callers = Callers::create(&server);
    callers.root.send(Request::new("PUT", "/bucket")).ok();
    let mut others = callers.lacking_in_own_account("s3:GetObject");
    others.extend(callers.lacking_at_bucket("s3:GetObject", "bucket"));
    for Withheld { kind, caller, .. } in others {
        let response = caller.send(Request::key("PUT", "bucket", "key"));
        assert_eq!(response.status, 200, "{kind}: {}", response.text());
    }
}

/// Starts a server with a target that notifications can name. No case sends an event to it.
fn server_with_target(label: &str) -> (Scratch, Server) {
    let scratch = Scratch::new(label);
    // By default, `ListBuckets` needs its permission only from a caller who may use no bucket.
    let options =
        Options::new(&scratch, scratch.disks(1)).env("CAIRN_S3_LIST_USABLE_BUCKETS", "off");
    let url = format!("http://{}/unused", options.console);
    let options = options
        .env("CAIRN_EVENTS_TARGETS_UNUSED_TYPE", "webhook")
        .env("CAIRN_EVENTS_TARGETS_UNUSED_ACCOUNTS", "*")
        .env("CAIRN_EVENTS_TARGETS_UNUSED_URL", &url);
    (scratch, Server::start(&options))
}

fn is_refusal(case: &Case, withheld: &Withheld, response: &Response) -> bool {
    let (status, code) = withheld.error;
    let has_code = case.method == "HEAD" || response.code().as_deref() == Some(code);
    if case.operation == "DeleteObjects" && code == "AccessDenied" {
        return has_code && xml::text(&response.body, "Deleted").is_none();
    }
    has_code && response.status == status && response.header("x-cairn-effect") == Some("none")
}
