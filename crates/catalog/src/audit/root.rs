//! Consistency rules of the root group.

use cairn_types::namespace::root::BucketState;
use cairn_types::settings::InitialSettings;
use cairn_types::storage_class::ClassTarget;

use super::{Row, maintenance};
use crate::key::root::RootKey;
use crate::record::account::{AccountIdRow, AccountRow, IdentitiesRow};
use crate::record::cluster::{
    ClusterKeyRow, ClusterRow, DiskRow, MetaNodeRow, NodeRow, PlacementGroupRow, PoolRow,
};
use crate::record::directory::{BucketNameRow, DirectoryRow, RangeLocationRow};
use crate::store::StoreError;
use crate::{key, record};

pub(super) fn check(row: &mut Row<'_, '_>, key: &RootKey) -> Result<(), StoreError> {
    let cluster: Option<ClusterRow> = row.get(&key::root::cluster())?;
    row.require(cluster.is_some(), "the cluster is missing");
    match key {
        RootKey::Cluster => check_cluster(row)?,
        RootKey::ClusterKey(name) => {
            let ClusterKeyRow(stored) = row.decode()?;
            row.require(stored.name == *name, "a cluster key has another name");
        }
        RootKey::Node(id) => {
            let node: NodeRow = row.decode()?;
            row.require(
                node.0.id == *id,
                "the id in a row differs from the id in its key",
            );
        }
        RootKey::Disk(id) => {
            let disk: DiskRow = row.decode()?;
            row.require(
                disk.0.id == *id,
                "the id in a row differs from the id in its key",
            );
            let node = key::root::node(disk.0.node);
            row.require_row(&node, "the node of a disk is missing")?;
        }
        RootKey::Pool(id) => {
            let pool: PoolRow = row.decode()?;
            row.require(
                pool.0.id == *id,
                "the id in a row differs from the id in its key",
            );
        }
        RootKey::PlacementGroup(id) => {
            let group: PlacementGroupRow = row.decode()?;
            row.require(
                group.0.id == *id,
                "the id in a row differs from the id in its key",
            );
            let is_counted = cluster.is_some_and(|cluster| *id <= cluster.last_placement_group);
            row.require(is_counted, "an id is higher than the last assigned id");
            let pool = key::root::pool(group.0.pool);
            row.require_row(&pool, "the pool of a placement group is missing")?;
            for disk in &group.0.members {
                let disk = key::root::disk(*disk);
                row.require_row(&disk, "a disk of a placement group is missing")?;
            }
        }
        RootKey::Directory(_)
        | RootKey::BucketName(_)
        | RootKey::RangeLocation(..)
        | RootKey::PendingBucket(_)
        | RootKey::OwnedBucket(..) => check_bucket(row, cluster.as_ref(), key)?,
        RootKey::MetaNode(id) => {
            let node: MetaNodeRow = row.decode()?;
            row.require(
                node.0.id == *id,
                "the id in a row differs from the id in its key",
            );
        }
        RootKey::RetiredMetaNode(id) => {
            let node = row.get(&key::root::meta_node(*id))?;
            row.require(node.is_none(), "a retired node still exists");
        }
        RootKey::Identities | RootKey::Account(_) | RootKey::Email(_) | RootKey::AccessKey(_) => {
            check_account(row, key)?;
        }
        RootKey::Maintenance(key) => maintenance::check(row, key)?,
    }
    Ok(())
}

fn check_cluster(row: &mut Row<'_, '_>) -> Result<(), StoreError> {
    let cluster: ClusterRow = row.decode()?;
    if cluster.write_pool.get() != 0 {
        let pool = key::root::pool(cluster.write_pool);
        row.require_row(&pool, "the write pool is missing")?;
    }
    for target in cluster.storage_classes.values() {
        if let ClassTarget::Pool(pool) = target {
            let pool = row.get(&key::root::pool(*pool))?;
            let is_for_classes = pool.is_some_and(|pool| pool.0.disk_class.is_some());
            row.require(is_for_classes, "the pool of a storage class is missing");
        }
    }
    let keys: Vec<ClusterKeyRow> = record::all(row.audit.store, &key::root::cluster_keys())?;
    let is_counted = u32::try_from(keys.len()) == Ok(cluster.cluster_key_count);
    let problem = "the count of cluster keys differs from the number of rows";
    row.require(is_counted, problem);
    Ok(())
}

