//! Copies of parts by reference.
//!
//! Encrypted bytes are bound to their part number and to their position in the part. So a part can be a copy only
//! of a whole part of the source, under the same number. A client that moves an object with the part size of its
//! upload sends just such requests, which need no read. For other ranges, see `slice`.

use std::pin::pin;
use std::sync::Arc;

use cairn_cluster_client::{Indexed, MutateError};
use cairn_engine::{CommittedPart, CopyFrom, Engine};
use cairn_s3::input::UploadPartCopyInput;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{PartContent, SharedKey, SharedPart, UploadInfo, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::Content;
use futures::FutureExt;

use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, upload_key};
use crate::copy_body::read_checksums;
use crate::encryption::{can_share_key, key_failure};
use crate::ops::OperationContext;
use crate::ops::commit::make_room_for_sharers;
use crate::recheck::Recheck;

/// Part that can share the bytes of its source, as far as that shows without a commit.
pub(super) struct PartReference {
    part: SharedPart,
    /// ETag of the source's part. It is also that of the copy, because both have the same data key.
    etag: ETag,
    /// Algorithm of the checksum that the upload needs, as long as that checksum remains to be computed.
    missing_checksum: Option<ChecksumAlgorithm>,
}

impl PartReference {
    /// Returns the reference for a request; `None` if the bytes have to be copied.
    ///
    /// # Errors
    /// The upload is gone, or the metadata or the key provider is unavailable.
    pub(super) async fn prepare(
        context: OperationContext<'_>,
        input: &UploadPartCopyInput,
        info: &UploadInfo,
        from: &CopyFrom,
    ) -> Result<Option<Self>, ApiError> {
        let upload = upload_key(&context.bucket_access()?.entry(), &input.target);
        if !is_compatible(&upload, info, from) {
            return Ok(None);
        }
        let Some(row) = source_part(context, from, input.number).await? else {
            return Ok(None);
        };
        if !accepts_source_key(context, &upload, info, from).await? {
            return Ok(None);
        }
        let requested = info.checksum.map(|(algorithm, _)| algorithm);
        let algorithm = requested.unwrap_or(ChecksumAlgorithm::DEFAULT);
        let has_algorithm = |sum: &ObjectChecksum| sum.checksum.algorithm() == algorithm;
        let checksum = row.checksum.filter(has_algorithm).map(|sum| sum.checksum);
        // Queries do not return the default checksum of a part, but the commit finds it in the part's row.
        let has_default =
            requested.is_none() && from.version.checksum.as_ref().is_some_and(has_algorithm);
        let key = shared_key(context, info, from).await?;
        Ok(Some(Self {
            missing_checksum: (checksum.is_none() && !has_default).then_some(algorithm),
            etag: row.etag,
            part: SharedPart {
                upload,
                number: input.number,
                from: from.version.key.clone(),
                source: from.version.version,
                checksum,
                key,
            },
        }))
    }

    /// Commits the part under the settings guard. Returns `None` if that is impossible without reading bytes.
    ///
    /// # Errors
    /// Those of a part whose bytes are copied.
    pub(super) async fn commit(
        &self,
        access: &BucketAccess,
    ) -> Result<Option<Indexed<CommittedPart>>, ApiError> {
        if self.missing_checksum.is_some() {
            return Ok(None);
        }
        let copy = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            unless_unshareable(engine.uploads().copy_part(&bucket, &self.part).await)
        };
        let Some(committed) = access.retry_on_settings_change(copy).await? else {
            return Ok(None);
        };
        let checksum = self.part.checksum.clone().map(|checksum| ObjectChecksum {
            checksum,
            kind: ChecksumKind::FullObject,
        });
        Ok(Some(Indexed {
            value: CommittedPart {
                etag: self.etag.clone(),
                checksum,
                last_modified: committed.value,
            },
            index: committed.index,
        }))
    }

    /// Like `commit`, after computing a missing checksum and making room among the sharers of the source's blobs.
    /// Returns `None` if the bytes have to be copied.
    ///
    /// # Errors
    /// See `commit`.
    pub(super) async fn commit_after_reading(
        mut self,
        access: &BucketAccess,
        recheck: &mut Recheck,
        from: &CopyFrom,
    ) -> Result<Option<Indexed<CommittedPart>>, ApiError> {
        if let Some(algorithm) = self.missing_checksum.take() {
            let engine = access.engine();
            let reading = pin!(read_checksums(engine, from, [algorithm]).map(Ok::<_, ApiError>));
            let checksum = recheck.during(reading).await?;
            // The copy of the bytes reports a source that is unreadable.
            let Ok([checksum]) = checksum else {
                return Ok(None);
            };
            self.part.checksum = Some(checksum);
            if let Some(committed) = self.commit(access).await? {
                return Ok(Some(committed));
            }
        }
        if !make_room_for_sharers(access, recheck, from, Some(self.part.number)).await? {
            return Ok(None);
        }
        self.commit(access).await
    }
}

