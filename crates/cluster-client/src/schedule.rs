//! Client for work that becomes due with time: the schedule of keys, restores, and copies in cold tiers.

use std::sync::Arc;

use bytes::Bytes;
use cairn_types::archive::{RemoteCopy, RestoreState};
use cairn_types::id::{BucketId, GroupId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    ArchivedVersion, KeyDecision, KeyHistory, LifecycleMutation, LifecycleQuery, LifecycleView,
    ScheduledKey, UnreferencedCopy, VersionTarget,
};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, SettingsGuard};
use cairn_types::object::Content;
use cairn_types::settings::BucketSettings;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use crate::meta::{Indexed, MetaClient, MutateError, QueryError};
use crate::objects::{Objects, check_blob_group};

/// Maximum number of copies per command. Longer lists are split.
const COPIES_PER_COMMAND: usize = 1000;

/// Client for the schedules of all data groups. Clones share everything.
#[derive(Debug, Clone)]
pub struct Schedule {
    meta: MetaClient,
}

/// Attempt to bring the bodies of an archived version back from its tier.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreAttempt {
    /// Bucket of the version.
    pub bucket: BucketId,
    /// Key of the version.
    pub key: ObjectKey,
    /// Id of the version, also if it is the null version.
    pub version: VersionId,
    /// Id with which `KeyAction::BeginRestore` has started the attempt.
    pub attempt: u64,
}

