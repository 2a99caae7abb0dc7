//! Commits and deletes objects.

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{DeleteTarget, Deleted, WriteCondition, extents};
use cairn_types::namespace::{DataReply, IMPORT_LOCK_VERSION, Refusal};
use cairn_types::object::NewObject;
use cairn_types::settings::ObjectSettings;

use super::context::CommandContext;
use super::feed::changes::{Cause, Recorder};
use super::key_versions::{self, KeyVersions};
use super::lifecycle::schedule::{self, KeyChange};
use super::quota::QuotaCheck;
use super::replication::replica;
use super::{blob, import, limits, object_settings};
use crate::error::Error;
use crate::record::blob::BlobReferrer;
use crate::record::object::ObjectRow;

/// Commits an object as the newest version of its key, or a replica at the place of its id.
pub(super) fn put(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    object: &NewObject,
    condition: &WriteCondition,
) -> Result<DataReply, Error> {
    let row = context.writable_bucket(bucket)?;
    limits::check_object(object, context.apply_version())?;
    object_settings::check_initial_lock(&row, &object.settings.lock)?;
    let recorder = Recorder::new(bucket, &row, replica::cause_of(object.settings.origin()));
    import::check_writer(context, bucket, &row, key, recorder.cause)?;
    let versions = KeyVersions::read(context, recorder, row.versioning, key)?;
    versions.check_condition(condition)?;
    versions.check_announced_id(context, object.announced_id)?;
    blob::check_new(context, extents(&object.content))?;
    let quota = QuotaCheck::begin(context, bucket, row.quota)?;
    let mut object_row = ObjectRow {
        random: key_versions::version_random(context, 0),
        is_null: versions.creates_null_version(),
        last_modified: context.date(),
        len: object.len,
        etag: object.etag.clone(),
        checksum: object.checksum.clone(),
        headers: object.headers.clone(),
        settings: ObjectSettings {
            lock: object_settings::initial_lock(row.lock, &object.settings, context.date()),
            ..object.settings.clone()
        },
        content: object.content.clone(),
        archive: None,
        restore_attempt: 0,
        announced_id: object.announced_id,
    };
    if let Some(existing) = replica::adopt_identity(context, bucket, &row, key, &mut object_row)? {
        blob::free_unreferenced(context, extents(&object.content))?;
        return Ok(DataReply::Committed(existing));
    }
    let change = versions.change_by_new_version();
    let committed = versions.add_object(context, object_row)?;
    let class = object.headers.storage_class;
    schedule::record_new_object(context, bucket, &row, key, class, change)?;
    let referrer = BlobReferrer::Version {
        bucket,
        key: key.clone(),
        order: committed.version.order(),
    };
    blob::add_references(context, &referrer, extents(&object.content))?;
    quota.finish(context)?;
    Ok(DataReply::Committed(committed))
}

/// Deletes keys and versions. A request that would add a delete marker to a fenced bucket is refused.
///
/// Removing a delete marker can make an older version the current object again. The whole request is refused
/// if it raises the number of objects above the bucket's quota in this way.
pub(super) fn delete(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    targets: &[DeleteTarget],
    cause: Cause,
) -> Result<Vec<Deleted>, Error> {
    let row = context.bucket(bucket)?;
    limits::check_item_count(targets.len())?;
    let adds_markers = row.versioning.is_some();
    if row.is_fenced && adds_markers && targets.iter().any(|target| target.version.is_none()) {
        return Err(Refusal::NoSuchBucket.into());
    }
    let quota = QuotaCheck::begin(context, bucket, row.quota)?;
    let recorder = Recorder::new(bucket, &row, cause);
    let obeys_locks = row.lock.is_some()
        && (cause != Cause::Import || context.apply_version() >= IMPORT_LOCK_VERSION);
    let mut deleted = Vec::with_capacity(targets.len());
    for (index, target) in (0..).zip(targets) {
        import::check_writer(context, bucket, &row, &target.key, cause)?;
        let versions = KeyVersions::read(context, recorder, row.versioning, &target.key)?;
        let result = versions.check_deletion(context, target, obeys_locks)?;
        let by_marker = versions.change_by_new_version();
        let result = match (result, target.version) {
            (Some(result), _) => result,
            (None, Some(version)) => versions.remove_version(context, version)?,
            (None, None) if adds_markers => {
                versions.add_delete_marker(context, index, target.marker_owner.clone())?
            }
            (None, None) => versions.remove_unversioned(context)?,
        };
        let change = match result {
            Deleted::Marked { .. } => Some(by_marker),
            Deleted::Removed { .. } => Some(KeyChange::Invalidating),
            Deleted::Missing | Deleted::Refused(_) => None,
        };
        if let Some(change) = change {
            schedule::record_change(context, bucket, &row, &target.key, change)?;
        }
        deleted.push(result);
    }
    quota.finish(context)?;
    Ok(deleted)
}
