//! Adds the states of blobs up to the numbers of a census.

use std::collections::BTreeMap;

use cairn_cluster_client::{Buckets, QueryError};
use cairn_types::id::Epoch;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{BlobHolder, Counters};
use cairn_types::namespace::root::{BucketEntry, BucketState};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::presence::{BlobSurvey, Presence, ShardSurvey};
use crate::reports::{BucketCensus, Census, Counts, GroupCensus, RoundedGroups};
use crate::scan::Page;
use crate::tiers::Losses;

/// Maximum number of short versions and parts with several blobs that a tally keeps apart: about 200 MB.
const MAX_SPLIT_HOLDERS: usize = 2_000_000;

/// Number of placement groups, and of short versions with several blobs, that a saved tally keeps exactly.
const MAX_SAVED_EXACTLY: usize = 200;

/// Census in progress. Its memory grows with the number of buckets and placement groups, and with the short
/// versions that have several blobs, up to 2 million of them. Beyond that, the census is approximate.
///
/// A tally can be sent as JSON and merged, so that several processes can each count a range of blobs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    started_ms: u64,
    topology_epoch: u64,
    /// Short versions and parts by bucket id, except those in `split`.
    buckets: BTreeMap<u64, Counts>,
    /// Worst loss so far of each short version or part whose other blobs may be in other placement groups.
    #[serde(with = "pairs")]
    split: BTreeMap<Holder, Loss>,
    placement_groups: BTreeMap<u32, GroupCensus>,
    missing_shards: u64,
    missing_bytes: u64,
    /// References to short blobs beyond the first of each blob.
    #[serde(default)]
    short_sharers: u64,
    /// Lost blobs that an operator has given up, and that count nowhere else.
    #[serde(default)]
    given_up_blobs: u64,
    /// See `Census::given_up_cells`.
    #[serde(default)]
    given_up_cells: BTreeMap<String, u64>,
    is_approximate: bool,
}

/// Short form of a tally.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedTally {
    /// Everything that the other fields do not have.
    rest: Tally,
    groups: RoundedGroups,
    /// Per bucket: its id, short and unreadable versions, short and unreadable parts, and versions by lost shards.
    buckets: Vec<Vec<u64>>,
}

/// Name and size of a bucket at the end of a census.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketTotal {
    /// Id of the bucket.
    pub id: u64,
    /// Name of the bucket.
    pub name: String,
    /// Number of versions, including delete markers.
    pub versions: u64,
    /// Number of parts in open uploads.
    pub parts: u64,
}

/// Identity of a version or of a part of an open upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Holder {
    bucket: u64,
    /// Order of the version in its key range, or id of the upload.
    id: u128,
    kind: HolderKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum HolderKind {
    /// Version in this data group.
    Version(u16),
    CompletedUpload,
    /// Part with this number.
    OpenPart(u16),
}

/// Loss of a blob. Worse losses are greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Loss {
    Shards(u8),
    Unreadable,
}

impl Tally {
    /// Begins a census at the time `started`, under the topology with this epoch.
    pub fn new(started: Timestamp, topology_epoch: Epoch) -> Self {
        Self {
            started_ms: started.as_millis(),
            topology_epoch: topology_epoch.get(),
            buckets: BTreeMap::new(),
            split: BTreeMap::new(),
            placement_groups: BTreeMap::new(),
            missing_shards: 0,
            missing_bytes: 0,
            short_sharers: 0,
            given_up_blobs: 0,
            given_up_cells: BTreeMap::new(),
            is_approximate: false,
        }
    }

    /// Counts the blobs of a page. No blob may be added twice.
    pub fn add(&mut self, page: &Page) {
        for blob in &page.blobs {
            self.add_blob(blob);
        }
        self.add_given_up(&page.given_up);
    }

    /// Counts the versions of a bucket that a cold tier has lost.
    pub fn add_archived(&mut self, bucket: u64, losses: Losses) {
        self.buckets.entry(bucket).or_default().add_archived(losses);
    }

