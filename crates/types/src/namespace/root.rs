//! Mutations and queries of the root group: topology, accounts and the bucket directory.

use super::account::AccountMutation;
use super::identity::{IdentityTransaction, IdentityVersion, RecordChanges};
use super::maintenance::{MaintenanceMutation, WorkRecord};
use super::quota::{OwnerQuotas, QuotaLedger};
use crate::account::{CanonicalId, IdentityPage};
use crate::cluster::{ChangedIds, Disk, MetaNode, Profile, StorageNode, Topology};
use crate::encryption::ClusterKey;
use crate::id::{BucketId, ClusterId, DiskId, Epoch, GroupId, NodeId, PlacementGroupId, PoolId};
use crate::name::BucketName;
use crate::settings::InitialSettings;
use crate::storage_class::{ClassTarget, StorageClass};
use crate::time::Timestamp;

/// Change of the root group's state.
///
/// The variants from `ReserveBucket` to `ReleaseBucket` are the steps that create and delete a bucket.
/// Repeating the latest step has no effect, except that `ReserveBucket` is refused while the name is in use.
/// Any other step with an outdated `epoch` is refused with `BucketInTransition`. The caller must then read
/// the bucket directory again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RootMutation {
    /// Creates the cluster. Repeating the mutation has no effect, even if `members` differs. A different id,
    /// region or number of data groups is refused with `GenesisConflict`.
    Genesis {
        /// Id of the new cluster.
        cluster: ClusterId,
        /// Number of data groups, 1 to 1,000. Their ids start at 1.
        data_group_count: u16,
        /// Region reported for all buckets.
        region: String,
        /// First metadata nodes. All become voters; `is_voter` is ignored.
        members: Vec<MetaNode>,
    },
    /// Registers a storage node and its disks, or updates them. Disks that are not listed are kept. The
    /// request is refused with `TopologyConflict` if its incarnation is older than the registered one, so
    /// that a delayed registration never restores an old address.
    RegisterStorage {
        /// Node to register.
        node: StorageNode,
        /// Disks of the node that are in service. A disk that was registered for another node moves to this
        /// node.
        disks: Vec<Disk>,
    },
    /// Removes a storage node and its disks. Refused with `TopologyConflict` while one of the disks is a
    /// member or a source in a placement group. No effect if the node does not exist.
    RetireStorage {
        /// Node to remove.
        node: NodeId,
    },
    /// Registers or updates a metadata node. If a node with the same name but a different id exists, the new
    /// node replaces it: the old id is retired, and the new node becomes a voter if the old one was. Refused
    /// with `TopologyConflict` if the id of `node` is retired or its incarnation is older than the registered
    /// one.
    RegisterMeta {
        /// Node to register; `is_voter` is ignored.
        node: MetaNode,
    },
    /// Makes a metadata node a voter or a learner. Refused with `TopologyConflict` if the node does not exist
    /// or no voter would be left.
    SetMetaVoter {
        /// Node to change.
        node: NodeId,
        /// Whether the node should be a voter.
        is_voter: bool,
    },
    /// Removes a metadata node and retires its id for good. Refused with `TopologyConflict` if the node never
    /// existed or is the last voter. No effect if the id is retired already.
    RetireMeta {
        /// Node to remove.
        node: NodeId,
    },
    /// Creates a pool. Repeating the mutation has no effect.
    CreatePool {
        /// Id of the new pool; 1 is the default pool.
        id: PoolId,
        /// Name, unique in the cluster.
        name: String,
        /// Erasure profile of the pool's blobs.
        profile: Profile,
        /// Maximum cell length in bytes.
        cell_len: u32,
        /// See [`Pool::is_fallback`](crate::cluster::Pool::is_fallback).
        is_fallback: bool,
        /// See [`Pool::disk_class`](crate::cluster::Pool::disk_class).
        disk_class: Option<String>,
    },
    /// Selects the pool that new blobs are written to. Refused with `TopologyConflict` if the pool does not
    /// exist, is a fallback pool or is a pool for storage classes.
    SetWritePool {
        /// Pool to select.
        pool: PoolId,
    },
    /// Creates placement groups with epoch 1 in a pool, in the given order. Refused with `TopologyConflict`
    /// if the topology has changed since `topology_epoch`; the planner must then plan again.
    CreatePlacementGroups {
        /// Pool of the new groups.
        pool: PoolId,
        /// Epoch of the topology that the plan is based on.
        topology_epoch: Epoch,
        /// Members of each group: `profile.width()` distinct registered disks.
        members: Vec<Vec<DiskId>>,
    },
    /// Reserves a name for a new bucket by adding a directory entry in state `Creating`. Any client that
    /// finds the entry in this state can complete the creation.
    ReserveBucket {
        /// Name to reserve.
        name: BucketName,
        /// Canonical id of the owner.
        owner: String,
        /// Settings that the data groups create the bucket with.
        initial: InitialSettings,
        /// Data groups that can take the bucket, each with the approximate bytes of its metadata. The leader
        /// fills this in. If it is empty, the bucket's id selects the group.
        candidates: Vec<(GroupId, u64)>,
    },
    /// `Creating` → `Active`, after all data groups of the bucket have opened it.
    ActivateBucket {
        /// Bucket to activate.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Creating`.
        epoch: Epoch,
    },
    /// `Active` → `Deleting`.
    BeginDeleteBucket {
        /// Bucket to delete.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Active`.
        epoch: Epoch,
    },
    /// `Deleting` → `Active`, after a data group reported that the bucket is not empty. The caller must then
    /// remove the fences in the data groups.
    ReviveBucket {
        /// Bucket to keep.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Deleting`.
        epoch: Epoch,
    },
    /// `Deleting` → `Draining`, after all data groups have fenced the bucket at this epoch. The deletion can
    /// no longer be cancelled.
    CommitDeleteBucket {
        /// Bucket to drain.
        bucket: BucketId,
        /// Epoch of the directory entry in state `Deleting`.
        epoch: Epoch,
    },
    /// Removes the directory entry of a draining bucket, after its data groups have drained it. The name is
    /// free again. No effect if the bucket does not exist.
    ReleaseBucket {
        /// Bucket to remove.
        bucket: BucketId,
    },
    /// Allows commands with the next apply version. Repeating the mutation for the current version has no
    /// effect; any other version is refused with `TopologyConflict`.
    ActivateApplyVersion {
        /// Apply version to activate: the current one plus 1.
        version: u32,
    },
    /// Changes an account or an access key.
    Account(AccountMutation),
    /// Changes the state of repair and membership.
    Maintenance(MaintenanceMutation),
    /// Maps a storage class other than `STANDARD`. Refused with `TopologyConflict` if the target is a pool that
    /// does not exist, is not for storage classes, or has no placement groups.
    MapStorageClass {
        /// Class to map.
        class: StorageClass,
        /// New target; `None` makes the class a label.
        target: Option<ClassTarget>,
    },
    /// Creates or replaces a cluster key. Refused with `PreconditionFailed` unless its revision is that of
    /// the stored key plus 1, or 1 for a new key. The number of versions must not shrink.
    PutClusterKey(ClusterKey),
    /// Changes identity records and accounts atomically.
    Identity(IdentityTransaction),
    /// Replaces the ledger of an owner. Refused with `PreconditionFailed` unless its revision is that of the
    /// stored ledger plus 1. A change of the quota is also refused if the owner does not exist.
    PutLedger(QuotaLedger),
}

