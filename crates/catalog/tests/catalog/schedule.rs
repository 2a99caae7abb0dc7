//! The schedule of keys: changes that make a key due, stamps, scans, pages and costs.

use bytes::Bytes;
use cairn_catalog::{Overlay, Store};
use cairn_types::acl::Acl;
use cairn_types::id::BucketId;
use cairn_types::namespace::data::{
    KeyAction, KeyDecision, LifecycleMutation, LifecycleQuery, LifecycleView, WriteCondition,
};
use cairn_types::namespace::{DataMutation, DataReply, Mutation};
use cairn_types::object::{Content, NewObject};
use cairn_types::settings::SettingChange;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};

use crate::group::{BUCKET, Group, apply_data, inline, malformed, object, object_key};
use crate::lifecycle_steps::{FAR_FUTURE, rules, target};
use crate::purge::{drain, fence};
use crate::upload::{complete, create, create_with, put_part};
use crate::versions::{delete, with_versions};

fn cold_object() -> NewObject {
    let mut object = inline(b"x");
    object.headers.storage_class = StorageClass::Glacier;
    object
}

/// Runs one step of a scan. Returns the keys that became due, and removes them from the schedule.
fn scan_step(group: &mut Group, limit: u32) -> String {
    group.continue_scan(limit);
    let due = group.due();
    for key in due.split_whitespace() {
        group.reschedule(key, None);
    }
    due
}

#[test]
fn put_without_rules_or_classes_costs_the_same_as_under_version_5() {
    let costs = [5, 6].map(|apply_version| {
        let mut group = Group::with_bucket();
        group.apply_version = apply_version;
        let command = group.command(Mutation::Data(DataMutation::PutObject {
            bucket: BUCKET,
            key: object_key("a"),
            object: inline(b"x"),
            condition: WriteCondition::Always,
        }));
        group.store.reset_read_counts();
        let mut txn = Overlay::new(&group.store);
        apply_data(&mut txn, &command).unwrap();
        (group.store.reset_read_counts(), txn.into_writes())
    });
    assert_eq!(costs[0], costs[1]);
    let (reads, writes) = &costs[1];
    assert_eq!((reads.gets, reads.seeks, writes.len()), (7, 0, 8));
}

#[test]
fn without_rules_only_other_classes_and_scheduled_keys_become_due() {
    let mut group = Group::with_bucket();
    let upload = create_with(&mut group, "parts", cold_object().headers);
    put_part(&mut group, &upload, 1, 1).unwrap();
    assert_eq!(group.due(), "");
    complete(&mut group, &upload, 1..=1).unwrap();
    group.put("cold", cold_object()).unwrap();
    group.put_blob("standard");
    assert_eq!(group.due(), "cold parts");

    group.reschedule("cold", Some(FAR_FUTURE));
    group.reschedule("parts", None);
    assert_eq!(group.due(), "");
    group.put_blob("cold");
    group.put_blob("parts");
    assert_eq!(group.due(), "cold");
}

#[test]
fn older_commands_use_the_schedule_only_after_version_6_has_enabled_it() {
    let mut group = Group::with_bucket();
    group.apply_version = 5;
    group.set(rules(true));
    group.put("old", cold_object()).unwrap();
    assert!(group.due().is_empty() && !group.is_scanning());

    group.apply_version = 6;
    group.set(rules(true));
    group.apply_version = 5;
    group.put_blob("new");
    assert_eq!(group.due(), "new");
    group.delete(&["new"]).unwrap();
    assert_eq!(group.due(), "");
    group.audit();
}

#[test]
fn changes_that_no_rule_depends_on_leave_the_key_alone() {
    let mut group = Group::with_rules();
    let version = group.put_blob("a");
    let upload = create(&mut group, "a");
    let decision = group.decision("a", &[]);
    let target = target("a", version);
    let acl = Some(Acl::default());
    group
        .mutate(DataMutation::SetObjectAcl { target, acl })
        .unwrap();
    put_part(&mut group, &upload, 1, 1).unwrap();
    group.delete(&["missing"]).unwrap();
    group.set(rules(false));
    group.put_blob("b");
    group.decide(decision);
    assert_eq!(group.due(), "");
}

