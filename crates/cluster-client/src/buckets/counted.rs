//! Counters of many buckets at once.

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::data::Counters;
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::namespace::{DataQuery, DataView, Refusal};
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::Buckets;
use crate::meta::QueryError;

impl Buckets {
    /// Returns all buckets by name, with their counters. Leaves out those that
    /// are being created or are drained. Cost: two queries per 1,000 buckets.
    ///
    /// # Errors
    /// When a group does not reply.
    pub fn counted(&self) -> BoxFuture<'_, Result<Vec<(BucketEntry, Counters)>, QueryError>> {
        Box::pin(async move {
            let mut read_groups = BTreeSet::new();
            let mut known = BTreeMap::new();
            let mut all = self.all(None);
            let mut counted = Vec::new();
            while let Some(entry) = all.try_next().await? {
                if entry.state == BucketState::Creating {
                    continue;
                }
                let group = entry.group_of("");
                if read_groups.insert(group) {
                    known.extend(self.group_counters(group).await?);
                }
                let counters = match known.remove(&entry.bucket) {
                    Some(counters) if entry.ranges.len() == 1 => Ok(counters),
                    _ => self.counters(&entry).await,
                };
                match counters {
                    Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
                    counters => counted.push((entry, counters?)),
                }
            }
            Ok(counted)
        })
    }

    /// Returns the number of current objects in all buckets. Cost: one query for each bucket.
    ///
    /// # Errors
    /// When a group does not reply.
    pub async fn count_objects(&self) -> Result<u64, QueryError> {
        let mut all = self.all(None);
        let mut count = 0;
        while let Some(bucket) = all.try_next().await? {
            match self.counters(&bucket).await {
                Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
                counters => count += counters?.objects,
            }
        }
        Ok(count)
    }

    /// Returns the counters of all buckets in a data group, with one query per 1,000.
    ///
    /// # Errors
    /// When the group does not reply.
    pub async fn group_counters(
        &self,
        group: GroupId,
    ) -> Result<Vec<(BucketId, Counters)>, QueryError> {
        let mut all = Vec::new();
        let mut position = Some(BucketId::new(0));
        while let Some(from) = position {
            let page = self.meta.query_data(group, DataQuery::AllCounters { from });
            let DataView::AllCounters { buckets, next } = page.await?.value else {
                return Err(QueryError::unexpected_view());
            };
            all.extend(buckets);
            position = next;
        }
        Ok(all)
    }
}
