//! Combines the reports of all metadata nodes. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_client::meta::{MetaBackup, MetaDisk, MetaScrubStatus, NodeError, ReplicaStatus};
use cairn_types::cluster::{ChosenVoters, MetaNode};
use cairn_types::id::{GroupId, NodeId};

use crate::model::status::{self, Finding, FindingKind, MetaDiskStatus};
use crate::model::units::name_order;

/// Number of entries by which a replica may lag. The nodes report at slightly different times, and a busy group
/// commits this many within seconds.
const LAG_ENTRIES_MAX: u64 = 10_000;

/// Reports of all metadata nodes, collected at about the same time.
#[derive(Debug, Clone, Default)]
pub(crate) struct MetadataReport {
    nodes: Vec<MetaNodeReport>,
}

/// Report of one metadata node.
#[derive(Debug, Clone)]
pub(crate) struct MetaNodeReport {
    pub(crate) id: NodeId,
    /// Registration of the node; `None` if nodes are not registered, as in `cairn dev`.
    pub(crate) row: Option<MetaNode>,
    /// Replicas on the node, or the reason why it did not respond.
    pub(crate) replicas: Result<Vec<ReplicaStatus>, NodeError>,
    /// `None` if the node did not report its disk.
    pub(crate) disk: Option<MetaDisk>,
    /// `None` if the node did not report a backup.
    pub(crate) backup: Option<MetaBackup>,
    /// `None` if the node did not report a scrub.
    pub(crate) scrub: Option<MetaScrubStatus>,
}

/// State of a Raft group, combined from the reports of its reachable members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GroupView<'a> {
    /// Node that claims to lead in the newest term.
    pub(crate) leader: Option<NodeId>,
    /// Newest term of all reachable members.
    pub(crate) term: u64,
    /// Voting members.
    pub(crate) voters: &'a [NodeId],
    /// Members that do not vote.
    pub(crate) learners: &'a [NodeId],
    /// Replicas on the reachable nodes.
    pub(crate) replicas: Vec<(NodeId, &'a ReplicaStatus)>,
}

impl GroupView<'_> {
    /// Returns the nodes that any reachable replica takes for voters.
    pub(crate) fn possible_voters(&self) -> BTreeSet<NodeId> {
        let lists = self.replicas.iter().map(|(_, replica)| &replica.voters);
        lists.flatten().copied().collect()
    }

    /// Returns the number of entries that a running voter lacks, if they are many or it needs a snapshot.
    fn lag_of(&self, voter: NodeId) -> Option<u64> {
        let replica = |wanted| self.replicas.iter().find(|(node, _)| *node == wanted);
        let (_, leader) = replica(self.leader?)?;
        let (_, own) = replica(voter)?;
        let lag = leader.applied_index.saturating_sub(own.applied_index);
        let is_behind = lag > LAG_ENTRIES_MAX || own.last_log_index < leader.purged_index;
        (is_behind && self.voters.contains(&voter) && own.state != "stopped").then_some(lag)
    }
}

impl MetadataReport {
    /// Combines the reports of all nodes.
    pub(crate) fn new(nodes: Vec<MetaNodeReport>) -> Self {
        Self { nodes }
    }

    /// Returns the reports of all nodes.
    pub(crate) fn nodes(&self) -> &[MetaNodeReport] {
        &self.nodes
    }

