//! Edits the root group's rows for a restore, while no replica runs.
//!
//! Restored groups end at slightly different times, and disks may have seen any later history. The edits make
//! the bucket directory agree with the data groups, and move every counter beyond that history. They use the
//! current time for this, because the lost values are unknown but have grown more slowly than time.

pub(crate) mod feed;
pub(crate) mod quota;
pub(crate) mod storage;

use std::collections::BTreeMap;

use cairn_types::cluster::MetaNode;
use cairn_types::id::{BucketId, Epoch, GroupId, PlacementGroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::MAINTENANCE_VERSION;
use cairn_types::namespace::root::BucketState;
use cairn_types::settings::InitialSettings;
use cairn_types::time::Timestamp;

use crate::key::{self, RowKey};
use crate::query::directory::entry_by_id;
use crate::record::bucket::BucketRow;
use crate::record::cluster::{MetaNodeRow, PlacementGroupRow};
use crate::record::directory::{BucketNameRow, DirectoryRow, RangeLocationRow};
use crate::record::{self, Record};
use crate::store::{Store, StoreError, Txn};

/// Bucket as a data group stores it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredBucket {
    /// Data group with the bucket's keys.
    pub group: GroupId,
    /// Id, which the directory may lack.
    pub bucket: BucketId,
    /// Name with which the bucket was created.
    pub name: BucketName,
    /// Epoch of the last step of a creation or deletion. In [`RestoredRoot`], the epoch for the next step.
    pub epoch: Epoch,
    /// Whether a deletion has blocked writes.
    pub is_fenced: bool,
}

/// Changes that [`restore_root`] made to the directory, and the steps that data groups still have to apply.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RestoredRoot {
    /// Buckets that were caught in a creation or deletion, and are active now. Each must be unfenced.
    pub reopened: Vec<StoredBucket>,
    /// Buckets whose deletion was committed. Each must be purged and drained.
    pub deleted: Vec<StoredBucket>,
    /// Buckets that left the directory, because their data group lacks them.
    pub dropped: Vec<BucketName>,
    /// Buckets that only their data group had, with their new names in the directory.
    pub adopted: Vec<BucketName>,
}

/// Returns all buckets of a data group.
///
/// # Errors
/// The rows cannot be read.
pub fn stored_buckets(store: &dyn Store, group: GroupId) -> Result<Vec<StoredBucket>, StoreError> {
    let mut table = key::data::bucket(BucketId::new(0)).into_bytes();
    table.truncate(1);
    let rows = all::<BucketRow>(store, &table)?.into_iter();
    rows.map(|(id, row)| {
        let id = id.try_into().map_err(|_| StoreError::Inconsistent {
            reason: "the key of a bucket has no id",
        })?;
        Ok(StoredBucket {
            group,
            bucket: BucketId::new(u64::from_be_bytes(id)),
            name: row.name,
            epoch: row.epoch,
            is_fenced: row.is_fenced,
        })
    })
    .collect()
}

/// Makes `node` the only metadata node, raises all epochs and ids, and reconciles the directory with `stored`,
/// the buckets of all data groups. Adopted buckets belong to `root_user`.
///
/// # Errors
/// The rows cannot be read, or contain no cluster.
pub fn restore_root(
    txn: &mut dyn Txn,
    node: MetaNode,
    stored: Vec<StoredBucket>,
    root_user: &str,
    now: Timestamp,
) -> Result<RestoredRoot, StoreError> {
    let cluster = record::get(txn, &key::root::cluster())?;
    let mut cluster = cluster.ok_or(StoreError::Inconsistent {
        reason: "the root group has no cluster",
    })?;
    // The root group of a replica may lack the opening of a group that has buckets already.
    for bucket in &stored {
        cluster.info.data_group_count = cluster.info.data_group_count.max(bucket.group.get());
    }
    cluster.bucket_counts.clear();
    let restored = reconcile_buckets(txn, stored, cluster.last_bucket, root_user, now)?;

    let raised = |value: u64| value.saturating_add(1).max(now.as_millis());
    cluster.topology_epoch = Epoch::new(raised(cluster.topology_epoch.get()));
    // Adopted buckets have ids slightly above the last one.
    let last_bucket = cluster.last_bucket.get().saturating_add(1 << 32);
    cluster.last_bucket = BucketId::new(raised(last_bucket));
    let seconds = u32::try_from(now.as_secs()).unwrap_or_default();
    let last_group = cluster.last_placement_group.get().saturating_add(1 << 16);
    cluster.last_placement_group = PlacementGroupId::new(last_group.max(seconds));
    cluster.info.apply_version = cluster.info.apply_version.max(MAINTENANCE_VERSION);
    put(txn, key::root::cluster(), &cluster);
    raise_identity_version(txn, now)?;
    quota::restore_ledgers(txn, raised)?;

    // Disks refuse writes below the epoch at which a later move has fenced them.
    for (_, mut row) in all::<PlacementGroupRow>(txn, &key::root::placement_groups())? {
        row.0.epoch = Epoch::new(raised(row.0.epoch.get()));
        put(txn, key::root::placement_group(row.0.id), &row);
    }
    let former = all::<MetaNodeRow>(txn, &key::root::meta_nodes())?;
    for (_, MetaNodeRow(old)) in &former {
        txn.delete(key::root::meta_node(old.id).into_bytes());
        let retired = key::root::retired_meta_node(old.id);
        txn.put(retired.into_bytes(), bytes::Bytes::new());
    }
    // Replicas that share a process with the other roles have no address, and are not registered.
    if !node.address.is_empty() {
        put(txn, key::root::meta_node(node.id), &MetaNodeRow(node));
    }
    Ok(restored)
}