/// Result of a mutation of the root group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RootReply {
    /// The mutation was applied, or had no effect.
    Done,
    /// Ids of the created placement groups, in the order of the request.
    PlacementGroups(Vec<PlacementGroupId>),
    /// Directory entry after the mutation.
    Bucket(BucketEntry),
    /// Version of the identities after the transaction.
    Identity(IdentityVersion),
}

/// Lifecycle state of a bucket in the bucket directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketState {
    /// The name is reserved. The bucket may not exist in its data groups yet.
    Creating,
    /// The bucket is in use.
    Active,
    /// A deletion has started. The bucket returns to `Active` if it is not empty.
    Deleting,
    /// The bucket is fenced in all data groups, and its remaining records are being removed. It has no
    /// versions, unless it is being purged.
    Draining {
        /// Every bucket with a lower id has already been opened in its data groups. The data groups can
        /// therefore refuse delayed requests to open such a bucket again.
        opened_below: BucketId,
    },
}

/// Range of a bucket's keys, from `start` up to the start of the next range. One data group stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    /// First key of the range; empty for the first range.
    pub start: String,
    /// Data group that stores the range.
    pub group: GroupId,
    /// Counter that grows when the range moves to another group.
    pub epoch: Epoch,
}

/// Entry of the bucket directory, with the bucket's key ranges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketEntry {
    /// Id assigned when the name was reserved.
    pub bucket: BucketId,
    /// Name, unique in the cluster.
    pub name: BucketName,
    /// Canonical id of the owner.
    pub owner: String,
    /// Creation time by the root group's clock.
    pub created: Timestamp,
    /// Whether the bucket is being created, in use, or being deleted.
    pub state: BucketState,
    /// Counter that grows with each change of `state`. A request to change the state includes the epoch that
    /// its sender read, so that outdated requests can be refused.
    pub epoch: Epoch,
    /// Initial settings, set only in state `Creating`. After that, the data groups store the settings.
    pub initial: InitialSettings,
    /// Key ranges in order, at least one. The first range starts at the empty key.
    pub ranges: Vec<KeyRange>,
}

impl BucketEntry {
    /// Returns the data group that stores `key`.
    pub fn group_of(&self, key: &str) -> GroupId {
        self.ranges
            .iter()
            .rev()
            .find(|range| range.start.as_str() <= key)
            .map_or(GroupId::ROOT, |range| range.group)
    }
}

