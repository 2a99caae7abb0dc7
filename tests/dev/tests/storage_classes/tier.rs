//! Archiving to a cold tier, restores, and failures of either side.

mod watching;

use std::fs;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server};
use cairn_dev_tests::xml;

use super::relay::Relay;
use super::{
    CLASS, admin, all_have_class, bucket, eventually, md5, object, put_parts, send,
    start_with_bucket, succeed, transition_all, with_short_days,
};
use crate::fixture::{BUCKET, KIB, MIB};
use crate::shared_data::move_in_parts;

/// Days of a restore that outlasts each test.
const LONG: u32 = 10_000;

/// Start of the key of the store's mark in the tier.
const MARK: &str = "copies/mark-";

/// Mark of another copy of the store, which was promoted.
const FOREIGN_MARK: &str = r#"{"history_ms": 7, "count": 50, "token": 1}"#;

const MAP_GLACIER: &str = "storage-class set GLACIER --tier cold";

/// Server whose class `GLACIER` is mapped to another server, which it reaches through a relay.
struct Pair {
    server: Server,
    tier: Server,
    relay: Relay,
    _scratches: [Scratch; 2],
}

impl Pair {
    fn start(label: &str) -> Self {
        Self::start_with(label, |_, options| options)
    }

    fn start_with(label: &str, configure: impl FnOnce(&Scratch, Options) -> Options) -> Self {
        let own = Scratch::new(label);
        let remote = Scratch::new(&format!("{label}-remote"));
        let tier = start_with_bucket(&Options::new(&remote, remote.disks(1)));
        let relay = Relay::start(tier.options().s3);
        let secret = own.path().join("secret");
        fs::write(&secret, SECRET_KEY).unwrap();
        let options = with_short_days(Options::new(&own, own.disks(3)))
            .env("CAIRN_TIERS_COLD_URL", &format!("s3://{BUCKET}/copies"))
            .env(
                "CAIRN_TIERS_COLD_ENDPOINT",
                &format!("http://{}", relay.address),
            )
            .env("CAIRN_TIERS_COLD_ACCESS_KEY", ACCESS_KEY)
            .env("CAIRN_TIERS_COLD_SECRET_KEY_FILE", secret.to_str().unwrap());
        let server = start_with_bucket(&configure(&own, options));
        admin(&server, MAP_GLACIER);
        Self {
            server,
            tier,
            relay,
            _scratches: [own, remote],
        }
    }

    fn copies(&self) -> Vec<String> {
        let mut keys = xml::texts(&succeed(&self.tier, bucket("GET")).body, "Key");
        keys.retain(|key| !key.starts_with(MARK));
        keys
    }

    fn open_uploads(&self) -> usize {
        let listed = succeed(&self.tier, bucket("GET").query("uploads", ""));
        xml::texts(&listed.body, "UploadId").len()
    }
}

#[test]
fn objects_of_all_kinds_are_archived_restored_and_deleted() {
    let pair = Pair::start("tier-round");
    let server = &pair.server;
    let lens = [
        ("empty", 0),
        ("inline", 16 * KIB),
        ("large", 9 * MIB + 1),
        ("sse-c", 100 * KIB),
        ("parts", 5 * MIB + 100),
        ("sliced", 6 * MIB + 100),
    ];
    let objects = lens.map(|(key, len)| (key, Pattern::of(key, 0, len)));
    for (key, pattern) in &objects[..4] {
        succeed(server, keyed("PUT", key).body(pattern.bytes()));
    }
    put_parts(server, "parts", "STANDARD", objects[4].1.parts(5 * MIB));
    succeed(server, object("PUT", "old").body(objects[5].1.bytes()));
    move_in_parts(server, "old", "sliced");
    let heads = || {
        objects.map(|(key, _)| {
            let head = succeed(server, keyed("HEAD", key));
            ["etag", "last-modified", "content-length"]
                .map(|name| head.header(name).unwrap().to_owned())
        })
    };
    let has_no_shards = || server.scrape().count("cairn_disk_live_bytes", &[]) == 0;
    let before = heads();

    transition_all(server, "GLACIER");
    eventually(server, || {
        all_have_class(server, "GLACIER") && has_no_shards()
    });
    assert_eq!(heads(), before);
    assert_eq!(pair.copies().len(), objects.len());
    for copy in pair.copies() {
        let stored = succeed(&pair.tier, object("GET", &copy)).body;
        for (key, pattern) in &objects[1..] {
            let clear = pattern.range(0..16);
            assert!(
                stored.windows(16).take(1000).all(|window| window != clear),
                "{key}"
            );
        }
    }
    let copy = || object("PUT", "copy").header("x-amz-copy-source", format!("{BUCKET}/inline"));
    assert_eq!(send(server, copy()).code().unwrap(), "InvalidObjectState");

    for (key, pattern) in &objects {
        assert!(is_archived(server, key), "{key}");
        assert_eq!(restore(server, key, LONG), 202);
        await_restore(server, key, &pattern.bytes());
    }
    assert_eq!(heads(), before);
    succeed(server, copy());
    succeed(server, object("DELETE", "copy"));

    for (key, _) in objects {
        assert_eq!(restore(server, key, 1), 200);
        eventually(server, || is_archived(server, key));
        assert_eq!(restore_header(server, key), "");
    }
    eventually(server, has_no_shards);
    assert_eq!(restore(server, "parts", LONG), 202);
    await_restore(server, "parts", &objects[4].1.bytes());

    for (key, _) in objects {
        succeed(server, object("DELETE", key));
    }
    succeed(server, bucket("DELETE"));
    eventually(server, || pair.copies().is_empty() && has_no_shards());
    assert_eq!(server.error_lines(), Vec::<String>::new());
}

