//! Comparison of the cold tiers with the metadata, by the names and lengths of the copies. It downloads nothing.
//!
//! The metadata is read first, then the tiers are listed, and then the metadata is read again for the copies that the
//! listings lack. A copy is complete before a version refers to it, and is deleted only afterwards. So a copy that both
//! readings refer to should have been listed.
//!
//! Ids of copies are random. If not all fit into memory, the comparison goes through them in ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::RangeInclusive;

use cairn_census::GivenUp;
use cairn_census::history::History;
use cairn_census::tiers::{
    ComparedTier, LostVersion, TierCounts, TierReport, TierState, count_unreferenced, mapped_tiers,
    visit_archived,
};
use cairn_cluster_client::{
    MetaClient, MutateError, QueryError, Schedule, TopologyCache, WorkRecords,
};
use cairn_runtime::process;
use cairn_s3_client::{Bucket, ObjectSeries};
use cairn_types::archive::RemoteCopy;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::ArchivedVersion;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::health::reason_of;
use super::tiers::bucket_of;

/// Number of copies that a small machine compares at a time, in about 32 MiB.
const WINDOW_LEN: usize = 500_000;

/// Number of losses in a tier that are each confirmed with a request, because the listings of some servers omit
/// objects. After that many, the listing is believed.
const CONFIRMED_MAX: u64 = 1000;

/// Maximum number of lost versions that are listed for a tier.
const LISTED_MAX: usize = 1000;

/// Comparison in progress.
struct Comparison<'a> {
    schedule: Schedule,
    groups: &'a [GroupId],
    buckets: &'a BTreeMap<String, Bucket>,
    /// Records at the start.
    state: &'a TierState,
    given_up: GivenUp,
    /// Ids in `given_up` that were not found among the lost copies so far.
    not_lost: BTreeSet<String>,
    tiers: BTreeMap<String, ComparedTier>,
    /// Those of `state.found_lost` that versions refer to.
    found_lost: BTreeSet<String>,
}

/// Referenced copies with ids in one range, by tier and id.
struct Window {
    range: RangeInclusive<u128>,
    copies: BTreeMap<String, BTreeMap<u128, ExpectedCopy>>,
    len_max: usize,
}

#[derive(Debug, Clone, Copy)]
struct ExpectedCopy {
    len: u64,
    /// Total length of the copy's objects in the listing; `None` if the listing has none.
    listed_len: Option<u64>,
    /// Whether the tier's server has moved the copy to an archive of its own.
    is_offline: bool,
}

/// Compares all tiers with the metadata, and stores the report unless the store has never had a tier. Changes nothing
/// in a tier. `buckets` has the tiers that are configured. A tier that fails has its error in the report.
///
/// Cost: one request for each 1,000 objects of a tier, and one for each of its first 1,000 lost copies. The versions
/// of each group that has archived ones are read at least once.
///
/// # Errors
/// When a metadata group does not reply.
pub fn compare_tiers<'a>(
    meta: &'a MetaClient,
    topology: &'a TopologyCache,
    buckets: &'a BTreeMap<String, Bucket>,
) -> BoxFuture<'a, Result<TierReport, MutateError>> {
    Box::pin(async move {
        let records = WorkRecords::new(meta.clone());
        let state = TierState::load(&records).await?;
        let history = History::load(&records).await?;
        let layout = topology.refresh().await?;
        let mapped = mapped_tiers(&layout);
        let given_up = GivenUp::load(meta).await?;
        let mut comparison = Comparison {
            schedule: Schedule::new(meta.clone()),
            groups: &layout.topology().data_groups,
            buckets,
            state: &state,
            not_lost: given_up.blobs.clone(),
            given_up,
            tiers: BTreeMap::new(),
            found_lost: BTreeSet::new(),
        };
        for name in buckets.keys() {
            comparison.tier(name);
        }
        for name in &mapped {
            comparison.tier(name).is_mapped = true;
        }
        comparison.run().await?;
        forget_given_up(meta, comparison.not_lost, &comparison.tiers).await?;
        let scrub_requested = layout.controls().scrub_requested;
        let report = TierReport {
            history_ms: history.began_ms,
            request: state.request.max(state.served_request()),
            found_lost: comparison.found_lost,
            finished_ms: meta.clock().now().as_millis(),
            scrub_request_ms: scrub_requested.map_or(0, Timestamp::as_millis),
            tiers: comparison.tiers.into_values().collect(),
        };
        for copy in state.found_lost.difference(&report.found_lost) {
            TierState::remove_lost(&records, copy).await?;
        }
        if !report.tiers.is_empty() || state.report.is_some() || state.request > 0 {
            report.store(&records).await?;
        }
        Ok(report)
    })
}

