//! Counters of requests, errors and bytes by metrics configuration, bucket and owner.

use std::time::Duration;

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::wait;

use crate::fixture::one_disk_server;
use crate::quotas::put;

const ACCOUNT: &str = "111122223333";
const TIMEOUT: Duration = Duration::from_secs(30);

/// Waits for these numbers of requests, client errors, received bytes and sent bytes. A request is counted just after
/// its response.
#[track_caller]
fn assert_counts(server: &Server, kind: &str, labels: &[(&str, &str)], expected: [usize; 4]) {
    let counts = || {
        let scrape = server.scrape();
        let of_client = [labels, &[("class", "4xx")]].concat();
        [
            ("requests", labels),
            ("errors", &of_client),
            ("received_bytes", labels),
            ("sent_bytes", labels),
        ]
        .map(|(name, labels)| scrape.count(&format!("cairn_{kind}_{name}_total"), labels))
    };
    let expected = expected.map(|count| count as u64);
    assert!(
        wait::until(TIMEOUT, || counts() == expected),
        "{:?}",
        counts()
    );
}

#[track_caller]
fn assert_removed(server: &Server, kind: &str) {
    let name = format!("cairn_{kind}_requests_total");
    assert!(wait::until(TIMEOUT, || !server.scrape().has_metric(&name)));
}

fn configuration(method: &'static str, id: &str) -> Request {
    Request::new(method, "/one")
        .query("metrics", "")
        .query("id", id)
}

fn configure(caller: &Caller, id: &str, filter: &str) {
    let document = format!("<MetricsConfiguration><Id>{id}</Id>{filter}</MetricsConfiguration>");
    caller.send(configuration("PUT", id).body(document)).ok();
}

#[test]
fn configuration_counts_exactly_its_requests_until_it_is_deleted() {
    let (_scratch, server) = one_disk_server("usage-filter", &[]);
    let root = server.root();
    root.send(Request::new("PUT", "/one")).ok();
    root.send(put("one", "logs/before", 10)).ok();
    configure(&root, "logs", "<Filter><Prefix>logs/</Prefix></Filter>");
    configure(&root, "all", "");

    root.send(put("one", "logs/a", 100_000)).ok();
    root.send(put("one", "other", 7)).ok();
    let get = |key| Request::key("GET", "one", key);
    let forger = root.with_key(&root.signer.access_key, "not-the-secret-key");
    let responses = [
        root.send(get("logs/a")),
        root.send(get("logs/absent")),
        root.send_as_is(get("logs/a")),
        forger.send(get("logs/a")),
    ];
    let statuses = responses.each_ref().map(|response| response.status);
    assert_eq!(statuses, [200, 404, 403, 403]);
    let sent: usize = responses.iter().map(|response| response.body.len()).sum();
    let listing = root.send(Request::new("GET", "/one")).body.len();
    let labels = |id| [("bucket", "one"), ("filter", id)];
    assert_counts(&server, "filter", &labels("logs"), [5, 3, 100_000, sent]);
    assert_counts(
        &server,
        "filter",
        &labels("all"),
        [7, 3, 100_007, sent + listing],
    );
    for name in ["cairn_bucket_requests_total", "cairn_owner_requests_total"] {
        assert!(!server.scrape().has_metric(name), "{name}");
    }

    for id in ["all", "logs"] {
        root.send(configuration("DELETE", id)).ok();
    }
    assert_removed(&server, "filter");
}

#[test]
fn setting_counts_all_buckets_and_owners_but_no_invented_names() {
    let (_scratch, server) = one_disk_server("usage-all", &[("CAIRN_S3_USAGE_METRICS", "true")]);
    let account = server.add_account("acme", ACCOUNT);
    account.send(Request::new("PUT", "/one")).ok();
    account.send(put("one", "a", 700)).ok();
    account.send(Request::key("GET", "one", "a")).ok();
    let denied = account.send_as_is(Request::key("GET", "one", "a"));
    let missing = account.send(Request::key("GET", "invented", "a"));
    let sent = 700 + denied.body.len();
    assert_counts(&server, "bucket", &[("bucket", "one")], [3, 1, 700, sent]);
    let sent = 700 + missing.body.len();
    assert_counts(&server, "owner", &[("owner", ACCOUNT)], [4, 1, 700, sent]);
    let buckets = server
        .scrape()
        .label_values("cairn_bucket_requests_total", "bucket");
    assert_eq!(buckets, ["one"]);
    let listed = server.root().send(Request::new("GET", "/")).body.len() as u64;
    let of_default = [("owner", "000000000000")];
    let sent = || {
        server
            .scrape()
            .count("cairn_owner_sent_bytes_total", &of_default)
    };
    assert!(wait::until(TIMEOUT, || sent() >= listed));

    account.send(Request::key("DELETE", "one", "a")).ok();
    account.send(Request::new("DELETE", "/one")).ok();
    assert_removed(&server, "bucket");
    assert!(
        server
            .scrape()
            .count("cairn_owner_requests_total", &[("owner", ACCOUNT)])
            >= 4
    );
}
