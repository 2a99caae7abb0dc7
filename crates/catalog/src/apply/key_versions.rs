//! Adds and removes versions of an object key, and checks conditions and object locks.
//!
//! The *order* of a version is its place among the versions of its key: see `order`. Every addition and removal
//! is recorded in the change feed, except for a purge and for the null version that a new one replaces.

use bytes::Bytes;
use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Order, VersionId};
use cairn_types::import::ForeignId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{
    Committed, Counters, DeleteCondition, DeleteRefusal, DeleteTarget, Deleted, ETagCondition,
    UploadKey, WriteCondition,
};
use cairn_types::namespace::feed::ChangeKind;
use cairn_types::object::Content;
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};
use sha2::{Digest, Sha256};

use super::context::{CommandContext, subtract};
use super::feed::changes::{Cause, Recorder};
use super::lifecycle::copies;
use super::lifecycle::schedule::{self, KeyChange};
use super::{blob, limits, order, upload};
use crate::error::Error;
use crate::key;
use crate::query;
use crate::record;
use crate::record::blob::BlobReferrer;
use crate::record::bucket::BucketRow;
use crate::record::import::ForeignIdRow;
use crate::record::object::{
    CurrentObjectRow, DeleteMarkerRow, ObjectKeyRow, ObjectRow, VersionRow,
};
use crate::store::StoreError;

/// Versions of one object key, as read by a command.
///
/// Methods that write take `self` by value, because a write makes the rows held here outdated.
pub(super) struct KeyVersions<'a> {
    bucket: BucketId,
    recorder: Recorder,
    versioning: Option<Versioning>,
    key: &'a ObjectKey,
    row: Option<ObjectKeyRow>,
    /// `None` if the key has no versions or its newest version is a delete marker.
    current: Option<CurrentObjectRow>,
}

impl<'a> KeyVersions<'a> {
    /// Reads the key's rows. `versioning` is the setting of the bucket.
    pub(super) fn read(
        context: &CommandContext<'_>,
        recorder: Recorder,
        versioning: Option<Versioning>,
        key: &'a ObjectKey,
    ) -> Result<Self, StoreError> {
        let bucket = recorder.bucket;
        Ok(Self {
            bucket,
            recorder,
            versioning,
            key,
            row: context.get(&key::data::object_key(bucket, key))?,
            current: context.get(&key::data::current_object(bucket, key.as_str()))?,
        })
    }

    /// Returns the order of the newest version, or 0 if the key has no version.
    pub(super) fn newest_order(&self) -> Order {
        self.row.as_ref().map_or(Order::new(0), |row| row.newest)
    }

    /// Checks the condition of a write against the current object.
    pub(super) fn check_condition(&self, condition: &WriteCondition) -> Result<(), Refusal> {
        match (condition, &self.current) {
            (WriteCondition::Always, _)
            | (WriteCondition::IfAbsent | WriteCondition::IfNoneMatch(_), None)
            | (WriteCondition::IfPresent, Some(_)) => Ok(()),
            (WriteCondition::IfPresent | WriteCondition::IfMatch(_), None) => {
                Err(Refusal::NoSuchKey)
            }
            (WriteCondition::IfMatch(etag), Some(current)) if *etag == current.etag => Ok(()),
            (WriteCondition::IfNoneMatch(etag), Some(current)) if *etag != current.etag => Ok(()),
            (
                WriteCondition::IfAbsent
                | WriteCondition::IfMatch(_)
                | WriteCondition::IfNoneMatch(_),
                Some(_),
            ) => Err(Refusal::PreconditionFailed),
        }
    }

    /// Checks that a new version can have the id that was announced for it, if any.
    pub(super) fn check_announced_id(
        &self,
        context: &CommandContext<'_>,
        announced_id: Option<ForeignId>,
    ) -> Result<(), Error> {
        let Some(id) = announced_id else {
            return Ok(());
        };
        if self.creates_null_version() {
            return Err(Refusal::InvalidBucketState.into());
        }
        let taken = context.get(&key::data::foreign_id(self.bucket, self.key, id.as_str()))?;
        limits::require(taken.is_none(), "the key has a version with this id")?;
        Ok(())
    }

