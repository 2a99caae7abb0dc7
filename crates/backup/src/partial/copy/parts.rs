//! Copies a multipart object in its own parts, with the engine's resumable writer.

use std::sync::atomic::Ordering;

use cairn_cluster_client::uploads::Completion;
use cairn_engine::{EarlierUpload, FilledUpload, ForeignVersion, StagedBody, Target};
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind};
use cairn_types::etag::ETag;
use cairn_types::namespace::data::{PartContent, UploadInfo, WriteCondition};
use cairn_types::object::{Content, NewUpload, PartSpan};

use super::{Copier, Original, Placement};
use crate::partial::failure::Failure;

/// Copy of one multipart object from a point.
pub(super) struct MultipartCopy<'a> {
    pub(super) copier: &'a Copier<'a>,
    pub(super) original: Original<'a>,
    pub(super) target: &'a Target,
    pub(super) placement: &'a Placement<'a>,
}

impl ForeignVersion for MultipartCopy<'_> {
    type Part = PartContent;
    type Output = ();
    type Error = Failure;

    fn parts(&self) -> &[PartContent] {
        &self.original.bodies
    }

    fn span(part: &PartContent) -> PartSpan {
        PartSpan {
            number: part.number,
            len: part.len,
        }
    }

    fn new_upload(&self) -> NewUpload {
        let metadata = self.original.stored_metadata(self.placement, true);
        NewUpload {
            headers: metadata.headers,
            checksum: checksum_of_parts(&self.original),
            settings: metadata.settings,
            ..NewUpload::default()
        }
    }

    /// Only the ETag counts, so that an upload with other attributes is aborted: no later step would remove it.
    fn is_earlier_attempt(&self, upload: &UploadInfo) -> bool {
        let origin = upload.settings.origin();
        origin.is_restored() && origin.kept_etag() == Some(&self.original.version.etag)
    }

    async fn resume(&mut self, earlier: &EarlierUpload) -> Result<bool, Failure> {
        let info = &earlier.info;
        let mut expected = self.new_upload();
        expected
            .headers
            .encryption
            .clone_from(&info.headers.encryption);
        let is_overtaken = self.placement.condition != WriteCondition::Always
            && info.newest_at_creation != Some(self.placement.newest);
        let fits = info.headers == expected.headers
            && info.settings == expected.settings
            && info.checksum == expected.checksum
            && !is_overtaken;
        let sealer = &self.copier.destination.sealer;
        let encryption = info.headers.encryption.as_deref();
        Ok(fits && sealer.resume(&mut self.original.sealing, encryption).await)
    }

    fn reuse(&self, part: &PartContent, stored: &ETag) -> bool {
        let is_same = *stored == self.original.sealing.etag(&part.etag);
        if is_same {
            self.copier
                .copied_bytes
                .fetch_add(part.len, Ordering::Relaxed);
        }
        is_same
    }

    async fn stage(&self, part: &PartContent) -> Result<StagedBody, Failure> {
        self.copier.stage(&self.original, part, self.target).await
    }

    async fn complete(&self, upload: FilledUpload) -> Result<(), Failure> {
        let version = self.original.version;
        let completion = Completion {
            parts: upload.parts,
            condition: self.placement.condition.clone(),
            checksum: version.checksum.as_ref().map(|sum| sum.checksum.clone()),
            declared_len: Some(version.len),
            slices: match &version.content {
                Content::Parts { slices, .. } => slices.clone(),
                _ => Vec::new(),
            },
            announced_id: None,
        };
        let uploads = self.copier.destination.engine.uploads();
        uploads
            .complete(&self.target.bucket, &upload.key, completion)
            .await?;
        Ok(())
    }

    fn is_final(error: &Failure) -> bool {
        matches!(error, Failure::Skip(_) | Failure::Overtaken)
    }
}

/// Returns the kind of checksum that the upload of the original was created with, if any.
fn checksum_of_parts(original: &Original<'_>) -> Option<(ChecksumAlgorithm, ChecksumKind)> {
    let whole = original.version.checksum.as_ref()?;
    let algorithm = whole.checksum.algorithm();
    let has_it = |body: &PartContent| {
        let checksum = body.checksum.as_ref();
        checksum.is_some_and(|sum| sum.checksum.algorithm() == algorithm)
    };
    original
        .bodies
        .iter()
        .all(has_it)
        .then_some((algorithm, whole.kind))
}
