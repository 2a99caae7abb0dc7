//! Restores the shards that writes have left out, and then takes their blobs off the list of degraded blobs.

use std::time::Duration;

use cairn_cluster_client::Changes;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, Outcome};
use cairn_runtime::polling;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::data::BlobEntry;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::PAUSE_PER_SEARCH_TIME;
use super::restore::survey_and_restore;
use crate::coordinator::{StepError, Term};
use crate::disk_states::until_change;

/// Interval of searches in each data group. A disk that comes back starts one at once.
const SEARCH_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of blobs per query and per commit.
const PAGE_LEN: u32 = 500;

/// Result of a search in a list that is not empty.
#[derive(Default)]
struct Search {
    /// Number of shards that were restored.
    restored: usize,
    /// Failure to rebuild one of the shards.
    failure: Option<Failure>,
}

/// Repairs the degraded blobs of all data groups, forever. Slow disks have searches of their own, so that
/// shards on other disks never wait for them.
pub(super) async fn run(term: &Term<'_>) {
    let mut searches = FuturesUnordered::new();
    let mut known = 0;
    loop {
        // The list of data groups only grows.
        for &group in term
            .topology
            .current()
            .topology()
            .data_groups
            .iter()
            .skip(known)
        {
            searches.push(keep_repairing(term, group, DiskHealth::In));
            searches.push(keep_repairing(term, group, DiskHealth::Slow));
        }
        known = searches.len() / 2;
        tokio::select! {
            Some(()) = searches.next() => {}
            () = polling::pause(SEARCH_INTERVAL) => {}
        }
    }
}

/// Repairs the degraded blobs of a data group on the disks that have this health.
async fn keep_repairing(term: &Term<'_>, group: GroupId, health: DiskHealth) {
    let changes = term.disks.changes();
    let is_empty = false;
    let job = Job::new(
        "repair incomplete writes",
        Interval::Beat(SEARCH_INTERVAL),
        Changes::new(term.meta),
        DiskNeed::None,
    )
    .at_once();
    job.repeat_or_wake(
        (term, changes, is_empty),
        |(_, changes, _)| Box::pin(until_change(changes)),
        move |(term, _, is_empty), run| {
            Box::pin(async move {
                *is_empty &= !run.groups().take(group);
                if !*is_empty && !term.is_paused() && term.disks.has_any(health) {
                    let started = term.now();
                    let Some(found) = search(term, group, health).await? else {
                        *is_empty = true;
                        return Ok(Outcome::Done);
                    };
                    if found.restored == 0 {
                        run.wait_at_least(term.since(started) * PAUSE_PER_SEARCH_TIME);
                    }
                    if let Some(failure) = found.failure {
                        // The blob stays degraded, which the status shows.
                        return Err(failure.with_own_finding());
                    }
                }
                Ok(Outcome::Done)
            })
        },
    )
    .await;
}

/// Goes through the list of degraded blobs once. Returns `None` if the list is empty.
async fn search(
    term: &Term<'_>,
    group: GroupId,
    health: DiskHealth,
) -> Result<Option<Search>, StepError> {
    let is_selected = |disk| term.disks.health(disk) == Some(health);
    let mut after = None;
    let mut found = Search::default();
    while !term.is_paused() {
        let mut entries = term.blobs.degraded(group, after, PAGE_LEN).await?;
        let Some(last) = entries.last().map(|entry| entry.extent.blob) else {
            return Ok(after.map(|_| found));
        };
        entries.retain(|entry| lacks_shard_on(term, entry, health));
        if entries.is_empty() {
            // The later blobs of this placement group almost certainly wait for the same disks. The census
            // finds any exception.
            after = Some(BlobId::last_in(last.placement_group()));
            continue;
        }
        let (blobs, restoration) = survey_and_restore(term, entries, &is_selected).await?;
        let mut repaired: Vec<BlobId> = Vec::new();
        for extent in blobs.iter().map(|blob| &blob.entry.extent) {
            let is_lacking = |shard: &u8| restoration.lacking.contains(&(extent.blob, *shard));
            if !extent.missing_shards.iter().any(is_lacking) {
                repaired.push(extent.blob);
            }
        }
        term.blobs.mark_repaired(group, &repaired).await?;
        found.restored += restoration.restored;
        if let Some(error) = restoration.error {
            found.failure = Some(Failure::of(format!("group {group}"), error));
        }
        after = Some(last);
    }
    Ok(Some(found))
}

/// Returns whether the commit of a blob has left out a shard whose member now has this health.
fn lacks_shard_on(term: &Term<'_>, entry: &BlobEntry, health: DiskHealth) -> bool {
    let layout = term.topology.current();
    let Some(group) = layout.placement_group(entry.extent.blob.placement_group()) else {
        return false;
    };
    let shards = entry.extent.missing_shards.iter();
    let mut members = shards.filter_map(|shard| group.members.get(usize::from(*shard)));
    members.any(|member| term.disks.health(*member) == Some(health))
}