#[test]
fn key_leaves_the_schedule_with_its_last_version_or_upload() {
    let mut group = Group::with_rules();
    group.put_blob("a");
    let upload = create(&mut group, "a");
    create(&mut group, "b");
    group.delete(&["a"]).unwrap();
    assert_eq!(group.due(), "a b");
    group.mutate(DataMutation::AbortUpload { upload }).unwrap();
    assert_eq!(group.due(), "b");

    group.start_scan();
    fence(&mut group, 2).unwrap();
    assert_eq!(drain(&mut group, 3), Ok(DataReply::Drained { more: false }));
    assert!(group.due().is_empty() && !group.is_scanning());
    group.audit();
}

#[test]
fn only_added_versions_and_uploads_keep_the_actions_of_a_decision_valid() {
    type Change = fn(&mut Group);
    let changes: [(&str, Change, bool); 7] = [
        ("put", |group| _ = group.put_blob("a"), true),
        ("marker", |group| _ = delete(group, "a", None), true),
        ("upload", |group| _ = create(group, "a"), true),
        (
            "scan",
            |group| {
                group.start_scan();
                group.continue_scan(1);
            },
            true,
        ),
        (
            "tags",
            |group| _ = group.tag("a", group.newest("a").version, "keep"),
            false,
        ),
        (
            "removal",
            |group| _ = delete(group, "a", Some(NamedVersion::Null)),
            false,
        ),
        (
            "overwrite",
            |group| {
                group.set(SettingChange::Versioning(Versioning::Suspended));
                group.put_blob("a");
            },
            false,
        ),
    ];
    for (name, change, stays_valid) in changes {
        let mut group = Group::with_rules();
        group.put_blob("a");
        group.set(SettingChange::Versioning(Versioning::Enabled));
        let [old, _] = ["a"; 2].map(|key| group.put_blob(key));
        let decision = group.decision("a", &[KeyAction::RemoveNoncurrent(old)]);
        change(&mut group);
        assert_eq!(group.decide(decision), [stays_valid], "{name}");
        assert_eq!(group.due(), "a", "{name}");
    }
}

#[test]
fn stamp_from_before_a_key_left_the_schedule_is_invalid() {
    let mut group = Group::with_rules();
    let expire = [KeyAction::ExpireCurrent(group.put_blob("a"))];
    let outdated = group.decision("a", &expire);
    group.reschedule("a", None);
    assert_eq!(group.decide(group.decision("a", &expire)), [false]);
    create(&mut group, "a");
    assert_eq!(group.decide(outdated), [false]);
    let mut unassigned = group.decision("a", &expire);
    unassigned.stamp += 1;
    assert_eq!(group.decide(unassigned), [false]);
}

#[test]
fn due_key_keeps_its_place_until_a_decision_moves_it_back() {
    let mut group = Group::with_rules();
    let replaced = group.put_blob("a");
    for key in ["b", "c", "a"] {
        group.now = group.now.plus_millis(1);
        group.put_blob(key);
    }
    assert_eq!(group.due(), "a b c");
    assert!(!group.act("a", KeyAction::ExpireCurrent(replaced)));
    assert_eq!(group.due(), "b c a");
    group.reschedule("b", Some(Timestamp::from_millis(1)));
    assert_eq!(group.due(), "c a b");
    group.reschedule("c", Some(group.now.plus_millis(1)));
    assert_eq!(group.due(), "a b");
    group.now = group.now.plus_millis(1);
    assert_eq!(group.due(), "a b c");
}

#[test]
fn start_of_the_schedule_advances_among_keys_of_one_millisecond() {
    let mut group = Group::with_rules();
    for key in ["a", "b", "c"] {
        group.put_blob(key);
    }
    group.now = group.now.plus_millis(1);
    for (decided, first) in [("a", b"b\0\0"), ("b", b"c\0\0")] {
        group.reschedule(decided, None);
        let start = group.store.get(&[0x2a]).unwrap().unwrap();
        assert!(start.ends_with(first), "{start:?}");
    }
}

#[test]
fn reading_the_schedule_of_an_unversioned_bucket_needs_one_seek() {
    let mut group = Group::with_rules();
    for key in ["a", "b", "c"] {
        group.put_blob(key);
        group.reschedule(key, Some(FAR_FUTURE));
    }
    group.store.reset_read_counts();
    assert_eq!(group.due(), "");
    let reads = group.store.reset_read_counts();
    assert_eq!((reads.gets, reads.seeks, reads.nexts), (1, 1, 0));
    let all = group.due_page(None, FAR_FUTURE, 1_000);
    assert_eq!(group.store.reset_read_counts().seeks, 1);
    assert_eq!(
        group.due_page(Some(all[0].0.clone()), FAR_FUTURE, 1),
        all[1..2]
    );
}

