//! Observes the neighbors of a node: the nodes that must not be down at the same time as this one.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::time::Duration;

use cairn_cluster_client::meta::ReplicaStatus;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::socket::Dialer;
use cairn_rpc::turns::{Absence, GetTurnResponse, Phase, get_turn};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_types::cluster::{DiskHealth, PlacementGroup, ReplicaState};
use cairn_types::id::{DiskId, NodeId};
use futures::future::join_all;

use super::TurnsService;

/// Interval of surveys while this node does not wait. They measure for how long a neighbor has been down.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);

/// Interval of these surveys while all neighbors are serving. An absence may seem shorter by that much.
const ROUTINE_WATCH_INTERVAL: Duration = Duration::from_secs(20);

/// Timeout for refreshing the topology. It is short, because a whole cluster may be shutting down.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(3);

/// Time within which a voter must apply the entries that this node has applied, to count as caught up.
const CATCH_UP_GRACE: Duration = Duration::from_millis(500);

/// Rule that selects the neighbors.
pub(in crate::roles) enum Neighborhood {
    /// The other voters, if this metadata node is a voter.
    Voters(MetaClient),
    /// The storage nodes that share a placement group with this one. Nodes that share none can stop together,
    /// because each group then loses the disks of only one node.
    PlacementGroups,
}

/// Neighbors of this node, with the history of their availability.
pub(in crate::roles) struct Neighbors {
    me: NodeId,
    neighborhood: Neighborhood,
    topology: TopologyCache,
    dialer: Dialer,
    caller: CallerIdentity,
    service: TurnsService,
    known: HashMap<Registration, Observation>,
}

/// Result of querying all neighbors.
pub(super) struct Survey {
    pub(super) neighbors: Vec<Neighbor>,
    /// Time since any of the responding nodes, including this one, was called by a gateway.
    pub(super) gateway_idle: Duration,
}

#[derive(Debug)]
pub(super) struct Neighbor {
    pub(super) id: NodeId,
    pub(super) name: String,
    pub(super) condition: Condition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Serving,
    Waiting {
        requested_at_ms: u64,
    },
    Claiming,
    /// The cluster cannot rely on the node.
    Absent {
        /// Predicate for a sentence about the node, such as `is stopping`.
        reason: &'static str,
        duration: Duration,
    },
}

/// One run of a neighbor's process. A restart begins a new history.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Registration {
    id: NodeId,
    incarnation: u64,
    name: String,
    address: String,
}

struct Observation {
    /// `None` if the address is invalid.
    channel: Option<Channel>,
    /// Whether this process has ever found the neighbor available.
    was_available: bool,
    /// Whether the neighbor was starting or ill at the last survey.
    was_unfit: bool,
    /// Monotonic time of the last survey, and the duration of the neighbor's absence at that time. `None` if
    /// the neighbor was available.
    absence: Option<(Duration, Duration)>,
}

impl Neighbors {
    pub(in crate::roles) fn new(
        me: NodeId,
        neighborhood: Neighborhood,
        topology: TopologyCache,
        dialer: Dialer,
        caller: CallerIdentity,
        service: TurnsService,
    ) -> Self {
        Self {
            me,
            neighborhood,
            topology,
            dialer,
            caller,
            service,
            known: HashMap::new(),
        }
    }

    pub(super) fn me(&self) -> NodeId {
        self.me
    }

    /// Whether the cluster works without this node while the neighbors `absent` are unavailable.
    pub(super) async fn can_spare(&self, absent: &[NodeId]) -> bool {
        let keeps_majority = |replica: &ReplicaStatus| {
            let voters = replica.voters.iter();
            let remaining = voters.filter(|voter| **voter != self.me && !absent.contains(voter));
            !replica.voters.contains(&self.me) || remaining.count() * 2 > replica.voters.len()
        };
        match &self.neighborhood {
            _ if absent.is_empty() => true,
            Neighborhood::Voters(client) => {
                let own = client.node_status(self.me).await;
                own.is_ok_and(|own| own.replicas.iter().all(keeps_majority))
            }
            // Blobs that were written during an earlier restart may have only one shard to spare.
            Neighborhood::PlacementGroups => false,
        }
    }

