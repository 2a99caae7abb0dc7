//! Requests for the import of a bucket. They go to the group of its only key range.

use cairn_types::import::{AdoptionQuery, ImportMutation};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{DataMutation, DataQuery, DataReply, DataView};

use crate::meta::{MutateError, QueryError};
use crate::objects::Objects;

const NAMES_PER_QUERY: usize = 1_000;

impl Objects {
    /// Applies a step of an import.
    ///
    /// # Errors
    /// See [`ImportMutation`] and `MutateError`.
    pub async fn import(
        &self,
        bucket: &BucketEntry,
        step: &ImportMutation,
    ) -> Result<DataReply, MutateError> {
        let mutation = || DataMutation::Import(bucket.bucket, step.clone());
        let reply = self
            .buckets()
            .mutate_within_quota(bucket, bucket.group_of(""), mutation);
        Ok(reply.await?.value)
    }

    /// Returns the fingerprint of each name that is adopted: see [`AdoptionQuery`].
    ///
    /// # Errors
    /// `NoSuchBucket`, or no node replies.
    pub async fn adoptions(
        &self,
        bucket: &BucketEntry,
        names: &[String],
        are_prefixes: bool,
    ) -> Result<Vec<Option<u64>>, QueryError> {
        let meta = self.buckets().guarded_meta();
        let mut all = Vec::with_capacity(names.len());
        for names in names.chunks(NAMES_PER_QUERY) {
            let query = DataQuery::Adoptions(AdoptionQuery {
                bucket: bucket.bucket,
                names: names.to_vec(),
                are_prefixes,
            });
            match meta.query_data(bucket.group_of(""), query).await?.value {
                DataView::Adoptions(found) if found.len() == names.len() => all.extend(found),
                _ => return Err(QueryError::unexpected_view()),
            }
        }
        Ok(all)
    }
}