    /// Checks the condition of a deletion and the object lock of the version to delete. Returns `None` if the
    /// deletion may proceed, otherwise the result to report (refused or missing).
    ///
    /// The condition applies to the named version, or to the newest one if none is named. If that version
    /// does not exist, a conditional deletion creates no delete marker. If `must_exist` is set and no version
    /// is named, a key also counts as missing when its newest version is a delete marker.
    ///
    /// The lock is checked only if a version is named. A bucket with object lock is always versioned, so a
    /// deletion that names no version only adds a delete marker.
    ///
    /// Cost: at most two point reads; none if there is neither a condition nor an object lock to check.
    pub(super) fn check_deletion(
        &self,
        context: &CommandContext<'_>,
        target: &DeleteTarget,
        has_object_lock: bool,
    ) -> Result<Option<Deleted>, StoreError> {
        let condition = &target.condition;
        let is_conditional = *condition != DeleteCondition::default();
        if !(is_conditional || has_object_lock && target.version.is_some()) {
            return Ok(None);
        }
        let order = match target.version {
            Some(version) => self.find_order(context, version)?,
            None if condition.must_exist && self.current.is_none() => None,
            None => self.row.as_ref().map(|row| row.newest),
        };
        let Some(order) = order else {
            return Ok(is_conditional.then_some(Deleted::Missing));
        };
        let row_key = key::data::version(self.bucket, self.key, order);
        let version = context.get(&row_key)?.ok_or(StoreError::Inconsistent {
            reason: "a key refers to a missing version",
        })?;
        if !matches_condition(condition, &version) {
            let refusal = DeleteRefusal::PreconditionFailed;
            return Ok(Some(Deleted::Refused(refusal)));
        }
        let is_locked =
            target.version.is_some() && context.is_locked(&version, target.bypass_governance)?;
        Ok(is_locked.then_some(Deleted::Refused(DeleteRefusal::Locked)))
    }

    /// Whether a version written now becomes the null version: `true` unless the bucket has versioning
    /// enabled.
    pub(super) fn creates_null_version(&self) -> bool {
        self.versioning != Some(Versioning::Enabled)
    }

    /// Returns the kind of change that adding a version is now. A new null version removes the previous one,
    /// and a replica may land between two versions.
    pub(super) fn change_by_new_version(&self) -> KeyChange {
        let has_null = self.row.as_ref().is_some_and(|row| row.null.is_some());
        if has_null && self.creates_null_version()
            || matches!(
                self.recorder.cause,
                Cause::Replication | Cause::Import | Cause::Restore
            )
        {
            KeyChange::Invalidating
        } else {
            KeyChange::Compatible
        }
    }

    /// Adds an object, as [`Self::add`] does. The caller records the references to blobs or parts.
    pub(super) fn add_object(
        self,
        context: &mut CommandContext<'_>,
        object: ObjectRow,
    ) -> Result<Committed, StoreError> {
        let mut version = VersionRow::Object(object);
        let order = self.add(context, &mut version)?;
        let object = version
            .object()
            .expect("the row was constructed above as an object version");
        Ok(committed_object(order, object))
    }

    /// Adds a delete marker as the newest version of the key, even if the key has no versions.
    ///
    /// `index` is the position of the deletion in the command's list. It ensures that each new marker
    /// gets different random bits in its version id.
    pub(super) fn add_delete_marker(
        self,
        context: &mut CommandContext<'_>,
        index: u32,
        owner: Option<CanonicalId>,
    ) -> Result<Deleted, StoreError> {
        let marker = DeleteMarkerRow {
            random: version_random(context, index),
            is_null: self.creates_null_version(),
            last_modified: context.date(),
            owner,
            replication: None,
        };
        let random = marker.random;
        let is_null = marker.is_null;
        let order = self.add(context, &mut VersionRow::DeleteMarker(marker))?;
        let version = VersionId::new(order, random);
        Ok(Deleted::Marked { version, is_null })
    }

