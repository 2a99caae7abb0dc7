//! Reads the bytes of a present version, so that a restore calls nothing unchanged that a client could not get.

use std::collections::BTreeSet;

use cairn_admin_api::ChangeError;
use cairn_engine::ReadError;
use cairn_runtime::error_chain;
use cairn_s3_client::ObjectSeries;
use cairn_types::archive::{Archive, RemoteCopy};
use cairn_types::id::BlobId;
use cairn_types::namespace::data::{PartContent, extents};
use cairn_types::object::{Extent, ObjectVersion};
use cairn_workers::{is_wrong_digest, verified_pieces};
use futures::{TryStreamExt, future};

use super::{Copier, LONG_BODY_LEN};
use crate::partial::failure::Failure;

impl Copier<'_> {
    /// Reads all blobs of some bodies from the disks, and returns those that cannot be read to their end.
    pub(super) async fn lost_blobs(
        &self,
        bodies: &[PartContent],
    ) -> Result<BTreeSet<BlobId>, Failure> {
        let mut lost = BTreeSet::new();
        for body in bodies {
            for extent in extents(&body.content) {
                match self.read_through(extent).await {
                    Ok(()) => {}
                    Err(ReadError::Stripe { .. } | ReadError::Record { .. }) => {
                        lost.insert(extent.blob);
                    }
                    Err(ReadError::Superseded) => return Err(Failure::Overtaken),
                    Err(error) => {
                        return Err(Failure::Stop(ChangeError::Unavailable(error_chain(&error))));
                    }
                }
            }
        }
        Ok(lost)
    }

    /// Whether the cold tier has the copy of an archived version. With `compares_bytes`, the copy is downloaded.
    /// Otherwise only its length is compared.
    pub(super) async fn is_in_tier(
        &self,
        version: &ObjectVersion,
        archive: &Archive,
        compares_bytes: bool,
    ) -> Result<bool, Failure> {
        let tier = &archive.copy.tier;
        let unknown = |reason: &str| {
            Failure::Skip(format!(
                "it is in the cold tier {tier}, which cannot be read: {reason}"
            ))
        };
        let bucket = self.destination.store.tiers.get(tier);
        let bucket = bucket.ok_or_else(|| unknown("the tier is not configured"))?;
        let series = ObjectSeries::new(bucket, archive.copy.name());
        let len = RemoteCopy::len_for(version);
        let has_len = series.has_len(len).await;
        let has_len = has_len.map_err(|error| unknown(&error.to_string()))?;
        if !(has_len && compares_bytes) {
            return Ok(has_len);
        }
        let _permit = self.long_bodies.acquire().await;
        let pieces = verified_pieces(series, len, archive.digest);
        match pieces.try_for_each(|_| future::ok(())).await {
            Ok(()) => Ok(true),
            Err(error) if is_wrong_digest(&error) => Ok(false),
            Err(error) => Err(unknown(&error.to_string())),
        }
    }

    async fn read_through(&self, extent: &Extent) -> Result<(), ReadError> {
        let _permit = if extent.stored_len < LONG_BODY_LEN {
            None
        } else {
            self.long_bodies.acquire().await.ok()
        };
        let mut blob = self.destination.store.engine.read_blob(extent).await?;
        while blob.next().await?.is_some() {}
        Ok(())
    }
}
