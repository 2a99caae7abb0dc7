//! End of a restore: leaves nothing in the metadata that refers to a placement group of the original. Each step can be
//! repeated.

use anyhow::{Context, Result};
use cairn_census::GivenUp;
use cairn_census::backup_places::BackupPlaces;
use cairn_census::conversion::Conversion;
use cairn_census::restore::{RestorePlan, RestoreProgress};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, MutateError};
use cairn_runtime::random;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::data::{BlobEntry, Sharers};
use cairn_types::namespace::{Control, MaintenanceMutation, Refusal};
use cairn_types::object::Extent;
use futures::future::try_join_all;

use super::{RestoreJob, tiers};
use crate::archive::Archive;
use crate::archive::point::Point;
use crate::points::LastPoint;

/// Number of blobs per query.
const PAGE_LEN: u32 = 500;

/// Number of requests to the metadata that are in flight at once.
const REQUESTS_MAX: usize = 32;

/// Ends the restore after its last volume. Returns the stored result.
pub(super) async fn run(
    job: &RestoreJob,
    plan: &RestorePlan,
    mut result: RestoreProgress,
    archive: &Archive,
    point: &Point,
) -> Result<RestoreProgress> {
    let records = job.records();
    let blobs = Blobs::new(job.meta.clone());
    let layout = job.topology.refresh().await?;
    let data_groups = &layout.topology().data_groups;
    let left = count_left(&blobs, plan, data_groups).await?;
    if !left.is_empty() {
        // The count is stored first, because the next step removes its evidence.
        let count: u64 = left.iter().map(|(_, count)| count).sum();
        let count = count.saturating_sub(point.given_up_blobs);
        result.missing_blobs = result.missing_blobs.max(count);
        result.store(&records).await?;
        for (start, _) in left {
            give_up(job, &layout, start).await?;
        }
    }
    for &group in data_groups {
        forget_freed(&blobs, plan, group).await?;
    }
    if has_earlier_write_pool(&layout) {
        let conversion = Conversion {
            id: format!("{:012x}{:08x}", plan.began_ms, 0),
            ..Conversion::default()
        };
        conversion.request(&records).await?;
    }
    tiers::compare(job, &mut result).await?;
    LastPoint::record(&job.meta, archive, point).await?;
    if !plan.other_places.is_empty() {
        let places = BackupPlaces::load(&records).await?;
        places.inherit(&plan.other_places, &records).await?;
    }
    // The new disks have no shards of lost objects that the collector would have to leave.
    let collector_on = MaintenanceMutation::SetControl(Control::CollectorOff(false));
    job.meta.maintain(collector_on).await?;
    result.store_as_end(&records).await?;
    Ok(result)
}

/// Counts the blobs that are still in former placement groups. Returns the lowest id and the count for each pair of
/// placement group and data group that has any.
async fn count_left(
    blobs: &Blobs,
    plan: &RestorePlan,
    data_groups: &[GroupId],
) -> Result<Vec<(BlobId, u64)>> {
    let former = plan.former_group_ids();
    let mut left = Vec::new();
    for &data in data_groups {
        for batch in former.chunks(REQUESTS_MAX) {
            let mut counting = Vec::new();
            for &group in batch {
                counting.push(count_from(blobs, BlobId::new(group, data, 0, 0)));
            }
            let counts = try_join_all(counting).await?;
            left.extend(counts.into_iter().filter(|(_, count)| *count > 0));
        }
    }
    Ok(left)
}

async fn count_from(blobs: &Blobs, start: BlobId) -> Result<(BlobId, u64)> {
    let mut total = 0;
    let mut position = Some(start);
    while let Some(from) = position {
        let (count, next) = blobs.count(start.group(), from).await?;
        total += count;
        position = next;
    }
    Ok((start, total))
}

/// Replaces the blobs from `start` on, which the backup lacks, by blobs of the new disks that have no shards. Reads,
/// the census and `fsck` then treat them like any other lost blob. Those that an operator had given up stay so.
async fn give_up(job: &RestoreJob, layout: &Layout, start: BlobId) -> Result<()> {
    let blobs = Blobs::new(job.meta.clone());
    let given_up = GivenUp::load(&job.meta).await?;
    let mut position = Some(start);
    while let Some(from) = position {
        let (entries, next) = blobs.page(start.group(), from, PAGE_LEN).await?;
        for batch in entries.chunks(REQUESTS_MAX) {
            let now_ms = job.meta.clock().now().as_millis();
            let mut replacing = Vec::new();
            let mut renamed = Vec::new();
            for entry in batch {
                let lost =
                    without_shards(layout, entry, now_ms).context("there is no write pool")?;
                let former = entry.extent.blob.to_string();
                if given_up.contains(&former) {
                    renamed.push((former, lost.blob.to_string()));
                }
                replacing.push(replace(&blobs, entry.extent.blob, lost));
            }
            if renamed.is_empty() {
                try_join_all(replacing).await?;
                continue;
            }
            // The record has both ids until the blobs are replaced.
            GivenUp::change(&job.meta, |record| {
                for (_, new) in &renamed {
                    record.blobs.insert(new.clone());
                }
            })
            .await?;
            try_join_all(replacing).await?;
            GivenUp::change(&job.meta, |record| {
                for (former, _) in &renamed {
                    record.blobs.remove(former);
                }
            })
            .await?;
        }
        position = next;
    }
    Ok(())
}

async fn replace(blobs: &Blobs, old: BlobId, new: Extent) -> Result<(), MutateError> {
    match blobs.replace(old, vec![new], Sharers::All).await {
        Err(MutateError::Refused(Refusal::NoSuchVersion)) => Ok(()),
        replaced => replaced,
    }
}

/// Describes a new blob of the same length in the pool of the entry's class; `None` if that pool has no group.
fn without_shards(layout: &Layout, entry: &BlobEntry, now_ms: u64) -> Option<Extent> {
    let pool = layout.pool(layout.pool_of(entry.storage_class))?;
    let group = *layout.active_groups(pool.id).first()?;
    Some(Extent {
        blob: BlobId::new(group, entry.extent.blob.group(), now_ms, random::u32()),
        profile: pool.profile,
        cell_len: pool.cell_len,
        narrow_shards: Vec::new(),
        roots: vec![[0; 16]; pool.profile.width()],
        missing_shards: Vec::new(),
        ..entry.extent.clone()
    })
}

/// Deletes the rows of the freed blobs that were on the original's disks.
async fn forget_freed(blobs: &Blobs, plan: &RestorePlan, group: GroupId) -> Result<()> {
    let mut after = None;
    loop {
        let mut page = blobs.freed(group, after, PAGE_LEN).await?;
        let mut former: Vec<BlobId> = page.iter().map(|freed| freed.blob).collect();
        former.retain(|blob| plan.is_former(blob.placement_group()));
        blobs.forget(group, &former).await?;
        after = page.pop();
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Whether the write pool has changed during the restore, as when storage nodes have joined late. The first blobs may
/// then survive fewer failures than the others.
fn has_earlier_write_pool(layout: &Layout) -> bool {
    let topology = layout.topology();
    let mut pools = topology.pools.iter();
    pools.any(|pool| {
        !pool.is_fallback && pool.disk_class.is_none() && pool.id != topology.write_pool
    })
}
