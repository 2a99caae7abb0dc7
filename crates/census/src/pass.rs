//! Position and counts of a periodic census, which outlast a failed query, an election and a restart. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::comparison::Comparison;
use crate::reports::{MAX_RECORD_LEN, encode};
use crate::scan::Page;
use crate::tally::{SavedTally, Tally};

/// Name of the work record that holds an unfinished [`Pass`].
pub const PASS_RECORD: &str = "unfinished-census";

/// Time without progress after which the counts of a pass are too old to be published: six hours.
const MAX_STANDSTILL_MS: u64 = 6 * 60 * 60 * 1000;

/// Pass over all placement groups in the order of their ids, a few at a time. Counts and position always change
/// together, so work can be dropped at any moment without counting a blob twice.
#[derive(Debug, Clone)]
pub struct Pass {
    /// Counts of the finished placement groups.
    tally: Tally,
    /// Counts of each placement group that is being scanned. A later comparison may replace them.
    partial: BTreeMap<u32, Tally>,
    position: Position,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Position {
    /// Lowest placement group that is not begun.
    next_group: u64,
    /// Unfinished placement groups. After their comparison, they have the first and last blob id left to scan.
    open: BTreeMap<u32, Option<(u128, u128)>>,
    /// Unfinished placement groups whose comparison was blocked.
    blocked: BTreeSet<u32>,
    /// Time of the last progress, in milliseconds since 1970.
    advanced_ms: u64,
    collects: bool,
}

impl Pass {
    /// Begins a pass under the topology with this epoch. If it `collects`, it also removes orphans.
    pub fn new(now: Timestamp, topology_epoch: Epoch, collects: bool) -> Self {
        Self {
            tally: Tally::new(now, topology_epoch),
            partial: BTreeMap::new(),
            position: Position {
                next_group: 0,
                open: BTreeMap::new(),
                blocked: BTreeSet::new(),
                advanced_ms: now.as_millis(),
                collects,
            },
        }
    }

    /// Returns the number of blobs that were counted so far.
    pub fn blobs(&self) -> u64 {
        self.tally.blobs() + self.partial.values().map(Tally::blobs).sum::<u64>()
    }

    /// Returns the counts of the finished placement groups.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Returns whether the pass also removes orphans.
    pub fn collects(&self) -> bool {
        self.position.collects
    }

    /// Returns whether the pass has counted blobs, and recently enough to be continued.
    pub fn is_worth_continuing(&self, now: Timestamp) -> bool {
        self.blobs() > 0 && now.as_millis().abs_diff(self.position.advanced_ms) < MAX_STANDSTILL_MS
    }

    /// Begins or continues a placement group. Returns `false` if it is finished. Groups must be begun in order.
    pub fn begin(&mut self, group: PlacementGroupId) -> bool {
        let position = &mut self.position;
        let id = group.get();
        if u64::from(id) >= position.next_group {
            position.next_group = u64::from(id) + 1;
            position.open.insert(id, None);
        }
        position.open.contains_key(&id)
    }

    /// Returns the ids that are left to scan; `None` before the group's comparison, and when the group is finished.
    pub fn rows(&self, group: PlacementGroupId) -> Option<RangeInclusive<BlobId>> {
        let (first, last) = (*self.position.open.get(&group.get())?)?;
        Some(BlobId::from_bits(first)..=BlobId::from_bits(last))
    }

    /// Returns whether a comparison of an unfinished group is better than the group's scan so far. A scan begins
    /// again at most once, so the pass ends even if a member keeps leaving and returning.
    pub fn is_improved_by(&self, group: PlacementGroupId, result: &Comparison) -> bool {
        let is_unblocked = self.position.blocked.contains(&group.get()) && !result.is_blocked;
        self.rows(group).is_none() || result.rows.is_none() || is_unblocked
    }

    /// Replaces the counts of an unfinished group by the result of its comparison.
    pub fn add_comparison(&mut self, group: &PlacementGroup, result: &Comparison, now: Timestamp) {
        let id = group.id.get();
        self.partial.remove(&id);
        result.add_to(self.partial_tally(id, now), group);
        if result.is_blocked {
            self.position.blocked.insert(id);
        } else {
            self.position.blocked.remove(&id);
        }
        self.add_page(group.id, &Page::default(), result.rows.clone(), now);
    }

