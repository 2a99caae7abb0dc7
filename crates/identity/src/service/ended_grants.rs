//! Grants that are still stored, but can never apply again, because their bucket or its owner was deleted.

use std::collections::BTreeSet;

use futures::TryStreamExt;

use super::IdentityService;
use crate::{Directory, IdentityError, StoredGrant};

/// Test for such grants, which is valid for those that it was made from.
#[derive(Debug, Default)]
pub struct EndedGrants {
    deleted_buckets: BTreeSet<u64>,
}

impl IdentityService {
    /// Finds out which of these grants have ended. They must have been read before the call, so that a new bucket
    /// cannot be taken for a deleted one. Cost: at most one listing of all buckets.
    ///
    /// # Errors
    /// The root group does not reply.
    pub async fn ended_grants(&self, grants: &[StoredGrant]) -> Result<EndedGrants, IdentityError> {
        let mut deleted_buckets: BTreeSet<u64> = grants
            .iter()
            .filter(|grant| grant.owner.is_none())
            .map(|grant| grant.bucket_id)
            .collect();
        let buckets = self.buckets();
        let mut all = buckets.all(None);
        while !deleted_buckets.is_empty()
            && let Some(bucket) = all.try_next().await?
        {
            deleted_buckets.remove(&bucket.bucket.get());
        }
        Ok(EndedGrants { deleted_buckets })
    }
}

impl EndedGrants {
    /// Whether a grant has ended.
    pub fn contains(&self, directory: &Directory, grant: &StoredGrant) -> bool {
        match &grant.owner {
            Some(owner) => !directory.has_owner(owner),
            None => self.deleted_buckets.contains(&grant.bucket_id),
        }
    }
}