/// Without encryption, only the digest can reveal the damage.
#[test]
fn damaged_or_missing_copy_is_not_restored_until_it_is_put_back() {
    let mut pair = Pair::start("tier-damage");
    let options = pair.server.options().clone();
    pair.server.kill();
    pair.server = Server::start(&options.env("CAIRN_ENCRYPTION_ENABLED", "false"));
    let server = &pair.server;
    let tier = &pair.tier;
    let content = put_cold(server, "key", 100 * KIB);
    eventually(server, || is_archived(server, "key"));
    let copy = pair.copies().remove(0);
    let mut flipped = content.to_vec();
    flipped[70_000] ^= 1;
    for (damage, reason) in [
        (object("PUT", &copy).body(flipped), "the copy is damaged"),
        (
            object("PUT", &copy).body(content.slice(1..)),
            "bytes instead of",
        ),
        (object("DELETE", &copy), "NoSuchKey"),
    ] {
        succeed(tier, damage);
        assert_eq!(restore(server, "key", LONG), 202);
        eventually(server, || server.log().contains(reason));
        assert!(is_archived(server, "key"));
        assert_eq!(restore_header(server, "key"), "ongoing-request=\"true\"");
        assert_listed(server, "<IsRestoreInProgress>true<");
        assert_eq!(restore(server, "key", LONG), 409);
        eventually(server, || problems(server) == ["unreadable-versions"]);

        succeed(tier, object("PUT", &copy).body(content.clone()));
        await_restore(server, "key", &content);
        eventually(server, || problems(server).is_empty());
        assert_listed(server, ">false</IsRestoreInProgress><RestoreExpiryDate>");
        assert_eq!(restore(server, "key", 1), 200);
        eventually(server, || is_archived(server, "key"));
    }
    assert!(failures(server, "restore") >= 3);
}

#[test]
fn tier_that_is_away_only_delays_the_work_and_outlasts_its_variables() {
    let mut pair = Pair::start("tier-away");
    let server = &pair.server;
    let [old, _] = ["old", "deleted"].map(|key| put_cold(server, key, 100 * KIB));
    eventually(server, || {
        is_archived(server, "old") && is_archived(server, "deleted")
    });
    let options = server.options().clone();
    let tier_options = pair.tier.options().clone();
    let all_fail = |server: &Server| {
        ["archive", "restore", "delete"]
            .iter()
            .all(|operation| failures(server, operation) > 0)
    };

    pair.tier.kill();
    let new = put_cold(server, "new", 100 * KIB);
    assert_eq!(restore(server, "old", LONG), 202);
    succeed(server, object("DELETE", "deleted"));
    eventually(server, || all_fail(server));
    assert!(succeed(server, object("GET", "new")).body == new);

    pair.server.kill();
    pair.tier = Server::start(&tier_options);
    let mut without_tier = options.clone();
    without_tier
        .environment
        .retain(|(name, _)| !name.starts_with("CAIRN_TIERS"));
    pair.server = Server::start(&without_tier);
    let server = &pair.server;
    eventually(server, || {
        all_fail(server) && server.log().contains("set tiers.cold.url")
    });
    let empty_place = format!("tiers.cold.url=s3://{BUCKET}/empty");
    let refusal = server
        .admin(&["config", "set", &empty_place, "--force", "--yes"])
        .stderr;
    assert!(refusal.contains("copy all objects"), "{refusal}");
    admin(
        server,
        &format!("config set tiers.cold.url=s3://{BUCKET}/copies"),
    );
    await_restore(server, "old", &old);
    eventually(server, || {
        is_archived(server, "new") && pair.copies().len() == 2
    });
    assert_stays_with_its_objects(&pair);
}

