//! Entries of feeds: their content, their cost and their removal.

use cairn_catalog::{feed_head, feed_stamp, restore_feeds};
use cairn_types::lock::{BucketLock, LegalHold};
use cairn_types::namespace::data::{KeyAction, WriteCondition};
use cairn_types::namespace::feed::{ChangeKind, ChangeOrigin, ConsumerKind, FeedMutation, Payload};
use cairn_types::namespace::{DataMutation, Mutation, Refusal};
use cairn_types::settings::{Quota, SettingChange};
use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;
use cairn_types::version::NamedVersion;

use crate::archive::{begin_restoring, finish};
use crate::feed_steps::{CHANGES, consumer, hook, hooks, limits, subscribed};
use crate::group::{BUCKET, Group, apply_data, inline, malformed, object_key};
use crate::lifecycle_steps::{rules, target};
use crate::upload::complete_object;
use crate::versions::{delete, with_versions};

fn with_feed() -> Group {
    let mut group = with_versions();
    group.set(limits(60, 1 << 20));
    group
}

fn kinds(group: &Group) -> Vec<ChangeKind> {
    group.changes(0).iter().map(|change| change.kind).collect()
}

#[test]
fn requests_of_clients_are_recorded_under_every_apply_version() {
    use ChangeKind::{
        CompleteUpload, Delete, DeleteMarker, DeleteTags, Put, PutAcl, PutLegalHold, PutRetention,
        PutTags,
    };
    for apply_version in [1, 7, 8] {
        let mut group = with_feed();
        group.set(SettingChange::Lock(BucketLock::default()));
        group.apply_version = apply_version;
        let version = group.put_blob("a");
        group.tag("a", version, "1").unwrap();
        let target = || target("a", version);
        for mutation in [
            DataMutation::SetObjectTags {
                target: target(),
                tags: Tags::default(),
            },
            DataMutation::SetObjectAcl {
                target: target(),
                acl: None,
            },
            DataMutation::SetRetention {
                target: target(),
                retention: None,
                bypass_governance: false,
            },
            DataMutation::SetLegalHold {
                target: target(),
                legal_hold: LegalHold::Off,
            },
        ] {
            group.mutate(mutation).unwrap();
        }
        complete_object(&mut group, "a", 1);
        let named = Some(NamedVersion::Id(version));
        for version in [None, named, named] {
            delete(&mut group, "a", version);
        }
        let kinds = kinds(&group);
        assert_eq!(kinds[..5], [Put, PutTags, DeleteTags, PutAcl, PutRetention]);
        assert_eq!(
            kinds[5..],
            [PutLegalHold, CompleteUpload, DeleteMarker, Delete]
        );
        assert_eq!(group.entries(CHANGES, 0).head.bytes, 7 + (5 << 20));
        group.audit();
    }
}

#[test]
fn lifecycle_actions_are_recorded() {
    let mut group = with_feed();
    group.set(rules(true));
    group.put_blob("a");
    let version = begin_restoring(&mut group);
    let body = group.new_body(7);
    group.restore_body("a", version, 1, 0, &body).unwrap();
    let class = StorageClass::Glacier;
    let expires = group.now;
    assert!(group.act("a", finish(version, 1, expires)));
    assert!(group.act("a", KeyAction::EndRestore(version)));
    assert!(group.act("a", KeyAction::ExpireCurrent(version)));
    assert!(group.act("a", KeyAction::RemoveNoncurrent(version)));
    let expected = [
        ChangeKind::Put,
        ChangeKind::Transition(class),
        ChangeKind::RestoreRequested,
        ChangeKind::RestoreCompleted { class, expires },
        ChangeKind::RestoreExpired,
        ChangeKind::ExpireMarker,
        ChangeKind::Expire,
    ];
    assert_eq!(kinds(&group), expected);
}

#[test]
fn repeated_request_has_one_entry_with_its_origin_and_a_refused_one_has_none() {
    let mut group = with_feed();
    group.set(SettingChange::Quota(Quota {
        bytes: Some(5),
        ..Quota::default()
    }));
    let mut command = group.command(Mutation::Data(DataMutation::PutObject {
        bucket: BUCKET,
        key: object_key("a"),
        object: inline(b"12"),
        condition: WriteCondition::Always,
    }));
    command.request.origin = Some(Box::new(ChangeOrigin {
        principal: "alice".to_owned(),
        created_by: Some(ChangeKind::Copy),
        ..ChangeOrigin::default()
    }));
    apply_data(&mut group.store, &command).unwrap();
    apply_data(&mut group.store, &command).unwrap();
    assert_eq!(group.put("b", inline(b"1234")), Err(Refusal::QuotaExceeded));
    assert_eq!(kinds(&group), [ChangeKind::Copy]);
    assert_eq!(
        group.changes(0)[0].origin.as_ref(),
        command.request.origin.as_deref()
    );
    assert_eq!(feed_head(&group.store, CHANGES).unwrap(), 1);
    assert_eq!(feed_stamp(&group.store).unwrap(), 1);
}

#[test]
fn entry_costs_one_point_read_and_less_than_a_hundred_bytes() {
    let mut group = Group::with_bucket();
    let reads = |group: &mut Group, key| {
        group.store.reset_read_counts();
        group.put(key, inline(b"1")).unwrap();
        group.store.reset_read_counts()
    };
    let without = reads(&mut group, "a");
    assert_eq!(group.feed_row_count(), 0);
    group.set(hooks(&[("x", "rules")]));
    let with = reads(&mut group, "b");
    assert_eq!((with.gets, with.seeks), (without.gets + 1, 0));
    assert!(group.entries(CHANGES, 0).stored_bytes < 100);
}

