//! Actions that remove versions and uploads, and their preconditions.

use cairn_types::id::VersionId;
use cairn_types::lock::{BucketLock, LegalHold, Retention, RetentionMode};
use cairn_types::namespace::data::Counters;
use cairn_types::namespace::data::KeyAction::{
    AbortUpload, ExpireCurrent, RemoveExpiredMarker, RemoveNoncurrent,
};
use cairn_types::settings::SettingChange;
use cairn_types::version::Versioning;

use crate::group::{Group, inline};
use crate::upload::{complete_object, create, put_part};
use crate::versions::add_delete_marker;

fn versioned() -> Group {
    let mut group = Group::with_rules();
    group.set(SettingChange::Versioning(Versioning::Enabled));
    group
}

#[test]
fn expiration_in_an_unversioned_bucket_removes_exactly_the_named_object() {
    let mut group = Group::with_rules();
    let [replaced, current] = ["a"; 2].map(|key| group.put_blob(key));
    let guessed = VersionId::new(current.order(), current.random() + 1);
    for action in [
        ExpireCurrent(replaced),
        ExpireCurrent(guessed),
        RemoveNoncurrent(current),
        RemoveExpiredMarker(current),
    ] {
        assert!(!group.act("a", action));
    }
    assert!(group.act("a", ExpireCurrent(current)));
    assert_eq!(group.counters(), Counters::default());
    assert_eq!(group.status().freed_blobs, 2);
    assert_eq!(group.history("a").stamp, 0);
}

#[test]
fn expiration_adds_a_marker_which_replaces_a_null_version_only_while_suspended() {
    for (versioning, count) in [(Versioning::Enabled, 2), (Versioning::Suspended, 1)] {
        let mut group = Group::with_rules();
        let version = group.put_blob("a");
        group.set(SettingChange::Versioning(versioning));
        let stamp = group.history("a").stamp;
        assert!(group.act("a", ExpireCurrent(version)));
        let history = group.history("a");
        assert_eq!((history.stamp, history.versions.len()), (stamp, count));
        assert_eq!(group.counters().objects, 0);
        assert!(!group.act("a", ExpireCurrent(history.versions[0].version)));
    }
}

#[test]
fn version_written_after_the_evaluation_does_not_expire() {
    let mut group = versioned();
    let old = group.put_blob("a");
    let decision = group.decision("a", &[ExpireCurrent(old)]);
    let new = group.put_blob("a");
    assert_eq!(group.decide(decision), [false]);
    assert_eq!(group.newest("a").version, new);
}

#[test]
fn newest_marker_is_removed_only_after_all_other_versions() {
    let mut group = versioned();
    let (oldest, _) = add_delete_marker(&mut group, "a");
    let object = group.put_blob("a");
    let (newest, _) = add_delete_marker(&mut group, "a");
    let steps = [
        (RemoveExpiredMarker(oldest), false),
        (RemoveExpiredMarker(newest), false),
        (RemoveNoncurrent(newest), false),
        (RemoveNoncurrent(object), true),
        (RemoveNoncurrent(object), false),
        (RemoveNoncurrent(oldest), true),
        (RemoveExpiredMarker(newest), true),
    ];
    let (actions, expected): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
    assert_eq!(group.decide(group.decision("a", &actions)), expected);
    assert_eq!(group.counters(), Counters::default());
}

#[test]
fn locked_version_is_not_removed_until_its_lock_ends() {
    for mode in [
        Some(RetentionMode::Governance),
        Some(RetentionMode::Compliance),
        None,
    ] {
        let mut group = versioned();
        group.set(SettingChange::Lock(BucketLock::default()));
        let until = group.now.plus_millis(10);
        let mut locked = inline(b"x");
        locked.settings.lock.retention = mode.map(|mode| Retention { mode, until });
        locked.settings.lock.legal_hold = mode.is_none().then_some(LegalHold::On);
        group.put("a", locked).unwrap();
        let version = group.newest("a").version;
        assert!(group.act("a", ExpireCurrent(version)));
        assert!(!group.act("a", RemoveNoncurrent(version)));
        group.now = until.plus_millis(1);
        assert_eq!(group.act("a", RemoveNoncurrent(version)), mode.is_some());
    }
}

#[test]
fn only_an_open_upload_is_aborted() {
    let mut group = Group::with_rules();
    let completed = complete_object(&mut group, "a", 2);
    let before = group.counters();
    let open = create(&mut group, "a");
    put_part(&mut group, &open, 1, 9).unwrap();
    assert!(!group.act("a", AbortUpload(completed.upload)));
    assert!(group.act("a", AbortUpload(open.upload)));
    assert_eq!((group.counters(), group.status().freed_blobs), (before, 1));
}

#[test]
fn actions_after_ten_thousand_parts_are_left_to_the_next_command() {
    let mut group = Group::with_rules();
    let uploads = ["a"; 2].map(|key| create(&mut group, key));
    for number in 1..=10_000 {
        put_part(&mut group, &uploads[0], number, 0).unwrap();
    }
    let decision = group.decision("a", &uploads.map(|one| AbortUpload(one.upload)));
    assert_eq!(group.decide(decision.clone()), [true, false]);
    assert_eq!(group.due(), "a");
    assert_eq!(group.decide(decision), [false, true]);
}