    /// Removes the key's only version, the null version, in a bucket that never had versioning.
    pub(super) fn remove_unversioned(
        self,
        context: &mut CommandContext<'_>,
    ) -> Result<Deleted, StoreError> {
        let is_only = |row: &ObjectKeyRow| row.null == Some(row.newest);
        if self.row.as_ref().is_some_and(|row| !is_only(row)) {
            return Err(StoreError::Inconsistent {
                reason: "a key in an unversioned bucket has a version other than the null version",
            });
        }
        let Some(row) = self.row.clone() else {
            return Ok(Deleted::Missing);
        };
        let mut range = context.range(self.bucket)?;
        let counters = &mut range.counters;
        self.delete_and_record(context, counters, row.newest)?;
        subtract_current(counters, self.current.as_ref())?;
        context.put_range(self.bucket, &range);
        context.delete(key::data::object_key(self.bucket, self.key));
        context.delete(key::data::current_object(self.bucket, self.key.as_str()));
        Ok(Deleted::Removed { is_marker: false })
    }

    /// Removes one version permanently. If the newest version was removed, the next older one takes its
    /// place.
    ///
    /// Cost: one seek if the newest version is removed.
    pub(super) fn remove_version(
        self,
        context: &mut CommandContext<'_>,
        version: NamedVersion,
    ) -> Result<Deleted, StoreError> {
        let order = self.find_order(context, version)?;
        let (Some(order), Some(row)) = (order, self.row.clone()) else {
            return Ok(Deleted::Missing);
        };
        let mut range = context.range(self.bucket)?;
        let counters = &mut range.counters;
        let removed = self.delete_and_record(context, counters, order)?;
        let null = row.null.filter(|null| *null != order);
        if row.newest == order {
            subtract_current(counters, self.current.as_ref())?;
            if let Some((newest, version)) = self.next_older(context, order)? {
                let row = ObjectKeyRow { newest, null };
                self.set_newest(context, counters, &row, &version);
            } else {
                context.delete(key::data::object_key(self.bucket, self.key));
                context.delete(key::data::current_object(self.bucket, self.key.as_str()));
            }
        } else {
            let row = ObjectKeyRow { null, ..row };
            context.put(key::data::object_key(self.bucket, self.key), &row);
        }
        context.put_range(self.bucket, &range);
        let is_marker = removed.object().is_none();
        Ok(Deleted::Removed { is_marker })
    }

    /// Adds a version, updates the counters and returns the version's order. A replica takes the order of its id,
    /// which must be free. Any other version becomes the newest one, and a null version replaces the previous one.
    pub(super) fn add(
        self,
        context: &mut CommandContext<'_>,
        version: &mut VersionRow,
    ) -> Result<Order, StoreError> {
        let bucket = self.bucket;
        let key = self.key;
        let mut range = context.range(bucket)?;
        let order = match version.origin().identity() {
            Some(replica) => {
                range.order = range.order.max(replica.version.order());
                replica.version.order()
            }
            None => order::next(context, &mut range, self.newest_order()),
        };
        let counters = &mut range.counters;
        let mut null = self.row.as_ref().and_then(|row| row.null);
        if version.is_null() {
            if let Some(replaced) = null {
                delete_version(context, counters, bucket, key, replaced)?;
            }
            null = Some(order);
        }
        counters.versions += 1;
        counters.version_bytes += version.len();
        let kind = match version.object().map(|object| &object.content) {
            None => ChangeKind::DeleteMarker,
            Some(Content::Parts { .. }) => ChangeKind::CompleteUpload,
            Some(_) => ChangeKind::Put,
        };
        self.recorder.record(context, kind, key, order, version)?;
        context.put(key::data::version(bucket, key, order), version);
        if let Some(id) = version.id(order).foreign() {
            context.put(
                key::data::foreign_id(bucket, key, id.as_str()),
                &ForeignIdRow(order),
            );
        }
        if order > self.newest_order() {
            subtract_current(counters, self.current.as_ref())?;
            let row = ObjectKeyRow {
                newest: order,
                null,
            };
            self.set_newest(context, counters, &row, version);
        } else if version.is_null() {
            let newest = self.newest_order();
            context.put(
                key::data::object_key(bucket, key),
                &ObjectKeyRow { newest, null },
            );
        }
        context.put_range(bucket, &range);
        Ok(order)
    }

    /// Like [`delete_version`], with an entry in the change feed.
    fn delete_and_record(
        &self,
        context: &mut CommandContext<'_>,
        counters: &mut Counters,
        order: Order,
    ) -> Result<VersionRow, StoreError> {
        let mut removed = delete_version(context, counters, self.bucket, self.key, order)?;
        self.recorder
            .record(context, ChangeKind::Delete, self.key, order, &mut removed)?;
        Ok(removed)
    }

