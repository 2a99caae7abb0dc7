//! Contents of the cold tiers according to the metadata. Sends no request to a tier.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, QueryError, Schedule, WorkRecords};
use cairn_types::archive::RemoteCopy;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::ArchivedVersion;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{TierState, mapped_tiers};

/// Time after which a count ends, because a command waits for it.
const COUNT_TIMEOUT: Duration = Duration::from_secs(8);

/// Maximum number of copies in the sample of a tier.
const SAMPLE_LEN_MAX: usize = 1000;

/// Contents of all tiers that the metadata refers to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierInventory {
    /// Tiers that are not empty, by name.
    pub tiers: BTreeMap<String, TierContents>,
    /// Whether all versions were read in time. Otherwise the numbers are lower bounds.
    pub is_complete: bool,
}

/// Counts of what the metadata places in one tier.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierContents {
    /// Archived versions.
    pub versions: u64,
    /// Copies without a version: those that are kept for points of the backup, or are being written or deleted.
    pub further_copies: u64,
    /// Copies with the lowest ids, which are random. Only a version's copy has a known length.
    #[serde(skip)]
    pub sample: BTreeMap<u128, Option<u64>>,
}

impl TierInventory {
    /// Counts the contents, for a few seconds at most.
    ///
    /// # Errors
    /// When a metadata group does not reply.
    pub fn take<'a>(
        meta: &'a MetaClient,
        layout: &'a Layout,
    ) -> BoxFuture<'a, Result<Self, QueryError>> {
        Box::pin(async move {
            let schedule = Schedule::new(meta.clone());
            let groups = &layout.topology().data_groups;
            let mut inventory = Self::default();
            // A copy is reserved, then gets its version, and is freed last. So it cannot slip through all three readings.
            let before = count_unreferenced(&schedule, groups).await?;
            let scan = visit_archived(&schedule, groups, |_, version| {
                let tier = inventory.tiers.entry(version.copy.tier).or_default();
                tier.versions += 1;
                tier.offer(version.copy.id, Some(version.stored_len));
            });
            let scanned = tokio::time::timeout(COUNT_TIMEOUT, scan).await;
            inventory.is_complete = scanned.ok().transpose()?.is_some();
            let mut unreferenced = before;
            unreferenced.extend(count_unreferenced(&schedule, groups).await?);
            for (name, further) in unreferenced {
                let tier = inventory.tiers.entry(name).or_default();
                tier.further_copies = further.further_copies;
                for id in further.sample.into_keys() {
                    tier.offer(id, None);
                }
            }
            Ok(inventory)
        })
    }

    /// Whether a tier is certain to hold nothing that the store needs. If the count is incomplete, the last comparison
    /// decides, provided that no class has been mapped to the tier since its start.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn is_empty(
        &self,
        meta: &MetaClient,
        layout: &Layout,
        tier: &str,
    ) -> Result<bool, QueryError> {
        if self.is_complete || self.tiers.contains_key(tier) {
            return Ok(!self.tiers.contains_key(tier));
        }
        let state = TierState::load(&WorkRecords::new(meta.clone())).await?;
        let mut compared = state.tiers().iter();
        let was_empty = compared.any(|other| {
            other.counts.tier == tier && !other.is_mapped && other.counts.versions == 0
        });
        Ok(was_empty && !mapped_tiers(layout).contains(tier))
    }
}

impl TierContents {
    fn offer(&mut self, id: u128, len: Option<u64>) {
        self.sample.entry(id).or_insert(len);
        if self.sample.len() > SAMPLE_LEN_MAX {
            self.sample.pop_last();
        }
    }
}

/// Visits all archived versions.
///
/// # Errors
/// As for [`TierInventory::take`].
pub async fn visit_archived(
    schedule: &Schedule,
    groups: &[GroupId],
    mut visit: impl FnMut(GroupId, ArchivedVersion) + Send,
) -> Result<(), QueryError> {
    for &group in groups {
        let mut position = Some(Bytes::new());
        while let Some(from) = position {
            let (versions, next) = schedule.archived_versions(group, from).await?;
            for version in versions {
                visit(group, version);
            }
            position = next;
        }
    }
    Ok(())
}

/// Counts the reserved and the freed copies, by the name of their tier.
///
/// # Errors
/// When a metadata group does not reply.
pub async fn count_unreferenced(
    schedule: &Schedule,
    groups: &[GroupId],
) -> Result<BTreeMap<String, TierContents>, QueryError> {
    let mut tiers = BTreeMap::<String, TierContents>::new();
    for &group in groups {
        let mut after = None;
        loop {
            let page = schedule.unreferenced_copies(group, after).await?;
            let Some(last) = page.last() else {
                break;
            };
            after = Some(last.copy.id);
            for RemoteCopy { id, tier } in page.into_iter().map(|row| row.copy) {
                let tier = tiers.entry(tier).or_default();
                tier.further_copies += 1;
                tier.offer(id, None);
            }
        }
    }
    Ok(tiers)
}
