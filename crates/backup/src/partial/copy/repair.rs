//! Finds the lost blobs of a version that looks identical to its original, and writes them again in place.
//!
//! Nothing that clients see changes, so a repair needs no consent, and no lock applies.

use cairn_cluster_client::{MutateError, QueryError};
use cairn_engine::RestoreError;
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{PartContent, extents};
use cairn_types::object::{Content, Extent, ObjectVersion};
use cairn_types::version::NamedVersion;

use super::{Copier, SavedBytes};
use crate::partial::failure::Failure;
use crate::partial::saved::{PAGE_LEN_MAX, whole_body};

const LOST_IN_TIER: &str =
    "its cold tier has lost it, and only a point from before it was archived has its data";

/// State of the bytes of a present version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::partial) enum Condition {
    Readable,
    /// The lost blobs were written again, or would be without a dry run.
    Repaired,
    /// A cold tier has lost the bytes. Or blobs are lost, and the point has the bytes only under another data key or
    /// in other pieces.
    Lost,
}

impl Copier<'_> {
    /// Reads the present version `id`, and repairs it from `saved` if any of its blobs is unreadable.
    pub(in crate::partial) async fn repair(
        &self,
        key: &ObjectKey,
        id: VersionId,
        saved: &ObjectVersion,
        is_dry_run: bool,
    ) -> Result<Condition, Failure> {
        let objects = self.destination.engine.objects();
        let present = match objects
            .get(self.bucket()?, key, Some(NamedVersion::Id(id)))
            .await
        {
            Err(QueryError::Refused(Refusal::NoSuchVersion)) => return Err(Failure::Overtaken),
            present => present?.value,
        };
        if let Some(archive) = &present.archive {
            // Downloads from a tier cost money, and are of use only if the point could replace the copy.
            let former = saved.archive.as_deref();
            let has_bytes =
                former.is_none_or(|former| former.is_restored() || former.copy != archive.copy);
            if !Box::pin(self.is_in_tier(&present, archive, has_bytes)).await? {
                return has_bytes
                    .then_some(Condition::Lost)
                    .ok_or_else(|| Failure::skip(LOST_IN_TIER));
            }
            if !archive.is_restored() {
                return Ok(Condition::Readable);
            }
        }
        let bodies = self.present_bodies(&present).await?;
        let lost = Box::pin(self.lost_blobs(&bodies)).await?;
        if lost.is_empty() {
            return Ok(Condition::Readable);
        }
        let original = self.prepare(saved).await?;
        let sealed = [&present, saved].map(|version| version.headers.encryption.as_deref());
        if present.etag != saved.etag
            || layout(&bodies) != layout(&original.bodies)
            || !self.destination.sealer.is_same_key(sealed).await
        {
            return Ok(Condition::Lost);
        }
        for (body, saved_body) in bodies.iter().zip(&original.bodies) {
            let pairs = extents(&body.content)
                .iter()
                .zip(extents(&saved_body.content));
            for (extent, saved_extent) in pairs {
                if lost.contains(&extent.blob) && !is_dry_run {
                    Box::pin(self.replace(&present, extent, saved_extent)).await?;
                }
            }
        }
        Ok(Condition::Repaired)
    }

    async fn present_bodies(&self, version: &ObjectVersion) -> Result<Vec<PartContent>, Failure> {
        let Content::Parts { upload, parts, .. } = &version.content else {
            return Ok(vec![whole_body(version)]);
        };
        let uploads = self.destination.engine.uploads();
        let mut bodies = Vec::with_capacity(parts.len());
        while let Some(next) = parts.get(bodies.len()) {
            let reading = uploads.part_contents(
                self.bucket()?,
                &version.key,
                *upload,
                next.number,
                PAGE_LEN_MAX,
            );
            let page = reading.await?;
            if page.is_empty() {
                return Err(Failure::Overtaken);
            }
            bodies.extend(page);
        }
        Ok(bodies)
    }

    async fn replace(
        &self,
        version: &ObjectVersion,
        lost: &Extent,
        saved: &Extent,
    ) -> Result<(), Failure> {
        let _permit = self.long_bodies.acquire().await;
        let source = SavedBytes {
            point: &self.saved.point.reader,
            checksum: None,
            inline: None,
            extents: std::slice::from_ref(saved),
            blob: None,
            copied_bytes: self.copied_bytes,
        };
        let engine = &self.destination.store.engine;
        match engine
            .restore_blob(lost, version.headers.storage_class, source)
            .await
        {
            Ok(()) => Ok(()),
            Err(RestoreError::Stage(error)) => Err(error.into()),
            Err(RestoreError::Commit(MutateError::Refused(Refusal::Malformed { .. }))) => Err(
                Failure::skip("its data is lost, and a disk did not accept the repair: try again"),
            ),
            Err(RestoreError::Commit(error)) => Err(error.into()),
        }
    }
}

/// Returns the part number and the stored length of each blob.
fn layout(bodies: &[PartContent]) -> Vec<(u16, u64)> {
    let blobs = bodies.iter().flat_map(|body| {
        let of_body = extents(&body.content).iter();
        of_body.map(|extent| (body.number, extent.stored_len))
    });
    blobs.collect()
}