    /// Adds a tally of other blobs. The start time and the epoch stay those of `self`.
    pub fn merge(&mut self, other: Self) {
        for (bucket, counts) in &other.buckets {
            self.buckets.entry(*bucket).or_default().add(counts);
        }
        for (holder, loss) in other.split {
            self.add_split(holder, loss);
        }
        for group in other.placement_groups.into_values() {
            self.add_group(group);
        }
        self.missing_shards += other.missing_shards;
        self.missing_bytes += other.missing_bytes;
        self.short_sharers += other.short_sharers;
        self.given_up_blobs += other.given_up_blobs;
        for (disk, cells) in other.given_up_cells {
            *self.given_up_cells.entry(disk).or_default() += cells;
        }
        self.is_approximate |= other.is_approximate;
    }

    /// Returns the number of blobs that were counted so far.
    pub fn blobs(&self) -> u64 {
        self.placement_groups.values().map(|one| one.blobs).sum()
    }

    /// Returns the number of short blobs so far, each counted once for every version or part that contains it.
    pub fn short_references(&self) -> u64 {
        let groups = self.placement_groups.values();
        self.short_sharers + groups.map(|one| one.short_blobs).sum::<u64>()
    }

    /// Returns whether no blob that was counted so far has lost a shard.
    pub fn is_whole(&self) -> bool {
        self.buckets.is_empty() && self.split.is_empty()
    }

    /// Returns the start of the census, in milliseconds since 1970.
    pub fn started_ms(&self) -> u64 {
        self.started_ms
    }

    pub(crate) fn to_saved(&self) -> SavedTally {
        let groups = self.placement_groups.values();
        let split = self.split.iter();
        let exact = groups.clone().take(MAX_SAVED_EXACTLY);
        let mut rest = Self {
            buckets: self.buckets.clone(),
            split: BTreeMap::new(),
            placement_groups: exact.map(|one| (one.group, *one)).collect(),
            given_up_cells: self.given_up_cells.clone(),
            ..*self
        };
        rest.split.extend(split.clone().take(MAX_SAVED_EXACTLY));
        for (holder, loss) in split.skip(MAX_SAVED_EXACTLY) {
            rest.is_approximate = true;
            rest.count(*holder, *loss);
        }
        let mut buckets = Vec::new();
        for (id, counts) in std::mem::take(&mut rest.buckets) {
            let mut numbers = vec![
                id,
                counts.under_replicated_versions,
                counts.unreadable_versions,
                counts.under_replicated_parts,
                counts.unreadable_parts,
            ];
            numbers.extend(counts.versions_by_lost_shards);
            buckets.push(numbers);
        }
        SavedTally {
            rest,
            groups: RoundedGroups::new(groups.skip(MAX_SAVED_EXACTLY)),
            buckets,
        }
    }

    /// Completes the census of the buckets in `totals`. Buckets that were deleted meanwhile are left out.
    pub fn into_census(mut self, totals: &[BucketTotal], finished: Timestamp) -> Census {
        for (holder, loss) in std::mem::take(&mut self.split) {
            self.count(holder, loss);
        }
        let mut sum = Counts::default();
        sum.add_readable(0, 0);
        let mut buckets = Vec::with_capacity(totals.len());
        for total in totals {
            let mut counts = self.buckets.remove(&total.id).unwrap_or_default();
            // Short versions may have been deleted after they were counted.
            counts.versions = total.versions.max(counts.under_replicated_versions);
            counts.parts = total.parts.max(counts.under_replicated_parts);
            counts.add_readable(0, counts.versions - counts.under_replicated_versions);
            sum.add(&counts);
            let bucket = total.name.clone();
            buckets.push(BucketCensus { bucket, counts });
        }
        Census {
            counts: sum,
            is_approximate: self.is_approximate,
            missing_shards: self.missing_shards,
            missing_bytes: self.missing_bytes,
            given_up_blobs: self.given_up_blobs,
            given_up_cells: self.given_up_cells,
            started_ms: self.started_ms,
            finished_ms: finished.as_millis(),
            topology_epoch: self.topology_epoch,
            buckets,
            placement_groups: self.placement_groups.into_values().collect(),
            ..Census::default()
        }
    }

    pub(crate) fn add_given_up(&mut self, blobs: &[BlobSurvey]) {
        self.given_up_blobs += blobs.len() as u64;
        let shards = blobs.iter().flat_map(|blob| &blob.shards);
        for (disk, presence) in shards.flat_map(ShardSurvey::holders) {
            if let Presence::Damaged(stripes) = presence {
                *self.given_up_cells.entry(disk.to_string()).or_default() += stripes.len() as u64;
            }
        }
    }

