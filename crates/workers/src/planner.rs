//! Background task that creates the write pool and adds placement groups, until that pool and those of
//! storage classes have the groups that their disks need. When a grown cluster gets another profile, the task also
//! requests the conversion of the older objects.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_census::conversion::{Conversion, Conversions};
use cairn_census::planning::{
    PlanningError, ensure_pool, extend_pool, lacks_groups, of_class, present_disks,
};
use cairn_census::profiles;
use cairn_census::restore::RestoreState;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Changes, MetaClient, ShardClient, TopologyCache, WorkRecords};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_types::cluster::Profile;
use cairn_types::id::{DiskId, GroupId, PoolId};
use futures::future::BoxFuture;

use crate::IsResponsible;

/// Interval of planning rounds while there may be something to plan.
const PLANNING_INTERVAL: Duration = Duration::from_millis(500);

/// Interval of rounds once there is nothing left to plan.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// Number of rounds for which the set of disks must stay unchanged before the planner selects a profile or
/// adds groups. The delay lets storage nodes that are started together all register first.
const STABLE_ROUNDS: u32 = 4;

/// Plans pools and placement groups for a cluster whose disks may be added at any time.
pub struct Planner {
    /// Returns whether this process does the planning. Called for the root group only.
    pub is_responsible: IsResponsible,
    /// Client of the root group.
    pub meta: MetaClient,
    /// Source of the cluster's disks, pools and placement groups.
    pub topology: TopologyCache,
    /// Source of the disks' health.
    pub shards: ShardClient,
    /// Profile of the write pool. If `None`, the planner chooses it by the number of nodes and disks.
    pub profile: Option<Profile>,
    /// Length of the write pool's cells in bytes.
    pub cell_len: u32,
    /// Number of storage nodes for which the first pool waits.
    pub expected_nodes: usize,
    /// Time without a new disk after which the first pool no longer waits for the expected nodes.
    pub away_grace: Duration,
}

/// Result of a planning round.
enum RoundResult {
    /// There is, or may be, more to do.
    Unfinished,
    /// The pools that are written need no new groups.
    Finished,
}

/// State that the planner carries over from one round to the next.
#[derive(Default)]
struct RoundHistory {
    /// Present disks with their classes.
    disks: Vec<(DiskId, String)>,
    /// Number of rounds since `disks` changed.
    stable_rounds: u32,
    /// Pools that can get no new groups on `disks`.
    complete_pools: BTreeSet<PoolId>,
    /// Number of groups that get new blobs. When it falls, there is room for new ones.
    written_groups: usize,
    /// Number of nodes for which the profile was chosen; `None` while there is no write pool. A new planner counts
    /// the nodes that the pool uses.
    known_nodes: Option<usize>,
    /// Profile that this planner has chosen for a grown cluster, until it has requested the conversion to it.
    grown_profile: Option<Profile>,
}

