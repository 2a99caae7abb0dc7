//! Queries for uploads and their parts.

use cairn_types::id::BucketId;
use cairn_types::namespace::data::{
    HELD_PART_OFFSET, ListedPart, PartContent, RequestedBytes, UploadInfo, UploadKey, extents,
};
use cairn_types::namespace::{DataView, Refusal};
use cairn_types::object::{Content, ObjectVersion};

use super::{bucket, check_limit};
use crate::error::Error;
use crate::record::upload::{PartRow, UploadRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of parts per page.
const MAX_PAGE_LEN: u32 = 1_000;

/// Approximate limit on the parts that come with a version, in bytes. The version needs room in the same message.
const FIRST_PARTS_LEN: usize = 1024 * 1024;

/// Generous estimate of the length of an encoded extent, in bytes.
const EXTENT_LEN: usize = 512;

pub(super) fn upload(store: &dyn Store, upload: &UploadKey) -> Result<DataView, Error> {
    open(store, upload).map(DataView::Upload)
}

/// Returns a page of an open upload's parts.
pub(super) fn parts(
    store: &dyn Store,
    upload: &UploadKey,
    after: u16,
    limit: u32,
) -> Result<DataView, Error> {
    let limit = check_limit(limit, 1, MAX_PAGE_LEN)?;
    let info = open(store, upload)?;
    let mut rows = match after.checked_add(1) {
        Some(from) => stored_parts(store, upload, from, limit + 1)?,
        None => Vec::new(),
    };
    rows.retain(|(number, _)| *number < HELD_PART_OFFSET);
    let truncated = rows.len() > limit;
    rows.truncate(limit);
    let parts = rows
        .into_iter()
        .map(|(number, row)| ListedPart {
            number,
            len: row.len,
            etag: row.etag,
            checksum: row.checksum,
            last_modified: row.last_modified,
            slice_start: row.slice_start,
        })
        .collect();
    Ok(DataView::Parts {
        info,
        parts,
        truncated,
    })
}

/// Returns a page of a completed upload's parts or of an open upload's held source, with the location of their
/// bytes.
pub(super) fn part_contents(
    store: &dyn Store,
    upload: &UploadKey,
    from: u16,
    limit: u32,
) -> Result<DataView, Error> {
    let limit = check_limit(limit, 1, MAX_PAGE_LEN)?;
    bucket::check_exists(store, upload.bucket)?;
    match record::get(store, &key::data::upload(upload))? {
        Some(UploadRow::Completed { .. }) => {}
        Some(UploadRow::Open(_)) if from >= HELD_PART_OFFSET => {}
        Some(UploadRow::Open(_)) | None => return Err(Refusal::NoSuchUpload.into()),
    }
    let parts = contents(store, upload, from, limit)?;
    Ok(DataView::PartContents(parts))
}

/// Returns at most one page of the stored parts that have the requested bytes of a version.
pub(super) fn first_parts(
    store: &dyn Store,
    bucket: BucketId,
    version: &ObjectVersion,
    requested: RequestedBytes,
) -> Result<Vec<PartContent>, StoreError> {
    let Content::Parts { upload, parts, .. } = &version.content else {
        return Ok(Vec::new());
    };
    let range = match requested {
        RequestedBytes::Range(first, last) => first..last.saturating_add(1),
        RequestedBytes::Suffix(len) => version.len.saturating_sub(len)..version.len,
        RequestedBytes::Part(number) => version.content.shown_range(number).unwrap_or_default(),
    };
    let mut end = 0;
    let mut spans = parts.iter().filter(|span| {
        let start = end;
        end += span.len;
        start < range.end && end > range.start
    });
    let Some(first) = spans.next() else {
        return Ok(Vec::new());
    };
    let upload = UploadKey {
        bucket,
        key: version.key.clone(),
        upload: *upload,
    };
    let count = (1 + spans.count()).min(MAX_PAGE_LEN as usize);
    let mut parts = contents(store, &upload, first.number, count)?;
    let mut len = 0;
    parts.retain(|part| {
        len += match &part.content {
            Content::Inline(bytes) => bytes.len(),
            content => extents(content).len() * EXTENT_LEN,
        };
        len <= FIRST_PARTS_LEN
    });
    Ok(parts)
}

fn contents(
    store: &dyn Store,
    upload: &UploadKey,
    from: u16,
    limit: usize,
) -> Result<Vec<PartContent>, StoreError> {
    let rows = stored_parts(store, upload, from, limit)?;
    let parts = rows
        .into_iter()
        .map(|(number, row)| PartContent {
            number,
            len: row.len,
            etag: row.etag,
            checksum: row.checksum,
            content: row.content,
        })
        .collect();
    Ok(parts)
}

fn open(store: &dyn Store, upload: &UploadKey) -> Result<UploadInfo, Error> {
    bucket::check_exists(store, upload.bucket)?;
    match record::get(store, &key::data::upload(upload))? {
        Some(UploadRow::Open(info)) => Ok(info),
        Some(UploadRow::Completed { .. }) | None => Err(Refusal::NoSuchUpload.into()),
    }
}

fn stored_parts(
    store: &dyn Store,
    upload: &UploadKey,
    from: u16,
    limit: usize,
) -> Result<Vec<(u16, PartRow)>, StoreError> {
    let prefix = key::data::parts_of(upload);
    let from = key::data::part(upload, from).into_bytes();
    let rows = record::scan(store, &prefix, &from, limit)?;
    rows.into_iter()
        .map(|(suffix, row)| Ok((key::data::parse_part_number(&suffix)?, row)))
        .collect()
}