/// Checks the rows of accounts and their access keys.
fn check_account(row: &mut Row<'_, '_>, key: &RootKey) -> Result<(), StoreError> {
    match key {
        RootKey::Identities => {
            let counted = row.decode::<IdentitiesRow>()?.account_count;
            let table = key::root::accounts();
            let accounts = record::scan::<AccountRow>(row.audit.store, &table, &table, usize::MAX)?;
            let is_counted = u32::try_from(accounts.len()) == Ok(counted);
            row.require(
                is_counted,
                "the account count differs from the number of accounts",
            );
        }
        RootKey::Account(id) => {
            let AccountRow(entry) = row.decode()?;
            row.require(
                entry.account.id == *id,
                "the id in a row differs from the id in its key",
            );
            row.require_row(&key::root::identities(), "the account count is missing")?;
            let email = entry.account.email.as_ref();
            let names = email.map(|email| key::root::email(&email.to_lowercase()));
            let keys = entry.keys.iter().map(|key| key::root::access_key(&key.id));
            for name in names.into_iter().chain(keys) {
                let owner = row.get(&name)?.map(|owner| owner.account);
                let refers_back = owner.as_ref() == Some(id);
                row.require(
                    refers_back,
                    "an e-mail address or access key does not refer to its account",
                );
            }
        }
        RootKey::Email(email) => {
            let owner = owner(row)?;
            let has = owner.is_some_and(|AccountRow(entry)| {
                entry
                    .account
                    .email
                    .is_some_and(|own| own.to_lowercase() == *email)
            });
            row.require(
                has,
                "an e-mail address refers to an account with another address",
            );
        }
        RootKey::AccessKey(id) => {
            let owner = owner(row)?;
            let has =
                owner.is_some_and(|AccountRow(entry)| entry.keys.iter().any(|key| key.id == *id));
            row.require(has, "an access key refers to an account without that key");
        }
        _ => {}
    }
    Ok(())
}

/// Returns the account that an e-mail address or access key refers to.
fn owner(row: &Row<'_, '_>) -> Result<Option<AccountRow>, StoreError> {
    let account = row.decode::<AccountIdRow>()?.account;
    row.get(&key::root::account(&account))
}

/// Checks the rows of the bucket directory and the locations of key ranges.
fn check_bucket(
    row: &mut Row<'_, '_>,
    cluster: Option<&ClusterRow>,
    key: &RootKey,
) -> Result<(), StoreError> {
    match key {
        RootKey::Directory(name) => {
            let entry: DirectoryRow = row.decode()?;
            let stored = row.get(&key::root::bucket_name(entry.bucket))?;
            let refers_back = stored.is_some_and(|stored| stored.name.as_str() == name);
            row.require(
                refers_back,
                "a bucket does not refer to its name in the directory",
            );
            let is_counted = cluster.is_some_and(|cluster| entry.bucket <= cluster.last_bucket);
            row.require(is_counted, "an id is higher than the last assigned id");
            let first = key::root::range_location(entry.bucket, "");
            row.require_row(&first, "a bucket lacks its first key range")?;
            let owned = key::root::owned_bucket(&entry.owner, name);
            row.require_row(&owned, "a bucket is missing from its owner's index")?;
            let is_made = entry.state == BucketState::Creating;
            let problem = "a created bucket still has initial settings in the directory";
            row.require(
                is_made || entry.initial == InitialSettings::default(),
                problem,
            );
            if entry.state == BucketState::Creating {
                let unopened = key::root::pending_bucket(entry.bucket);
                row.require_row(
                    &unopened,
                    "a bucket being created is missing from the pending buckets",
                )?;
            }
        }
        RootKey::BucketName(bucket) => {
            let name = row.decode::<BucketNameRow>()?.name;
            let stored = row.get(&key::root::directory(name.as_str()))?;
            let refers_back = stored.is_some_and(|stored| stored.bucket == *bucket);
            row.require(
                refers_back,
                "a directory entry does not refer to its bucket",
            );
        }
        RootKey::RangeLocation(bucket, _) => {
            row.decode::<RangeLocationRow>()?;
            let name = key::root::bucket_name(*bucket);
            row.require_row(&name, "a key range belongs to a missing bucket")?;
        }
        RootKey::OwnedBucket(owner, name) => {
            let stored = row.get(&key::root::directory(name))?;
            let is_its_own = stored.is_some_and(|stored| stored.owner == *owner);
            row.require(is_its_own, "a bucket is indexed under the wrong owner");
        }
        RootKey::PendingBucket(bucket) => {
            let name = row.get(&key::root::bucket_name(*bucket))?;
            let entry = match name {
                Some(name) => row.get(&key::root::directory(name.name.as_str()))?,
                None => None,
            };
            let is_made = entry.is_some_and(|entry| entry.state == BucketState::Creating);
            row.require(is_made, "a pending bucket is not being created");
        }
        _ => {}
    }
    Ok(())
}
