//! Records about the cold tiers, in JSON.
//!
//! ```text
//! tiers/report           TierReport of the last comparison, by the leader of the root group or by a restore
//! tiers/request          number of the latest request for a comparison
//! tiers/failures/<node>  failing tiers, as one metadata node sees them; absent if none fails
//! tiers/kept/<tier>      name of the latest deleted copy whose versions the tier's bucket has kept
//! tiers/lost/<copy>      a copy that the restore of its version has found missing or damaged
//! ```
//!
//! Each record has one writer, or a value that may be written twice, so no write needs a condition.

mod contents;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_types::namespace::WorkRecord;
use cairn_types::storage_class::StorageClass;
use serde::{Deserialize, Serialize};

use crate::given_up::GivenUp;
use crate::reports::encode;
pub use contents::{TierContents, TierInventory, count_unreferenced, visit_archived};

const PREFIX: &str = "tiers/";
const REPORT_RECORD: &str = "tiers/report";
const REQUEST_RECORD: &str = "tiers/request";
const KEPT_PREFIX: &str = "tiers/kept/";
const FAILURES_PREFIX: &str = "tiers/failures/";
const LOST_PREFIX: &str = "tiers/lost/";

/// Maximum length of the report in bytes, which has room for about 1,000 lost versions.
const REPORT_LEN_MAX: usize = 224 << 10;

/// Number of records of lost copies from which no further one is written.
const LOST_RECORDS_MAX: usize = 64;

/// Contents of all records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TierState {
    /// `None` if the store has never had a tier.
    pub report: Option<TierReport>,
    /// Number of the latest request for a comparison; 0 if there was none.
    pub request: u64,
    /// Failing tiers, by the name of the metadata node. That of a single server is empty.
    pub failures: BTreeMap<String, Vec<TierFailure>>,
    /// Tiers that keep the space of deleted copies, each with the name of the latest such copy.
    pub kept: BTreeMap<String, String>,
    /// Names of the copies that restores have found missing or damaged.
    pub found_lost: BTreeSet<String>,
}

/// Result of a comparison of all tiers with the metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierReport {
    /// History of the store at the start. A restored store has the report of its original.
    pub history_ms: u64,
    /// `TierState::request` at the start.
    pub request: u64,
    /// Those of `TierState::found_lost` at the start that versions referred to.
    pub found_lost: BTreeSet<String>,
    /// End of the comparison, in milliseconds since 1970.
    pub finished_ms: u64,
    /// Latest request for a scrub at the start, in milliseconds since 1970; 0 if there was none.
    pub scrub_request_ms: u64,
    /// Tiers that are configured, that a class is mapped to, or that versions refer to.
    pub tiers: Vec<ComparedTier>,
}

/// Result of the comparison of one tier.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ComparedTier {
    /// Totals.
    pub counts: TierCounts,
    /// URL of the tier; empty if the tier was not configured.
    pub location: String,
    /// Whether a storage class was mapped to the tier.
    pub is_mapped: bool,
    /// Lost versions by the id of their bucket, as far as the record has room.
    pub buckets: BTreeMap<u64, Losses>,
    /// Lost versions, as far as the record has room. Those that are given up come last.
    pub lost: Vec<LostVersion>,
}

/// Totals of one tier, in the format of `cairn admin fsck --json` and `cairn admin scrub --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierCounts {
    /// Name of the tier.
    pub tier: String,
    /// Archived versions.
    pub versions: u64,
    /// Length of their copies in bytes.
    pub bytes: u64,
    /// Versions whose copies are missing or damaged. After an `error`, those that were known before.
    pub lost: Losses,
    /// Further such versions, which an operator has given up.
    pub given_up_versions: u64,
    /// Versions whose copies the tier's server has moved to an archive of its own, from which they cannot be read.
    pub offline_versions: u64,
    /// Copies that no version refers to, such as those that are kept for points of the backup.
    pub unreferenced_copies: u64,
    /// Length of those copies in bytes.
    pub unreferenced_bytes: u64,
    /// Reason why the tier could not be compared.
    pub error: Option<String>,
}

/// Numbers of versions whose copies are missing or damaged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Losses {
    /// All such versions.
    pub versions: u64,
    /// Those that stay readable until their temporary copies on the disks expire.
    pub readable: u64,
}

/// Version whose copy is missing or damaged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LostVersion {
    /// Data group of the version.
    pub group: u16,
    /// Id of the bucket.
    pub bucket: u64,
    /// Key of the object.
    pub key: String,
    /// Version id as clients see it, or `null`.
    pub version: String,
    /// Name of the copy in the tier.
    pub copy: String,
    /// Whether a temporary copy on the disks makes the version readable.
    pub is_readable: bool,
    /// Whether the version is unreadable, and an operator has given it up.
    pub is_given_up: bool,
}

/// Failure of a tier that has not ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierFailure {
    /// Name of the tier.
    pub tier: String,
    /// Requests that fail, as a plural noun such as `uploads`.
    pub requests: String,
    /// Error of one such request.
    pub reason: String,
}

