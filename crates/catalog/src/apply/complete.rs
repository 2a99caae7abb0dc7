//! Completes multipart uploads.

use cairn_types::checksum::{Checksum, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::Order;
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::{
    CompletedPart, HELD_PART_OFFSET, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::{Content, PartSpan};
use cairn_types::settings::ObjectSettings;
use md5::{Digest, Md5};

use super::context::CommandContext;
use super::feed::changes::Recorder;
use super::key_versions::KeyVersions;
use super::lifecycle::schedule;
use super::quota::QuotaCheck;
use super::replication::replica;
use super::sharing::slice;
use super::upload::{self, StoredPart};
use super::{import, key_versions, limits, object_checksum, object_settings};
use crate::error::Error;
use crate::key;
use crate::record::object::ObjectRow;
use crate::record::upload::UploadRow;
use crate::store::StoreError;

/// Parameters of a `CompleteUpload` mutation.
pub(super) struct Completion<'a> {
    pub(super) upload: &'a UploadKey,
    pub(super) parts: &'a [CompletedPart],
    pub(super) condition: &'a WriteCondition,
    pub(super) checksum: Option<&'a Checksum>,
    pub(super) declared_len: Option<u64>,
    pub(super) slices: &'a [PartSpan],
    pub(super) announced_id: Option<ForeignId>,
}

/// Creates a version from the listed parts of an upload and removes the other parts. The rows of the listed
/// parts are kept, because the version refers to them.
pub(super) fn complete(
    context: &mut CommandContext<'_>,
    completion: &Completion<'_>,
) -> Result<DataReply, Error> {
    let upload = completion.upload;
    let bucket = context.writable_bucket(upload.bucket)?;
    let info = match context.get(&key::data::upload(upload))? {
        Some(UploadRow::Open(info)) => info,
        Some(UploadRow::Completed { order }) => return repeated_reply(context, completion, order),
        None => return Err(Refusal::NoSuchUpload.into()),
    };
    check_part_list(completion, &info)?;
    let recorder = Recorder::new(
        upload.bucket,
        &bucket,
        replica::cause_of(info.settings.origin()),
    );
    import::check_writer(context, upload.bucket, &bucket, &upload.key, recorder.cause)?;
    let versions = KeyVersions::read(context, recorder, bucket.versioning, &upload.key)?;
    check_conditions(&versions, &info, completion.condition)?;
    versions.check_announced_id(context, completion.announced_id)?;
    let stored = upload::stored_parts(context, upload, upload::MAX_OPEN_ROWS)?;
    let (listed, mut unused) = split_parts(completion.parts, stored)?;
    let max_len = limits::max_multipart_len(context.apply_version());
    let len = check_lengths(&listed, completion.declared_len, max_len)?;
    check_slice_lengths(completion.slices, len)?;
    let spec = match info.checksum {
        None if context.apply_version() >= 2 => object_checksum::default_spec(&listed),
        requested => requested,
    };
    let computed = object_checksum::compute(spec, &listed)?;
    let checksum = computed.or_else(|| restored_checksum(&info, completion.checksum));
    check_checksum(completion.checksum, checksum.as_ref())?;
    let held = slice::covered_source(context, upload, &listed, &mut unused)?;

    let mut object = ObjectRow {
        random: key_versions::version_random(context, 0),
        is_null: versions.creates_null_version(),
        last_modified: context.date(),
        len,
        etag: multipart_etag(completion.parts),
        checksum: checksum.clone(),
        headers: info.headers.clone(),
        settings: ObjectSettings {
            lock: object_settings::initial_lock(bucket.lock, &info.settings, context.date()),
            ..info.settings.clone()
        },
        content: content(completion, &listed, &held),
        archive: None,
        restore_attempt: 0,
        announced_id: completion.announced_id,
    };
    let existing =
        replica::adopt_identity(context, upload.bucket, &bucket, &upload.key, &mut object)?;
    if let Some(existing) = existing {
        upload::abort(context, upload)?;
        return Ok(DataReply::Committed(existing));
    }
    let quota = QuotaCheck::begin(context, upload.bucket, bucket.quota)?;
    let change = versions.change_by_new_version();
    let committed = versions.add_object(context, object)?;
    close_upload(context, upload, &info, &listed, &unused)?;
    slice::take_over(context, upload, &listed, &held, checksum.as_ref())?;
    let order = committed.version.order();
    context.put(key::data::upload(upload), &UploadRow::Completed { order });
    let class = info.headers.storage_class;
    schedule::record_new_object(context, upload.bucket, &bucket, &upload.key, class, change)?;
    quota.finish(context)?;
    Ok(DataReply::Committed(committed))
}

/// Answers a request to complete an upload that is already completed. If the request lists the same parts, it
/// gets the original reply; otherwise it is refused. `order` identifies the version that the upload created.
fn repeated_reply(
    context: &CommandContext<'_>,
    completion: &Completion<'_>,
    order: Order,
) -> Result<DataReply, Error> {
    let upload = completion.upload;
    let version = context
        .get(&key::data::version(upload.bucket, &upload.key, order))?
        .ok_or(StoreError::Inconsistent {
            reason: "the version of a completed upload is missing",
        })?;
    let completed = version.into_object();
    let parts = completed.as_ref().and_then(|row| row.content.shown_parts());
    let Some((completed, parts)) = completed.as_ref().zip(parts) else {
        return Err(StoreError::Inconsistent {
            reason: "the version of a completed upload does not consist of parts",
        }
        .into());
    };
    let numbers = parts.iter().map(|part| part.number);
    let source_etag = completed.settings.origin().kept_etag();
    let is_same = !completion.parts.is_empty()
        && (numbers.eq(completion.parts.iter().map(|part| part.number))
            || parts == completion.slices)
        && (source_etag.is_some() || completed.etag == multipart_etag(completion.parts));
    if !is_same {
        return Err(Refusal::NoSuchUpload.into());
    }
    let committed = key_versions::committed_object(order, completed);
    Ok(DataReply::Committed(committed))
}

/// Checks both write conditions: the one sent when the upload was created and the one sent to complete it. If
/// either is set, the key's newest version must also be unchanged since the upload was created. Uploads created
/// under apply version 1 skip this last check.
fn check_conditions(
    versions: &KeyVersions<'_>,
    info: &UploadInfo,
    condition: &WriteCondition,
) -> Result<(), Refusal> {
    versions.check_condition(condition)?;
    versions.check_condition(&info.condition)?;
    let is_conditional =
        *condition != WriteCondition::Always || info.condition != WriteCondition::Always;
    match info.newest_at_creation {
        Some(order) if is_conditional && order != versions.newest_order() => {
            Err(Refusal::ChangedDuringUpload)
        }
        _ => Ok(()),
    }
}

fn check_part_list(completion: &Completion<'_>, info: &UploadInfo) -> Result<(), Refusal> {
    if !completion.slices.is_empty() {
        let is_restored = info.settings.origin().is_restored();
        limits::require(is_restored, "only a restore can name slices")?;
        check_numbers(completion.slices.iter().map(|slice| slice.number))?;
        if matches!(completion.parts, [whole] if whole.number == 0) {
            return Ok(());
        }
    }
    check_numbers(completion.parts.iter().map(|part| part.number))
}

fn check_numbers(numbers: impl ExactSizeIterator<Item = u16> + Clone) -> Result<(), Refusal> {
    if !(1..=usize::from(limits::MAX_PARTS)).contains(&numbers.len()) {
        return Err(limits::malformed("an object must have 1 to 10000 parts"));
    }
    numbers.clone().try_for_each(limits::check_part_number)?;
    if !numbers.is_sorted_by(|left, right| left < right) {
        return Err(Refusal::InvalidPartOrder);
    }
    Ok(())
}

fn check_slice_lengths(slices: &[PartSpan], len: u64) -> Result<(), Refusal> {
    let sum = (slices.iter()).try_fold(0_u64, |sum, slice| sum.checked_add(slice.len));
    limits::require(
        slices.is_empty() || sum == Some(len),
        "the slices must cover the object",
    )
}

/// Splits the stored parts into those that the client listed and the rest. Every listed part must be stored
/// with the listed ETag and checksum.
fn split_parts(
    list: &[CompletedPart],
    stored: Vec<StoredPart>,
) -> Result<(Vec<StoredPart>, Vec<StoredPart>), Refusal> {
    let mut listed = Vec::with_capacity(list.len());
    let mut unused = Vec::new();
    let mut list = list.iter().peekable();
    for part in stored {
        match list.peek() {
            Some(next) if next.number < part.number => break,
            Some(next) if next.number == part.number => {
                if !matches_stored(next, &part) {
                    break;
                }
                list.next();
                listed.push(part);
            }
            _ => unused.push(part),
        }
    }
    match list.next() {
        Some(part) => Err(Refusal::InvalidPart {
            number: part.number,
        }),
        None => Ok((listed, unused)),
    }
}

fn matches_stored(listed: &CompletedPart, stored: &StoredPart) -> bool {
    let checksum = stored.row.checksum.as_ref().map(|sum| &sum.checksum);
    let is_checksum_right = listed.checksum.is_none() || listed.checksum.as_ref() == checksum;
    listed.etag == stored.row.etag && is_checksum_right
}

/// Checks the lengths of the parts and of the object, and returns the length of the object in bytes.
fn check_lengths(
    parts: &[StoredPart],
    declared_len: Option<u64>,
    max_len: u64,
) -> Result<u64, Refusal> {
    let all_but_last = parts.split_last().map_or(&[][..], |(_, rest)| rest);
    for part in all_but_last {
        if part.row.len < limits::MIN_PART_LEN {
            return Err(Refusal::PartTooSmall {
                number: part.number,
                len: part.row.len,
            });
        }
    }
    // No overflow: at most 10,000 parts of at most 5 GiB.
    let len = parts.iter().map(|part| part.row.len).sum();
    if len > max_len {
        return Err(Refusal::ObjectTooLarge);
    }
    if let Some(declared) = declared_len.filter(|declared| *declared != len) {
        // Gateways pass this text on to the client, so it has the wording of S3.
        return Err(limits::malformed(&format!(
            "The provided 'x-amz-mp-object-size' header value {declared} does not match what was computed: {len}"
        )));
    }
    Ok(len)
}

/// Returns the declared checksum if the upload comes from a backup, whose parts lack their default checksums.
fn restored_checksum(info: &UploadInfo, declared: Option<&Checksum>) -> Option<ObjectChecksum> {
    let is_restored = info.settings.origin().is_restored();
    Some(ObjectChecksum {
        checksum: declared.filter(|_| is_restored)?.clone(),
        kind: ChecksumKind::FullObject,
    })
}

fn check_checksum(
    declared: Option<&Checksum>,
    computed: Option<&ObjectChecksum>,
) -> Result<(), Refusal> {
    let Some(declared) = declared else {
        return Ok(());
    };
    match computed.map(|computed| &computed.checksum) {
        Some(checksum) if checksum == declared => Ok(()),
        Some(checksum) if checksum.algorithm() == declared.algorithm() => {
            Err(Refusal::ChecksumMismatch)
        }
        Some(_) | None => Err(Refusal::ChecksumKindMismatch),
    }
}

/// Computes the ETag of a multipart object: the MD5 of the parts' MD5s, and the number of parts.
fn multipart_etag(parts: &[CompletedPart]) -> ETag {
    let mut hash = Md5::new();
    for part in parts {
        hash.update(part.etag.md5());
    }
    let count = u16::try_from(parts.len()).unwrap_or(u16::MAX);
    ETag::from_parts(hash.finalize().into(), count)
}

/// Returns the content of the new version. `held` has the parts of the held source if `listed` cover it.
fn content(completion: &Completion<'_>, listed: &[StoredPart], held: &[StoredPart]) -> Content {
    let spans = |parts: &[StoredPart], offset: u16| {
        let span = |part: &StoredPart| PartSpan {
            number: part.number - offset,
            len: part.row.len,
        };
        parts.iter().map(span).collect()
    };
    let (parts, slices) = if held.is_empty() {
        (spans(listed, 0), completion.slices.to_vec())
    } else {
        (spans(held, HELD_PART_OFFSET), spans(listed, 0))
    };
    Content::Parts {
        upload: completion.upload.upload,
        parts,
        slices,
    }
}

/// Removes the open upload and all its parts from listings and counters, and deletes the unused parts.
fn close_upload(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    info: &UploadInfo,
    listed: &[StoredPart],
    unused: &[StoredPart],
) -> Result<(), StoreError> {
    let mut range = context.range(upload.bucket)?;
    for part in listed.iter().chain(unused) {
        upload::subtract_part(&mut range.counters, part.number, part.row.len)?;
    }
    context.put_range(upload.bucket, &range);
    for part in unused {
        upload::remove_part(context, upload, part)?;
    }
    upload::remove_open_upload(context, upload, info)
}