/// Advances a counter to the time in microseconds, because one command can raise it by a thousand.
fn raised_to_micros(value: u64, now: Timestamp) -> u64 {
    let micros = now.as_millis().saturating_mul(1_000);
    value.saturating_add(1).max(micros)
}

/// Makes every copy of the identities start over.
fn raise_identity_version(txn: &mut dyn Txn, now: Timestamp) -> Result<(), StoreError> {
    let raised = |value| raised_to_micros(value, now);
    let mut accounts = record::get(txn, &key::root::identities())?.unwrap_or_default();
    accounts.epoch = Epoch::new(raised(accounts.epoch.get()));
    put(txn, key::root::identities(), &accounts);
    let mut totals = record::get(txn, &key::identity::totals())?.unwrap_or_default();
    totals.revision = raised(totals.revision);
    totals.forgotten_through = totals.revision;
    put(txn, key::identity::totals(), &totals);
    Ok(())
}

fn reconcile_buckets(
    txn: &mut dyn Txn,
    stored: Vec<StoredBucket>,
    last_bucket: BucketId,
    root_user: &str,
    now: Timestamp,
) -> Result<RestoredRoot, StoreError> {
    let mut restored = RestoredRoot::default();
    let mut stored: BTreeMap<_, _> = stored.into_iter().map(|one| (one.bucket, one)).collect();
    let after = |epoch: Epoch| Epoch::new(epoch.get().saturating_add(1));
    for (_, mut row) in all::<DirectoryRow>(txn, &key::root::directory_prefix(""))? {
        let is_deleted = matches!(row.state, BucketState::Draining { .. });
        if is_deleted || !stored.contains_key(&row.bucket) {
            let name = remove_entry(txn, row.bucket)?;
            restored.dropped.extend(name.filter(|_| !is_deleted));
        } else if let Some(mut data) = stored.remove(&row.bucket)
            && (row.state != BucketState::Active || data.is_fenced || data.epoch > row.epoch)
        {
            row.epoch = after(row.epoch.max(data.epoch));
            row.state = BucketState::Active;
            row.initial = InitialSettings::default();
            txn.delete(key::root::pending_bucket(row.bucket).into_bytes());
            let name = record::get(txn, &key::root::bucket_name(row.bucket))?;
            let name = name.map_or_else(|| data.name.clone(), |row| row.name);
            put(txn, key::root::directory(name.as_str()), &row);
            data.epoch = row.epoch;
            restored.reopened.push(data);
        }
    }
    for mut data in stored.into_values() {
        data.epoch = after(data.epoch);
        if data.bucket <= last_bucket {
            restored.deleted.push(data);
        } else {
            restored.adopted.push(adopt(txn, &data, root_user, now)?);
            restored.reopened.push(data);
        }
    }
    Ok(restored)
}

/// Removes a bucket from the directory, and returns its name.
fn remove_entry(txn: &mut dyn Txn, bucket: BucketId) -> Result<Option<BucketName>, StoreError> {
    let Some(entry) = entry_by_id(txn, bucket)? else {
        return Ok(None);
    };
    let name = entry.name.as_str();
    txn.delete(key::root::directory(name).into_bytes());
    txn.delete(key::root::owned_bucket(&entry.owner, name).into_bytes());
    txn.delete(key::root::bucket_name(bucket).into_bytes());
    txn.delete(key::root::pending_bucket(bucket).into_bytes());
    for range in &entry.ranges {
        txn.delete(key::root::range_location(bucket, &range.start).into_bytes());
    }
    Ok(Some(entry.name))
}

/// Adds a bucket to the directory, and returns its name: `restored-<id>` if its own is taken.
fn adopt(
    txn: &mut dyn Txn,
    data: &StoredBucket,
    owner: &str,
    now: Timestamp,
) -> Result<BucketName, StoreError> {
    let bucket = data.bucket;
    let name = match record::get(txn, &key::root::directory(data.name.as_str()))? {
        None => data.name.clone(),
        Some(_) => BucketName::parse(&format!("restored-{bucket}"))
            .expect("a word and at most 20 digits are a valid name"),
    };
    let row = DirectoryRow {
        bucket,
        owner: owner.to_owned(),
        created: now,
        state: BucketState::Active,
        epoch: data.epoch,
        initial: InitialSettings::default(),
    };
    let location = RangeLocationRow {
        group: data.group,
        epoch: Epoch::new(1),
    };
    put(txn, key::root::directory(name.as_str()), &row);
    put(txn, key::root::range_location(bucket, ""), &location);
    let listing = key::root::owned_bucket(owner, name.as_str());
    txn.put(listing.into_bytes(), bytes::Bytes::new());
    let row = BucketNameRow { name };
    put(txn, key::root::bucket_name(bucket), &row);
    Ok(row.name)
}

fn all<R: Record>(store: &dyn Store, table: &[u8]) -> Result<Vec<(Vec<u8>, R)>, StoreError> {
    record::scan(store, table, table, usize::MAX)
}

fn put<R: Record>(txn: &mut dyn Txn, key: RowKey<R>, row: &R) {
    txn.put(key.into_bytes(), record::encode(row));
}
