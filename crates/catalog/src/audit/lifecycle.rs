//! Consistency rules of the schedule, of scans and of remote copies.

use std::collections::BTreeSet;

use cairn_types::archive::RestoreState;
use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::settings::DocumentKind;

use super::Row;
use crate::key::lifecycle::LifecycleKey;
use crate::query::lifecycle::{oldest_uploads, schedule_start};
use crate::record::bucket::{BucketRow, Scheduling};
use crate::record::lifecycle::{CopyRow, ScanRow, ScheduleRow, ScheduleStartRow};
use crate::record::object::ObjectRow;
use crate::store::StoreError;
use crate::{hash, key};

/// Checks a row. `used_copies` has the ids of the copies of all versions, whose table comes earlier.
pub(super) fn check(
    row: &mut Row<'_, '_>,
    used_copies: &BTreeSet<u128>,
    key: &LifecycleKey,
) -> Result<(), StoreError> {
    match key {
        LifecycleKey::Scheduled(bucket, key) => check_scheduled(row, *bucket, key)?,
        LifecycleKey::Due(entry) => {
            let stored = row.get(&key::lifecycle::scheduled(entry.bucket, &entry.key))?;
            let is_same = stored.is_some_and(|stored| stored.due == entry.due);
            row.require(is_same, "a due key is not scheduled for that time");
            let is_found = schedule_start(row.audit.store)?.as_slice() <= row.key;
            row.require(is_found, "a due key is before the start of the schedule");
        }
        LifecycleKey::ScheduleStart => {
            let ScheduleStartRow(start) = row.decode()?;
            let now = key::lifecycle::due_at(hash::group_clock(row.audit.store)?);
            row.require(start <= now, "the schedule starts after the clock");
        }
        LifecycleKey::Scan(bucket) => {
            row.decode::<ScanRow>()?;
            check_enabled(row, *bucket)?;
        }
        LifecycleKey::UnreferencedCopy(id) => {
            let CopyRow(stored) = row.decode()?;
            let problem = "the id in a row differs from the id in its key";
            row.require(stored.copy.id == *id, problem);
            let problem = "a version refers to a reserved or freed copy";
            row.require(!used_copies.contains(id), problem);
        }
        LifecycleKey::ReferencedCopy(id) => {
            let problem = "no version refers to a referenced copy";
            row.require(used_copies.contains(id), problem);
        }
    }
    Ok(())
}

/// Checks that a bucket schedules all its keys only if it has a lifecycle document.
pub(super) fn check_scheduling(
    row: &mut Row<'_, '_>,
    bucket: BucketId,
    stored: &BucketRow,
) -> Result<(), StoreError> {
    if stored.scheduling == Scheduling::AllKeys {
        let document = key::data::bucket_document(bucket, DocumentKind::Lifecycle);
        row.require_row(&document, "the lifecycle document of a bucket is missing")?;
    }
    Ok(())
}

/// Checks a version's state in a cold tier, and adds its copy to `used_copies`.
pub(super) fn check_archive(
    row: &mut Row<'_, '_>,
    used_copies: &mut BTreeSet<u128>,
    object: &ObjectRow,
) -> Result<(), StoreError> {
    let is_ongoing = matches!(object.restore_state(), Some(RestoreState::Ongoing { .. }));
    let problem = "a version has an attempt, but no ongoing restore";
    row.require(is_ongoing || object.restore_attempt == 0, problem);
    if let Some(archive) = &object.archive {
        let id = archive.copy.id;
        row.require(used_copies.insert(id), "two versions refer to one copy");
        let problem = "the copy of a version is not marked as referenced";
        row.require_row(&key::lifecycle::referenced_copy(id), problem)?;
    }
    Ok(())
}

fn check_scheduled(
    row: &mut Row<'_, '_>,
    bucket: BucketId,
    key: &ObjectKey,
) -> Result<(), StoreError> {
    let stored: ScheduleRow = row.decode()?;
    let due = key::lifecycle::due(stored.due, bucket, key);
    row.require_row(&due, "a scheduled key is missing from the due keys")?;
    let last_stamp = row.get(&key::group())?.unwrap_or_default().last_stamp;
    let problem = "a stamp is higher than the last assigned stamp";
    row.require(stored.stamp <= last_stamp, problem);
    let exists = row.get(&key::data::object_key(bucket, key))?.is_some()
        || !oldest_uploads(row.audit.store, bucket, key, 1)?.is_empty();
    row.require(exists, "a scheduled key has no version and no upload");
    check_enabled(row, bucket)
}

fn check_enabled(row: &mut Row<'_, '_>, bucket: BucketId) -> Result<(), StoreError> {
    let stored = row.get(&key::data::bucket(bucket))?;
    let is_enabled = stored.is_some_and(|stored| stored.scheduling != Scheduling::Unused);
    let problem = "the bucket of a scan or scheduled key is missing, or does not use the schedule";
    row.require(is_enabled, problem);
    Ok(())
}
