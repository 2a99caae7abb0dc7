//! Record of the lost blobs that an operator has given up.
//!
//! Nothing is deleted, so no lock is bypassed: the versions stay, and reading them fails. But while such a blob is
//! unreadable, the census, repair and moves pass over it, and a backup without it is complete.

use std::collections::{BTreeMap, BTreeSet};

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, MutateError, QueryError, WorkRecords};
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::Refusal;
use serde::{Deserialize, Serialize};

use crate::presence::BlobSurvey;
use crate::survey::Surveyor;

const RECORD: &str = "given-up-blobs";

/// Number of attempts to change the record while others change it too.
const ATTEMPTS_MAX: usize = 16;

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

    /// Changes the record, and returns the result of `edit`. After a simultaneous change, `edit` runs again on that.
    ///
    /// # Errors
    /// See `WorkRecords::replace`.
    pub async fn change<T: Send>(
        meta: &MetaClient,
        mut edit: impl FnMut(&mut Self) -> T + Send,
    ) -> Result<T, MutateError> {
        let records = WorkRecords::new(meta.clone());
        let mut attempts = 1;
        loop {
            let stored = records.get(RECORD).await?.unwrap_or_default();
            let before: Self = serde_json::from_slice(&stored).unwrap_or_default();
            let mut record = before.clone();
            let result = edit(&mut record);
            if record == before {
                return Ok(result);
            }
            let value = crate::reports::encode(&record);
            match records.replace(RECORD, stored, value).await {
                Err(MutateError::Refused(Refusal::TopologyConflict { .. }))
                    if attempts < ATTEMPTS_MAX =>
                {
                    attempts += 1;
                }
                replaced => return replaced.map(|()| result),
            }
        }
    }

    /// Whether the blob with this id was given up.
    pub fn contains(&self, blob: &str) -> bool {
        self.blobs.contains(blob)
    }

    /// Removes the blobs on disks that are readable again from the record, so that a second loss is reported.
    ///
    /// # Errors
    /// When a metadata group does not reply.
    pub async fn forget_readable(surveyor: &Surveyor, layout: &Layout) -> Result<(), MutateError> {
        let meta = surveyor.blobs.meta();
        let mut by_group: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
        let record = Self::load(meta).await?;
        for text in &record.blobs {
            if let Ok(blob) = BlobId::parse(text) {
                by_group.entry(blob.group()).or_default().push(blob);
            }
        }
        let mut entries = Vec::new();
        for group in &layout.topology().data_groups {
            if let Some(blobs) = by_group.remove(group) {
                entries.extend(surveyor.blobs.entries(*group, &blobs).await?);
            }
        }
        let mut readable = surveyor.survey(layout, entries).await?;
        readable.retain(BlobSurvey::is_readable);
        if readable.is_empty() {
            return Ok(());
        }
        Self::change(meta, |record| {
            for blob in &readable {
                record.blobs.remove(&blob.entry.extent.blob.to_string());
            }
        })
        .await
    }

    /// Removes and returns the blobs that are unreadable and given up. Sends no query if all are readable.
    pub(crate) async fn take_from(
        blobs: &mut Vec<BlobSurvey>,
        meta: &MetaClient,
    ) -> Result<Vec<BlobSurvey>, QueryError> {
        if blobs.iter().all(BlobSurvey::is_readable) {
            return Ok(Vec::new());
        }
        let record = Self::load(meta).await?;
        let is_given_up = |blob: &mut BlobSurvey| {
            !blob.is_readable() && record.contains(&blob.entry.extent.blob.to_string())
        };
        Ok(blobs.extract_if(.., is_given_up).collect())
    }
}
