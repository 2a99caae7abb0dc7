//! Cluster changes by an operator: adding and removing nodes, and transferring the leadership of a group.
//!
//! To add or remove a node, an operation records the desired state in the root group, and the cluster adjusts
//! its groups. To transfer a leadership, it sends a request to the leader.
//!
//! Each operation waits until its change is complete, up to a timeout. After the timeout, the cluster may
//! still complete the change. Repeating an operation is safe.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::units::counted;
use cairn_status::inspect::metadata::query::{all_groups, chosen_voters, query_meta_nodes};
use cairn_status::inspect::metadata::report::{GroupView, MetadataReport};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::RootMutation;
use tokio::time::sleep;

use super::find::{NodeRecord, find, find_group, find_meta};
use super::removal::NodesToRemove;
use super::removal_claim::RemovalClaim;
use super::{ClusterManager, POLL_INTERVAL, timed_out};
use crate::commands::removal::NodeRemoval;
use crate::manage::ChangeResult;

/// Timeout for transferring a leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

impl ClusterManager {
    /// Makes a registered metadata node a voter. Waits up to a minute until it is a voter in every group, except
    /// for groups that were moved to other nodes. Does nothing for a storage node, because such a node joins
    /// the cluster when it registers.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub(crate) async fn add_node(&self, name: &str) -> Result<ChangeResult, ChangeError> {
        let layout = self.layout().await?;
        // A storage node on the same machine often has the same name, but needs no adding.
        let mut meta_nodes = layout.topology().meta_nodes.iter();
        let named = meta_nodes.find(|node| node.name == name);
        let found = named.map_or_else(
            || find(layout.topology(), name),
            |node| Ok(NodeRecord::Meta(node)),
        );
        let node = match found? {
            NodeRecord::Meta(node) => node,
            NodeRecord::Storage(node) => {
                let name = &node.name;
                let done = format!("storage node {name} is already part of the cluster");
                return Ok(node_result(name, done));
            }
        };
        self.change(RootMutation::SetMetaVoter {
            node: node.id,
            is_voter: true,
        })
        .await?;
        let name = &node.name;
        let (layout, chosen) = futures::join!(self.layout(), chosen_voters(&self.meta));
        let (layout, chosen) = layout.ok().zip(chosen).ok_or_else(|| ChangeError::Incomplete(format!(
            "{name} is becoming a voter, but the root group does not respond now: check with `cairn admin metadata-group list`"
        )))?;
        let rows = &layout.topology().meta_nodes;
        let is_to_vote = |group: GroupId| chosen.of(group, rows).contains(&node.id);
        let votes =
            |group, view: &GroupView<'_>| !is_to_vote(group) || view.voters.contains(&node.id);
        let waited = self.wait_for_all_groups(votes).await;
        waited.map_err(|pending| timed_out(&format!("{name} is not a voter in {pending} yet")))?;
        let all = all_groups(&layout).count();
        let done = match all_groups(&layout)
            .filter(|group| is_to_vote(*group))
            .count()
        {
            count if count == all => format!("{name} is a voter in all {all} groups"),
            count => format!(
                "{name} is a voter in {count} of {all} groups; the others were moved to other nodes"
            ),
        };
        Ok(node_result(name, done))
    }

    /// Removes a node from the cluster. For a metadata node, waits up to a minute until no group has it as a
    /// member. A storage node can be removed only if no placement group uses its disks.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub(crate) async fn remove_node(
        &self,
        request: NodeRemoval,
    ) -> Result<ChangeResult, ChangeError> {
        let name = request.node.as_str();
        let layout = self.layout().await?;
        match self.nodes_to_remove(&layout, name).await? {
            NodesToRemove::Meta(node) => self.remove_meta(node, request.yes).await,
            NodesToRemove::Storage(nodes) => {
                let name = nodes.first().map_or(name, |node| &node.name);
                let done = self.remove_storage(&layout, name, &nodes).await?;
                Ok(node_result(name, done))
            }
        }
    }

    async fn remove_meta(&self, node: &MetaNode, yes: bool) -> Result<ChangeResult, ChangeError> {
        let name = &node.name;
        // The claim is read before the topology that is checked.
        let claim = RemovalClaim::read(&self.meta).await?;
        let layout = self.layout().await?;
        let metadata = query_meta_nodes(&self.meta, &layout).await;
        check_majority_without(node, &metadata)?;
        ChangeError::require_consent(yes, loss_without(node, &metadata).as_slice())?;
        let checked = &layout.topology().meta_nodes;
        let is_running = metadata.is_up(node.id);
        let now = self.meta.clock().now();
        claim.replace(node.id, is_running, checked, now).await?;
        self.change(RootMutation::RetireMeta { node: node.id })
            .await?;
        let is_gone = |_, view: &GroupView<'_>| {
            view.leader != Some(node.id)
                && !view.possible_voters().contains(&node.id)
                && !view.learners.contains(&node.id)
        };
        let waited = self.wait_for_all_groups(is_gone).await;
        waited.map_err(|pending| {
            timed_out(&format!(
                "{name} is being removed, but is still a member of {pending}"
            ))
        })?;
        let done =
            format!("{name} is removed from the cluster: you can stop it and delete its directory");
        Ok(node_result(name, done))
    }

    /// Transfers the leadership of a group to the node `to`, or to any other reachable voter if `to` is
    /// `None`. Waits up to ten seconds for the new leader to take over.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub(crate) async fn transfer_leader(
        &self,
        group: u16,
        to: Option<&str>,
    ) -> Result<ChangeResult, ChangeError> {
        let layout = self.layout().await?;
        let group = find_group(&layout, group)?;
        let mut metadata = query_meta_nodes(&self.meta, &layout).await;
        let successor = match to {
            Some(name) => find_meta(&metadata, name)?,
            None => choose_successor(&metadata, group)?,
        };
        check_successor(&metadata, group, successor)?;
        let name = metadata.name(successor);
        let deadline = self.now() + TRANSFER_TIMEOUT;
        let mut reason = "the group has no leader".to_owned();
        loop {
            match metadata.group(group).and_then(|view| view.leader) {
                Some(leader) if leader == successor => {
                    return Ok(ChangeResult {
                        done: format!("{name} is the leader of group {group}"),
                        node: name,
                        group: Some(group.get()),
                    });
                }
                Some(leader) => {
                    let handed = self.meta.transfer_leader(group, leader, successor).await;
                    if let Err(error) = handed {
                        reason = format!("{} returned: {error}", metadata.name(leader));
                    }
                }
                None => {}
            }
            if self.now() >= deadline {
                return Err(ChangeError::Incomplete(format!(
                    "{name} is not the leader of group {group} after {} s: {reason}",
                    TRANSFER_TIMEOUT.as_secs()
                )));
            }
            sleep(POLL_INTERVAL).await;
            metadata = query_meta_nodes(&self.meta, &layout).await;
        }
    }
}

