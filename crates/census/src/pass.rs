//! Position and counts of a periodic census, which outlast a failed query, an election and a restart. Does no I/O.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, Epoch, PlacementGroupId};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::comparison::Comparison;
use crate::reports::{GroupCensus, MAX_RECORD_LEN, encode};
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
    tally: Tally,
    position: Position,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Position {
    /// Lowest placement group that is not begun.
    next_group: u64,
    /// Unfinished placement groups. After their comparison, they have the first and last blob id left to scan.
    open: BTreeMap<u32, Option<(u128, u128)>>,
    /// Time of the last progress, in milliseconds since 1970.
    advanced_ms: u64,
    collects: bool,
}

impl Pass {
    /// Begins a pass under the topology with this epoch. If it `collects`, it also removes orphans.
    pub fn new(now: Timestamp, topology_epoch: Epoch, collects: bool) -> Self {
        Self {
            tally: Tally::new(now, topology_epoch),
            position: Position {
                next_group: 0,
                open: BTreeMap::new(),
                advanced_ms: now.as_millis(),
                collects,
            },
        }
    }

    /// Returns the counts so far.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Returns whether the pass also removes orphans.
    pub fn collects(&self) -> bool {
        self.position.collects
    }

    /// Returns whether the pass has counted blobs, and recently enough to be continued.
    pub fn is_worth_continuing(&self, now: Timestamp) -> bool {
        self.tally.blobs() > 0
            && now.as_millis().abs_diff(self.position.advanced_ms) < MAX_STANDSTILL_MS
    }

    /// Begins or continues a placement group. Returns `false` if it is finished. Groups must be begun in order.
    pub fn begin(&mut self, group: PlacementGroupId) -> bool {
        let (position, id) = (&mut self.position, group.get());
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

    /// Counts the result of a group's comparison.
    pub fn add_comparison(&mut self, group: &PlacementGroup, result: &Comparison, now: Timestamp) {
        if result.whole.blobs > 0 {
            self.tally.add_group(GroupCensus {
                group: group.id.get(),
                blobs: result.whole.blobs,
                member_bytes: result.whole.shard_bytes / group.members.len().max(1) as u64,
                ..GroupCensus::default()
            });
        }
        for blob in &result.degraded {
            self.tally.add_blob(blob);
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
        self.tally.add(page);
        self.position.advanced_ms = now.as_millis();
        match rest.map(|rest| (rest.start().get(), rest.end().get())) {
            None => self.position.open.remove(&group.get()),
            rest => self.position.open.insert(group.get(), rest),
        };
    }

    /// Encodes the pass for its work record; `None` if it is too long, as with about 5,000 buckets that lack shards.
    pub fn to_record(&self) -> Option<Bytes> {
        let record = encode(&(&self.position, self.tally.to_saved()));
        (record.len() <= MAX_RECORD_LEN).then_some(record)
    }

    /// Decodes a work record; `None` if it is not valid.
    pub fn from_record(record: &[u8]) -> Option<Self> {
        let (position, saved): (Position, SavedTally) = serde_json::from_slice(record).ok()?;
        Some(Self {
            tally: saved.into_tally(),
            position,
        })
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
        let (now, id) = (Timestamp::from_millis(1), PlacementGroupId::new);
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