impl Schedule {
    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Returns at most `limit` (1 to 1,000) keys after `after` that are due by `until`, each with the first
    /// page of its history. Only an empty page marks the end.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn due(
        &self,
        group: GroupId,
        after: Option<ScheduledKey>,
        until: Timestamp,
        limit: u32,
    ) -> Result<Vec<(ScheduledKey, KeyHistory)>, QueryError> {
        let query = LifecycleQuery::Due {
            after,
            until,
            limit,
        };
        match self.query(group, query).await? {
            LifecycleView::Due(keys) => Ok(keys),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the page of a key's history that follows the version `after`.
    ///
    /// # Errors
    /// `NoSuchBucket`; otherwise like `due`.
    pub async fn history(
        &self,
        group: GroupId,
        bucket: BucketId,
        key: &ObjectKey,
        after: Option<VersionId>,
    ) -> Result<KeyHistory, QueryError> {
        let key = key.clone();
        let query = LifecycleQuery::History { bucket, key, after };
        match self.query(group, query).await? {
            LifecycleView::History(history) => Ok(history),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the settings of a scheduled bucket, which contain its lifecycle rules.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn settings(
        &self,
        group: GroupId,
        bucket: BucketId,
    ) -> Result<BucketSettings, QueryError> {
        let query = DataQuery::Settings { bucket };
        match self.meta.query_data(group, query).await?.value {
            DataView::Settings(settings) => Ok(*settings),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Applies 1 to 1,000 decisions with at most 1,000 actions to the bucket of `guard`. Returns for each
    /// action, in order, whether it was applied.
    ///
    /// # Errors
    /// Refused with `SettingsChanged` if the bucket's settings are newer than `guard`; otherwise see
    /// `MutateError`.
    pub async fn decide(
        &self,
        group: GroupId,
        guard: SettingsGuard,
        decisions: Vec<KeyDecision>,
    ) -> Result<Vec<bool>, MutateError> {
        let action_count: usize = decisions.iter().map(|key| key.actions.len()).sum();
        let bucket = guard.bucket;
        let decide = DataMutation::Lifecycle(LifecycleMutation::Decide { bucket, decisions });
        let meta = self.meta.guarded(Some(guard));
        match meta.mutate_data(group, decide).await?.value {
            DataReply::Decided(applied) if applied.len() == action_count => Ok(applied),
            _ => Err(MutateError::unexpected_reply(group)),
        }
    }

    /// Returns up to 1,000 buckets with an unfinished scan.
    ///
    /// # Errors
    /// Like `due`.
    pub async fn scans(&self, group: GroupId) -> Result<Vec<BucketId>, QueryError> {
        match self.query(group, LifecycleQuery::Scans).await? {
            LifecycleView::Scans(buckets) => Ok(buckets),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the first bucket after `after` that has an open upload.
    ///
    /// # Errors
    /// Like `due`.
    pub async fn bucket_with_uploads(
        &self,
        group: GroupId,
        after: BucketId,
    ) -> Result<Option<BucketId>, QueryError> {
        let query = LifecycleQuery::BucketWithUploads { after };
        match self.query(group, query).await? {
            LifecycleView::BucketWithUploads(bucket) => Ok(bucket),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Starts a scan, which makes all keys of a bucket due.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn start_scan(&self, group: GroupId, bucket: BucketId) -> Result<(), MutateError> {
        self.mutate(group, LifecycleMutation::StartScan { bucket })
            .await
    }

    /// Makes the next `limit` (1 to 1,000) keys of a scan due. No effect without a scan.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn continue_scan(
        &self,
        group: GroupId,
        bucket: BucketId,
        limit: u32,
    ) -> Result<(), MutateError> {
        self.mutate(group, LifecycleMutation::ContinueScan { bucket, limit })
            .await
    }

    /// Stores one body of a version that is being restored. `part` is 0 if the version has no parts. The
    /// blobs of `content` must have been written for `group`.
    ///
    /// # Errors
    /// Refused with `NoSuchVersion`, or with `InvalidObjectState` if `restore` is not the latest attempt;
    /// otherwise see `MutateError`.
    pub async fn restore_body(
        &self,
        group: GroupId,
        restore: &RestoreAttempt,
        part: u16,
        content: Content,
    ) -> Result<(), MutateError> {
        check_blob_group(group, &content)?;
        let store = LifecycleMutation::RestoreBody {
            bucket: restore.bucket,
            key: restore.key.clone(),
            version: restore.version,
            attempt: restore.attempt,
            part,
            content,
        };
        self.mutate(group, store).await
    }

    /// Returns up to 1,000 reserved and freed copies with ids above `after`. An empty page marks the end.
    ///
    /// # Errors
    /// Like `due`.
    pub async fn unreferenced_copies(
        &self,
        group: GroupId,
        after: Option<u128>,
    ) -> Result<Vec<UnreferencedCopy>, QueryError> {
        let query = LifecycleQuery::UnreferencedCopies { after };
        match self.query(group, query).await? {
            LifecycleView::UnreferencedCopies(copies) => Ok(copies),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns a page of the archived versions, which may be empty, and the position of the next page. `from` is empty
    /// for the first page.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn archived_versions(
        &self,
        group: GroupId,
        from: Bytes,
    ) -> Result<(Vec<ArchivedVersion>, Option<Bytes>), QueryError> {
        let query = LifecycleQuery::ArchivedVersions { from };
        match self.query(group, query).await? {
            LifecycleView::ArchivedVersions { versions, next } => Ok((versions, next)),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Records a remote copy before it is written.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn reserve_copy(&self, group: GroupId, copy: RemoteCopy) -> Result<(), MutateError> {
        self.mutate(group, LifecycleMutation::ReserveCopy(copy))
            .await
    }

    /// Marks those of `copies` as freed that are still reserved. Success does not permit their deletion,
    /// because a version may have come to refer to one: only `unreferenced_copies` shows which are freed.
    ///
    /// # Errors
    /// When the group did not confirm the change for all copies. Repeating the call is harmless.
    pub async fn free_copies(&self, group: GroupId, copies: &[u128]) -> Result<(), MutateError> {
        for page in copies.chunks(COPIES_PER_COMMAND) {
            let free = LifecycleMutation::FreeCopies(page.to_vec());
            self.mutate(group, free).await?;
        }
        Ok(())
    }

    /// Removes the rows of freed copies, which must already be deleted from their tiers.
    ///
    /// # Errors
    /// When the group did not confirm the removal for all copies. Repeating the call is harmless.
    pub async fn forget_copies(&self, group: GroupId, copies: &[u128]) -> Result<(), MutateError> {
        for page in copies.chunks(COPIES_PER_COMMAND) {
            let forget = LifecycleMutation::ForgetCopies(page.to_vec());
            self.mutate(group, forget).await?;
        }
        Ok(())
    }

    async fn mutate(&self, group: GroupId, change: LifecycleMutation) -> Result<(), MutateError> {
        let change = DataMutation::Lifecycle(change);
        self.meta.mutate_data(group, change).await.map(drop)
    }

    async fn query(
        &self,
        group: GroupId,
        query: LifecycleQuery,
    ) -> Result<LifecycleView, QueryError> {
        let query = DataQuery::Lifecycle(query);
        match self.meta.query_data(group, query).await?.value {
            DataView::Lifecycle(view) => Ok(view),
            _ => Err(QueryError::unexpected_view()),
        }
    }
}

impl Objects {
    /// Starts the restore of an archived version (`None`: the newest one) for `days`, or moves the end of a
    /// finished restore to `until`. Returns the state from before the request.
    ///
    /// # Errors
    /// `InvalidObjectState` if the version is not archived; otherwise see `set_tags`.
    pub async fn request_restore(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: Option<NamedVersion>,
        days: u32,
        until: Timestamp,
    ) -> Result<Indexed<RestoreState>, MutateError> {
        let request = |bucket: Arc<BucketEntry>| async move {
            let group = bucket.group_of(key.as_str());
            let target = VersionTarget {
                bucket: bucket.bucket,
                key: key.clone(),
                version,
            };
            let restore = DataMutation::Lifecycle(LifecycleMutation::RequestRestore {
                target,
                days,
                until,
            });
            let meta = self.buckets().guarded_meta();
            let reply = meta.mutate_data(group, restore).await?;
            reply.try_map(|reply| match reply {
                DataReply::RestoreRequested(before) => Ok(before),
                _ => Err(MutateError::unexpected_reply(group)),
            })
        };
        self.buckets().with_current(bucket, request).await
    }
}
