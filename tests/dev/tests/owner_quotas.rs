//! Quotas of accounts and users span their buckets, and rates are charged to the right party.

use std::time::{Duration, Instant};

use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::{policy, wait};
use serde_json::{Value, json};

use crate::quotas::{provisioned, put};

const ACCOUNT: &str = "111122223333";
const TIMEOUT: Duration = Duration::from_secs(30);

const CORS: &str = "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin>\
    <AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";

const OWNERS: &str = r#"
[[account]]
id = "111122223333"
name = "acme"
access_key = "ACMEACCESSKEY"
secret_key = "secret-of-the-account"
quota = { objects = 7, requests_per_second = 500 }

[[user]]
id = "app"
access_key = "APPACCESSKEY"
secret_key = "secret-of-the-user"
quota = "1KiB"

[[bucket]]
name = "one"
owner = "app"
quota = { requests_per_second = 900, bytes_per_second = "5GiB/s" }
"#;

#[track_caller]
fn admin(server: &Server, command: &str) -> Value {
    let arguments: Vec<_> = command.split(' ').chain(["--json"]).collect();
    let output = server.admin(&arguments);
    assert!(output.status.success(), "{}", output.stderr);
    serde_json::from_str(&output.stdout).unwrap()
}

#[track_caller]
fn assert_full(caller: &Caller, request: Request) {
    let response = caller.send(request);
    response.assert_error(403, "QuotaExceeded");
    assert_eq!(response.header("x-cairn-effect"), Some("none"));
}

/// Repeats a request until a rate rejects it, and returns that response.
#[track_caller]
fn throttled(send: impl Fn() -> Response) -> Response {
    let is_throttled =
        |response: &Response| response.header("x-cairn-reason") == Some("rate-limit");
    let response = std::iter::repeat_with(send).take(20_000).find(is_throttled);
    response.expect("no request was throttled")
}

#[test]
fn account_quota_spans_old_and_new_buckets_and_all_writers_also_after_a_crash() {
    let scratch = Scratch::new("owner-quota");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let account = server.add_account("acme", ACCOUNT);
    let user = account.create_user("ann");
    account.put_policy("User", "ann", &policy::allow("s3:*", "*"));
    account.send(Request::new("PUT", "/old")).ok();
    account.send(put("old", "a", 40_000)).ok();
    admin(&server, "account quota acme --bytes 100000");

    user.send(Request::new("PUT", "/new")).ok();
    assert_full(&user, put("new", "a", 60_001));
    let large = put("new", "a", 30_000);
    user.send(large.clone()).ok();
    assert_eq!(user.send(Request::key("GET", "new", "a")).body, large.body);
    assert_full(
        &user,
        Request::key("PUT", "new", "b").header("x-amz-copy-source", "/old/a"),
    );
    let upload = user
        .send(Request::key("POST", "old", "b").query("uploads", ""))
        .field("UploadId");
    let part = |len| {
        put("old", "b", len)
            .query("partNumber", "1")
            .query("uploadId", &upload)
    };
    assert_full(&user, part(30_001));
    user.send(part(30_000)).ok();
    server.kill();

    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let root = server.root();
    assert_full(&root, put("new", "c", 1));
    let quota = json!({"bytes": 100_000, "objects": null});
    let expected = json!({"owner": ACCOUNT, "objects": 2, "stored_bytes": 100_000, "quota": quota});
    assert_eq!(admin(&server, "account quota acme"), expected);
    for gauge in ["cairn_owner_stored_bytes", "cairn_owner_quota_bytes"] {
        let value = || server.scrape().count(gauge, &[("owner", ACCOUNT)]);
        assert!(wait::until(TIMEOUT, || value() == 100_000), "{gauge}");
    }

    // The deletion of the bucket also frees the part of its open upload.
    root.send(Request::key("DELETE", "old", "a")).ok();
    root.send(Request::new("DELETE", "/old")).ok();
    root.send(put("new", "c", 70_000)).ok();
    assert_full(&root, put("new", "d", 1));
    admin(&server, "account quota acme --clear");
    root.send(put("new", "d", 1)).ok();
}

