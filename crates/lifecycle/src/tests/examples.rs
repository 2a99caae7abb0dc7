//! One example for each documented behaviour.

use std::time::Duration;

use cairn_types::archive::RestoreState;
use cairn_types::id::{PoolId, UploadId};
use cairn_types::lock::{LegalHold, Retention, RetentionMode};
use cairn_types::namespace::data::KeyAction::{
    self, AbortUpload, EndRestore, ExpireCurrent, RemoveExpiredMarker, RemoveNoncurrent,
};
use cairn_types::namespace::data::{KeyHistory, ObjectSummary, VersionSummary};
use cairn_types::replication::{CopyState, ReplicationState};
use cairn_types::storage_class::ClassTarget;
use cairn_types::storage_class::StorageClass::{self, Glacier, GlacierIr, OnezoneIa, Standard};
use cairn_types::tag::Tags;
use cairn_types::version::Versioning;

use super::{Case, KEY, id, midnight, noon, version};
use crate::{
    Day, Destination, Direction, Filter, FilterForm, MinimumSize, NoncurrentAge, Rule,
    TransferKind, Transition, Trigger,
};

impl Case {
    /// Asserts the actions at the start of a day, and the day of the next evaluation.
    #[track_caller]
    fn expect(&self, day: u64, actions: &[KeyAction], next: Option<u64>) {
        let (work, next_due) = self.evaluate(midnight(day));
        assert_eq!((&*work.actions, next_due), (actions, next.map(midnight)));
    }

    fn object(&mut self, index: usize) -> &mut ObjectSummary {
        self.history.versions[index].object.as_mut().unwrap()
    }
}

fn object(day: u64) -> VersionSummary {
    let object = ObjectSummary {
        len: 128 * 1024,
        ..ObjectSummary::default()
    };
    version(day, Some(object))
}

fn rule(edit: impl FnOnce(&mut Rule)) -> Rule {
    let mut rule = Rule::default();
    edit(&mut rule);
    rule.is_enabled = true;
    rule
}

fn expire(days: u32) -> Rule {
    rule(|rule| rule.expiration = Some(Trigger::Days(days)))
}

fn expire_noncurrent(days: u32, newer_versions: Option<u32>) -> Rule {
    let age = NoncurrentAge {
        days,
        newer_versions,
    };
    rule(|rule| rule.noncurrent_expiration = Some(age))
}

fn transition(days: u32, class: StorageClass) -> Rule {
    let when = Trigger::Days(days);
    rule(|rule| rule.transitions.push(Transition { when, class }))
}

fn set_class(class: StorageClass) -> KeyAction {
    let version = id(1);
    KeyAction::SetClass { version, class }
}

#[test]
fn only_real_days_are_rounded_up_to_midnight() {
    assert_eq!(Day::REAL.after(noon(15), 3), midnight(19));
    let short = Day::new(Duration::from_secs(7)).unwrap();
    assert_eq!(short.after(noon(1), 3), noon(1).plus_millis(21_000));
    assert_eq!(Day::new(Duration::ZERO), None);
    assert_eq!(Day::new(Duration::from_hours(25)), None);
}

#[test]
fn earliest_enabled_expiration_applies() {
    let mut case = Case::new(vec![expire(9), expire(3), expire(1)], vec![object(1)]);
    case.configuration.rules[2].is_enabled = false;
    case.expect(4, &[], Some(5));
    case.expect(5, &[ExpireCurrent(id(1))], Some(5));
}

#[test]
fn past_date_applies_to_a_new_version_after_a_minute() {
    let past = rule(|rule| rule.expiration = Some(Trigger::Date(midnight(1))));
    let case = Case::new(vec![past], vec![object(5)]);
    assert_eq!(case.evaluate(noon(5)).1, Some(noon(5).plus_millis(60_000)));
}

