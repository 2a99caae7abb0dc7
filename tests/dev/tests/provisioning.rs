//! Buckets from provisioning files, and the commands that show buckets and set their quotas.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::fixture::runtime;
use crate::typed_files::{assert_contains, can_sign, one_disk, refusal, saved_forms};

const STEP_TIMEOUT: Duration = Duration::from_secs(30);

const YAML: &str = r#"users:
  - {id: 1001, access_key: 0555, secret_key: 00123456}
buckets:
  - name: photos
    owner: 1001
    lock: {mode: Governance, days: 30}
    tags: {release: 1.10, public: no}
    quota: {bytes: 1 GiB, objects: 10_000}
    cors:
      - {allowed_origins: "*", allowed_methods: [GET, PUT], max_age_seconds: 60}
    policy: |
      {"Statement": {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/1001"},
       "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}}
  - name: site
    versioning: Yes
    policy: download
"#;

const TOML: &str = r#"[[bucket]]
name = "photos"
owner = 1001
lock = { mode = "GOVERNANCE", days = 30 }
tags = { public = "no", release = 1.10 }
quota = { bytes = 1073741824, objects = "10000" }
policy = '''
{"Statement": {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/1001"},
 "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}}'''

[[bucket.cors]]
AllowedOrigins = ["*"]
AllowedMethods = "GET, PUT"
MaxAgeSeconds = 60

[[bucket]]
name = "site"
versioning = true
policy = "download"

[[user]]
id = 1001
access_key = "0555"
secret_key = "00123456"
"#;

/// Server with a blocking S3 client for its root user.
pub(crate) struct Store {
    pub(crate) server: Server,
    pub(crate) runtime: Runtime,
    pub(crate) client: S3Client,
}

impl Store {
    pub(crate) fn start(options: &Options) -> Self {
        let server = Server::start(options);
        Self {
            client: server.client(),
            runtime: runtime(),
            server,
        }
    }

    /// Sends a request, and returns the status and the body of the response.
    pub(crate) fn send(&self, request: Request) -> (u16, String) {
        let response = self.runtime.block_on(self.client.send(request)).unwrap();
        (response.status, response.text())
    }

    /// Runs `cairn admin`, which must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn admin(&self, arguments: &[&str]) -> String {
        let output = self.server.admin(arguments);
        assert!(output.status.success(), "{}", output.stderr);
        output.stdout
    }

    #[track_caller]
    pub(crate) fn admin_json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.admin(&[arguments, &["--json"]].concat())).unwrap()
    }

    pub(crate) fn buckets(&self) -> Value {
        self.admin_json(&["bucket", "list"])
    }

    pub(crate) fn send_sighup(&self) {
        let pid = Pid::from_raw(self.server.pid().try_into().unwrap()).unwrap();
        kill_process(pid, Signal::HUP).unwrap();
    }

    /// Sends SIGHUP, and waits until the log contains `expected` once more than before.
    #[track_caller]
    pub(crate) fn reload(&self, expected: &str) {
        let count = || self.server.log().matches(expected).count();
        let before = count();
        self.send_sighup();
        let is_logged = wait::until(STEP_TIMEOUT, || count() > before);
        assert!(is_logged, "{}", self.server.log_tail());
    }

    fn setting(&self, bucket: &str, name: &str) -> (u16, String) {
        self.send(Request::new("GET", format!("/{bucket}")).query(name, ""))
    }

    fn provision(&self, text: &str) -> String {
        let path = write(self.server.options(), "next.yaml", text);
        self.admin(&["provision", &path, "--yes"])
    }
}

/// Sends a request without signing it.
pub(crate) fn exchange(address: SocketAddr, request: Request) -> Response {
    let len = request.body.len().to_string();
    let request = request.host(&address.to_string());
    Connection::connect(address).exchange(&request.with("content-length", len))
}

