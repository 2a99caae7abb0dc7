//! Hands over the leadership of the root group if the master keys of this node do not open the store, so that the
//! backups go on.
//!
//! The backups check the keys themselves, so their safety does not depend on the hand-over.

use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_backup::metadata::MetadataBackup;
use cairn_master_key::KeyGuard;
use cairn_meta::Meta;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Tasks, timer_now};

/// Interval at which a new term as the leader is noticed.
const TERM_INTERVAL: Duration = Duration::from_secs(1);

/// Pause between two checks within one term. Right keys become wrong only if a store gets its first secret.
const RECHECK_INTERVAL: Duration = Duration::from_mins(1);

/// Keeps `backup` off the disks while the keys are wrong, and starts the task for the hand-over.
pub(super) fn guard(meta: &Arc<Meta>, backup: &MetadataBackup, guard: &KeyGuard, tasks: &Tasks) {
    backup.guard_with(guard);
    let watching = keep_checking(Arc::downgrade(meta), guard.clone());
    tasks.spawn_essential("check the leader's keys", watching);
}

async fn keep_checking(meta: Weak<Meta>, guard: KeyGuard) {
    let job = Job::new(
        "check the leader's master keys",
        Interval::ScaledBeat(TERM_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    let passed_term = None;
    let next_check = timer_now();
    let state = (meta, guard, passed_term, next_check);
    job.repeat(state, |(meta, guard, passed_term, next_check), _| {
        Box::pin(async move {
            let Some(term) = meta.upgrade().and_then(|meta| meta.root_term()) else {
                return Ok(Outcome::StandBy);
            };
            if *passed_term == Some(term) && timer_now() < *next_check {
                return Ok(Outcome::NotDue);
            }
            let Some(wrong) = guard.examine().await? else {
                *passed_term = Some(term);
                *next_check = timer_now() + RECHECK_INTERVAL;
                return Ok(Outcome::Done);
            };
            if let Some(meta) = meta.upgrade()
                && meta.hand_over_root(&wrong.successors).await
            {
                tracing::info!(needed = %wrong.needed, "handed over group 0 to a node that has the master key");
                return Ok(Outcome::Done);
            }
            Err("no metadata node with the store's master key has taken over".into())
        })
    })
    .await;
}
