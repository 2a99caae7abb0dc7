//! Choice of the disks for a file, and the measure of how well a file is protected.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{PlacementGroup, Profile};
use cairn_types::id::DiskId;

use super::inventory::Holders;
use super::service::Disks;

/// Place of the backup in messages.
pub(super) const LOCATION: &str = "the storage disks";

/// Profile and disks for a new edition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) profile: Profile,
    pub(crate) holders: Holders,
    /// Number of pieces that must be stored: see `Layout::write_quorum`.
    pub(crate) quorum: usize,
}

/// Placement in one topology.
pub(crate) struct Placement(pub(crate) Arc<Layout>);

impl Placement {
    /// Returns the disks that may have pieces.
    pub(crate) fn disks(&self) -> Vec<DiskId> {
        let ids = self.0.topology().disks.iter().map(|disk| disk.id);
        ids.filter(|disk| !self.0.condition(*disk).is_replaced())
            .collect()
    }

    /// Returns the number of pieces of a fully protected file; 0 while there is no write pool.
    pub(crate) fn width(&self) -> usize {
        self.profile().map_or(0, Profile::width)
    }

    /// Returns the highest number of pieces that the members of one group of the write pool have.
    pub(crate) fn strength(&self, profile: Profile, holders: &Holders) -> usize {
        let mut best = 0;
        for group in self.groups().filter(|_| Some(profile) == self.profile()) {
            best = best.max(
                holders
                    .values()
                    .filter(|disk| group.members.contains(disk))
                    .count(),
            );
            if best == holders.len() {
                break;
            }
        }
        best
    }

    /// Whether a fully protected file would be found on the `working` disks, whichever group has it.
    pub(crate) fn is_covered_by(&self, working: &BTreeSet<DiskId>) -> bool {
        let needed = self.profile().map_or(0, Profile::k);
        self.groups().all(|group| {
            group
                .members
                .iter()
                .filter(|disk| working.contains(disk))
                .count()
                >= needed
        })
    }

    /// Selects the group with the most working disks; the first among equals, so that few disks have pieces.
    /// Returns `None` if no disk works.
    pub(crate) fn target(&self, working: &BTreeSet<DiskId>, disks: &dyn Disks) -> Option<Target> {
        let is_good =
            |disk: DiskId| disks.is_preferred(disk) && !self.0.condition(disk).is_draining();
        let mut best: Option<((usize, usize), Target)> = None;
        for group in self.groups() {
            let members = group.members.iter().copied().enumerate();
            let holders: Holders = members.filter(|(_, disk)| working.contains(disk)).collect();
            let good = holders.values().filter(|disk| is_good(**disk)).count();
            let rank = (holders.len(), good);
            if best.as_ref().is_none_or(|(highest, _)| rank > *highest) {
                let profile = self.profile()?;
                let quorum = self.0.write_quorum(profile, &group.members);
                if holders.len() >= quorum {
                    best = Some((
                        rank,
                        Target {
                            profile,
                            holders,
                            quorum,
                        },
                    ));
                }
            }
            if good == group.members.len() {
                break;
            }
        }
        best.map(|(_, target)| target)
            .or_else(|| self.makeshift(working, &is_good))
    }

    /// Selects disks of as many nodes as possible, for the time in which no group has a write quorum.
    fn makeshift(
        &self,
        working: &BTreeSet<DiskId>,
        is_good: &dyn Fn(DiskId) -> bool,
    ) -> Option<Target> {
        let mut counts = BTreeMap::new();
        let mut ranked = BTreeSet::new();
        for disk in working.iter().filter_map(|disk| self.0.disk(*disk)) {
            let count = counts.entry(disk.node).or_insert(0);
            *count += 1;
            ranked.insert((*count, Reverse(is_good(disk.id)), disk.id));
        }
        let profile = cairn_erasure::default_profile(ranked.len(), counts.len());
        let chosen = ranked
            .iter()
            .map(|(_, _, disk)| *disk)
            .take(profile.width());
        let chosen: Vec<_> = chosen.collect();
        (!ranked.is_empty()).then(|| Target {
            profile,
            quorum: self.0.write_quorum(profile, &chosen),
            holders: chosen.into_iter().enumerate().collect(),
        })
    }

    fn profile(&self) -> Option<Profile> {
        Some(self.0.pool(self.0.topology().write_pool)?.profile)
    }

    fn groups(&self) -> impl Iterator<Item = &PlacementGroup> {
        let topology = self.0.topology();
        let groups = topology.placement_groups.iter();
        groups.filter(|group| group.pool == topology.write_pool && !group.is_retiring)
    }
}
