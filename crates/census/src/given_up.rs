//! Record of the lost blobs that an operator has given up.
//!
//! Nothing is deleted, so no lock is bypassed: the versions stay, and reading them fails. But while such a blob is
//! unreadable, the census, repair and moves pass over it, and a backup without it is complete.

use std::collections::BTreeSet;

use cairn_cluster_client::{MetaClient, MutateError, QueryError, WorkRecords};
use serde::{Deserialize, Serialize};

const RECORD: &str = "given-up-blobs";

/// Ids of the blobs, in the form in which `cairn admin fsck` lists them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GivenUp {
    /// Ids, at most [`Self::LEN_MAX`].
    pub blobs: BTreeSet<String>,
}

impl GivenUp {
    /// Maximum number of blobs, so that they fit into a work record.
    pub const LEN_MAX: usize = 5_000;

    /// Reads the record. If it is missing or malformed, nothing is given up.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(meta: &MetaClient) -> Result<Self, QueryError> {
        let value = WorkRecords::new(meta.clone()).get(RECORD).await?;
        let record = value.and_then(|value| serde_json::from_slice(&value).ok());
        Ok(record.unwrap_or_default())
    }

    /// Replaces the record.
    ///
    /// # Errors
    /// See `WorkRecords::put`.
    pub async fn store(&self, meta: &MetaClient) -> Result<(), MutateError> {
        let value = crate::reports::encode(self);
        WorkRecords::new(meta.clone()).put(RECORD, value).await
    }

    /// Whether the blob with this id was given up.
    pub fn contains(&self, blob: &str) -> bool {
        self.blobs.contains(blob)
    }
}
