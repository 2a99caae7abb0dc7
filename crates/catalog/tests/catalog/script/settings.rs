//! Settings of buckets and versions in random histories.

use cairn_testkit::arbitrary;
use cairn_types::account::CanonicalId;
use cairn_types::etag::ETag;
use cairn_types::id::BucketId;
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{DeleteCondition, ETagCondition};
use cairn_types::object::ObjectHeaders;
use cairn_types::settings::{DocumentKind, InitialSettings, ObjectSettings, Quota, SettingChange};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};
use proptest::option;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};

use crate::feed_steps::hooks;
use crate::reference::{Model, Version};

/// Settings of a new version.
#[derive(Debug, Clone)]
pub(crate) struct SettingsPlan {
    /// All settings except the lock.
    settings: ObjectSettings,
    lock: Option<LockPlan>,
    /// Whether the lock is requested even if the bucket does not have object lock.
    is_forced: bool,
    storage_class: StorageClass,
}

/// Lock whose retention is relative to the time of the command.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LockPlan {
    retention: Option<RetentionPlan>,
    legal_hold: Option<LegalHold>,
}

/// Retention relative to the time of the command.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RetentionPlan {
    mode: RetentionMode,
    ahead_ms: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct DeletionOptions {
    pub(crate) bypass_governance: bool,
    pub(crate) owner: Option<CanonicalId>,
    condition: ConditionPlan,
}

/// Condition of a deletion, relative to the existing version.
#[derive(Debug, Clone, Copy)]
enum ConditionPlan {
    Nothing,
    Anything,
    Existing,
    SameETag,
    OtherETag,
    /// The version's modification time, rounded down to a second.
    SameTime,
    OtherTime,
    SameLen,
    OtherLen,
}

impl SettingsPlan {
    pub(crate) fn headers(&self) -> ObjectHeaders {
        ObjectHeaders {
            storage_class: self.storage_class,
            ..ObjectHeaders::default()
        }
    }

    pub(crate) fn at(&self, now_ms: u64, bucket: BucketId, model: &Model) -> ObjectSettings {
        let bucket = model.buckets.get(&bucket);
        let can_be_locked = bucket.is_some_and(|bucket| bucket.settings.lock.is_some());
        let lock = self.lock.filter(|_| can_be_locked || self.is_forced);
        let lock = lock.map(|lock| ObjectLock {
            retention: lock.retention.map(|retention| retention.at(now_ms)),
            legal_hold: lock.legal_hold,
        });
        ObjectSettings {
            lock: lock.unwrap_or_default(),
            ..self.settings.clone()
        }
    }
}

impl RetentionPlan {
    pub(crate) fn at(self, now_ms: u64) -> Retention {
        Retention {
            mode: self.mode,
            until: Timestamp::from_millis(now_ms + self.ahead_ms),
        }
    }
}

impl DeletionOptions {
    /// Returns a deletion condition that refers to `version`, or to the newest version if `version` is
    /// `None`.
    pub(crate) fn condition(
        &self,
        model: &Model,
        (bucket, key): (BucketId, &ObjectKey),
        version: Option<NamedVersion>,
    ) -> DeleteCondition {
        let bucket = model.buckets.get(&bucket);
        let versions = bucket.and_then(|bucket| bucket.versions.get(key));
        let existing = versions.and_then(|versions| match version {
            None => versions.last(),
            Some(name) => versions.iter().find(|version| version.has_name(name)),
        });
        let object = existing.and_then(|version| version.object.as_ref());
        let at = existing.map_or(Timestamp::default(), |version: &Version| version.at);
        let len = object.map_or(0, |object| object.new.len);
        let other = ETag::from_md5([9; 16]);
        let mut condition = DeleteCondition::default();
        match self.condition {
            ConditionPlan::Nothing => {}
            ConditionPlan::Anything => condition.etag = Some(ETagCondition::Any),
            ConditionPlan::Existing => {
                condition.etag = Some(ETagCondition::Any);
                condition.must_exist = true;
            }
            ConditionPlan::SameETag => {
                let etag = object.map_or(other, |object| object.new.etag.clone());
                condition.etag = Some(ETagCondition::Is(etag));
            }
            ConditionPlan::OtherETag => condition.etag = Some(ETagCondition::Is(other)),
            ConditionPlan::SameTime => {
                condition.last_modified = Some(Timestamp::from_millis(at.as_secs() * 1000));
            }
            ConditionPlan::OtherTime => condition.last_modified = Some(at.plus_millis(1000)),
            ConditionPlan::SameLen => condition.len = Some(len),
            ConditionPlan::OtherLen => condition.len = Some(len + 1),
        }
        condition
    }
}

