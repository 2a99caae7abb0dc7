//! Repeated and expired requests, the cleanup after commands, the clock and the apply version.

use cairn_catalog::{APPLY_VERSION, ApplyError, apply, group_clock, has_pending_cleanup};
use cairn_testkit::BTreeStore;
use cairn_types::id::GroupId;
use cairn_types::name::BucketName;
use cairn_types::namespace::{
    Command, DataMutation, DataQuery, DataReply, Mutation, Query, Refusal, RootMutation, RootQuery,
};
use cairn_types::time::Timestamp;

use crate::group::{BUCKET, GROUP, Group, MutationResult, REMOVED, apply_data, inline, object_key};

const MINUTE_MS: u64 = 60_000;

fn put(group: &mut Group, key: &str) -> Command {
    group.command(Mutation::Data(DataMutation::PutObject {
        bucket: BUCKET,
        key: object_key(key),
        object: inline(b"x"),
        condition: cairn_types::namespace::data::WriteCondition::IfAbsent,
    }))
}

/// Counts the rows in the request table and in the request expiry table.
fn request_rows(store: &BTreeStore) -> usize {
    let keys = store.rows().map(|(key, _)| key[0]);
    keys.filter(|table| [3, 4].contains(table)).count()
}

#[test]
fn repeated_request_gets_same_reply_for_ten_minutes() {
    let mut group = Group::with_bucket();
    let mut command = put(&mut group, "a");
    let first = apply_data(&mut group.store, &command);
    assert!(matches!(first, Ok(DataReply::Committed(_))));

    for minutes in [0, 1, 10] {
        command.proposed = group.now.plus_millis(minutes * MINUTE_MS);
        assert_eq!(
            apply_data(&mut group.store, &command),
            first,
            "{minutes} minutes"
        );
    }
    assert_eq!(group.counters().objects, 1);
    assert_eq!(group.delete(&["a"]), Ok(DataReply::Deleted(vec![REMOVED])));

    command.proposed = group.now.plus_millis(10 * MINUTE_MS + 1);
    for _ in 0..2 {
        let rows = request_rows(&group.store);
        assert!(is_too_old(&apply_data(&mut group.store, &command)));
        assert!(request_rows(&group.store) <= rows);
    }
    assert_eq!(group.counters().objects, 0);
}