/// Writes a file into the server's working directory, and returns its path.
pub(crate) fn write(options: &Options, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let path = options.home.join(name);
    fs::write(&path, bytes).unwrap();
    path.display().to_string()
}

/// Writes the provisioning file `store.yaml`, and passes it to the server.
pub(crate) fn provisioned(options: Options, text: &str) -> Options {
    let path = write(&options, "store.yaml", text);
    options.args(&["--provision", &path])
}

#[test]
fn file_sets_all_settings_and_a_second_run_in_any_format_changes_nothing() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(options.clone(), YAML));
    assert!(can_sign(&store.server, "0555", "00123456"));
    for (setting, expected) in [
        ("versioning", "<Status>Enabled</Status>"),
        ("object-lock", "<Mode>GOVERNANCE</Mode><Days>30</Days>"),
        (
            "tagging",
            "<Value>no</Value></Tag><Tag><Key>release</Key><Value>1.10</Value>",
        ),
        (
            "cors",
            "<AllowedMethod>PUT</AllowedMethod><AllowedOrigin>*</AllowedOrigin>",
        ),
        ("policy", "user/1001"),
        ("acl", "<ID>1001</ID>"),
        ("ownershipControls", "BucketOwnerEnforced"),
    ] {
        assert_contains(&store.setting("photos", setting).1, &[expected]);
    }
    let before = store.buckets();
    assert_eq!(
        before[0]["quota"],
        json!({"bytes": 1 << 30, "objects": 10_000})
    );
    for (name, text) in [("a.toml", TOML), ("a.yml", YAML), ("no-extension", YAML)] {
        for bytes in saved_forms(text) {
            let results = store.admin_json(&["provision", &write(&options, name, bytes)]);
            let expected = json!([
                {"id": "1001", "changed": false, "done": "user 1001 is up to date"},
                {"bucket": "photos", "changed": false, "done": "bucket photos is up to date"},
                {"bucket": "site", "changed": false, "done": "bucket site is up to date"},
            ]);
            assert_eq!(results, expected, "{name}");
        }
    }
    assert_eq!(store.buckets(), before, "a settings epoch has changed");
}

#[test]
fn named_policies_grant_anonymous_access() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&options);
    for (policy, read, write) in [
        ("download", 200, 403),
        ("upload", 403, 200),
        ("public", 200, 200),
        ("none", 403, 403),
    ] {
        store.provision(&format!("buckets: [{{name: site, policy: {policy}}}]"));
        assert_eq!(
            store.send(Request::key("PUT", "site", "a").body("a")).0,
            200
        );
        let status = |method, path| exchange(options.s3, Request::new(method, path)).status;
        let found = (
            status("GET", "/site/a"),
            status("GET", "/site"),
            status("PUT", "/site/b"),
        );
        assert_eq!(found, (read, read, write), "{policy}");
    }
}

#[test]
fn website_is_set_replaced_and_removed_and_grants_no_access() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&options);
    let file = |website| format!("buckets: [{{name: site, website: {website}}}]");
    for (website, expected) in [
        ("true", "<Suffix>index.html</Suffix>"),
        ("{error: 404.html}", "<Key>404.html</Key>"),
        (
            "{index: app.html, single_page: yes}",
            "200</HttpRedirectCode><ReplaceKeyWith>app.html<",
        ),
        (
            "{redirect: 'https://example.org/'}",
            ">example.org</HostName><Protocol>https<",
        ),
        ("none", "NoSuchWebsiteConfiguration"),
    ] {
        store.provision(&file(website));
        assert_contains(&store.setting("site", "website").1, &[expected]);
        assert_eq!(store.setting("site", "policy").0, 404);
        assert_contains(&store.provision(&file(website)), &["up to date"]);
    }
    for (website, expected) in [
        ("{index: a/b}", "not well formed"),
        ("{redirect: 'ftp://example.org'}", "http or https"),
        (
            "{redirect: example.org, index: a}",
            "together with redirect",
        ),
    ] {
        let path = write(&options, "wrong.yaml", file(website));
        let output = store.server.admin(&["provision", &path]);
        assert_contains(&output.stderr, &["line 1", expected]);
    }
}