pub(crate) fn initial() -> impl Strategy<Value = InitialSettings> {
    arbitrary::initial_settings()
}

/// Generates setting changes, most of which change versioning. Object lock is rarely enabled, because it
/// cannot be disabled again.
pub(crate) fn change() -> BoxedStrategy<SettingChange> {
    let versioning = prop_oneof![3 => Just(Versioning::Enabled), 2 => Just(Versioning::Suspended)];
    prop_oneof![
        24 => versioning.prop_map(SettingChange::Versioning),
        2 => arbitrary::bucket_lock().prop_map(SettingChange::Lock),
        6 => arbitrary::setting_change().prop_map(within_model),
    ]
    .boxed()
}

fn within_model(change: SettingChange) -> SettingChange {
    match change {
        SettingChange::Subscribed { document: None, .. } => hooks(&[]),
        SettingChange::Subscribed { .. } => hooks(&[("x", "")]),
        // An import takes the keys away from clients, which `crate::imports` tests.
        SettingChange::Document {
            kind: DocumentKind::Import,
            document,
        } => SettingChange::Document {
            kind: DocumentKind::Tagging,
            document,
        },
        other => other,
    }
}

/// Generates changes of the quota, with limits that a history can reach.
pub(crate) fn quota() -> impl Strategy<Value = SettingChange> {
    let bytes = prop_oneof![0_u64..1_000, (1_u64..6).prop_map(|parts| parts * (5 << 20))];
    (option::of(bytes), option::of(0_u64..6)).prop_map(|(bytes, objects)| {
        SettingChange::Quota(Quota {
            bytes,
            objects,
            requests_per_second: None,
            bytes_per_second: None,
        })
    })
}

pub(crate) fn object_settings() -> BoxedStrategy<SettingsPlan> {
    let settings = arbitrary::object_settings().prop_map(|settings| ObjectSettings {
        lock: ObjectLock::default(),
        replication: None,
        ..settings
    });
    let lock = (option::of(retention()), option::of(arbitrary::legal_hold())).prop_map(
        |(retention, legal_hold)| LockPlan {
            retention,
            legal_hold,
        },
    );
    let is_forced = prop_oneof![9 => Just(false), 1 => Just(true)];
    (
        settings,
        option::weighted(0.6, lock),
        is_forced,
        arbitrary::storage_class(),
    )
        .prop_map(|(settings, lock, is_forced, storage_class)| SettingsPlan {
            settings,
            lock,
            is_forced,
            storage_class,
        })
        .boxed()
}

pub(crate) fn retention() -> impl Strategy<Value = RetentionPlan> {
    let mode = prop_oneof![
        2 => Just(RetentionMode::Governance),
        1 => Just(RetentionMode::Compliance),
    ];
    let ahead = prop_oneof![Just(0_u64), Just(1), Just(5), Just(60_000), Just(3_000_000)];
    (mode, ahead).prop_map(|(mode, ahead_ms)| RetentionPlan { mode, ahead_ms })
}

pub(crate) fn deletion_options() -> BoxedStrategy<DeletionOptions> {
    let condition = prop_oneof![
        20 => Just(ConditionPlan::Nothing),
        1 => Just(ConditionPlan::Anything),
        2 => Just(ConditionPlan::Existing),
        1 => Just(ConditionPlan::SameETag),
        1 => Just(ConditionPlan::OtherETag),
        1 => Just(ConditionPlan::SameTime),
        1 => Just(ConditionPlan::OtherTime),
        1 => Just(ConditionPlan::SameLen),
        1 => Just(ConditionPlan::OtherLen),
    ];
    let owner = option::weighted(0.3, arbitrary::canonical_id());
    (any::<bool>(), owner, condition)
        .prop_map(|(bypass_governance, owner, condition)| DeletionOptions {
            bypass_governance,
            owner,
            condition,
        })
        .boxed()
}