impl Planner {
    /// Runs planning rounds until the future is dropped. If there are too few disks for the profile, keeps
    /// trying until more are added.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let history = RoundHistory::default();
            let interval = Interval::ScaledBeat(IDLE_INTERVAL);
            let job = Job::new(
                "plan the use of disks",
                interval,
                Changes::new(&self.meta),
                DiskNeed::None,
            )
            .at_once()
            .with_warning("failed to plan the placement of new objects");
            job.repeat((self, history), |(planner, history), run| {
                Box::pin(async move {
                    if !(planner.is_responsible)(GroupId::ROOT) {
                        *history = RoundHistory::default();
                        run.wait_next(Interval::Beat(PLANNING_INTERVAL));
                        return Ok(Outcome::StandBy);
                    }
                    let may_be_outdated = run.groups().take(GroupId::ROOT);
                    let result = planner.run_round(history, may_be_outdated).await;
                    if !matches!(result, Ok(RoundResult::Finished)) {
                        run.groups().reset();
                        // Not a beat, because the number of rounds measures for how long the disks have been stable.
                        run.wait_next(Interval::Pause(PLANNING_INTERVAL));
                    }
                    result?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        })
    }

    async fn run_round(
        &self,
        history: &mut RoundHistory,
        may_be_outdated: bool,
    ) -> Result<RoundResult, PlanningError> {
        let layout = if may_be_outdated {
            self.topology.refresh().await?
        } else {
            self.topology.current()
        };
        let present = present_disks(&layout, &self.shards);
        history.record(&layout, &present);
        let default_disks = of_class(&layout, &present, "");
        let pool = layout.pool(layout.topology().write_pool);
        // Groups on the nodes that happen to register first would protect the first objects less than all others.
        if !history.is_stable() && (pool.is_none() || self.profile.is_none()) {
            return Ok(RoundResult::Unfinished);
        }
        let wanted = match self.profile {
            Some(profile) => profiles::configured(&layout, &default_disks, profile),
            None => profiles::automatic(&layout, &default_disks, history.known_nodes.unwrap_or(0)),
        };
        if pool.is_none() && self.awaits_nodes(&layout, &default_disks, history) {
            return Ok(RoundResult::Unfinished);
        }
        if pool.is_some_and(|pool| pool.profile == wanted && pool.cell_len == self.cell_len) {
            if history.is_stable() {
                let nodes = profiles::count_nodes(&layout, &default_disks);
                history.known_nodes = history.known_nodes.max(Some(nodes));
            }
            if history.grown_profile == Some(wanted) {
                self.request_conversion().await?;
            }
            history.grown_profile = None;
            return self.extend_pools(&layout, &present, history).await;
        }
        // An operator who changes the setting also decides about the older objects.
        if self.profile.is_none() && pool.is_some_and(|pool| pool.profile != wanted) {
            history.grown_profile = Some(wanted);
        }
        ensure_pool(&self.meta, &self.topology, wanted, self.cell_len, &present).await?;
        tracing::info!(profile = %wanted, disks = default_disks.len(), "selected the profile for new objects");
        Ok(RoundResult::Unfinished)
    }

    /// Whether the first pool must wait for more storage nodes than those of `disks`. A single node is never enough in
    /// place of several, because its loss would lose all objects.
    fn awaits_nodes(&self, layout: &Layout, disks: &[DiskId], history: &RoundHistory) -> bool {
        let nodes = profiles::count_nodes(layout, disks);
        let is_overdue = PLANNING_INTERVAL * history.stable_rounds >= self.away_grace;
        nodes < self.expected_nodes && (nodes < 2 || !is_overdue)
    }

    /// Requests the conversion of all buckets, unless one is unfinished: that one begins again by itself when the
    /// write pool changes. A restore requests its own at its end.
    async fn request_conversion(&self) -> Result<(), PlanningError> {
        let records = WorkRecords::new(self.meta.clone());
        let restore = RestoreState::load(&records).await?;
        let unfinished = Conversions::load(&records).await?.unfinished();
        let is_requested = unfinished.iter().any(|job| job.bucket_id.is_none());
        if is_requested || restore.is_some_and(|restore| restore.is_running) {
            return Ok(());
        }
        let conversion = Conversion {
            id: Conversion::new_id(self.meta.clock().now()),
            is_automatic: true,
            ..Conversion::default()
        };
        conversion.request(&records).await?;
        tracing::info!("requested the conversion of older objects to the new profile");
        Ok(())
    }

    /// Adds placement groups to the first pool that is written and lacks some.
    async fn extend_pools(
        &self,
        layout: &Layout,
        present: &[DiskId],
        history: &mut RoundHistory,
    ) -> Result<RoundResult, PlanningError> {
        if !history.is_stable() {
            return Ok(RoundResult::Unfinished);
        }
        let may_grow = |pool: &PoolId| {
            let lacks_groups = |pool| lacks_groups(layout, pool, present);
            !history.complete_pools.contains(pool) && layout.pool(*pool).is_some_and(lacks_groups)
        };
        let Some(pool) = layout.written_pools().into_iter().find(may_grow) else {
            return Ok(RoundResult::Finished);
        };
        if !extend_pool(&self.meta, layout, pool, present).await? {
            tracing::info!(
                "unused disks store new objects once rebalancing has moved data to them"
            );
            history.complete_pools.insert(pool);
        }
        Ok(RoundResult::Unfinished)
    }
}

impl RoundHistory {
    fn record(&mut self, layout: &Layout, present: &[DiskId]) {
        let disks = present.iter().filter_map(|disk| layout.disk(*disk));
        let disks: Vec<_> = disks.map(|disk| (disk.id, disk.class.clone())).collect();
        let pools = layout.written_pools().into_iter();
        let written_groups = pools.map(|pool| layout.preferred_groups(pool).len()).sum();
        if std::mem::replace(&mut self.written_groups, written_groups) > written_groups {
            self.complete_pools.clear();
        }
        if layout.pool(layout.topology().write_pool).is_some() {
            let known = self
                .known_nodes
                .unwrap_or_else(|| profiles::count_used_nodes(layout));
            let registered = layout.topology().disks.iter().map(|disk| &disk.id);
            self.known_nodes = Some(known.min(profiles::count_nodes(layout, registered)));
        }
        if self.disks == disks {
            self.stable_rounds += 1;
        } else {
            self.disks = disks;
            self.stable_rounds = 0;
            self.complete_pools.clear();
        }
    }

    fn is_stable(&self) -> bool {
        self.stable_rounds >= STABLE_ROUNDS
    }
}
