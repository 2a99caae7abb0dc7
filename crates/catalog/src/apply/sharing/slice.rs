//! Slices: parts that are ranges of one source, cut anywhere.
//!
//! Encrypted bytes are bound to the part that they were written for, so a range cannot become a part of its own.
//! Instead the upload holds the whole source, in rows behind its own parts, and a slice only names a range. If the
//! parts of a completion are the whole source in order, the new version gets the stored parts of the source and
//! shows the listed ones. In any other completion, the slices have to be written first.

use std::collections::BTreeMap;

use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::namespace::data::{
    HELD_PART_OFFSET, HeldSource, MAX_SHARERS, Slice, SourceHold, UploadKey, extents,
};
use cairn_types::namespace::{DataReply, MIXED_COPY_VERSION, Refusal};
use cairn_types::object::Content;

use super::part::{adopt_key, can_share};
use super::{find, upload_key};
use crate::apply::context::CommandContext;
use crate::apply::quota::QuotaCheck;
use crate::apply::upload::{self, StoredPart};
use crate::apply::{blob, limits};
use crate::error::Error;
use crate::key;
use crate::record::blob::BlobReferrer;
use crate::record::upload::{PartRow, UploadRow};
use crate::store::StoreError;

/// Makes the upload a sharer of all blobs of the source. A repetition changes nothing.
pub(super) fn hold(
    context: &mut CommandContext<'_>,
    request: &SourceHold,
) -> Result<DataReply, Error> {
    let target = &request.upload;
    let bucket = context.writable_bucket(target.bucket)?;
    let mut info = upload::find_open(context, target)?.ok_or(Refusal::NoSuchUpload)?;
    match &info.held_source {
        Some(held) if held.key == request.from && held.version == request.source => {
            return Ok(DataReply::Done);
        }
        Some(_) => return Err(Refusal::NotShareable.into()),
        None => {}
    }
    let source = find(context, target.bucket, &request.from, request.source)?;
    let source = source.filter(|source| can_share(&info, source));
    let source = source.ok_or(Refusal::NotShareable)?;
    adopt_key(context, target, request.key.as_ref(), &mut info)?;
    let own_parts = upload::stored_parts(context, target, upload::MAX_OPEN_ROWS)?;
    let held = HeldSource {
        key: request.from.clone(),
        version: request.source,
        len: source.len,
        parts_len: own_parts.iter().map(|part| part.row.len).sum(),
    };
    let quota = QuotaCheck::begin(context, target.bucket, bucket.quota)?;
    let mut range = context.range(target.bucket)?;
    range.counters.part_bytes += held.reserved_len();
    context.put_range(target.bucket, &range);
    quota.finish(context)?;
    if let Content::Parts { upload, parts, .. } = &source.content {
        let old = upload_key(target.bucket, &request.from, *upload);
        for span in parts {
            let row = context.get(&key::data::part(&old, span.number))?;
            let row = row.ok_or(Refusal::NotShareable)?;
            insert_sharer(
                context,
                target,
                HELD_PART_OFFSET + span.number,
                &row,
                MAX_SHARERS,
            )?;
        }
    } else {
        let row = PartRow {
            len: source.len,
            etag: source.etag,
            checksum: None,
            last_modified: source.last_modified,
            content: source.content,
            default_checksum: None,
            slice_start: None,
        };
        insert_sharer(context, target, HELD_PART_OFFSET, &row, MAX_SHARERS)?;
    }
    info.held_source = Some(Box::new(held));
    context.put(key::data::upload(target), &UploadRow::Open(info));
    Ok(DataReply::Done)
}