#[test]
fn entry_stays_until_its_retention_is_over_and_every_consumer_has_passed_it() {
    let mut group = with_feed();
    group.set(hooks(&[("fast", ""), ("slow", "")]));
    group.delete(&["a", "b"]).unwrap();
    group.idle(30);
    group.delete(&["c", "d"]).unwrap();
    group.consume(&hook("fast"), 4);
    group.consume(&hook("slow"), 3);
    for (seconds, tail) in [(29, 0), (2, 2), (28, 2), (2, 3), (10_000_000, 3)] {
        group.idle(seconds);
        assert_eq!(group.ends(), (tail, 4));
    }
    group.consume(&hook("slow"), 1);
    assert_eq!(group.ends(), (4, 4));
}

#[test]
fn full_feed_leaves_a_consumer_behind_and_shrinks_in_bounded_steps() {
    let mut group = with_feed();
    group.set(hooks(&[("dead", "")]));
    group.delete(&["a"; 500]).unwrap();
    group.set(limits(60, 1_000));
    assert_eq!(group.ends(), (128, 500));
    group.idle(0);
    group.delete(&["a"; 500]).unwrap();
    let page = group.entries(CHANGES, 0);
    assert!((900..=1_000).contains(&page.stored_bytes));
    let batch = group.batch(&hook("dead")).unwrap();
    assert!(batch.consumer.progress.cursor < batch.consumer.tail);
    assert_eq!(batch.entries, page.entries);
    assert_eq!(page.entries[0].position.sequence, page.tail.sequence + 1);
    group.audit();
}

#[test]
fn position_from_before_a_pause_of_the_feed_is_before_its_tail() {
    let mut group = with_feed();
    group.delete(&["a"; 600]).unwrap();
    group.set(SettingChange::Feed(None));
    group.put_blob("unrecorded");
    group.set(limits(60, 1 << 20));
    group.put_blob("b");
    group.audit();
    group.idle(0);
    assert_eq!(group.ends(), (601, 602));
    assert_eq!(kinds(&group), [ChangeKind::Put]);
    assert_eq!(group.feed_row_count(), 3);
}

#[test]
fn lines_are_kept_only_for_a_consumer_and_read_in_pages_of_one_mebibyte() {
    let mut group = with_feed();
    let id = consumer(ConsumerKind::AccessLog, "");
    let append = |feed, payloads| DataMutation::Feed(FeedMutation::Append { feed, payloads });
    let lines = |len, count| vec![Payload::Lines(vec![b'\n'; len].into()); count];
    group.mutate(append(id.feed(), lines(1, 1))).unwrap();
    group.set(subscribed(id.kind, &[("", "")]));
    group.put_blob("a");
    let put = Payload::Change(Box::new(group.changes(0).remove(0)));
    for (feed, payloads) in [
        (id.feed(), lines(1, 0)),
        (id.feed(), lines(257 << 10, 1)),
        (id.feed(), lines(256 << 10, 5)),
        (CHANGES, lines(1, 1)),
        (CHANGES, vec![put]),
    ] {
        assert_eq!(group.mutate(append(feed, payloads)), Err(malformed()));
    }
    for _ in 0..2 {
        group
            .mutate(append(id.feed(), lines(256 << 10, 4)))
            .unwrap();
    }
    group.consume(&id, 1_000);
    group.idle(1);
    let page = group.entries(id.feed(), 0);
    assert_eq!((page.tail.bytes, page.head.bytes), (1 << 20, 2 << 20));
}

#[test]
fn restore_keeps_the_backlog_and_reuses_no_sequence_number() {
    let mut group = with_versions();
    let without_feed = group.store.clone();
    group.set(hooks(&[("x", "old")]));
    group.delete(&["a", "b"]).unwrap();
    group.set(hooks(&[("x", "new")]));
    group.delete(&["c"]).unwrap();
    group.consume(&hook("x"), 1);
    let with_backlog = group.store.clone();
    let backlog = group.changes(1);
    group.delete(&["lost"; 10]).unwrap();
    let (_, lost_head) = group.ends();

    for (backup, backlog) in [(without_feed, Vec::new()), (with_backlog, backlog)] {
        group.store = backup;
        restore_feeds(&mut group.store, group.now).unwrap();
        group.audit();
        group.set(hooks(&[("x", "new")]));
        let batch = group.batch(&hook("x")).unwrap();
        let cursor = batch.consumer.progress.cursor.sequence;
        assert!(batch.consumer.tail.sequence > lost_head);
        assert_eq!(group.changes(cursor), backlog);
        let with_old_rules = batch.periods.last().unwrap().after - cursor;
        assert_eq!(with_old_rules, u64::from(!backlog.is_empty()));
        group.idle(100_000);
    }
}

#[test]
fn shortening_drops_the_oldest_entries_and_keeps_the_limits() {
    let mut group = with_feed();
    group.apply_version = cairn_types::namespace::FEED_TOTAL_VERSION;
    group.set(hooks(&[("hook", "rules")]));
    for _ in 0..10 {
        group.put_blob("a");
    }
    let max_bytes = group.entries(CHANGES, 0).stored_bytes * 35 / 100;
    let shorten = FeedMutation::Shorten {
        feed: CHANGES,
        max_bytes,
    };
    group.mutate(DataMutation::Feed(shorten)).unwrap();
    assert_eq!(group.ends(), (7, 10));
    group.put_blob("a");
    assert_eq!(group.ends(), (7, 11));
}