/// Turns a refusal to share into `None`, after which the bytes are copied.
pub(super) fn unless_unshareable<T>(result: Result<T, MutateError>) -> Result<Option<T>, ApiError> {
    match result {
        Err(MutateError::Refused(Refusal::NotShareable)) => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Whether the upload stores its bytes in the same bucket and form as the source. As with `CopyObject`, a copy onto
/// its own key is the way to get a new data key.
pub(super) fn is_compatible(upload: &UploadKey, info: &UploadInfo, from: &CopyFrom) -> bool {
    let source = &from.version;
    let encryption = info.headers.encryption.as_deref();
    upload.bucket == from.bucket.bucket
        && upload.key != source.key
        && source.archive.is_none()
        && info.settings.replication.is_none()
        && info.headers.storage_class == source.headers.storage_class
        && can_share_key(source.headers.encryption.as_deref(), encryption)
}

/// Returns the part `number` of the source, if it has exactly the copied range and the cluster can share parts.
async fn source_part(
    context: OperationContext<'_>,
    from: &CopyFrom,
    number: u16,
) -> Result<Option<PartContent>, ApiError> {
    let source = &from.version;
    let Content::Parts { upload, .. } = &source.content else {
        return Ok(None);
    };
    if source.content.stored_range(number) != Some(from.range.clone().unwrap_or(0..source.len)) {
        return Ok(None);
    }
    let engine = context.engine();
    let uploads = engine.uploads();
    let rows = uploads.part_contents(&from.bucket, &source.key, *upload, number, 1);
    Ok(rows.await?.into_iter().find(|row| row.number == number))
}

/// Whether the upload has the data key of the source, can still adopt it, or needs none. The commit decides that
/// again, so this check only saves work.
pub(super) async fn accepts_source_key(
    context: OperationContext<'_>,
    upload: &UploadKey,
    info: &UploadInfo,
    from: &CopyFrom,
) -> Result<bool, ApiError> {
    let Some(key) = &from.key else {
        return Ok(true);
    };
    if let Some(adopted) = info.shared_key {
        return Ok(adopted == key.fingerprint());
    }
    let engine = context.engine();
    let page = engine.uploads().parts(&from.bucket, upload, 0, 1).await?;
    Ok(page.value.parts.is_empty() || page.value.info.shared_key == Some(key.fingerprint()))
}

/// Returns the data key of the source for the upload. Sealing it anew keeps an outdated version of the wrapping key
/// from spreading behind a running rotation.
pub(super) async fn shared_key(
    context: OperationContext<'_>,
    info: &UploadInfo,
    from: &CopyFrom,
) -> Result<Option<SharedKey>, ApiError> {
    let (Some(key), Some(encryption)) = (&from.key, &info.headers.encryption) else {
        return Ok(None);
    };
    let fingerprint = key.fingerprint();
    let sealed = if info.shared_key == Some(fingerprint) {
        encryption.sealed_key.clone()
    } else {
        let gateway = context.gateway;
        let sealed = gateway.keys.seal(key, encryption.mode.clone(), None).await;
        let sealed = sealed.map_err(|error| key_failure(&gateway.config.region, error))?;
        sealed.sealed_key
    };
    Ok(Some(SharedKey {
        fingerprint,
        sealed,
    }))
}
