//! Slices: copies of any range of a source that the upload holds.
//!
//! A slice is read for its ETag and checksum, but not written. It stays so if the upload is completed as the whole
//! source in order. That is unknown when a part arrives, so a slice is chosen whenever it is still possible.

use std::pin::pin;
use std::sync::Arc;

use cairn_cluster_client::{Indexed, MutateError};
use cairn_engine::{CommittedPart, CopyFrom, Engine, StageOptions};
use cairn_s3::input::UploadPartCopyInput;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{Slice, SourceHold, UploadInfo};
use cairn_types::namespace::root::BucketEntry;
use futures::FutureExt;

use super::reference::{accepts_source_key, is_compatible, shared_key, unless_unshareable};
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, upload_key};
use crate::copy_body::read_checksums;
use crate::ops::OperationContext;
use crate::ops::commit::make_room_for_sharers;
use crate::recheck::Recheck;

/// Minimum length of a source: that of a part. Clients move shorter objects with `CopyObject`.
const SOURCE_LEN_MIN: u64 = 5 << 20;

/// Part that can be a slice, as far as that shows without a commit.
pub(super) struct PartSlice {
    hold: SourceHold,
    is_held: bool,
    /// Options of the part with the data key of the source, which masks the ETag under SSE-KMS.
    options: StageOptions,
}

impl PartSlice {
    /// Returns the slice for a request; `None` if the bytes have to be copied.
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
        let source = &from.version;
        let is_first = from.range.as_ref().is_none_or(|range| range.start == 0);
        let is_possible = is_compatible(&upload, info, from)
            && source.len >= SOURCE_LEN_MIN
            && is_first == (input.number == 1)
            && info
                .checksum
                .is_none_or(|(algorithm, _)| algorithm == ChecksumAlgorithm::DEFAULT)
            && (info.held_source.as_ref())
                .is_none_or(|held| held.key == source.key && held.version == source.version);
        if !is_possible || !accepts_source_key(context, &upload, info, from).await? {
            return Ok(None);
        }
        Ok(Some(Self {
            hold: SourceHold {
                upload,
                from: source.key.clone(),
                source: source.version,
                key: shared_key(context, info, from).await?,
            },
            is_held: info.held_source.is_some(),
            options: StageOptions {
                storage_class: info.headers.storage_class,
                encryption: from
                    .key
                    .clone()
                    .zip(info.headers.encryption.as_deref().cloned()),
                part: input.number,
            },
        }))
    }

    /// Holds the source, reads the range, and commits the slice. Returns `None` if the bytes have to be copied.
    ///
    /// # Errors
    /// Those of a part whose bytes are copied.
    pub(super) async fn commit(
        self,
        access: &BucketAccess,
        recheck: &mut Recheck,
        from: &CopyFrom,
    ) -> Result<Option<Indexed<CommittedPart>>, ApiError> {
        // Only one of the parts makes room, because that writes the whole source.
        let is_held = self.is_held
            || self.hold(access).await?
            || (self.options.part == 1
                && make_room_for_sharers(access, recheck, from, None).await?
                && self.hold(access).await?);
        if !is_held {
            return Ok(None);
        }
        let Some(slice) = &self.read(access, recheck, from).await? else {
            return Ok(None);
        };
        let put = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            unless_unshareable(engine.uploads().put_slice(&bucket, slice).await)
        };
        let committed = access.retry_on_settings_change(put).await?;
        Ok(committed.map(|committed| Indexed {
            value: CommittedPart {
                etag: slice.etag.clone(),
                checksum: Some(ObjectChecksum {
                    checksum: slice.checksum.clone(),
                    kind: ChecksumKind::FullObject,
                }),
                last_modified: committed.value,
            },
            index: committed.index,
        }))
    }

    /// Returns whether the upload now holds the source.
    async fn hold(&self, access: &BucketAccess) -> Result<bool, ApiError> {
        let hold = |engine: Engine, bucket: Arc<BucketEntry>| async move {
            match engine.uploads().hold_source(&bucket, &self.hold).await {
                // The written part may fit where the whole source does not.
                Err(MutateError::Refused(
                    Refusal::QuotaExceeded | Refusal::OwnerQuotaExceeded { .. },
                )) => Ok(None),
                held => unless_unshareable(held),
            }
        };
        Ok(access.retry_on_settings_change(hold).await?.is_some())
    }

    /// Computes the hashes of the slice. Returns `None` if the source is unreadable, which the copy of the bytes
    /// then reports.
    async fn read(
        &self,
        access: &BucketAccess,
        recheck: &mut Recheck,
        from: &CopyFrom,
    ) -> Result<Option<Slice>, ApiError> {
        let engine = access.engine();
        let algorithms = [ChecksumAlgorithm::Md5, ChecksumAlgorithm::DEFAULT];
        let reading = pin!(read_checksums(engine, from, algorithms).map(Ok::<_, ApiError>));
        let hashes = recheck.during(reading).await?;
        let Ok([md5, checksum]) = hashes else {
            return Ok(None);
        };
        let md5 = md5.value().try_into().expect("an MD5 has 16 bytes");
        let range = from.range.clone().unwrap_or(0..from.version.len);
        Ok(Some(Slice {
            upload: self.hold.upload.clone(),
            number: self.options.part,
            start: range.start,
            len: range.end - range.start,
            etag: self.options.etag(md5),
            checksum,
        }))
    }
}
