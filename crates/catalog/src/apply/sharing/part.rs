//! Copies of parts by reference.
//!
//! The new part is one more referrer of the source's blobs, so it outlives the source like any other part. All
//! bodies of a version have one data key. An upload therefore adopts the key of the source with its first part,
//! and from then on refuses parts under any other key.

use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::namespace::data::{
    MAX_SHARERS, SharedKey, SharedPart, UploadInfo, UploadKey, extents,
};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::Content;

use super::{find, upload_key};
use crate::apply::context::CommandContext;
use crate::apply::quota::QuotaCheck;
use crate::apply::{blob, limits, upload};
use crate::error::Error;
use crate::key;
use crate::record::object::ObjectRow;
use crate::record::upload::{PartRow, UploadRow};

/// Commits a part with the content of the source's part, replacing any earlier part with the same number.
pub(super) fn copy(
    context: &mut CommandContext<'_>,
    shared: &SharedPart,
) -> Result<DataReply, Error> {
    let target = &shared.upload;
    let bucket = context.writable_bucket(target.bucket)?;
    limits::check_part_number(shared.number)?;
    let mut info = upload::find_open(context, target)?.ok_or(Refusal::NoSuchUpload)?;
    let source = source_part(context, shared, &info)?;
    let checksum = checksum_for(&info, shared, &source).ok_or(Refusal::NotShareable)?;
    let row = PartRow {
        checksum: Some(ObjectChecksum {
            checksum,
            kind: ChecksumKind::FullObject,
        }),
        last_modified: context.date(),
        default_checksum: None,
        ..source
    };
    adopt_key(context, target, shared.key.as_ref(), &mut info)?;
    let quota = QuotaCheck::begin(context, target.bucket, bucket.quota)?;
    let referrer = upload::insert_part(context, target, info, shared.number, &row)?;
    blob::share(context, &referrer, extents(&row.content), MAX_SHARERS)?;
    quota.finish(context)?;
    Ok(DataReply::PartCommitted {
        last_modified: row.last_modified,
    })
}

/// Returns the row of the source's part, if the upload can share its bytes.
fn source_part(
    context: &CommandContext<'_>,
    shared: &SharedPart,
    info: &UploadInfo,
) -> Result<PartRow, Error> {
    let bucket = shared.upload.bucket;
    let source = find(context, bucket, &shared.from, shared.source)?;
    let source = source.filter(|source| can_share(info, source));
    let Some(Content::Parts { upload: id, .. }) = source.map(|source| source.content) else {
        return Err(Refusal::NotShareable.into());
    };
    let row_key = key::data::part(&upload_key(bucket, &shared.from, id), shared.number);
    Ok(context.get(&row_key)?.ok_or(Refusal::NotShareable)?)
}

/// Whether the upload stores its bytes in the same form as the source.
pub(super) fn can_share(info: &UploadInfo, source: &ObjectRow) -> bool {
    source.archive.is_none()
        && source.headers.storage_class == info.headers.storage_class
        && source.headers.encryption.is_some() == info.headers.encryption.is_some()
        && info.settings.replication.is_none()
}

/// Returns the checksum of the bytes with the algorithm that the upload needs, if it is stored or given.
fn checksum_for(info: &UploadInfo, shared: &SharedPart, source: &PartRow) -> Option<Checksum> {
    let requested = info.checksum.map(|(algorithm, _)| algorithm);
    let algorithm = requested.unwrap_or(ChecksumAlgorithm::DEFAULT);
    let shown = source.checksum.iter().map(|sum| &sum.checksum);
    shown
        .chain(&source.default_checksum)
        .chain(&shared.checksum)
        .find(|checksum| checksum.algorithm() == algorithm)
        .cloned()
}

/// Gives an encrypted upload the data key of the source, unless it has that key already.
pub(super) fn adopt_key(
    context: &mut CommandContext<'_>,
    target: &UploadKey,
    key: Option<&SharedKey>,
    info: &mut UploadInfo,
) -> Result<(), Error> {
    let (encryption, new) = match (&mut info.headers.encryption, key) {
        (None, None) => return Ok(()),
        (Some(encryption), Some(new)) => (encryption, new),
        _ => return Err(Refusal::NotShareable.into()),
    };
    if info.shared_key == Some(new.fingerprint) {
        return Ok(());
    }
    // Parts are replaced but never removed, so the key of an upload changes at most once.
    if !upload::stored_parts(context, target, 1)?.is_empty() {
        return Err(Refusal::NotShareable.into());
    }
    limits::check_sealed_key(&new.sealed)?;
    encryption.sealed_key = new.sealed.clone();
    info.shared_key = Some(new.fingerprint);
    context.put(key::data::upload(target), &UploadRow::Open(info.clone()));
    Ok(())
}
