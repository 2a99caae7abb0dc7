//! Finds the disk of a shard while placement groups change.
//!
//! A shard is on the member of its placement group, or on a source of an open move. A download can last longer
//! than a whole move, so each stripe is located in the current topology. Disks that have left the group since
//! the download began are tried too: a removed blob is not moved, but stays there while it is pinned.
//!
//! Callers name a shard by its cell index, which differs from its number in a narrow blob.

use std::sync::MutexGuard;
use std::time::Duration;

use cairn_cluster_client::ShardErrorKind;
use cairn_cluster_client::topology::Layout;
use cairn_runtime::Mutex;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, Epoch, PlacementGroupId};
use cairn_types::object::Extent;

use crate::engine::SharedEngine;

/// Time for which a read waits for the newest topology before it retries disks.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of times that a new topology makes one read return to disks that lacked their shards.
const RETURNS_MAX: u32 = 8;

/// Disks that may hold the shards of one blob. All reads of a download share them.
#[derive(Debug)]
pub(crate) struct Holders {
    group: PlacementGroupId,
    /// Shard numbers by cell index.
    shards: Vec<u8>,
    list: Mutex<HolderList>,
}

#[derive(Debug, Clone)]
struct HolderList {
    /// Epoch of the topology that the list reflects.
    epoch: Epoch,
    /// For each shard its member, then sources, then disks that were one of these earlier.
    holders: Vec<Holder>,
}

#[derive(Debug, Clone, Copy)]
struct Holder {
    cell: usize,
    disk: DiskId,
    /// Whether the disk's last reply in this topology was that it lacks the shard.
    is_lacking: bool,
}

/// Choice of disks for the read of one stripe.
pub(crate) struct Routes<'a> {
    shared: &'a SharedEngine,
    holders: &'a Holders,
    list: HolderList,
    /// Shards and disks whose requests have failed, with the reason.
    failures: Vec<(usize, DiskId, ShardErrorKind)>,
    /// Whether a topology that this process has not seen yet could explain the failures.
    needs_refresh: bool,
    returns: u32,
}

impl Holders {
    pub(crate) fn new(layout: &Layout, extent: &Extent) -> Self {
        let group = extent.blob.placement_group();
        let shards: Vec<u8> = extent.shards().collect();
        Self {
            group,
            list: Mutex::new(HolderList::of(layout, group, &shards)),
            shards,
        }
    }

    /// Returns the number of the shard that has this cell of each stripe.
    pub(crate) fn shard(&self, cell: usize) -> u8 {
        *self.shards.get(cell).expect("each cell has a shard")
    }

    /// Returns all disks that may hold a shard, each once.
    pub(crate) fn disks(&self, shared: &SharedEngine) -> Vec<DiskId> {
        let holders = self.current(shared).holders;
        let mut disks: Vec<DiskId> = holders.iter().map(|holder| holder.disk).collect();
        disks.sort_unstable();
        disks.dedup();
        disks
    }

    /// Returns whether any disk that may hold a shard takes long for a seek.
    pub(crate) fn has_hard_disk(&self, shared: &SharedEngine) -> bool {
        let list = self.lock();
        let mut holders = list.holders.iter();
        holders.any(|holder| shared.shards.seeks_slowly(holder.disk))
    }

    /// Returns the disk that is most likely to return a shard soon.
    pub(crate) fn best(&self, engine: &SharedEngine, cell: u8) -> DiskId {
        let disk = Routes::new(engine, self).next(cell.into());
        disk.expect("a list keeps a disk for each shard")
    }

    /// Returns a copy of the list, after adapting the list to the current topology.
    fn current(&self, shared: &SharedEngine) -> HolderList {
        let layout = shared.topology.current();
        let mut list = self.lock();
        if list.epoch < layout.topology().epoch {
            let earlier = std::mem::replace(
                &mut *list,
                HolderList::of(&layout, self.group, &self.shards),
            );
            for mut holder in earlier.holders {
                if list.find(holder.cell, holder.disk).is_none() {
                    holder.is_lacking = false;
                    list.holders.push(holder);
                }
            }
        }
        list.clone()
    }

    fn lock(&self) -> MutexGuard<'_, HolderList> {
        self.list.lock()
    }
}

impl HolderList {
    fn of(layout: &Layout, group: PlacementGroupId, shards: &[u8]) -> Self {
        let members = layout.placement_group(group);
        let members = members.map_or(&[][..], |group| &group.members);
        let holders = shards.iter().enumerate().flat_map(|(cell, &shard)| {
            let member = members.get(usize::from(shard)).into_iter();
            let disks = member.chain(layout.sources(group, shard));
            disks.map(move |disk| (cell, disk))
        });
        let holders = holders.map(|(cell, disk)| Holder {
            cell,
            disk: *disk,
            is_lacking: false,
        });
        Self {
            epoch: layout.topology().epoch,
            holders: holders.collect(),
        }
    }