/// Returns the names of the tiers that storage classes are mapped to.
pub fn mapped_tiers(layout: &Layout) -> BTreeSet<&str> {
    let classes = StorageClass::ALL.into_iter();
    classes.filter_map(|class| layout.tier_of(class)).collect()
}

impl TierState {
    /// Reads the records with one query. The format must have work records.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(records: &WorkRecords) -> Result<Self, QueryError> {
        let mut state = Self::default();
        for WorkRecord { name, value } in records.list(PREFIX).await? {
            if name == REPORT_RECORD {
                state.report = serde_json::from_slice(&value).ok();
            } else if name == REQUEST_RECORD {
                state.request = serde_json::from_slice(&value).unwrap_or_default();
            } else if let Some(node) = name.strip_prefix(FAILURES_PREFIX) {
                let failures = serde_json::from_slice(&value).unwrap_or_default();
                state.failures.insert(node.to_owned(), failures);
            } else if let Some(tier) = name.strip_prefix(KEPT_PREFIX) {
                let copy = serde_json::from_slice(&value).unwrap_or_default();
                state.kept.insert(tier.to_owned(), copy);
            } else if let Some(copy) = name.strip_prefix(LOST_PREFIX) {
                state.found_lost.insert(copy.to_owned());
            }
        }
        Ok(state)
    }

    /// Returns the tiers of the last comparison.
    pub fn tiers(&self) -> &[ComparedTier] {
        self.report.as_ref().map_or(&[], |report| &report.tiers)
    }

    /// Returns the totals of the tiers that hold copies, or that a class is mapped to.
    pub fn counts_in_use(&self, layout: &Layout) -> Vec<TierCounts> {
        let mut mapped = mapped_tiers(layout);
        let compared = self.tiers().iter().map(|tier| &tier.counts);
        let in_use = compared.filter(|counts| {
            mapped.remove(counts.tier.as_str()) || counts.versions + counts.unreferenced_copies > 0
        });
        let mut all: Vec<_> = in_use.cloned().collect();
        all.extend(mapped.into_iter().map(|name| TierCounts {
            tier: name.to_owned(),
            ..TierCounts::default()
        }));
        all
    }

    /// Returns the number of the latest request for which a comparison has ended.
    pub fn served_request(&self) -> u64 {
        self.report.as_ref().map_or(0, |report| report.request)
    }

    /// Returns a number that no comparison has begun with.
    pub fn next_request(&self) -> u64 {
        self.request.max(self.served_request()) + 1
    }

    /// Requests a comparison with a number from `next_request`. Repeating the call is harmless.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store_request(records: &WorkRecords, number: u64) -> Result<(), MutateError> {
        records.put(REQUEST_RECORD, encode(&number)).await
    }

    /// Replaces the failures that a metadata node sees.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store_failures(
        records: &WorkRecords,
        node: &str,
        failures: &[TierFailure],
    ) -> Result<(), MutateError> {
        let value = match failures {
            [] => Bytes::new(),
            _ => encode(&failures),
        };
        let name = format!("{FAILURES_PREFIX}{node}");
        records.put(&name, value).await
    }

    /// Records the latest deleted copy whose versions a tier has kept; `None` once the tier keeps no such space.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store_kept(
        records: &WorkRecords,
        tier: &str,
        copy: Option<&str>,
    ) -> Result<(), MutateError> {
        let value = copy.map_or_else(Bytes::new, |copy| encode(&copy));
        records.put(&format!("{KEPT_PREFIX}{tier}"), value).await
    }

    /// Records that a restore has found a copy missing or damaged. Returns `false` if too many are recorded already.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn add_lost(&self, records: &WorkRecords, copy: &str) -> Result<bool, MutateError> {
        if self.found_lost.contains(copy) {
            return Ok(true);
        }
        let has_room = self.found_lost.len() < LOST_RECORDS_MAX;
        if has_room {
            let name = format!("{LOST_PREFIX}{copy}");
            records.put(&name, encode(&true)).await?;
        }
        Ok(has_room)
    }

    /// Removes the record of a lost copy, if there is one.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn remove_lost(records: &WorkRecords, copy: &str) -> Result<(), MutateError> {
        let name = format!("{LOST_PREFIX}{copy}");
        if records.get(&name).await?.is_some() {
            records.delete(&name).await?;
        }
        Ok(())
    }
}

impl TierReport {
    /// Stores the report, with lists that are short enough to fit.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store(&self, records: &WorkRecords) -> Result<(), MutateError> {
        records.put(REPORT_RECORD, self.to_record()).await
    }

    fn to_record(&self) -> Bytes {
        let mut report = self.clone();
        loop {
            let record = encode(&report);
            let longest = report.tiers.iter_mut().max_by_key(|tier| tier.list_len());
            match longest.filter(|tier| tier.list_len() > 0 && record.len() > REPORT_LEN_MAX) {
                Some(tier) => tier.shorten(),
                None => return record,
            }
        }
    }
}