#[test]
fn provisioned_quotas_hold_and_a_reset_frees_their_room() {
    let scratch = Scratch::new("owner-quota-reset");
    let options = Options::new(&scratch, Vec::new()).args(&["--in-memory"]);
    let server = Server::start(&provisioned(&scratch, options, OWNERS));
    let expected = json!({"bytes": null, "objects": 7, "requests_per_second": 500});
    assert_eq!(admin(&server, "account quota acme")["quota"], expected);
    let quota = &admin(&server, "bucket quota one")["quota"];
    assert_eq!(quota["requests_per_second"], 900);
    assert_eq!(quota["bytes_per_second"], 5_u64 << 30);
    admin(&server, "account quota 000000000000 --objects 1");
    for key in ["before", "after"] {
        server.root().send(put("one", key, 1024)).ok();
        assert_full(&server.root(), put("one", "more", 1));
        admin(&server, "reset");
    }
    let cleared = admin(&server, "account quota 000000000000");
    assert_eq!(cleared["quota"]["objects"], Value::Null);
    assert_eq!(
        server
            .admin(&["user", "quota", "app", "--requests-per-second", "5"])
            .stdout,
        "OWNER  OBJECTS  STORED  QUOTA\napp    0        0 B     1.0 KiB, 5 requests/s\n"
    );
}

#[test]
fn default_account_has_a_quota_that_spares_standalone_users() {
    let scratch = Scratch::new("owner-quota-default");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let root = server.root();
    let user = server.add_standalone_user("app");
    admin(&server, "account quota 000000000000 --objects 0");
    root.send(Request::new("PUT", "/one")).ok();
    assert_full(&root, put("one", "a", 0));
    user.send(Request::new("PUT", "/two")).ok();
    user.send(put("two", "a", 0)).ok();

    root.iam("CreateUser", &[("UserName", "ann")]).ok();
    for (command, message) in [
        ("user quota ann --objects 1", "quota of its account"),
        ("user quota nobody", "does not exist"),
        ("account quota app", "does not exist"),
        ("user quota app --requests-per-second 0", "from 1 to"),
        ("user quota app --bytes-per-second 0", "a size above 0"),
    ] {
        let output = server.admin(&command.split(' ').collect::<Vec<_>>());
        assert!(
            !output.status.success() && output.stderr.contains(message),
            "{command}: {}",
            output.stderr
        );
    }
}

#[test]
fn rates_limit_accounts_and_buckets_and_strangers_cannot_use_them_up() {
    let scratch = Scratch::new("rates");
    let options = Options::new(&scratch, scratch.disks(1)).env("CAIRN_S3_USAGE_METRICS", "true");
    let server = Server::start(&options);
    let account = server.add_account("acme", ACCOUNT);
    let stranger = server.add_standalone_user("other");
    let user = account.create_user("ann");
    account.send(Request::new("PUT", "/one")).ok();
    account.send(put("one", "a", 1)).ok();
    account
        .send(Request::new("PUT", "/one").query("cors", "").body(CORS))
        .ok();
    let get = || Request::key("GET", "one", "a").header("origin", "https://example.com");

    admin(&server, "bucket quota one --requests-per-second 1");
    for _ in 0..10 {
        stranger.send(get()).assert_error(403, "AccessDenied");
        stranger
            .send_as_is(put("one", "a", 1))
            .assert_error(403, "AccessDenied");
    }
    // This request needs two permissions, and there is only one token.
    account
        .send(put("one", "a", 1).header("x-amz-tagging", "a=b"))
        .ok();
    let refused = throttled(|| account.send(get()));
    refused.assert_error(503, "SlowDown");
    assert_eq!(refused.header("x-cairn-effect"), Some("none"));
    assert_eq!(refused.header("retry-after"), Some("1"));
    assert_eq!(refused.header("access-control-allow-origin"), Some("*"));
    let scrape = server.scrape();
    assert!(scrape.has_metric("cairn_http_server_errors_total"));
    assert_eq!(scrape.count("cairn_http_server_errors_total", &[]), 0);
    admin(&server, "bucket quota one --clear");

    admin(&server, "account quota acme --requests-per-second 1");
    let refused = throttled(|| user.send(get()));
    assert_eq!(refused.header("access-control-allow-origin"), Some("*"));
    let labels = [("bucket", "one"), ("class", "5xx")];
    let errors = || server.scrape().count("cairn_bucket_errors_total", &labels);
    assert!(wait::until(TIMEOUT, || errors() == 2));
    // Beyond the rate, these calls take 50 ms each.
    let start = Instant::now();
    for _ in 0..10 {
        user.sts("GetCallerIdentity", &[]).ok();
    }
    assert!(start.elapsed() >= Duration::from_millis(400));
    let forger = account.with_key(&account.signer.access_key, "not-the-secret-key");
    for _ in 0..10 {
        forger
            .send(get())
            .assert_error(403, "SignatureDoesNotMatch");
        server.root().send(get()).ok();
        stranger.send(get()).assert_error(403, "AccessDenied");
    }
    for limit in ["account", "bucket"] {
        assert_eq!(
            server
                .scrape()
                .count("cairn_http_throttled_requests_total", &[("limit", limit)]),
            1
        );
    }
    assert!(wait::until(TIMEOUT, || account.send(get()).status == 200));
    assert!(!server.log().contains("request failed"));
}