/// Tries to remove and to move a tier that has two versions, and is not pinned.
fn assert_stays_with_its_objects(pair: &Pair) {
    let server = &pair.server;
    let assert_refused = |command: &str, reason: &str| {
        let ran = server.admin(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(ran.status.code(), Some(1), "{}", ran.stdout);
        assert!(ran.stderr.contains(reason), "{}", ran.stderr);
    };
    let contents = "holds 2 archived versions";
    for command in ["storage-class unset GLACIER", "storage-class list"] {
        let output = admin(server, command);
        assert!(output.contains(contents), "{output}");
    }
    assert_refused("config unset tiers.cold --force --yes", contents);

    let move_to = |prefix: &str| format!("config set tiers.cold.url=s3://{BUCKET}/{prefix}");
    let mut moved = Vec::new();
    for copy in pair.copies() {
        assert_refused(&(move_to("moved") + " --force --yes"), "copy all objects");
        let key = copy.replace("copies/", "moved/");
        let content = succeed(&pair.tier, object("GET", &copy)).body;
        succeed(&pair.tier, object("PUT", &key).body(content));
        moved.push(key);
    }
    admin(server, &move_to("moved"));

    // A tier that has lost its objects can be given up.
    for key in &moved {
        succeed(&pair.tier, object("DELETE", key));
    }
    assert_refused(&move_to("empty"), "will count as lost");
    admin(server, &(move_to("empty") + " --yes"));
    for key in ["old", "new"] {
        succeed(server, object("DELETE", key));
    }
    let is_removed = || {
        server
            .admin(&["config", "unset", "tiers.cold"])
            .status
            .success()
    };
    eventually(server, is_removed);
}

#[test]
fn kill_during_an_upload_or_a_restore_loses_nothing_and_leaves_nothing() {
    let mut pair = Pair::start("tier-kill");
    let options = pair.server.options().clone();
    let content = Pattern::of("key", 0, 11 * MIB);
    pair.relay.allow(9 * MIB);
    put_parts(&pair.server, "key", "GLACIER", content.parts(5 * MIB));
    eventually(&pair.server, || pair.relay.is_stalled());
    assert_eq!(pair.open_uploads(), 1);
    assert!(succeed(&pair.server, object("GET", "key")).body == content.bytes());
    pair.server.kill();
    pair.relay.allow(u64::MAX);
    pair.server = Server::start(&options);
    eventually(&pair.server, || {
        is_archived(&pair.server, "key") && pair.open_uploads() == 0
    });
    assert_eq!(pair.copies().len(), 1);

    pair.relay.allow(9 * MIB);
    assert_eq!(restore(&pair.server, "key", LONG), 202);
    eventually(&pair.server, || pair.relay.is_stalled());
    assert!(is_archived(&pair.server, "key"));
    pair.server.kill();
    pair.relay.allow(u64::MAX);
    await_restore(&Server::start(&options), "key", &content.bytes());
}

#[test]
fn overwrite_during_the_upload_wins_and_the_copy_is_deleted() {
    let pair = Pair::start("tier-overwrite");
    let server = &pair.server;
    pair.relay.allow(50 * KIB);
    put_cold(server, "key", 100 * KIB);
    eventually(server, || pair.relay.is_stalled());
    succeed(server, object("PUT", "key").body("new"));
    pair.relay.allow(u64::MAX);
    eventually(server, || {
        server
            .scrape()
            .count("cairn_tier_deleted_copies_total", &[])
            == 1
    });
    assert_eq!(pair.copies(), Vec::<String>::new());
    assert_eq!(succeed(server, object("GET", "key")).text(), "new");
}

#[test]
fn warning_of_kept_space_outlasts_a_restart_and_ends_with_a_rule_that_frees_it() {
    let mut pair = Pair::start("tier-kept");
    let configure = |tier: &Server, setting, body: &'static str| {
        let put = bucket("PUT").query(setting, "");
        succeed(
            tier,
            put.header("content-md5", md5(body.as_bytes())).body(body),
        );
    };
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
                <Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    configure(&pair.tier, "versioning", versioning);
    configure(&pair.tier, "object-lock", lock);
    let warns = |server: &Server| server.admin_status().contains("tier-keeps-space");
    put_cold(&pair.server, "key", KIB);
    eventually(&pair.server, || is_archived(&pair.server, "key"));
    succeed(&pair.server, object("DELETE", "key"));
    eventually(&pair.server, || warns(&pair.server));

    let options = pair.server.options().clone();
    pair.server.kill();
    let mut without_tier = options.clone();
    let variables = &mut without_tier.environment;
    variables.retain(|(name, _)| !name.starts_with("CAIRN_TIERS"));
    let server = Server::start(&without_tier);
    eventually(&server, || server.admin_status().contains("tier-missing"));
    server.kill();
    pair.server = Server::start(&options);
    eventually(&pair.server, || warns(&pair.server));

    let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter></Filter><NoncurrentVersionExpiration>\
                <NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>";
    configure(&pair.tier, "lifecycle", rule);
    eventually(&pair.server, || !warns(&pair.server));
}

