//! Reference model of the settings of buckets and versions.

use std::collections::BTreeMap;

use cairn_types::id::{BucketId, Epoch};
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode, RetentionPeriod};
use cairn_types::namespace::data::{
    DeleteCondition, DeleteRefusal, DeleteTarget, ETagCondition, VersionTarget,
};
use cairn_types::namespace::{DataMutation, DataReply, Refusal, SettingsGuard};
use cairn_types::settings::{BucketSettings, DocumentKind, InitialSettings, Quota, SettingChange};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use super::{Bucket, Model, Object, Version};
use crate::group::MutationResult;

const DAY_MS: u64 = 86_400_000;

/// Returns the settings of a new bucket.
pub(crate) fn from_initial(initial: &InitialSettings) -> BucketSettings {
    let mut documents = BTreeMap::new();
    if let Some(document) = &initial.ownership_controls {
        documents.insert(DocumentKind::OwnershipControls, document.clone());
    }
    if let Some(document) = &initial.tags {
        documents.insert(DocumentKind::Tagging, document.clone());
    }
    if let Some(document) = &initial.public_access_block {
        documents.insert(DocumentKind::PublicAccessBlock, document.clone());
    }
    BucketSettings {
        epoch: Epoch::new(1),
        versioning: initial.is_lock_enabled.then_some(Versioning::Enabled),
        lock: initial
            .is_lock_enabled
            .then_some(cairn_types::lock::BucketLock { default: None }),
        acl: initial.acl.clone(),
        policy: None,
        documents,
        quota: Quota::default(),
        feed: None,
    }
}

impl Model {
    /// Whether the guard has the current settings epoch of its bucket.
    pub(crate) fn is_current(&self, guard: SettingsGuard) -> bool {
        let bucket = self.buckets.get(&guard.bucket);
        bucket.is_some_and(|bucket| bucket.settings.epoch == guard.settings)
    }

    /// Refuses the change from this state to `next` if it raises a count of any bucket above its quota.
    pub(super) fn check_quotas(&self, next: &Self) -> Result<(), Refusal> {
        for (id, bucket) in &self.buckets {
            let (Some(old), Some(new)) = (self.counters(*id), next.counters(*id)) else {
                continue;
            };
            let Quota { bytes, objects, .. } = bucket.settings.quota;
            let [old_bytes, new_bytes] = [old, new].map(|all| all.version_bytes + all.part_bytes);
            if new_bytes > old_bytes && bytes.is_some_and(|limit| new_bytes > limit)
                || new.objects > old.objects && objects.is_some_and(|limit| new.objects > limit)
            {
                return Err(Refusal::QuotaExceeded);
            }
        }
        Ok(())
    }

    pub(super) fn change_settings(
        &mut self,
        id: BucketId,
        epoch: u64,
        change: &SettingChange,
    ) -> MutationResult {
        let bucket = self.writable(id)?;
        if bucket.epoch > epoch {
            return Err(Refusal::BucketInTransition { bucket: id });
        }
        let before = bucket.settings.clone();
        let settings = &mut bucket.settings;
        match change.clone() {
            SettingChange::Versioning(Versioning::Suspended) if settings.lock.is_some() => {
                return Err(Refusal::InvalidBucketState);
            }
            SettingChange::Versioning(versioning) => settings.versioning = Some(versioning),
            SettingChange::Lock(lock) if settings.versioning == Some(Versioning::Enabled) => {
                settings.lock = Some(lock);
            }
            SettingChange::Lock(_) => return Err(Refusal::InvalidBucketState),
            SettingChange::Acl(acl) => settings.acl = Some(acl),
            SettingChange::Quota(quota) => settings.quota = quota,
            SettingChange::Policy(policy) => settings.policy = policy,
            SettingChange::Feed(limits) => settings.feed = limits,
            SettingChange::Document { kind, document }
            | SettingChange::Subscribed { kind, document, .. } => {
                match document {
                    Some(document) => settings.documents.insert(kind, document),
                    None => settings.documents.remove(&kind),
                };
            }
        }
        if *settings != before {
            settings.epoch = Epoch::new(before.epoch.get() + 1);
        }
        Ok(DataReply::Settings {
            epoch: settings.epoch,
        })
    }

    /// Refuses a lock on a new version in a bucket without object lock.
    pub(super) fn check_lock(&mut self, id: BucketId, lock: ObjectLock) -> Result<(), Refusal> {
        let bucket = self.writable(id)?;
        let is_requested = lock.retention.is_some() || lock.legal_hold.is_some();
        if is_requested && bucket.settings.lock.is_none() {
            return Err(Refusal::NoObjectLock);
        }
        Ok(())
    }

