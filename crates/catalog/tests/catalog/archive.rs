//! Archived versions, their remote copies and their restores.

use bytes::Bytes;
use cairn_types::archive::RestoreState;
use cairn_types::id::VersionId;
use cairn_types::namespace::data::{KeyAction, LifecycleMutation, LifecycleQuery, LifecycleView};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::Content;
use cairn_types::settings::SettingChange;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};

use crate::group::{Group, malformed};
use crate::lifecycle_steps::{FAR_FUTURE, archive, rules};
use crate::purge::{drain, purge};
use crate::upload::complete_object;
use crate::versions::delete;

const PART_LEN: u64 = 5 << 20;

/// Archives the newest version of the key `a` as copy 1, and begins attempt 1 of its restore.
pub(crate) fn begin_restoring(group: &mut Group) -> VersionId {
    let version = group.archive_newest("a", 1);
    group.request_restore("a", version, FAR_FUTURE).unwrap();
    assert!(group.act("a", begin(version, 1)));
    version
}

pub(crate) fn begin(version: VersionId, attempt: u64) -> KeyAction {
    KeyAction::BeginRestore { version, attempt }
}

pub(crate) fn finish(version: VersionId, attempt: u64, until: Timestamp) -> KeyAction {
    KeyAction::FinishRestore {
        version,
        attempt,
        until,
    }
}

#[test]
fn archiving_frees_the_bodies_and_keeps_counters_and_attributes() {
    let mut group = Group::with_rules();
    group.put_blob("single");
    complete_object(&mut group, "parts", 3);
    let counters = group.counters();
    for (key, copy, freed) in [("single", 1, 1), ("parts", 2, 4)] {
        let mut expected = group.newest(key);
        expected.headers.storage_class = StorageClass::Glacier;
        if key == "single" {
            expected.content = Content::Archived;
        }
        let replaced = |group: &Group| cairn_catalog::replaced_bytes(&group.store).unwrap().total;
        let before = replaced(&group);
        group.archive_newest(key, copy);
        assert!(replaced(&group) > before, "a backup may need the bodies");
        let mut archived = group.newest(key);
        let state = archived.archive.take().unwrap();
        assert_eq!((state.copy.id, state.digest), (copy, [9; 32]));
        assert_eq!((archived, group.status().freed_blobs), (expected, freed));
    }
    assert_eq!((group.counters(), group.copies(None)), (counters, vec![]));
}

#[test]
fn pages_list_each_archived_version_with_the_length_of_its_copy() {
    let list = |group: &Group| {
        let mut listed = Vec::new();
        let mut position = Some(Bytes::new());
        while let Some(from) = position {
            let view = group.view(LifecycleQuery::ArchivedVersions { from });
            let LifecycleView::ArchivedVersions { versions, next } = view else {
                panic!("{view:?}");
            };
            listed.extend(versions.iter().map(|one| (one.copy.id, one.stored_len)));
            position = next;
        }
        listed
    };
    let mut group = Group::with_rules();
    group.put_blob("a");
    group.put_blob("on the disks");
    complete_object(&mut group, "parts", 3);
    group.reserve_copy(9).unwrap();
    assert_eq!(list(&group), []);

    group.archive_newest("a", 2);
    group.archive_newest("parts", 1);

    let lens = ["a", "parts"].map(|key| group.newest(key).len);
    assert_eq!(list(&group), [(2, lens[0]), (1, lens[1])]);
    let refers = |id| cairn_catalog::refers_to_copy(&group.store, id).unwrap();
    assert_eq!([1, 2, 9].map(refers), [true, true, false]);
}

#[test]
fn copy_is_referenced_at_most_once_and_never_after_it_is_freed() {
    let mut group = Group::with_rules();
    let [first, second] = ["a", "b"].map(|key| group.put_blob(key));
    for id in [1, 2, 3, 3] {
        group.reserve_copy(id).unwrap();
    }
    assert!(group.act("a", archive(first, 1)));
    assert!(!group.act("a", archive(first, 3)));
    group
        .lifecycle(LifecycleMutation::FreeCopies(vec![1, 2, 4]))
        .unwrap();
    assert_eq!(group.copies(None), [(2, true), (3, false)]);
    assert_eq!(group.copies(Some(2)), [(3, false)]);
    assert_eq!(group.copies(Some(u128::MAX)), []);
    for id in [1, 2] {
        assert_eq!(group.reserve_copy(id), Err(malformed()));
    }
    for id in [1, 2, 4] {
        assert!(!group.act("b", archive(second, id)));
    }
    group
        .lifecycle(LifecycleMutation::ForgetCopies(vec![1, 2, 3]))
        .unwrap();
    assert_eq!(group.copies(None), [(3, false)]);
}

