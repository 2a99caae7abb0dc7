//! Sends orders for shards to the storage nodes, small shards in batches, as their disks admit the work.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_census::schedule::Job;
use cairn_cluster_client::ShardError;
use cairn_cluster_client::shards::{
    BATCH_LEN_MAX, BATCH_SHARDS_MAX, Rebuild, Rebuilt, ShardSummary, batch_len,
};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::DiskId;
use cairn_types::object::Extent;
use futures::future::join_all;

use super::{Urgency, wait_while};
use crate::coordinator::Term;

/// Interval at which a move that yields to a rebuild checks whether it may continue.
const YIELD_INTERVAL: Duration = Duration::from_millis(250);

/// Longest wait of a move before one step.
const YIELD_MAX: Duration = Duration::from_secs(30);

/// Result of a transfer: `true` when the shard is durable, and `false` if the work was not done because repair
/// is paused, the group has changed or the disk has become unavailable.
type Transferred = Result<bool, ShardError>;

/// Shard of a committed blob that a member of a placement group has to copy or decode from `sources`.
#[derive(Debug)]
pub(crate) struct Transfer<'a> {
    pub(crate) group: &'a PlacementGroup,
    pub(crate) extent: &'a Extent,
    pub(crate) shard: u8,
    pub(crate) sources: Vec<(u8, DiskId)>,
    pub(crate) urgency: Urgency,
}

/// Transfers of one call, each with the place for its result.
#[derive(Default)]
struct Batch<'a> {
    transfers: Vec<(&'a Transfer<'a>, &'a mut Transferred)>,
    /// Memory that the storage node needs, in bytes.
    len: usize,
}

impl Transfer<'_> {
    fn len_bytes(&self) -> u64 {
        self.extent
            .stored_len
            .div_ceil(self.extent.profile.k() as u64)
    }

    fn is_urgent(&self) -> bool {
        self.urgency == Urgency::Spare(0)
    }
}

/// Makes the members fetch their shards, which must be distinct. Returns a result for each transfer.
pub(crate) async fn transfer(term: &Term<'_>, transfers: &[Transfer<'_>]) -> Vec<Transferred> {
    let mut results = vec![Ok(false); transfers.len()];
    let mut open: BTreeMap<(DiskId, bool), Batch<'_>> = BTreeMap::new();
    let mut calls = Vec::new();
    for (transfer, result) in transfers.iter().zip(&mut results) {
        let Some(&disk) = transfer.group.members.get(usize::from(transfer.shard)) else {
            continue;
        };
        let Some(len) = batch_len(transfer.extent) else {
            calls.push(send(term, disk, vec![(transfer, result)]));
            continue;
        };
        let batch = open.entry((disk, transfer.is_urgent())).or_default();
        if batch.transfers.len() == BATCH_SHARDS_MAX || batch.len + len > BATCH_LEN_MAX {
            calls.push(send(term, disk, std::mem::take(batch).transfers));
        }
        batch.transfers.push((transfer, result));
        batch.len += len;
    }
    for ((disk, _), batch) in open {
        calls.push(send(term, disk, batch.transfers));
    }
    join_all(calls).await;
    results
}

/// Makes a member copy a shard that `from` lists, and whose blob may still be committed.
pub(crate) async fn transfer_uncommitted(
    term: &Term<'_>,
    group: &PlacementGroup,
    from: DiskId,
    listed: &ShardSummary,
) -> Transferred {
    let Some(&disk) = group.members.get(usize::from(listed.shard)) else {
        return Ok(false);
    };
    let _slots = term
        .admission
        .admit(disk, Urgency::Whole, listed.stored_bytes)
        .await;
    let _claim = term
        .admission
        .claim(vec![(listed.blob, listed.shard)])
        .await;
    if !term.may_work_on(group) || !term.disks.is_readable(disk) {
        return Ok(false);
    }
    let rebuilt = term
        .shards
        .copy_shard(disk, group.epoch, from, listed)
        .await?;
    record(term, group, rebuilt, listed.stored_bytes);
    Ok(true)
}

/// Waits for a limited time while groups that are worked on together only move shards, on disks that a rebuild
/// needs. The wait ends as soon as one of them changes or loses shards.
pub(super) async fn yield_to_rebuilds(term: &Term<'_>, groups: &[&PlacementGroup]) {
    wait_while(|| must_yield(term, groups), YIELD_INTERVAL, YIELD_MAX).await;
}

fn must_yield(term: &Term<'_>, groups: &[&PlacementGroup]) -> bool {
    let load = term.queue.load();
    let layout = term.topology.current();
    let is_readable = |disk: DiskId| term.disks.is_readable(disk);
    // The load has the urgencies with which the jobs have started.
    groups.iter().any(|group| load.must_yield(group.id))
        && groups.iter().all(|group| {
            term.may_work_on(group)
                && term.queue.can_wait(group.id)
                && Job::new(&layout, group, &is_readable).urgency == Urgency::Whole
        })
}

/// Makes one call, as soon as the disk admits it.
async fn send(
    term: &Term<'_>,
    disk: DiskId,
    mut transfers: Vec<(&Transfer<'_>, &mut Transferred)>,
) {
    let mut urgency = Urgency::Whole;
    let mut len_bytes = 0;
    let mut shards = Vec::new();
    for (transfer, _) in &transfers {
        urgency = urgency.min(transfer.urgency);
        len_bytes += transfer.len_bytes();
        shards.push((transfer.extent.blob, transfer.shard));
    }
    let _slots = term.admission.admit(disk, urgency, len_bytes).await;
    let _claim = term.admission.claim(shards).await;
    transfers.retain(|(transfer, _)| term.may_work_on(transfer.group));
    if !term.disks.is_readable(disk) {
        return;
    }
    let mut orders = Vec::new();
    for (transfer, _) in &transfers {
        orders.push(Rebuild {
            disk,
            epoch: transfer.group.epoch,
            extent: transfer.extent.clone(),
            shard: transfer.shard,
            sources: transfer.sources.clone(),
            is_urgent: transfer.is_urgent(),
        });
    }
    let outcomes = term.shards.rebuild_shards(&orders).await;
    for ((transfer, result), outcome) in transfers.into_iter().zip(outcomes) {
        *result = outcome.map(|rebuilt| {
            record(term, transfer.group, rebuilt, transfer.len_bytes());
            true
        });
    }
}

fn record(term: &Term<'_>, group: &PlacementGroup, rebuilt: Rebuilt, len_bytes: u64) {
    if rebuilt.written_bytes > 0 {
        term.progress.record_shard(len_bytes);
        term.queue.record_shard(group.id, len_bytes);
        term.census.record_repair();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn move_yields_until_the_rebuild_ends_but_not_for_ever() {
        for (busy_checks, expected) in [(0, 1..=1), (3, 4..=4), (10_000, 119..=120)] {
            let checks = Cell::new(0_u32);
            let is_rebuilding = || checks.replace(checks.get() + 1) < busy_checks;
            wait_while(is_rebuilding, YIELD_INTERVAL, YIELD_MAX).await;
            assert!(expected.contains(&checks.get()), "{checks:?}");
        }
    }
}
