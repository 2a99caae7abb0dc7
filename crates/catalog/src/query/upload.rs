//! Queries for uploads and their parts.

use cairn_types::namespace::data::{
    HELD_PART_OFFSET, ListedPart, PartContent, UploadInfo, UploadKey,
};
use cairn_types::namespace::{DataView, Refusal};

use super::{bucket, check_limit};
use crate::error::Error;
use crate::record::upload::{PartRow, UploadRow};
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of parts per page.
const MAX_PAGE_LEN: u32 = 1_000;

pub(super) fn upload<S: Store>(store: &S, upload: &UploadKey) -> Result<DataView, Error> {
    open(store, upload).map(DataView::Upload)
}

/// Returns a page of an open upload's parts.
pub(super) fn parts<S: Store>(
    store: &S,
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
pub(super) fn part_contents<S: Store>(
    store: &S,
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
    Ok(DataView::PartContents(parts))
}

fn open<S: Store>(store: &S, upload: &UploadKey) -> Result<UploadInfo, Error> {
    bucket::check_exists(store, upload.bucket)?;
    match record::get(store, &key::data::upload(upload))? {
        Some(UploadRow::Open(info)) => Ok(info),
        Some(UploadRow::Completed { .. }) | None => Err(Refusal::NoSuchUpload.into()),
    }
}

fn stored_parts<S: Store>(
    store: &S,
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
