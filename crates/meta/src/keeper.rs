//! Keeps the membership of every Raft group in line with the cluster's metadata nodes and the operator's
//! choice of voters, and spreads the leaders evenly over the voters.
//!
//! Every node runs a keeper, but only the keeper on the root group's leader acts. When that leader changes,
//! two keepers may act at the same time, or a change may be interrupted. Both cases are safe, because each
//! group's own leader makes the change in steps (`group::members`) and refuses concurrent changes.

mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::turns::{Phase, get_turn};
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, JobResult, NoGroups, Outcome};
use cairn_types::cluster::{ChosenVoters, MetaNode};
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{Query, RootQuery, RootView, View, WorkRecord};
use futures::future::join_all;
use tonic::{Code, Status};

use crate::group::Group;
use crate::growth;
use crate::node::Node;
use crate::service::members::{self, Members};
use crate::state::Tables;
use cairn_runtime::{Mutex, error_chain};

/// Time between two checks of the members.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which leaders must be unevenly spread before the keeper moves one. After a start, they usually
/// spread out on their own.
const UNEVEN_GRACE: Duration = Duration::from_secs(5);

/// Source of the members that every group should have.
pub(crate) enum MemberSource {
    /// Metadata nodes registered in the root group.
    Registered,
    /// Members that the process chooses. They all run in it, so spreading the leaders would gain nothing.
    Chosen(Arc<Mutex<Members>>),
}

/// Reconciles the members until the node closes.
pub(crate) async fn run(node: Arc<Node>, source: MemberSource) {
    let keeper = Keeper {
        node,
        source,
        announced: BTreeMap::new(),
        uneven_since: None,
    };
    let job = Job::new(
        "reconcile metadata members",
        Interval::Beat(CHECK_INTERVAL),
        NoGroups,
        DiskNeed::None,
    )
    .first_after(Interval::Beat(keeper.interval()));
    job.repeat(keeper, |keeper, run| {
        Box::pin(async move {
            let reconciled = keeper.reconcile().await;
            run.wait_next(Interval::Beat(keeper.interval()));
            reconciled
        })
    })
    .await;
}

/// Group, with the members that it should have.
type Target = (Arc<Group>, Members);

struct Keeper {
    node: Arc<Node>,
    source: MemberSource,
    /// Changes in progress, by group, so that each is logged once.
    announced: BTreeMap<GroupId, Members>,
    uneven_since: Option<Duration>,
}

impl Keeper {
    fn interval(&self) -> Duration {
        match &self.source {
            MemberSource::Chosen(members) if !members.lock().voters.is_empty() => {
                CHECK_INTERVAL / 5
            }
            MemberSource::Chosen(_) | MemberSource::Registered => CHECK_INTERVAL,
        }
    }

    async fn reconcile(&mut self) -> JobResult {
        let Some(root) = self.node.root() else {
            return Ok(Outcome::StandBy);
        };
        // Leadership is confirmed with a majority first. Otherwise another node might already be the leader,
        // and this node's list of registered members might be out of date.
        if !root.is_leader() || !self.has_work(&root)? || root.confirm_leadership().await.is_err() {
            self.announced.clear();
            self.uneven_since = None;
            return Ok(Outcome::Done);
        }
        let targets = self.targets(&root)?;
        // No nodes are registered until the cluster has been created, and none are chosen between two changes.
        if targets.iter().any(|(_, target)| target.voters.is_empty()) {
            return Ok(Outcome::Done);
        }
        let changes = self.change_members(&targets).await;
        if changes.is_empty() && matches!(self.source, MemberSource::Registered) {
            return self.spread_leaders(&root, &targets).await;
        }
        self.uneven_since = None;
        changes.into_iter().collect::<Result<(), _>>()?;
        Ok(Outcome::Done)
    }

    /// Whether members or leaders need a change, according to this node's tables. Sends no message.
    fn has_work(&self, root: &Group) -> Result<bool, String> {
        let targets = self.targets(root)?;
        if targets.iter().any(|(_, target)| target.voters.is_empty()) {
            return Ok(false);
        }
        let spreads_leaders = matches!(self.source, MemberSource::Registered);
        Ok(targets.iter().any(needs_change)
            || (spreads_leaders && self.plan_transfer(root, &targets).is_some()))
    }

    fn targets(&self, root: &Group) -> Result<Vec<Target>, String> {
        let groups = self.node.groups().into_iter();
        if let MemberSource::Chosen(members) = &self.source {
            let members = members.lock();
            return Ok(groups.map(|group| (group, members.clone())).collect());
        }
        let registered = registered(root)?;
        let records = work_records(root.tables(), ChosenVoters::RECORD_PREFIX)?;
        let chosen = ChosenVoters::from_records(&records);
        let targets = groups.map(|group| {
            let members = plan::members(group.id(), &registered, &chosen);
            (group, members)
        });
        Ok(targets.collect())
    }