    /// Writes `row` and makes `version` the newest one. An object becomes the key's current object and is
    /// added to the counters; a delete marker leaves the key without a current object.
    fn set_newest(
        &self,
        context: &mut CommandContext<'_>,
        counters: &mut Counters,
        row: &ObjectKeyRow,
        version: &VersionRow,
    ) {
        context.put(key::data::object_key(self.bucket, self.key), row);
        let current = key::data::current_object(self.bucket, self.key.as_str());
        match version {
            VersionRow::Object(object) => {
                counters.objects += 1;
                counters.bytes += object.len;
                context.put(current, &CurrentObjectRow::of(object));
            }
            VersionRow::DeleteMarker(_) if self.current.is_some() => context.delete(current),
            VersionRow::DeleteMarker(_) => {}
        }
    }

    /// Returns the order of a version, or `None` if the key has no such version.
    fn find_order(
        &self,
        context: &CommandContext<'_>,
        version: NamedVersion,
    ) -> Result<Option<Order>, StoreError> {
        match version {
            NamedVersion::Null => Ok(self.row.as_ref().and_then(|row| row.null)),
            NamedVersion::Id(id) => {
                let found = query::object::by_id(context.rows(), self.bucket, self.key, id)?;
                Ok(found.map(|(order, _)| order))
            }
        }
    }

    /// Returns the newest version that is older than the one at `order`.
    pub(super) fn next_older(
        &self,
        context: &CommandContext<'_>,
        order: Order,
    ) -> Result<Option<(Order, VersionRow)>, StoreError> {
        let versions = key::data::versions_of(self.bucket, self.key.as_str());
        let row_key = key::data::version(self.bucket, self.key, order);
        let from = key::after_prefix(row_key.into_bytes());
        let cursor = record::cursor_at(context.rows(), &versions, &from)?;
        match cursor.current() {
            Some((row_key, value)) if row_key.starts_with(&versions) => {
                let (_, order) = key::data::parse_version(row_key)?;
                let row = record::decode(Bytes::copy_from_slice(value))?;
                Ok(Some((order, row)))
            }
            _ => Ok(None),
        }
    }
}

/// Removes at most `limit` versions of a bucket, even locked ones, and returns how many were removed.
///
/// The newest version of each key is removed after its older versions. A reader that runs between two
/// commands therefore never gets an older version as the current object.
///
/// Cost: one seek, and one point read per version.
pub(super) fn purge(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    bucket_row: &BucketRow,
    limit: usize,
) -> Result<usize, StoreError> {
    let versions = versions_to_purge(context, bucket, limit)?;
    let mut range = context.range(bucket)?;
    let counters = &mut range.counters;
    for (key, order, newest) in &versions {
        let removed = delete_version(context, counters, bucket, key, *order)?;
        if order == newest {
            let current = removed.object().map(CurrentObjectRow::of);
            subtract_current(counters, current.as_ref())?;
            context.delete(key::data::object_key(bucket, key));
            context.delete(key::data::current_object(bucket, key.as_str()));
        } else if removed.is_null() {
            let row = ObjectKeyRow {
                newest: *newest,
                null: None,
            };
            context.put(key::data::object_key(bucket, key), &row);
        }
        schedule::record_change(context, bucket, bucket_row, key, KeyChange::Invalidating)?;
    }
    context.put_range(bucket, &range);
    Ok(versions.len())
}

/// Returns the next `limit` versions that `purge` removes. Each entry has the version's key, the version's
/// order, and the order of that key's newest version.
fn versions_to_purge(
    context: &CommandContext<'_>,
    bucket: BucketId,
    limit: usize,
) -> Result<Vec<(ObjectKey, Order, Order)>, StoreError> {
    let prefix = key::data::version_prefix(bucket, "");
    let mut versions = Vec::new();
    // The table lists the newest version of each key first. It is held back here until the next key begins.
    let mut held: Option<(ObjectKey, Order)> = None;
    let mut cursor = record::cursor_at(context.rows(), &prefix, &prefix)?;
    while versions.len() < limit {
        let row = cursor.current().filter(|(key, _)| key.starts_with(&prefix));
        let next = row.map(|(key, _)| key::data::parse_version(key));
        match (held.take(), next.transpose()?) {
            (None, None) => break,
            (Some((held_key, newest)), Some((key, order))) if held_key == key => {
                versions.push((key, order, newest));
                held = Some((held_key, newest));
            }
            (finished, next) => {
                versions.extend(finished.map(|(key, newest)| (key, newest, newest)));
                held = next;
            }
        }
        cursor.next()?;
    }
    Ok(versions)
}