#[test]
fn only_what_the_file_mentions_is_changed_or_deleted() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(options, YAML));
    let done = store.provision("buckets: [{name: photos, tags: none, policy: none}]");
    assert_eq!(
        done,
        "updated bucket photos\n  tags: none\n  policy: none\n"
    );
    let statuses = ["tagging", "policy", "cors"].map(|name| store.setting("photos", name).0);
    assert_eq!(statuses, [404, 404, 200]);

    // The new user takes over the access key of the deleted one.
    let text = "users: [{id: new, access_key: 0555, secret_key: 87654321}, {id: 1001, absent: yes}]\n\
                buckets: [{name: photos, absent: true}]";
    let done = "deleted bucket photos\ndeleted user 1001 and its access keys\ncreated user new\n";
    assert_eq!(store.provision(text), done);
    let done = "bucket photos does not exist\nuser 1001 does not exist\nuser new is up to date\n";
    assert_eq!(store.provision(text), done);
    assert_eq!(store.buckets()[0]["name"], "site");
}

#[test]
fn dry_run_shows_each_change_with_the_objects_that_are_due_and_makes_none() {
    let (_scratch, options) = one_disk();
    let options = options.env("CAIRN_LIFECYCLE_DAY", "100ms");
    let file = "buckets: [{name: photos, versioning: true, expiry: [{prefix: old/, days: 99999, noncurrent_days: 7777}]}]";
    let store = Store::start(&provisioned(options.clone(), file));
    for key in ["old/a", "old/a", "old/a", "old/b", "other"] {
        assert_eq!(
            store.send(Request::key("PUT", "photos", key).body("a")).0,
            200
        );
    }
    let before = store.buckets();
    let rules =
        "[{prefix: old/, days: 1, noncurrent_days: 1, keep_versions: 1}, {prefix: /tmp/, days: 1}]";
    let text =
        format!("buckets: [{{name: photos, expiry: {rules}}}, {{name: new, policy: public}}]");
    let path = write(&options, "next.yaml", text);
    let dry_run = || store.server.admin(&["provision", "--dry-run", &path]);

    let counts = || {
        dry_run()
            .stdout
            .contains("; 2 objects and 1 old version due now")
    };
    assert!(wait::until(STEP_TIMEOUT, counts), "{}", dry_run().stdout);
    let output = dry_run();
    let unmatched = "  expiry under \"/tmp/\": objects after 1 day; 0 objects due now\n";
    assert_contains(
        &output.stdout,
        &[
            "would update bucket photos",
            "would create bucket new",
            unmatched,
        ],
    );
    assert_contains(
        &output.stderr,
        &[
            "line 1",
            "you may mean \"tmp/\"",
            "everybody upload and delete",
        ],
    );
    assert_eq!(store.buckets(), before);

    let stricter = file.replace("99999", "1").replace("7777", "8888");
    write(&options, "store.yaml", stricter);
    store.reload("deletes existing objects");
    assert_contains(
        &store.setting("photos", "lifecycle").1,
        &["<Days>99999<", "Days>8888<"],
    );
    let unconfirmed = store.server.admin(&["provision", &path]);
    assert_eq!(unconfirmed.status.code(), Some(1));
    assert_contains(&unconfirmed.stderr, &["deletes existing objects", "--yes"]);
    assert_contains(&store.setting("photos", "lifecycle").1, &["<Days>99999<"]);
    assert_eq!(store.setting("new", "policy").0, 200);

    assert_contains(
        &store.admin(&["provision", &path, "--yes"]),
        &["updated bucket photos", unmatched],
    );
    assert_contains(&store.admin(&["provision", &path]), &["up to date"]);
    store.admin(&["bucket", "expire", "photos/logs", "--days", "9999"]);
    assert_contains(&dry_run().stdout, &["rules that no file has set"]);
    assert_contains(&store.provision("# Nothing yet.\n"), &["has no entries"]);
}