    /// Changes the members of all groups to their targets. Returns a result for each group that differed.
    async fn change_members(&mut self, targets: &[Target]) -> Vec<Result<(), Failure>> {
        let mut groups: Vec<&Target> = targets.iter().collect();
        groups.retain(|target| needs_change(target));
        // The first voters of new groups stay those of the root group, so that they have a majority if it has one.
        groups.retain(|(group, _)| {
            group.id() != GroupId::ROOT || !growth::awaits_election(&self.node)
        });
        let changing: BTreeSet<GroupId> = groups.iter().map(|(group, _)| group.id()).collect();
        self.announced.retain(|group, _| changing.contains(group));
        for (group, target) in &groups {
            let announced = self.announced.insert(group.id(), target.clone());
            if announced.as_ref() != Some(target) {
                let voters = target.voters.keys();
                let learners = target.learners.keys();
                let voters: Vec<_> = voters.collect();
                let learners: Vec<_> = learners.collect();
                tracing::info!(
                    group = group.id().get(),
                    ?voters,
                    ?learners,
                    "changing the members of a group"
                );
            }
        }
        let changes = groups
            .iter()
            .map(|(group, target)| self.change_group(group, target));
        let results = groups.iter().zip(join_all(changes).await);
        results
            .map(|((group, _), changed)| as_step("change the members", group.id(), changed))
            .collect()
    }

    /// Changes the members of a group to `target`. If some new voters are not up to date, makes only the part
    /// of the change that does not need them.
    async fn change_group(&self, group: &Group, target: &Members) -> Result<(), Status> {
        let me = self.node.id().get();
        if !group.has_live_leader() && group.membership().voter_ids().all(|voter| voter != me) {
            return self.request_change_from_all(group, target).await;
        }
        let Some(leader) = group.leader() else {
            return Ok(());
        };
        for step in plan::steps(target, &group.membership()) {
            match self.request_change(group, leader, &step).await {
                Ok(()) => {
                    let voters: Vec<&NodeId> = step.voters.keys().collect();
                    tracing::info!(
                        group = group.id().get(),
                        ?voters,
                        "changed the members of a group"
                    );
                    break;
                }
                // A new voter is not up to date. The next step may be a smaller change without this voter.
                Err(status) if status.code() == Code::Aborted => {}
                Err(status) => return Err(status),
            }
        }
        Ok(())
    }

    /// Sends a change to all other nodes, of which only the group's leader accepts it. A new node can come to lead the
    /// root group before another group has added it, and then receives no message from that group's leader.
    async fn request_change_from_all(&self, group: &Group, target: &Members) -> Result<(), Status> {
        let Some(root) = self.node.root() else {
            return Ok(());
        };
        let membership = root.membership();
        let others = membership
            .nodes()
            .filter(|(node, _)| **node != self.node.id().get());
        let requests = others.map(|(node, _)| {
            let connection = self.node.peers().connection(GroupId::ROOT.get(), *node);
            members::request_change(connection, group.id(), target)
        });
        // The next round repeats or continues the change.
        let results = join_all(requests).await;
        if results.iter().any(is_accepted) {
            return Ok(());
        }
        results.into_iter().collect()
    }

    async fn request_change(
        &self,
        group: &Group,
        leader: NodeId,
        target: &Members,
    ) -> Result<(), Status> {
        if leader == self.node.id() {
            return members::change(group, target).await;
        }
        let connection = self.node.peers().connection(group.id().get(), leader.get());
        members::request_change(connection, group.id(), target).await
    }

    /// Moves the leadership of one group if the leaders have been unevenly spread for `UNEVEN_GRACE`.
    async fn spread_leaders(&mut self, root: &Group, targets: &[Target]) -> JobResult {
        let now = self.node.clock().monotonic();
        let Some(transfer) = self.plan_transfer(root, targets) else {
            self.uneven_since = None;
            return Ok(Outcome::Done);
        };
        let since = *self.uneven_since.get_or_insert(now);
        if now.saturating_sub(since) < UNEVEN_GRACE {
            return Ok(Outcome::NotDue);
        }
        let plan::Transfer { group, from, to } = transfer;
        if to != self.node.id() && self.is_stopping(to).await {
            self.uneven_since = None;
            return Ok(Outcome::Done);
        }
        let transferred = if from == self.node.id() {
            let Some(group) = self.node.group(group.get()) else {
                return Ok(Outcome::StandBy);
            };
            members::transfer(&group, to).await
        } else {
            let connection = self.node.peers().connection(group.get(), from.get());
            members::request_transfer(connection, group, to).await
        };
        if transferred.is_ok() {
            tracing::info!(group = group.get(), %from, %to, "moved leadership to balance the nodes");
        } else {
            self.uneven_since = None;
        }
        as_step("move the leadership", group, transferred)?;
        Ok(Outcome::Done)
    }

