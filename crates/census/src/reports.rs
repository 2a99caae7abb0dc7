//! Results that the coordinator publishes as JSON in work records of the root group. Releases may add fields,
//! so every field has a default.

mod rounded;

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_cluster_client::topology::Layout;
use serde::{Deserialize, Serialize};

use crate::tiers::Losses;
pub use rounded::RoundedGroups;

/// Name of the work record that holds the [`Census`] of the last periodic pass.
pub const CENSUS_RECORD: &str = "census";

/// Name of the work record that holds the [`RepairReport`].
pub const REPAIR_RECORD: &str = "repair";

/// Maximum length of a work record in bytes.
pub(crate) const MAX_RECORD_LEN: usize = 256 * 1024;

/// Maximum number of gone disks in the record of repair; 50 bytes each.
const MAX_RECORDED_GRACES: usize = 2000;

/// Maximum number of buckets in the record of a census.
const MAX_RECORDED_BUCKETS: usize = 100;

/// Maximum number of obstacles in the record of a repair report.
const MAX_RECORDED_OBSTACLES: usize = 20;

/// Redundancy of a cluster or of one bucket, in the format of `cairn admin census --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Census {
    /// Sum over all buckets.
    #[serde(flatten)]
    pub counts: Counts,
    /// Whether so many versions with several blobs are short that some were counted once per blob. The
    /// numbers of short versions are then upper bounds.
    pub is_approximate: bool,
    /// Shards of readable blobs that repair has to rebuild.
    pub missing_shards: u64,
    /// Length of the missing shards in bytes.
    pub missing_bytes: u64,
    /// Lost blobs that an operator has given up. Their versions count as whole.
    pub given_up_blobs: u64,
    /// Number of the damaged cells of those blobs, by the id of their disk.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub given_up_cells: BTreeMap<String, u64>,
    /// Start of the count, in milliseconds since 1970.
    pub started_ms: u64,
    /// End of the count, in milliseconds since 1970.
    pub finished_ms: u64,
    /// Epoch of the topology at the start of the count.
    pub topology_epoch: u64,
    /// Buckets by name. The work record has only the 100 buckets that are worst off, and none that is whole.
    pub buckets: Vec<BucketCensus>,
    /// Placement groups that have blobs, by id. The work record has room for 2,000, or 25,000 rounded ones.
    pub placement_groups: Vec<GroupCensus>,
    /// Further placement groups in a work record. [`Census::from_record`] moves them to `placement_groups`.
    #[serde(skip_serializing_if = "RoundedGroups::is_empty")]
    pub rounded_groups: RoundedGroups,
    /// Whether `placement_groups` lacks groups that have blobs, because the work record had no room for them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_abridged: bool,
}

/// Versions and parts by their redundancy. Each counts once, by its worst stripe.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// All versions at the end of the count. Inline versions and delete markers are always whole.
    pub versions: u64,
    /// Versions that have lost at least one shard, including the unreadable ones.
    pub under_replicated_versions: u64,
    /// Versions that have lost more shards than they have parity shards.
    pub unreadable_versions: u64,
    /// Readable versions by the number of shards that they have lost: entry 0 has the whole ones.
    pub versions_by_lost_shards: Vec<u64>,
    /// Parts of open uploads.
    pub parts: u64,
    /// Parts of open uploads that have lost at least one shard, including the unreadable ones.
    pub under_replicated_parts: u64,
    /// Parts of open uploads that have lost more shards than they have parity shards.
    pub unreadable_parts: u64,
}

/// Redundancy of one bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BucketCensus {
    /// Name of the bucket.
    pub bucket: String,
    /// Versions and parts of the bucket.
    #[serde(flatten)]
    pub counts: Counts,
}

/// Contents of one placement group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupCensus {
    /// Id of the placement group.
    pub group: u32,
    /// Referenced blobs.
    pub blobs: u64,
    /// Blobs that have lost at least one shard.
    pub short_blobs: u64,
    /// Largest number of shards that one blob has lost.
    pub most_lost: usize,
    /// Bytes that a member holds on average if it has all its shards.
    pub member_bytes: u64,
}

