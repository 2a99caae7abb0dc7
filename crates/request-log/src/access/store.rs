//! Interface to the buckets that receive log objects.

use bytes::Bytes;
use cairn_cluster_client::{MutateError, QueryError};
use cairn_types::id::BucketId;
use futures::future::BoxFuture;

use super::LogRules;

/// Checks and writes target buckets.
pub trait LogStore: Send + Sync {
    /// Checks that the target accepts a log object with this key.
    fn check<'a>(
        &'a self,
        rules: &'a LogRules,
        key: &'a str,
    ) -> BoxFuture<'a, Result<(), DeliveryError>>;

    /// Repeats the check for each source, and stores the object unless its key exists. Returns those of the
    /// sources whose lines are in the object that has the key afterwards.
    fn put<'a>(
        &'a self,
        object: LogObject<'a>,
    ) -> BoxFuture<'a, Result<Vec<BucketId>, DeliveryError>>;
}

/// Log object to store.
#[derive(Debug)]
pub struct LogObject<'a> {
    /// Key in the target bucket.
    pub key: &'a str,
    /// Logged buckets: at least one, all with the same target.
    pub sources: Vec<(BucketId, &'a LogRules)>,
    /// Lines.
    pub text: Bytes,
}

/// Reason why a log object was not stored. Its lines stay in the feed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    /// The target was deleted, or its name now belongs to another owner.
    #[error("the target bucket for logging does not exist")]
    NoTarget,
    /// The target's policy and ACL do not allow the delivery.
    #[error(
        "the target bucket for logging must allow s3:PutObject on {0}* to the service logging.s3.amazonaws.com"
    )]
    Denied(String),
    /// A setting of the target rules out log objects.
    #[error("the target bucket for logging {0}")]
    Unsuitable(&'static str),
    /// Any other failure.
    #[error("deliver the log: {0}")]
    Failed(String),
}

impl From<QueryError> for DeliveryError {
    fn from(error: QueryError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<MutateError> for DeliveryError {
    fn from(error: MutateError) -> Self {
        Self::Failed(error.to_string())
    }
}
