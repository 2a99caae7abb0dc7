//! Hands over the leadership of the root group if the master keys of this node do not open the store, so that the
//! backups go on.
//!
//! The backups check the keys themselves, so their safety does not depend on the hand-over.

use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_backup::metadata::MetadataBackup;
use cairn_master_key::KeyGuard;
use cairn_meta::Meta;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups};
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
    let mut job = Job::new(
        "check the leader's master keys",
        Interval::ScaledBeat(TERM_INTERVAL),
        NoGroups,
        DiskNeed::None,
    );
    let mut passed_term = None;
    let mut next_check = timer_now();
    loop {
        let mut run = job.due().await;
        let Some(term) = meta.upgrade().and_then(|meta| meta.root_term()) else {
            run.stand_by();
            continue;
        };
        if passed_term == Some(term) && timer_now() < next_check {
            run.skip();
            continue;
        }
        match guard.examine().await {
            Ok(None) => {
                passed_term = Some(term);
                next_check = timer_now() + RECHECK_INTERVAL;
            }
            Ok(Some(wrong)) => {
                if let Some(meta) = meta.upgrade()
                    && meta.hand_over_root(&wrong.successors).await
                {
                    tracing::info!(needed = %wrong.needed, "handed over group 0 to a node that has the master key");
                } else {
                    run.fail_because("no metadata node with the store's master key has taken over");
                }
            }
            Err(error) => run.fail(&error),
        }
    }
}
