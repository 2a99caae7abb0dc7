//! Lookups of storage classes and of classes of disks.

use std::collections::BTreeSet;

use cairn_types::cluster::{Disk, PlacementGroup};
use cairn_types::id::{DiskId, PlacementGroupId, PoolId};
use cairn_types::storage_class::{ClassTarget, StorageClass};

use super::Layout;

impl Layout {
    /// Returns the pool that blobs of a storage class belong in: its mapped pool, or else the write pool.
    pub fn pool_of(&self, class: StorageClass) -> PoolId {
        self.mapped_pool(class).unwrap_or(self.topology.write_pool)
    }

    /// Whether a placement group is in the pool that blobs of a storage class belong in.
    pub fn is_home(&self, class: StorageClass, group: PlacementGroupId) -> bool {
        self.placement_group(group).map(|group| group.pool) == Some(self.pool_of(class))
    }

    /// Returns the pool that a storage class is mapped to, if any.
    pub fn mapped_pool(&self, class: StorageClass) -> Option<PoolId> {
        match self.topology.storage_classes.get(&class)? {
            ClassTarget::Pool(pool) => Some(*pool),
            ClassTarget::Tier(_) => None,
        }
    }

    /// Returns the name of the cold tier that a storage class is mapped to, if any.
    pub fn tier_of(&self, class: StorageClass) -> Option<&str> {
        match self.topology.storage_classes.get(&class)? {
            ClassTarget::Pool(_) => None,
            ClassTarget::Tier(name) => Some(name),
        }
    }

    /// Returns the write pool and the pools that storage classes are mapped to.
    pub fn written_pools(&self) -> BTreeSet<PoolId> {
        StorageClass::ALL.map(|class| self.pool_of(class)).into()
    }

    /// Returns the class of the disks that a pool uses; empty for the default class and for an unknown pool.
    pub fn disk_class_of(&self, pool: PoolId) -> &str {
        let class = self.pool(pool).and_then(|pool| pool.disk_class.as_deref());
        class.unwrap_or_default()
    }

    /// Returns the disks of a class. The name of the default class is empty.
    pub fn disks_of_class<'a>(&'a self, class: &'a str) -> impl Iterator<Item = &'a Disk> {
        let disks = self.topology.disks.iter();
        disks.filter(move |disk| disk.class == class)
    }

    /// Whether a disk is of another class than the pool of a placement group uses. That happens to a member
    /// when the operator changes its class.
    pub fn has_wrong_class(&self, group: &PlacementGroup, disk: DiskId) -> bool {
        let class = self.disk_class_of(group.pool);
        self.disk(disk).is_some_and(|disk| disk.class != class)
    }
}
