//! `cairn admin events` and `cairn admin bucket feed`, and consumers in the status and in the metrics.

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::wait;
use cairn_dev_tests::webhook::{DELIVERY_TIMEOUT, Webhook, rule};
use serde_json::{Value, json};

use super::{CREATED, Fixture, HOOK, OTHER, on_bucket};
use crate::encryption_keys::{admin_json, assert_refused};

impl Fixture {
    #[track_caller]
    fn command(&self, line: &str) -> Value {
        admin_json(&self.server, &line.split(' ').collect::<Vec<_>>())
    }

    #[track_caller]
    fn refuses(&self, line: &str, reason: &str) {
        assert_refused(&self.server, &line.split(' ').collect::<Vec<_>>(), reason);
    }

    /// Checks that `cairn admin status` succeeds, and returns whether it has a finding of this kind.
    #[track_caller]
    fn warns(&self, kind: &str) -> bool {
        let status = self.command("status");
        status["findings"]
            .as_array()
            .unwrap()
            .iter()
            .any(|finding| finding["kind"] == kind)
    }

    /// Runs a command, and returns the sorted keys of the events that follow it.
    #[track_caller]
    fn keys_after(&self, line: &str) -> Vec<String> {
        let before = self.hook.posts().len();
        self.command(line);
        self.wait_until_delivered();
        let posts = self.hook.posts().into_iter().skip(before);
        let mut keys: Vec<_> = posts
            .map(|post| post.json["Key"].as_str().unwrap().replace("bucket/", ""))
            .collect();
        keys.sort();
        keys
    }
}

#[test]
fn rejected_event_is_a_warning_until_it_is_skipped_and_can_be_replayed() {
    let fixture = Fixture::start(&[]);
    fixture.refuses("events replay bucket", "no notifications");
    fixture.configure(&[rule(HOOK, CREATED, ""), rule(OTHER, "ObjectRemoved:*", "")]);
    fixture.hook.reject(Some("poison"));
    fixture.put("first");
    fixture.wait_until_delivered();
    fixture.put("poison");
    fixture.wait_for_error("503");
    assert!(fixture.warns("consumer-failing") && fixture.server.is_ready());

    fixture.refuses("events skip bucket --all", "one of hook, other");
    let skipped = fixture.command(&format!("events skip bucket --target {HOOK} --count 1"));
    fixture.put("last");
    fixture.wait_until_delivered();
    assert_eq!(fixture.hook.records(2).len(), 2);
    assert!(!fixture.warns("consumer-failing"));

    fixture.hook.reject(None);
    let replay = |options: &str| format!("events replay bucket --target hook{options}");
    assert_eq!(
        fixture.keys_after(&replay(&format!(" --after {}", skipped["from"]))),
        ["last", "poison"]
    );
    assert_eq!(fixture.keys_after(&replay(" --since 0")), [""; 0]);
    for options in [" --since 1h", ""] {
        assert_eq!(
            fixture.keys_after(&replay(options)),
            ["first", "last", "poison"]
        );
    }
    fixture.refuses(&replay(" --after 99"), "--after must be from");
}

#[test]
fn test_event_reports_the_response_of_its_target() {
    let fixture = Fixture::start(&[]);
    let hook = json!({"name": "hook", "type": "webhook", "arn": HOOK});
    assert_eq!(fixture.command("events status")["targets"][0], hook);
    assert_eq!(fixture.command("events test hook"), hook);
    assert_eq!(fixture.hook.posts()[0].json["Event"], "s3:TestEvent");
    fixture.hook.reject(Some(""));
    fixture.refuses("events test hook", "503");
    fixture.refuses("events test unknown", "no target");
}