    fn find(&mut self, cell: usize, disk: DiskId) -> Option<&mut Holder> {
        let mut holders = self.holders.iter_mut();
        holders.find(|holder| holder.cell == cell && holder.disk == disk)
    }

    /// Records whether a disk lacks a shard. Returns whether that is a change.
    fn set_lacking(&mut self, cell: usize, disk: DiskId, is_lacking: bool) -> bool {
        self.find(cell, disk).is_some_and(|holder| {
            std::mem::replace(&mut holder.is_lacking, is_lacking) != is_lacking
        })
    }
}

impl<'a> Routes<'a> {
    pub(crate) fn new(shared: &'a SharedEngine, holders: &'a Holders) -> Self {
        Self {
            shared,
            holders,
            list: holders.current(shared),
            failures: Vec::new(),
            needs_refresh: true,
            returns: 0,
        }
    }

    /// Returns the best disk of a shard that has not failed in this read.
    pub(crate) fn next(&self, cell: usize) -> Option<DiskId> {
        let mut untried = self.untried(cell).peekable();
        let first = untried.next()?;
        if untried.peek().is_none() {
            return Some(first.disk);
        }
        let best = self.untried(cell).find(|holder| self.is_promising(holder));
        Some(best.unwrap_or(first).disk)
    }

    /// Returns whether a shard has an untried disk that is not known to lack the shard, or to be slow or
    /// unavailable. A read from another disk may still succeed.
    pub(crate) fn is_readable(&self, cell: usize) -> bool {
        self.untried(cell).any(|holder| self.is_promising(holder))
    }

    /// Records the result of a request: `None` for a success.
    pub(crate) fn record(&mut self, cell: usize, disk: DiskId, failure: Option<ShardErrorKind>) {
        if let Some(kind) = failure {
            self.failures.push((cell, disk, kind));
            self.needs_refresh |= kind != ShardErrorKind::Unavailable;
        }
        let is_lacking = failure == Some(ShardErrorKind::Missing);
        if self.list.set_lacking(cell, disk, is_lacking) {
            self.holders.lock().set_lacking(cell, disk, is_lacking);
        }
    }

    /// Returns whether a disk of this shard has failed only because it was unavailable, and may be back soon. An
    /// operator has given up a disk that is replaced, or is drained while it is gone.
    pub(crate) fn can_retry(&self, cell: usize) -> bool {
        let is_given_up = |disk| {
            let condition = self.shared.topology.current().condition(disk);
            condition.is_replaced()
                || (condition.health == DiskHealth::Gone && condition.is_draining())
        };
        self.failures.iter().any(|(failed, disk, kind)| {
            *failed == cell && *kind == ShardErrorKind::Unavailable && !is_given_up(*disk)
        })
    }

    /// Makes the disks that failed for this reason count as untried.
    pub(crate) fn forget(&mut self, reason: ShardErrorKind) {
        self.failures.retain(|(_, _, kind)| *kind != reason);
    }

    /// Adapts the disks to the newest topology. Called when too few cells can be read.
    ///
    /// After a change, disks that lacked their shards count as untried: a move may have filled the member after
    /// it was read, and emptied the source before it was read.
    pub(crate) async fn update(&mut self) {
        if self.needs_refresh {
            let refreshing = tokio::time::timeout(REFRESH_TIMEOUT, self.shared.topology.refresh());
            let is_refreshed = matches!(refreshing.await, Ok(Ok(_)));
            let mut kinds = self.failures.iter().map(|(_, _, kind)| *kind);
            self.needs_refresh = !is_refreshed && kinds.any(|kind| kind == ShardErrorKind::Missing);
        }
        let earlier = std::mem::replace(&mut self.list, self.holders.current(self.shared));
        if earlier.epoch < self.list.epoch && self.returns < RETURNS_MAX {
            self.returns += 1;
            self.forget(ShardErrorKind::Missing);
        }
    }

    /// Returns whether a shard was missing, and `update` could not find out whether it has moved.
    pub(crate) fn may_be_outdated(&self) -> bool {
        self.needs_refresh
    }

    fn untried(&self, cell: usize) -> impl Iterator<Item = &Holder> {
        self.list.holders.iter().filter(move |holder| {
            let mut failures = self.failures.iter();
            holder.cell == cell
                && !failures.any(|(failed, disk, _)| *failed == cell && *disk == holder.disk)
        })
    }

    fn is_promising(&self, holder: &Holder) -> bool {
        !holder.is_lacking && self.shared.shards.is_readable(holder.disk)
    }
}