#[test]
fn every_removal_of_a_version_frees_its_copy_and_its_restored_bodies() {
    let removals: [fn(&mut Group, VersionId); 8] = [
        |group, _| _ = group.put_blob("a"),
        |group, _| _ = complete_object(group, "a", 1),
        |group, _| _ = delete(group, "a", None),
        |group, id| _ = delete(group, "a", Some(NamedVersion::Id(id))),
        |group, id| _ = group.act("a", KeyAction::ExpireCurrent(id)),
        |group, _| {
            group.set(SettingChange::Versioning(Versioning::Suspended));
            delete(group, "a", None);
        },
        |group, id| {
            group.set(SettingChange::Versioning(Versioning::Enabled));
            group.put_blob("a");
            group.act("a", KeyAction::RemoveNoncurrent(id));
        },
        // The restore of a backup purges under apply version 5.
        |group, _| {
            group.apply_version = 5;
            purge(group, 2).unwrap();
            drain(group, 3).unwrap();
            group.apply_version = 6;
        },
    ];
    for (index, remove) in removals.into_iter().enumerate() {
        let mut group = Group::with_rules();
        complete_object(&mut group, "a", 2);
        let version = begin_restoring(&mut group);
        let [first, late] = [PART_LEN; 2].map(|len| group.new_body(len));
        group.restore_body("a", version, 1, 1, &first).unwrap();
        remove(&mut group, version);
        assert_eq!(group.copies(None), [(1, true)], "{index}");
        assert_eq!(group.status().freed_blobs, 3, "{index}");
        let refused = group.restore_body("a", version, 1, 2, &late);
        assert_eq!(refused, Err(Refusal::NoSuchVersion), "{index}");
    }
}

#[test]
fn restore_needs_an_archived_version_and_makes_its_key_due_without_rules() {
    let mut group = Group::with_rules();
    let version = group.put_blob("a");
    let request = |group: &mut Group| group.request_restore("a", version, FAR_FUTURE);
    assert_eq!(request(&mut group), Err(Refusal::InvalidObjectState));
    group.archive_newest("a", 1);
    assert!(!group.act("a", begin(version, 1)));
    group.set(rules(false));
    group.reschedule("a", None);

    assert_eq!(request(&mut group), Ok(RestoreState::NotRequested));
    assert_eq!(group.due(), "a");
    let before = group.history("a");
    assert_eq!(request(&mut group), Ok(RestoreState::Ongoing { days: 2 }));
    assert_eq!(group.history("a"), before);
    assert!(!group.act("a", begin(version, 0)));
    let body = group.new_body(7);
    let refused = group.restore_body("a", version, 0, 0, &body);
    assert_eq!(refused, Err(Refusal::InvalidObjectState));
}

#[test]
fn only_the_latest_attempt_stores_bodies_and_finishes_once_all_are_back() {
    let mut group = Group::with_rules();
    complete_object(&mut group, "a", 2);
    let version = begin_restoring(&mut group);
    let [abandoned, first, second, late] = [PART_LEN; 4].map(|len| group.new_body(len));
    group.restore_body("a", version, 1, 1, &abandoned).unwrap();
    assert!(group.act("a", begin(version, 2)));
    let outdated = Err(Refusal::InvalidObjectState);
    assert_eq!(group.restore_body("a", version, 1, 2, &late), outdated);
    for _ in 0..2 {
        let stored = group.restore_body("a", version, 2, 1, &first);
        assert_eq!(
            (stored, group.status().freed_blobs),
            (Ok(DataReply::Done), 3)
        );
    }
    assert!(!group.act("a", finish(version, 2, FAR_FUTURE)));
    group.restore_body("a", version, 2, 2, &second).unwrap();
    assert!(!group.act("a", finish(version, 1, FAR_FUTURE)));
    assert!(group.act("a", finish(version, 2, FAR_FUTURE)));
    assert!(group.newest("a").archive.unwrap().is_restored());
    assert_eq!(group.restore_body("a", version, 2, 2, &late), outdated);
}

#[test]
fn restored_body_must_fit_and_consist_of_new_blobs() {
    let mut group = Group::with_rules();
    group.put_blob("a");
    let freed = group.newest("a").content;
    let version = begin_restoring(&mut group);
    for (part, body) in [
        (1, group.new_body(7)),
        (0, group.new_body(8)),
        (0, Content::Archived),
    ] {
        let refused = group.restore_body("a", version, 1, part, &body);
        assert_eq!(refused, Err(malformed()));
    }
    let refused = group.restore_body("a", version, 1, 0, &freed);
    assert!(matches!(refused, Err(Refusal::BlobCondemned { .. })));
    assert!(!group.act("a", finish(version, 1, FAR_FUTURE)));
}

#[test]
fn temporary_copy_ends_at_the_time_of_the_latest_request() {
    let mut group = Group::with_rules();
    group.put_blob("a");
    let version = begin_restoring(&mut group);
    let body = group.new_body(7);
    group.restore_body("a", version, 1, 0, &body).unwrap();
    let end = |group: &mut Group| group.act("a", KeyAction::EndRestore(version));
    assert!(!end(&mut group));
    let [until, extended] = [10, 20].map(|millis| group.now.plus_millis(millis));
    assert!(group.act("a", finish(version, 1, until)));
    let before = group.request_restore("a", version, extended);
    assert_eq!(before, Ok(RestoreState::Restored { until }));
    group.now = until;
    assert!(!end(&mut group));
    assert_eq!(group.newest("a").content, body);
    group.now = extended;
    assert!(end(&mut group));
    assert_eq!(group.newest("a").content, Content::Archived);
    assert_eq!(
        (group.status().freed_blobs, group.copies(None)),
        (2, vec![])
    );
}
