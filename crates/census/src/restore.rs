//! Records of the last restore of everything, in JSON.
//!
//! ```text
//! full-restore/plan       RestorePlan; installed with the metadata, and never changed
//! full-restore/progress   RestoreProgress; replaced by the process that writes the blobs
//! full-restore/end        the last RestoreProgress; its presence means that the restore has ended
//! ```
//!
//! The end has a record of its own, so that a late write of a deposed leader cannot undo it.

use bytes::Bytes;
use cairn_cluster_client::{MutateError, QueryError, WorkRecords};
use cairn_types::cluster::Topology;
use cairn_types::id::PlacementGroupId;
use cairn_types::namespace::WorkRecord;
use cairn_types::storage_class::ClassTarget;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backup_places::{BackupPlaces, KnownPlace};

const PREFIX: &str = "full-restore/";
/// Name of the work record with the [`RestorePlan`].
pub const PLAN_RECORD: &str = "full-restore/plan";
const PROGRESS_RECORD: &str = "full-restore/progress";
const END_RECORD: &str = "full-restore/end";

/// Maximum number of ranges of placement groups in a plan.
const RANGES_MAX: usize = 1000;

/// Contents of all records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestoreState {
    /// Work that the restore has to do.
    pub plan: RestorePlan,
    /// Work that is done.
    pub progress: RestoreProgress,
    /// Whether blobs are still to be written.
    pub is_running: bool,
}

/// Point that is restored, and the original's layout. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestorePlan {
    /// Path or URL of the backup's place.
    pub source: String,
    /// Absolute path of the file with the CA of that place's server; empty for those of the system.
    pub ca_file: String,
    /// Name of the point's history.
    pub history_ms: u64,
    /// Number of the point.
    pub point: u64,
    /// Time whose state the point has.
    pub time_ms: u64,
    /// Time just before the restored history began.
    pub began_ms: u64,
    /// Bytes of the point's volumes that may have blobs.
    pub total_bytes: u64,
    /// Retention of the original's backup: that of the point or of the store's newest point, whichever is longer. `None`
    /// if neither names it.
    pub retention_ms: Option<u64>,
    /// Numbers of days, weeks and months of `backup.keep`, each chosen in the same way.
    pub kept_periods: [u16; 3],
    /// Other places with points, which the store that the restore replaces has known.
    pub other_places: Vec<KnownPlace>,
    /// First and last ids of ranges that include all placement groups of the original.
    pub former_groups: Vec<(u32, u32)>,
    /// Storage classes that the original had mapped to pools.
    pub former_classes: Vec<FormerClass>,
}

/// Facts from the readable metadata of the store that a restore replaces, which an earlier point lacks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplacedStore {
    /// Id of that store; empty if there is none.
    pub cluster: String,
    /// Places that have its points.
    pub places: BackupPlaces,
    /// Stored `backup.retention` in milliseconds.
    pub retention_ms: Option<u64>,
    /// Numbers of days, weeks and months of `backup.keep`.
    pub kept_periods: [u16; 3],
}

/// Pool of a storage class in the original.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FormerClass {
    /// Name of the storage class.
    pub name: String,
    /// Erasure profile, such as `8+4`.
    pub profile: String,
    /// Class of the disks; empty for the default class.
    pub disk_class: String,
}

/// State of the work on the blobs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreProgress {
    /// Number of volumes at the start of the point's list that need no more work.
    pub done_volumes: usize,
    /// Share of `RestorePlan::total_bytes` that is done.
    pub done_bytes: u64,
    /// Estimate of the remaining time; `None` while nothing advances.
    pub seconds_left: Option<u64>,
    /// Reason why the work waits or will have to, with the remedy.
    pub obstacle: Option<String>,
    /// Number of blobs that the backup lacks, and of archived versions that their tiers have lost. Known only at the end.
    pub missing_blobs: u64,
    /// Differences from the original, one sentence each.
    pub notes: Vec<String>,
}

