//! Removes the copy of a placement group from a disk that is neither member nor source any more. A disk
//! that has become a member again at another place loses only the *misplaced* shards of its earlier places.
//!
//! If the disk was away when its move was closed, it may have shards that its successor has never got: those
//! of blobs that were committed later, or that still can be. So each of its shards must first be on the
//! member, or belong to a blob that is condemned and can never be committed.

use std::collections::{BTreeMap, BTreeSet};

use cairn_census::Page;
use cairn_cluster_client::ShardError;
use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_runtime::jobs::Failure;
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{BlobId, DiskId, GroupId, PlacementGroupId};
use futures::{StreamExt, stream};

use crate::coordinator::{StepError, Term};
use crate::repair::{Transfer, Urgency, by_data_group, transfer};

/// Number of disks that are searched at the same time.
const CONCURRENCY: usize = 8;

/// Searches all available disks for stale copies, and puts these into the queue.
pub(crate) async fn search_disks(term: &Term<'_>) -> Result<(), Failure> {
    let mut searches = Vec::new();
    for disk in term.disks.readable_ids() {
        searches.push(async move {
            let result = search_disk(term, disk).await;
            result
                .map_err(|error| Failure::of(format!("search disk {disk} for stale copies"), error))
        });
    }
    let searches = stream::iter(searches).buffer_unordered(CONCURRENCY);
    searches.collect::<Vec<_>>().await.into_iter().collect()
}

/// Puts the members on which a scan has found misplaced shards into the queue.
pub(crate) fn record_misplaced(term: &Term<'_>, group: PlacementGroupId, page: &Page) {
    for &disk in &page.misplaced_on {
        if may_clear(term, disk) {
            term.queue.record_stale_copy(group, disk, term.now());
        }
    }
}

/// Reads about one page of each placement group that the disk has shards of without being a member.
async fn search_disk(term: &Term<'_>, disk: DiskId) -> Result<(), ShardError> {
    let layout = term.topology.current();
    let is_foreign = |group: PlacementGroupId| {
        layout.placement_group(group).is_some() && !layout.holders(group).contains(&disk)
    };
    let mut after = None;
    while may_clear(term, disk) {
        let page = term.shards.list_other_groups(&layout, disk, after).await?;
        let Some(last) = page.last().map(|listed| listed.blob) else {
            break;
        };
        let live = page.iter().filter(|listed| !listed.is_removed);
        let groups: BTreeSet<_> = live.map(|listed| listed.blob.placement_group()).collect();
        for group in groups.iter().filter(|group| is_foreign(**group)) {
            term.queue.record_stale_copy(*group, disk, term.now());
        }
        let group = last.placement_group();
        let is_undecided = is_foreign(group) && !groups.contains(&group);
        after = Some(if is_undecided {
            last
        } else {
            BlobId::last_in(group)
        });
    }
    Ok(())
}

/// Gives the members of a group the referenced shards that only `disk` has. If `is_whole`, that is if a scan
/// has just found all shards on their members, also removes the disk's copy. Returns whether the disk needs
/// no more work.
///
/// # Errors
/// When a disk or a metadata group does not reply.
pub(crate) async fn clear(
    term: &Term<'_>,
    layout: &Layout,
    group: &PlacementGroup,
    disk: DiskId,
    is_whole: bool,
) -> Result<bool, StepError> {
    let is_source = layout
        .moves_of(group.id)
        .iter()
        .any(|open| open.sources.contains(&disk));
    let own_shard = (0..)
        .zip(&group.members)
        .find_map(|(shard, member)| (*member == disk).then_some(shard));
    // A disk that is away is searched again when it returns.
    if is_source || !may_clear(term, disk) {
        return Ok(true);
    }
    // After a restore of the metadata, unreferenced shards may be all that is left of newer objects.
    let mut may_drop = is_whole && !layout.controls().is_collector_off;
    if may_drop {
        let fencing = term.shards.advance_epoch(disk, group.id, group.epoch);
        may_drop = fencing.await? == 0;
    }
    let mut after = None;
    loop {
        let mut page = next_page(term, disk, after, Some(group.id)).await?;
        let Some(last) = page.last().map(|listed| listed.blob) else {
            break;
        };
        // The next page may have another shard of the last blob, so it starts with that blob again.
        let is_one_blob = page.iter().all(|listed| listed.blob == last);
        after = Some(BlobId::from_bits(last.get() - u128::from(!is_one_blob)));
        page.retain(|listed| Some(listed.shard) != own_shard);
        let unique = not_on_members(term, group, page).await?;
        if !term.may_work_on(group) {
            return Ok(false);
        }
        may_drop &= save_or_condemn(term, group, disk, &unique, may_drop).await?;
    }
    let newest = term.topology.refresh().await?;
    if !may_drop || newest.controls().is_collector_off || !term.may_work_on(group) {
        return Ok(false);
    }
    let id = group.id;
    let epoch = group.epoch;
    if let Some(own_shard) = own_shard {
        let shards = term
            .shards
            .drop_misplaced_shards(disk, id, epoch, own_shard)
            .await?;
        tracing::info!(group = %id, %disk, shards, "removed the shards of a member's earlier place");
    } else {
        let shards = term.shards.drop_placement_group(disk, id, epoch).await?;
        tracing::info!(group = %id, %disk, shards, "removed the copy of a former member");
    }
    Ok(true)
}