/// Request that reads the root group's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RootQuery {
    /// Returns the topology, or `None` if its epoch still equals `known`. Its
    /// reply can exceed the size of a message.
    Topology {
        /// Epoch of the caller's copy; 0 if it has none.
        known: Epoch,
    },
    /// Like `Topology`, with a limited number of placement groups and only their moves. The last page is a
    /// `RootView::Topology`.
    TopologyPage {
        /// Epoch of the caller's copy. Pass 0 if it has none, and for every page after the first.
        known: Epoch,
        /// Lowest id of a placement group to include.
        from: PlacementGroupId,
    },
    /// Like the first `TopologyPage`, but the reply is a `RootView::TopologyChanges` if the changes are few and
    /// still recorded.
    TopologyChanges {
        /// Epoch of the caller's copy.
        known: Epoch,
    },
    /// Looks up a bucket's directory entry by name. Refused with `NoSuchBucket` if no bucket has the name.
    Bucket {
        /// Name to look up.
        name: BucketName,
    },
    /// Looks up a bucket's directory entry by id. Refused with `NoSuchBucket` if the bucket does not exist.
    BucketById {
        /// Bucket to look up.
        bucket: BucketId,
    },
    /// Page of buckets in state `Active` or `Deleting`, by name. Buckets in state `Deleting` are included
    /// because the deletion may still fail.
    Buckets {
        /// Only names after this text are listed; empty for the first page.
        after: String,
        /// Prefix that listed names must have.
        prefix: String,
        /// Canonical id of the owner whose buckets are listed; `None` lists all buckets.
        owner: Option<String>,
        /// Maximum number of buckets, 1 to 10,000.
        limit: u32,
    },
    /// Constants of the cluster, and the apply version.
    Cluster,
    /// Returns a page of accounts with their access keys, or `None` if the accounts' epoch still equals
    /// `known`.
    Identities {
        /// Epoch of the caller's cached accounts. Pass 0 if nothing is cached, and for every page after the
        /// first.
        known: Epoch,
        /// Last account of the previous page; `None` for the first page.
        after: Option<CanonicalId>,
        /// Maximum number of accounts, 1 to 500.
        limit: u32,
    },
    /// Returns work records in the order of their names.
    WorkRecords {
        /// Prefix that the names must have.
        prefix: String,
    },
    /// Page of cluster keys. The work is bounded, so a page may be short; it is empty only if no key follows.
    ClusterKeys {
        /// Lowest name to include.
        from: String,
        /// Maximum number of keys, 1 to 1,000.
        limit: u32,
    },
    /// Page of the changes of identity records and accounts.
    IdentityChanges {
        /// Version of the caller's copy. For a further page, `records` is the last revision of the previous one.
        after: IdentityVersion,
    },
    /// Returns the ledger of an owner.
    Ledger(CanonicalId),
    /// Returns the quotas of all owners, or `None` if their epoch still equals `known`.
    OwnerQuotas {
        /// Epoch of the caller's copy; 0 if it has none.
        known: Epoch,
    },
}

impl RootQuery {
    /// Query for the topology without its placement groups and moves. The reply is a `RootView::Topology`.
    pub const TOPOLOGY_WITHOUT_GROUPS: Self = Self::TopologyPage {
        known: Epoch::new(0),
        from: PlacementGroupId::new(u32::MAX),
    };
}

/// Constants of the cluster, its number of data groups, and the apply version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterInfo {
    /// Id generated at genesis.
    pub cluster: ClusterId,
    /// Number of data groups in use, which can grow. Their ids start at 1.
    pub data_group_count: u16,
    /// Region reported for all buckets.
    pub region: String,
    /// Creation time of the cluster.
    pub created: Timestamp,
    /// Highest apply version that commands may have.
    pub apply_version: u32,
}

/// Result of a query of the root group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RootView {
    /// Topology; `None` if the caller's copy is current.
    Topology(Option<Topology>),
    /// Page of the topology that is not the last one.
    TopologyPage {
        /// Topology with the placement groups and moves of the page.
        topology: Topology,
        /// First placement group of the next page.
        next: PlacementGroupId,
    },
    /// Difference between the caller's copy and the current topology.
    TopologyChanges {
        /// Topology without the storage nodes, disks, conditions, placement groups and moves that are unchanged.
        topology: Topology,
        /// Parts to replace. Those that `topology` lacks were removed.
        changed: Box<ChangedIds>,
    },
    /// Directory entry of a bucket.
    Bucket(BucketEntry),
    /// Page of buckets.
    Buckets {
        /// Directory entries in the order of their names.
        entries: Vec<BucketEntry>,
        /// Whether more buckets follow this page.
        truncated: bool,
    },
    /// Constants of the cluster; `None` before genesis.
    Cluster(Option<ClusterInfo>),
    /// Page of accounts; `None` if the caller's copy is current.
    Identities(Option<IdentityPage>),
    /// Work records in the order of their names.
    WorkRecords(Vec<WorkRecord>),
    /// Cluster keys in the order of their names.
    ClusterKeys(Vec<ClusterKey>),
    /// Page of the changes of identity records and accounts.
    IdentityChanges(RecordChanges),
    /// Quota of one owner.
    Ledger {
        /// Stored ledger, or else an empty one.
        ledger: QuotaLedger,
        /// Buckets of the owner in state `Creating`; only if the ledger needs a count.
        creating: Vec<BucketId>,
    },
    /// Quotas of all owners; `None` if the caller's copy is current.
    OwnerQuotas(Option<OwnerQuotas>),
}