    pub(crate) fn add_blob(&mut self, blob: &BlobSurvey) {
        let entry = &blob.entry;
        let lost_cells = blob.lost();
        let profile = entry.extent.profile;
        let members = entry.extent.pool_profile().unwrap_or(profile).width();
        self.add_group(GroupCensus {
            group: entry.extent.blob.placement_group().get(),
            blobs: 1,
            short_blobs: u64::from(lost_cells > 0),
            most_lost: lost_cells,
            member_bytes: blob.shard_len() * profile.width() as u64 / members as u64,
        });
        if lost_cells == 0 {
            return;
        }
        self.short_sharers += entry.sharers.len() as u64;
        let loss = if blob.is_readable() {
            let shards = blob.shards.iter().filter(|shard| !shard.is_whole()).count() as u64;
            self.missing_shards += shards;
            self.missing_bytes += shards * blob.shard_len();
            Loss::Shards(u8::try_from(lost_cells).unwrap_or(u8::MAX))
        } else {
            Loss::Unreadable
        };
        for (_, holder) in entry.holders() {
            let (id, kind) = match holder {
                BlobHolder::Version { version, .. } => (
                    version.order().get().into(),
                    HolderKind::Version(entry.extent.blob.group().get()),
                ),
                BlobHolder::Part {
                    upload,
                    is_completed: true,
                    ..
                } => (upload.get(), HolderKind::CompletedUpload),
                BlobHolder::Part { upload, number, .. } => {
                    (upload.get(), HolderKind::OpenPart(number))
                }
            };
            let bucket = entry.bucket.get();
            let holder = Holder { bucket, id, kind };
            if entry.is_only_blob && !matches!(kind, HolderKind::OpenPart(_)) {
                self.count(holder, loss);
            } else {
                self.add_split(holder, loss);
            }
        }
    }

    pub(crate) fn add_group(&mut self, other: GroupCensus) {
        let sum = self.placement_groups.entry(other.group).or_default();
        sum.group = other.group;
        sum.blobs += other.blobs;
        sum.short_blobs += other.short_blobs;
        sum.most_lost = sum.most_lost.max(other.most_lost);
        sum.member_bytes += other.member_bytes;
    }

    fn add_split(&mut self, holder: Holder, loss: Loss) {
        if let Some(worst) = self.split.get_mut(&holder) {
            *worst = loss.max(*worst);
        } else if self.split.len() < MAX_SPLIT_HOLDERS {
            self.split.insert(holder, loss);
        } else {
            self.is_approximate = true;
            self.count(holder, loss);
        }
    }

    fn count(&mut self, holder: Holder, loss: Loss) {
        let counts = self.buckets.entry(holder.bucket).or_default();
        if matches!(holder.kind, HolderKind::OpenPart(_)) {
            counts.under_replicated_parts += 1;
            counts.unreadable_parts += u64::from(loss == Loss::Unreadable);
            return;
        }
        counts.under_replicated_versions += 1;
        match loss {
            Loss::Shards(shards) => counts.add_readable(shards.into(), 1),
            Loss::Unreadable => counts.unreadable_versions += 1,
        }
    }
}

impl SavedTally {
    pub(crate) fn into_tally(self) -> Tally {
        let mut tally = self.rest;
        for group in self.groups.expand() {
            tally.add_group(group);
        }
        for numbers in self.buckets {
            let mut numbers = numbers.into_iter();
            let mut next = || numbers.next().unwrap_or(0);
            let counts = tally.buckets.entry(next()).or_default();
            counts.under_replicated_versions = next();
            counts.unreadable_versions = next();
            counts.under_replicated_parts = next();
            counts.unreadable_parts = next();
            counts.versions_by_lost_shards = numbers.collect();
        }
        tally
    }
}

impl BucketTotal {
    fn new(entry: &BucketEntry, counters: &Counters) -> Self {
        Self {
            id: entry.bucket.get(),
            name: entry.name.as_str().to_owned(),
            versions: counters.versions,
            parts: counters.parts,
        }
    }

