//! Digests of sets of shards, by which the census compares metadata and disks without reading their rows.
//!
//! The digest of a set is the wrapping sum of the [`shard_hash`] of its shards. So shards can be added and removed in
//! any order, and the digests of the members of a placement group add up to that of its blobs.

use crate::id::BlobId;
use crate::object::Extent;

/// Maximum number of blobs that are listed beside one digest.
pub const MAX_LISTED_BLOBS: usize = 10_000;

/// Returns the term of a shard in a digest. Stored digests depend on this function, so it must never change.
pub fn shard_hash(blob: BlobId, shard: u8, root: [u8; 16]) -> u128 {
    let input = [blob.get().to_be_bytes(), root, [shard; 16]];
    xxhash_rust::xxh3::xxh3_128(input.as_flattened())
}

/// Digest and size of a set of blobs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Digest {
    /// Number of blobs.
    pub blobs: u64,
    /// Length of all their shards, including parity.
    pub shard_bytes: u64,
    /// Sum over all their shards, including those that were missing at the commit.
    pub sum: u128,
}

/// Blobs that one data group has in one placement group at one instant. All lists ascend.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BlobDigest {
    /// Digest of the referenced blobs, except the degraded ones.
    pub digest: Digest,
    /// Blobs in `digest` from the id in the query on. Disks also have uncommitted blobs of that age.
    pub recent: Vec<BlobId>,
    /// Freed blobs, which disks may or may not have.
    pub freed: Vec<BlobId>,
    /// Blobs that were committed without some shards, and are not marked as repaired.
    pub degraded: Vec<BlobId>,
}

/// Selection among the shards that a disk has of one data group in one placement group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    /// Id from which only the blobs in `recent` are selected. It also names the two groups.
    pub recent_from: BlobId,
    /// Selected blobs from `recent_from` on.
    pub recent: Vec<BlobId>,
    /// Older blobs that are not selected.
    pub ignored: Vec<BlobId>,
}

/// Digest of the live shards with one number in a [`Selection`], at one instant.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShardDigest {
    /// Sum over the selected shards.
    pub sum: u128,
    /// Blobs that have a live shard, but are not selected.
    pub surplus: Vec<BlobId>,
    /// Whether the disk has live shards with other numbers, from an earlier place in the placement group.
    pub has_other_shards: bool,
}

impl Digest {
    /// Returns the digest of one blob.
    pub fn of(extent: &Extent) -> Self {
        let shard_len = extent.stored_len.div_ceil(extent.profile.k() as u64);
        let shards = extent.shards().zip(&extent.roots);
        let hashes = shards.map(|(shard, root)| shard_hash(extent.blob, shard, *root));
        Self {
            blobs: 1,
            shard_bytes: shard_len.wrapping_mul(extent.profile.width() as u64),
            sum: hashes.fold(0, u128::wrapping_add),
        }
    }

    /// Adds the blobs of `other`.
    pub fn add(&mut self, other: Self) {
        self.blobs = self.blobs.wrapping_add(other.blobs);
        self.shard_bytes = self.shard_bytes.wrapping_add(other.shard_bytes);
        self.sum = self.sum.wrapping_add(other.sum);
    }

    /// Returns the digest whose addition removes the blobs of `self`.
    #[must_use]
    pub fn negated(self) -> Self {
        Self {
            blobs: self.blobs.wrapping_neg(),
            shard_bytes: self.shard_bytes.wrapping_neg(),
            sum: self.sum.wrapping_neg(),
        }
    }
}