#[test]
fn all_conditions_of_a_filter_must_hold() {
    let tag = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    let mut case = Case::new(vec![expire(1)], Vec::new());
    case.configuration.rules[0].filter = Filter {
        form: FilterForm::And,
        prefix: Some("logs/".to_owned()),
        tags: vec![tag("a", "1"), tag("b", "")],
        larger_than: Some(10),
        smaller_than: Some(12),
    };
    for (key, len, other_tag, matches) in [
        (KEY, 11, tag("b", ""), true),
        ("logs", 11, tag("b", ""), false),
        (KEY, 10, tag("b", ""), false),
        (KEY, 12, tag("b", ""), false),
        (KEY, 11, tag("b", "2"), false),
        (KEY, 11, tag("c", ""), false),
    ] {
        let tags = Tags::of_object(vec![tag("a", "1"), tag("z", "9"), other_tag]).unwrap();
        let deadline = case.configuration.expiration(key, len, &tags, noon(1));
        assert_eq!(deadline.is_some(), matches, "{key} {len} {tags:?}");
    }
}

#[test]
fn noncurrent_days_count_from_the_successor_and_the_newest_versions_are_exempt() {
    let versions = vec![object(30), version(20, None), object(10), object(1)];
    let case = Case::new(vec![expire_noncurrent(15, Some(1))], versions);
    case.expect(31, &[RemoveNoncurrent(id(1))], Some(36));
    case.expect(99, &[10, 1].map(id).map(RemoveNoncurrent), None);
}

#[test]
fn delete_marker_is_removed_only_after_all_other_versions() {
    let markers = rule(|rule| rule.removes_expired_markers = Some(true));
    let versions = vec![version(5, None), object(1)];
    let mut case = Case::new(vec![markers, expire_noncurrent(2, None)], versions);
    let both = [RemoveNoncurrent(id(1)), RemoveExpiredMarker(id(5))];
    case.expect(7, &[], Some(8));
    case.expect(8, &both, None);
    case.configuration.rules[0] = expire(10);
    case.expect(8, &both[..1], Some(16));
    case.expect(16, &both, None);
}

#[test]
fn locked_version_waits_for_the_end_of_its_lock() {
    let mut case = Case::new(vec![expire_noncurrent(1, None)], vec![object(2), object(1)]);
    case.object(1).lock.retention = Some(Retention {
        mode: RetentionMode::Governance,
        until: midnight(50),
    });
    case.expect(10, &[], Some(50));
    case.expect(50, &[RemoveNoncurrent(id(1))], None);
    case.object(1).lock.legal_hold = Some(LegalHold::On);
    case.expect(50, &[], None);
}

#[test]
fn removal_precedes_transition_which_precedes_a_delete_marker() {
    let mut case = Case::new(vec![expire(1), transition(1, Glacier)], vec![object(1)]);
    for (versioning, is_null, action) in [
        (None, true, ExpireCurrent(id(1))),
        (Some(Versioning::Suspended), true, ExpireCurrent(id(1))),
        (Some(Versioning::Suspended), false, set_class(Glacier)),
        (Some(Versioning::Enabled), true, set_class(Glacier)),
    ] {
        case.versioning = versioning;
        case.history.versions[0].is_null = is_null;
        case.expect(3, &[action], versioning.map(|_| 3));
    }
}

#[test]
fn direction_selects_the_coldest_or_the_latest_transition() {
    let rules = vec![transition(1, GlacierIr), transition(5, OnezoneIa)];
    let mut case = Case::new(rules, vec![object(1)]);
    case.expect(9, &[set_class(GlacierIr)], Some(9));
    for stays in [OnezoneIa, Glacier] {
        case.object(0).storage_class = stays;
        case.expect(9, &[], None);
    }
    case.configuration.direction = Direction::Any;
    case.expect(9, &[set_class(OnezoneIa)], Some(9));
}

#[test]
fn later_transition_back_to_standard_does_not_suppress_an_earlier_one() {
    let rules = vec![transition(1, GlacierIr), transition(20, Standard)];
    let mut case = Case::new(rules, vec![object(1)]);
    case.configuration.direction = Direction::Any;
    case.expect(9, &[set_class(GlacierIr)], Some(9));
}