    /// Counts a page of a group's scan, after which `rest` is left.
    pub fn add_page(
        &mut self,
        group: PlacementGroupId,
        page: &Page,
        rest: Option<RangeInclusive<BlobId>>,
        now: Timestamp,
    ) {
        let id = group.get();
        self.partial_tally(id, now).add(page);
        self.position.advanced_ms = now.as_millis();
        if let Some(rest) = rest {
            let bounds = (rest.start().get(), rest.end().get());
            self.position.open.insert(id, Some(bounds));
        } else if let Some(finished) = self.partial.remove(&id) {
            self.position.open.remove(&id);
            self.position.blocked.remove(&id);
            self.tally.merge(finished);
        }
    }

    /// Encodes the pass for its work record; `None` if it is too long, as with about 5,000 buckets that lack shards.
    /// Scans whose counts do not fit are saved as not begun.
    pub fn to_record(&self) -> Option<Bytes> {
        let mut position = self.position.clone();
        let finished = self.tally.to_saved();
        let partial = self.partial.iter();
        let mut partial: Vec<_> = partial.map(|(id, one)| (*id, one.to_saved())).collect();
        loop {
            let record = encode(&(&position, &finished, &partial));
            if record.len() <= MAX_RECORD_LEN {
                return Some(record);
            }
            position.open.insert(partial.pop()?.0, None);
        }
    }

    /// Decodes a work record; `None` if it is not valid.
    pub fn from_record(record: &[u8]) -> Option<Self> {
        let (position, finished, scans): (Position, SavedTally, Vec<(u32, SavedTally)>) =
            serde_json::from_slice(record).ok()?;
        let mut partial = BTreeMap::new();
        for (id, saved) in scans {
            partial.insert(id, saved.into_tally());
        }
        Some(Self {
            tally: finished.into_tally(),
            partial,
            position,
        })
    }

    fn partial_tally(&mut self, group: u32, now: Timestamp) -> &mut Tally {
        // A merge ignores the time and the epoch.
        let empty = || Tally::new(now, Epoch::new(0));
        self.partial.entry(group).or_insert_with(empty)
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::id::GroupId;

    use super::*;
    use crate::BucketTotal;
    use crate::presence::{Presence, example};

    #[test]
    fn record_of_a_large_pass_keeps_the_position_and_every_loss() {
        let now = Timestamp::from_millis(1);
        let id = PlacementGroupId::new;
        let rest = BlobId::new(id(7), GroupId::new(2), 3, 4)..=BlobId::last_in(id(7));
        let mut pass = Pass::new(now, Epoch::new(1), true);
        for group in 1..=18_000 {
            let mut blob = example(group.into(), &[Presence::Absent]);
            blob.entry.extent.blob = BlobId::first_in(id(group));
            blob.entry.is_only_blob = false;
            let page = Page {
                blobs: vec![blob],
                ..Page::default()
            };
            assert!(pass.begin(id(group)));
            pass.add_page(id(group), &page, (group == 7).then(|| rest.clone()), now);
        }
        pass.begin(id(18_001));

        let mut pass = Pass::from_record(&pass.to_record().unwrap()).unwrap();

        let open: Vec<_> = (1..=18_002).filter(|one| pass.begin(id(*one))).collect();
        assert_eq!(open, [7, 18_001, 18_002]);
        assert_eq!(
            (pass.rows(id(7)), pass.rows(id(18_001))),
            (Some(rest), None)
        );
        assert!(pass.collects() && pass.is_worth_continuing(now));
        assert!(!pass.is_worth_continuing(now.plus_millis(MAX_STANDSTILL_MS)));
        pass.add_page(id(7), &Page::default(), None, now);
        let total = BucketTotal {
            id: 1,
            name: String::new(),
            versions: 20_000,
            parts: 0,
        };
        let census = pass.tally.into_census(&[total], now);
        assert_eq!(census.counts.versions_by_lost_shards, [2000, 18_000]);
        assert_eq!(census.placement_groups.len(), 18_000);
        assert!(census.is_approximate);
    }
}
