//! Probes of the cold tiers, and the publication of the failures that this process sees.

use std::time::Duration;

use cairn_census::tiers::{TierFailure, TierState};
use cairn_cluster_client::{Changes, MutateError, WorkRecords};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_types::id::GroupId;
use futures::future::join_all;

use super::Transfers;
use crate::IsResponsible;

/// Interval at which due probes and new failures are noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after the metadata has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Name that a probe reads. No such object exists, so only a server that has the bucket and accepts the key returns
/// `NoSuchKey`.
const PROBE_NAME: &str = "probe";

/// Work of one process on the health of the tiers.
struct Prober<'a> {
    transfers: &'a Transfers,
    records: WorkRecords,
    /// Name of this metadata node.
    node: &'a str,
    /// Records as of the last change of the root group; `None` if they must be read again.
    state: Option<TierState>,
}

/// Probes the tiers that are in use, and keeps the record of this node's failures up to date. Ends only if the process
/// has no tier, and no record of kept space is left.
pub(super) async fn run(transfers: &Transfers, is_responsible: &IsResponsible, node: &str) {
    let prober = Prober {
        transfers,
        records: WorkRecords::new(transfers.meta.clone()),
        node,
        state: None,
    };
    let job = Job::new(
        "probe the cold tiers",
        Interval::ScaledBeat(CHECK_INTERVAL),
        Changes::new(&transfers.meta),
        DiskNeed::None,
    )
    .with_retry_delay(RETRY_INTERVAL)
    .at_once()
    .with_own_finding();
    job.repeat((prober, is_responsible), |(prober, is_responsible), run| {
        Box::pin(async move {
            if run.groups().take(GroupId::ROOT) {
                prober.state = None;
            }
            let is_root_leader = is_responsible(GroupId::ROOT);
            let has_probed = prober.advance(is_root_leader).await?;
            if prober.has_no_work() {
                return Ok(Outcome::Finished);
            }
            match prober.failures().first() {
                None if has_probed => Ok(Outcome::Done),
                None => Ok(Outcome::StandBy),
                Some(failure) if has_probed => {
                    run.wait_next(Interval::ScaledBeat(CHECK_INTERVAL));
                    Err(failure.reason.as_str().into())
                }
                Some(_) => Ok(Outcome::NotDue),
            }
        })
    })
    .await;
}

impl Prober<'_> {
    /// Sends the probes that are due, and publishes a change of the failures. Returns whether any probe was due.
    async fn advance(&mut self, is_root_leader: bool) -> Result<bool, MutateError> {
        let state = match self.state.take() {
            Some(state) => state,
            None => TierState::load(&self.records).await?,
        };
        if is_root_leader {
            self.end_kept_space(&state).await?;
        }
        let has_probed = self.probe(&state, is_root_leader).await;
        let failures = self.failures();
        let published = state.failures.get(self.node).map_or(&[][..], Vec::as_slice);
        if failures == published {
            self.state = Some(state);
        } else {
            TierState::store_failures(&self.records, self.node, &failures).await?;
        }
        Ok(has_probed)
    }

    /// Removes the record of each tier that keeps no space any more, or was removed. A tier is checked as
    /// often as it is probed, and its record stays in doubt.
    async fn end_kept_space(&self, state: &TierState) -> Result<(), MutateError> {
        let Transfers { meta, tiers, .. } = self.transfers;
        for (tier, copy) in &state.kept {
            let is_due = tiers
                .health
                .is_probe_due(tier, true, meta.clock().monotonic());
            let has_ended = match tiers.buckets.get(tier) {
                Some(bucket) => is_due && matches!(bucket.keeps_space_of(copy).await, Ok(false)),
                // A tier that lacks only its pins stays in the report for as long as the store needs it.
                None => state
                    .tiers()
                    .iter()
                    .all(|compared| compared.counts.tier != *tier),
            };
            if has_ended {
                TierState::store_kept(&self.records, tier, None).await?;
            }
        }
        Ok(())
    }

    fn has_no_work(&self) -> bool {
        let state = self.state.as_ref();
        self.transfers.tiers.buckets.is_empty() && state.is_some_and(|state| state.kept.is_empty())
    }

    async fn probe(&self, state: &TierState, is_root_leader: bool) -> bool {
        let Transfers {
            meta,
            tiers,
            topology,
            ..
        } = self.transfers;
        let clock = meta.clock();
        let in_use = state.counts_in_use(&topology.current());
        let mut probes = Vec::new();
        for (name, bucket) in &tiers.buckets {
            if in_use.iter().all(|counts| counts.tier != *name) && !state.kept.contains_key(name) {
                tiers.health.forget_outage(name);
            } else if (tiers.health).is_probe_due(name, is_root_leader, clock.monotonic()) {
                probes.push(async move {
                    let error = bucket.get(PROBE_NAME).await.err();
                    let health = &tiers.health;
                    health.record_probe(name, error.as_ref(), clock.monotonic());
                });
            }
        }
        !join_all(probes).await.is_empty()
    }

    fn failures(&self) -> Vec<TierFailure> {
        let now = self.transfers.meta.clock().monotonic();
        self.transfers.tiers.health.failures(now)
    }
}
