//! Lists and digests of the shards of a disk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_erasure::frame::HASH_LEN;
use cairn_runtime::timer_now;
use cairn_types::digest::{MAX_LISTED_BLOBS, Selection, ShardDigest};
use cairn_types::id::{BlobId, PlacementGroupId};

use super::{Core, OutOfService, Shards, damage, losses};
use crate::index::rows::ShardRow;

/// Time that one request may spend on building digests, and again on looking up ignored blobs.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Entry in a list of shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardSummary {
    /// Blob that the shard belongs to.
    pub blob: BlobId,
    /// Index of the shard in its blob.
    pub shard: u8,
    /// Number of cells.
    pub stripe_count: u32,
    /// Total length of the cells in bytes.
    pub stored_bytes: u64,
    /// Root hash of the shard: the hash of all its frame hashes.
    pub root: [u8; HASH_LEN],
    /// Whether the shard was removed, but is still readable because its space has not been freed yet.
    pub removed: bool,
    /// Stripes whose cells are known to be damaged or missing, in ascending order.
    pub damaged_stripes: Vec<u32>,
}

impl Shards {
    /// Lists at most `limit` shards after `after`, ordered by blob. With `group`, lists only the shards of
    /// this placement group.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn list(
        &self,
        after: Option<(BlobId, u8)>,
        group: Option<PlacementGroupId>,
        limit: usize,
    ) -> Result<Vec<ShardSummary>, OutOfService> {
        let core = Arc::clone(&self.core);
        self.threads
            .run(move || core.list(after, group, limit))
            .await?
    }

    /// Lists at most `limit` shards after `after` that are in none of the placement groups `skipped`. Reads one row
    /// of each skipped group.
    pub(crate) async fn list_outside(
        &self,
        mut after: Option<(BlobId, u8)>,
        skipped: &[u32],
        limit: usize,
    ) -> Result<Vec<ShardSummary>, OutOfService> {
        let mut listed = Vec::new();
        while listed.len() < limit
            && let Some(next) = self.list(after, None, 1).await?.pop()
        {
            let group = next.blob.placement_group();
            if !skipped.contains(&group.get()) {
                listed.extend(self.list(after, Some(group), limit - listed.len()).await?);
            }
            after = Some((BlobId::last_in(group), u8::MAX));
        }
        Ok(listed)
    }

    /// Returns the digest of the shards with the number `shard` in each selection, or `None` where the rows must be
    /// read. Returns no entries while the digests are being built; the next call continues that.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn digests(
        &self,
        shard: u8,
        selections: Vec<Selection>,
    ) -> Result<Vec<Option<ShardDigest>>, OutOfService> {
        let damaged = self.damaged_shards().await?;
        let core = Arc::clone(&self.core);
        let reading = self
            .threads
            .run(move || core.digests(shard, &selections, &damaged));
        reading.await?
    }

    /// Lists the live shards with a cell that is known to be damaged or lost, ordered by blob. If there are very
    /// many, the others are listed after the repair of these.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn damaged_shards(&self) -> Result<Vec<(BlobId, u8)>, OutOfService> {
        self.core.check_in_service()?;
        if self.core.damaged.count() == 0 {
            return Ok(Vec::new());
        }
        let core = Arc::clone(&self.core);
        let listing = self.threads.run(move || {
            let mut shards = BTreeSet::from_iter(damage::forget_superseded(&core));
            shards.extend(losses::listed_shards(&core));
            Vec::from_iter(shards)
        });
        Ok(listing.await?)
    }
}

impl Core {
    fn digests(
        &self,
        shard: u8,
        selections: &[Selection],
        damaged: &[(BlobId, u8)],
    ) -> Result<Vec<Option<ShardDigest>>, OutOfService> {
        let failed = |error| self.take_out_of_service("list shards", &error);
        let index = self.registry.index();
        let deadline = timer_now() + DIGEST_TIMEOUT;
        for selection in selections {
            let group = selection.recent_from.placement_group();
            while !index.build_digests(group).map_err(failed)? {
                if timer_now() > deadline {
                    return Ok(Vec::new());
                }
            }
        }
        let is_late = || timer_now() > deadline + DIGEST_TIMEOUT;
        let mut digests = Vec::new();
        let mut listed = 0;
        for selection in selections {
            let bounds = selection.recent_from.group_bounds();
            let is_damaged = self.losses.exist()
                || damaged
                    .iter()
                    .any(|(blob, _)| blob.group_bounds() == bounds);
            let mut digest = None;
            if !is_damaged && listed <= 3 * MAX_LISTED_BLOBS {
                digest = index.digest(shard, selection, &is_late).map_err(failed)?;
            }
            listed += digest.as_ref().map_or(0, |digest| digest.surplus.len());
            digests.push(digest);
        }
        Ok(digests)
    }

    pub(super) fn list(
        &self,
        after: Option<(BlobId, u8)>,
        group: Option<PlacementGroupId>,
        limit: usize,
    ) -> Result<Vec<ShardSummary>, OutOfService> {
        self.check_in_service()?;
        let first = group.map_or(0, |group| u128::from(group.get()) << 96);
        let first = (BlobId::from_bits(first), 0);
        let start = after.map_or(first, |after| after.max(first));
        let mut summaries = Vec::new();
        let visit = self
            .registry
            .index()
            .visit_shards(start.0, start.1, |blob, shard, row| {
                if group.is_some_and(|group| blob.placement_group() != group) {
                    return false;
                }
                if Some((blob, shard)) != after {
                    summaries.push(self.summary(blob, shard, &row));
                }
                summaries.len() < limit
            });
        visit.map_err(|error| self.take_out_of_service("list shards", &error))?;
        Ok(summaries)
    }

    fn summary(&self, blob: BlobId, shard: u8, row: &ShardRow) -> ShardSummary {
        let mut damaged: BTreeSet<u32> = self.damaged.stripes(blob, shard, row.sequence);
        let missing = (0..)
            .zip(&row.cells)
            .filter(|(_, cell)| cell.data_len == 0 || self.losses.contain(**cell));
        damaged.extend(missing.map(|(stripe, _): (u32, _)| stripe));
        ShardSummary {
            blob,
            shard,
            stripe_count: u32::try_from(row.cells.len()).unwrap_or(u32::MAX),
            stored_bytes: row.stored_bytes(),
            root: row.root,
            removed: row.removed_at.is_some(),
            damaged_stripes: damaged.into_iter().collect(),
        }
    }
}
