//! Makes storage nodes write the shards that their disks lack.

use std::collections::{BTreeMap, BTreeSet};

use cairn_census::{BlobSurvey, Presence, ShardSurvey};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{QueryError, ShardError};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{BlobId, DiskId, GroupId};
use cairn_types::namespace::data::BlobEntry;

use super::{Backlog, Transfer, transfer, urgency_of};
use crate::coordinator::Term;

/// Result of `restore`.
#[derive(Debug, Default)]
pub(super) struct Restoration {
    /// Shards of referenced blobs that are still not intact on their member, for whatever reason.
    pub(super) lacking: BTreeSet<(BlobId, u8)>,
    /// Part of `lacking` that is worth another attempt.
    pub(super) backlog: Backlog,
    /// Number of shards that were restored.
    pub(super) restored: usize,
    pub(super) error: Option<ShardError>,
}

/// Returns whether a shard is not intact on its member, and can be restored now.
pub(super) fn is_restorable(term: &Term<'_>, blob: &BlobSurvey, shard: &ShardSurvey) -> bool {
    let (member, presence) = &shard.member;
    let is_accepted = |is_replacement| match term.disks.health(*member) {
        Some(DiskHealth::In | DiskHealth::Slow) => true,
        Some(DiskHealth::Full) => is_replacement,
        _ => false,
    };
    let is_wanted = match presence {
        Presence::Intact | Presence::Unreachable => false,
        Presence::Absent => is_accepted(false),
        Presence::Damaged(_) | Presence::Different => is_accepted(true),
    };
    is_wanted && (blob.is_readable() || shard.is_whole())
}

/// Restores the shards of `blobs` on those members that `is_selected` accepts. The blobs must have
/// been surveyed with `layout`.
///
/// # Errors
/// When a data group does not reply. Failures of disks are part of the result.
pub(super) async fn restore(
    term: &Term<'_>,
    layout: &Layout,
    blobs: &[BlobSurvey],
    is_selected: &(dyn Fn(DiskId) -> bool + Sync),
) -> Result<Restoration, QueryError> {
    let mut restoration = Restoration::default();
    let mut attempts = Vec::new();
    let mut transfers = Vec::new();
    for blob in blobs.iter().filter(|blob| !blob.is_in_place()) {
        let extent = &blob.entry.extent;
        let group = layout.placement_group(extent.blob.placement_group());
        for (index, shard) in extent.shards().zip(&blob.shards) {
            let member = shard.member.0;
            if let Some(group) = group
                && is_selected(member)
                && is_restorable(term, blob, shard)
            {
                transfers.push(Transfer {
                    group,
                    extent,
                    shard: index,
                    sources: sources(term, blob, index),
                    urgency: urgency_of(blob),
                });
                attempts.push((blob, index, member));
            } else if shard.member.1 != Presence::Intact {
                restoration.lacking.insert((blob.entry.extent.blob, index));
            }
        }
    }
    let results = transfer(term, &transfers).await;
    let attempted = attempts.iter().map(|(blob, ..)| blob.entry.extent.blob);
    let attempted: BTreeSet<BlobId> = attempted.collect();
    let deleted = deleted_among(term, attempted).await?;
    let mut leftovers: BTreeMap<DiskId, Vec<BlobId>> = BTreeMap::new();
    for ((blob, index, member), result) in attempts.into_iter().zip(results) {
        let id = blob.entry.extent.blob;
        match result {
            Ok(true) if deleted.contains(&id) => leftovers.entry(member).or_default().push(id),
            Ok(true) => restoration.restored += 1,
            Ok(false) | Err(_) if deleted.contains(&id) => {}
            Ok(false) | Err(_) => {
                restoration.lacking.insert((id, index));
                restoration.backlog.add(blob);
                restoration.error = result.err().or(restoration.error);
            }
        }
    }
    // The removal of a deleted blob may have reached the disk before the rebuilt shard did.
    for (disk, blobs) in leftovers {
        if let Err(error) = term.shards.remove_blobs(disk, &blobs).await {
            tracing::debug!(%error, "left rebuilt shards of deleted blobs to the collector");
        }
    }
    Ok(restoration)
}

/// Returns the disks from which shard `target` of a blob can be fetched, the best first: prompt disks before
/// slow ones, a copy before shards that must be decoded, intact shards before damaged ones, and then so
/// that the load is even.
fn sources(term: &Term<'_>, blob: &BlobSurvey, target: u8) -> Vec<(u8, DiskId)> {
    let extent = &blob.entry.extent;
    let load = term.queue.load();
    let mut ranked = Vec::new();
    for (index, shard) in extent.shards().zip(&blob.shards) {
        for (disk, presence) in shard.holders().skip(usize::from(index == target)) {
            if matches!(presence, Presence::Intact | Presence::Damaged(_)) {
                let is_slow = term.disks.health(*disk) == Some(DiskHealth::Slow);
                let rank = (is_slow, index != target, *presence != Presence::Intact);
                ranked.push((rank, load.source_rank(extent.blob, *disk), (index, *disk)));
            }
        }
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(.., source)| source).collect()
}

/// Returns those of `blobs` that are no longer referenced, unless a backup may still need them.
async fn deleted_among(
    term: &Term<'_>,
    blobs: BTreeSet<BlobId>,
) -> Result<BTreeSet<BlobId>, QueryError> {
    let mut deleted = BTreeSet::new();
    for (group, blobs) in by_data_group(blobs) {
        deleted.extend(term.blobs.unreferenced(group, &blobs).await?);
    }
    if !deleted.is_empty() && term.leases.is_held().await? {
        deleted.clear();
    }
    Ok(deleted)
}

/// Sorts blobs by the data group that may refer to them.
pub(crate) fn by_data_group(
    blobs: impl IntoIterator<Item = BlobId>,
) -> BTreeMap<GroupId, Vec<BlobId>> {
    let mut by_group: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
    for blob in blobs {
        by_group.entry(blob.group()).or_default().push(blob);
    }
    by_group
}

/// Surveys blobs of any placement groups, and restores their shards on the members that `is_selected`
/// accepts. Returns the blobs that still exist, with the result for all of them.
///
/// # Errors
/// When a data group does not reply.
pub(super) async fn survey_and_restore(
    term: &Term<'_>,
    entries: Vec<BlobEntry>,
    is_selected: &(dyn Fn(DiskId) -> bool + Sync),
) -> Result<(Vec<BlobSurvey>, Restoration), QueryError> {
    let layout = term.topology.current();
    let blobs = term.surveyor.survey(&layout, entries).await?;
    let restoration = restore(term, &layout, &blobs, is_selected).await?;

    Ok((blobs, restoration))
}