    /// Changes the settings of an existing version.
    pub(super) fn change_version(&mut self, mutation: &DataMutation) -> MutationResult {
        let now = self.clock;
        match mutation {
            DataMutation::SetObjectTags { target, tags } => {
                let (object, reply) = self.object(target)?;
                object.new.settings.tags = tags.clone();
                Ok(reply)
            }
            DataMutation::SetObjectAcl { target, acl } => {
                let (object, reply) = self.object(target)?;
                object.new.settings.acl.clone_from(acl);
                Ok(reply)
            }
            DataMutation::SetRetention {
                target,
                retention,
                bypass_governance,
            } => {
                self.require_lock(target)?;
                let (object, reply) = self.object(target)?;
                let lock = &mut object.new.settings.lock;
                if let Some(current) = lock.retention
                    && retains(current, now, *bypass_governance)
                    && !extends(current, *retention)
                {
                    return Err(Refusal::ObjectLocked);
                }
                lock.retention = *retention;
                Ok(reply)
            }
            DataMutation::SetLegalHold { target, legal_hold } => {
                self.require_lock(target)?;
                let (object, reply) = self.object(target)?;
                object.new.settings.lock.legal_hold = Some(*legal_hold);
                Ok(reply)
            }
            other => panic!("{other:?} does not change a version"),
        }
    }

    fn require_lock(&mut self, target: &VersionTarget) -> Result<(), Refusal> {
        let lock = self.writable(target.bucket)?.settings.lock;
        lock.map(drop).ok_or(Refusal::NoObjectLock)
    }

    fn object(&mut self, target: &VersionTarget) -> Result<(&mut Object, DataReply), Refusal> {
        let bucket = self.writable(target.bucket)?;
        let versions = bucket.versions.get_mut(&target.key);
        let version = match target.version {
            None => {
                let versions = versions.ok_or(Refusal::NoSuchKey)?;
                versions.last_mut().expect("a key in the map has versions")
            }
            Some(name) => versions
                .and_then(|versions| versions.iter_mut().find(|version| version.has_name(name)))
                .ok_or(Refusal::NoSuchVersion)?,
        };
        let reply = DataReply::VersionChanged {
            version: version.version,
            is_null: version.is_null,
        };
        let marker = Refusal::DeleteMarker {
            version: version.version,
            is_null: version.is_null,
            last_modified: version.at,
        };
        match &mut version.object {
            Some(object) => Ok((object, reply)),
            None => Err(marker),
        }
    }
}

impl Bucket {
    /// Returns the reason why a target cannot be deleted at `now`.
    pub(super) fn deletion_refusal(
        &self,
        target: &DeleteTarget,
        now: Timestamp,
    ) -> Option<DeleteRefusal> {
        let versions = self.versions.get(&target.key)?;
        let version = match target.version {
            None => versions.last()?,
            Some(name) => versions.iter().find(|version| version.has_name(name))?,
        };
        if !matches_condition(version, &target.condition) {
            return Some(DeleteRefusal::PreconditionFailed);
        }
        let lock = version.object.as_ref()?.new.settings.lock;
        let is_retained = lock
            .retention
            .is_some_and(|current| retains(current, now, target.bypass_governance));
        let is_held = lock.legal_hold == Some(LegalHold::On);
        let is_locked = target.version.is_some() && (is_retained || is_held);
        is_locked.then_some(DeleteRefusal::Locked)
    }

    /// Returns the lock of a new version: the requested lock, with the bucket's default retention if none was
    /// requested.
    pub(super) fn initial_lock(&self, mut lock: ObjectLock, now: Timestamp) -> ObjectLock {
        if lock.retention.is_none()
            && let Some(default) = self.settings.lock.and_then(|lock| lock.default)
        {
            let days = match default.period {
                RetentionPeriod::Days(days) => u64::from(days.get()),
                RetentionPeriod::Years(years) => u64::from(years.get()) * 365,
            };
            lock.retention = Some(Retention {
                mode: default.mode,
                until: now.plus_millis(days.saturating_mul(DAY_MS)),
            });
        }
        lock
    }
}

fn matches_condition(version: &Version, condition: &DeleteCondition) -> bool {
    let object = version.object.as_ref();
    let has_etag = match &condition.etag {
        None | Some(ETagCondition::Any) => true,
        Some(ETagCondition::Is(etag)) => object.map(|object| &object.new.etag) == Some(etag),
    };
    let seconds = |time: Timestamp| time.as_millis() / 1000;
    let time = condition.last_modified.map(seconds);
    let has_time = time.is_none_or(|time| time == seconds(version.at));
    let len = object.map_or(0, |object| object.new.len);
    has_etag && has_time && condition.len.is_none_or(|wanted| wanted == len)
}

fn retains(retention: Retention, now: Timestamp, bypass_governance: bool) -> bool {
    match retention.mode {
        RetentionMode::Governance if bypass_governance => false,
        RetentionMode::Governance | RetentionMode::Compliance => now < retention.until,
    }
}

/// Whether `next` has the same mode and does not end earlier.
fn extends(current: Retention, next: Option<Retention>) -> bool {
    let Some(next) = next else {
        return false;
    };
    next.until >= current.until && next.mode == current.mode
}
