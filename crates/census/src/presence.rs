//! State of the shards of one blob. Does no I/O.

use std::collections::BTreeMap;

use cairn_types::id::DiskId;
use cairn_types::namespace::data::BlobEntry;

/// State of one shard on one disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Presence {
    /// The disk lists the shard as live, with the committed root and without known damage.
    Intact,
    /// The disk has the shard, but the cells of these stripes are damaged or missing. Ascending, not empty.
    Damaged(Vec<u32>),
    /// The disk does not list the shard, or lists it as removed.
    Absent,
    /// The disk lists a shard whose root is not the committed one.
    Different,
    /// The disk did not return its list.
    Unreachable,
}

/// State of one shard on all disks that may hold it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardSurvey {
    /// Member of the placement group that is to hold the shard.
    pub member: (DiskId, Presence),
    /// Sources of the member's open move, oldest first; empty without a move.
    pub sources: Vec<(DiskId, Presence)>,
}

/// Referenced blob with the state of its shards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobSurvey {
    /// Blob as committed, and the version or part that refers to it.
    pub entry: BlobEntry,
    /// Shards in the order of `Extent::shards`, which has their numbers.
    pub shards: Vec<ShardSurvey>,
}

impl ShardSurvey {
    /// Returns the member, and then the sources.
    pub fn holders(&self) -> impl Iterator<Item = &(DiskId, Presence)> {
        std::iter::once(&self.member).chain(&self.sources)
    }

    /// Returns whether each cell of the shard is on at least one holder.
    pub fn is_whole(&self) -> bool {
        self.lost_stripes().is_some_and(|lost| lost.is_empty())
    }

    /// Returns the stripes whose cell no holder has; `None` if no holder has the shard at all.
    fn lost_stripes(&self) -> Option<Vec<u32>> {
        let damage = self.holders().filter_map(|(_, presence)| match presence {
            Presence::Intact => Some(Vec::new()),
            Presence::Damaged(stripes) => Some(stripes.clone()),
            Presence::Absent | Presence::Different | Presence::Unreachable => None,
        });
        damage.reduce(|mut lost, other| {
            lost.retain(|stripe| other.binary_search(stripe).is_ok());
            lost
        })
    }
}

impl BlobSurvey {
    /// Returns the number of cells that the blob's worst stripe has on no member and no source.
    pub fn lost(&self) -> usize {
        let mut lost_shards = 0;
        let mut lost_cells: BTreeMap<u32, usize> = BTreeMap::new();
        for shard in &self.shards {
            let stripes = shard.lost_stripes();
            lost_shards += usize::from(stripes.is_none());
            for stripe in stripes.unwrap_or_default() {
                *lost_cells.entry(stripe).or_default() += 1;
            }
        }
        lost_shards + lost_cells.into_values().max().unwrap_or(0)
    }

    /// Returns whether each stripe has at least `k` cells left.
    pub fn is_readable(&self) -> bool {
        self.lost() <= self.entry.extent.profile.m()
    }

    /// Returns whether every member has its shard intact, so that neither repair nor a move has work to do.
    pub fn is_in_place(&self) -> bool {
        let mut shards = self.shards.iter();
        shards.all(|shard| shard.member.1 == Presence::Intact)
    }

    /// Returns the length of one shard in bytes, without record headers and hashes.
    pub fn shard_len(&self) -> u64 {
        let extent = &self.entry.extent;
        extent.stored_len.div_ceil(extent.profile.k() as u64)
    }

    /// Changes the survey to the one that would result if `disks` were unreachable.
    pub fn assume_lost(&mut self, disks: &[DiskId]) {
        for shard in &mut self.shards {
            let holders = std::iter::once(&mut shard.member).chain(&mut shard.sources);
            for (_, presence) in holders.filter(|(disk, _)| disks.contains(disk)) {
                *presence = Presence::Unreachable;
            }
        }
    }
}

/// Creates a 4+2 blob of the version `order` in bucket 1. Disk `i` is the member of shard `i`; the first
/// members are in the given states, and the others are intact.
#[cfg(test)]
pub(crate) fn example(order: u64, states: &[Presence]) -> BlobSurvey {
    use cairn_types::cluster::Profile;
    use cairn_types::id::{BlobId, BucketId, GroupId, Order, PlacementGroupId, VersionId};
    use cairn_types::name::ObjectKey;
    use cairn_types::namespace::data::BlobHolder;
    use cairn_types::object::Extent;

    let shards = (0..6).map(|shard: u8| {
        let state = states.get(usize::from(shard)).cloned();
        ShardSurvey {
            member: (DiskId::new(shard.into()), state.unwrap_or(Presence::Intact)),
            sources: Vec::new(),
        }
    });
    let entry = BlobEntry {
        extent: Extent {
            blob: BlobId::new(PlacementGroupId::new(1), GroupId::new(1), order, 0),
            plain_len: 4000,
            stored_len: 4000,
            profile: Profile::new(4, 2).unwrap(),
            cell_len: 100,
            erasure_code: 1,
            codec: 0,
            cipher: 0,
            narrow_shards: Vec::new(),
            roots: vec![[0; 16]; 6],
            missing_shards: Vec::new(),
        },
        bucket: BucketId::new(1),
        key: ObjectKey::parse("key").unwrap(),
        holder: BlobHolder::Version {
            version: VersionId::new(Order::new(order), 0),
            is_null: false,
        },
        is_only_blob: true,
        sharers: Vec::new(),
        storage_class: cairn_types::storage_class::StorageClass::Standard,
    };
    BlobSurvey {
        entry,
        shards: shards.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::Presence::{Absent, Damaged, Different, Intact, Unreachable};
    use super::*;

    #[test]
    fn blob_is_as_short_as_its_worst_stripe() {
        let damaged = |stripes: &[u32]| Damaged(stripes.to_vec());
        for (states, lost) in [
            (vec![], 0),
            (vec![Absent, Different, Unreachable], 3),
            (vec![damaged(&[0]), damaged(&[1]), damaged(&[2])], 1),
            (vec![damaged(&[0, 1]), damaged(&[1]), damaged(&[2])], 2),
            (vec![damaged(&[0, 1]), damaged(&[1]), Absent], 3),
        ] {
            let blob = example(1, &states);
            assert_eq!((blob.lost(), blob.is_readable()), (lost, lost <= 2));
        }
    }

    #[test]
    fn sources_hold_what_the_member_lacks() {
        let source = DiskId::new(9);
        for (member, on_source, lost) in [
            (Absent, Intact, 0),
            (Absent, Different, 1),
            (Damaged(vec![1]), Damaged(vec![2]), 0),
            (Damaged(vec![1, 2]), Damaged(vec![2]), 1),
        ] {
            let mut blob = example(1, &[member]);
            blob.shards[0].sources.push((source, on_source));
            assert_eq!((blob.lost(), blob.is_in_place()), (lost, false));
            blob.assume_lost(&[source]);
            assert_eq!(blob.lost(), 1);
        }
    }
}
