//! Copies one version from a point into the running store.

mod archived;
mod parts;
mod reading;
mod repair;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use cairn_engine::{DeclaredChecksums, ObjectMetadata, Source, StageOptions, StagedBody, Target};
use cairn_types::checksum::ObjectChecksum;
use cairn_types::id::Order;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{PartContent, WriteCondition, extents};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, Extent, ObjectVersion};
use cairn_types::replication::{Replica, ReplicationState, RestoredAs, VersionOrigin};
use futures::TryStreamExt;
use futures::stream::BoxStream;
use tokio::sync::Semaphore;

use self::archived::ArchivedBytes;
use self::parts::MultipartCopy;
pub(super) use self::repair::Condition;
use super::destination::Destination;
use super::failure::Failure;
use super::saved::{Entry, SavedBucket};
use super::sealing::Sealing;
use crate::archive::volume::Reader;
use crate::error::Error;
use crate::points::PointReader;

/// Length from which a body counts as long.
const LONG_BODY_LEN: u64 = 1 << 20;

/// Returns the number of long bodies that travel at the same time. Each holds a pack of the backup and a few stripes.
fn long_bodies_max() -> usize {
    cairn_runtime::process::scaled(4)
}

/// Both ends of the copies of a step.
pub(super) struct Copier<'a> {
    pub(super) saved: &'a SavedBucket<'a>,
    pub(super) destination: &'a Destination,
    copied_bytes: &'a AtomicU64,
    long_bodies: Semaphore,
}

/// Version whose bytes are in the point or in a cold tier, and whose key is usable.
pub(super) struct Original<'a> {
    version: &'a ObjectVersion,
    bodies: Vec<PartContent>,
    archived: Option<ArchivedBytes<'a>>,
    sealing: Sealing,
    /// Headers and settings of the copy, without its encryption.
    metadata: ObjectMetadata,
}

/// Place of a copy.
pub(super) struct Placement<'a> {
    pub(super) key: &'a ObjectKey,
    /// Id and date to keep; `None` for a new write.
    pub(super) identity: Option<Replica>,
    pub(super) condition: WriteCondition,
    /// Order of the key's newest version when it was compared.
    pub(super) newest: Order,
}

/// Stored bytes of one body in a point.
struct SavedBytes<'a> {
    point: &'a PointReader,
    checksum: Option<&'a ObjectChecksum>,
    inline: Option<Bytes>,
    /// Blobs that are not opened yet.
    extents: &'a [Extent],
    blob: Option<Reader>,
    copied_bytes: &'a AtomicU64,
}

/// Stored bytes of one body, from the point or from a cold tier.
struct BodyBytes<'a> {
    saved: SavedBytes<'a>,
    /// Replacement of the bytes of `saved`.
    archived: Option<BoxStream<'a, Result<Bytes, Error>>>,
}

impl<'a> Copier<'a> {
    pub(super) fn new(
        saved: &'a SavedBucket<'a>,
        destination: &'a Destination,
        copied_bytes: &'a AtomicU64,
    ) -> Self {
        Self {
            saved,
            destination,
            copied_bytes,
            long_bodies: Semaphore::new(long_bodies_max()),
        }
    }