impl RestoreState {
    /// Reads the records with one query; `None` if the store was never restored. The format must have work records.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(records: &WorkRecords) -> Result<Option<Self>, QueryError> {
        let all = records.list(PREFIX).await?;
        let end: Option<RestoreProgress> = decode(&all, END_RECORD);
        Ok(decode(&all, PLAN_RECORD).map(|plan| Self {
            plan,
            is_running: end.is_none(),
            progress: (end.or_else(|| decode(&all, PROGRESS_RECORD))).unwrap_or_default(),
        }))
    }
}

impl RestorePlan {
    /// Creates a plan that describes only the layout of the original.
    pub fn leaving(original: &Topology) -> Self {
        let mapped = original.storage_classes.iter();
        let classes = mapped.filter_map(|(class, target)| {
            let mut pools = original.pools.iter();
            let pool = pools.find(|pool| *target == ClassTarget::Pool(pool.id))?;
            Some(FormerClass {
                name: class.name().to_owned(),
                profile: pool.profile.to_string(),
                disk_class: pool.disk_class.clone()?,
            })
        });
        let groups = original.placement_groups.iter();
        let ids: Vec<_> = groups.map(|group| group.id.get()).collect();
        Self {
            former_groups: covering_ranges(&ids, RANGES_MAX),
            former_classes: classes.collect(),
            ..Self::default()
        }
    }

    /// Returns the ids of the original's placement groups, and possibly some that it did not have.
    pub fn former_group_ids(&self) -> Vec<PlacementGroupId> {
        let ranges = self.former_groups.iter();
        let ids = ranges.flat_map(|&(first, last)| first..=last);
        ids.map(PlacementGroupId::new).collect()
    }

    /// Whether a placement group is from before the restore.
    pub fn is_former(&self, group: PlacementGroupId) -> bool {
        let last = self.former_groups.last();
        last.is_some_and(|&(_, last)| group.get() <= last)
    }

    /// Returns the records of a restore that has not written a blob yet. The empty ones delete those of an earlier one.
    pub fn first_records(&self) -> Vec<WorkRecord> {
        let record = |name: &str, value| WorkRecord {
            name: name.to_owned(),
            value,
        };
        vec![
            record(END_RECORD, Bytes::new()),
            record(PROGRESS_RECORD, Bytes::new()),
            record(PLAN_RECORD, encode(self)),
        ]
    }
}

impl RestoreProgress {
    /// Stores the progress of a running restore.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store(&self, records: &WorkRecords) -> Result<(), MutateError> {
        records.put(PROGRESS_RECORD, encode(self)).await
    }

    /// Ends the restore with this result.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn store_as_end(&self, records: &WorkRecords) -> Result<(), MutateError> {
        records.put(END_RECORD, encode(self)).await
    }
}

fn encode(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(value).expect("the records have no maps");
    json.into()
}

fn decode<T: DeserializeOwned>(records: &[WorkRecord], name: &str) -> Option<T> {
    let record = records.iter().find(|record| record.name == name)?;
    serde_json::from_slice(&record.value).ok()
}

/// Returns at most `limit` ranges, which must be 1 or more, that include the ascending `ids` and few others.
fn covering_ranges(ids: &[u32], limit: usize) -> Vec<(u32, u32)> {
    let mut widest_gap: u32 = 1;
    loop {
        let runs = ids.chunk_by(|before, after| after.abs_diff(*before) <= widest_gap);
        let ranges = runs.filter_map(|run| Some((*run.first()?, *run.last()?)));
        let ranges: Vec<_> = ranges.collect();
        if ranges.len() <= limit {
            return ranges;
        }
        widest_gap = widest_gap.saturating_mul(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrowest_gaps_are_closed_until_the_ranges_are_few_enough() {
        let ids = [1, 2, 3, 6, 7, 900_000];
        assert_eq!(
            covering_ranges(&ids, 3),
            [(1, 3), (6, 7), (900_000, 900_000)]
        );
        assert_eq!(covering_ranges(&ids, 2), [(1, 7), (900_000, 900_000)]);
        assert_eq!(covering_ranges(&[], 2), []);
    }
}
