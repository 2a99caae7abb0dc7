//! Merges the tags and the lock of a version with those from another bucket.
//!
//! The later change wins. The content decides between changes of the same millisecond, so that both sides choose
//! the same one.

use cairn_types::id::{BucketId, VersionId};
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::feed::ChangeKind;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::replica;
use crate::apply::context::CommandContext;
use crate::apply::feed::changes::{Cause, Recorder};
use crate::apply::lifecycle::schedule::{self, KeyChange};
use crate::apply::{limits, object_settings};
use crate::error::Error;
use crate::record::bucket::BucketRow;
use crate::record::object::VersionRow;
use crate::{key, query};

/// Parameters of `ReplicatedChange::Settings`.
pub(super) struct ReplicatedSettings<'a> {
    pub(super) changed: Timestamp,
    pub(super) tags: &'a Tags,
    pub(super) lock: Option<ObjectLock>,
    pub(super) bypass_governance: bool,
}

impl ReplicatedSettings<'_> {
    /// Updates a version, and writes an entry for each setting that gets another value.
    pub(super) fn apply(
        &self,
        context: &mut CommandContext<'_>,
        bucket: BucketId,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<(), Error> {
        let row = context.writable_bucket(bucket)?;
        let now = context.earliest();
        limits::check_tags(self.tags)?;
        replica::check_time(self.changed, context.date())?;
        object_settings::check_initial_lock(&row, &self.lock.unwrap_or_default())?;
        let named = Some(NamedVersion::Id(id));
        let (order, mut object) = query::object::find(context.rows(), bucket, key, named)?;

        let settings = &mut object.settings;
        let old_tags = settings.tags.clone();
        let old_lock = settings.lock;
        let sent_lock = self.lock.unwrap_or(old_lock);
        let changed = &mut settings
            .replication
            .get_or_insert_default()
            .settings_changed;
        if rank(self.changed, self.tags, sent_lock) > rank(*changed, &old_tags, old_lock) {
            *changed = self.changed;
            settings.tags = self.tags.clone();
            settings.lock = self.lock_after_later_change(&row, old_lock, now)?;
        } else {
            settings.lock = lock_after_earlier_change(old_lock, sent_lock, now);
        }

        let kinds = [
            (settings.tags != old_tags).then(|| object_settings::change_of_tags(self.tags)),
            (settings.lock.retention != old_lock.retention).then_some(ChangeKind::PutRetention),
            (settings.lock.legal_hold != old_lock.legal_hold).then_some(ChangeKind::PutLegalHold),
        ];
        let recorder = Recorder::new(bucket, &row, Cause::Replication);
        let mut version = VersionRow::Object(object);
        for kind in kinds.into_iter().flatten() {
            recorder.record(context, kind, key, order, &mut version)?;
            schedule::record_change(context, bucket, &row, key, KeyChange::Invalidating)?;
        }
        context.put(key::data::version(bucket, key, order), &version);
        Ok(())
    }

    /// Returns the sent lock. A legal hold that the source lacks stays, and so does a retention that may be this
    /// bucket's default.
    fn lock_after_later_change(
        &self,
        bucket: &BucketRow,
        stored: ObjectLock,
        now: Timestamp,
    ) -> Result<ObjectLock, Refusal> {
        let sent = self.lock.unwrap_or(stored);
        let has_default = bucket.lock.is_some_and(|lock| lock.default.is_some());
        let retention = sent.retention.or(stored.retention.filter(|_| has_default));
        let mut lock = ObjectLock {
            legal_hold: sent.legal_hold.or(stored.legal_hold),
            ..stored
        };
        object_settings::replace_retention(&mut lock, retention, now, self.bypass_governance)?;
        Ok(lock)
    }
}

/// Adds the parts of an earlier lock that no later change can have removed: the first legal hold, and a longer
/// retention in compliance mode. Otherwise, a concurrent change of the tags would lose them.
fn lock_after_earlier_change(stored: ObjectLock, sent: ObjectLock, now: Timestamp) -> ObjectLock {
    let is_binding = |sent: &Retention| {
        let is_extension = |old: Retention| old.allows_change_to(Some(*sent), now, false);
        sent.is_in_force(now, true) && stored.retention.is_none_or(is_extension)
    };
    ObjectLock {
        retention: sent.retention.filter(is_binding).or(stored.retention),
        legal_hold: stored.legal_hold.or(sent.legal_hold),
    }
}

/// Returns a value that is higher for the change that wins.
fn rank(changed: Timestamp, tags: &Tags, lock: ObjectLock) -> impl Ord {
    let retention = lock
        .retention
        .map(|one| (one.mode == RetentionMode::Compliance, one.until));
    let is_held = lock.legal_hold.map(|hold| hold == LegalHold::On);
    (changed, tags.iter().collect::<Vec<_>>(), retention, is_held)
}
