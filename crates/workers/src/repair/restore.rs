//! Makes storage nodes write the shards that their disks lack.

use std::collections::{BTreeMap, BTreeSet};

use cairn_census::{BlobSurvey, Presence, ShardSurvey};
use cairn_client::shards::{Rebuild, ShardSummary};
use cairn_client::{QueryError, ShardError};
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{BlobId, DiskId, GroupId};
use cairn_types::namespace::data::BlobEntry;
use cairn_types::object::Extent;
use futures::future::join_all;

use super::{Backlog, Urgency};
use crate::coordinator::Term;

/// Shard that a member of a placement group has to fetch.
#[derive(Debug)]
pub(crate) enum Transfer<'a> {
    /// Shard of a committed blob, to be copied or decoded from `sources`.
    Committed {
        extent: &'a Extent,
        shard: u8,
        sources: Vec<(u8, DiskId)>,
        urgency: Urgency,
    },
    /// Shard of a blob that may still be committed, to be copied from the disk that lists it.
    Uncommitted(DiskId, &'a ShardSummary),
}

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

/// Restores the shards of `blobs` on those members of `group` that `is_selected` accepts. The blobs must have
/// been surveyed with this state of the group.
///
/// # Errors
/// When a data group does not reply. Failures of disks are part of the result.
pub(super) async fn restore(
    term: &Term<'_>,
    group: &PlacementGroup,
    blobs: &[BlobSurvey],
    is_selected: &(dyn Fn(DiskId) -> bool + Sync),
) -> Result<Restoration, QueryError> {
    let mut restoration = Restoration::default();
    let mut attempts = Vec::new();
    for blob in blobs.iter().filter(|blob| !blob.is_in_place()) {
        for (index, shard) in (0..).zip(&blob.shards) {
            let member = shard.member.0;
            if is_selected(member) && is_restorable(term, blob, shard) {
                let order = Transfer::Committed {
                    extent: &blob.entry.extent,
                    shard: index,
                    sources: sources(term, blob, index),
                    urgency: Urgency::of(blob),
                };
                attempts
                    .push(async move { (blob, index, member, transfer(term, group, order).await) });
            } else if shard.member.1 != Presence::Intact {
                restoration.lacking.insert((blob.entry.extent.blob, index));
            }
        }
    }
    let attempts = join_all(attempts).await;
    let attempted = attempts.iter().map(|(blob, ..)| blob.entry.extent.blob);
    let attempted: BTreeSet<BlobId> = attempted.collect();
    let deleted = deleted_among(term, attempted).await?;
    let mut leftovers: BTreeMap<DiskId, Vec<BlobId>> = BTreeMap::new();
    for (blob, index, member, result) in attempts {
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

/// Makes a member of `group` fetch one shard, as soon as its disk admits the work. Returns `true` when the
/// shard is durable, and `false` if the work was not done because repair is paused, the group has changed or
/// the disk has become unavailable.
///
/// # Errors
/// See `ShardClient::rebuild_shard`.
pub(crate) async fn transfer(
    term: &Term<'_>,
    group: &PlacementGroup,
    order: Transfer<'_>,
) -> Result<bool, ShardError> {
    let (blob, shard, len_bytes, urgency) = match &order {
        Transfer::Committed {
            extent,
            shard,
            urgency,
            ..
        } => {
            let len_bytes = extent.stored_len.div_ceil(extent.profile.k() as u64);
            (extent.blob, *shard, len_bytes, *urgency)
        }
        Transfer::Uncommitted(_, listed) => (
            listed.blob,
            listed.shard,
            listed.stored_bytes,
            Urgency::Whole,
        ),
    };
    let Some(&disk) = group.members.get(usize::from(shard)) else {
        return Ok(false);
    };
    let _slots = term.admission.admit(disk, urgency, len_bytes).await;
    let _claim = term.admission.claim(blob, shard).await;
    if !term.may_work_on(group) || !term.disks.is_readable(disk) {
        return Ok(false);
    }
    let epoch = group.epoch;
    // The calls are boxed, so that the many transfers that wait for admission take little memory.
    let rebuilt = match order {
        Transfer::Committed {
            extent, sources, ..
        } => {
            let rebuild = Rebuild {
                disk,
                epoch,
                extent: extent.clone(),
                shard,
                sources,
                is_urgent: urgency == Urgency::Spare(0),
            };
            Box::pin(term.shards.rebuild_shard(&rebuild)).await?
        }
        Transfer::Uncommitted(from, listed) => {
            Box::pin(term.shards.copy_shard(disk, epoch, from, listed)).await?
        }
    };
    if rebuilt.written_bytes > 0 {
        term.progress.record_shard(len_bytes);
        term.queue.record_shard(group.id, len_bytes);
        term.census.record_repair();
    }
    Ok(true)
}

/// Returns the disks from which shard `target` of a blob can be fetched, the best first: prompt disks before
/// slow ones, a copy before shards that must be decoded, intact shards before damaged ones.
fn sources(term: &Term<'_>, blob: &BlobSurvey, target: u8) -> Vec<(u8, DiskId)> {
    let mut ranked = Vec::new();
    for (index, shard) in (0..).zip(&blob.shards) {
        for (disk, presence) in shard.holders().skip(usize::from(index == target)) {
            if matches!(presence, Presence::Intact | Presence::Damaged(_)) {
                let is_slow = term.disks.health(*disk) == Some(DiskHealth::Slow);
                let rank = (is_slow, index != target, *presence != Presence::Intact);
                ranked.push((rank, (index, *disk)));
            }
        }
    }
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, source)| source).collect()
}

/// Returns those of `blobs` that are no longer referenced.
async fn deleted_among(
    term: &Term<'_>,
    blobs: BTreeSet<BlobId>,
) -> Result<BTreeSet<BlobId>, QueryError> {
    let mut deleted = BTreeSet::new();
    for (group, blobs) in by_data_group(blobs) {
        deleted.extend(term.blobs.unreferenced(group, &blobs).await?);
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
    let group_of = |blob: &BlobSurvey| blob.entry.extent.blob.placement_group();
    let mut restoring = Vec::new();
    for blobs in blobs.chunk_by(|left, right| group_of(left) == group_of(right)) {
        if let Some(group) = blobs
            .first()
            .and_then(|blob| layout.placement_group(group_of(blob)))
        {
            restoring.push(restore(term, group, blobs, is_selected));
        }
    }
    let mut sum = Restoration::default();
    for restoration in join_all(restoring).await {
        let mut restoration = restoration?;
        sum.lacking.append(&mut restoration.lacking);
        sum.restored += restoration.restored;
        if let Some(error) = restoration.error {
            tracing::debug!(%error, "failed to rebuild a shard");
        }
    }
    Ok((blobs, sum))
}