/// Whether a version meets a condition. A delete marker has a length of 0, and matches no ETag except `*`.
fn matches_condition(condition: &DeleteCondition, version: &VersionRow) -> bool {
    let has_etag = |expected: &ETagCondition| match expected {
        ETagCondition::Any => true,
        ETagCondition::Is(etag) => version.object().is_some_and(|object| object.etag == *etag),
    };
    let was_modified =
        |expected: Timestamp| expected.as_secs() == version.last_modified().as_secs();
    condition.etag.as_ref().is_none_or(has_etag)
        && condition.last_modified.is_none_or(was_modified)
        && condition.len.is_none_or(|len| len == version.len())
}

/// Returns the reply for a committed version.
pub(super) fn committed_object(order: Order, version: &ObjectRow) -> Committed {
    Committed {
        version: version.id(order),
        is_null: version.is_null,
        etag: version.etag.clone(),
        len: version.len,
        checksum: version.usable_checksum(),
        last_modified: version.last_modified,
    }
}

/// Derives the random part of a version id from the command's random bits, which makes the id unguessable.
///
/// Each version that a command creates has a different `index`. A client that received one of the ids
/// therefore cannot derive the others.
pub(super) fn version_random(context: &CommandContext<'_>, index: u32) -> u64 {
    if index == 0 {
        return u64::try_from(context.random() >> 64).expect("only 64 bits remain after the shift");
    }
    let mut hash = Sha256::new();
    hash.update(context.random().to_be_bytes());
    hash.update(index.to_be_bytes());
    let digest: [u8; 32] = hash.finalize().into();
    let first = digest.first_chunk().expect("32 bytes begin with 8");
    u64::from_be_bytes(*first)
}

/// Subtracts the key's current object, if any, from the counters of current objects. Called when that object
/// stops being the newest version.
fn subtract_current(
    counters: &mut Counters,
    current: Option<&CurrentObjectRow>,
) -> Result<(), StoreError> {
    if let Some(current) = current {
        subtract(&mut counters.objects, 1, "the object count is too low")?;
        subtract(
            &mut counters.bytes,
            current.len,
            "the byte count is too low",
        )?;
    }
    Ok(())
}

/// Deletes a version, frees its blobs or parts and its remote copy, and returns the deleted row. Updates the
/// counters that cover all versions; the caller must update the counters of current objects.
fn delete_version(
    context: &mut CommandContext<'_>,
    counters: &mut Counters,
    bucket: BucketId,
    key: &ObjectKey,
    order: Order,
) -> Result<VersionRow, StoreError> {
    let row_key = key::data::version(bucket, key, order);
    let version = context.get(&row_key)?.ok_or(StoreError::Inconsistent {
        reason: "a key refers to a missing version",
    })?;
    context.delete(row_key);
    if let Some(id) = version.id(order).foreign() {
        context.delete(key::data::foreign_id(bucket, key, id.as_str()));
    }
    subtract(&mut counters.versions, 1, "the version count is too low")?;
    let len = version.len();
    subtract(
        &mut counters.version_bytes,
        len,
        "the byte count is too low",
    )?;
    if let Some(archive) = version.object().and_then(|object| object.archive.as_ref()) {
        copies::free_referenced(context, &archive.copy);
    }
    match version.object().map(|object| &object.content) {
        None | Some(Content::Inline(_) | Content::Archived) => {}
        Some(Content::Extents(extents)) => {
            let key = key.clone();
            blob::free(
                context,
                &BlobReferrer::Version { bucket, key, order },
                extents,
            )?;
        }
        Some(Content::Parts { upload, parts, .. }) => {
            let upload = UploadKey {
                bucket,
                key: key.clone(),
                upload: *upload,
            };
            upload::remove_completed_upload(context, &upload, parts.len())?;
        }
    }
    Ok(version)
}