/// Progress of repair and of moves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RepairReport {
    /// Shards that are still to be rebuilt or copied.
    pub pending_shards: u64,
    /// Length of the pending shards in bytes.
    pub pending_bytes: u64,
    /// Shards that were rebuilt or copied since the backlog was last empty.
    pub done_shards: u64,
    /// Length of the finished shards in bytes.
    pub done_bytes: u64,
    /// Last measured rate of written bytes, also after the work has ended; 0 if none was measured.
    pub bytes_per_second: u64,
    /// Rate of the last rebuild, divided by its [`parallelism`](crate::schedule::parallelism); 0 if none was
    /// measured.
    pub member_bytes_per_second: u64,
    /// Number of members that are still being filled from their sources.
    pub open_moves: u64,
    /// Reasons why some work cannot be done without an operator.
    pub stuck: Vec<Obstacle>,
    /// [`disks_hash`] of the topology for which `stuck` was found; `None` without obstacles, and from earlier releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stuck_disks_hash: Option<u64>,
    /// For the id of each gone disk that may still return, the time at which other disks take its place, in
    /// milliseconds since 1970.
    pub grace_ends_ms: BTreeMap<String, u64>,
    /// Time of the report, in milliseconds since 1970.
    pub updated_ms: u64,
}

/// Reason why repair or a move cannot go on.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct Obstacle {
    /// Description of the work that cannot be done, and of the cause.
    pub reason: String,
    /// Action that an operator has to take.
    pub advice: String,
}

/// Returns a number that changes when a disk joins or leaves the topology.
pub fn disks_hash(layout: &Layout) -> u64 {
    let disks = layout.topology().disks.iter();
    // The ids are random.
    disks.fold(0, |hash, disk| hash ^ (disk.id.get() >> 64) as u64)
}

impl Counts {
    /// Returns whether no version and no part has lost a shard.
    pub fn is_whole(&self) -> bool {
        self.under_replicated_versions == 0 && self.under_replicated_parts == 0
    }

    /// Adds the counts of other versions and parts.
    pub fn add(&mut self, other: &Self) {
        self.versions += other.versions;
        self.under_replicated_versions += other.under_replicated_versions;
        self.unreadable_versions += other.unreadable_versions;
        self.parts += other.parts;
        self.under_replicated_parts += other.under_replicated_parts;
        self.unreadable_parts += other.unreadable_parts;
        for (lost, versions) in other.versions_by_lost_shards.iter().enumerate() {
            self.add_readable(lost, *versions);
        }
    }

    /// Turns versions that count as whole into ones that a cold tier has lost. Those that are still readable count like
    /// versions that lack one shard.
    pub fn add_archived(&mut self, losses: Losses) {
        self.under_replicated_versions += losses.versions;
        self.unreadable_versions += losses.unreadable();
        if let Some(whole) = self.versions_by_lost_shards.first_mut() {
            *whole = whole.saturating_sub(losses.versions);
        }
        if losses.readable > 0 {
            self.add_readable(1, losses.readable);
        }
    }

    /// Adds `versions` to entry `lost` of `versions_by_lost_shards`.
    pub(crate) fn add_readable(&mut self, lost: usize, versions: u64) {
        let by_lost = &mut self.versions_by_lost_shards;
        by_lost.resize(by_lost.len().max(lost + 1), 0);
        if let Some(sum) = by_lost.get_mut(lost) {
            *sum += versions;
        }
    }
}

impl Census {
    /// Returns whether the two censuses differ at most in their times. A census under a newer topology counts
    /// as different: the status needs it as proof that a lost disk was taken into account.
    pub fn has_same_counts(&self, other: &Self) -> bool {
        let timeless = |census: &Self| Self {
            started_ms: 0,
            finished_ms: 0,
            ..census.clone()
        };
        timeless(self) == timeless(other)
    }

    /// Returns the bytes of one member, by the id of the placement group.
    pub fn member_bytes(&self) -> BTreeMap<u32, u64> {
        let groups = self.placement_groups.iter();
        groups.map(|one| (one.group, one.member_bytes)).collect()
    }

