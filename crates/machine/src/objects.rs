//! Counts the objects of a whole store.

use anyhow::{Context, Result};
use cairn_client::{Buckets, MetaClient, QueryError};
use cairn_types::namespace::Refusal;
use futures::TryStreamExt;

/// Returns the number of current objects. Cost: one query for each bucket.
pub(crate) async fn count_objects(meta: &MetaClient) -> Result<u64> {
    let buckets = Buckets::new(meta.clone());
    let mut all = buckets.all(None);
    let mut count = 0;
    while let Some(bucket) = all.try_next().await.context("list the buckets")? {
        match buckets.counters(&bucket).await {
            Ok(counters) => count += counters.objects,
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
            Err(error) => return Err(error).context("count the objects"),
        }
    }
    Ok(count)
}