fn node_result(name: &str, done: String) -> ChangeResult {
    ChangeResult {
        node: name.to_owned(),
        group: None,
        done,
    }
}

/// Rejects the removal of a node unless a majority of the remaining voters is reachable. Otherwise, no group
/// could elect a leader after the removal.
///
/// Also rejects it if a group in which the node votes has no majority now. That group could not change its voters,
/// and a removed node can never start again to revive it.
pub(crate) fn check_majority_without(
    node: &MetaNode,
    metadata: &MetadataReport,
) -> Result<(), ChangeError> {
    for group in metadata.groups() {
        let voters = metadata.group(group).map_or(&[][..], |view| view.voters);
        let up = voters.iter().filter(|voter| metadata.is_well(**voter));
        let up = up.count();
        let all = voters.len();
        if voters.contains(&node.id) && up * 2 <= all {
            return Err(ChangeError::Refused(format!(
                "only {up} of the {all} voters of group {group} are reachable and well, so it could not give up {}: start or mend the others; \
                 if they are lost for good, run `cairn-cluster recover`",
                node.name
            )));
        }
    }
    let nodes = metadata.nodes().iter();
    let rest: Vec<_> = nodes
        .filter(|report| {
            report.id != node.id && report.row.as_ref().is_some_and(|row| row.is_voter)
        })
        .collect();
    let answering = rest
        .iter()
        .filter(|report| metadata.is_well(report.id))
        .count();
    if !node.is_voter || rest.is_empty() || answering * 2 > rest.len() {
        return Ok(());
    }
    Err(ChangeError::Refused(format!(
        "without {} only {answering} of {} voters are reachable, and no group could elect a leader: start the other metadata \
         nodes, or first remove those that are gone for good",
        node.name,
        rest.len()
    )))
}

/// Describes the protection that the metadata loses with a node; `None` if it loses none. A voter that is down counts
/// like the others, because it may return.
pub(crate) fn loss_without(node: &MetaNode, metadata: &MetadataReport) -> Option<String> {
    let rows = metadata.nodes().iter().filter_map(|one| one.row.as_ref());
    let voters = rows.filter(|row| row.is_voter).count();
    loss_of_voters(voters, voters - usize::from(node.is_voter && voters > 0))
}

/// Describes the protection that a metadata group loses with fewer voters; `None` if it loses none.
pub(crate) fn loss_of_voters(before: usize, after: usize) -> Option<String> {
    let survived = |voters: usize| voters.saturating_sub(1) as u64 / 2;
    if after == 1 && before > 1 {
        return Some("the metadata will be on only one node".to_owned());
    }
    (survived(after) < survived(before)).then(|| {
        format!(
            "with {after} voters instead of {before}, the cluster stops at the failure of {}",
            counted(survived(after) + 1, "metadata node")
        )
    })
}