#[test]
fn scan_visits_objects_markers_and_uploads_once() {
    let mut group = with_versions();
    for key in ["b", "b", "c", "e"] {
        group.put_blob(key);
    }
    group.delete(&["d"]).unwrap();
    for key in ["a", "a", "c", "f"] {
        create(&mut group, key);
    }
    assert_eq!(scan_step(&mut group, 2), "");
    group.set(rules(true));
    for expected in ["a b", "c d", "e f"] {
        assert!(group.is_scanning());
        assert_eq!(scan_step(&mut group, 2), expected);
    }
    assert!(!group.is_scanning());
}

#[test]
fn restarted_scan_continues_for_one_cycle_from_its_position() {
    let mut group = Group::with_bucket();
    for key in ["a", "b", "c", "d", "e"] {
        group.put_blob(key);
    }
    group.start_scan();
    assert_eq!(scan_step(&mut group, 3), "a b c");
    group.start_scan();
    for expected in ["d", "e", "a", "b"] {
        assert_eq!(scan_step(&mut group, 1), expected);
    }
    group.start_scan();
    for expected in ["c d e", "a b"] {
        assert_eq!(scan_step(&mut group, 9), expected);
    }
    assert!(!group.is_scanning());
}

#[test]
fn history_has_pages_of_1000_versions_and_the_100_oldest_uploads() {
    let mut group = with_versions();
    let versions: Vec<_> = (0..1_001).map(|_| group.put_blob("a")).collect();
    let mut uploads = Vec::new();
    for _ in 0..101 {
        group.now = group.now.plus_millis(1);
        uploads.push((create(&mut group, "a").upload, group.now));
    }
    let first = group.history("a");
    assert!(first.has_more_versions);
    assert_eq!(first.uploads, uploads[..100]);
    let listed = first.versions.iter().map(|one| &one.version);
    assert!(listed.eq(versions[1..].iter().rev()));

    delete(&mut group, "a", Some(NamedVersion::Id(versions[1])));
    let second = group.history_after("a", Some(versions[1]));
    assert!(!second.has_more_versions && second.uploads.is_empty());
    assert_eq!(second.versions[0].version, versions[0]);
}

#[test]
fn pages_end_early_if_rows_are_long() {
    let mut group = with_versions();
    group.set(rules(true));
    let long = object(1 << 16, Content::Inline(Bytes::from(vec![0; 1 << 16])));
    for key in ["a", "b", "c"].repeat(17) {
        group.put(key, long.clone()).unwrap();
    }
    let page = group.due_page(None, group.now, 1_000);
    assert_eq!((page.len(), page[0].1.versions.len()), (2, 16));
    assert!(page[0].1.has_more_versions);
}

#[test]
fn counts_out_of_range_are_refused() {
    let mut group = Group::with_rules();
    let expire = KeyAction::ExpireCurrent(group.put_blob("a"));
    let bucket = BUCKET;
    let decide = |decisions: Vec<KeyDecision>| LifecycleMutation::Decide { bucket, decisions };
    let scan = |limit| LifecycleMutation::ContinueScan { bucket, limit };
    for mutation in [
        decide(Vec::new()),
        decide(vec![group.decision("a", &[]); 1_001]),
        decide(vec![group.decision("a", &vec![expire; 501]); 2]),
        scan(0),
        scan(1_001),
        LifecycleMutation::FreeCopies(Vec::new()),
        LifecycleMutation::ForgetCopies(vec![1; 1_001]),
    ] {
        assert_eq!(group.lifecycle(mutation), Err(malformed()));
    }
}

#[test]
fn same_rules_start_a_scan_because_the_length_of_a_day_may_have_changed() {
    let mut group = Group::with_rules();
    group.set(rules(true));
    assert!(group.is_scanning());
}

#[test]
fn search_for_uploads_finds_each_bucket_with_one_once() {
    let mut group = Group::with_bucket();
    group.put_blob("object");
    let next = |group: &Group, after| group.view(LifecycleQuery::BucketWithUploads { after });
    let start = BucketId::new(0);
    let found = LifecycleView::BucketWithUploads;
    assert_eq!(next(&group, start), found(None));
    create(&mut group, "a");
    create(&mut group, "b");
    assert_eq!(next(&group, start), found(Some(BUCKET)));
    assert_eq!(next(&group, BUCKET), found(None));
}