impl Comparison<'_> {
    async fn run(&mut self) -> Result<(), QueryError> {
        // A tier without versions may still have copies that are kept for the backup.
        let unreferenced = count_unreferenced(&self.schedule, self.groups).await?;
        let mapped = self.tiers.iter().filter(|(_, tier)| tier.is_mapped);
        let mut listed: BTreeSet<String> = mapped.map(|(name, _)| name.clone()).collect();
        listed.retain(|name| self.buckets.contains_key(name));
        // Such a tier fails if it is not configured, so that the status reports it.
        listed.extend(unreferenced.into_keys());
        let mut start = Some(0);
        while let Some(first) = start {
            let mut window = Window::new(first, process::scaled(WINDOW_LEN));
            for name in &listed {
                window.copies.entry(name.clone()).or_default();
            }
            visit_archived(&self.schedule, self.groups, |_, version| {
                window.add(version.copy, version.stored_len);
            })
            .await?;
            start = window.range.end().checked_add(1);
            let lost = self.find_lost(window).await;
            if !lost.is_empty() {
                self.name_lost(&lost).await?;
            }
        }
        self.keep_known_losses();
        Ok(())
    }

    /// Returns the result of a tier, and first adds it if necessary.
    fn tier(&mut self, name: &str) -> &mut ComparedTier {
        let location = self.buckets.get(name).map(Bucket::location);
        let entry = self.tiers.entry(name.to_owned());
        entry.or_insert_with(|| ComparedTier {
            counts: TierCounts {
                tier: name.to_owned(),
                ..TierCounts::default()
            },
            location: location.unwrap_or_default(),
            ..ComparedTier::default()
        })
    }

    /// Lists the tiers for a window. Returns the ids of the copies that are missing or damaged.
    async fn find_lost(&mut self, mut window: Window) -> BTreeSet<u128> {
        let buckets = self.buckets;
        let found_lost = &self.state.found_lost;
        let mut lost = BTreeSet::new();
        for (name, copies) in &mut window.copies {
            for text in found_lost {
                if let Some(id) = RemoteCopy::id_of(text).filter(|id| copies.contains_key(id)) {
                    self.found_lost.insert(text.clone());
                    lost.insert(id);
                }
            }
            let counts = &mut self.tier(name).counts;
            counts.versions += copies.len() as u64;
            counts.bytes += copies.values().map(|copy| copy.len).sum::<u64>();
            if counts.error.is_some() {
                continue;
            }
            match compare_copies(buckets, &window.range, copies, counts).await {
                Ok(ids) => lost.extend(ids),
                Err(error) => counts.error = Some(reason_of(&error)),
            }
        }
        lost
    }

    /// Enters the versions that still refer to these copies.
    async fn name_lost(&mut self, lost: &BTreeSet<u128>) -> Result<(), QueryError> {
        let tiers = &mut self.tiers;
        let given_up = &self.given_up;
        let not_lost = &mut self.not_lost;
        visit_archived(&self.schedule, self.groups, |group, version| {
            if lost.contains(&version.copy.id)
                && let Some(tier) = tiers.get_mut(&version.copy.tier)
            {
                let lost = tier.judge(describe(group, &version), given_up);
                not_lost.remove(&tier.id_of(&lost));
                tier.add_lost(lost, LISTED_MAX);
            }
        })
        .await
    }

    /// Gives each tier that has failed the losses of the previous report, which a failure does not end.
    fn keep_known_losses(&mut self) {
        for before in self.state.tiers() {
            let present = self.tiers.get_mut(&before.counts.tier);
            if let Some(tier) = present.filter(|tier| tier.counts.error.is_some()) {
                tier.counts.lost = before.counts.lost;
                tier.counts.given_up_versions = before.counts.given_up_versions;
                tier.buckets.clone_from(&before.buckets);
                tier.lost.clone_from(&before.lost);
            }
        }
    }
}

impl Window {
    /// Creates a window from the id `first` on, which holds at most `len_max` copies.
    fn new(first: u128, len_max: usize) -> Self {
        Self {
            range: first..=u128::MAX,
            copies: BTreeMap::new(),
            len_max,
        }
    }

    /// Adds a copy if its id is in the range. A full window gives up the upper half of its range.
    fn add(&mut self, copy: RemoteCopy, len: u64) {
        if !self.range.contains(&copy.id) {
            return;
        }
        let expected = ExpectedCopy {
            len,
            listed_len: None,
            is_offline: false,
        };
        let of_tier = self.copies.entry(copy.tier).or_default();
        of_tier.insert(copy.id, expected);
        while self.copies.values().map(BTreeMap::len).sum::<usize>() > self.len_max {
            let first = *self.range.start();
            let last = first.midpoint(*self.range.end());
            self.range = first..=last;
            for copies in self.copies.values_mut() {
                copies.retain(|id, _| *id <= last);
            }
        }
    }
}

