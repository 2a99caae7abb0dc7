//! Creates and aborts multipart uploads, and stores and removes their parts.

use bytes::Bytes;
use cairn_types::id::{BucketId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    Counters, HELD_PART_OFFSET, HeldSource, UploadInfo, UploadKey, extents,
};
use cairn_types::namespace::{DataReply, ENCRYPTION_VERSION, Refusal, UPLOAD_SEQUENCE_VERSION};
use cairn_types::object::{Content, NewPart, NewUpload};

use super::context::{CommandContext, subtract};
use super::feed::changes::Recorder;
use super::key_versions::KeyVersions;
use super::lifecycle::schedule::{self, KeyChange};
use super::limits::BodyForm;
use super::quota::QuotaCheck;
use super::replication::replica;
use super::{blob, import, limits, object_settings};
use crate::error::Error;
use crate::key;
use crate::record;
use crate::record::blob::BlobReferrer;
use crate::record::upload::{PartRow, UploadEntryRow, UploadRow};
use crate::store::{Store, StoreError};

/// Maximum number of part rows of an open upload: its own, and those of the source that it holds.
pub(super) const MAX_OPEN_ROWS: usize = 2 * limits::MAX_PARTS as usize;

/// Creates an upload, using the command's random bits as its id.
pub(super) fn create(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    upload: &NewUpload,
) -> Result<DataReply, Error> {
    let row = context.writable_bucket(bucket)?;
    limits::check_upload(upload)?;
    object_settings::check_initial_lock(&row, &upload.settings.lock)?;
    if let Some(state) = &upload.settings.replication {
        replica::check(&row, state, context.date())?;
    }
    let recorder = Recorder::new(bucket, &row, replica::cause_of(upload.settings.origin()));
    import::check_writer(context, bucket, &row, key, recorder.cause)?;
    let versions = KeyVersions::read(context, recorder, row.versioning, key)?;
    versions.check_condition(&upload.condition)?;
    let initiated = context.date();
    let target = UploadKey {
        bucket,
        key: key.clone(),
        upload: UploadId::new(context.random()),
    };
    let row_key = key::data::upload(&target);
    if context.get(&row_key)?.is_some() {
        return Err(limits::malformed("an upload with this id exists already").into());
    }
    let mut range = context.range(bucket)?;
    let sequence = (context.apply_version() >= UPLOAD_SEQUENCE_VERSION).then(|| {
        range.upload_sequence += 1;
        range.upload_sequence
    });
    let info = UploadInfo {
        initiated,
        headers: upload.headers.clone(),
        checksum: upload.checksum,
        settings: upload.settings.clone(),
        initiator: upload.initiator.clone(),
        condition: upload.condition.clone(),
        newest_at_creation: (context.apply_version() >= 2).then(|| versions.newest_order()),
        sequence,
        shared_key: None,
        held_source: None,
    };
    let entry = UploadEntryRow {
        checksum: upload.checksum,
        owner: upload.settings.owner.clone(),
        initiator: upload.initiator.clone(),
        storage_class: upload.headers.storage_class,
    };
    context.put(row_key, &UploadRow::Open(info));
    context.put(
        key::data::upload_entry(&target, sequence, initiated),
        &entry,
    );
    range.counters.uploads += 1;
    context.put_range(bucket, &range);
    schedule::record_change(context, bucket, &row, key, KeyChange::Compatible)?;
    Ok(DataReply::UploadCreated {
        upload: target.upload,
        initiated,
    })
}

/// Commits a part, replacing any earlier part with the same number.
pub(super) fn put_part(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    number: u16,
    part: &NewPart,
) -> Result<DataReply, Error> {
    let bucket = context.writable_bucket(upload.bucket)?;
    let apply_version = context.apply_version();
    let Some(info) = find_open(context, upload)? else {
        return Err(refusal_without_upload(number, part, apply_version).into());
    };
    // Part 0 is the body of a source without parts, which a version with slices has taken over.
    if number != 0 || !info.settings.origin().is_restored() {
        limits::check_part_number(number)?;
    }
    limits::check_part(part, BodyForm::of(&info.headers, apply_version))?;
    if let Some((algorithm, _)) = info.checksum
        && part.checksum.as_ref().map(|sum| sum.checksum.algorithm()) != Some(algorithm)
    {
        return Err(Refusal::ChecksumKindMismatch.into());
    }
    if info.shared_key.is_some() && info.shared_key != part.key_fingerprint {
        return Err(Refusal::DataKeyChanged.into());
    }
    let mut last_modified = context.date();
    if let Some(start) = part.replaces_slice {
        let present = context.get(&key::data::part(upload, number))?;
        let slice = present.filter(|row| row.slice_start == Some(start) && row.len == part.len);
        last_modified = slice.ok_or(Refusal::NotShareable)?.last_modified;
    }
    blob::check_new(context, extents(&part.content))?;
    let quota = QuotaCheck::begin(context, upload.bucket, bucket.quota)?;
    let row = PartRow {
        len: part.len,
        etag: part.etag.clone(),
        checksum: part.checksum.clone(),
        last_modified,
        content: part.content.clone(),
        default_checksum: part.default_checksum.clone(),
        slice_start: None,
    };
    let referrer = insert_part(context, upload, info, number, &row)?;
    blob::add_references(context, &referrer, extents(&part.content))?;
    quota.finish(context)?;
    Ok(DataReply::PartCommitted { last_modified })
}