    /// Returns whether a node responded.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.any(|report| report.id == node && report.replicas.is_ok())
    }

    /// Returns the name of a node.
    pub(crate) fn name(&self, node: NodeId) -> String {
        let report = self.nodes.iter().find(|report| report.id == node);
        report.map_or_else(|| default_name(node), MetaNodeReport::name)
    }

    /// Returns the groups of which a reachable node has a replica.
    pub(crate) fn groups(&self) -> BTreeSet<GroupId> {
        let replicas = self
            .nodes
            .iter()
            .flat_map(|report| report.replicas.iter().flatten());
        replicas.map(|replica| replica.group).collect()
    }

    /// Returns the combined state of a group; `None` if no reachable node has a replica of it.
    pub(crate) fn group(&self, group: GroupId) -> Option<GroupView<'_>> {
        let replicas: Vec<(NodeId, &ReplicaStatus)> = self
            .nodes
            .iter()
            .filter_map(|report| Some((report.id, report.replicas.as_ref().ok()?)))
            .flat_map(|(node, replicas)| replicas.iter().map(move |replica| (node, replica)))
            .filter(|(_, replica)| replica.group == group)
            .collect();
        let term = replicas.iter().map(|(_, replica)| replica.term).max()?;
        let leader = replicas
            .iter()
            .find(|(_, replica)| replica.term == term && replica.state == "leader");
        // Without a leader, the list of members is taken from the replica with the newest term and the
        // longest log.
        let newest = replicas
            .iter()
            .max_by_key(|(_, replica)| (replica.term, replica.last_log_index));
        let (_, newest) = leader.or(newest)?;
        Some(GroupView {
            leader: leader.map(|(node, _)| *node),
            term,
            voters: &newest.voters,
            learners: &newest.learners,
            replicas,
        })
    }

    /// Returns the status of a group. `leader` is `None` if no leader is reachable.
    pub(super) fn status(&self, group: GroupId, leader: Option<NodeId>) -> status::GroupStatus {
        let names = |nodes: &[NodeId]| {
            let mut names: Vec<String> = nodes.iter().map(|node| self.name(*node)).collect();
            names.sort_by_key(|name| name_order(name));
            names
        };
        let view = self.group(group);
        let view = view.as_ref();
        let replicas = view.map_or_else(Vec::new, |view| view.replicas.clone());
        status::GroupStatus {
            group: group.get(),
            leader: leader.map(|leader| self.name(leader)),
            term: view.map_or(0, |view| view.term),
            voters: view.map_or_else(Vec::new, |view| names(view.voters)),
            learners: view.map_or_else(Vec::new, |view| names(view.learners)),
            replicas: replicas
                .into_iter()
                .map(|(node, replica)| status::ReplicaStatus {
                    node: self.name(node),
                    state: replica.state.clone(),
                    term: replica.term,
                    last_log_index: replica.last_log_index,
                    applied_index: replica.applied_index,
                    snapshot_index: replica.snapshot_index,
                    purged_index: replica.purged_index,
                    state_hash: format!("{:032x}", replica.state_hash),
                })
                .collect(),
            backlog: None,
        }
    }

    /// Returns the disks that the nodes have reported.
    pub(super) fn disks(&self) -> Vec<MetaDiskStatus> {
        let disks = self.nodes.iter().filter_map(|report| {
            let disk = report.disk.as_ref()?;
            Some(MetaDiskStatus {
                node: report.name(),
                path: disk.directory.clone(),
                capacity_bytes: disk.size_bytes,
                available_bytes: disk.available_bytes,
                reserve_bytes: disk.reserve_bytes,
                full: disk.is_full,
            })
        });
        let mut disks: Vec<_> = disks.collect();
        disks.sort_by_key(|disk| name_order(&disk.node));
        disks
    }

    /// Returns whether any voter's disk is full, in which case writes that add data are refused.
    pub(super) fn has_full_voter(&self) -> bool {
        self.nodes.iter().any(|report| {
            let mut replicas = report.replicas.iter().flatten();
            report.disk.as_ref().is_some_and(|disk| disk.is_full)
                && replicas.any(|replica| replica.voters.contains(&report.id))
        })
    }

    /// Returns the problems of all metadata nodes, and the problems of their replicas in `groups`. Without
    /// `chosen`, missing votes are reported for the root group only.
    pub(super) fn problems(
        &self,
        groups: &[GroupId],
        chosen: Option<&ChosenVoters>,
    ) -> Vec<Finding> {
        let mut problems = Vec::new();
        let views: Vec<(GroupId, GroupView<'_>)> = groups
            .iter()
            .filter_map(|group| Some((*group, self.group(*group)?)))
            .collect();
        for report in &self.nodes {
            let name = report.name();
            if let Err(error) = &report.replicas {
                let message = format!(
                    "metadata node {name} is unreachable ({error}): start it, or check its log and the network"
                );
                problems.push(FindingKind::MetaNodeUnreachable.about(&name, message));
            }
            let missing = views.iter().filter(|(group, view)| {
                let rows = self.nodes.iter().filter_map(|report| report.row.as_ref());
                let is_to_vote = match chosen {
                    Some(chosen) => chosen.of(*group, rows).contains(&report.id),
                    None => {
                        *group == GroupId::ROOT
                            && report.row.as_ref().is_some_and(|row| row.is_voter)
                    }
                };
                // Unreachable nodes are skipped here: they cannot become voters, and are already reported as
                // unreachable.
                is_to_vote && report.replicas.is_ok() && !view.voters.contains(&report.id)
            });
            let missing = missing.count();
            if missing > 0 {
                let all = views.len();
                let message = format!(
                    "metadata node {name} is not a voter in {missing} of {all} groups yet: it becomes one when its replicas are \
                     up to date"
                );
                problems.push(FindingKind::NotVoter.about(&name, message));
            }
            problems.extend(find_lag(report, &views));
        }
        problems.extend(self.find_former_voters(&views));
        for (group, view) in &views {
            let stopped = view
                .replicas
                .iter()
                .filter(|(_, one)| one.state == "stopped");
            problems.extend(stopped.map(|(node, _)| {
                let name = self.name(*node);
                let message = format!(
                    "group {group} has stopped on {name}: check the log of {name}, then restart it"
                );
                FindingKind::ReplicaStopped.about(format!("{name}:{group}"), message)
            }));
            problems.extend(self.find_divergence(*group, view));
        }
        problems
    }

    /// Reports voters that are no longer registered. Every replica counts, because each campaigns by its own
    /// list if the leader is lost.
    fn find_former_voters(&self, views: &[(GroupId, GroupView<'_>)]) -> Vec<Finding> {
        if self.nodes.iter().all(|report| report.row.is_none()) {
            return Vec::new();
        }
        let mut former: BTreeMap<NodeId, BTreeSet<GroupId>> = BTreeMap::new();
        for (group, view) in views {
            for voter in view.possible_voters() {
                if self.nodes.iter().all(|report| report.id != voter) {
                    former.entry(voter).or_default().insert(*group);
                }
            }
        }
        let findings = former.into_iter().map(|(voter, groups)| {
            let count = groups.len();
            let all = views.len();
            let message = format!(
                "the removed or replaced metadata node {voter} is still a voter in {count} of {all} groups: stop no other \
                 metadata node until it has left them"
            );
            FindingKind::NotVoter.about(default_name(voter), message)
        });
        findings.collect()
    }

    /// Reports replicas that have applied the same entries but have different contents.
    fn find_divergence(&self, group: GroupId, view: &GroupView<'_>) -> Option<Finding> {
        let mut hashes: BTreeMap<u64, BTreeSet<u128>> = BTreeMap::new();
        for (_, replica) in &view.replicas {
            let at = hashes.entry(replica.applied_index).or_default();
            at.insert(replica.state_hash);
        }
        let (index, _) = hashes.iter().find(|(_, hashes)| hashes.len() > 1)?;
        let replicas = view.replicas.iter();
        let replicas = replicas.filter(|(_, replica)| replica.applied_index == *index);
        let names: Vec<String> = replicas.map(|(node, _)| self.name(*node)).collect();
        let message = format!(
            "group {group}: the replicas on {} have different contents at index {index}: keep all data directories and report \
             this as a bug",
            names.join(" and ")
        );
        Some(FindingKind::ReplicasDiffer.about(group, message))
    }
}

impl MetaNodeReport {
    /// Returns the registered name of the node, or `node-<id>`.
    pub(crate) fn name(&self) -> String {
        self.row
            .as_ref()
            .map_or_else(|| default_name(self.id), |row| row.name.clone())
    }
}

/// Reports a node that votes in groups whose changes it lacks.
fn find_lag(report: &MetaNodeReport, views: &[(GroupId, GroupView<'_>)]) -> Option<Finding> {
    let lags: Vec<u64> = views
        .iter()
        .filter_map(|(_, view)| view.lag_of(report.id))
        .collect();
    let name = report.name();
    let count = lags.len();
    let all = views.len();
    let changes = lags.into_iter().reduce(u64::saturating_add)?;
    let message = format!(
        "metadata node {name} lacks {changes} changes in {count} of {all} groups: stop no other metadata node until it \
         has caught up"
    );
    Some(FindingKind::ReplicaBehind.about(name, message))
}

fn default_name(node: NodeId) -> String {
    format!("node-{node}")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) const GROUP: GroupId = GroupId::new(1);

    /// Creates the report of a node named `m<id>` with one replica. If `replicas` is `None`, the node is
    /// unreachable.
    pub(crate) fn report(id: u64, replicas: Option<ReplicaStatus>) -> MetaNodeReport {
        let unreachable = || NodeError::Failed {
            reason: "refused".to_owned(),
        };
        MetaNodeReport {
            id: NodeId::new(id),
            row: Some(MetaNode {
                id: NodeId::new(id),
                name: format!("m{id}"),
                address: String::new(),
                admin_address: String::new(),
                incarnation: 1,
                is_voter: true,
            }),
            replicas: replicas
                .map(|replica| vec![replica])
                .ok_or_else(unreachable),
            disk: None,
            backup: None,
            scrub: None,
        }
    }

    pub(crate) fn replica(state: &str, term: u64, last: u64, voters: &[u64]) -> ReplicaStatus {
        ReplicaStatus {
            group: GROUP,
            state: state.to_owned(),
            leader: None,
            term,
            last_log_index: last,
            applied_index: last,
            snapshot_index: 0,
            purged_index: 0,
            voters: voters.iter().copied().map(NodeId::new).collect(),
            learners: Vec::new(),
            state_hash: u128::from(last),
        }
    }

    #[test]
    fn leader_is_the_node_that_claims_it_in_the_newest_term() {
        let old = report(1, Some(replica("leader", 3, 9, &[1, 2, 3])));
        let new = report(2, Some(replica("leader", 4, 8, &[1, 2, 4])));
        let metadata = MetadataReport::new(vec![old.clone(), new, report(3, None)]);
        let view = metadata.group(GROUP).unwrap();
        assert_eq!((view.leader, view.term), (Some(NodeId::new(2)), 4));
        assert_eq!(
            view.voters.last(),
            Some(&NodeId::new(4)),
            "as the leader reports"
        );
        assert_eq!(metadata.group(GroupId::ROOT), None);

        let candidate = report(2, Some(replica("candidate", 4, 8, &[1, 2, 3])));
        let metadata = MetadataReport::new(vec![old, candidate]);
        assert_eq!(
            metadata.group(GROUP).unwrap().leader,
            None,
            "a newer term has started"
        );
    }

    #[test]
    fn nodes_without_a_name_are_shown_by_id() {
        let mut bare = report(7, Some(replica("leader", 1, 1, &[7, 8])));
        bare.row = None;
        let metadata = MetadataReport::new(vec![bare, report(8, None)]);
        let status = metadata.status(GROUP, Some(NodeId::new(7)));
        assert_eq!(status.leader.as_deref(), Some("node-7"));
        assert_eq!(status.voters, ["m8", "node-7"]);
        assert_eq!(status.replicas.len(), 1);
        assert_eq!(metadata.status(GroupId::ROOT, None).voters, [""; 0]);
        assert!(metadata.is_up(NodeId::new(7)) && !metadata.is_up(NodeId::new(8)));
    }

    #[test]
    fn replaced_node_is_a_problem_while_any_replica_counts_its_vote() {
        let joint: &[u64] = &[1, 2, 3, 4];
        let done: &[u64] = &[1, 2, 4];
        let problems = |leader, follower| {
            let nodes = vec![
                report(1, Some(replica("leader", 3, 9, leader))),
                report(2, Some(replica("follower", 3, 9, follower))),
                report(4, Some(replica("follower", 3, 9, leader))),
            ];
            MetadataReport::new(nodes).problems(&[GROUP], Some(&ChosenVoters::default()))
        };
        for leader in [joint, done] {
            let found = problems(leader, joint);
            assert_eq!(found.len(), 1, "{found:?}");
            let expected = "node 3 is still a voter in 1 of 1 groups";
            assert!(found[0].message.contains(expected), "{found:?}");
        }
        assert_eq!(problems(done, done), []);
    }

    #[test]
    fn voter_is_behind_if_it_lacks_many_entries_or_purged_ones() {
        for (has, purged, is_behind) in [
            (49_000, 49_000, false),
            (49_000, 49_001, true),
            (39_000, 0, true),
        ] {
            let mut leader = replica("leader", 3, 50_000, &[1, 2]);
            leader.purged_index = purged;
            let follower = replica("follower", 3, has, &[1, 2]);
            let nodes = vec![report(1, Some(leader)), report(2, Some(follower))];
            let found = MetadataReport::new(nodes).problems(&[GROUP], None);
            let found: Vec<_> = found
                .iter()
                .map(|one| (&*one.kind, &*one.subject))
                .collect();
            assert_eq!(
                found,
                is_behind.then_some(("replica-behind", "m2")).as_slice()
            );
        }
    }

    #[test]
    fn each_problem_is_reported_once_with_an_action() {
        let mut other = replica("follower", 3, 9, &[1, 2, 3]);
        other.state_hash = 77;
        let nodes = vec![
            report(1, Some(replica("leader", 3, 9, &[1, 2, 3]))),
            report(2, Some(other)),
            report(3, None),
            report(4, Some(replica("stopped", 3, 0, &[]))),
        ];
        let problems = MetadataReport::new(nodes)
            .problems(&[GroupId::ROOT, GROUP], Some(&ChosenVoters::default()));
        let problems: Vec<_> = problems.iter().map(|one| &one.message).collect();
        assert_eq!(
            problems,
            [
                "metadata node m3 is unreachable (refused): start it, or check its log and the network",
                "metadata node m4 is not a voter in 1 of 1 groups yet: it becomes one when its replicas are up to date",
                "group 1 has stopped on m4: check the log of m4, then restart it",
                "group 1: the replicas on m1 and m2 have different contents at index 9: keep all data directories and report \
                 this as a bug",
            ]
        );
        let healthy = vec![report(1, Some(replica("leader", 3, 9, &[1])))];
        assert_eq!(
            MetadataReport::new(healthy).problems(&[GROUP], Some(&ChosenVoters::default())),
            []
        );
    }
}