#[test]
fn mapping_archives_existing_versions_and_they_stay_restorable_without_it() {
    let pair = Pair::start("tier-existing");
    let server = &pair.server;
    admin(server, "storage-class unset GLACIER");
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    succeed(
        server,
        bucket("PUT").query("versioning", "").body(versioning),
    );
    put_cold(server, "key", KIB);
    let content = put_cold(server, "key", 100 * KIB);
    assert!(!is_archived(server, "key"));

    let refused = server.admin(&MAP_GLACIER.split(' ').collect::<Vec<_>>());
    assert!(refused.stderr.contains("has objects of GLACIER") && !refused.status.success());
    admin(server, &format!("{MAP_GLACIER} --yes"));
    eventually(server, || {
        is_archived(server, "key") && pair.copies().len() == 2
    });
    admin(server, "storage-class unset GLACIER");
    assert_eq!(restore(server, "key", LONG), 202);
    await_restore(server, "key", &content);
}

#[test]
fn store_whose_tier_was_taken_over_only_reads_it_and_expires_nothing_until_it_is_promoted() {
    let pair = Pair::start("tier-takeover");
    let server = &pair.server;
    let [kept, _] = ["kept", "deleted"].map(|key| put_cold(server, key, KIB));
    eventually(server, || {
        is_archived(server, "kept") && is_archived(server, "deleted")
    });
    let mark = lose_to_another_copy(&pair);
    put_cold(server, "new", KIB);
    succeed(server, object("PUT", "expiring").body("old"));
    let rules = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>expiring</Prefix></Filter>\
                 <Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>";
    let put = bucket("PUT").query("lifecycle", "");
    succeed(
        server,
        put.header("content-md5", md5(rules.as_bytes())).body(rules),
    );
    assert_eq!(restore(server, "kept", LONG), 202);
    await_restore(server, "kept", &kept);
    let planned = admin(server, "promote --dry-run");
    assert!(
        planned.contains(&format!("rules of bucket {BUCKET}")) && planned.contains("tier cold")
    );
    succeed(server, object("GET", "expiring"));
    assert!(!is_archived(server, "new"));
    let before = pair.copies();
    assert_eq!(before.len(), 2);

    admin(server, "promote");
    eventually(server, || {
        server.admin_status().contains("tier-keeps-space")
    });
    let refused = server.admin(&["accept-place", "tiers.cold"]);
    assert!(refused.stderr.contains("switched off") && !refused.status.success());
    assert!(before.iter().all(|copy| pair.copies().contains(copy)));
    admin(server, "accept-place tiers.cold --yes");
    eventually(server, || {
        let copies = pair.copies();
        is_archived(server, "new")
            && send(server, object("GET", "expiring")).status == 404
            && before.iter().any(|copy| !copies.contains(copy))
    });
    assert_ne!(
        succeed(&pair.tier, object("GET", &mark)).text(),
        FOREIGN_MARK
    );
    assert!(!server.admin_status().contains("other-copy"));
}

