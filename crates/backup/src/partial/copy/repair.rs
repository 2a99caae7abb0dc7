//! Finds the lost blobs of a version that looks identical to its original, and writes them again in place.
//!
//! Nothing that clients see changes, so a repair needs no consent, and no lock applies.

use std::collections::BTreeSet;

use cairn_cluster_client::{Blobs, MutateError, QueryError};
use cairn_engine::RestoreError;
use cairn_types::id::{BlobId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{PartContent, extents};
use cairn_types::object::{Content, Extent, ObjectVersion};
use cairn_types::version::NamedVersion;

use super::{Copier, SavedBytes};
use crate::partial::failure::Failure;
use crate::partial::saved::{PAGE_LEN_MAX, whole_body};

/// State of the bytes of a present version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::partial) enum Condition {
    Readable,
    /// The lost blobs were written again, or would be without a dry run.
    Repaired,
    /// Blobs are lost, and the point has the bytes only under another data key or in other pieces.
    Lost,
}

impl Copier<'_> {
    /// Repairs the present version `id` from `saved`, if the disks have too few shards of any of its blobs.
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
        let bodies = self.present_bodies(&present).await?;
        let lost = self.lost_blobs(key, &bodies).await?;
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

    /// Returns the blobs that a census would count as unreadable. Reads only the lists of the disks.
    async fn lost_blobs(
        &self,
        key: &ObjectKey,
        bodies: &[PartContent],
    ) -> Result<BTreeSet<BlobId>, Failure> {
        let all = bodies.iter().flat_map(|body| extents(&body.content));
        let ids: Vec<_> = all.map(|extent| extent.blob).collect();
        if ids.is_empty() {
            return Ok(BTreeSet::new());
        }
        let store = &self.destination.store;
        let blobs = Blobs::new(store.engine.buckets().meta().clone());
        let group = self.bucket()?.group_of(key.as_str());
        let entries = blobs.entries(group, &ids).await?;
        let layout = store.topology.current();
        let surveys = store.surveyor.survey(&layout, entries).await?;
        let lost = surveys.iter().filter(|survey| !survey.is_readable());
        Ok(lost.map(|survey| survey.entry.extent.blob).collect())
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
