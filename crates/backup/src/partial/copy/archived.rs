//! Reads the bytes of a version that was archived at the time of a point. Its tier keeps them for the point.

use std::io;

use bytes::Bytes;
use cairn_engine::stored_bodies;
use cairn_s3_client::{Bucket, ObjectSeries};
use cairn_types::archive::{Archive, RemoteCopy};
use cairn_types::object::{Content, ObjectVersion};
use cairn_workers::verified_pieces;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use crate::error::Error;
use crate::partial::store::RunningStore;

/// Copy in a cold tier, which was there with its length when this value was created.
pub(super) struct ArchivedBytes<'a> {
    bucket: Bucket,
    version: &'a ObjectVersion,
    archive: &'a Archive,
}

impl<'a> ArchivedBytes<'a> {
    /// Looks for the copy of a version of a point; `None` if the point has the bytes itself.
    pub(super) async fn find(
        store: &RunningStore,
        version: &'a ObjectVersion,
    ) -> Result<Option<Self>, Error> {
        let archive = version.archive.as_deref();
        let Some(archive) = archive.filter(|archive| !archive.is_restored()) else {
            return Ok(None);
        };
        let Some(bucket) = store.tiers.get(&archive.copy.tier).cloned() else {
            let reason = io::Error::other("the tier is not configured");
            return Err(failed(archive, reason));
        };
        let found = Self {
            bucket,
            version,
            archive,
        };
        let has_len = found.series().has_len(RemoteCopy::len_for(version)).await;
        if !has_len.map_err(|reason| failed(archive, reason))? {
            let reason =
                "the copy is lost, and only a point from before it was archived has its data";
            return Err(failed(archive, io::Error::other(reason)));
        }
        Ok(Some(found))
    }

    /// Downloads the whole copy, and fails unless it has its digest.
    pub(super) async fn verify(&self) -> Result<(), Error> {
        let mut pieces = self.whole();
        let unreadable = |reason| failed(self.archive, reason);
        while pieces.try_next().await.map_err(unreadable)?.is_some() {}
        Ok(())
    }

    /// Returns the stored bytes of the body with this number. The digest covers only a whole version, so parts must
    /// follow `verify`.
    pub(super) fn body(&self, number: u16) -> BoxStream<'_, Result<Bytes, Error>> {
        let pieces = match self.version.content {
            Content::Parts { .. } => self.part(number),
            Content::Inline(_) | Content::Extents(_) | Content::Archived => self.whole(),
        };
        let archive = self.archive;
        pieces
            .map_err(move |reason| failed(archive, reason))
            .boxed()
    }

    fn whole(&self) -> BoxStream<'_, io::Result<Bytes>> {
        let len = RemoteCopy::len_for(self.version);
        verified_pieces(self.series(), len, self.archive.digest)
    }

    fn part(&self, number: u16) -> BoxStream<'_, io::Result<Bytes>> {
        let mut range = 0..0;
        for body in stored_bodies(self.version) {
            range = range.end..range.end + body.stored_len;
            if body.part == number {
                break;
            }
        }
        let reader = self.series().range_reader(range);
        let pieces = stream::try_unfold(reader, |mut reader| async move {
            let piece = reader.next().await?;
            Ok(piece.map(|piece| (piece, reader)))
        });
        pieces.boxed()
    }

    fn series(&self) -> ObjectSeries<'_> {
        ObjectSeries::new(&self.bucket, self.archive.copy.name())
    }
}

fn failed(archive: &Archive, reason: io::Error) -> Error {
    let tier = archive.copy.tier.clone();
    Error::Tier { tier, reason }
}