    /// Reads the counters of a bucket; `None` if the bucket is being created or deleted.
    ///
    /// # Errors
    /// When a data group of the bucket does not reply.
    pub async fn read(buckets: &Buckets, entry: &BucketEntry) -> Result<Option<Self>, QueryError> {
        if entry.state == BucketState::Creating {
            return Ok(None);
        }
        match buckets.counters(entry).await {
            Ok(counters) => Ok(Some(Self::new(entry, &counters))),
            Err(QueryError::Refused(Refusal::NoSuchBucket)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Returns the totals of all buckets by name.
///
/// # Errors
/// When a metadata group does not reply.
pub async fn bucket_totals(buckets: &Buckets) -> Result<Vec<BucketTotal>, QueryError> {
    let counted = buckets.counted().await?.into_iter();
    Ok(counted
        .map(|(entry, counters)| BucketTotal::new(&entry, &counters))
        .collect())
}

/// Serializes a map as a list of pairs, because the keys of a JSON object must be strings.
mod pairs {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serializer};

    use super::{Holder, Loss};

    pub(super) fn serialize<S: Serializer>(
        map: &BTreeMap<Holder, Loss>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(map)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<Holder, Loss>, D::Error> {
        Vec::<(Holder, Loss)>::deserialize(deserializer).map(|pairs| pairs.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::UploadId;
    use cairn_types::namespace::data::BlobSharer;

    use super::*;
    use crate::presence::Presence::Absent;
    use crate::presence::example;

    fn tally(blobs: Vec<BlobSurvey>) -> Tally {
        let mut tally = Tally::new(Timestamp::from_millis(1), Epoch::new(1));
        tally.add(&Page {
            blobs,
            ..Page::default()
        });
        serde_json::from_str(&serde_json::to_string(&tally).unwrap()).unwrap()
    }

    fn part(upload: u128, number: u16, is_completed: bool, lost: usize) -> BlobSurvey {
        let mut blob = example(0, &vec![Absent; lost]);
        blob.entry.is_only_blob = false;
        blob.entry.holder = BlobHolder::Part {
            upload: UploadId::new(u128::MAX - upload),
            number,
            is_completed,
        };
        blob
    }

    #[test]
    fn shared_blob_counts_once_and_each_of_its_versions_is_short() {
        let mut blob = example(1, &[Absent]);
        let other = example(2, &[]).entry;
        blob.entry.sharers.push(BlobSharer {
            key: other.key,
            holder: other.holder,
            storage_class: other.storage_class,
        });
        let counted = tally(vec![blob]);
        assert_eq!((counted.blobs(), counted.missing_shards), (1, 1));
        assert_eq!(counted.buckets[&1].under_replicated_versions, 2);
    }

    #[test]
    fn each_short_part_of_a_shared_object_has_a_reference_per_version() {
        let mut counted = tally(Vec::new());
        for (number, lost) in [(1, 1), (2, 0), (3, 1)] {
            let mut blob = part(1, number, true, lost);
            let other = part(2, number, true, lost).entry;
            blob.entry.sharers.push(BlobSharer {
                key: other.key,
                holder: other.holder,
                storage_class: other.storage_class,
            });
            counted.merge(tally(vec![blob]));
        }
        assert_eq!(counted.short_references(), 4);
    }

    #[test]
    fn version_counts_once_by_its_worst_blob_and_open_parts_count_apart() {
        let mut first = tally(vec![
            example(1, &[]),
            example(2, &[Absent]),
            part(1, 1, true, 1),
            part(2, 1, true, 3),
            part(3, 1, false, 1),
        ]);
        first.merge(tally(vec![
            part(1, 2, true, 2),
            part(2, 2, true, 1),
            part(3, 1, false, 3),
            part(3, 2, false, 1),
        ]));
        let total = BucketTotal {
            id: 1,
            name: "bucket".to_owned(),
            versions: 10,
            parts: 5,
        };
        let census = first.into_census(&[total], Timestamp::from_millis(2));
        let expected = Counts {
            versions: 10,
            under_replicated_versions: 3,
            unreadable_versions: 1,
            versions_by_lost_shards: vec![7, 1, 1],
            parts: 5,
            under_replicated_parts: 2,
            unreadable_parts: 1,
        };
        assert_eq!(census.counts, expected);
        assert_eq!(census.buckets[0].counts, expected);
        assert_eq!((census.missing_shards, census.missing_bytes), (7, 7000));
    }
}