/// Returns the well voter with the longest log, excluding the current leader.
fn choose_successor(metadata: &MetadataReport, group: GroupId) -> Result<NodeId, ChangeError> {
    let view = metadata.group(group);
    let successor = view.as_ref().and_then(|view| {
        let replicas = view.replicas.iter();
        replicas
            .filter(|(node, _)| Some(*node) != view.leader && view.voters.contains(node))
            .filter(|(node, _)| metadata.is_well(*node))
            .max_by_key(|(_, replica)| replica.last_log_index)
    });
    successor
        .map(|(node, _)| *node)
        .ok_or_else(|| ChangeError::Refused(format!("group {group} has no other reachable voter")))
}

/// Checks that a node can become the leader of a group.
fn check_successor(
    metadata: &MetadataReport,
    group: GroupId,
    successor: NodeId,
) -> Result<(), ChangeError> {
    let Some(view) = metadata.group(group) else {
        let reason = format!("no member of group {group} is reachable");
        return Err(ChangeError::Unavailable(reason));
    };
    let reason = if !metadata.is_up(successor) {
        "is unreachable"
    } else if !metadata.is_well(successor) {
        "is ill"
    } else if !view.voters.contains(&successor) {
        "is not a voter"
    } else {
        return Ok(());
    };
    let name = metadata.name(successor);
    Err(ChangeError::Refused(format!(
        "{name} cannot lead group {group}: it {reason}"
    )))
}

#[cfg(test)]
mod tests {
    use cairn_status::inspect::metadata::report::example::{GROUP, replica, report};

    use super::*;

    fn three(states: [Option<&str>; 3]) -> MetadataReport {
        let nodes = (1..).zip(states).map(|(id, state)| {
            report(
                id,
                state.map(|state| replica(state, 1, 10 + id, &[1, 2, 3])),
            )
        });
        MetadataReport::new(nodes.collect())
    }

    #[test]
    fn removal_requires_a_reachable_majority_of_the_other_voters() {
        let up = Some("follower");
        let down = None;
        let node = |id: usize, metadata: &MetadataReport| metadata.nodes()[id].row.clone().unwrap();
        let one_down = three([up, up, down]);
        let result = check_majority_without(&node(0, &one_down), &one_down);
        let text = result.unwrap_err().to_string();
        assert!(text.starts_with("without m1 only 1 of 2 voters"), "{text}");
        check_majority_without(&node(2, &one_down), &one_down).unwrap();
        let all = three([up, up, up]);
        check_majority_without(&node(0, &all), &all).unwrap();
        let mut learner = node(0, &one_down);
        learner.is_voter = false;
        check_majority_without(&learner, &one_down).unwrap();
    }

    #[test]
    fn fewer_voters_are_a_loss_if_fewer_may_fail_or_one_copy_is_left() {
        let is_loss = |(before, after)| loss_of_voters(before, after).is_some();
        assert_eq!([(2, 1), (3, 2), (5, 4), (6, 3)].map(is_loss), [true; 4]);
        assert_eq!([(1, 1), (4, 3), (6, 5), (3, 5)].map(is_loss), [false; 4]);
        let all = three([Some("follower"); 3]);
        let mut node = all.nodes()[0].row.clone().unwrap();
        assert!(loss_without(&node, &all).is_some());
        node.is_voter = false;
        assert_eq!(loss_without(&node, &all), None);
    }

    #[test]
    fn voter_of_a_moved_group_without_a_majority_is_not_removed() {
        let nodes =
            (1..=5).map(|id| report(id, (id <= 3).then(|| replica("follower", 1, 1, &[3, 4, 5]))));
        let metadata = MetadataReport::new(nodes.collect());
        let last = metadata.nodes()[4].row.clone().unwrap();
        let text = check_majority_without(&last, &metadata)
            .unwrap_err()
            .to_string();
        assert!(
            text.starts_with("only 1 of the 3 voters of group 1"),
            "{text}"
        );
    }

    #[test]
    fn successor_must_be_a_reachable_voter_and_not_the_leader() {
        let led = three([Some("leader"), Some("follower"), Some("follower")]);
        assert_eq!(
            choose_successor(&led, GROUP),
            Ok(NodeId::new(3)),
            "it has the longest log"
        );
        let alone = three([Some("leader"), None, None]);
        assert!(matches!(
            choose_successor(&alone, GROUP),
            Err(ChangeError::Refused(_))
        ));
        let result = check_successor(&alone, GROUP, NodeId::new(2));
        assert_eq!(
            result.unwrap_err().to_string(),
            "m2 cannot lead group 1: it is unreachable"
        );
        let unreachable = check_successor(&alone, GroupId::ROOT, NodeId::new(2));
        assert!(matches!(unreachable, Err(ChangeError::Unavailable(_))));
    }
}