/// Commits a slice, replacing any earlier part with the same number.
pub(super) fn put(context: &mut CommandContext<'_>, slice: &Slice) -> Result<DataReply, Error> {
    let target = &slice.upload;
    let bucket = context.writable_bucket(target.bucket)?;
    limits::check_part_number(slice.number)?;
    limits::check_part_attributes(slice.len, &slice.etag)?;
    let info = upload::find_open(context, target)?.ok_or(Refusal::NoSuchUpload)?;
    let held = info.held_source.as_ref().ok_or(Refusal::NotShareable)?;
    let is_within = (slice.start.checked_add(slice.len)).is_some_and(|end| end <= held.len);
    limits::require(is_within, "a slice must be within its source")?;
    // A completed slice has no row, so nothing could show its share of a composite checksum.
    let spec = (ChecksumAlgorithm::DEFAULT, ChecksumKind::FullObject);
    if info.checksum.is_some_and(|requested| requested != spec)
        || slice.checksum.algorithm() != spec.0
    {
        return Err(Refusal::NotShareable.into());
    }
    let row = PartRow {
        len: slice.len,
        etag: slice.etag.clone(),
        checksum: Some(ObjectChecksum {
            checksum: slice.checksum.clone(),
            kind: ChecksumKind::FullObject,
        }),
        last_modified: context.date(),
        content: Content::Extents(Vec::new()),
        default_checksum: None,
        slice_start: Some(slice.start),
    };
    let quota = QuotaCheck::begin(context, target.bucket, bucket.quota)?;
    upload::insert_part(context, target, info, slice.number, &row)?;
    quota.finish(context)?;
    Ok(DataReply::PartCommitted {
        last_modified: row.last_modified,
    })
}

/// Takes the parts of the held source out of `unused`, if the listed parts cover it in order. Each of them is a slice,
/// or shares the bytes of the source's part with its number. Returns no parts if no slice is listed.
pub(in crate::apply) fn covered_source(
    context: &CommandContext<'_>,
    target: &UploadKey,
    listed: &[StoredPart],
    unused: &mut Vec<StoredPart>,
) -> Result<Vec<StoredPart>, Error> {
    if listed.iter().all(|part| part.row.slice_start.is_none()) {
        return Ok(Vec::new());
    }
    let held = unused.split_off(unused.partition_point(|part| part.number < HELD_PART_OFFSET));
    let mut held_len = 0;
    let mut held_starts = BTreeMap::new();
    for part in &held {
        held_starts.insert(part.number - HELD_PART_OFFSET, held_len);
        held_len += part.row.len;
    }
    let mut end = 0;
    for part in listed {
        let is_next = match part.row.slice_start {
            Some(start) => start == end,
            None => {
                context.apply_version() >= MIXED_COPY_VERSION
                    && held_starts.get(&part.number) == Some(&end)
                    && shares_held_part(context, target, part.number)?
            }
        };
        if !is_next {
            return Err(Refusal::UnwrittenSlices.into());
        }
        end += part.row.len;
    }
    if held.is_empty() || end != held_len {
        return Err(Refusal::UnwrittenSlices.into());
    }
    Ok(held)
}

/// Whether a part of an upload has the same stored bytes as the part `number` of the held source.
fn shares_held_part(
    context: &CommandContext<'_>,
    target: &UploadKey,
    number: u16,
) -> Result<bool, StoreError> {
    // `StoredPart` lacks the inline bytes.
    let own = context.get(&key::data::part(target, number))?;
    let held = context.get(&key::data::part(target, HELD_PART_OFFSET + number))?;
    Ok(own
        .zip(held)
        .is_some_and(|(own, held)| own.len == held.len && own.content == held.content))
}

/// Replaces the listed parts of a completed upload by the result of `covered_source`, under the numbers that their bytes
/// were written for. The unused parts must be gone. `checksum` is that of the new version.
pub(in crate::apply) fn take_over(
    context: &mut CommandContext<'_>,
    target: &UploadKey,
    listed: &[StoredPart],
    held: &[StoredPart],
    checksum: Option<&ObjectChecksum>,
) -> Result<(), Error> {
    if held.is_empty() {
        return Ok(());
    }
    for part in listed {
        upload::remove_part(context, target, part)?;
    }
    for part in held {
        // `StoredPart` lacks the inline bytes.
        let row = context.get(&key::data::part(target, part.number))?;
        let mut row = row.ok_or(StoreError::Inconsistent {
            reason: "a part of a held source is missing",
        })?;
        let number = part.number - HELD_PART_OFFSET;
        if number == 0 {
            row.checksum = checksum.cloned();
        }
        insert_sharer(context, target, number, &row, usize::MAX)?;
        upload::remove_part(context, target, part)?;
    }
    Ok(())
}

/// Stores a row that shares its blobs, without counting it. `limit` is the maximum number of referrers of a blob.
fn insert_sharer(
    context: &mut CommandContext<'_>,
    target: &UploadKey,
    number: u16,
    row: &PartRow,
    limit: usize,
) -> Result<(), Error> {
    let referrer = BlobReferrer::part(target, number);
    blob::share(context, &referrer, extents(&row.content), limit)?;
    context.put(key::data::part(target, number), row);
    Ok(())
}
