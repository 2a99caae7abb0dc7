//! Changes the settings of existing versions: tags, ACL, retention and legal hold.
//!
//! A version keeps its order and modification time when its settings change, so listings and conditions are
//! not affected.

use cairn_types::acl::Acl;
use cairn_types::lock::{BucketLock, LegalHold, ObjectLock, Retention};
use cairn_types::namespace::data::VersionTarget;
use cairn_types::namespace::feed::ChangeKind;
use cairn_types::namespace::{DataMutation, DataReply, Refusal};
use cairn_types::settings::ObjectSettings;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;

use super::context::CommandContext;
use super::feed::changes::{Cause, Recorder};
use super::lifecycle::schedule::{self, KeyChange};
use super::{import, limits};
use crate::error::Error;
use crate::key;
use crate::query::object;
use crate::record::bucket::BucketRow;
use crate::record::object::{ObjectRow, VersionRow};

/// Changes one setting of a version.
///
/// # Panics
/// If the mutation does not change the settings of a version.
pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &DataMutation,
) -> Result<DataReply, Error> {
    match mutation {
        DataMutation::SetObjectTags { target, tags } => set_tags(context, target, tags),
        DataMutation::SetObjectAcl { target, acl } => set_acl(context, target, acl.as_ref()),
        DataMutation::SetRetention {
            target,
            retention,
            bypass_governance,
        } => set_retention(context, target, *retention, *bypass_governance),
        DataMutation::SetLegalHold { target, legal_hold } => {
            set_legal_hold(context, target, *legal_hold)
        }
        other => unreachable!("{other:?} does not change the settings of a version"),
    }
}

fn set_tags(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    tags: &Tags,
) -> Result<DataReply, Error> {
    limits::check_tags(tags)?;
    edit(context, target, change_of_tags(tags), |object| {
        object.settings.tags = tags.clone();
        Ok(())
    })
}

fn set_acl(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    acl: Option<&Acl>,
) -> Result<DataReply, Error> {
    edit(context, target, ChangeKind::PutAcl, |object| {
        object.settings.acl = acl.cloned();
        Ok(())
    })
}

fn set_retention(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    retention: Option<Retention>,
    bypass_governance: bool,
) -> Result<DataReply, Error> {
    let now = context.earliest();
    require_object_lock(context, target)?;
    edit(context, target, ChangeKind::PutRetention, |object| {
        replace_retention(&mut object.settings.lock, retention, now, bypass_governance)
    })
}

fn set_legal_hold(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    legal_hold: LegalHold,
) -> Result<DataReply, Error> {
    require_object_lock(context, target)?;
    edit(context, target, ChangeKind::PutLegalHold, |object| {
        object.settings.lock.legal_hold = Some(legal_hold);
        Ok(())
    })
}

/// Returns the kind of the change that gives a version these tags.
pub(super) fn change_of_tags(tags: &Tags) -> ChangeKind {
    if tags.is_empty() {
        ChangeKind::DeleteTags
    } else {
        ChangeKind::PutTags
    }
}

/// Replaces the retention of a lock, unless the current one forbids that.
pub(super) fn replace_retention(
    lock: &mut ObjectLock,
    retention: Option<Retention>,
    now: Timestamp,
    bypass_governance: bool,
) -> Result<(), Refusal> {
    let may_change =
        |current: Retention| current.allows_change_to(retention, now, bypass_governance);
    if !lock.retention.is_none_or(may_change) {
        return Err(Refusal::ObjectLocked);
    }
    lock.retention = retention;
    Ok(())
}

/// Returns the lock of a new version: the requested lock, with the bucket's default retention if the request
/// contains no retention. An imported version keeps the lock that it had.
pub(super) fn initial_lock(
    bucket: Option<BucketLock>,
    settings: &ObjectSettings,
    now: Timestamp,
) -> ObjectLock {
    let requested = settings.lock;
    let default = bucket
        .and_then(|lock| lock.default)
        .filter(|_| !settings.origin().is_imported());
    let default = default.map(|default| Retention {
        mode: default.mode,
        until: default.period.after(now),
    });
    ObjectLock {
        retention: requested.retention.or(default),
        ..requested
    }
}

/// Refuses to lock a new version if the bucket does not have object lock enabled.
pub(super) fn check_initial_lock(
    bucket: &BucketRow,
    requested: &ObjectLock,
) -> Result<(), Refusal> {
    if bucket.lock.is_none() && !requested.is_empty() {
        return Err(Refusal::NoObjectLock);
    }
    Ok(())
}

/// Refuses the change if the bucket does not have object lock enabled. Called before the version is looked
/// up, so that the client gets this refusal even if the version does not exist.
fn require_object_lock(context: &CommandContext<'_>, target: &VersionTarget) -> Result<(), Error> {
    match context.writable_bucket(target.bucket)?.lock {
        Some(_) => Ok(()),
        None => Err(Refusal::NoObjectLock.into()),
    }
}

/// Applies `edit` to a version, records the change and writes the version's row. Delete markers are refused.
fn edit(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    kind: ChangeKind,
    edit: impl FnOnce(&mut ObjectRow) -> Result<(), Refusal>,
) -> Result<DataReply, Error> {
    let bucket = context.writable_bucket(target.bucket)?;
    import::check_writer(context, target.bucket, &bucket, &target.key, Cause::Request)?;
    let (order, mut row) =
        object::find(context.rows(), target.bucket, &target.key, target.version)?;
    let tags = row.settings.tags.clone();
    let lock = row.settings.lock;
    edit(&mut row)?;
    if row.settings.tags != tags || row.settings.lock != lock {
        let change = KeyChange::Invalidating;
        schedule::record_change(context, target.bucket, &bucket, &target.key, change)?;
    }
    let version = row.id(order);
    let is_null = row.is_null;
    let mut row = VersionRow::Object(row);
    let recorder = Recorder::new(target.bucket, &bucket, Cause::Request);
    recorder.record(context, kind, &target.key, order, &mut row)?;
    if kind != ChangeKind::PutAcl && row.replication().is_some() {
        // The change must also win against a replicated one from a clock that is ahead.
        let changed = &mut row.replication_mut().settings_changed;
        *changed = context.date().max(changed.plus_millis(1));
    }
    let row_key = key::data::version(target.bucket, &target.key, order);
    context.put(row_key, &row);
    Ok(DataReply::VersionChanged { version, is_null })
}