#[test]
fn overflow_of_a_feed_is_reported_until_it_is_acknowledged() {
    let fixture = Fixture::start(&[]);
    assert_eq!(fixture.command("bucket feed bucket")["is_on"], false);
    fixture.refuses("bucket feed bucket --max-bytes 0", "at least");
    fixture.command("bucket feed bucket --retention 2h");
    assert_eq!(
        fixture.command("bucket feed bucket --max-bytes 64KiB")["retention_seconds"],
        7200
    );
    fixture.configure(&[rule(HOOK, "ObjectRemoved:*", "")]);
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let keys = format!(
        "<Delete>{}</Delete>",
        format!("<Object><Key>{:01000}</Key></Object>", 0).repeat(100)
    );
    fixture.hook.reject(Some(""));
    for (method, name, body) in [
        ("PUT", "versioning", versioning.to_owned()),
        ("POST", "delete", keys),
    ] {
        fixture.send(
            on_bucket(method)
                .query(name, "")
                .header("content-md5", md5_base64(body.as_bytes()))
                .body(body),
        );
    }
    fixture.wait_for_error("503");
    fixture.hook.reject(None);

    let missed = fixture.wait_until_delivered()[0]["missed"]
        .as_u64()
        .unwrap();
    assert!(missed > 0 && fixture.warns("consumer-missed-changes"));
    assert!(fixture.hook.records(1).len() as u64 + missed >= 100);
    assert_eq!(
        fixture.command("events acknowledge bucket")["missed"],
        missed
    );
    assert!(!fixture.warns("consumer-missed-changes"));
    let feed = fixture.command("bucket feed bucket --clear");
    assert!(
        feed["is_on"] == true && feed["has_limits"] == false,
        "{feed}"
    );
}

#[test]
fn reset_drops_the_backlog_and_its_gauges() {
    const GAUGE: &str = "cairn_feed_pending_changes";
    let fixture = Fixture::start(&[("CAIRN_DEV_TEST_CONTROLS", "on")]);
    fixture.configure(&[rule(HOOK, CREATED, "")]);
    fixture.hook.reject(Some(""));
    fixture.put("a");
    let scrape = || fixture.server.scrape();
    assert!(wait::until(DELIVERY_TIMEOUT, || scrape()
        .count(GAUGE, &[("target", "hook")])
        == 1));
    fixture.command("reset");
    assert_eq!(fixture.command("events status")["consumers"], json!([]));
    assert!(wait::until(DELIVERY_TIMEOUT, || !scrape().has_metric(GAUGE)));
}

#[test]
fn variables_of_minio_add_webhooks_in_drop_in_mode_and_never_stop_the_start() {
    let receiver = Webhook::start();
    let variables = [
        ("MINIO_BROWSER", "off"),
        ("MINIO_NOTIFY_WEBHOOK_ENABLE", "on"),
        ("MINIO_NOTIFY_WEBHOOK_ENDPOINT", &receiver.url),
        ("MINIO_NOTIFY_WEBHOOK_ENABLE_MY_APP", "on"),
        ("MINIO_NOTIFY_WEBHOOK_ENDPOINT_MY_APP", &receiver.url),
        ("MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_MY_APP", "hush"),
        ("MINIO_NOTIFY_WEBHOOK_ENABLE_BROKEN", "on"),
        ("MINIO_NOTIFY_WEBHOOK_ENDPOINT_BROKEN", "hush"),
        ("MINIO_NOTIFY_WEBHOOK_ENDPOINT_DISABLED", &receiver.url),
    ];
    Fixture::start(&variables[1..]).refuses("events test my-app", "no target");
    let fixture = Fixture::start(&variables);
    fixture.refuses("events test disabled", "no target");
    fixture.configure(
        &["MY_APP", "_"].map(|name| rule(&format!("arn:minio:sqs::{name}:webhook"), CREATED, name)),
    );
    fixture.put("MY_APP");
    fixture.put("_");
    receiver.records(2);
    for post in receiver.posts() {
        assert_eq!(
            post.head.contains("Bearer hush"),
            post.json["Key"] == "bucket/MY_APP"
        );
    }
    let log = fixture.server.log();
    assert!(
        log.contains("ENABLE_BROKEN") && !log.contains("hush"),
        "{log}"
    );
}
