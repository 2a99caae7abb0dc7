//! Object lock: cases that random histories rarely cover.

use std::num::NonZeroU32;

use cairn_types::id::{Epoch, VersionId};
use cairn_types::lock::{
    BucketLock, DefaultRetention, LegalHold, ObjectLock, Retention, RetentionMode, RetentionPeriod,
};
use cairn_types::namespace::data::{DeleteRefusal, DeleteTarget, Deleted, VersionTarget};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, Refusal};
use cairn_types::object::ObjectVersion;
use cairn_types::settings::SettingChange;
use cairn_types::version::{NamedVersion, Versioning};

use crate::group::{BUCKET, Group, MutationResult, inline, object_key};

pub(crate) const LOCKED: Deleted = Deleted::Refused(DeleteRefusal::Locked);
pub(crate) const REMOVED: Deleted = Deleted::Removed { is_marker: false };

fn change_setting(group: &mut Group, change: SettingChange) -> MutationResult {
    group.mutate(DataMutation::ChangeSettings {
        bucket: BUCKET,
        epoch: Epoch::new(2),
        change,
    })
}

pub(crate) fn with_lock(default: Option<DefaultRetention>) -> Group {
    let mut group = Group::with_bucket();
    for change in [
        SettingChange::Versioning(Versioning::Enabled),
        SettingChange::Lock(BucketLock { default }),
    ] {
        assert!(change_setting(&mut group, change).is_ok());
    }
    group
}

pub(crate) fn put(group: &mut Group, lock: ObjectLock) -> VersionId {
    let mut new = inline(b"abc");
    new.settings.lock = lock;
    match group.put("a", new) {
        Ok(DataReply::Committed(committed)) => committed.version,
        other => panic!("{other:?}"),
    }
}

fn retained(group: &Group, mode: RetentionMode) -> ObjectLock {
    ObjectLock {
        retention: Some(Retention {
            mode,
            until: group.now.plus_millis(10_000),
        }),
        legal_hold: None,
    }
}

pub(crate) fn delete(group: &mut Group, version: VersionId, bypass_governance: bool) -> Deleted {
    let target = DeleteTarget {
        bypass_governance,
        ..DeleteTarget::version(object_key("a"), NamedVersion::Id(version))
    };
    let deleted = group.mutate(DataMutation::DeleteObjects {
        bucket: BUCKET,
        targets: vec![target],
    });
    match deleted {
        Ok(DataReply::Deleted(deleted)) => deleted[0],
        other => panic!("{other:?}"),
    }
}

pub(crate) fn set_retention(
    group: &mut Group,
    retention: Option<Retention>,
    bypass_governance: bool,
) -> MutationResult {
    group.mutate(DataMutation::SetRetention {
        target: target(),
        retention,
        bypass_governance,
    })
}

fn set_legal_hold(group: &mut Group, legal_hold: LegalHold) -> MutationResult {
    group.mutate(DataMutation::SetLegalHold {
        target: target(),
        legal_hold,
    })
}

fn target() -> VersionTarget {
    VersionTarget {
        bucket: BUCKET,
        key: object_key("a"),
        version: None,
    }
}

fn head(group: &Group) -> ObjectVersion {
    let query = DataQuery::ObjectHead {
        bucket: BUCKET,
        key: object_key("a"),
        version: None,
    };
    match group.query(query) {
        Ok(DataView::Object(version)) => *version,
        other => panic!("{other:?}"),
    }
}

#[test]
fn retained_version_can_be_hidden_but_not_deleted() {
    for mode in [RetentionMode::Governance, RetentionMode::Compliance] {
        let mut group = with_lock(None);
        let lock = retained(&group, mode);
        let version = put(&mut group, lock);
        assert_eq!(delete(&mut group, version, false), LOCKED);
        assert!(matches!(
            group.delete(&["a"]),
            Ok(DataReply::Deleted(deleted)) if matches!(deleted[0], Deleted::Marked { .. })
        ));
        group.now = group.now.plus_millis(9_999);
        assert_eq!(delete(&mut group, version, false), LOCKED);
        if mode == RetentionMode::Compliance {
            assert_eq!(delete(&mut group, version, true), LOCKED);
        }
        group.now = group.now.plus_millis(1);
        assert_eq!(delete(&mut group, version, false), REMOVED);
        group.audit();
    }
}

