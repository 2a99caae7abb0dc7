//! Rows of the cluster and its topology.

use std::collections::BTreeMap;

use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use cairn_schema::proto;
use cairn_types::account::CanonicalId;
use cairn_types::cluster::{Disk, MetaNode, PlacementGroup, Pool, StorageNode};
use cairn_types::encryption::ClusterKey;
use cairn_types::id::{BucketId, Epoch, PlacementGroupId, PoolId};
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::storage_class::{ClassTarget, StorageClass};

use super::Record;

/// Constants and counters of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterRow {
    pub(crate) info: ClusterInfo,
    /// Incremented by each change of the topology.
    pub(crate) topology_epoch: Epoch,
    /// Id of the placement group created last, 0 if there is none.
    pub(crate) last_placement_group: PlacementGroupId,
    /// Id of the bucket created last, 0 if there was none. The bucket may be deleted already.
    pub(crate) last_bucket: BucketId,
    /// Pool in which new blobs are stored, 0 if no pool has been selected.
    pub(crate) write_pool: PoolId,
    pub(crate) storage_classes: BTreeMap<StorageClass, ClassTarget>,
    pub(crate) cluster_key_count: u32,
    /// Latest addition of data groups.
    pub(crate) founding: Option<GroupFounding>,
    /// Approximate number of buckets in each data group, from group 1. Empty until the first choice by load.
    pub(crate) bucket_counts: Vec<u64>,
}

/// Addition of data groups, finished or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupFounding {
    /// Number of data groups with which the cluster was created.
    pub at_genesis: u16,
    /// Number of data groups after the addition.
    pub total: u16,
    /// First voters of the groups of this addition.
    pub voters: Vec<MetaNode>,
}

impl ClusterRow {
    /// Whether `id` is that of the root user, which is the cluster's id written twice.
    pub(crate) fn is_root_user(&self, id: &CanonicalId) -> bool {
        id.as_str() == self.info.cluster.to_string().repeat(2)
    }
}

impl Record for ClusterRow {
    const KIND: &'static str = "ClusterRecord";
    type Message = proto::ClusterRecord;

    fn to_message(&self) -> proto::ClusterRecord {
        proto::ClusterRecord {
            info: Some((&self.info).into()),
            topology_epoch: self.topology_epoch.get(),
            last_placement_group: self.last_placement_group.get(),
            last_bucket: self.last_bucket.get(),
            write_pool: self.write_pool.get(),
            storage_classes: cairn_schema::class_targets_message(&self.storage_classes),
            cluster_key_count: self.cluster_key_count,
            founding: self.founding.as_ref().map(|founding| proto::GroupFounding {
                at_genesis: founding.at_genesis.into(),
                total: founding.total.into(),
                voters: founding.voters.iter().map(Into::into).collect(),
            }),
            bucket_counts: self.bucket_counts.clone(),
        }
    }

    fn from_message(message: proto::ClusterRecord) -> Result<Self, DecodeError> {
        Ok(Self {
            info: Field::new(Self::KIND, "info").decode(message.info)?,
            topology_epoch: Epoch::new(message.topology_epoch),
            last_placement_group: PlacementGroupId::new(message.last_placement_group),
            last_bucket: BucketId::new(message.last_bucket),
            write_pool: PoolId::new(message.write_pool),
            storage_classes: cairn_schema::class_targets(
                Field::new(Self::KIND, "storage_classes"),
                message.storage_classes,
            )?,
            cluster_key_count: message.cluster_key_count,
            founding: match message.founding {
                Some(founding) => Some(GroupFounding {
                    at_genesis: Field::new(Self::KIND, "at_genesis").narrow(founding.at_genesis)?,
                    total: Field::new(Self::KIND, "total").narrow(founding.total)?,
                    voters: founding.voters.into_iter().map(Into::into).collect(),
                }),
                None => None,
            },
            bucket_counts: message.bucket_counts,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeRow(pub(crate) StorageNode);

impl Record for NodeRow {
    const KIND: &'static str = "NodeRecord";
    type Message = proto::NodeRecord;

    fn to_message(&self) -> proto::NodeRecord {
        proto::NodeRecord {
            node: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::NodeRecord) -> Result<Self, DecodeError> {
        Field::new(Self::KIND, "node")
            .decode(message.node)
            .map(Self)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MetaNodeRow(pub(crate) MetaNode);

impl Record for MetaNodeRow {
    const KIND: &'static str = "MetaNodeRecord";
    type Message = proto::MetaNodeRecord;

    fn to_message(&self) -> proto::MetaNodeRecord {
        proto::MetaNodeRecord {
            node: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::MetaNodeRecord) -> Result<Self, DecodeError> {
        let node = Field::new(Self::KIND, "node").required(message.node)?;
        Ok(Self(node.into()))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DiskRow(pub(crate) Disk);

impl Record for DiskRow {
    const KIND: &'static str = "DiskRecord";
    type Message = proto::DiskRecord;

    fn to_message(&self) -> proto::DiskRecord {
        proto::DiskRecord {
            disk: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::DiskRecord) -> Result<Self, DecodeError> {
        Field::new(Self::KIND, "disk")
            .decode(message.disk)
            .map(Self)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PoolRow(pub(crate) Pool);

impl Record for PoolRow {
    const KIND: &'static str = "PoolRecord";
    type Message = proto::PoolRecord;

    fn to_message(&self) -> proto::PoolRecord {
        proto::PoolRecord {
            pool: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::PoolRecord) -> Result<Self, DecodeError> {
        Field::new(Self::KIND, "pool")
            .decode(message.pool)
            .map(Self)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacementGroupRow(pub(crate) PlacementGroup);

impl Record for PlacementGroupRow {
    const KIND: &'static str = "PlacementGroupRecord";
    type Message = proto::PlacementGroupRecord;

    fn to_message(&self) -> proto::PlacementGroupRecord {
        proto::PlacementGroupRecord {
            placement_group: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::PlacementGroupRecord) -> Result<Self, DecodeError> {
        let at = Field::new(Self::KIND, "placement_group");
        at.decode(message.placement_group).map(Self)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterKeyRow(pub(crate) ClusterKey);

impl Record for ClusterKeyRow {
    const KIND: &'static str = "ClusterKeyRecord";
    type Message = proto::ClusterKeyRecord;

    fn to_message(&self) -> proto::ClusterKeyRecord {
        proto::ClusterKeyRecord {
            key: Some((&self.0).into()),
        }
    }

    fn from_message(message: proto::ClusterKeyRecord) -> Result<Self, DecodeError> {
        let key = Field::new(Self::KIND, "key").required(message.key)?;
        Ok(Self(key.into()))
    }
}
