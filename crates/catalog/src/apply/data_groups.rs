//! Adds data groups, and chooses the group of a new bucket.

use cairn_types::id::{BucketId, GroupId, NodeId};
use cairn_types::namespace::MAX_DATA_GROUPS;

use super::context::CommandContext;
use super::limits;
use super::topology::conflict;
use crate::error::Error;
use crate::record::cluster::{ClusterRow, GroupFounding, MetaNodeRow};
use crate::record::directory::RangeLocationRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Unit in which the sizes of groups are compared. Smaller differences come from write buffers.
const SIZE_UNIT_BYTES: u64 = 64 << 20;

/// Maximum number of existing buckets that the first choice by load counts.
const MAX_COUNTED_BUCKETS: usize = 100_000;

/// Records the founding of further groups. The record cannot change until they are open, so all nodes found
/// them with the same voters.
pub(super) fn add(
    context: &mut CommandContext<'_>,
    cluster: &mut ClusterRow,
    total: u16,
    voters: &[NodeId],
) -> Result<(), Error> {
    limits::require(
        total <= MAX_DATA_GROUPS,
        "a cluster can have at most 1000 data groups",
    )?;
    let in_use = cluster.info.data_group_count;
    let last = cluster.founding.as_ref();
    let requested = last.map_or(in_use, |last| last.total.max(in_use));
    if total == requested {
        return Ok(());
    }
    if requested > in_use {
        let reason = format!("the cluster is still growing to {requested} data groups");
        return Err(conflict(&reason).into());
    }
    if total < in_use {
        return Err(conflict("data groups cannot be removed").into());
    }
    let rows: Vec<MetaNodeRow> = record::all(context.rows(), &key::root::meta_nodes())?;
    let nodes = rows.into_iter().map(|row| row.0);
    let registered: Vec<_> = nodes.filter(|node| node.is_voter).collect();
    if voters.is_empty() || !registered.iter().map(|node| &node.id).eq(voters) {
        let reason = "a metadata node is joining or leaving: repeat the command afterwards";
        return Err(conflict(reason).into());
    }
    cluster.founding = Some(GroupFounding {
        at_genesis: last.map_or(in_use, |last| last.at_genesis),
        total,
        voters: registered,
    });
    context.put(key::root::cluster(), &*cluster);
    Ok(())
}

/// Puts the founded groups into use. Returns whether `cluster` has changed.
pub(super) fn open(cluster: &mut ClusterRow, total: u16) -> Result<bool, Error> {
    if total <= cluster.info.data_group_count {
        return Ok(false);
    }
    if cluster.founding.as_ref().map(|last| last.total) != Some(total) {
        return Err(conflict("these data groups were not added").into());
    }
    cluster.info.data_group_count = total;
    Ok(true)
}

/// Returns the group for a new bucket, and counts the bucket in `cluster`.
///
/// The load of a group is its size plus the average size of a bucket for each of its buckets, because empty
/// buckets may grow. Groups with equal loads take turns.
pub(super) fn assign(
    store: &dyn Store,
    cluster: &mut ClusterRow,
    bucket: BucketId,
    candidates: &[(GroupId, u64)],
) -> Result<GroupId, StoreError> {
    let group_count = cluster.info.data_group_count.max(1);
    let index = u16::try_from(bucket.get() % u64::from(group_count));
    let in_turn = GroupId::new(index.expect("a remainder modulo a u16 fits into a u16") + 1);
    let counts = &mut cluster.bucket_counts;
    if counts.is_empty() {
        if candidates.is_empty() {
            return Ok(in_turn);
        }
        *counts = count_buckets(store, group_count)?;
    }
    counts.resize(group_count.into(), 0);
    let size: u64 = candidates
        .iter()
        .map(|(_, bytes)| bytes / SIZE_UNIT_BYTES)
        .sum();
    let buckets: u64 = counts.iter().sum();
    let loads = candidates.iter().filter_map(|&(group, bytes)| {
        // Multiplied by the number of buckets, so that the average needs no division.
        let stored = (bytes / SIZE_UNIT_BYTES).saturating_mul(buckets);
        let expected = (*count_of(counts, group)?).saturating_mul(size.max(buckets));
        Some((stored.saturating_add(expected), group < in_turn, group))
    });
    let group = loads.min().map_or(in_turn, |(_, _, group)| group);
    if let Some(count) = count_of(counts, group) {
        *count += 1;
    }
    Ok(group)
}

/// Takes a deleted bucket out of the count of its group, if buckets are counted.
pub(super) fn release(context: &mut CommandContext<'_>, group: GroupId) -> Result<(), StoreError> {
    if let Some(mut cluster) = context.get(&key::root::cluster())?
        && let Some(count) = count_of(&mut cluster.bucket_counts, group)
    {
        *count = count.saturating_sub(1);
        context.put(key::root::cluster(), &cluster);
    }
    Ok(())
}

fn count_buckets(store: &dyn Store, group_count: u16) -> Result<Vec<u64>, StoreError> {
    let mut counts = vec![0; group_count.into()];
    let mut table = key::root::range_locations_of(BucketId::new(0));
    table.truncate(1);
    for (_, row) in record::scan::<RangeLocationRow>(store, &table, &table, MAX_COUNTED_BUCKETS)? {
        if let Some(count) = count_of(&mut counts, row.group) {
            *count += 1;
        }
    }
    Ok(counts)
}

fn count_of(counts: &mut [u64], group: GroupId) -> Option<&mut u64> {
    counts.get_mut(usize::from(group.get()).checked_sub(1)?)
}
