//! Writes the slices of an upload that is completed as anything but its whole source.

use std::sync::Arc;

use cairn_cluster_client::MutateError;
use cairn_engine::{Engine, StageOptions, StagedBody};
use cairn_keys::Keys;
use cairn_s3::input::CompleteUploadInput;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{ListedPart, UploadInfo, UploadKey};
use cairn_types::namespace::root::BucketEntry;
use futures::{StreamExt, TryStreamExt, stream};

use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, SettingsRetries, upload_key};
use crate::encryption::key_failure;
use crate::recheck::Recheck;

/// Maximum number of parts per query.
const PAGE_LEN: u32 = 1000;

/// Number of slices that are written at the same time.
const PARALLEL_SLICES: usize = 4;

/// Slices among the parts that a completion lists.
pub(super) struct ListedSlices {
    upload: UploadKey,
    /// State of the upload after its slices were committed.
    info: UploadInfo,
    slices: Vec<ListedPart>,
    /// Length in bytes of all listed parts, also those that are no slices.
    pub(super) object_len: u64,
}

impl ListedSlices {
    /// Reads the parts of the upload that `input` completes.
    ///
    /// # Errors
    /// The upload is gone, or the metadata is unavailable.
    pub(super) async fn look_up(
        access: &BucketAccess,
        input: &CompleteUploadInput,
    ) -> Result<Self, ApiError> {
        let upload = &upload_key(&access.entry(), &input.target);
        let is_listed = |part: &ListedPart| {
            let listed = input
                .parts
                .binary_search_by_key(&part.number, |listed| listed.number);
            listed.is_ok()
        };
        let mut slices = Vec::new();
        let mut object_len = 0;
        let mut after = 0;
        loop {
            let list = |engine: Engine, bucket: Arc<BucketEntry>| async move {
                Ok(engine
                    .uploads()
                    .parts(&bucket, upload, after, PAGE_LEN)
                    .await?)
            };
            let page = access.retry_on_settings_change(list).await?.value;
            after = page.parts.last().map_or(after, |part| part.number);
            for part in page.parts.into_iter().filter(is_listed) {
                object_len += part.len;
                if part.slice_start.is_some() {
                    slices.push(part);
                }
            }
            if !page.truncated {
                return Ok(Self {
                    upload: upload.clone(),
                    info: page.info,
                    slices,
                    object_len,
                });
            }
        }
    }

    /// Gives the slices bytes of their own. Each is committed alone, so a repeated request continues the work.
    ///
    /// # Errors
    /// Those of a part whose bytes are copied.
    pub(super) async fn write(
        self,
        keys: &Keys,
        access: &BucketAccess,
        recheck: &mut Recheck,
    ) -> Result<(), ApiError> {
        let engine = access.engine();
        let held = &engine.held_parts(&access.entry(), &self.upload).await?;
        let mut options = StageOptions {
            storage_class: self.info.headers.storage_class,
            ..StageOptions::default()
        };
        if let Some(encryption) = self.info.headers.encryption {
            let key = keys.open(&encryption, None).await;
            let key = key.map_err(|error| key_failure(access.caller().region(), error))?;
            options.encryption = Some((key, *encryption));
        }
        let stage = |slice: ListedPart| {
            let options = StageOptions {
                part: slice.number,
                ..options.clone()
            };
            async move {
                let staged = engine.stage_slice(held, &slice, &options).await?;
                Ok::<_, ApiError>((slice.number, staged))
            }
        };
        let mut staging = stream::iter(self.slices)
            .map(stage)
            .buffer_unordered(PARALLEL_SLICES);
        while let Some((number, staged)) = recheck.during(staging.try_next()).await? {
            commit(access, &self.upload, number, staged).await?;
        }
        Ok(())
    }
}

/// Replaces a slice by its bytes. Nothing changes if another request has replaced the slice meanwhile.
async fn commit(
    access: &BucketAccess,
    upload: &UploadKey,
    number: u16,
    mut staged: StagedBody,
) -> Result<(), ApiError> {
    let mut retries = SettingsRetries::default();
    loop {
        let (engine, bucket) = access.guarded_engine();
        match engine
            .commit_part(&bucket, upload, number, &mut staged)
            .await
        {
            Ok(_) | Err(MutateError::Refused(Refusal::NotShareable)) => return Ok(()),
            Err(error) => retries.reauthorize(access, error.into()).await?,
        }
    }
}
