//! Numbers of versions and parts per data group, which are all that a census without losses needs of the buckets.

use std::collections::BTreeMap;

use cairn_cluster_client::{Blobs, Buckets, MetaClient, QueryError};
use cairn_runtime::Mutex;
use cairn_types::id::GroupId;

use crate::reports::Counts;

/// Cache of the sum over the buckets of each data group.
#[derive(Debug, Default)]
pub struct GroupTotals {
    /// Each sum with the state hash that its group had before the sum was read.
    known: Mutex<BTreeMap<GroupId, (u128, Counts)>>,
}

impl GroupTotals {
    /// Returns the counts of a data group that has lost no shard.
    /// Cost: one query, and one per 1,000 of the group's buckets if the group has changed.
    ///
    /// # Errors
    /// When the group does not reply.
    pub async fn read(&self, meta: &MetaClient, group: GroupId) -> Result<Counts, QueryError> {
        let hash = Blobs::new(meta.clone()).status(group).await?.state_hash;
        let known = self.known.lock().get(&group).cloned();
        if let Some((_, total)) = known.filter(|(known_hash, _)| *known_hash == hash) {
            return Ok(total);
        }
        let mut total = Counts::default();
        for (_, counters) in Buckets::new(meta.clone()).group_counters(group).await? {
            total.versions += counters.versions;
            total.parts += counters.parts;
        }
        total.add_readable(0, total.versions);
        self.known.lock().insert(group, (hash, total.clone()));
        Ok(total)
    }
}
