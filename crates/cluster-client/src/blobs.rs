//! Client for the blob rows in the data groups. These rows determine when the shards of a blob may be
//! removed, and which shards repair has to keep.

use cairn_types::digest::BlobDigest;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::data::{BlobEntry, FreedBlob, GroupStatus, Sharers, SharingMutation};
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView, WorkRecord};
use cairn_types::object::Extent;
use cairn_types::time::Timestamp;

use crate::meta::{MetaBackup, MetaClient, MutateError, NodeError, QueryError};
use crate::work_records::WorkRecords;

/// Maximum number of blobs per command or query. Longer lists are split.
const BLOBS_PER_COMMAND: usize = 1000;

/// Client for the blob rows in all data groups. Clones share everything.
#[derive(Debug, Clone)]
pub struct Blobs {
    meta: MetaClient,
}

impl Blobs {
    /// Start of the names of the work records that are [`leases`](Self::leases).
    pub const LEASE_PREFIX: &str = "blob-lease/";

    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Returns the client through which the requests are sent.
    pub const fn meta(&self) -> &MetaClient {
        &self.meta
    }

    /// Condemns the blobs in `blobs` that no version or part refers to, and returns them. All of `blobs` must
    /// belong to `group`. The group refuses to commit condemned blobs, so their shards may be removed. Replaced
    /// blobs are left out until they are forgotten, because a backup may need them.
    ///
    /// # Errors
    /// When the group did not confirm the result for all blobs. Repeating the call is harmless.
    pub async fn condemn(
        &self,
        group: GroupId,
        blobs: &[BlobId],
    ) -> Result<Vec<BlobId>, MutateError> {
        let mut condemned = Vec::new();
        for page in blobs.chunks(BLOBS_PER_COMMAND) {
            let blobs = page.to_vec();
            let condemn = DataMutation::CondemnBlobs { blobs };
            match self.meta.mutate_data(group, condemn).await?.value {
                DataReply::Condemned(page) => condemned.extend(page),
                _ => return Err(MutateError::unexpected_reply(group)),
            }
        }
        Ok(condemned)
    }

    /// Removes the rows of freed or condemned blobs from `group`. The shards of these blobs must already be
    /// removed from all disks. The row of a condemned blob is kept until the blob is older than the
    /// collection horizon.
    ///
    /// # Errors
    /// When the group did not confirm the removal for all blobs. Repeating the call is harmless.
    pub async fn forget(&self, group: GroupId, blobs: &[BlobId]) -> Result<(), MutateError> {
        for page in blobs.chunks(BLOBS_PER_COMMAND) {
            let blobs = page.to_vec();
            self.meta
                .mutate_data(group, DataMutation::ForgetBlobs { blobs })
                .await?;
        }
        Ok(())
    }