/// Removes the copies that are back, or whose versions are deleted, from the record of what is given up. Otherwise they
/// would fill it, and a second loss would not be reported. Blobs stay, and so do the copies in tiers that have failed.
async fn forget_given_up(
    meta: &MetaClient,
    mut not_lost: BTreeSet<String>,
    tiers: &BTreeMap<String, ComparedTier>,
) -> Result<(), MutateError> {
    not_lost.retain(|id| {
        id.rsplit_once('/').is_some_and(|(name, _)| {
            tiers
                .get(name)
                .is_none_or(|tier| tier.counts.error.is_none())
        })
    });
    if not_lost.is_empty() {
        return Ok(());
    }
    GivenUp::change(meta, |record| {
        record.blobs.retain(|id| !not_lost.contains(id));
    })
    .await
}

/// Compares the copies of one window with the tier of `counts`. Returns the ids of those that are lost.
async fn compare_copies(
    buckets: &BTreeMap<String, Bucket>,
    range: &RangeInclusive<u128>,
    copies: &mut BTreeMap<u128, ExpectedCopy>,
    counts: &mut TierCounts,
) -> io::Result<Vec<u128>> {
    let bucket = bucket_of(buckets, &counts.tier)?;
    list(bucket, range, copies, counts).await?;
    confirm_losses(bucket, copies, counts.lost.versions).await
}

/// Lists the objects of the copies with ids in `range`. Enters those of `copies` there, and counts the others.
async fn list(
    bucket: &Bucket,
    range: &RangeInclusive<u128>,
    copies: &mut BTreeMap<u128, ExpectedCopy>,
    counts: &mut TierCounts,
) -> io::Result<()> {
    let before = range.start().checked_sub(1);
    let after = before.map_or_default(|id| format!("{id:032x}"));
    let mut objects = bucket.objects_after(&after);
    while let Some(object) = objects.try_next().await? {
        let name = ObjectSeries::stream_of(&object.key);
        let Some(id) = RemoteCopy::id_of(name).filter(|id| id >= range.start()) else {
            continue;
        };
        if id > *range.end() {
            break;
        }
        let len = object.len.unwrap_or(0);
        if let Some(copy) = copies.get_mut(&id) {
            *copy.listed_len.get_or_insert(0) += len;
            copy.is_offline |= matches!(
                object.storage_class,
                StorageClass::Glacier | StorageClass::DeepArchive
            );
        } else {
            counts.unreferenced_copies += u64::from(name == object.key);
            counts.unreferenced_bytes += len;
        }
    }
    counts.offline_versions += copies.values().filter(|copy| copy.is_offline).count() as u64;
    Ok(())
}

/// Returns the ids of the copies that the tier does not have with their lengths. `known` is the number of its losses
/// in earlier windows.
async fn confirm_losses(
    bucket: &Bucket,
    copies: &BTreeMap<u128, ExpectedCopy>,
    known: u64,
) -> io::Result<Vec<u128>> {
    let mut lost = Vec::new();
    for (&id, copy) in copies {
        if copy.listed_len == Some(copy.len) {
            continue;
        }
        let series = ObjectSeries::new(bucket, format!("{id:032x}"));
        if known + lost.len() as u64 >= CONFIRMED_MAX || !series.has_len(copy.len).await? {
            lost.push(id);
        }
    }
    Ok(lost)
}

fn describe(group: GroupId, version: &ArchivedVersion) -> LostVersion {
    LostVersion {
        group: group.get(),
        bucket: version.bucket.get(),
        key: version.key.as_str().to_owned(),
        version: NamedVersion::of(version.version, version.is_null).to_string(),
        copy: version.copy.name(),
        is_readable: version.is_restored,
        is_given_up: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_hold_each_copy_once_and_stay_within_their_limit() {
        let mut ids = vec![u128::MAX, 7, 0, 1 << 100, 8, u128::MAX - 1, 1 << 127, 9];
        let mut seen = Vec::new();
        let mut start = Some(0);
        while let Some(first) = start {
            let mut window = Window::new(first, 2);
            for &id in &ids {
                let tier = format!("tier-{}", id % 2);
                window.add(RemoteCopy { id, tier }, 1);
            }
            let held = window.copies.values().flat_map(BTreeMap::keys);
            let held: BTreeSet<u128> = held.copied().collect();
            assert!(held.len() <= 2);
            seen.extend(held);
            start = window.range.end().checked_add(1);
        }
        ids.sort_unstable();
        assert_eq!(seen, ids);
    }
}