#[test]
fn file_that_conflicts_with_the_store_changes_nothing() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(options.clone(), YAML));
    assert_eq!(
        store.send(Request::key("PUT", "site", "a").body("a")).0,
        200
    );
    let state = || (store.buckets(), store.admin_json(&["user", "list"]));
    let before = state();
    let stranger = "{Statement: {Effect: Allow, Principal: {AWS: 'arn:aws:iam:::user/eve'}, \
                    Action: 's3:ListBucket', Resource: 'arn:aws:s3:::site'}}";
    let stranger = format!("{{name: site, policy: {stranger}}}");
    for (user, bucket, expected) in [
        ("", "{name: site, absent: true}", "is not empty"),
        ("", "{name: site, owner: 1001}", "belongs to root"),
        ("", "{name: other, owner: eve}", "user eve does not exist"),
        ("", "{name: photos, lock: false}", "cannot be disabled"),
        ("", "{name: photos, versioning: off}", "cannot be suspended"),
        ("", "xn--reserved", "reserved prefix"),
        ("", &stranger, "no user matches"),
        ("{id: 1001, absent: true}", "", "owns bucket photos"),
        (
            "{id: b, access_key: 0555, secret_key: 12345678}",
            "",
            "already in use",
        ),
    ] {
        let text = format!(
            "users: [{{id: a, access_key: AAA, secret_key: 12345678}},\n  {user}]\nbuckets: [first,\n  {bucket}]"
        );
        let output = store
            .server
            .admin(&["provision", &write(&options, "bad.yaml", text)]);
        assert_eq!(output.status.code(), Some(1), "{expected}");
        let line = if user.is_empty() { 4 } else { 2 };
        assert_contains(
            &output.stderr,
            &[expected, &format!("bad.yaml: line {line},")],
        );
    }
    assert_eq!(state(), before);
}

#[test]
fn public_policy_stops_the_start_if_new_buckets_block_public_access() {
    let (_scratch, options) = one_disk();
    let options = provisioned(options, YAML).env("CAIRN_S3_BLOCK_PUBLIC_ACCESS", "true");
    let expected = ["bucket site", "BlockPublicPolicy", "store.yaml: line 16,"];
    assert_contains(&refusal(&options), &expected);
}

#[test]
fn sighup_applies_a_valid_file_and_ignores_an_invalid_one() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(options.clone(), "buckets: [first]"));
    let before = store.buckets();
    for (text, expected) in [
        ("buckets:\n- second\n- {name: third, quota: 1G}", "line 3,"),
        (
            "buckets:\n- second\n- {name: third, owner: eve}",
            "user eve",
        ),
    ] {
        write(&options, "store.yaml", text);
        store.reload(expected);
        assert_eq!(store.buckets(), before);
    }
    write(&options, "store.yaml", "buckets: [second]");
    store.reload("reloaded the provisioning files");
    let after = store.buckets();
    assert_eq!(
        (&after[0], &after[1]["name"]),
        (&before[0], &json!("second"))
    );
}