    /// Raises the collection horizon of a group: from then on the group refuses to commit blobs that were
    /// created before `horizon`.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn raise_horizon(
        &self,
        group: GroupId,
        horizon: Timestamp,
    ) -> Result<(), MutateError> {
        self.meta
            .mutate_data(group, DataMutation::RaiseHorizon { horizon })
            .await
            .map(drop)
    }

    /// Sets the clock of a group to its leader's system clock; see `DataMutation::ConfirmClock`.
    ///
    /// # Errors
    /// See `MutateError`. Repeating the call is harmless.
    pub async fn confirm_clock(
        &self,
        group: GroupId,
        today: Timestamp,
        was_behind: bool,
    ) -> Result<(), MutateError> {
        let confirm = DataMutation::ConfirmClock { today, was_behind };
        self.meta.mutate_data(group, confirm).await.map(drop)
    }

    /// Returns at most `limit` freed blobs after `after`, in the order in which they were freed.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn freed(
        &self,
        group: GroupId,
        after: Option<FreedBlob>,
        limit: u32,
    ) -> Result<Vec<FreedBlob>, QueryError> {
        let query = DataQuery::FreedBlobs { after, limit };
        match self.meta.query_data(group, query).await?.value {
            DataView::FreedBlobs(blobs) => Ok(blobs),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the blobs in `blobs` that no version or part currently refers to. All of `blobs` must belong
    /// to `group`. A later commit may still add a reference to them, unless they are condemned first.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn unreferenced(
        &self,
        group: GroupId,
        blobs: &[BlobId],
    ) -> Result<Vec<BlobId>, QueryError> {
        let mut unreferenced = Vec::new();
        for page in blobs.chunks(BLOBS_PER_COMMAND) {
            let blobs = page.to_vec();
            let query = DataQuery::UnreferencedBlobs { blobs };
            match self.meta.query_data(group, query).await?.value {
                DataView::UnreferencedBlobs(page) => unreferenced.extend(page),
                _ => return Err(QueryError::unexpected_view()),
            }
        }
        Ok(unreferenced)
    }

    /// Returns the digest of the blobs that share their placement group and data group with `recent_from`; `None` if
    /// the rows must be read instead.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn digest(&self, recent_from: BlobId) -> Result<Option<BlobDigest>, QueryError> {
        let group = recent_from.group();
        let query = DataQuery::BlobDigest { recent_from };
        match self.meta.query_data(group, query).await?.value {
            DataView::BlobDigest(digest) => Ok(digest),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Counts one page of the referenced blobs that the data group `group` has in a placement group. `from`
    /// is the blob id at which the page starts, and also identifies the placement group. Returns the count
    /// and the start of the next page.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn count(
        &self,
        group: GroupId,
        from: BlobId,
    ) -> Result<(u64, Option<BlobId>), QueryError> {
        let query = DataQuery::CountBlobs { from };
        match self.meta.query_data(group, query).await?.value {
            DataView::BlobCount { referenced, next } => Ok((referenced, next)),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns at most `limit` (1 to 1,000) referenced blobs that the data group `group` has in the placement
    /// group of `from`, starting at `from`, and the start of the next page. A page may be short or empty
    /// although another one follows.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn page(
        &self,
        group: GroupId,
        from: BlobId,
        limit: u32,
    ) -> Result<(Vec<BlobEntry>, Option<BlobId>), QueryError> {
        self.query_entries(group, DataQuery::Blobs { from, limit })
            .await
    }

    /// Returns those of `blobs` that a version or part refers to, in the order of their ids. All of `blobs`
    /// must belong to `group`.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn entries(
        &self,
        group: GroupId,
        blobs: &[BlobId],
    ) -> Result<Vec<BlobEntry>, QueryError> {
        let mut pending = blobs.to_vec();
        pending.sort_unstable();
        pending.dedup();
        let mut entries = Vec::new();
        let mut done = 0;
        while done < pending.len() {
            let blobs = pending.iter().skip(done).take(BLOBS_PER_COMMAND);
            let blobs: Vec<BlobId> = blobs.copied().collect();
            let end = done + blobs.len();
            let query = DataQuery::BlobsById { blobs };
            let (page, next) = self.query_entries(group, query).await?;
            let end = next.map_or(end, |next| pending.partition_point(|&blob| blob < next));
            if end <= done {
                return Err(QueryError::unexpected_view());
            }
            entries.extend(page);
            done = end;
        }
        Ok(entries)
    }

    /// Returns at most `limit` (1 to 1,000) blobs after `after` that were committed with missing shards and
    /// are not marked as repaired. Only an empty page marks the end.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn degraded(
        &self,
        group: GroupId,
        after: Option<BlobId>,
        limit: u32,
    ) -> Result<Vec<BlobEntry>, QueryError> {
        let query = DataQuery::DegradedBlobs { after, limit };
        Ok(self.query_entries(group, query).await?.0)
    }

    /// Removes blobs from the list of degraded blobs, after their missing shards have been rebuilt.
    ///
    /// # Errors
    /// When the group did not confirm the change for all blobs. Repeating the call is harmless.
    pub async fn mark_repaired(&self, group: GroupId, blobs: &[BlobId]) -> Result<(), MutateError> {
        for page in blobs.chunks(BLOBS_PER_COMMAND) {
            let blobs = page.to_vec();
            self.meta
                .mutate_data(group, DataMutation::MarkRepaired { blobs })
                .await?;
        }
        Ok(())
    }

    /// Replaces the blob `old` in the versions `sharers` by the durable blobs `new`, which hold the same bytes.
    /// Frees `old` unless other versions refer to it. Formats without sharing ignore the selection.
    ///
    /// # Errors
    /// Refused with `NoSuchVersion` if none of `sharers` refers to `old` any more; otherwise see `MutateError`.
    pub async fn replace(
        &self,
        old: BlobId,
        new: Vec<Extent>,
        sharers: Sharers,
    ) -> Result<(), MutateError> {
        let mutation = DataMutation::Sharing(SharingMutation::Replace { old, new, sharers });
        self.meta.mutate_data(old.group(), mutation).await.map(drop)
    }

    /// Sends a commit of a new blob through the log of the blob's group, without any effect.
    ///
    /// # Errors
    /// Those with which the commit of an object with this blob would fail, whatever its bucket.
    pub async fn probe_commit(&self, extent: Extent) -> Result<(), MutateError> {
        self.meta
            .mutate_data(extent.blob.group(), DataMutation::ProbeCommit(extent))
            .await
            .map(drop)
    }

    /// Returns the clock, collection horizon, blob counts and state hash of a group.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn status(&self, group: GroupId) -> Result<GroupStatus, QueryError> {
        match self.meta.query_data(group, DataQuery::Status).await?.value {
            DataView::Status(status) => Ok(status),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Returns the state of the backup of the blob rows, from the last known leader of the root group; `None`
    /// if no backup is configured. A node that no longer leads reports a backup that is behind.
    ///
    /// # Errors
    /// When no leader is known, or the leader does not reply.
    pub async fn backup(&self) -> Result<Option<MetaBackup>, NodeError> {
        let leader = self.meta.leader(GroupId::ROOT).ok_or(NodeError::Unknown)?;
        Ok(self.meta.node_status(leader).await?.backup)
    }

    /// Returns the leases of running and of recently interrupted backups. The shards of a freed or condemned blob may
    /// be removed only after a later call of this method has returned no lease.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn leases(&self) -> Result<Vec<WorkRecord>, QueryError> {
        let records = WorkRecords::new(self.meta.clone());
        records.list(Self::LEASE_PREFIX).await
    }

    async fn query_entries(
        &self,
        group: GroupId,
        query: DataQuery,
    ) -> Result<(Vec<BlobEntry>, Option<BlobId>), QueryError> {
        match self.meta.query_data(group, query).await?.value {
            DataView::Blobs { entries, next } => Ok((entries, next)),
            _ => Err(QueryError::unexpected_view()),
        }
    }
}