    /// Whether objects become unreadable without this storage node, because disks of running neighbors are lost.
    pub(super) async fn is_needed_for_lost_disks(&self) -> bool {
        let is_needed = || {
            let layout = self.topology.current();
            let lost = lost_disks_of_running_nodes(&layout);
            let mut groups = layout.topology().placement_groups.iter();
            groups.any(|group| needs_node(&layout, group, self.me, &lost))
        };
        if !matches!(self.neighborhood, Neighborhood::PlacementGroups) || !is_needed() {
            return false;
        }
        // The topology may be from the time at which a neighbor was opening its disks.
        self.refresh().await;
        is_needed()
    }

    /// Loads the current topology, because the cached one may lack the newest nodes and placement groups. Keeps
    /// the cached one if the root group does not respond in time.
    pub(super) async fn refresh(&self) {
        let refreshed = tokio::time::timeout(REFRESH_TIMEOUT, self.topology.refresh()).await;
        if !matches!(refreshed, Ok(Ok(_))) {
            tracing::info!("failed to refresh the topology; taking turns with the known nodes");
        }
    }

    /// Surveys the neighbors periodically, until the future is dropped.
    pub(super) async fn watch(&mut self) -> Infallible {
        let interval = Interval::ScaledBeat(ROUTINE_WATCH_INTERVAL);
        let job = Job::new("survey neighbors", interval, NoGroups, DiskNeed::None).at_once();
        job.repeat(self, |surveyor, run| {
            Box::pin(async move {
                let lagging = surveyor.find_lagging().await;
                let survey = surveyor.survey(&lagging).await;
                let mut neighbors = survey.neighbors.iter();
                if neighbors.any(|neighbor| neighbor.condition != Condition::Serving) {
                    run.wait_next(Interval::Beat(WATCH_INTERVAL));
                }
                Ok(Outcome::Done)
            })
        })
        .await;
        unreachable!("the job never finishes")
    }

