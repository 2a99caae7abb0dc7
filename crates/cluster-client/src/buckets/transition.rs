//! Steps that finish creating or deleting a bucket. Any client can run them, not only the one that began the
//! operation.

use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{DataMutation, DataReply, Refusal, RootMutation, RootReply};

use super::{Buckets, groups};
use crate::meta::{MutateError, QueryError};

/// Maximum number of versions, uploads and parts that one command removes.
const DRAIN_STEP: u32 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeletionResult {
    /// The bucket is deleted, and its name is free again.
    Deleted,
    /// A data group still holds keys, so the deletion was reverted and the bucket is active again.
    NotEmpty,
    /// The bucket's state has changed since its directory entry was read. The caller should read the entry
    /// again.
    Outdated,
}

impl Buckets {
    /// Finishes the creation or deletion of a bucket, whichever is in progress.
    pub(crate) async fn finish_transition(&self, bucket: BucketId) -> Result<(), MutateError> {
        let entry = match self.directory_entry_by_id(bucket).await {
            Ok(entry) => entry,
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        match entry.state {
            BucketState::Creating => self.finish_create(&entry).await.map(drop),
            BucketState::Active => Ok(()),
            BucketState::Deleting | BucketState::Draining { .. } => {
                self.finish_delete(&entry).await.map(drop)
            }
        }
    }

    /// Moves a bucket from `Creating` to `Active`. The data groups open the bucket before it becomes visible.
    /// Returns `None` if the entry is outdated.
    pub(super) async fn finish_create(
        &self,
        entry: &BucketEntry,
    ) -> Result<Option<BucketEntry>, MutateError> {
        for group in groups(entry) {
            let open = DataMutation::OpenBucket {
                bucket: entry.bucket,
                name: entry.name.clone(),
                epoch: entry.epoch,
                initial: entry.initial.clone(),
            };
            if !self.data_step(group, open).await? {
                return Ok(None);
            }
        }
        self.root_step(RootMutation::ActivateBucket {
            bucket: entry.bucket,
            epoch: entry.epoch,
        })
        .await
    }

    /// Moves a bucket from `Active` to `Deleting`. Refuses at once if the bucket's counters show versions,
    /// because such a deletion would only be reverted later. Returns `None` if the entry is outdated.
    pub(super) async fn begin_delete(
        &self,
        entry: &BucketEntry,
    ) -> Result<Option<BucketEntry>, MutateError> {
        match self.counters(entry).await {
            Ok(counters) if counters.versions > 0 => return Err(Refusal::BucketNotEmpty.into()),
            Ok(_) => {}
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => return Ok(None),
            Err(error) => return Err(error.into()),
        }
        self.root_step(RootMutation::BeginDeleteBucket {
            bucket: entry.bucket,
            epoch: entry.epoch,
        })
        .await
    }

    /// Deletes a bucket that is `Deleting` or `Draining`, or moves it from `Deleting` back to `Active` if it
    /// is not empty.
    pub(super) async fn finish_delete(
        &self,
        entry: &BucketEntry,
    ) -> Result<DeletionResult, MutateError> {
        if let BucketState::Draining { opened_below } = entry.state {
            return self.finish_drain(entry, opened_below).await;
        }
        let bucket = entry.bucket;
        let epoch = entry.epoch;
        for group in groups(entry) {
            let fence = DataMutation::FenceBucket { bucket, epoch };
            match self.data_step(group, fence).await {
                Ok(true) => {}
                Ok(false) => return Ok(DeletionResult::Outdated),
                Err(MutateError::Refused(Refusal::BucketNotEmpty)) => {
                    return self.revert_delete(entry).await;
                }
                Err(error) => return Err(error),
            }
        }
        self.commit_delete(entry).await
    }

    /// Deletes a `Deleting` bucket that every data group has fenced at the epoch of `entry`.
    pub(super) async fn commit_delete(
        &self,
        entry: &BucketEntry,
    ) -> Result<DeletionResult, MutateError> {
        // If the deletion was reverted after the bucket was fenced, the epoch has increased, and the
        // directory refuses this step. So if the step succeeds, nothing was written after the fence.
        let bucket = entry.bucket;
        let epoch = entry.epoch;
        let commit = RootMutation::CommitDeleteBucket { bucket, epoch };
        let draining = self.root_step(commit).await?;
        match draining.map(|entry| (entry.state, entry)) {
            Some((BucketState::Draining { opened_below }, draining)) => {
                self.finish_drain(&draining, opened_below).await
            }
            Some(_) | None => Ok(DeletionResult::Outdated),
        }
    }

    /// Deletes a `Draining` bucket: removes its remaining contents, and frees the name.
    async fn finish_drain(
        &self,
        entry: &BucketEntry,
        opened_below: BucketId,
    ) -> Result<DeletionResult, MutateError> {
        let bucket = entry.bucket;
        let epoch = entry.epoch;
        for group in groups(entry) {
            let drain = DataMutation::DrainBucket {
                bucket,
                epoch,
                opened_below,
                limit: DRAIN_STEP,
            };
            loop {
                let drained = self.meta.mutate_data(group, drain.clone()).await?;
                if drained.value != (DataReply::Drained { more: true }) {
                    break;
                }
            }
        }
        let release = RootMutation::ReleaseBucket { bucket };
        self.meta.mutate_root(release).await?;
        Ok(DeletionResult::Deleted)
    }

    /// Moves a bucket from `Deleting` back to `Active`, and then removes the fences. This order ensures that
    /// a bucket never accepts keys while it is being deleted.
    pub(super) async fn revert_delete(
        &self,
        entry: &BucketEntry,
    ) -> Result<DeletionResult, MutateError> {
        let revive = RootMutation::ReviveBucket {
            bucket: entry.bucket,
            epoch: entry.epoch,
        };
        let Some(active) = self.root_step(revive).await? else {
            return Ok(DeletionResult::Outdated);
        };
        // It does not matter whether the entry is outdated by now: the bucket was not empty when the deletion
        // was attempted.
        self.lift_fences(&active).await?;
        Ok(DeletionResult::NotEmpty)
    }

    /// Removes the fences that a reverted deletion left on an active bucket. The groups then also refuse
    /// delayed requests of that deletion. Returns `false` if the entry is outdated.
    pub(super) async fn lift_fences(&self, active: &BucketEntry) -> Result<bool, MutateError> {
        let bucket = active.bucket;
        let epoch = active.epoch;
        for group in groups(active) {
            let unfence = DataMutation::UnfenceBucket { bucket, epoch };
            if !self.data_step(group, unfence).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Applies a step in a data group. Returns `false` if the step is outdated.
    async fn data_step(&self, group: GroupId, mutation: DataMutation) -> Result<bool, MutateError> {
        match self.meta.mutate_data(group, mutation).await {
            Ok(_) => Ok(true),
            Err(error) if is_outdated(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Applies a step in the directory. Returns `None` if the step is outdated.
    pub(super) async fn root_step(
        &self,
        mutation: RootMutation,
    ) -> Result<Option<BucketEntry>, MutateError> {
        match self.meta.mutate_root(mutation).await {
            Ok(RootReply::Bucket(entry)) => Ok(Some(entry)),
            Ok(_) => Err(MutateError::unexpected_reply(GroupId::ROOT)),
            Err(error) if is_outdated(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Returns whether a step was refused because the bucket is deleted or is not in the state that the step
/// requires.
pub(super) fn is_outdated(error: &MutateError) -> bool {
    matches!(
        error.refusal(),
        Some(Refusal::NoSuchBucket | Refusal::BucketInTransition { .. })
    )
}
