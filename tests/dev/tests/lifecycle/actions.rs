//! Each action and filter. To show that a version stays, a test waits for one that is due later.

use std::time::{Duration, Instant};

use cairn_dev_tests::lifecycle::{EXPIRE_NOW, expire_after, prefix_rule, rule};
use cairn_dev_tests::{wait, xml};
use jiff::Timestamp;

use super::{DAY, Store, bucket, expire_noncurrent, object, put, with_body};

const TAG: &str = "<Tag><Key>temporary</Key><Value>yes</Value></Tag>";
const LARGE: &str = "<ObjectSizeGreaterThan>4</ObjectSizeGreaterThan>";
const REMOVE_MARKERS: &str =
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>";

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
    store.wait_for("versions", "Key", &["disabled", "other"]);
    assert!(start.elapsed() >= 3 * DAY);
    assert_eq!(store.counters(), [2, 8, 8]);
}

#[test]
fn tags_count_as_they_are_when_the_object_is_due() {
    let store = Store::start();
    let tagged = |key| put(key).header("x-amz-tagging", "temporary=yes");
    store.set_rules(&[rule(TAG, &expire_after(6))]);
    store.send_all([put("tagged-later"), tagged("untagged")].into_iter());
    store.send(object("DELETE", "untagged").query("tagging", ""));
    store.send(tagged("last"));
    store.wait_for("versions", "Key", &["tagged-later", "untagged"]);
    let tags = format!("<Tagging><TagSet>{TAG}</TagSet></Tagging>");
    store.send(with_body(
        object("PUT", "tagged-later").query("tagging", ""),
        &tags,
    ));
    store.wait_for("versions", "Key", &["untagged"]);
}

#[test]
fn changed_and_removed_rules_apply_to_scheduled_objects() {
    let store = Store::start();
    let set_days = |a, b| {
        let rules = [("a", a), ("b", b)];
        store.set_rules(&rules.map(|(key, days)| prefix_rule(key, &expire_after(days))));
    };
    let put_and_schedule = |key| {
        let evaluated = store.metric("evaluated_keys");
        store.send(put(key));
        store.wait_for_metric("evaluated_keys", evaluated + 1);
    };
    set_days(6, 9999);
    put_and_schedule("a");
    put_and_schedule("b");
    set_days(9999, 7);
    store.wait_for("versions", "Key", &["a"]);

    put_and_schedule("b");
    store.send(bucket("DELETE").query("lifecycle", ""));
    store.pass_days(8);
    assert_eq!(store.list("versions", "Key"), ["a", "b"]);
}

#[test]
fn versioned_key_gets_a_marker_then_loses_its_versions_and_the_marker() {
    let store = Store::start();
    store.set_versioning("Enabled");
    let ids = [(); 3].map(|()| store.create_version(put("key")));
    store.set_rules(&[rule("", &expire_noncurrent(Some(1)))]);
    store.wait_for("versions", "VersionId", &[&ids[2], &ids[1]]);
    store.set_rules(&[rule("", &expire_after(1))]);
    store.wait_for("versions", "Key", &["key"; 3]);
    assert_eq!(store.counters(), [0, 0, 8]);
    store.set_rules(&[rule("", &(expire_noncurrent(None) + REMOVE_MARKERS))]);
    store.wait_for("versions", "Key", &[]);
    store.send(bucket("DELETE"));
}

#[test]
fn expiration_under_suspended_versioning_replaces_only_the_null_version() {
    let store = Store::start();
    store.set_versioning("Enabled");
    let old = store.create_version(put("key"));
    store.set_versioning("Suspended");
    store.send(with_body(object("PUT", "key"), "null version"));
    store.set_rules(&[rule("", &expire_after(1))]);
    store.wait_for("versions", "Size", &["4"]);
    assert_eq!(store.list("versions", "VersionId"), ["null", &old]);
}

#[test]
fn locked_versions_stay_until_their_locks_end() {
    let store = Store::start();
    store.send(bucket("DELETE"));
    store.send(bucket("PUT").header("x-amz-bucket-object-lock-enabled", "true"));
    store.set_rules(&[rule("", &expire_noncurrent(None))]);
    let held = store.create_version(put("key").header("x-amz-object-lock-legal-hold", "ON"));
    let until = Timestamp::now() + Duration::from_secs(3);
    let retained = put("key").header("x-amz-object-lock-mode", "GOVERNANCE");
    store.send(retained.header("x-amz-object-lock-retain-until-date", until.to_string()));
    let current = store.create_version(put("key"));
    store.wait_for("versions", "VersionId", &[&current, &held]);
    assert!(Timestamp::now() >= until);

    let release = object("PUT", "key")
        .query("legal-hold", "")
        .query("versionId", held);
    store.send(with_body(
        release,
        "<LegalHold><Status>OFF</Status></LegalHold>",
    ));
    store.wait_for("versions", "VersionId", &[&current]);
}

#[test]
fn uploads_and_objects_are_removed_only_while_the_collector_is_on() {
    let store = Store::start();
    let create = |key| object("POST", key).query("uploads", "");
    store.send(create("other"));
    // One evaluation sees only 100 uploads of a key.
    store.send_all((0..110).map(|_| create("tmp")));
    let id = xml::text(&store.send(create("tmp")).body, "UploadId").unwrap();
    store.send(put("tmp").query("uploadId", id).query("partNumber", "1"));
    store.admin(&["collector", "off"]);
    let abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation>\
        </AbortIncompleteMultipartUpload>";
    store.send(put("tmp"));
    store.set_rules(&[prefix_rule("tmp", abort), rule("", EXPIRE_NOW)]);
    assert!(!wait::until(4 * DAY, || store.metric("actions") > 0));
    assert_eq!(store.list("uploads", "Key").len(), 112);
    store.admin(&["collector", "on"]);
    store.wait_for("uploads", "Key", &["other"]);
    store.wait_for("versions", "Key", &[]);
    assert_eq!(store.counters(), [0, 0, 0]);
}

#[test]
fn transitions_change_only_the_class_and_skip_small_objects() {
    let store = Store::start();
    store.set_versioning("Enabled");
    let body = "b".repeat(128 * 1024);
    store.send(put("small"));
    store.send_all((0..2).map(|_| with_body(object("PUT", "large"), &body)));
    let identity =
        || ["VersionId", "ETag", "LastModified"].map(|name| store.list("versions", name));
    let before = identity();
    let actions = "<Transition><Days>0</Days><StorageClass>GLACIER_IR</StorageClass></Transition>\
        <Transition><Days>3</Days><StorageClass>GLACIER</StorageClass></Transition>\
        <NoncurrentVersionTransition><NoncurrentDays>1</NoncurrentDays>\
        <StorageClass>DEEP_ARCHIVE</StorageClass></NoncurrentVersionTransition>";
    store.set_rules(&[rule("", actions)]);
    store.wait_for(
        "versions",
        "StorageClass",
        &["GLACIER", "DEEP_ARCHIVE", "STANDARD"],
    );
    assert_eq!(identity(), before);
    assert!(store.send(object("GET", "large")).text() == body);
}