#[test]
fn version_is_restored_while_its_deletion_is_withheld() {
    let mut case = Case::new(vec![expire_noncurrent(1, None)], vec![object(2), object(1)]);
    case.object(1).restore = Some(RestoreState::Ongoing { days: 2 });
    case.deletes_from = midnight(10);

    let (work, next) = case.evaluate(midnight(9));

    assert_eq!((work.actions, next), (Vec::new(), Some(midnight(10))));
    assert_eq!(work.transfers[0].kind, TransferKind::Restore { days: 2 });
}

#[test]
fn quiet_store_neither_expires_nor_moves_versions_but_restores_them() {
    let rules = vec![expire_noncurrent(1, None), transition(1, GlacierIr)];
    let mut case = Case::new(rules, vec![object(2), object(1)]);
    case.object(1).restore = Some(RestoreState::Ongoing { days: 2 });
    case.is_quiet = true;

    let (work, next) = case.evaluate(midnight(9));

    assert_eq!((work.actions, next), (Vec::new(), Some(midnight(10))));
    let kinds: Vec<_> = work.transfers.iter().map(|one| one.kind).collect();
    assert_eq!(kinds, [TransferKind::Restore { days: 2 }]);
}

#[test]
fn small_objects_move_only_if_the_minimum_or_a_size_condition_allows_it() {
    for (minimum, class, larger_than, moves) in [
        (MinimumSize::AllClasses, Glacier, None, false),
        (MinimumSize::AllClasses, Glacier, Some(0), true),
        (MinimumSize::VariesByClass, Glacier, None, true),
        (MinimumSize::VariesByClass, GlacierIr, None, false),
        (MinimumSize::Unlimited, GlacierIr, None, true),
    ] {
        let mut case = Case::new(vec![transition(0, class)], vec![object(1)]);
        case.object(0).len -= 1;
        case.configuration.minimum_size = minimum;
        case.configuration.rules[0].filter.larger_than = larger_than;
        let expected = moves.then(|| set_class(class));
        case.expect(2, expected.as_slice(), moves.then_some(2));
    }
}

#[test]
fn bytes_move_for_pools_tiers_and_restores() {
    let transfers = |case: &Case| -> Vec<_> {
        let transfers = case.evaluate(midnight(5)).0.transfers;
        transfers.iter().map(|one| (one.class, one.kind)).collect()
    };
    let mut case = Case::new(vec![transition(0, GlacierIr)], vec![object(1)]);
    let pool = PoolId::new(2);
    let tier = "cold".to_owned();
    case.targets.insert(GlacierIr, ClassTarget::Pool(pool));
    case.targets.insert(Glacier, ClassTarget::Tier(tier));
    assert_eq!(transfers(&case), [(GlacierIr, TransferKind::Transition)]);
    case.configuration.rules.clear();
    case.object(0).storage_class = Glacier;
    assert_eq!(transfers(&case), [(Glacier, TransferKind::Transition)]);
    case.object(0).restore = Some(RestoreState::Ongoing { days: 2 });
    assert_eq!(
        transfers(&case),
        [(Glacier, TransferKind::Restore { days: 2 })]
    );
    case.object(0).restore = Some(RestoreState::Restored { until: midnight(7) });
    case.configuration.direction = Direction::Any;
    case.configuration.rules.push(transition(0, Standard));
    assert_eq!(transfers(&case), []);
    case.expect(5, &[], Some(7));
    case.expect(7, &[EndRestore(id(1))], None);
}

#[test]
fn key_is_evaluated_again_if_all_listed_uploads_are_aborted() {
    let abort = rule(|rule| rule.abort_upload_days = Some(2));
    let mut case = Case::new(vec![abort], Vec::new());
    case.expect(4, &[], None);
    let [old, new] = [1, 2].map(UploadId::new);
    case.history.uploads = vec![(old, noon(1)), (new, noon(3))];
    case.expect(4, &[AbortUpload(old)], Some(6));
    case.expect(9, &[AbortUpload(old), AbortUpload(new)], Some(9));
    // The clock was set back between the two.
    case.history.uploads = vec![(old, noon(3)), (new, noon(1))];
    case.expect(4, &[AbortUpload(new)], Some(6));
}

