//! Client for cluster keys and data keys. It handles them only in their sealed form.

use bytes::Bytes;
use cairn_types::encryption::ClusterKey;
use cairn_types::id::{BucketId, GroupId};
use cairn_types::namespace::data::{ListedDataKey, ResealedDataKey};
use cairn_types::namespace::{
    DataMutation, DataQuery, DataView, RootMutation, RootQuery, RootView,
};

use crate::meta::{MetaClient, MutateError, QueryError};

/// Maximum number of data keys per command. At 5 KiB for the largest entry, a command stays near 1 MiB.
const DATA_KEYS_PER_COMMAND: usize = 200;

/// Client for the sealed keys in all groups. Clones share everything.
#[derive(Debug, Clone)]
pub struct SealedKeys {
    meta: MetaClient,
}

impl SealedKeys {
    /// Creates a client that sends its requests through `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Returns at most `limit` (1 to 1,000) cluster keys in the order of their names, starting at the name
    /// `from`. Only an empty page marks the end.
    ///
    /// # Errors
    /// When no node replies.
    pub async fn cluster_keys(
        &self,
        from: &str,
        limit: u32,
    ) -> Result<Vec<ClusterKey>, QueryError> {
        let from = from.to_owned();
        let query = RootQuery::ClusterKeys { from, limit };
        match self.meta.query_root(query).await?.value {
            RootView::ClusterKeys(keys) => Ok(keys),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Creates or replaces a cluster key.
    ///
    /// # Errors
    /// Refused with `PreconditionFailed` unless the key's revision follows the stored one; otherwise see
    /// `MutateError`.
    pub async fn put_cluster_key(&self, key: ClusterKey) -> Result<(), MutateError> {
        let put = RootMutation::PutClusterKey(key);
        self.meta.mutate_root(put).await.map(drop)
    }

    /// Returns a page of a bucket's data keys in `group`, and the `from` of the next page. `from` is empty
    /// for the first page. A page may be empty although another one follows.
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn data_keys(
        &self,
        group: GroupId,
        bucket: BucketId,
        from: Bytes,
    ) -> Result<(Vec<ListedDataKey>, Option<Bytes>), QueryError> {
        let query = DataQuery::DataKeys { bucket, from };
        match self.meta.query_data(group, query).await?.value {
            DataView::DataKeys { entries, next } => Ok((entries, next)),
            _ => Err(QueryError::unexpected_view()),
        }
    }

    /// Replaces any number of sealed data keys in `group`. Skips those that no longer exist or have changed.
    ///
    /// # Errors
    /// When the group did not confirm the change for all keys. Repeating the call is harmless.
    pub async fn reseal(
        &self,
        group: GroupId,
        keys: Vec<ResealedDataKey>,
    ) -> Result<(), MutateError> {
        for page in keys.chunks(DATA_KEYS_PER_COMMAND) {
            let reseal = DataMutation::ResealDataKeys(page.to_vec());
            self.meta.mutate_data(group, reseal).await?;
        }
        Ok(())
    }
}