#[test]
fn reason_of_refusal_is_returned_once_and_not_stored() {
    let mut group = Group::with_bucket();
    let horizon = group.now.plus_millis(1);
    let raise = Mutation::Data(DataMutation::RaiseHorizon { horizon });
    let command = group.command(raise);
    let mut reasons = [(); 2].map(|()| {
        let applied = apply(&mut group.store, GROUP, &command).unwrap();
        match applied.result {
            Err(Refusal::Malformed { reason }) => reason,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(reasons[1], "");
    let text = std::mem::take(&mut reasons[0]);
    assert!(!text.is_empty());
    let contains_reason = |value: &[u8]| {
        let mut windows = value.windows(text.len());
        windows.any(|window| window == text.as_bytes())
    };
    assert!(!group.store.rows().any(|(_, value)| contains_reason(value)));
}

#[test]
fn refused_request_stays_refused_when_repeated() {
    let mut group = Group::with_bucket();
    assert!(group.put("a", inline(b"y")).is_ok());
    let mut command = put(&mut group, "a");
    let refused = Err(Refusal::PreconditionFailed);
    assert_eq!(apply_data(&mut group.store, &command), refused);

    assert!(group.delete(&["a"]).is_ok());
    command.random += 1;
    assert_eq!(apply_data(&mut group.store, &command), refused);
}

#[test]
fn request_with_clock_ahead_is_remembered_until_it_expires() {
    let mut group = Group::with_bucket();
    let mut command = put(&mut group, "a");
    command.request.id_created_at = group.now.plus_millis(5 * MINUTE_MS);
    let first = apply_data(&mut group.store, &command);
    assert!(first.is_ok());

    let later = group.now.plus_millis(15 * MINUTE_MS);
    group.now = later;
    assert_eq!(group.mutate(DataMutation::RunCleanup), Ok(DataReply::Done));
    command.proposed = later;
    assert_eq!(apply_data(&mut group.store, &command), first);
    command.proposed = later.plus_millis(1);
    assert!(is_too_old(&apply_data(&mut group.store, &command)));
}

#[test]
fn request_too_far_in_future_is_refused_and_does_not_delay_cleanup() {
    let mut group = Group::with_bucket();
    let mut command = put(&mut group, "a");
    command.request.id_created_at = group.now.plus_millis(10 * MINUTE_MS + 1);
    let clock = group.now;
    for _ in 0..2 {
        let rows = request_rows(&group.store);
        let refused = apply_data(&mut group.store, &command);
        assert_eq!(refused, Err(Refusal::RequestTooNew { clock }));
        assert_eq!(request_rows(&group.store), rows);
    }
    command.request.id_created_at = group.now.plus_millis(10 * MINUTE_MS);
    assert!(apply_data(&mut group.store, &command).is_ok());
    group.now = group.now.plus_millis(21 * MINUTE_MS);
    assert!(has_pending_cleanup(&group.store, group.now).unwrap());
    assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    assert_eq!(request_rows(&group.store), 0);
}

#[test]
fn expired_requests_are_removed_faster_than_new_ones_arrive() {
    let mut group = Group::with_bucket();
    for index in 0..300 {
        assert!(group.put(&format!("{index}"), inline(b"x")).is_ok());
    }
    assert_eq!(request_rows(&group.store), 2 * 301);

    group.now = group.now.plus_millis(11 * MINUTE_MS);
    for commands in 1..44_usize {
        assert!(group.put("a", inline(b"x")).is_ok());
        let old = 301_usize.saturating_sub(8 * commands);
        assert_eq!(request_rows(&group.store), 2 * (old + commands));
    }
    group.audit();
}

#[test]
fn expiring_requests_rarely_needs_a_seek() {
    let mut group = Group::with_bucket();
    // One request per 100 ms for half an hour. Only the last twenty minutes are measured: by then, as many
    // requests expire as arrive.
    let mut seeks = 0;
    for index in 0..18_000_u64 {
        group.now = group.now.plus_millis(100);
        assert!(group.put("a", inline(b"x")).is_ok());
        let counts = group.store.reset_read_counts();
        if index > 6_100 {
            seeks += counts.seeks;
        }
    }
    assert!(seeks <= 11_900 / 4, "{seeks}");
    assert!(request_rows(&group.store) <= 2 * 6_020);
}

#[test]
fn idle_group_finishes_its_cleanup() {
    let mut group = Group::with_bucket();
    for index in 0..1_500 {
        assert!(group.put(&format!("{index}"), inline(b"x")).is_ok());
    }
    assert!(!has_pending_cleanup(&group.store, group.now).unwrap());

    group.now = group.now.plus_millis(12 * MINUTE_MS);
    for _ in 0..2 {
        assert!(has_pending_cleanup(&group.store, group.now).unwrap());
        assert!(group.mutate(DataMutation::RunCleanup).is_ok());
    }
    assert_eq!(request_rows(&group.store), 0);
    for hours in 1..4 {
        let later = group.now.plus_millis(hours * 60 * MINUTE_MS);
        assert!(!has_pending_cleanup(&group.store, later).unwrap());
    }
}

#[test]
fn group_clock_advances_and_never_goes_back() {
    let mut group = Group::with_bucket();
    let start = group.now;
    group.now = Timestamp::from_millis(start.as_millis() + 5);
    let refused = group.mutate(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: Vec::new(),
    });
    assert!(refused.is_err());
    assert_eq!(group_clock(&group.store).unwrap(), group.now);

    group.now = Timestamp::from_millis(start.as_millis() - 7_000);
    let Ok(DataReply::Committed(committed)) = group.put("a", inline(b"x")) else {
        panic!("not committed");
    };
    assert_eq!(committed.last_modified, start.plus_millis(5));
}

#[test]
fn unknown_apply_version_is_fatal_and_changes_nothing() {
    let mut group = Group::with_bucket();
    for unknown in [0, APPLY_VERSION + 1] {
        let before = group.store.clone();
        let mut command = put(&mut group, "a");
        command.apply_version = unknown;
        let stopped = apply(&mut group.store, GROUP, &command);
        assert!(matches!(
            stopped,
            Err(ApplyError::UnknownApplyVersion { version }) if version == unknown
        ));
        assert!(group.store == before);
    }
}

#[test]
fn operations_for_other_kind_of_group_are_refused() {
    let mut group = Group::with_bucket();
    let bucket = BUCKET;
    let root_operation = group.command(Mutation::Root(RootMutation::ReserveBucket {
        name: BucketName::parse("abc").unwrap(),
        owner: "me".to_owned(),
        initial: cairn_types::settings::InitialSettings::default(),
        candidates: Vec::new(),
    }));
    let data_operation = group.command(Mutation::Data(DataMutation::FenceBucket {
        bucket,
        epoch: cairn_types::id::Epoch::new(3),
    }));
    for (at, command) in [(GROUP, root_operation), (GroupId::ROOT, data_operation)] {
        let applied = apply(&mut group.store, at, &command).unwrap();
        assert!(matches!(applied.result, Err(Refusal::Malformed { .. })));
    }
    let root_operation = Query::Root(RootQuery::Cluster);
    let data_operation = Query::Data(DataQuery::Counters { bucket });
    for (at, question) in [(GROUP, root_operation), (GroupId::ROOT, data_operation)] {
        let answer = cairn_catalog::query(&group.store, at, &question).unwrap();
        assert!(matches!(answer, Err(Refusal::Malformed { .. })));
    }
}

fn is_too_old(outcome: &MutationResult) -> bool {
    matches!(outcome, Err(Refusal::RequestTooOld { .. }))
}
