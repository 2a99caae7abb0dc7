//! Maintains the schedule: the time at which each key is due, and the stamps that detect outdated decisions.
//!
//! Commands of apply versions 1 to 5 call these functions too. They touch the schedule only in a bucket for
//! which a later version has enabled it, so that older logs keep their effect and their state hash.

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::LIFECYCLE_VERSION;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use crate::apply::context::CommandContext;
use crate::key;
use crate::query::lifecycle::{oldest_uploads, schedule_start};
use crate::record::bucket::{BucketRow, Scheduling};
use crate::record::lifecycle::{ScheduleRow, ScheduleStartRow};
use crate::store::{Store, StoreError};

/// Effect of a key's change on the actions of earlier decisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::apply) enum KeyChange {
    /// The actions stay valid: a version was added, an upload began or ended, or a scan reached the key.
    Compatible,
    /// The actions may be wrong now, because a version was changed or removed.
    Invalidating,
}

/// Updates the schedule after a key has changed. `row` is the row of the bucket.
///
/// Cost: no read and no write in a bucket that has never used the schedule.
pub(in crate::apply) fn record_change(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
    change: KeyChange,
) -> Result<(), StoreError> {
    if row.scheduling == Scheduling::Unused {
        return Ok(());
    }
    let entry = ScheduleEntry::read(context, bucket, key)?;
    if entry.row.is_none() && row.scheduling == Scheduling::ScheduledKeys {
        return Ok(());
    }
    if entry.is_key_empty(context)? {
        entry.remove(context);
    } else {
        entry.make_due(context, change);
    }
    Ok(())
}

/// Like [`record_change`] for a new object. A class other than `STANDARD` makes the key due in any bucket.
pub(in crate::apply) fn record_new_object(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
    class: StorageClass,
    change: KeyChange,
) -> Result<(), StoreError> {
    let may_schedule =
        context.apply_version() >= LIFECYCLE_VERSION || row.scheduling != Scheduling::Unused;
    if class == StorageClass::Standard || !may_schedule {
        return record_change(context, bucket, row, key, change);
    }
    enable(context, bucket, row);
    ScheduleEntry::read(context, bucket, key)?.make_due(context, change);
    Ok(())
}

/// Marks a bucket as one that may have scheduled keys.
pub(super) fn enable(context: &mut CommandContext<'_>, bucket: BucketId, row: &BucketRow) {
    if row.scheduling == Scheduling::Unused {
        let row = BucketRow {
            scheduling: Scheduling::ScheduledKeys,
            ..row.clone()
        };
        context.put(key::data::bucket(bucket), &row);
    }
}

/// Moves the start of the schedule to the first due key, or to the clock if no key is due.
///
/// Cost: one seek. It steps over each deleted row once, which spares every later query that work.
pub(super) fn advance_start(context: &mut CommandContext<'_>) -> Result<(), StoreError> {
    let before = schedule_start(context.rows())?;
    let now = key::lifecycle::due_at(context.clock());
    let mut cursor = context.rows().cursor_before(&now);
    cursor.seek(&before)?;
    let start = match cursor.current() {
        Some((first, _)) if first < now.as_slice() => first.to_vec(),
        Some(_) | None => now,
    };
    drop(cursor);
    if start != before {
        context.put(key::lifecycle::schedule_start(), &ScheduleStartRow(start));
    }
    Ok(())
}

/// Moves the start of the schedule back to the clock, after the clock was set back.
pub(in crate::apply) fn rewind_start(context: &mut CommandContext<'_>) -> Result<(), StoreError> {
    let now = key::lifecycle::due_at(context.clock());
    if schedule_start(context.rows())? > now {
        context.put(key::lifecycle::schedule_start(), &ScheduleStartRow(now));
    }
    Ok(())
}

/// Place of one key in the schedule. Methods that write take `self` by value, because it is then outdated.
pub(super) struct ScheduleEntry<'a> {
    bucket: BucketId,
    key: &'a ObjectKey,
    /// `None` if the key is not scheduled.
    row: Option<ScheduleRow>,
}

impl<'a> ScheduleEntry<'a> {
    pub(super) fn read(
        context: &CommandContext<'_>,
        bucket: BucketId,
        key: &'a ObjectKey,
    ) -> Result<Self, StoreError> {
        let row = context.get(&key::lifecycle::scheduled(bucket, key))?;
        Ok(Self { bucket, key, row })
    }

    /// Whether the key is scheduled and has not changed since `stamp`.
    pub(super) fn is_unchanged_since(&self, stamp: u64) -> bool {
        self.row.is_some_and(|row| row.stamp == stamp)
    }

    /// Whether the key is scheduled and has had only compatible changes since `stamp`.
    pub(super) fn accepts_actions(&self, stamp: u64) -> bool {
        self.row
            .is_some_and(|row| (row.oldest_valid_stamp..=row.stamp).contains(&stamp))
    }

    /// Whether the key has neither a version nor an open upload.
    pub(super) fn is_key_empty(&self, context: &CommandContext<'_>) -> Result<bool, StoreError> {
        let bucket = self.bucket;
        let key = self.key;
        if context.get(&key::data::object_key(bucket, key))?.is_some() {
            return Ok(false);
        }
        Ok(context.range(bucket)?.counters.uploads == 0
            || oldest_uploads(context.rows(), bucket, key, 1)?.is_empty())
    }

    /// Gives the key a new stamp and makes it due. A key that is due already keeps its place.
    pub(super) fn make_due(self, context: &mut CommandContext<'_>, change: KeyChange) {
        let now = context.clock();
        context.group_row().last_stamp += 1;
        let stamp = context.group_row().last_stamp;
        let still_valid = self.row.filter(|_| change == KeyChange::Compatible);
        let row = ScheduleRow {
            due: self.row.map_or(now, |row| row.due.min(now)),
            stamp,
            oldest_valid_stamp: still_valid.map_or(stamp, |row| row.oldest_valid_stamp),
        };
        self.write(context, row);
    }

    /// Sets the time at which a scheduled key is due. A time in the past is replaced by the group's clock.
    pub(super) fn postpone(self, context: &mut CommandContext<'_>, next: Timestamp) {
        if let Some(row) = self.row {
            let due = next.max(context.clock());
            self.write(context, ScheduleRow { due, ..row });
        }
    }

    pub(super) fn remove(self, context: &mut CommandContext<'_>) {
        if let Some(row) = self.row {
            context.delete(key::lifecycle::due(row.due, self.bucket, self.key));
            context.delete(key::lifecycle::scheduled(self.bucket, self.key));
        }
    }

    fn write(self, context: &mut CommandContext<'_>, row: ScheduleRow) {
        let due_before = self.row.map(|before| before.due);
        if due_before != Some(row.due) {
            if let Some(due) = due_before {
                context.delete(key::lifecycle::due(due, self.bucket, self.key));
            }
            context.put_index_row(key::lifecycle::due(row.due, self.bucket, self.key));
        }
        context.put(key::lifecycle::scheduled(self.bucket, self.key), &row);
    }
}
