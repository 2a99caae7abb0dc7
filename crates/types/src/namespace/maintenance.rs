//! Mutations of the root group's maintenance state, and the records of background work.

use bytes::Bytes;

use crate::cluster::DiskHealth;
use crate::id::{DiskId, Epoch, NodeId, PlacementGroupId};

/// Change of the [`Maintenance`](crate::cluster::Maintenance) state or of a work record.
///
/// Except for `PutWorkRecord`, `ReplaceWorkRecord` and `AddDataGroups`,
/// a mutation that changes something advances the topology epoch. Times come
/// from the root group's clock. A mutation that names an unknown disk or group, or an outdated epoch,
/// is refused with `TopologyConflict`; a value out of range with `Malformed`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MaintenanceMutation {
    /// Records the health of a disk. The condition's `since` changes only if the health does.
    SetDiskHealth {
        /// Disk to change.
        disk: DiskId,
        /// New health.
        health: DiskHealth,
        /// Cause for a human reader. A long text is cut.
        reason: String,
    },
    /// Starts or stops draining disks. If all of them are in the requested state already, the mutation has no
    /// effect, whatever the epoch.
    SetDraining {
        /// 1 to 1,024 disks.
        disks: Vec<DiskId>,
        /// Whether the disks should be draining.
        is_draining: bool,
        /// Epoch of the topology in which the caller has checked that the change is safe.
        topology_epoch: Epoch,
    },
    /// Sets the weight of disks.
    SetWeight {
        /// 1 to 1,024 disks.
        disks: Vec<DiskId>,
        /// New weight, 1 to 1,000.
        weight_percent: u16,
    },
    /// Makes `to` the member at index `shard`, appends the previous member to the sources of that index, and
    /// advances the group's epoch. `to` may be a source of the same index, and then stops being one. Refused
    /// if `to` is a member or a source of another index, or if the move would have more than
    /// [`MAX_MOVE_SOURCES`] sources. No effect if `to` is the member already.
    OpenMove {
        /// Placement group to change.
        group: PlacementGroupId,
        /// Current epoch of the placement group.
        epoch: Epoch,
        /// Index of the member to replace.
        shard: u8,
        /// New member.
        to: DiskId,
    },
    /// Forgets the sources of index `shard` and advances the group's epoch. No effect if the index has no
    /// open move.
    CloseMove {
        /// Placement group to change.
        group: PlacementGroupId,
        /// Epoch of the placement group at which the caller has found all shards on the member.
        epoch: Epoch,
        /// Index of the member that is complete.
        shard: u8,
    },
    /// Advances the epoch of a placement group without changing its members, so that the group can be
    /// written again after its disks were fenced at the next epoch.
    AdvanceGroupEpoch {
        /// Placement group to change.
        group: PlacementGroupId,
        /// Current epoch of the placement group.
        epoch: Epoch,
    },
    /// Marks placement groups as retiring, for good. Refused if a pool would be left with only retiring groups.
    RetirePlacementGroups {
        /// 1 to [`MAX_RETIRED_GROUPS`] placement groups.
        groups: Vec<PlacementGroupId>,
        /// Epoch of the topology in which the caller has chosen the groups.
        topology_epoch: Epoch,
    },
    /// Sets or clears the flag of a filled placement group. The group keeps its epoch, and still accepts writes.
    SetFilled {
        /// Placement group to change.
        group: PlacementGroupId,
        /// New value of the flag.
        is_filled: bool,
    },
    /// Applies up to [`MAX_BATCH_LEN`] of `SetDiskHealth`, `OpenMove`, `CloseMove` and `SetFilled` in order, with
    /// one new topology epoch. If one is refused, none has an effect.
    Batch(Vec<Self>),
    /// Removes a placement group with its moves. The caller must ensure that no blob is or will be committed
    /// in the group. Refused for a group of a pool that is written, unless the group is retiring. No effect if
    /// the group does not exist.
    RemovePlacementGroup {
        /// Placement group to remove.
        group: PlacementGroupId,
        /// Current epoch of the placement group.
        epoch: Epoch,
    },
    /// Removes a disk with its condition. Refused while the disk is a member or a source in a placement
    /// group. No effect if the disk does not exist. A draining disk is draining again if it ever registers
    /// again; the same holds for the disks that `RetireStorage` removes.
    RetireDisk {
        /// Disk to remove.
        disk: DiskId,
    },
    /// Makes the metadata nodes found further data groups, which the topology does not list yet. No effect if
    /// this total is requested already. Refused for a lower total, and while other groups are being added.
    AddDataGroups {
        /// Number of data groups afterwards, at most [`MAX_DATA_GROUPS`].
        total: u16,
        /// Voters of the root group, ascending. Refused unless they are the registered voters.
        voters: Vec<NodeId>,
    },
    /// Enters the added data groups in the topology, so that they get buckets. No effect if it has them.
    OpenDataGroups {
        /// Total of the last `AddDataGroups`.
        total: u16,
    },
    /// Changes one of the [`Controls`](crate::cluster::Controls).
    SetControl(Control),
    /// Stores or deletes a [`WorkRecord`]. Refused if the limits of that type would be exceeded.
    PutWorkRecord {
        /// Name of the record.
        name: String,
        /// New value; an empty value deletes the record.
        value: Bytes,
    },
    /// Like `PutWorkRecord`, but refused with `TopologyConflict` unless the record has the expected value.
    ReplaceWorkRecord {
        /// Name of the record.
        name: String,
        /// Present value; empty if the record must not exist.
        expected: Bytes,
        /// New value; an empty value deletes the record.
        value: Bytes,
    },
}

/// Maximum number of placement groups that one mutation retires.
pub const MAX_RETIRED_GROUPS: usize = 1_024;

/// Maximum number of mutations in a batch.
pub const MAX_BATCH_LEN: usize = 256;

/// Maximum number of data groups.
pub const MAX_DATA_GROUPS: u16 = 1_000;

/// Maximum number of sources of one move.
pub const MAX_MOVE_SOURCES: usize = 64;

/// New value of one of the [`Controls`](crate::cluster::Controls).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// Share of a disk's time for repair in percent, 1 to 100.
    RepairShare(u8),
    /// Pauses or resumes repair.
    RepairPaused(bool),
    /// Pauses or resumes rebalancing.
    RebalancingPaused(bool),
    /// Switches the collector off or on.
    CollectorOff(bool),
    /// Makes the store quiet, or promotes it.
    Quiet(bool),
    /// Scrub period in milliseconds, above 0; `None` returns to each node's own setting.
    ScrubPeriod(Option<u64>),
    /// Requests a scrub of all disks. Each request gets a later time than the one before.
    RequestScrub,
}

/// Progress or result of background work, kept in the root group so that it outlives the worker. The
/// state machine does not interpret the value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkRecord {
    /// Name of 1 to [`Self::MAX_NAME_LEN`] bytes.
    pub name: String,
    /// Value of 1 to [`Self::MAX_VALUE_LEN`] bytes.
    pub value: Bytes,
}

impl WorkRecord {
    /// Maximum length of a name in bytes.
    pub const MAX_NAME_LEN: usize = 255;
    /// Maximum length of a value in bytes.
    pub const MAX_VALUE_LEN: usize = 256 << 10;
    /// Maximum number of records in a cluster.
    pub const MAX_COUNT: usize = 1_024;
    /// Maximum total length of all values in bytes, so that one reply can hold all records.
    pub const MAX_TOTAL_LEN: usize = 2 << 20;
}
