//! Expiration and transitions. To show that a version stays, a test waits for one that is due later.

use std::time::Instant;

use cairn_dev_tests::lifecycle::{EXPIRE_NOW, expire_after, prefix_rule, rule};

use super::{DAY, Store, object, put, with_body};

const LARGE: &str = "<ObjectSizeGreaterThan>4</ObjectSizeGreaterThan>";

#[test]
fn matching_objects_expire_after_their_days_whether_older_or_newer_than_the_rules() {
    let store = Store::start();
    store.send_all(
        ["date", "days/old", "disabled", "other"]
            .into_iter()
            .map(put),
    );
    store.send(object("PUT", "large").body(vec![7; 100_000]));
    store.set_rules(&[
        prefix_rule("date", EXPIRE_NOW),
        prefix_rule("days/", &expire_after(3)),
        prefix_rule("disabled", EXPIRE_NOW).replace("Enabled", "Disabled"),
        rule(LARGE, &expire_after(1)),
    ]);
    let start = Instant::now();
    store.send(put("days/new"));
    store.wait_for("Key", &["disabled", "other"]);
    assert!(start.elapsed() >= 3 * DAY);
    assert_eq!(store.counters(), [2, 8, 8]);
    let metrics = store.server.scrape();
    for name in ["evaluated_keys", "commands", "actions"] {
        let name = format!("cairn_lifecycle_{name}_total");
        assert!(metrics.count(&name, &[]) > 0, "{name}");
    }
}

#[test]
fn transitions_change_only_the_class_and_skip_small_objects() {
    let store = Store::start();
    store.set_versioning("Enabled");
    let body = "b".repeat(128 * 1024);
    store.send(put("small"));
    store.send_all((0..2).map(|_| with_body(object("PUT", "large"), &body)));
    let identity = || ["VersionId", "ETag", "LastModified"].map(|name| store.list(name));
    let before = identity();
    let actions = "<Transition><Days>0</Days><StorageClass>GLACIER_IR</StorageClass></Transition>\
        <Transition><Days>3</Days><StorageClass>GLACIER</StorageClass></Transition>\
        <NoncurrentVersionTransition><NoncurrentDays>1</NoncurrentDays>\
        <StorageClass>DEEP_ARCHIVE</StorageClass></NoncurrentVersionTransition>";
    store.set_rules(&[rule("", actions)]);
    store.wait_for("StorageClass", &["GLACIER", "DEEP_ARCHIVE", "STANDARD"]);
    assert_eq!(identity(), before);
    let len = body.len() as u64;
    assert_eq!(store.counters(), [2, len + 4, 2 * len + 4]);
    assert!(store.send(object("GET", "large")).text() == body);
}