    /// Checks that a version can come back, without reading its bytes.
    pub(super) async fn prepare<'v>(
        &self,
        version: &'v ObjectVersion,
    ) -> Result<Original<'v>, Failure> {
        let archived = Box::pin(ArchivedBytes::find(&self.destination.store, version)).await?;
        let bodies = self.saved.bodies(version).await?;
        let from_point = match archived {
            Some(_) => &[],
            None => bodies.as_slice(),
        };
        for body in from_point {
            for extent in extents(&body.content) {
                if self.saved.point.reader.blob(extent.blob).await?.is_none() {
                    return Err(Failure::skip(
                        "it could not be read when the backup was made",
                    ));
                }
            }
        }
        let encryption = version.headers.encryption.as_deref();
        Ok(Original {
            version,
            bodies,
            archived,
            sealing: self.destination.sealer.choose(encryption).await?,
            metadata: self.destination.metadata(version),
        })
    }

    pub(super) async fn write(
        &self,
        original: Original<'_>,
        placement: &Placement<'_>,
    ) -> Result<(), Failure> {
        let target = Target {
            bucket: Arc::clone(self.bucket()?),
            key: placement.key.clone(),
        };
        if let (Content::Inline(_) | Content::Extents(_) | Content::Archived, [whole]) =
            (&original.version.content, original.bodies.as_slice())
        {
            return self.write_whole(&original, whole, &target, placement).await;
        }
        if let Some(archived) = &original.archived {
            let _permit = self.long_bodies.acquire().await;
            archived.verify().await?;
        }
        let copy = MultipartCopy {
            copier: self,
            original,
            target: &target,
            placement,
        };
        self.destination.engine.write_in_parts(&target, copy).await
    }

    pub(super) async fn write_marker(
        &self,
        key: &ObjectKey,
        identity: &Replica,
        entry: &Entry,
    ) -> Result<(), Failure> {
        let owner = self.destination.owner(entry.owner.as_ref());
        let objects = self.destination.engine.objects();
        objects
            .restore_marker(self.bucket()?, key, identity, owner.as_ref())
            .await?;
        Ok(())
    }

    async fn write_whole(
        &self,
        original: &Original<'_>,
        body: &PartContent,
        target: &Target,
        placement: &Placement<'_>,
    ) -> Result<(), Failure> {
        let mut staged = self.stage(original, body, target).await?;
        // The ETag of an imported version need not derive from its bytes, and encrypted bytes do not show that.
        let was_kept = original.version.settings.origin().kept_etag().is_some();
        let metadata = original.stored_metadata(placement, was_kept || staged.etag() != body.etag);
        let engine = &self.destination.engine;
        engine
            .commit(target, &mut staged, &metadata, &placement.condition)
            .await?;
        Ok(())
    }

    async fn stage(
        &self,
        original: &Original<'_>,
        body: &PartContent,
        target: &Target,
    ) -> Result<StagedBody, Failure> {
        let _permit = if body.len < LONG_BODY_LEN {
            None
        } else {
            self.long_bodies.acquire().await.ok()
        };
        let saved = SavedBytes {
            point: &self.saved.point.reader,
            checksum: body.checksum.as_ref(),
            inline: match &body.content {
                Content::Inline(bytes) if !bytes.is_empty() => Some(bytes.clone()),
                _ => None,
            },
            extents: extents(&body.content),
            blob: None,
            copied_bytes: self.copied_bytes,
        };
        let archived = original.archived.as_ref();
        let source = BodyBytes {
            saved,
            archived: archived.map(|archived| archived.body(body.number)),
        };
        let mut options = StageOptions {
            storage_class: original.metadata.headers.storage_class,
            encryption: None,
            part: body.number,
        };
        let engine = &self.destination.engine;
        let sealing = &original.sealing;
        Ok(match sealing.encryption.clone() {
            Some(encryption) if sealing.is_encrypted_already => {
                let sealed = (encryption, sealing.etag(&body.etag));
                Box::pin(engine.stage_sealed(target, body.len, source, &options, sealed)).await?
            }
            encryption => {
                options.encryption = sealing.key.clone().zip(encryption);
                Box::pin(engine.stage(target, body.len, source, &options)).await?
            }
        })
    }

    fn bucket(&self) -> Result<&Arc<BucketEntry>, Failure> {
        let bucket = self.destination.bucket.as_ref();
        bucket.ok_or_else(|| Failure::skip("the bucket does not exist"))
    }
}

impl Original<'_> {
    /// Returns the complete metadata of the copy. With `keeps_etag`, the original's ETag replaces the computed one.
    fn stored_metadata(&self, placement: &Placement<'_>, keeps_etag: bool) -> ObjectMetadata {
        let etag = keeps_etag.then(|| self.version.etag.clone());
        let restored = match placement.identity.clone() {
            Some(identity) => Some(RestoredAs::SameVersion { identity, etag }),
            None => etag.map(|etag| RestoredAs::NewVersion { etag }),
        };
        let origin = restored.map(VersionOrigin::Restored);
        let mut metadata = self.metadata.clone();
        metadata.headers.encryption = self.sealing.encryption.clone().map(Box::new);
        metadata.settings.replication =
            origin.map(|origin| Box::new(ReplicationState::new(origin)));
        metadata
    }
}

impl Source for SavedBytes<'_> {
    type Error = Error;

    /// Cancel safe.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let bytes = match &mut self.blob {
                Some(blob) => blob.next().await?,
                None => self.inline.take(),
            };
            if let Some(bytes) = bytes {
                self.copied_bytes
                    .fetch_add(bytes.len() as u64, Ordering::Relaxed);
                return Ok(Some(bytes));
            }
            let Some((next, rest)) = self.extents.split_first() else {
                return Ok(None);
            };
            let blob = self.point.blob(next.blob).await?;
            self.blob = Some(blob.ok_or_else(|| Error::Damaged(next.blob.to_string()))?);
            self.extents = rest;
        }
    }

    /// The files of the backup are authenticated, so the checksum needs no second check.
    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums {
            checksum: self.checksum.cloned(),
            ..DeclaredChecksums::default()
        }
    }
}

impl Source for BodyBytes<'_> {
    type Error = Error;

    /// Cancel safe.
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(pieces) = &mut self.archived else {
            return self.saved.next().await;
        };
        let piece = pieces.try_next().await?;
        let len = piece.as_ref().map_or(0, Bytes::len);
        let copied_bytes = self.saved.copied_bytes;
        copied_bytes.fetch_add(len as u64, Ordering::Relaxed);
        Ok(piece)
    }

    fn declared(&self) -> DeclaredChecksums {
        self.saved.declared()
    }
}
