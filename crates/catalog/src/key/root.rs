//! Keys of the tables of the root group.

use cairn_types::account::{AccessKeyId, CanonicalId};
use cairn_types::cluster::{ChangedIds, Controls, DiskCondition, MemberMove};
use cairn_types::id::{BucketId, DiskId, Epoch, NodeId, PlacementGroupId, PoolId};

use super::{IndexRow, KeyReader, RowKey, text};
use crate::record::account::{AccountIdRow, AccountRow, IdentitiesRow};
use crate::record::cluster::{
    ClusterKeyRow, ClusterRow, DiskRow, MetaNodeRow, NodeRow, PlacementGroupRow, PoolRow,
};
use crate::record::directory::{BucketNameRow, DirectoryRow, RangeLocationRow};
use crate::record::maintenance::WorkRow;
use crate::store::StoreError;

const CLUSTER: u8 = 0x40;
const NODES: u8 = 0x41;
const DISKS: u8 = 0x42;
const POOLS: u8 = 0x43;
const PLACEMENT_GROUPS: u8 = 0x44;
const DIRECTORY: u8 = 0x45;
const BUCKET_NAMES: u8 = 0x46;
const RANGE_LOCATIONS: u8 = 0x47;
const META_NODES: u8 = 0x48;
const RETIRED_META_NODES: u8 = 0x49;
const PENDING_BUCKETS: u8 = 0x4a;
const OWNED_BUCKETS: u8 = 0x4f;
const IDENTITIES: u8 = 0x50;
const ACCOUNTS: u8 = 0x51;
const EMAILS: u8 = 0x52;
const ACCESS_KEYS: u8 = 0x53;
const DISK_CONDITIONS: u8 = 0x54;
const MOVES: u8 = 0x55;
const CONTROLS: u8 = 0x56;
const WORK_RECORDS: u8 = 0x57;
const CLUSTER_KEYS: u8 = 0x58;
const TOPOLOGY_CHANGES: u8 = 0x6e;

pub(crate) fn cluster() -> RowKey<ClusterRow> {
    RowKey::new(vec![CLUSTER])
}

