//! Makes an earlier version current again, with a copy onto its key. The position holds an unfinished copy.

use cairn_s3_client::{CopyProgress, ObjectCopy, PART_LEN_MAX, Part, Properties, Version};

use super::bucket::Bucket;
use super::error::RewindError;
use super::key_states::KeyStates;
use super::messages::Upload;
use super::version::Description;

/// Copies the earlier version of a key. A copy in parts stops after more than `budget_bytes`, and then returns its
/// upload. `unfinished` is the upload of the previous step, which may be that of another key.
pub(super) async fn copy(
    bucket: &Bucket<'_>,
    key_states: &KeyStates,
    source: &Description<'_>,
    unfinished: Option<&Upload>,
    budget_bytes: u64,
) -> Result<Option<Upload>, RewindError> {
    let caller = bucket.caller;
    let copy = ObjectCopy {
        client: &caller.client,
        source: source.object,
        source_etag: None,
        target: bucket.object(&key_states.key),
        condition: key_states.unchanged(),
        part_len_max: PART_LEN_MAX,
    };
    let version = source.version;
    let properties = source.properties();
    // Only a copy in parts gets the ETag of a multipart object.
    if !version.etag.contains('-') && version.len <= Some(PART_LEN_MAX) {
        return caller.call(copy.whole(&properties)).await.map(|()| None);
    }
    let unfinished = unfinished
        .filter(|upload| continues(upload, key_states))
        .map(|upload| progress_of(upload, version, &properties));
    let copying = copy.in_parts(&properties, unfinished, budget_bytes);
    let progress = caller.call(copying).await?;
    Ok(progress.map(|progress| upload_of(progress, version)))
}

/// Whether `upload` is a copy of the earlier version in `key_states`.
pub(super) fn continues(upload: &Upload, key_states: &KeyStates) -> bool {
    upload.key == key_states.key
        && key_states
            .earlier
            .as_ref()
            .is_some_and(|earlier| earlier.id == upload.version)
}

pub(super) async fn abort(bucket: &Bucket<'_>, upload: &Upload) {
    let upload = cairn_s3_client::Upload {
        bucket: bucket.name.as_str(),
        key: &upload.key,
        id: &upload.id,
    };
    if let Err(error) = bucket.send(upload.abort()).await {
        tracing::debug!(%error, "failed to abort the upload of a rewind");
    }
}

fn progress_of(upload: &Upload, source: &Version, properties: &Properties) -> CopyProgress {
    let algorithm = properties.part_checksum();
    let parts = upload.parts.iter().map(|(number, etag, checksum)| Part {
        number: *number,
        etag: etag.clone(),
        checksum: algorithm.zip(checksum.clone()),
    });
    CopyProgress {
        upload: upload.id.clone(),
        len: source.len.unwrap_or_default(),
        copied_len: upload.copied_bytes,
        parts: parts.collect(),
        checksum: algorithm,
        // A rewind splits no part, so the source alone decides about the layout.
        keeps_layout: true,
    }
}

fn upload_of(progress: CopyProgress, source: &Version) -> Upload {
    let parts = progress.parts.into_iter().map(|part| {
        let checksum = part.checksum.map(|(_, value)| value);
        (part.number, part.etag, checksum)
    });
    Upload {
        key: source.key.clone(),
        version: source.id.clone(),
        id: progress.upload,
        copied_bytes: progress.copied_len,
        parts: parts.collect(),
    }
}