    /// Returns the voters that have not caught up with this node in all groups.
    pub(super) async fn find_lagging(&self) -> Vec<NodeId> {
        let Neighborhood::Voters(client) = &self.neighborhood else {
            return Vec::new();
        };
        let own = client.node_status(self.me).await;
        let goals = own.map_or_default(|status| status.replicas);
        tokio::time::sleep(CATCH_UP_GRACE).await;
        let goals = goals.as_slice();
        let checks = self.registrations().into_iter().map(|voter| async move {
            let status = client.node_status(voter.id).await;
            let is_current = status.is_ok_and(|status| has_reached(&status.replicas, goals));
            (!is_current).then_some(voter.id)
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// Queries all neighbors. Those in `lagging` count as absent. Cancel safe.
    pub(super) async fn survey(&mut self, lagging: &[NodeId]) -> Survey {
        let registrations = self.registrations();
        self.known.retain(|known, _| registrations.contains(known));
        let role = match self.neighborhood {
            Neighborhood::Voters(_) => Role::Meta,
            Neighborhood::PlacementGroups => Role::Storage,
        };
        let mut queries = Vec::new();
        for node in &registrations {
            let observation = self
                .known
                .entry(node.clone())
                .or_insert_with(|| Observation {
                    channel: self.dialer.connect_node(role, node.id, &node.address).ok(),
                    was_available: false,
                    was_unfit: false,
                    absence: None,
                });
            let channel = observation.channel.clone();
            let caller = self.caller.to(node.id);
            queries.push(async move { get_turn(channel?, caller).await });
        }
        let responses = join_all(queries).await;
        let responded = || responses.iter().flatten();
        let reported: Vec<&Absence> = responded().flat_map(|turn| &turn.absences).collect();
        let now = self.service.now();
        let mut neighbors = Vec::new();
        let mut absences = Vec::new();
        for (node, response) in registrations.into_iter().zip(&responses) {
            let mut condition = condition(response.as_ref(), lagging.contains(&node.id));
            let observation = self.known.get_mut(&node).expect("inserted above");
            observation.record_phase(response.as_ref().map(GetTurnResponse::phase));
            if let Condition::Absent { duration, .. } = &mut condition {
                *duration = observation.record_absence(now, longest_absence(&reported, &node));
                absences.push(Absence {
                    node: node.id.get(),
                    incarnation: node.incarnation,
                    duration_ms: cairn_runtime::millis(*duration),
                });
            } else {
                observation.was_available = true;
                observation.absence = None;
            }
            neighbors.push(Neighbor {
                id: node.id,
                name: node.name,
                condition,
            });
        }
        self.service.set_absences(absences);
        let idle_times = responded().map(|turn| Duration::from_millis(turn.gateway_idle_ms));
        Survey {
            neighbors,
            gateway_idle: idle_times.fold(self.service.gateway_idle(), Duration::min),
        }
    }

    fn registrations(&self) -> Vec<Registration> {
        let layout = self.topology.current();
        match self.neighborhood {
            Neighborhood::Voters(_) => other_voters(&layout, self.me),
            Neighborhood::PlacementGroups => sharing_a_group(&layout, self.me),
        }
    }
}

impl Observation {
    /// Records the phase of the neighbor; `None` if it is down. An ill node still serves, so its stop begins a new
    /// absence, for which the others wait.
    fn record_phase(&mut self, phase: Option<Phase>) {
        let is_unfit = phase == Some(Phase::Starting);
        if std::mem::replace(&mut self.was_unfit, is_unfit) && !is_unfit {
            self.was_available = true;
            self.absence = None;
        }
    }

    /// Records that the neighbor is absent, and returns for how long it has been. `reported` is the duration
    /// according to other nodes. It counts only if the absence is older than this process.
    fn record_absence(&mut self, now: Duration, reported: Duration) -> Duration {
        let (then, before) = self.absence.unwrap_or((now, Duration::ZERO));
        let mut duration = before.saturating_add(now.saturating_sub(then));
        if !self.was_available {
            duration = duration.max(reported);
        }
        self.absence = Some((now, duration));
        duration
    }
}

/// Interprets the response of a neighbor. The duration of an absence is left at zero.
fn condition(response: Option<&GetTurnResponse>, is_lagging: bool) -> Condition {
    let absent = |reason| Condition::Absent {
        reason,
        duration: Duration::ZERO,
    };
    let Some(response) = response else {
        return absent("is down");
    };
    match response.phase() {
        Phase::Starting => absent("is starting, or is ill"),
        Phase::Stopping => absent("is stopping"),
        Phase::Claiming => Condition::Claiming,
        Phase::Serving | Phase::Waiting if is_lagging => absent("has not caught up"),
        Phase::Waiting => Condition::Waiting {
            requested_at_ms: response.requested_at_ms,
        },
        Phase::Serving => Condition::Serving,
    }
}

fn longest_absence(reported: &[&Absence], node: &Registration) -> Duration {
    let of_node = reported
        .iter()
        .filter(|absence| (absence.node, absence.incarnation) == (node.id.get(), node.incarnation));
    Duration::from_millis(
        of_node
            .map(|absence| absence.duration_ms)
            .max()
            .unwrap_or(0),
    )
}

/// Whether `replicas` have applied all entries that `goals` have applied.
fn has_reached(replicas: &[ReplicaStatus], goals: &[ReplicaStatus]) -> bool {
    goals.iter().all(|goal| {
        replicas.iter().any(|replica| {
            replica.group == goal.group
                && replica.state != ReplicaState::Stopped
                && replica.applied_index >= goal.applied_index
        })
    })
}

fn other_voters(layout: &Layout, me: NodeId) -> Vec<Registration> {
    let nodes = &layout.topology().meta_nodes;
    let is_learner = nodes.iter().any(|node| node.id == me && !node.is_voter);
    nodes
        .iter()
        .filter(|node| !is_learner && node.is_voter && node.id != me)
        .map(|node| Registration {
            id: node.id,
            incarnation: node.incarnation,
            name: node.name.clone(),
            address: node.address.clone(),
        })
        .collect()
}

/// Returns the failed disks, and the vanished ones of nodes that have others. The surveys cover a node that is down.
fn lost_disks_of_running_nodes(layout: &Layout) -> BTreeSet<DiskId> {
    let disks = &layout.topology().disks;
    let health = |disk: DiskId| layout.condition(disk).health;
    let responding = disks
        .iter()
        .filter(|disk| !matches!(health(disk.id), DiskHealth::Failed | DiskHealth::Gone));
    let running: BTreeSet<NodeId> = responding.map(|disk| disk.node).collect();
    let lost = disks.iter().filter(|disk| match health(disk.id) {
        DiskHealth::Failed => true,
        DiskHealth::Gone => running.contains(&disk.node),
        DiskHealth::In | DiskHealth::Slow | DiskHealth::Full | DiskHealth::ReadOnly => false,
    });
    lost.map(|disk| disk.id).collect()
}

/// Whether a group can do without `node`, and without the `lost` disks, but not without both. Until a move has ended,
/// its shard depends on its source too.
fn needs_node(
    layout: &Layout,
    group: &PlacementGroup,
    node: NodeId,
    lost: &BTreeSet<DiskId>,
) -> bool {
    let parity = layout.pool(group.pool).map_or(0, |pool| pool.profile.m());
    let is_readable_without = |is_away: &dyn Fn(&DiskId) -> bool| {
        let away = group
            .members
            .iter()
            .zip(0..=u8::MAX)
            .filter(|(member, shard)| {
                is_away(member) || layout.sources(group.id, *shard).iter().any(is_away)
            });
        away.count() <= parity
    };
    let is_own = |disk: &DiskId| layout.disk(*disk).is_some_and(|disk| disk.node == node);
    is_readable_without(&is_own)
        && is_readable_without(&|disk| lost.contains(disk))
        && !is_readable_without(&|disk| is_own(disk) || lost.contains(disk))
}

/// Returns the nodes that share a placement group with `me`, except those that were replaced and never return.
fn sharing_a_group(layout: &Layout, me: NodeId) -> Vec<Registration> {
    let topology = layout.topology();
    let mut sharing = BTreeSet::new();
    for group in &topology.placement_groups {
        let disks = group.members.iter().filter_map(|disk| layout.disk(*disk));
        let nodes: Vec<NodeId> = disks.map(|disk| disk.node).collect();
        if nodes.contains(&me) {
            sharing.extend(nodes);
        }
    }
    topology
        .nodes
        .iter()
        .filter(|node| node.id != me && sharing.contains(&node.id))
        .filter(|node| !node.is_replaced(&topology.nodes))
        .map(|node| Registration {
            id: node.id,
            incarnation: node.incarnation,
            name: node.name.clone(),
            address: node.address.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stop_of_an_ill_neighbor_begins_a_new_absence() {
        let mut observation = Observation {
            channel: None,
            was_available: false,
            was_unfit: false,
            absence: None,
        };
        let phases = [
            Some(Phase::Starting),
            Some(Phase::Starting),
            Some(Phase::Stopping),
            None,
        ];
        let minutes = (0..).zip(phases).map(|(minute, phase)| {
            observation.record_phase(phase);
            observation
                .record_absence(Duration::from_mins(minute), Duration::ZERO)
                .as_secs()
                / 60
        });
        assert_eq!(minutes.collect::<Vec<_>>(), [0, 1, 0, 1]);
    }
}
