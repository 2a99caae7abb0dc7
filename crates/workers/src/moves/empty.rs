//! Removes empty placement groups that hold on to a leaving disk, if their pool is no longer written.
//!
//! No blob may ever be committed in a removed group. So its disks are first fenced with an epoch that no
//! gateway has, the blobs on them are condemned, and the metadata is checked again. If the group stays after
//! all, its epoch has to catch up with the fences, or nothing could be written to it again. A work record
//! marks the fences until then, in case the coordinator dies in between.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_cluster_client::QueryError;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{PlacementGroup, Profile};
use cairn_types::id::{BlobId, DiskId, Epoch, PlacementGroupId};
use cairn_types::namespace::MaintenanceMutation;

use super::is_given_up;
use super::stale::{by_existing_data_group, may_clear, next_page};
use crate::backup;
use crate::coordinator::{StepError, Term};

/// Start of the names of the work records that mark fences. Group and epoch follow, separated by a slash.
const FENCE_PREFIX: &str = "fence/";

/// Removes a group if it has no blobs. Returns whether it has done so, or only waits for the lease of a backup.
///
/// # Errors
/// When a disk or a metadata group does not reply. The caller must then call `lift_leftover_fences`.
pub(super) async fn remove(
    term: &Term<'_>,
    layout: &Layout,
    group: &PlacementGroup,
    profile: Profile,
) -> Result<bool, StepError> {
    let (reachable, others): (Vec<DiskId>, Vec<DiskId>) = layout
        .holders(group.id)
        .into_iter()
        .partition(|disk| may_clear(term, *disk));
    // Every write that can be committed has a shard on a disk that will be fenced, or only on lost disks.
    let sees_all_writes = others.len() < profile.narrow().write_quorum()
        || others.iter().all(|disk| is_given_up(term, layout, *disk));
    if !sees_all_writes
        || layout.controls().is_collector_off
        || has_blobs(term, layout, group.id).await?
        || backup::is_holding_for_long(&term.blobs).await
    {
        return Ok(false);
    }
    if term.leases.is_held().await? {
        return Ok(true);
    }
    let fence = record_fence(term, group).await?;
    let is_sealed = seal(term, group.id, fence, &reachable).await?;
    // A data group may have been added before the fences.
    let layout = term.topology.refresh().await?;
    let is_empty = is_sealed
        && !layout.controls().is_collector_off
        && !has_blobs(term, &layout, group.id).await?;
    if is_empty && !term.leases.is_held().await? {
        let removal = MaintenanceMutation::RemovePlacementGroup {
            group: group.id,
            epoch: group.epoch,
        };
        term.change(removal).await?;
        tracing::info!(group = %group.id, "removed an empty placement group");
        for disk in reachable {
            let dropping = term.shards.drop_placement_group(disk, group.id, fence);
            dropping.await?;
        }
    }
    lift_leftover_fences(term).await?;
    Ok(is_empty)
}

/// Records that the disks of a group are about to be fenced for its removal, and returns the epoch of the fences.
pub(super) async fn record_fence(
    term: &Term<'_>,
    group: &PlacementGroup,
) -> Result<Epoch, StepError> {
    let name = format!("{FENCE_PREFIX}{}/{}", group.id.get(), group.epoch.get());
    term.records.put(&name, Bytes::from_static(b"1")).await?;
    Ok(Epoch::new(group.epoch.get() + 1))
}

/// Advances the epoch of each group that was fenced for a removal which has not happened.
///
/// # Errors
/// When the root group does not reply.
pub(super) async fn lift_leftover_fences(term: &Term<'_>) -> Result<(), StepError> {
    for record in term.records.list(FENCE_PREFIX).await? {
        let layout = term.topology.refresh().await?;
        if let Some((group, epoch)) = parse_fence(&record.name)
            && layout.placement_group(group).map(|group| group.epoch) == Some(epoch)
        {
            term.change(MaintenanceMutation::AdvanceGroupEpoch { group, epoch })
                .await?;
        }
        term.records.delete(&record.name).await?;
    }
    Ok(())
}

fn parse_fence(name: &str) -> Option<(PlacementGroupId, Epoch)> {
    let (group, epoch) = name.strip_prefix(FENCE_PREFIX)?.split_once('/')?;
    let group = PlacementGroupId::new(group.parse().ok()?);
    Some((group, Epoch::new(epoch.parse().ok()?)))
}

/// Fences `disks`, and condemns the unreferenced blobs that they have in the group. Returns `false` if a write
/// is still open, or a blob is referenced or kept for the backup.
async fn seal(
    term: &Term<'_>,
    group: PlacementGroupId,
    fence: Epoch,
    disks: &[DiskId],
) -> Result<bool, StepError> {
    for &disk in disks {
        if term.shards.advance_epoch(disk, group, fence).await? > 0 {
            return Ok(false);
        }
    }
    for &disk in disks {
        let mut after = None;
        loop {
            let page = next_page(term, disk, after, Some(group)).await?;
            let Some(last) = page.last() else {
                break;
            };
            after = Some(last.blob);
            let live = page.iter().filter(|listed| !listed.is_removed);
            let blobs: BTreeSet<BlobId> = live.map(|listed| listed.blob).collect();
            for (data_group, blobs) in by_existing_data_group(term, blobs).await? {
                if term.blobs.condemn(data_group, &blobs).await?.len() < blobs.len() {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

pub(super) async fn has_blobs(
    term: &Term<'_>,
    layout: &Layout,
    group: PlacementGroupId,
) -> Result<bool, QueryError> {
    for &data_group in &layout.topology().data_groups {
        let mut next = Some(BlobId::new(group, data_group, 0, 0));
        while let Some(from) = next {
            let entries;
            (entries, next) = term.blobs.page(data_group, from, 1).await?;
            if !entries.is_empty() {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
