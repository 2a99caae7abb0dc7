//! Listing of all that one manager holds.

use std::collections::{BTreeMap, BTreeSet};

use cairn_access_admin::buckets::ROOT_NAME;
use cairn_access_admin::buckets::due::rules_of;
use cairn_access_admin::grants::Level;
use cairn_access_admin::{AccessAdmin, quotas};
use cairn_admin_api::ChangeError;
use cairn_identity::managed::label_of;
use cairn_identity::{DEFAULT_ACCOUNT, Directory, PolicyHolder, Role, StoredGrant, User};
use cairn_types::namespace::root::BucketEntry;
use futures::future::{BoxFuture, try_join_all};

use super::model::{
    BucketGrant, HeldBucket, HeldKey, HeldPrincipal, Inventory, InventoryRequest, Owner, TokenTrust,
};
use super::ownership::Manager;
use super::restrictions::has_allowing_policy;
use crate::declaration::bucket::ExpiryRule;

/// Maximum number of buckets that are read at the same time.
const CONCURRENCY: usize = 16;

/// Owner of each bucket by the bucket's id, as a [`BucketGrant`] names it.
type BucketOwners<'a> = BTreeMap<u64, &'a str>;

/// Returns the inventory, or an error if any part cannot be read. Cost: two queries per bucket of the manager.
pub(crate) fn inventory<'a>(
    admin: &'a AccessAdmin,
    request: &'a InventoryRequest,
) -> BoxFuture<'a, Result<Inventory, ChangeError>> {
    Box::pin(async move {
        let manager = Manager::parse(&request.manager)?;
        // The identities come first, so that the bucket of a new grant is not taken for a deleted one.
        let directory = admin.users.directory().await?;
        let entries = admin.buckets.entries().await?;
        let limits = quotas::all(admin.buckets.client()).await?;
        let mut owners = Vec::new();
        let mut suspended_owners = Vec::new();
        for entry in directory.accounts().entries() {
            let account = &entry.account;
            if manager.has_owner(account) {
                owners.push(Owner {
                    id: account.id.to_string(),
                    quota: limits.get(&account.id).copied().unwrap_or_default().into(),
                    read_quota: None,
                });
                suspended_owners.extend(account.is_suspended.then(|| account.id.to_string()));
            }
        }
        let buckets = held_buckets(admin, &owners, &entries).await?;
        let root_id = admin.buckets.options().root_id.as_str();
        let principals = principals(manager, &directory, &bucket_owners(&entries, root_id));
        Ok(Inventory {
            owners,
            suspended_owners,
            buckets,
            principals,
        })
    })
}

async fn held_buckets(
    admin: &AccessAdmin,
    owners: &[Owner],
    entries: &[BucketEntry],
) -> Result<Vec<HeldBucket>, ChangeError> {
    let ids: BTreeSet<&str> = owners.iter().map(|owner| owner.id.as_str()).collect();
    let owned: Vec<&BucketEntry> = entries
        .iter()
        .filter(|entry| ids.contains(entry.owner.as_str()))
        .collect();
    let mut buckets = Vec::new();
    for batch in owned.chunks(CONCURRENCY) {
        let reads: Vec<_> = batch
            .iter()
            .map(|entry| admin.buckets.find(&entry.name))
            .collect();
        for read in try_join_all(reads).await?.into_iter().flatten() {
            // The name may have passed to somebody else since the listing.
            if ids.contains(read.bucket.owner.as_str()) {
                buckets.push(HeldBucket {
                    name: read.bucket.name.to_string(),
                    owner: read.bucket.owner.clone(),
                    id: read.bucket.bucket.get(),
                    settings_epoch: read.settings.epoch.get(),
                    has_policy: has_allowing_policy(&read.settings),
                    has_expiry: rules_of(&read.settings)
                        .iter()
                        .any(|rule| rule.id.starts_with(ExpiryRule::ID_PREFIX)),
                });
            }
        }
    }
    Ok(buckets)
}

fn bucket_owners<'a>(entries: &'a [BucketEntry], root_id: &str) -> BucketOwners<'a> {
    let mut owners = BucketOwners::new();
    for entry in entries {
        let is_of_root = entry.owner == root_id;
        let owner = if is_of_root {
            ROOT_NAME
        } else {
            entry.owner.as_str()
        };
        owners.insert(entry.bucket.get(), owner);
    }
    owners
}

fn principals(
    manager: Manager<'_>,
    directory: &Directory,
    owners: &BucketOwners<'_>,
) -> Vec<HeldPrincipal> {
    let mut principals = Vec::new();
    for user in directory.list::<User>(DEFAULT_ACCOUNT, None) {
        if manager.has_principal(&user.entity) {
            let mut held = describe(directory, user, owners);
            held.is_edited |= !user.groups.is_empty();
            held.keys.extend(user.keys.iter().map(|key| HeldKey {
                id: key.id.clone(),
                created_ms: key.created_ms,
            }));
            principals.push(held);
        }
    }
    for role in directory.list::<Role>(DEFAULT_ACCOUNT, None) {
        if manager.has_principal(&role.entity) {
            principals.push(HeldPrincipal {
                trust: TokenTrust::of(directory, role),
                ..describe(directory, role, owners)
            });
        }
    }
    principals
}

/// Describes what users and roles have in common.
fn describe<R: PolicyHolder>(
    directory: &Directory,
    record: &R,
    owners: &BucketOwners<'_>,
) -> HeldPrincipal {
    let permissions = record.permissions();
    let with_owner = |grant: &StoredGrant| {
        Some(BucketGrant {
            bucket: grant.bucket.clone(),
            folder: grant.folder.clone(),
            level: Level::of(grant.may_write),
            owner: (*owners.get(&grant.bucket_id)?).to_owned(),
        })
    };
    let mut grants: Vec<BucketGrant> = permissions.grants.iter().filter_map(with_owner).collect();
    grants.sort();
    HeldPrincipal {
        name: record.entity().name.clone(),
        arn: directory.arn(record),
        label: label_of(record.entity()).to_owned(),
        grants,
        keys: Vec::new(),
        trust: None,
        is_edited: !permissions.attached.is_empty()
            || !permissions.inline().is_empty()
            || permissions.grants.iter().any(|grant| grant.owner.is_some()),
    }
}