    /// Whether a node reports that it has handed over its leaderships in order to stop.
    async fn is_stopping(&self, node: NodeId) -> bool {
        let connection = self
            .node
            .peers()
            .connection(GroupId::ROOT.get(), node.get());
        let Ok((channel, caller)) = connection else {
            return false;
        };
        let turn = get_turn(channel, caller).await;
        turn.is_some_and(|turn| turn.phase() == Phase::Stopping)
    }

    /// Plans one leadership transfer if an available voter leads too few groups. Returns `None` while any
    /// group has no leader or is changing its voters.
    fn plan_transfer(&self, root: &Group, targets: &[Target]) -> Option<plan::Transfer> {
        let mut leaders = BTreeMap::new();
        let mut voters = BTreeMap::new();
        for (group, target) in targets {
            if !group.has_live_leader() || group.voter_sets().len() > 1 {
                return None;
            }
            leaders.insert(group.id(), group.leader()?);
            voters.insert(group.id(), &target.voters);
        }
        let me = self.node.id();
        let is_available = |voter: &NodeId| {
            // A node that is ill or has a wrong clock would give up the leadership again at once.
            if *voter == me {
                return !self.node.health().is_ill();
            }
            root.responded_recently(*voter)
                && !self.node.health().is_peer_ill(voter.get())
                && !self.node.skew().differs_from(*voter)
        };
        let all = voters.get(&GroupId::ROOT)?.keys().copied();
        let may_lead = |group: GroupId, node: NodeId| {
            let of_group = voters.get(&group);
            of_group.is_some_and(|of_group| of_group.contains_key(&node))
        };
        plan::transfer(&leaders, &all.filter(is_available).collect(), may_lead)
    }
}

/// Whether a group's leader has accepted a request: it is done, or waits for a node to catch up or for another change.
/// The status has its own findings for a node that is behind.
fn is_accepted(reply: &Result<(), Status>) -> bool {
    let error = reply.as_ref().err();
    error.is_none_or(|status| status.code() == Code::Aborted)
}

/// Converts the reply of a group's leader to the result of a step of the job.
fn as_step(action: &str, group: GroupId, reply: Result<(), Status>) -> Result<(), Failure> {
    if is_accepted(&reply) {
        return Ok(());
    }
    reply.map_err(|status| Failure::of(format!("{action} of group {group}"), status.message()))
}

/// Whether a group differs from its target.
fn needs_change((group, target): &Target) -> bool {
    // A leader that has lost its vote keeps leading until the change is requested again.
    let leader = group.leader();
    leader.is_some_and(|leader| !target.voters.contains_key(&leader))
        || !plan::is_settled(target, &group.membership())
}

/// Returns the metadata nodes that are registered in the root group.
pub(crate) fn registered(root: &Group) -> Result<Vec<MetaNode>, String> {
    registered_in(root.tables())
}

/// Returns the metadata nodes that the root group's tables list.
pub(crate) fn registered_in(root: &Tables) -> Result<Vec<MetaNode>, String> {
    let query = Query::Root(RootQuery::TOPOLOGY_WITHOUT_GROUPS);
    let view = cairn_catalog::query(&root.freeze(), GroupId::ROOT, &query);
    match view.map_err(|error| error_chain(&error))? {
        Ok(View::Root(RootView::Topology(Some(topology)))) => Ok(topology.meta_nodes),
        Ok(_) | Err(_) => Ok(Vec::new()),
    }
}

/// Returns the work records in the root group's tables whose names start with `prefix`.
pub(crate) fn work_records(root: &Tables, prefix: &str) -> Result<Vec<WorkRecord>, String> {
    let prefix = prefix.to_owned();
    let query = Query::Root(RootQuery::WorkRecords { prefix });
    let view = cairn_catalog::query(&root.freeze(), GroupId::ROOT, &query);
    match view.map_err(|error| error_chain(&error))? {
        Ok(View::Root(RootView::WorkRecords(records))) => Ok(records),
        Ok(_) | Err(_) => Ok(Vec::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_fails_unless_it_is_done_or_waits_for_a_node() {
        let step = |reply| as_step("change the members", GroupId::new(2), reply);
        assert_eq!(step(Ok(())), Ok(()));
        assert_eq!(
            step(Err(Status::aborted("node 4 is not up to date yet"))),
            Ok(())
        );
        assert_eq!(
            step(Err(Status::unavailable("not committed"))),
            Err("change the members of group 2: not committed".into())
        );
    }
}
