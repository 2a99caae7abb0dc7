//! Consistency rules of data groups.

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::archive::RestoreState;
use cairn_types::digest::Digest;
use cairn_types::encryption::{AES_256_GCM, encrypted_len};
use cairn_types::id::{BlobId, BucketId, Order, PlacementGroupId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{Counters, HELD_PART_OFFSET, UploadKey, extents};
use cairn_types::object::{Content, Extent, ObjectHeaders};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use super::{Audit, Row, feed, lifecycle};
use crate::key;
use crate::key::data::DataKey;
use crate::record;
use crate::record::blob::{BlobReferrer, BlobRow, CollectionRow, DegradedRow};
use crate::record::bucket::{BucketHorizonRow, BucketRow, RangeRow};
use crate::record::import::{AdoptionRow, ForeignIdRow};
use crate::record::object::{CurrentObjectRow, ObjectKeyRow, ObjectRow, VersionRow};
use crate::record::settings::{BucketAclRow, BucketDocumentRow, BucketPolicyRow};
use crate::record::upload::{PartRow, UploadEntryRow, UploadRow};
use crate::store::StoreError;

/// Counts of the rows read so far.
#[derive(Debug, Default)]
pub(super) struct DataTally {
    counters: BTreeMap<BucketId, Counters>,
    freed: u64,
    condemned: u64,
    degraded: u64,
    digests: BTreeMap<PlacementGroupId, Digest>,
    upload_cleanups: u64,
    expected_upload_cleanups: u64,
    /// Ids of the remote copies that versions refer to.
    pub(super) copies: BTreeSet<u128>,
}

impl DataTally {
    /// Stores the number of upload cleanups from the group's row, so that `compare` can check it.
    pub(super) fn expect_upload_cleanups(&mut self, count: u64) {
        self.expected_upload_cleanups = count;
    }

    fn of(&mut self, bucket: BucketId) -> &mut Counters {
        self.counters.entry(bucket).or_default()
    }

    /// Reports stored counts that differ from the number of rows or bytes that were read.
    pub(super) fn compare(&self, audit: &mut Audit<'_>) -> Result<(), StoreError> {
        for (&bucket, counted) in &self.counters {
            let row_key = key::data::range(bucket, "");
            let range = record::get(audit.store, &row_key)?;
            let stored = range.map(|range| range.counters);
            let problem = "the counters of a bucket do not match its rows";
            audit.require(stored == Some(*counted), problem, row_key.as_bytes());
        }
        for (&group, counted) in &self.digests {
            let row_key = key::data::digest(group);
            let is_right = record::get(audit.store, &row_key)? == Some(*counted);
            audit.require(
                is_right,
                "a digest does not match its blobs",
                row_key.as_bytes(),
            );
        }
        let row_key = key::data::collection();
        let stored = record::get(audit.store, &row_key)?.unwrap_or_default();
        let counted = CollectionRow {
            horizon: stored.horizon,
            freed: self.freed,
            condemned: self.condemned,
            degraded: self.degraded,
            replaced: stored.replaced,
        };
        let problem = "the blob counts differ from the number of rows";
        audit.require(stored == counted, problem, row_key.as_bytes());
        let problem = "the count of upload cleanups differs from the number of rows";
        let is_right = self.upload_cleanups == self.expected_upload_cleanups;
        audit.require(is_right, problem, key::group().as_bytes());
        Ok(())
    }
}

#[expect(clippy::too_many_lines, reason = "a flat match with one arm per table")]
pub(super) fn check(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    key: &DataKey,
) -> Result<(), StoreError> {
    match key {
        DataKey::Bucket(_)
        | DataKey::Range(..)
        | DataKey::Adoption(..)
        | DataKey::BucketAcl(_)
        | DataKey::BucketPolicy(_)
        | DataKey::BucketDocument(..) => check_bucket(row, tally, key)?,
        DataKey::CurrentObject(bucket, key) => check_current(row, tally, *bucket, key)?,
        DataKey::ObjectKey(bucket, key) => check_key(row, *bucket, key)?,
        DataKey::Version(bucket, key, order) => check_version(row, tally, *bucket, key, *order)?,
        DataKey::ForeignId(bucket, key, id) => check_foreign_id(row, *bucket, key, id)?,
        DataKey::Upload(upload) => check_upload(row, tally, upload)?,
        DataKey::UploadEntry(upload, initiated) => {
            let entry: UploadEntryRow = row.decode()?;
            let stored = row.get(&key::data::upload(upload))?;
            let is_open = matches!(stored, Some(UploadRow::Open(info))
                if key::data::upload_entry(upload, info.sequence, *initiated).as_bytes() == row.key
                    && info.initiated == *initiated && info.settings.owner == entry.owner
                    && info.initiator == entry.initiator
                    && info.headers.storage_class == entry.storage_class);
            row.require(
                is_open,
                "an upload's listing entry does not match an open upload",
            );
        }
        DataKey::Part(upload, number) => check_part(row, tally, upload, *number)?,
        DataKey::UploadCleanup(upload) => {
            tally.upload_cleanups += 1;
            let stored = row.get(&key::data::upload(upload))?;
            row.require(stored.is_none(), "an upload to clean up still exists");
        }
        DataKey::BucketHorizon => {
            row.decode::<BucketHorizonRow>()?;
        }
        DataKey::DrainedBucket(bucket) => {
            let stored = row.get(&key::data::bucket(*bucket))?;
            row.require(stored.is_none(), "a drained bucket still exists");
        }
        DataKey::Collection => {
            row.decode::<CollectionRow>()?;
        }
        DataKey::Blob(blob) => check_blob(row, tally, *blob)?,
        DataKey::Freed(freed, blob) => {
            let stored = row.get(&key::data::blob(*blob))?;
            let is_freed = matches!(stored, Some(BlobRow::Freed { freed: at, .. }) if at == *freed);
            row.require(is_freed, "a blob in the freed index is not in state freed");
        }
        DataKey::Condemned(begun, blob) => {
            let stored = row.get(&key::data::blob(*blob))?;
            let is_condemned = matches!(stored, Some(BlobRow::Condemned { .. }))
                && *begun == Timestamp::from_millis(blob.time_ms());
            row.require(
                is_condemned,
                "a blob in the condemned index is not in state condemned",
            );
        }
        DataKey::Digest(group) => {
            row.require(tally.digests.contains_key(group), "a digest has no blobs");
        }
        DataKey::FreedId(blob) => {
            let stored = row.get(&key::data::blob(*blob))?;
            let is_freed = matches!(stored, Some(BlobRow::Freed { .. }));
            row.require(is_freed, "a blob among the freed ids is not in state freed");
        }
        DataKey::Degraded(blob) => {
            row.decode::<DegradedRow>()?;
            tally.degraded += 1;
            let stored = row.get(&key::data::blob(*blob))?;
            let is_referenced = matches!(stored, Some(BlobRow::Referenced(_)));
            row.require(is_referenced, "nothing refers to a degraded blob");
        }
    }
    Ok(())
}

/// Checks the rows that belong to the bucket itself.
fn check_bucket(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    key: &DataKey,
) -> Result<(), StoreError> {
    match key {
        DataKey::Bucket(bucket) => {
            let stored: BucketRow = row.decode()?;
            tally.of(*bucket);
            lifecycle::check_scheduling(row, *bucket, &stored)?;
            feed::check_bucket(row, *bucket, &stored)?;
            let has_versioning = stored.versioning == Some(Versioning::Enabled);
            let problem = "a bucket with object lock does not have versioning enabled";
            row.require(stored.lock.is_none() || has_versioning, problem);
            let problem = "a bucket that is being purged is not fenced";
            row.require(stored.is_fenced || !stored.is_purging, problem);
            let range = row.get(&key::data::range(*bucket, ""))?;
            let is_empty = range.is_none_or(|range| range.counters.versions == 0);
            let problem = "a fenced bucket has versions, but is not being purged";
            row.require(is_empty || !stored.is_fenced || stored.is_purging, problem);
        }
        DataKey::Adoption(bucket, _) => {
            row.decode::<AdoptionRow>()?;
            row.require_row(
                &key::data::bucket(*bucket),
                "an adoption belongs to a missing bucket",
            )?;
        }
        DataKey::BucketAcl(bucket) => {
            row.decode::<BucketAclRow>()?;
            let bucket = key::data::bucket(*bucket);
            row.require_row(&bucket, "an ACL belongs to a missing bucket")?;
        }
        DataKey::BucketPolicy(bucket) => {
            row.decode::<BucketPolicyRow>()?;
            let bucket = key::data::bucket(*bucket);
            row.require_row(&bucket, "a policy belongs to a missing bucket")?;
        }
        DataKey::BucketDocument(bucket, _) => {
            row.decode::<BucketDocumentRow>()?;
            let bucket = key::data::bucket(*bucket);
            row.require_row(&bucket, "a document belongs to a missing bucket")?;
        }
        DataKey::Range(bucket, _) => {
            row.decode::<RangeRow>()?;
            let bucket = key::data::bucket(*bucket);
            row.require_row(&bucket, "a key range belongs to a missing bucket")?;
        }
        _ => {}
    }
    Ok(())
}

fn check_current(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    bucket: BucketId,
    key: &ObjectKey,
) -> Result<(), StoreError> {
    let current: CurrentObjectRow = row.decode()?;
    let counters = tally.of(bucket);
    counters.objects += 1;
    counters.bytes += current.len;
    let newest = match row.get(&key::data::object_key(bucket, key))? {
        Some(key_row) => row.get(&key::data::version(bucket, key, key_row.newest))?,
        None => None,
    };
    let newest = newest.and_then(VersionRow::into_object);
    let is_same = newest.is_some_and(|newest| CurrentObjectRow::of(&newest) == current);
    row.require(
        is_same,
        "a current object is not the newest version of its key",
    );
    Ok(())
}

fn check_key(row: &mut Row<'_, '_>, bucket: BucketId, key: &ObjectKey) -> Result<(), StoreError> {
    let key_row: ObjectKeyRow = row.decode()?;
    if let Some(null) = key_row.null {
        let null = row.get(&key::data::version(bucket, key, null))?;
        let is_null = null.is_some_and(|null| null.is_null());
        row.require(
            is_null,
            "the null version of a key is missing or not a null version",
        );
    }
    match row.get(&key::data::version(bucket, key, key_row.newest))? {
        Some(VersionRow::Object(_)) => row.require_row(
            &key::data::current_object(bucket, key.as_str()),
            "the newest version of a key has no current-object row",
        ),
        Some(VersionRow::DeleteMarker(_)) => Ok(()),
        None => {
            row.require(false, "the newest version of a key is missing");
            Ok(())
        }
    }
}

fn check_version(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    bucket: BucketId,
    key: &ObjectKey,
    order: Order,
) -> Result<(), StoreError> {
    let version: VersionRow = row.decode()?;
    let counters = tally.of(bucket);
    counters.versions += 1;
    counters.version_bytes += version.len();
    let range = row.get(&key::data::range(bucket, ""))?;
    let is_counted = range.is_some_and(|range| order <= range.order || range.order_tag.is_some());
    row.require(
        is_counted,
        "a version's key range is missing, or its commit counter is behind the version",
    );
    let key_row = row.get(&key::data::object_key(bucket, key))?;
    let is_found = key_row
        .as_ref()
        .is_some_and(|key_row| order <= key_row.newest);
    row.require(
        is_found,
        "a version's key row is missing, or names an older version as the newest",
    );
    let is_known_as_null = key_row.is_some_and(|key_row| key_row.null == Some(order));
    let problem = "a version and its key disagree on whether it is the null version";
    row.require(is_known_as_null == version.is_null(), problem);
    let origin = version.origin();
    if let Some(replica) = origin.identity().filter(|_| !origin.is_imported()) {
        let is_same = replica.version == version.id(order)
            && replica.last_modified == version.last_modified()
            && !version.is_null();
        row.require(is_same, "a replica differs from its source in id or time");
    }
    let (has_versioning, can_be_locked) = match row.get(&key::data::bucket(bucket))? {
        Some(bucket) => (bucket.versioning.is_some(), bucket.lock.is_some()),
        None => (false, false),
    };
    match &version {
        VersionRow::Object(object) => {
            let problem = "a bucket without versioning has a version that is not null";
            row.require(object.is_null || has_versioning, problem);
            let problem = "a version is locked in a bucket without object lock";
            row.require(can_be_locked || object.settings.lock.is_empty(), problem);
            lifecycle::check_archive(row, &mut tally.copies, object)?;
            check_body(
                row,
                &object.content,
                object.len,
                &object.headers,
                object.restore_state(),
            );
            check_content(row, bucket, key, order, object)
        }
        VersionRow::DeleteMarker(_) => {
            row.require(
                has_versioning,
                "a bucket without versioning has a delete marker",
            );
            Ok(())
        }
    }
}

fn check_content(
    row: &mut Row<'_, '_>,
    bucket: BucketId,
    key: &ObjectKey,
    order: Order,
    version: &ObjectRow,
) -> Result<(), StoreError> {
    match &version.content {
        Content::Inline(_) | Content::Archived => {}
        Content::Extents(extents) => {
            let referrer = BlobReferrer::Version {
                bucket,
                key: key.clone(),
                order,
            };
            check_extents(row, &referrer, extents, version.len)?;
        }
        Content::Parts {
            upload,
            parts,
            slices,
        } => {
            let upload = UploadKey {
                bucket,
                key: key.clone(),
                upload: *upload,
            };
            let stored = row.get(&key::data::upload(&upload))?;
            let is_its_own = stored == Some(UploadRow::Completed { order });
            row.require(
                is_its_own,
                "a version's upload is missing, or does not refer back to the version",
            );
            let mut len = 0;
            for span in parts {
                let part = row.get(&key::data::part(&upload, span.number))?;
                let exists = part.is_some_and(|part| part.len == span.len);
                row.require(
                    exists,
                    "a part of a version is missing or has another length",
                );
                len += span.len;
            }
            let sliced_len: u64 = slices.iter().map(|span| span.len).sum();
            row.require(
                len == version.len && (slices.is_empty() || sliced_len == len),
                "the length of a version is not the sum of its parts",
            );
        }
    }
    Ok(())
}

fn check_upload(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    upload: &UploadKey,
) -> Result<(), StoreError> {
    match row.decode()? {
        UploadRow::Open(info) => {
            let counters = tally.of(upload.bucket);
            counters.uploads += 1;
            counters.part_bytes += info
                .held_source
                .as_ref()
                .map_or(0, |held| held.reserved_len());
            let entry = key::data::upload_entry(upload, info.sequence, info.initiated);
            row.require_row(&entry, "an open upload has no listing entry")
        }
        UploadRow::Completed { order } => {
            let version = key::data::version(upload.bucket, &upload.key, order);
            let version = row.get(&version)?;
            let version = version.and_then(VersionRow::into_object);
            let is_its_own = version.is_some_and(|version| {
                matches!(version.content, Content::Parts { upload: id, .. } if id == upload.upload)
            });
            row.require(is_its_own, "the version of a completed upload is missing");
            Ok(())
        }
    }
}

fn check_part(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    upload: &UploadKey,
    number: u16,
) -> Result<(), StoreError> {
    let part: PartRow = row.decode()?;
    let is_wanted = match row.get(&key::data::upload(upload))? {
        Some(UploadRow::Open(info)) => {
            check_body(row, &part.content, part.len, &info.headers, None);
            if number >= HELD_PART_OFFSET {
                info.held_source.is_some()
            } else {
                let counters = tally.of(upload.bucket);
                counters.parts += 1;
                counters.part_bytes += part.len;
                part.slice_start.is_none() || info.held_source.is_some()
            }
        }
        Some(UploadRow::Completed { order }) => {
            let version = key::data::version(upload.bucket, &upload.key, order);
            let version = row.get(&version)?.and_then(VersionRow::into_object);
            if let Some(version) = &version {
                let restore = version.restore_state();
                check_body(row, &part.content, part.len, &version.headers, restore);
            }
            let content = version.map(|version| version.content);
            part.slice_start.is_none()
                && matches!(content, Some(Content::Parts { parts, .. })
                if parts.iter().any(|span| span.number == number))
        }
        None => {
            let upload_cleanups = key::data::upload_cleanup(upload);
            row.audit.store.get(upload_cleanups.as_bytes())?.is_some()
        }
    };
    row.require(is_wanted, "a part belongs to no upload or version");
    match &part.content {
        Content::Inline(_) | Content::Archived => Ok(()),
        _ if part.slice_start.is_some() => Ok(()),
        content => {
            let referrer = BlobReferrer::Part {
                upload: upload.clone(),
                number,
            };
            check_extents(row, &referrer, extents(content), part.len)
        }
    }
}

/// Checks that the content of a version or part matches the encryption and the state of the restore.
fn check_body(
    row: &mut Row<'_, '_>,
    content: &Content,
    len: u64,
    headers: &ObjectHeaders,
    restore: Option<RestoreState>,
) {
    let is_encrypted = headers.encryption.is_some();
    match content {
        Content::Parts { .. } => return,
        Content::Archived => {}
        Content::Inline(bytes) => {
            let stored_len = if is_encrypted {
                encrypted_len(len)
            } else {
                len
            };
            let problem = "the length of a version or part does not match its inline content";
            row.require(u64::try_from(bytes.len()) == Ok(stored_len), problem);
        }
        Content::Extents(extents) => {
            let has_packages = |extent: &Extent| {
                extent.cipher == AES_256_GCM && extent.stored_len == encrypted_len(extent.plain_len)
            };
            let problem = "the encryption of a blob differs from that of its version or upload";
            let is_same = |extent| has_packages(extent) == is_encrypted;
            row.require(extents.iter().all(is_same), problem);
        }
    }
    let is_archived = *content == Content::Archived;
    match restore {
        None | Some(RestoreState::Restored { .. }) => {
            row.require(!is_archived, "a readable version lacks a body");
        }
        Some(RestoreState::NotRequested) => {
            row.require(is_archived, "an archived version has kept a body");
        }
        Some(RestoreState::Ongoing { .. }) => {}
    }
}

fn check_extents(
    row: &mut Row<'_, '_>,
    referrer: &BlobReferrer,
    extents: &[Extent],
    len: u64,
) -> Result<(), StoreError> {
    let mut sum = 0;
    for extent in extents {
        let blob = row.get(&key::data::blob(extent.blob))?;
        let is_referenced = matches!(&blob, Some(BlobRow::Referenced(by)) if by.all().filter(|one| *one == referrer).count() == 1);
        row.require(
            is_referenced,
            "a blob's row does not refer back to the version or part that uses the blob",
        );
        sum += extent.plain_len;
    }
    row.require(
        sum == len,
        "the length of a version or part is not the sum of its blobs",
    );
    Ok(())
}

fn check_blob(
    row: &mut Row<'_, '_>,
    tally: &mut DataTally,
    blob: BlobId,
) -> Result<(), StoreError> {
    let digested = row.get(&key::group())?.unwrap_or_default().digested;
    match row.decode()? {
        BlobRow::Referenced(referrers) => {
            let content = referrer_content(row, &referrers.first)?;
            let extent = content
                .iter()
                .flat_map(extents)
                .find(|extent| extent.blob == blob);
            for other in &referrers.others {
                let shared = referrer_content(row, other)?;
                let is_same = shared
                    .iter()
                    .flat_map(extents)
                    .any(|one| Some(one) == extent);
                row.require(is_same, "the sharers of a blob differ in its extent");
            }
            if let Some(extent) = extent.filter(|_| digested.contains(blob)) {
                let digest = tally.digests.entry(blob.placement_group()).or_default();
                digest.add(Digest::of(extent));
            }
            row.require(
                extent.is_some(),
                "a blob's row names a version or part that does not use the blob",
            );
            Ok(())
        }
        BlobRow::Freed { freed, .. } => {
            tally.freed += 1;
            if digested.contains(blob) {
                row.require_row(&key::data::freed_id(blob), "a freed id is missing")?;
            }
            row.require_row(
                &key::data::freed(freed, blob),
                "a freed blob is missing from its index",
            )
        }
        BlobRow::Condemned { .. } => {
            tally.condemned += 1;
            row.require_row(
                &key::data::condemned(blob),
                "a condemned blob is missing from its index",
            )
        }
    }
}

fn referrer_content(
    row: &Row<'_, '_>,
    referrer: &BlobReferrer,
) -> Result<Option<Content>, StoreError> {
    Ok(match referrer {
        BlobReferrer::Version { bucket, key, order } => {
            let version = row.get(&key::data::version(*bucket, key, *order))?;
            let version = version.and_then(VersionRow::into_object);
            version.map(|version| version.content)
        }
        BlobReferrer::Part { upload, number } => {
            let part = row.get(&key::data::part(upload, *number))?;
            part.map(|part| part.content)
        }
    })
}

fn check_foreign_id(
    row: &mut Row<'_, '_>,
    bucket: BucketId,
    key: &ObjectKey,
    id: &str,
) -> Result<(), StoreError> {
    let ForeignIdRow(order) = row.decode()?;
    let version = row.get(&key::data::version(bucket, key, order))?;
    row.require(
        version.is_some_and(|version| version.id(order).to_string() == id),
        "a foreign id refers to a missing version",
    );
    Ok(())
}
