//! Limits on the buckets of an account and on their settings.

use cairn_dev_tests::request::Request;

use super::ACME;
use crate::fixture::one_disk_server;

/// Returns a request that gives a bucket CORS rules of somewhat more than `len` bytes.
pub(crate) fn put_cors(bucket: &str, len: usize) -> Request {
    let origin = format!("<AllowedOrigin>{}</AllowedOrigin>", "a".repeat(69));
    let origins = origin.repeat(len / origin.len());
    let rule = format!("<CORSRule><AllowedMethod>GET</AllowedMethod>{origins}</CORSRule>");
    let request = Request::new("PUT", format!("/{bucket}")).query("cors", "");
    request.body(format!("<CORSConfiguration>{rule}</CORSConfiguration>"))
}

#[test]
fn account_has_limited_buckets_and_settings() {
    let limits = [
        ("CAIRN_IAM_MAX_BUCKETS", "2"),
        ("CAIRN_IAM_MAX_BUCKET_SETTINGS_BYTES", "30000"),
    ];
    let (_scratch, server) = one_disk_server("account-limits", &limits);
    let root = server.root();
    let acme = server.add_account("acme", ACME);
    let create = |name: &str| Request::new("PUT", format!("/{name}"));
    for name in ["root-1", "root-2", "root-3"] {
        root.send(create(name)).ok();
        root.send(put_cors(name, 20_000)).ok();
    }
    for name in ["one", "two", "two"] {
        acme.send(create(name)).ok();
    }
    acme.send(create("three"))
        .assert_error(400, "TooManyBuckets");

    acme.send(put_cors("one", 20_000)).ok();
    acme.send(put_cors("one", 21_000)).ok();
    acme.send(put_cors("two", 20_000))
        .assert_error(403, "QuotaExceeded");
    assert_eq!(acme.send(Request::new("DELETE", "/one")).status, 204);
    acme.send(put_cors("two", 20_000)).ok();
    acme.send(create("three")).ok();
}

#[test]
fn bucket_that_is_created_on_first_use_counts_toward_the_limit() {
    let settings = [
        ("CAIRN_IAM_MAX_BUCKETS", "1"),
        ("CAIRN_DEV_AUTO_CREATE_BUCKETS", "true"),
    ];
    let (_scratch, server) = one_disk_server("account-limits-auto", &settings);
    let acme = server.add_account("acme", ACME);
    acme.send(Request::key("PUT", "one", "key")).ok();
    acme.send(Request::key("PUT", "two", "key"))
        .assert_error(400, "TooManyBuckets");
}