#[test]
fn promoted_store_writes_nothing_to_a_tier_that_lacks_one_of_its_objects() {
    let pair = Pair::start("tier-abandoned");
    let server = &pair.server;
    let archive = |key| {
        put_cold(server, key, KIB);
        eventually(server, || is_archived(server, key));
    };
    archive("moved");
    let moved = pair.copies();
    archive("left");
    archive("deleted");
    lose_to_another_copy(&pair);
    for copy in moved {
        succeed(&pair.tier, object("DELETE", &copy));
    }
    let left = pair.copies();
    put_cold(server, "new", KIB);

    admin(server, "promote");
    eventually(server, || server.admin_status().contains("has moved since"));
    assert_eq!(pair.copies(), left);

    admin(server, "accept-place tiers.cold");
    eventually(server, || is_archived(server, "new"));
}

/// Leaves the mark of a promoted copy in the tier, and lets the store find it by the deletion of the archived object
/// `deleted`. Returns the mark's name.
fn lose_to_another_copy(pair: &Pair) -> String {
    let server = &pair.server;
    let status: serde_json::Value = serde_json::from_str(&server.admin_status()).unwrap();
    let mark = format!("{MARK}{}-cold", status["cluster"].as_str().unwrap());
    succeed(&pair.tier, object("PUT", &mark).body(FOREIGN_MARK));
    succeed(server, object("DELETE", "deleted"));
    eventually(server, || {
        server.admin_status().contains("another copy was promoted")
    });
    mark
}

/// Creates a request for an object, with the customer's key if the object is `sse-c`.
fn keyed(method: &'static str, key: &str) -> Request {
    const SECRET: [u8; 32] = [7; 32];
    if key != "sse-c" {
        return object(method, key);
    }
    let name = |suffix| format!("x-amz-server-side-encryption-customer-{suffix}");
    object(method, key)
        .header(&name("algorithm"), "AES256")
        .header(&name("key"), BASE64_STANDARD.encode(SECRET))
        .header(&name("key-md5"), md5(&SECRET))
}

/// Stores an object of the class `GLACIER`, and returns its bytes.
fn put_cold(server: &Server, key: &str, len: u64) -> Bytes {
    let content = Pattern::of(key, 0, len).bytes();
    succeed(
        server,
        object("PUT", key)
            .header(CLASS, "GLACIER")
            .body(content.clone()),
    );
    content
}

fn is_archived(server: &Server, key: &str) -> bool {
    let response = send(server, keyed("GET", key).header("range", "bytes=0-0"));
    response.status == 403 && response.code().unwrap() == "InvalidObjectState"
}

/// Requests a restore, and returns the status of the response.
fn restore(server: &Server, key: &str, days: u32) -> u16 {
    let body = format!("<RestoreRequest><Days>{days}</Days></RestoreRequest>");
    send(server, object("POST", key).query("restore", "").body(body)).status
}

/// Asserts that each kind of listing contains a text if it is to include `RestoreStatus`.
fn assert_listed(server: &Server, text: &str) {
    for (name, value) in [("prefix", ""), ("list-type", "2"), ("versions", "")] {
        let list = object("GET", "")
            .query(name, value)
            .header("x-amz-optional-object-attributes", "RestoreStatus");
        assert!(succeed(server, list).text().contains(text), "{name}");
    }
}

fn restore_header(server: &Server, key: &str) -> String {
    let head = succeed(server, keyed("HEAD", key));
    head.header("x-amz-restore").unwrap_or_default().to_owned()
}

#[track_caller]
fn await_restore(server: &Server, key: &str, content: &[u8]) {
    eventually(server, || {
        restore_header(server, key).starts_with("ongoing-request=\"false\", expiry-date=")
    });
    assert!(succeed(server, keyed("GET", key)).body == content, "{key}");
}

fn failures(server: &Server, operation: &str) -> u64 {
    let labels = [("tier", "cold"), ("operation", operation)];
    server.scrape().count("cairn_tier_failures_total", &labels)
}

/// Returns the kinds of the problems in the status that concern the tier.
fn problems(server: &Server) -> Vec<String> {
    let status: serde_json::Value = serde_json::from_str(&server.admin_status()).unwrap();
    let findings = status["findings"].as_array().unwrap().iter();
    findings
        .filter(|finding| finding["subject"] == "cold" && finding["warning"] == false)
        .map(|finding| finding["kind"].as_str().unwrap().to_owned())
        .collect()
}