#[test]
fn lower_protection_of_a_bucket_with_objects_needs_consent() {
    let (_scratch, options) = one_disk();
    let denial = "{Statement: [{Effect: Deny, Principal: '*', Action: 's3:DeleteObject', \
                  Resource: 'arn:aws:s3:::site/*'}, {Effect: Allow, Principal: '*', \
                  Action: 's3:GetObject', Resource: 'arn:aws:s3:::site/*'}]}";
    let file = format!(
        "buckets: [{{name: site, versioning: true, policy: {denial}}},\n  \
         {{name: open, policy: download}}, {{name: vault, policy: public, lock: {{mode: compliance, days: 2}}}}]"
    );
    let store = Store::start(&provisioned(options.clone(), &file));
    for bucket in ["site", "open", "vault"] {
        let put = Request::key("PUT", bucket, "a").header("content-md5", md5_base64(b""));
        assert_eq!(store.send(put).0, 200);
    }
    for (entry, count) in [
        ("site, versioning: false", 1),
        ("site, policy: none", 1),
        ("site, policy: download", 2),
        ("site, expiry: [{days: 30}]", 1),
        ("site, expiry: [{prefix: b, days: 30}], tags: {a: b}", 0),
        ("vault, policy: download", 0),
        ("vault, lock: true", 1),
        ("vault, lock: {mode: compliance, days: 1}", 1),
        ("vault, lock: {mode: governance, years: 1}", 1),
        ("vault, lock: {mode: compliance, years: 1}", 0),
    ] {
        let path = write(
            &options,
            "next.yaml",
            format!("buckets: [{{name: {entry}}}]"),
        );
        let previews = store.admin_json(&["provision", "--dry-run", &path]);
        let losses = previews[0]["losses"].as_array();
        assert_eq!(losses.map_or(0, Vec::len), count, "{entry}: {previews}");
    }

    let file = "buckets: [{name: site, versioning: false, policy: none}, {name: vault, lock: true}, \
                {name: open, policy: public}, other]";
    write(&options, "store.yaml", file);
    store.reload("bucket vault: new objects get a weaker");
    let is_closed = || exchange(options.s3, Request::new("GET", "/site/a")).status == 403;
    assert!(wait::until(STEP_TIMEOUT, is_closed));
    assert_contains(&store.setting("site", "policy").1, &["Deny"]);
    let status = |method| exchange(options.s3, Request::new(method, "/open/a")).status;
    assert_eq!((status("GET"), status("PUT")), (200, 403));
    let is_reported = || {
        let status = store.server.admin(&["status", "--json"]).stdout;
        status.contains("provisioning-incomplete")
    };
    assert!(wait::until(STEP_TIMEOUT, is_reported));
    assert_contains(&store.setting("site", "versioning").1, &["Enabled"]);
    assert_eq!(store.setting("other", "versioning").0, 200);
}

#[test]
fn operator_sees_usage_and_sets_each_limit_of_a_quota() {
    let (_scratch, options) = one_disk();
    let store = Store::start(&provisioned(
        options,
        "buckets: [{name: site, versioning: on}]",
    ));
    let put = |key| store.send(Request::key("PUT", "site", key).body("12345")).0;
    assert_eq!((put("a"), put("a")), (200, 200));
    let quota = |options: &[&str]| {
        store.admin_json(&[&["bucket", "quota", "site"], options].concat())["quota"].clone()
    };
    assert_eq!(
        quota(&["--bytes", "1KiB"]),
        json!({"bytes": 1024, "objects": null})
    );
    assert_eq!(
        quota(&["--objects", "1"]),
        json!({"bytes": 1024, "objects": 1})
    );
    assert_eq!(
        store.admin(&["bucket", "list"]),
        "BUCKET  OWNER  OBJECTS  SIZE  STORED  GROUP  QUOTA\n\
         site    root   1        5 B   10 B    1      1.0 KiB, 1 object\n"
    );
    assert_eq!(put("b"), 403);
    assert_eq!(
        quota(&["--bytes", "none"]),
        json!({"bytes": null, "objects": 1})
    );
    assert_eq!(quota(&[]), json!({"bytes": null, "objects": 1}));
    assert_eq!(quota(&["--clear"]), json!({"bytes": null, "objects": null}));
    assert_eq!(put("b"), 200);
    let missing = store.server.admin(&["bucket", "quota", "other", "--clear"]);
    assert_contains(&missing.stderr, &["bucket other does not exist"]);
}
