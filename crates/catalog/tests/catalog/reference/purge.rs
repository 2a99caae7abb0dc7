//! Reference model of the purge of a bucket.

use cairn_types::id::BucketId;
use cairn_types::namespace::DataReply;

use super::{Bucket, Model};
use crate::group::MutationResult;

impl Model {
    pub(super) fn purge(&mut self, id: BucketId, epoch: u64) -> MutationResult {
        let bucket = self.bucket_for_step(id, epoch, true)?;
        if bucket.epoch < epoch {
            bucket.is_fenced = true;
            bucket.is_purging = true;
            bucket.epoch = epoch;
        }
        Ok(DataReply::Done)
    }
}

impl Bucket {
    /// Removes one version of the first key, if the bucket is being purged. The newest version of a key is
    /// removed last. Returns whether a version was removed.
    pub(super) fn purge_one_version(&mut self) -> bool {
        let Some(mut first) = self.versions.first_entry().filter(|_| self.is_purging) else {
            return false;
        };
        match first.get().len() {
            1 => drop(first.remove()),
            count => drop(first.get_mut().remove(count - 2)),
        }
        true
    }
}