    /// Encodes the census for its work record, with lists that are short enough to fit.
    pub fn to_record(&self) -> Bytes {
        let mut census = self.clone();
        census.buckets.retain(|bucket| !bucket.counts.is_whole());
        census.buckets.sort_by_key(|BucketCensus { counts, .. }| {
            std::cmp::Reverse((counts.unreadable_versions, counts.under_replicated_versions))
        });
        census.buckets.truncate(MAX_RECORDED_BUCKETS);
        census.buckets.sort_by(|a, b| a.bucket.cmp(&b.bucket));
        let mut ranked = std::mem::take(&mut census.placement_groups);
        ranked.sort_by_key(|group| std::cmp::Reverse((group.most_lost, group.member_bytes)));
        let mut exact_len = ranked.len();
        loop {
            let (exact, rest) = ranked.split_at(exact_len);
            census.placement_groups = by_id(exact.to_vec());
            census.rounded_groups = RoundedGroups::new(by_id(rest.to_vec()).iter());
            let record = encode(&census);
            if record.len() <= MAX_RECORD_LEN {
                return record;
            }
            if exact_len == 0 {
                ranked.truncate(ranked.len() * 3 / 4);
                census.is_abridged = true;
            }
            exact_len /= 4;
        }
    }

    /// Decodes a work record; `None` if it is not valid.
    pub fn from_record(record: &[u8]) -> Option<Self> {
        let mut census: Self = serde_json::from_slice(record).ok()?;
        let mut groups = std::mem::take(&mut census.rounded_groups).expand();
        groups.append(&mut census.placement_groups);
        census.placement_groups = by_id(groups);
        Some(census)
    }
}

impl RepairReport {
    /// Encodes the report for its work record, with its first 20 obstacles and 2,000 graces.
    pub fn to_record(&self) -> Bytes {
        let mut report = self.clone();
        report.stuck.truncate(MAX_RECORDED_OBSTACLES);
        let graces = report.grace_ends_ms.into_iter();
        report.grace_ends_ms = graces.take(MAX_RECORDED_GRACES).collect();
        encode(&report)
    }

    /// Decodes a work record; `None` if it is not valid.
    pub fn from_record(record: &[u8]) -> Option<Self> {
        serde_json::from_slice(record).ok()
    }

    /// Drops the obstacles if a disk has joined or left since they were found. The next report has those that remain.
    #[must_use]
    pub fn as_of(mut self, layout: &Layout) -> Self {
        let hash = self.stuck_disks_hash.take();
        if hash.is_some_and(|hash| hash != disks_hash(layout)) {
            self.stuck.clear();
        }
        self
    }

    /// Returns the seconds that `bytes` take at the last measured rate; `None` if no rate is known.
    pub fn seconds_for(&self, bytes: u64) -> Option<u64> {
        (self.bytes_per_second > 0).then(|| bytes.div_ceil(self.bytes_per_second))
    }
}

fn by_id(mut groups: Vec<GroupCensus>) -> Vec<GroupCensus> {
    groups.sort_by_key(|group| group.group);
    groups
}

pub(crate) fn encode(report: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(report);
    json.expect("a report has only strings for keys").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_a_large_cluster_fits_and_keeps_the_totals_and_the_worst_bucket() {
        let short = |versions| Counts {
            under_replicated_versions: versions,
            ..Counts::default()
        };
        let buckets = (0..5000).map(|number| BucketCensus {
            bucket: format!("{number:063}"),
            counts: short(number),
        });
        let groups = (0..25_000).map(|group| GroupCensus {
            most_lost: usize::from(group % 10 == 0),
            group,
            blobs: 100_000_000,
            short_blobs: 100_000_000 * u64::from(group % 10 == 0),
            member_bytes: u64::from(group).pow(3),
        });
        let mut census = Census {
            counts: short(7),
            buckets: buckets.collect(),
            placement_groups: groups.collect(),
            ..Census::default()
        };
        let record = census.to_record();
        assert!(record.len() <= MAX_RECORD_LEN);
        let stored = Census::from_record(&record).unwrap();
        assert_eq!(stored.counts, census.counts);
        assert_eq!(stored.buckets.last(), census.buckets.last());
        assert_eq!(
            (stored.placement_groups.len(), stored.is_abridged),
            (25_000, false)
        );
        for (read, exact) in stored.placement_groups.iter().zip(&census.placement_groups) {
            assert_eq!((read.group, read.most_lost), (exact.group, exact.most_lost));
            assert!(read.member_bytes.abs_diff(exact.member_bytes) <= exact.member_bytes / 32);
            assert!(read.short_blobs.abs_diff(exact.short_blobs) <= exact.short_blobs / 32);
        }

        for group in &mut census.placement_groups {
            group.group *= 2;
        }
        assert!(
            Census::from_record(&census.to_record())
                .unwrap()
                .is_abridged
        );
    }
}
