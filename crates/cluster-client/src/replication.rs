//! Requests for replication: changes that arrive from another bucket, and the states of copies.

use std::sync::Arc;

use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, GroupId, Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{ListVersions, ListedVersion};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataMutation, DataReply};
use cairn_types::replication::{RecordedCopy, Replica, ReplicatedChange, ReplicationMutation};
use cairn_types::version::NamedVersion;

use crate::meta::{Indexed, MutateError, QueryError};
use crate::objects::Objects;

/// Number of states that fit into one command, even with the longest keys and texts.
const COPIES_PER_COMMAND: usize = 400;

impl Objects {
    /// Applies a change that another bucket has made to a version.
    ///
    /// # Errors
    /// See [`ReplicatedChange`] and `MutateError`.
    pub async fn apply_replicated(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: VersionId,
        change: &ReplicatedChange,
    ) -> Result<Indexed<()>, MutateError> {
        let mutation = |bucket| ReplicationMutation::Apply {
            bucket,
            key: key.clone(),
            version,
            change: change.clone(),
        };
        self.change_key(bucket, key, &mutation).await
    }

    /// Inserts a delete marker with the identity that it has in a backup.
    ///
    /// # Errors
    /// See [`Replica`] and `MutateError`.
    pub async fn restore_marker(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        identity: &Replica,
        owner: Option<&CanonicalId>,
    ) -> Result<Indexed<()>, MutateError> {
        let mutation = |bucket| ReplicationMutation::RestoreMarker {
            bucket,
            key: key.clone(),
            identity: identity.clone(),
            owner: owner.cloned(),
        };
        self.change_key(bucket, key, &mutation).await
    }

    async fn change_key(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        mutation: &(dyn Fn(BucketId) -> ReplicationMutation + Sync),
    ) -> Result<Indexed<()>, MutateError> {
        let buckets = self.buckets();
        let apply = |bucket: Arc<BucketEntry>| async move {
            let mutation = || DataMutation::Replication(mutation(bucket.bucket));
            let group = bucket.group_of(key.as_str());
            let reply = buckets.mutate_within_quota(&bucket, group, mutation).await;
            reply?.try_map(|_| Ok(()))
        };
        buckets.with_current(bucket, apply).await
    }

    /// Stores the states of copies, and returns for each whether its version still exists.
    ///
    /// # Errors
    /// See `MutateError`. If a later command of several fails, the error is `Unknown`.
    pub async fn record_copies(
        &self,
        group: GroupId,
        bucket: BucketId,
        copies: Vec<RecordedCopy>,
    ) -> Result<Vec<bool>, MutateError> {
        let meta = self.buckets().guarded_meta();
        let mut exist = Vec::with_capacity(copies.len());
        for copies in copies.chunks(COPIES_PER_COMMAND).map(<[_]>::to_vec) {
            let record = ReplicationMutation::RecordCopies { bucket, copies };
            let reply = meta.mutate_data(group, DataMutation::Replication(record));
            match reply.await.map(|reply| reply.value) {
                Ok(DataReply::Decided(found)) => exist.extend(found),
                Ok(_) => return Err(MutateError::unexpected_reply(group)),
                Err(error) if exist.is_empty() => return Err(error),
                Err(error) => return Err(error.after_effect(group)),
            }
        }
        Ok(exist)
    }

    /// Returns the version with this id, also if it is a delete marker or the null version.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn listed_version(
        &self,
        bucket: &Arc<BucketEntry>,
        key: &ObjectKey,
        version: VersionId,
    ) -> Result<Option<ListedVersion>, QueryError> {
        // Versions are listed newest first, and the start of a listing need not exist.
        let newer = Order::new(version.order().get().saturating_add(1));
        let query = ListVersions {
            bucket: bucket.bucket,
            prefix: key.as_str().to_owned(),
            delimiter: String::new(),
            after_key: key.as_str().to_owned(),
            after_version: Some(NamedVersion::Id(VersionId::new(newer, 0))),
            limit: 1,
        };
        let mut page = self.list_versions(bucket, &query).await?.value;
        let listed = page.versions.pop();
        Ok(listed.filter(|listed| {
            listed.key == *key && listed.version.with_foreign(version.foreign()) == version
        }))
    }
}
