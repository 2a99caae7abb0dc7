//! Postpones a large census while disks are away that are expected back, as during a reboot.
//!
//! A digest covers all members of a placement group, so without one of them every row has to be read. The status
//! needs no census meanwhile: it reports the unavailable disks and their blobs, and marks the last census as outdated.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cairn_types::cluster::DiskHealth;
use cairn_types::id::PlacementGroupId;

use crate::coordinator::Term;
use crate::repair::wait_while;

/// Longest postponement of one census, whatever the grace and however many nodes reboot in turn.
const RETURN_TIMEOUT: Duration = Duration::from_mins(30);

/// Interval at which the disks are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of rows that are read without waiting: about a minute of CPU time.
const MAX_PROMPT_ROWS: u64 = 1_000_000;

/// Placement group of which a member is away.
struct AffectedGroup {
    blobs: u64,
    /// Number of members that are away, plus the most shards that a blob lacked in the last census.
    lost: usize,
    parity: usize,
}

/// Waits for a limited time while the return of disks would spare the census many rows.
pub(super) async fn await_disks(term: &Term<'_>) {
    // After a request, the losses in the last census are outdated, so they cannot prove that blobs are readable.
    let must_wait = || {
        !term.census.is_requested.load(Ordering::Relaxed)
            && affected_groups(term).is_some_and(|groups| is_worth_waiting(&groups))
    };
    wait_while(must_wait, CHECK_INTERVAL, RETURN_TIMEOUT).await;
}

/// Returns `None` before the first census, and if a disk in use is not expected back.
fn affected_groups(term: &Term<'_>) -> Option<Vec<AffectedGroup>> {
    let layout = term.topology.current();
    let census = term.census.last()?;
    let mut away = BTreeSet::new();
    for disk in &layout.topology().disks {
        if !term.disks.is_readable(disk.id) && layout.is_in_use(disk.id) {
            let condition = layout.condition(disk.id);
            if condition.health == DiskHealth::Failed
                || term.absences.has_expired(&condition, term.now())
            {
                return None;
            }
            away.insert(disk.id);
        }
    }
    let groups = census.placement_groups.iter().filter_map(|counted| {
        let group = layout.placement_group(PlacementGroupId::new(counted.group))?;
        let absent = group
            .members
            .iter()
            .filter(|disk| away.contains(*disk))
            .count();
        (absent > 0).then_some(AffectedGroup {
            blobs: counted.blobs,
            lost: counted.most_lost + absent,
            parity: layout.pool(group.pool)?.profile.m(),
        })
    });
    Some(groups.collect())
}

/// Returns whether the groups are large and readable. Only a census reports unreadable versions.
fn is_worth_waiting(groups: &[AffectedGroup]) -> bool {
    groups.iter().all(|group| group.lost <= group.parity)
        && groups.iter().map(|group| group.blobs).sum::<u64>() > MAX_PROMPT_ROWS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn census_waits_only_for_many_rows_that_are_all_readable() {
        let group = |blobs, lost| AffectedGroup {
            blobs,
            lost,
            parity: 2,
        };
        assert!(!is_worth_waiting(&[]));
        assert!(!is_worth_waiting(&[group(MAX_PROMPT_ROWS, 1)]));
        assert!(is_worth_waiting(&[group(MAX_PROMPT_ROWS, 1), group(1, 2)]));
        assert!(!is_worth_waiting(&[group(MAX_PROMPT_ROWS, 1), group(1, 3)]));
    }
}