pub(crate) fn node(node: NodeId) -> RowKey<NodeRow> {
    let mut bytes = nodes();
    bytes.extend(node.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all storage nodes.
pub(crate) fn nodes() -> Vec<u8> {
    vec![NODES]
}

pub(crate) fn disk(disk: DiskId) -> RowKey<DiskRow> {
    let mut bytes = disks();
    bytes.extend(disk.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all disks.
pub(crate) fn disks() -> Vec<u8> {
    vec![DISKS]
}

pub(crate) fn pool(pool: PoolId) -> RowKey<PoolRow> {
    let mut bytes = pools();
    bytes.extend(pool.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all pools.
pub(crate) fn pools() -> Vec<u8> {
    vec![POOLS]
}

pub(crate) fn placement_group(id: PlacementGroupId) -> RowKey<PlacementGroupRow> {
    let mut bytes = placement_groups();
    bytes.extend(id.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all placement groups.
pub(crate) fn placement_groups() -> Vec<u8> {
    vec![PLACEMENT_GROUPS]
}

pub(crate) fn meta_node(node: NodeId) -> RowKey<MetaNodeRow> {
    let mut bytes = meta_nodes();
    bytes.extend(node.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all metadata nodes.
pub(crate) fn meta_nodes() -> Vec<u8> {
    vec![META_NODES]
}

pub(crate) fn retired_meta_node(node: NodeId) -> RowKey<IndexRow> {
    let mut bytes = vec![RETIRED_META_NODES];
    bytes.extend(node.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Key of a bucket that is being created.
pub(crate) fn pending_bucket(bucket: BucketId) -> RowKey<IndexRow> {
    let mut bytes = pending_buckets();
    bytes.extend(bucket.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all buckets that are being created.
pub(crate) fn pending_buckets() -> Vec<u8> {
    vec![PENDING_BUCKETS]
}

/// Parses a key of the table of pending buckets. Returns `None` for a key of another table, which ends a
/// scan.
pub(crate) fn parse_pending_bucket(key: &[u8]) -> Result<Option<BucketId>, StoreError> {
    let Some(mut reader) = KeyReader::new(PENDING_BUCKETS, key) else {
        return Ok(None);
    };
    let bucket = read_bucket(&mut reader)?;
    reader.finish()?;
    Ok(Some(bucket))
}

pub(crate) fn directory(name: &str) -> RowKey<DirectoryRow> {
    RowKey::new(directory_prefix(name))
}

/// Prefix of the keys of all directory rows whose bucket name starts with `prefix`.
pub(crate) fn directory_prefix(prefix: &str) -> Vec<u8> {
    let mut bytes = vec![DIRECTORY];
    bytes.extend(prefix.as_bytes());
    bytes
}

/// Extracts the bucket name from the key of a directory row.
pub(crate) fn parse_directory(key: &[u8]) -> Result<String, StoreError> {
    KeyReader::new(DIRECTORY, key)
        .ok_or(StoreError::Key { table: DIRECTORY })?
        .read_rest()
}

pub(crate) fn owned_bucket(owner: &str, name: &str) -> RowKey<IndexRow> {
    RowKey::new(owned_buckets(owner, name))
}

/// Key prefix that selects the buckets of `owner` whose names start with `prefix`.
pub(crate) fn owned_buckets(owner: &str, prefix: &str) -> Vec<u8> {
    let mut bytes = vec![OWNED_BUCKETS];
    text::push(&mut bytes, owner);
    bytes.extend(prefix.as_bytes());
    bytes
}

/// Parses a key of the table of owned buckets, and returns the bucket name.
pub(crate) fn parse_owned_bucket(key: &[u8]) -> Result<String, StoreError> {
    let reader = KeyReader::new(OWNED_BUCKETS, key);
    let mut reader = reader.ok_or(StoreError::Key {
        table: OWNED_BUCKETS,
    })?;
    reader.read_text()?;
    reader.read_rest()
}

pub(crate) fn bucket_name(bucket: BucketId) -> RowKey<BucketNameRow> {
    let mut bytes = vec![BUCKET_NAMES];
    bytes.extend(bucket.get().to_be_bytes());
    RowKey::new(bytes)
}

pub(crate) fn range_location(bucket: BucketId, start: &str) -> RowKey<RangeLocationRow> {
    let mut bytes = range_locations_of(bucket);
    text::push(&mut bytes, start);
    RowKey::new(bytes)
}

/// Prefix of the keys of all range locations of a bucket.
pub(crate) fn range_locations_of(bucket: BucketId) -> Vec<u8> {
    let mut bytes = vec![RANGE_LOCATIONS];
    bytes.extend(bucket.get().to_be_bytes());
    bytes
}

/// Parses a key of the table of range locations, and returns the first object key of the range.
pub(crate) fn parse_range_location(key: &[u8]) -> Result<String, StoreError> {
    let mut reader = KeyReader::new(RANGE_LOCATIONS, key).ok_or(StoreError::Key {
        table: RANGE_LOCATIONS,
    })?;
    reader.read::<8>()?;
    let start = reader.read_text()?;
    reader.finish()?;
    Ok(start)
}

pub(crate) fn identities() -> RowKey<IdentitiesRow> {
    RowKey::new(vec![IDENTITIES])
}

pub(crate) fn account(id: &CanonicalId) -> RowKey<AccountRow> {
    let mut bytes = accounts();
    bytes.extend(id.as_str().as_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all accounts.
pub(crate) fn accounts() -> Vec<u8> {
    vec![ACCOUNTS]
}

/// Key of the row that maps a lowercase e-mail address to its account.
pub(crate) fn email(lowercase: &str) -> RowKey<AccountIdRow> {
    let mut bytes = vec![EMAILS];
    bytes.extend(lowercase.as_bytes());
    RowKey::new(bytes)
}

pub(crate) fn access_key(id: &AccessKeyId) -> RowKey<AccountIdRow> {
    let mut bytes = vec![ACCESS_KEYS];
    bytes.extend(id.as_str().as_bytes());
    RowKey::new(bytes)
}

pub(crate) fn disk_condition(disk: DiskId) -> RowKey<DiskCondition> {
    let mut bytes = disk_conditions();
    bytes.extend(disk.get().to_be_bytes());
    RowKey::new(bytes)
}

/// Prefix of the keys of all conditions of disks.
pub(crate) fn disk_conditions() -> Vec<u8> {
    vec![DISK_CONDITIONS]
}

pub(crate) fn member_move(group: PlacementGroupId, shard: u8) -> RowKey<MemberMove> {
    let mut bytes = moves_of(group);
    bytes.push(shard);
    RowKey::new(bytes)
}

/// Prefix of the keys of the moves of one placement group.
pub(crate) fn moves_of(group: PlacementGroupId) -> Vec<u8> {
    let mut bytes = moves();
    bytes.extend(group.get().to_be_bytes());
    bytes
}

/// Prefix of the keys of all moves.
pub(crate) fn moves() -> Vec<u8> {
    vec![MOVES]
}

pub(crate) fn controls() -> RowKey<Controls> {
    RowKey::new(vec![CONTROLS])
}

/// Key of the changes that ended an epoch. The row is overwritten 2,048 epochs later.
pub(crate) fn topology_changes(since: Epoch) -> RowKey<ChangedIds> {
    let mut bytes = vec![TOPOLOGY_CHANGES];
    bytes.extend((since.get() % 2_048).to_be_bytes());
    RowKey::new(bytes)
}

/// Adds the storage node, disk or placement group that a row belongs to, if any, to `changed`.
pub(crate) fn add_owner(key: &[u8], changed: &mut ChangedIds) -> Result<(), StoreError> {
    let Some((&table, rest)) = key.split_first() else {
        return Ok(());
    };
    let mut reader = KeyReader { table, rest };
    match table {
        NODES => changed.nodes.insert(read_node(&mut reader)?),
        DISKS | DISK_CONDITIONS => {
            let id = reader.read().map(u128::from_be_bytes)?;
            changed.disks.insert(DiskId::new(id))
        }
        PLACEMENT_GROUPS | MOVES => {
            let id = reader.read().map(u32::from_be_bytes)?;
            changed.groups.insert(PlacementGroupId::new(id))
        }
        _ => false,
    };
    Ok(())
}

pub(crate) fn work_record(name: &str) -> RowKey<WorkRow> {
    RowKey::new(work_records(name))
}

/// Prefix of the keys of all work records whose names start with `prefix`.
pub(crate) fn work_records(prefix: &str) -> Vec<u8> {
    let mut bytes = vec![WORK_RECORDS];
    bytes.extend(prefix.as_bytes());
    bytes
}

/// Returns the name of a work record from the bytes of its key that follow [`work_records`] of `prefix`.
pub(crate) fn parse_work_record(prefix: &str, suffix: &[u8]) -> Result<String, StoreError> {
    let reader = KeyReader {
        table: WORK_RECORDS,
        rest: suffix,
    };
    Ok(format!("{prefix}{}", reader.read_rest()?))
}

pub(crate) fn cluster_key(name: &str) -> RowKey<ClusterKeyRow> {
    let mut bytes = cluster_keys();
    bytes.extend(name.as_bytes());
    RowKey::new(bytes)
}

/// Prefix of the row keys of all cluster keys.
pub(crate) fn cluster_keys() -> Vec<u8> {
    vec![CLUSTER_KEYS]
}

/// Key of a row of the root group, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RootKey {
    Cluster,
    Node(NodeId),
    Disk(DiskId),
    Pool(PoolId),
    PlacementGroup(PlacementGroupId),
    Directory(String),
    BucketName(BucketId),
    RangeLocation(BucketId, String),
    MetaNode(NodeId),
    RetiredMetaNode(NodeId),
    PendingBucket(BucketId),
    OwnedBucket(String, String),
    Identities,
    Account(CanonicalId),
    Email(String),
    AccessKey(AccessKeyId),
    Maintenance(MaintenanceKey),
    ClusterKey(String),
}

/// Key of a row of the maintenance state or of a work record, parsed.
#[cfg(feature = "audit")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MaintenanceKey {
    DiskCondition(DiskId),
    Move(PlacementGroupId, u8),
    Controls,
    WorkRecord(String),
    TopologyChanges,
}

#[cfg(feature = "audit")]
impl RootKey {
    /// Parses a key of one of the root group's tables. Returns `None` for a key of any other table.
    pub(crate) fn parse(key: &[u8]) -> Result<Option<Self>, StoreError> {
        let Some((&table, rest)) = key.split_first() else {
            return Ok(None);
        };
        let mut reader = KeyReader { table, rest };
        let parsed = match table {
            CLUSTER => Self::Cluster,
            NODES => Self::Node(read_node(&mut reader)?),
            DISKS => Self::Disk(reader.read().map(u128::from_be_bytes).map(DiskId::new)?),
            POOLS => Self::Pool(reader.read().map(u32::from_be_bytes).map(PoolId::new)?),
            PLACEMENT_GROUPS => {
                let id = reader.read().map(u32::from_be_bytes)?;
                Self::PlacementGroup(PlacementGroupId::new(id))
            }
            DIRECTORY => return Ok(Some(Self::Directory(reader.read_rest()?))),
            OWNED_BUCKETS => {
                let owner = reader.read_text()?;
                return Ok(Some(Self::OwnedBucket(owner, reader.read_rest()?)));
            }
            BUCKET_NAMES => Self::BucketName(read_bucket(&mut reader)?),
            RANGE_LOCATIONS => Self::RangeLocation(read_bucket(&mut reader)?, reader.read_text()?),
            META_NODES => Self::MetaNode(read_node(&mut reader)?),
            RETIRED_META_NODES => Self::RetiredMetaNode(read_node(&mut reader)?),
            PENDING_BUCKETS => Self::PendingBucket(read_bucket(&mut reader)?),
            IDENTITIES => Self::Identities,
            ACCOUNTS => {
                let id = CanonicalId::parse(&reader.read_rest()?);
                let id = id.map_err(|_| StoreError::Key { table })?;
                return Ok(Some(Self::Account(id)));
            }
            EMAILS => return Ok(Some(Self::Email(reader.read_rest()?))),
            ACCESS_KEYS => {
                let id = AccessKeyId::parse(&reader.read_rest()?);
                let id = id.map_err(|_| StoreError::Key { table })?;
                return Ok(Some(Self::AccessKey(id)));
            }
            DISK_CONDITIONS => {
                let disk = reader.read().map(u128::from_be_bytes).map(DiskId::new)?;
                Self::Maintenance(MaintenanceKey::DiskCondition(disk))
            }
            MOVES => {
                let group = PlacementGroupId::new(reader.read().map(u32::from_be_bytes)?);
                let [shard] = reader.read()?;
                Self::Maintenance(MaintenanceKey::Move(group, shard))
            }
            CONTROLS => Self::Maintenance(MaintenanceKey::Controls),
            TOPOLOGY_CHANGES => {
                reader.read::<8>()?;
                Self::Maintenance(MaintenanceKey::TopologyChanges)
            }
            WORK_RECORDS => {
                let key = MaintenanceKey::WorkRecord(reader.read_rest()?);
                return Ok(Some(Self::Maintenance(key)));
            }
            CLUSTER_KEYS => return Ok(Some(Self::ClusterKey(reader.read_rest()?))),
            _ => return Ok(None),
        };
        reader.finish()?;
        Ok(Some(parsed))
    }
}

fn read_node(reader: &mut KeyReader<'_>) -> Result<NodeId, StoreError> {
    reader.read().map(u64::from_be_bytes).map(NodeId::new)
}

fn read_bucket(reader: &mut KeyReader<'_>) -> Result<BucketId, StoreError> {
    reader.read().map(u64::from_be_bytes).map(BucketId::new)
}