#[test]
fn governance_can_be_bypassed_but_legal_hold_cannot() {
    let mut group = with_lock(None);
    let lock = retained(&group, RetentionMode::Governance);
    let version = put(&mut group, lock);
    assert!(set_legal_hold(&mut group, LegalHold::On).is_ok());
    assert_eq!(delete(&mut group, version, true), LOCKED);
    assert!(set_legal_hold(&mut group, LegalHold::Off).is_ok());
    assert_eq!(delete(&mut group, version, true), REMOVED);
    group.audit();
}

#[test]
fn compliance_can_only_be_extended_and_governance_needs_bypass() {
    for mode in [RetentionMode::Governance, RetentionMode::Compliance] {
        let mut group = with_lock(None);
        let lock = retained(&group, mode);
        put(&mut group, lock);
        let until = |ms| Retention {
            mode,
            until: group.now.plus_millis(ms),
        };
        let shorter = until(9_999);
        let longer = until(10_001);
        let before = head(&group);
        let other = Retention {
            mode: match mode {
                RetentionMode::Governance => RetentionMode::Compliance,
                RetentionMode::Compliance => RetentionMode::Governance,
            },
            ..longer
        };
        for next in [None, Some(shorter), Some(other)] {
            assert_eq!(
                set_retention(&mut group, next, false),
                Err(Refusal::ObjectLocked)
            );
        }
        assert!(set_retention(&mut group, Some(longer), false).is_ok());
        let bypassed = set_retention(&mut group, None, true);
        assert_eq!(bypassed.is_ok(), mode == RetentionMode::Governance);
        // The change affects neither the id nor the modification time.
        let after = head(&group);
        assert_eq!(after.last_modified, before.last_modified);
        assert_eq!(after.version, before.version);
        group.audit();
    }
}

#[test]
fn default_retention_applies_to_objects_without_one() {
    let period = RetentionPeriod::Days(NonZeroU32::MIN);
    let mode = RetentionMode::Compliance;
    let mut group = with_lock(Some(DefaultRetention { mode, period }));
    put(&mut group, ObjectLock::default());
    let until = group.now.plus_millis(86_400_000);
    let applied = head(&group).settings.lock.retention;
    assert_eq!(applied, Some(Retention { mode, until }));
    let explicit = retained(&group, RetentionMode::Governance);
    put(&mut group, explicit);
    assert_eq!(head(&group).settings.lock, explicit);
    group.audit();
}

#[test]
fn object_lock_requires_versioning_and_locks_require_object_lock() {
    let mut group = Group::with_bucket();
    let lock = SettingChange::Lock(BucketLock::default());
    assert_eq!(
        change_setting(&mut group, lock.clone()),
        Err(Refusal::InvalidBucketState)
    );
    let mut new = inline(b"abc");
    new.settings.lock = retained(&group, RetentionMode::Governance);
    assert_eq!(group.put("a", new), Err(Refusal::NoObjectLock));
    assert_eq!(
        set_retention(&mut group, None, false),
        Err(Refusal::NoObjectLock)
    );
    assert_eq!(
        set_legal_hold(&mut group, LegalHold::Off),
        Err(Refusal::NoObjectLock)
    );
    let enabled = SettingChange::Versioning(Versioning::Enabled);
    let settings = |number| {
        Ok(DataReply::Settings {
            epoch: Epoch::new(number),
        })
    };
    assert_eq!(change_setting(&mut group, enabled.clone()), settings(2));
    assert_eq!(change_setting(&mut group, enabled), settings(2));
    assert_eq!(change_setting(&mut group, lock), settings(3));
    let suspended = SettingChange::Versioning(Versioning::Suspended);
    assert_eq!(
        change_setting(&mut group, suspended),
        Err(Refusal::InvalidBucketState)
    );
    group.audit();
}
