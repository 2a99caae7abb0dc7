//! Delivery while the server, the target or the bucket goes away.

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::Server;
use cairn_dev_tests::webhook::rule;

use super::{BUCKET, CREATED, Fixture, HOOK, OTHER, on_bucket};

const CHANGED: &str = "ObjectCreated:* ObjectRemoved:*";

#[test]
fn dead_target_delays_no_other_and_gets_its_events_after_a_crash() {
    let mut fixture = Fixture::start(&[]);
    fixture.configure(&[HOOK, OTHER].map(|arn| rule(arn, CHANGED, "")));
    fixture.hook.reject(Some(""));
    let mut expected = Vec::new();
    for key in ["a", "b", "c"].repeat(5) {
        fixture.put(key);
        fixture.send(Request::key("DELETE", BUCKET, key));
        expected.extend([
            format!("ObjectCreated:Put {key}"),
            format!("ObjectRemoved:Delete {key}"),
        ]);
    }
    assert_eq!(fixture.other.events(expected.len()), expected);
    fixture.wait_for_error("503");
    assert!(
        fixture
            .server
            .scrape()
            .count("cairn_events_failures_total", &[("target", "hook")])
            > 0
    );

    fixture.put("last");
    let options = fixture.server.options().clone();
    fixture.server.kill();
    fixture.hook.reject(None);
    fixture.server = Server::start(&options);

    expected.push("ObjectCreated:Put last".to_owned());
    assert_eq!(fixture.hook.events(expected.len()), expected);
    assert_eq!(fixture.other.events(expected.len()), expected);
}

#[test]
fn rejected_event_holds_back_the_later_ones_of_its_key() {
    let fixture = Fixture::start(&[]);
    fixture.configure(&[rule(HOOK, CHANGED, "")]);
    fixture.hook.reject(Some(""));
    fixture.put("a");
    fixture.send(Request::key("DELETE", BUCKET, "a"));
    fixture.put("a");
    fixture.hook.reject(Some("ObjectRemoved"));
    fixture.wait_for(|all| all[0]["pending_changes"] == 2);
    fixture.hook.wait_for_rejections(1);
    assert_eq!(fixture.hook.events(1), ["ObjectCreated:Put a"]);

    fixture.hook.reject(None);
    assert_eq!(
        fixture.hook.events(3)[1..],
        ["ObjectRemoved:Delete a", "ObjectCreated:Put a"]
    );
}

#[test]
fn backlog_keeps_the_rules_of_its_time_and_outlives_the_bucket() {
    let fixture = Fixture::start(&[]);
    fixture.hook.reject(Some("Records"));
    for prefix in [Some("a"), None, Some("b")] {
        fixture.configure(prefix.map(|prefix| rule(HOOK, CREATED, prefix)).as_slice());
        for key in ["a", "b"] {
            fixture.put(key);
            fixture.send(Request::key("DELETE", BUCKET, key));
        }
    }
    fixture.send(on_bucket("DELETE"));
    fixture.send(on_bucket("PUT"));
    fixture.put("bucket-of-the-same-name");

    fixture.hook.reject(None);
    fixture.wait_for(<[_]>::is_empty);
    assert_eq!(
        fixture.hook.events(2),
        ["ObjectCreated:Put a", "ObjectCreated:Put b"]
    );
}

#[test]
fn target_that_fell_behind_gets_the_newest_events_and_a_count_of_the_rest() {
    let fixture = Fixture::start(&[]);
    fixture.send(
        on_bucket("PUT")
            .query("change-feed", "")
            .body(r#"{"max_bytes":65536}"#),
    );
    fixture.configure(&[rule(HOOK, CREATED, "")]);
    fixture.hook.reject(Some(""));
    let mut expected = Vec::new();
    for key in (0..80).map(|number| format!("{number:01000}")) {
        fixture.put(&key);
        expected.push(format!("ObjectCreated:Put {key}"));
    }
    // This ends any batch that was read before its entries were removed.
    fixture.hook.wait_for_rejections(1);

    fixture.hook.reject(None);
    let missed: usize =
        serde_json::from_value(fixture.wait_until_delivered()[0]["missed"].take()).unwrap();
    assert!((10..70).contains(&missed), "{missed}");
    assert_eq!(fixture.hook.events(0), expected[missed..]);
}