/// Stores and counts a part of an open upload, and frees an earlier part with the same number. Returns the
/// referrer that the caller must add to the part's blobs.
pub(super) fn insert_part(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    mut info: UploadInfo,
    number: u16,
    row: &PartRow,
) -> Result<BlobReferrer, StoreError> {
    let mut range = context.range(upload.bucket)?;
    let row_key = key::data::part(upload, number);
    let referrer = BlobReferrer::part(upload, number);
    let replaced = context.get(&row_key)?;
    if let Some(replaced) = &replaced {
        blob::free(context, &referrer, extents(&replaced.content))?;
        subtract_part(&mut range.counters, number, replaced.len)?;
    }
    range.counters.parts += 1;
    range.counters.part_bytes += row.len;
    if let Some(held) = &mut info.held_source {
        subtract_reserved(&mut range.counters, held)?;
        held.parts_len += row.len;
        let replaced_len = replaced.map_or(0, |replaced| replaced.len);
        subtract(
            &mut held.parts_len,
            replaced_len,
            "the length of an upload's parts is too low",
        )?;
        range.counters.part_bytes += held.reserved_len();
        context.put(key::data::upload(upload), &UploadRow::Open(info));
    }
    context.put(row_key, row);
    context.put_range(upload.bucket, &range);
    Ok(referrer)
}

/// Returns the refusal of a part whose upload is not open. A part that no upload would accept is reported as
/// invalid.
fn refusal_without_upload(number: u16, part: &NewPart, apply_version: u32) -> Refusal {
    let check = |is_encrypted| {
        limits::check_part_number(number)?;
        limits::check_part(part, BodyForm::new(is_encrypted, apply_version))
    };
    match check(false) {
        Err(refusal) if apply_version < ENCRYPTION_VERSION || check(true).is_err() => refusal,
        _ => Refusal::NoSuchUpload,
    }
}

/// Removes an upload and its parts. This works even in a fenced bucket.
pub(super) fn abort(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
) -> Result<DataReply, Error> {
    let row = context.bucket(upload.bucket)?;
    let info = find_open(context, upload)?.ok_or(Refusal::NoSuchUpload)?;
    remove_with_parts(context, upload, &info)?;
    let change = KeyChange::Compatible;
    schedule::record_change(context, upload.bucket, &row, &upload.key, change)?;
    Ok(DataReply::Done)
}

/// Removes an open upload and its parts, and returns the number of parts. If the parts exceed the command's
/// remaining removal budget, they are all left to `run_cleanups`.
pub(super) fn remove_with_parts(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    info: &UploadInfo,
) -> Result<usize, StoreError> {
    let parts = stored_parts(context, upload, MAX_OPEN_ROWS)?;
    let mut range = context.range(upload.bucket)?;
    for part in &parts {
        subtract_part(&mut range.counters, part.number, part.row.len)?;
    }
    context.put_range(upload.bucket, &range);
    remove_open_upload(context, upload, info)?;
    if context.reserve_part_removals(parts.len()) {
        for part in &parts {
            remove_part(context, upload, part)?;
        }
    } else {
        schedule_cleanup(context, upload);
    }
    Ok(parts.len())
}

/// Returns the metadata of an open upload; `None` if the upload is completed, aborted or unknown.
pub(super) fn find_open(
    context: &CommandContext<'_>,
    upload: &UploadKey,
) -> Result<Option<UploadInfo>, StoreError> {
    match context.get(&key::data::upload(upload))? {
        Some(UploadRow::Open(info)) => Ok(Some(info)),
        Some(UploadRow::Completed { .. }) | None => Ok(None),
    }
}

/// Removes the rows of an open upload, except the rows of its parts, and subtracts the upload from the
/// counters.
pub(super) fn remove_open_upload(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    info: &UploadInfo,
) -> Result<(), StoreError> {
    let mut range = context.range(upload.bucket)?;
    subtract(
        &mut range.counters.uploads,
        1,
        "the upload count is too low",
    )?;
    if let Some(held) = &info.held_source {
        subtract_reserved(&mut range.counters, held)?;
    }
    context.put_range(upload.bucket, &range);
    context.delete(key::data::upload(upload));
    context.delete(key::data::upload_entry(
        upload,
        info.sequence,
        info.initiated,
    ));
    Ok(())
}