/// Returns whether a disk can store a fence and tombstones.
pub(super) fn may_clear(term: &Term<'_>, disk: DiskId) -> bool {
    let health = term.disks.health(disk);
    health.is_some_and(|health| health != DiskHealth::ReadOnly)
}

/// Returns the first shards of a disk after the blob `after`; none at the end of the list. The stream is not
/// kept, because an unread stream would block the other requests on its connection.
pub(super) async fn next_page(
    term: &Term<'_>,
    disk: DiskId,
    after: Option<BlobId>,
    group: Option<PlacementGroupId>,
) -> Result<Vec<ShardSummary>, ShardError> {
    let mut list = term.shards.list_blobs(disk, after, group).await?;
    while let Some(page) = list.next().await? {
        if !page.is_empty() {
            return Ok(page);
        }
    }
    Ok(Vec::new())
}

/// Sorts blobs that a disk has listed by their data group. Leaves out the data groups that a restore of the
/// metadata has undone: nothing refers to their blobs, and nothing can commit them.
pub(super) async fn by_existing_data_group(
    term: &Term<'_>,
    blobs: BTreeSet<BlobId>,
) -> Result<BTreeMap<GroupId, Vec<BlobId>>, StepError> {
    let mut groups = by_data_group(blobs);
    let known = term.topology.current();
    if groups
        .keys()
        .any(|id| !known.topology().data_groups.contains(id))
    {
        // Only a topology that is newer than the list proves that a data group does not exist.
        let newest = term.topology.refresh().await?;
        groups.retain(|id, _| newest.topology().data_groups.contains(id));
    }
    Ok(groups)
}

/// Returns the live shards of `page` that their members are not known to have intact.
async fn not_on_members(
    term: &Term<'_>,
    group: &PlacementGroup,
    page: Vec<ShardSummary>,
) -> Result<Vec<ShardSummary>, ShardError> {
    let mut by_index: BTreeMap<u8, BTreeMap<BlobId, ShardSummary>> = BTreeMap::new();
    for listed in page.into_iter().filter(|listed| !listed.is_removed) {
        let shards = by_index.entry(listed.shard).or_default();
        shards.insert(listed.blob, listed);
    }
    let mut unique = Vec::new();
    for (shard, mut wanted) in by_index {
        let member = group.members.get(usize::from(shard));
        if let Some(&member) = member.filter(|member| term.disks.is_readable(**member))
            && let (Some(&first), Some(&last)) = (wanted.keys().next(), wanted.keys().next_back())
        {
            let after = first.get().checked_sub(1).map(BlobId::from_bits);
            let mut list = term
                .shards
                .list_blobs(member, after, Some(group.id))
                .await?;
            while let Some(page) = list.next().await? {
                for theirs in &page {
                    let is_intact = !theirs.is_removed && theirs.damaged_stripes.is_empty();
                    let ours = wanted.get(&theirs.blob);
                    if is_intact
                        && ours.is_some_and(|ours| {
                            (ours.shard, ours.root) == (theirs.shard, theirs.root)
                        })
                    {
                        wanted.remove(&theirs.blob);
                    }
                }
                if page.last().is_some_and(|theirs| theirs.blob > last) {
                    break;
                }
            }
        }
        unique.extend(wanted.into_values());
    }
    Ok(unique)
}

/// Copies those of `unique` that belong to referenced blobs from `disk` to their members. If `may_condemn`,
/// makes sure that the others are never committed. Returns whether all copies have succeeded.
async fn save_or_condemn(
    term: &Term<'_>,
    group: &PlacementGroup,
    disk: DiskId,
    unique: &[ShardSummary],
    may_condemn: bool,
) -> Result<bool, StepError> {
    let blobs: BTreeSet<BlobId> = unique.iter().map(|listed| listed.blob).collect();
    let mut extents = BTreeMap::new();
    for (data_group, blobs) in by_existing_data_group(term, blobs).await? {
        // The references are read after the condemnation, so each blob is either condemned or found.
        if may_condemn {
            term.blobs.condemn(data_group, &blobs).await?;
        }
        for entry in term.blobs.entries(data_group, &blobs).await? {
            extents.insert(entry.extent.blob, entry.extent);
        }
    }
    let mut copies = Vec::new();
    for listed in unique {
        if let Some(extent) = extents.get(&listed.blob)
            && extent.root_of(listed.shard) == Some(listed.root)
        {
            copies.push(Transfer {
                group,
                extent,
                shard: listed.shard,
                sources: vec![(listed.shard, disk)],
                urgency: Urgency::Whole,
            });
        }
    }
    let results = transfer(term, &copies).await;
    Ok(results.iter().all(|result| *result == Ok(true)))
}