impl ComparedTier {
    /// Returns the id by which `cairn admin fsck` lists a lost copy, and an operator gives it up.
    pub fn id_of(&self, lost: &LostVersion) -> String {
        format!("{}/{}", self.counts.tier, lost.copy)
    }

    /// Returns `lost` with the state that follows from the record of what is given up.
    pub fn judge(&self, lost: LostVersion, given_up: &GivenUp) -> LostVersion {
        LostVersion {
            is_given_up: !lost.is_readable && given_up.contains(&self.id_of(&lost)),
            ..lost
        }
    }

    /// Counts a lost version, and lists it as far as `limit` allows.
    pub fn add_lost(&mut self, lost: LostVersion, limit: usize) {
        let mut position = self.lost.len();
        if lost.is_given_up {
            self.counts.given_up_versions += 1;
        } else {
            position = self.lost.partition_point(|listed| !listed.is_given_up);
            let of_bucket = self.buckets.entry(lost.bucket).or_default();
            for losses in [&mut self.counts.lost, of_bucket] {
                losses.versions += 1;
                losses.readable += u64::from(lost.is_readable);
            }
        }
        self.lost.insert(position, lost);
        self.lost.truncate(limit);
    }

    /// Reverses `add_lost` for a listed version.
    pub fn remove_lost(&mut self, lost: &LostVersion) {
        self.lost.retain(|listed| listed.copy != lost.copy);
        if lost.is_given_up {
            self.counts.given_up_versions = self.counts.given_up_versions.saturating_sub(1);
            return;
        }
        let of_bucket = self.buckets.entry(lost.bucket).or_default();
        for losses in [&mut self.counts.lost, of_bucket] {
            losses.versions = losses.versions.saturating_sub(1);
            losses.readable = losses.readable.saturating_sub(lost.is_readable.into());
        }
        self.buckets.retain(|_, losses| losses.versions > 0);
    }

    /// Whether versions are lost and not given up, but none of them is listed.
    pub fn has_only_unlisted_losses(&self) -> bool {
        self.counts.lost.versions > 0 && self.lost.iter().all(|lost| lost.is_given_up)
    }

    fn list_len(&self) -> usize {
        self.lost.len() + self.buckets.len()
    }

    /// Drops a quarter of the longer list.
    fn shorten(&mut self) {
        if self.lost.len() >= self.buckets.len() {
            self.lost.truncate(self.lost.len() * 3 / 4);
        } else {
            let len = self.buckets.len() * 3 / 4;
            let all = std::mem::take(&mut self.buckets);
            self.buckets = all.into_iter().take(len).collect();
        }
    }
}

impl TierCounts {
    /// Whether the tier was compared, and can return every archived version that is not given up.
    pub fn is_whole(&self) -> bool {
        self.lost.versions == 0 && self.offline_versions == 0 && self.error.is_none()
    }
}

impl Losses {
    /// Returns the number of versions that cannot be read.
    pub const fn unreadable(self) -> u64 {
        self.versions.saturating_sub(self.readable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(number: u64) -> LostVersion {
        LostVersion {
            bucket: number % 5000,
            key: "k".repeat(1024),
            copy: number.to_string(),
            is_readable: number == 0,
            ..LostVersion::default()
        }
    }

    #[test]
    fn report_of_a_large_loss_fits_and_keeps_its_totals() {
        let mut tier = ComparedTier::default();
        for number in 0..20_000 {
            tier.add_lost(lost(number), 1000);
        }
        let report = TierReport {
            tiers: vec![tier; 3],
            ..TierReport::default()
        };
        let record = report.to_record();
        assert!(record.len() <= WorkRecord::MAX_VALUE_LEN);
        let stored: TierReport = serde_json::from_slice(&record).unwrap();
        for tier in stored.tiers {
            assert_eq!(tier.counts.lost.unreadable(), 19_999);
            assert!(!tier.lost.is_empty() && !tier.buckets.is_empty());
        }
    }

    #[test]
    fn version_that_is_given_up_counts_apart_and_leaves_its_place_in_the_list_to_others() {
        let mut tier = ComparedTier::default();
        let blobs = [0, 1].map(|number| tier.id_of(&lost(number))).into();
        let given_up = GivenUp { blobs };
        assert!(!tier.judge(lost(0), &given_up).is_given_up, "readable");
        tier.add_lost(tier.judge(lost(1), &given_up), 1);
        assert!(tier.counts.is_whole() && tier.buckets.is_empty());

        tier.add_lost(tier.judge(lost(2), &given_up), 1);

        assert_eq!(tier.lost, [lost(2)]);
        assert_eq!(
            (tier.counts.lost.versions, tier.counts.given_up_versions),
            (1, 1)
        );
    }

    #[test]
    fn removal_of_the_lost_versions_leaves_a_whole_tier() {
        let mut tier = ComparedTier::default();
        tier.add_lost(lost(0), 10);
        tier.add_lost(lost(1), 10);
        tier.remove_lost(&lost(1));
        assert_eq!((tier.counts.lost.unreadable(), tier.lost.len()), (0, 1));
        tier.remove_lost(&lost(0));
        assert_eq!(tier, ComparedTier::default());
    }
}