/// Removes at most `limit` parts of an open upload and frees their blobs. Returns the number of removed
/// parts.
pub(super) fn remove_open_parts(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    limit: usize,
) -> Result<usize, StoreError> {
    let parts = stored_parts(context, upload, limit)?;
    let mut range = context.range(upload.bucket)?;
    for part in &parts {
        subtract_part(&mut range.counters, part.number, part.row.len)?;
        remove_part(context, upload, part)?;
    }
    context.put_range(upload.bucket, &range);
    Ok(parts.len())
}

/// Removes a completed upload and its parts. Called when the version that the upload created is removed. If
/// the parts exceed the command's remaining removal budget, they are all left to `run_cleanups`.
pub(super) fn remove_completed_upload(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    part_count: usize,
) -> Result<(), StoreError> {
    context.delete(key::data::upload(upload));
    if context.reserve_part_removals(part_count) {
        for part in stored_parts(context, upload, usize::from(limits::MAX_PARTS))? {
            remove_part(context, upload, &part)?;
        }
    } else {
        schedule_cleanup(context, upload);
    }
    Ok(())
}

/// Queues the parts of a removed upload for deletion by `run_cleanups`, which runs at the end of every
/// command.
fn schedule_cleanup(context: &mut CommandContext<'_>, upload: &UploadKey) {
    context.put_index_row(key::data::upload_cleanup(upload));
    context.group_row().pending_upload_cleanups += 1;
}

/// Removes at most `limit` parts of uploads that were scheduled for cleanup.
pub(super) fn run_cleanups(
    context: &mut CommandContext<'_>,
    limit: usize,
) -> Result<(), StoreError> {
    let mut left = limit;
    while left > 0 && context.group_row().pending_upload_cleanups > 0 {
        let upload = first_cleanup(context)?;
        let parts = stored_parts(context, &upload, left)?;
        for part in &parts {
            remove_part(context, &upload, part)?;
        }
        if parts.len() == left {
            return Ok(());
        }
        left -= parts.len();
        context.delete(key::data::upload_cleanup(&upload));
        let pending = &mut context.group_row().pending_upload_cleanups;
        subtract(pending, 1, "the upload cleanup count is too low")?;
    }
    Ok(())
}

/// Returns the first upload that is scheduled for cleanup. There must be at least one.
fn first_cleanup(context: &CommandContext<'_>) -> Result<UploadKey, StoreError> {
    let mut cursor = context.rows().cursor();
    cursor.seek(&key::data::upload_cleanups())?;
    let row = cursor.current();
    let parsed = row.map(|(row_key, _)| key::data::parse_upload_cleanup(row_key));
    parsed
        .transpose()?
        .flatten()
        .ok_or(StoreError::Inconsistent {
            reason: "the upload cleanup count is too high",
        })
}

/// Stored part with its inline bytes omitted. An upload can have so many parts that their inline bytes would
/// not fit in memory together.
pub(super) struct StoredPart {
    pub(super) number: u16,
    pub(super) row: PartRow,
}

/// Returns at most `limit` parts of an upload, in the order of their numbers.
pub(super) fn stored_parts(
    context: &CommandContext<'_>,
    upload: &UploadKey,
    limit: usize,
) -> Result<Vec<StoredPart>, StoreError> {
    let prefix = key::data::parts_of(upload);
    let mut parts = Vec::new();
    let mut cursor = record::cursor_at(context.rows(), &prefix, &prefix)?;
    while parts.len() < limit {
        let Some((row_key, value)) = cursor.current() else {
            break;
        };
        let Some(suffix) = row_key.strip_prefix(prefix.as_slice()) else {
            break;
        };
        let number = key::data::parse_part_number(suffix)?;
        let mut row: PartRow = record::decode(Bytes::copy_from_slice(value))?;
        if let Content::Inline(bytes) = &mut row.content {
            *bytes = Bytes::new();
        }
        parts.push(StoredPart { number, row });
        cursor.next()?;
    }
    Ok(parts)
}

/// Deletes a part's row and frees its blobs. The counters are not changed.
pub(super) fn remove_part(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    part: &StoredPart,
) -> Result<(), StoreError> {
    context.delete(key::data::part(upload, part.number));
    let referrer = BlobReferrer::part(upload, part.number);
    blob::free(context, &referrer, extents(&part.row.content))
}

/// Subtracts a part of an open upload from the counters. The rows of a held source are not counted.
pub(super) fn subtract_part(
    counters: &mut Counters,
    number: u16,
    len: u64,
) -> Result<(), StoreError> {
    if number >= HELD_PART_OFFSET {
        return Ok(());
    }
    subtract(&mut counters.parts, 1, "the part count is too low")?;
    subtract(
        &mut counters.part_bytes,
        len,
        "the part byte count is too low",
    )
}

fn subtract_reserved(counters: &mut Counters, held: &HeldSource) -> Result<(), StoreError> {
    subtract(
        &mut counters.part_bytes,
        held.reserved_len(),
        "the part byte count is too low",
    )
}
