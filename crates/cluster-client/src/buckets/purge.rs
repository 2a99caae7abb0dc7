//! Deletes a bucket together with its contents, for the reset of a test server.
//!
//! A purge is a deletion whose second step, the fence, succeeds even if the bucket has versions. Nothing is
//! removed before the directory has made the deletion final. If the purge is interrupted, the bucket is
//! therefore either kept with all its contents, or deleted completely by the next client that meets it.

use cairn_types::name::BucketName;
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{DataMutation, Refusal, RootMutation};
use futures::future::BoxFuture;

use super::transition::{DeletionResult, is_outdated};
use super::{Buckets, groups, too_many_attempts};
use crate::meta::{MutateError, QueryError};

/// Maximum number of attempts. It is higher than for other deletions, because any reader that meets the
/// bucket before it is fenced reverts the deletion.
const ATTEMPTS: usize = 64;

impl Buckets {
    /// Deletes a bucket with all its versions and uploads, and **ignores object lock**. Succeeds if the
    /// bucket does not exist. The shards of the deleted data are removed in the background.
    ///
    /// Only `cairn dev` accepts a purge. It must never be reachable through an S3 request.
    ///
    /// Cost: four commits, and one more for every 1,000 versions, uploads and parts.
    ///
    /// # Errors
    /// `Malformed` if the metadata nodes do not allow purges. After any other error,
    /// repeating the call continues the purge.
    pub fn purge<'a>(&'a self, name: &'a BucketName) -> BoxFuture<'a, Result<(), MutateError>> {
        Box::pin(async move {
            self.forget(name);
            let mut target = None;
            for _ in 0..ATTEMPTS {
                let entry = match self.directory_entry(name).await {
                    Ok(entry) => entry.value,
                    Err(QueryError::Refused(Refusal::NoSuchBucket)) => return Ok(()),
                    Err(error) => return Err(error.into()),
                };
                // If the id differs, another client has finished the purge and has created a new bucket.
                if *target.get_or_insert(entry.bucket) != entry.bucket {
                    return Ok(());
                }
                if self.try_purge(entry).await? == DeletionResult::Deleted {
                    return Ok(());
                }
            }
            Err(too_many_attempts(name))
        })
    }

    /// Runs the steps of a purge that remain for a bucket in the state of `entry`.
    async fn try_purge(&self, entry: BucketEntry) -> Result<DeletionResult, MutateError> {
        let deleting = match entry.state {
            BucketState::Creating => {
                self.finish_create(&entry).await?;
                return Ok(DeletionResult::Outdated);
            }
            BucketState::Active => {
                let bucket = entry.bucket;
                let epoch = entry.epoch;
                let begin = RootMutation::BeginDeleteBucket { bucket, epoch };
                match self.root_step(begin).await? {
                    Some(deleting) => deleting,
                    None => return Ok(DeletionResult::Outdated),
                }
            }
            BucketState::Deleting => entry,
            BucketState::Draining { .. } => return self.finish_delete(&entry).await,
        };
        let bucket = deleting.bucket;
        let epoch = deleting.epoch;
        for group in groups(&deleting) {
            let purge = DataMutation::PurgeBucket { bucket, epoch };
            match self.meta.mutate_data(group, purge).await {
                Ok(_) => {}
                Err(error) if is_outdated(&error) => return Ok(DeletionResult::Outdated),
                Err(error @ MutateError::Refused(_)) => {
                    self.revert_delete(&deleting).await?;
                    return Err(error);
                }
                Err(error) => return Err(error),
            }
        }
        self.commit_delete(&deleting).await
    }
}