/// Returns the time that a successful request takes.
#[track_caller]
fn timed(send: impl FnOnce() -> Response) -> Duration {
    let start = Instant::now();
    send().ok();
    start.elapsed()
}

#[test]
fn rates_of_a_bucket_slow_its_first_upload_and_its_downloads_copies_and_batches() {
    let scratch = Scratch::new("byte-rate-bucket");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let root = server.root();
    root.send(Request::new("PUT", "/one")).ok();
    root.send(put("one", "small", 1)).ok();
    let shown = server.admin(&["bucket", "quota", "one", "--bytes-per-second", "1MiB"]);
    assert!(shown.stdout.contains("1.0 MiB/s"), "{}", shown.stdout);

    // The first second's worth passes at once.
    let upload = put("one", "a", 3 << 19);
    assert!(timed(|| root.send(upload.clone())) > Duration::from_millis(400));
    let start = Instant::now();
    assert!(root.send(Request::key("GET", "one", "a")).body == upload.body);
    assert!(start.elapsed() > Duration::from_millis(400));
    // A copy onto itself writes the bytes again.
    let copy = Request::key("PUT", "one", "a")
        .header("x-amz-copy-source", "/one/a")
        .header("x-amz-metadata-directive", "REPLACE");
    assert!(timed(|| root.send(copy)) > Duration::from_millis(400));
    admin(&server, "bucket quota one --requests-per-second 10");
    let keys = "<Object><Key>a</Key></Object>".repeat(15);
    let keys = format!("<Delete>{keys}</Delete>");
    let deletion = Request::new("POST", "/one")
        .query("delete", "")
        .header("content-md5", md5_base64(keys.as_bytes()))
        .body(keys);
    root.send(Request::key("HEAD", "one", "a")).ok();
    assert!(timed(|| root.send(deletion)) > Duration::from_millis(400));
    let cleared = admin(&server, "bucket quota one --clear");
    assert_eq!(cleared["quota"], json!({"bytes": null, "objects": null}));
}

#[test]
fn byte_rate_of_an_account_covers_downloads_and_forms_but_not_the_operator() {
    let scratch = Scratch::new("byte-rate-account");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    let account = server.add_account("acme", ACCOUNT);
    account.send(Request::new("PUT", "/one")).ok();
    account.send(put("one", "a", 10_000_000)).ok();
    admin(&server, "account quota acme --bytes-per-second 50kB");
    let range = || Request::key("GET", "one", "a").header("range", "bytes=0-74999");
    let is_slow = |time: Duration| time > Duration::from_millis(400);
    assert!(wait::until(TIMEOUT, || is_slow(timed(
        || account.send(range())
    ))));

    // At the account's rate, this would take minutes.
    assert!(timed(|| server.root().send(Request::key("GET", "one", "a"))) < TIMEOUT);
    // The gateway reads the first 64 KiB of a form before it has found the signer.
    let mut form = account.upload_form("one", "b");
    let text = String::from_utf8(form.body.to_vec()).unwrap();
    form = form.body(text.replace(
        "\r\n\r\ncontent\r\n",
        &format!("\r\n\r\n{}\r\n", "x".repeat(150_000)),
    ));
    assert!(is_slow(timed(|| account.send_as_is(form))));
    let cleared = admin(&server, "account quota acme --clear");
    assert_eq!(cleared["quota"], json!({"bytes": null, "objects": null}));
}