#[test]
fn million_versions_are_evaluated_page_by_page() {
    let case = Case::new(vec![expire_noncurrent(1, Some(100))], Vec::new());
    let mut evaluation = case.start(midnight(2_000_000));
    let removed = (0..1000).rev().map(|page| {
        let page = KeyHistory {
            versions: (page * 1000..(page + 1) * 1000).rev().map(object).collect(),
            has_more_versions: page > 0,
            ..KeyHistory::default()
        };
        evaluation.page(&page).actions.len()
    });
    assert_eq!(removed.sum::<usize>(), 1_000_000 - 101);
}

#[test]
fn stored_form_never_changes() {
    let mut rule = transition(300, Glacier);
    let when = NoncurrentAge {
        days: 4,
        newer_versions: Some(5),
    };
    rule.id = "r".to_owned();
    rule.filter = Filter {
        form: FilterForm::And,
        prefix: Some("p".to_owned()),
        tags: vec![("k".to_owned(), "v".to_owned())],
        larger_than: Some(8),
        smaller_than: Some(9),
    };
    rule.expiration = Some(Trigger::Date(midnight(1)));
    rule.removes_expired_markers = Some(false);
    rule.noncurrent_transitions = vec![Transition {
        when,
        class: OnezoneIa,
    }];
    rule.abort_upload_days = Some(7);
    let mut configuration = Case::new(vec![rule], Vec::new()).configuration;
    configuration.minimum_size = MinimumSize::Unlimited;
    let expected = b"\x01\x01\x01r\x01\x02\x01\x01p\x01\x01k\x01v\x01\x08\x01\x09\
        \x01\x01\x80\xb8\x99\x29\x01\x00\x01\x00\xac\x02\x06\x00\x01\x04\x01\x05\x03\x01\x07\x02\x00";
    assert_eq!(configuration.to_document().unwrap().text(), &expected[..]);
}

fn destination(cursor: u64, is_walking: bool) -> Destination {
    Destination {
        name: "far".to_owned(),
        cursor,
        is_walking,
    }
}

#[test]
fn expiration_waits_while_a_copy_is_pending_or_has_failed() {
    let copy = |destination: &str, change, failure: Option<&str>| {
        vec![CopyState {
            destination: destination.to_owned(),
            change,
            foreign_version: None,
            failure: failure.map(str::to_owned),
        }]
    };
    for (cursor, is_walking, copies, waits) in [
        (6, false, Vec::new(), true),
        (7, false, Vec::new(), false),
        (7, true, Vec::new(), true),
        (6, true, copy("far", 7, None), false),
        (6, false, copy("far", 5, None), true),
        (6, false, copy("other", 7, None), true),
        (7, false, copy("far", 7, Some("refused")), true),
        (7, false, copy("removed", 7, Some("refused")), false),
    ] {
        let mut old = object(1);
        old.replication = Some(Box::new(ReplicationState {
            change: 7,
            copies,
            ..ReplicationState::default()
        }));
        let mut case = Case::new(vec![expire_noncurrent(1, None)], vec![object(2), old]);
        case.destinations = vec![destination(cursor, is_walking)];
        if waits {
            case.expect(9, &[], Some(10));
        } else {
            case.expect(9, &[RemoveNoncurrent(id(1))], None);
        }
    }
}

#[test]
fn awaited_version_does_not_move_and_is_scheduled_only_if_it_has_work() {
    let mut case = Case::new(vec![transition(3, Glacier)], vec![object(1)]);
    case.destinations = vec![destination(0, true)];
    case.expect(2, &[], Some(5));
    case.expect(9, &[], Some(10));
    case.object(0).storage_class = Glacier;
    case.configuration.rules.clear();
    case.expect(9, &[], None);

    case.targets = [(Glacier, ClassTarget::Tier("cold".to_owned()))].into();
    let (work, next) = case.evaluate(midnight(9));
    assert_eq!((work.transfers.len(), next), (0, Some(midnight(10))));
    case.destinations = vec![destination(0, false)];
    assert_eq!(case.evaluate(midnight(9)).0.transfers.len(), 1);
}
