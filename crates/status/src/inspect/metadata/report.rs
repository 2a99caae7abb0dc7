//! Combines the reports of all metadata nodes. Does no I/O.

pub mod example;

use std::collections::BTreeSet;

use cairn_admin_api::status::{self, AlertsView, BackupView, MetaDiskStatus};
use cairn_admin_api::units::name_order;
use cairn_cluster_client::meta::{
    MetaBackup, MetaDisk, MetaIllness, MetaScrubStatus, NodeError, ReplicaStatus,
};
use cairn_settings::SettingsView;
use cairn_types::cluster::{MetaNode, ReplicaState};
use cairn_types::id::{GroupId, NodeId};

use super::room;

/// Reports of all metadata nodes, collected at about the same time.
#[derive(Debug, Clone, Default)]
pub struct MetadataReport {
    nodes: Vec<MetaNodeReport>,
}

/// Report of one metadata node.
#[derive(Debug, Clone)]
pub struct MetaNodeReport {
    /// Id of the node, which is known even if `row` is not.
    pub id: NodeId,
    /// Registration of the node; `None` if nodes are not registered, as in `cairn dev`.
    pub row: Option<MetaNode>,
    /// Replicas on the node, or the reason why it did not respond.
    pub replicas: Result<Vec<ReplicaStatus>, NodeError>,
    /// `None` if the node did not report its disk.
    pub disk: Option<MetaDisk>,
    /// `None` if the node did not report a backup.
    pub backup: Option<MetaBackup>,
    /// `None` if the node did not report a backup of everything.
    pub(crate) full_backup: Option<BackupView>,
    /// `None` if the node did not report its alerts, as while it starts.
    pub alerts: Option<AlertsView>,
    /// `None` if the node did not report its view of the store's settings.
    pub(crate) settings: Option<SettingsView>,
    /// `None` if the node did not report a scrub.
    pub scrub: Option<MetaScrubStatus>,
    /// Illness that the node has reported, itself or through a peer.
    pub illness: Option<MetaIllness>,
}

/// State of a Raft group, combined from the reports of its reachable members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupView<'a> {
    /// Node that claims to lead in the newest term.
    pub leader: Option<NodeId>,
    /// Newest term of all reachable members.
    pub(crate) term: u64,
    /// Voting members.
    pub voters: &'a [NodeId],
    /// Members that do not vote.
    pub learners: &'a [NodeId],
    /// Replicas on the reachable nodes.
    pub replicas: Vec<(NodeId, &'a ReplicaStatus)>,
}

impl GroupView<'_> {
    /// Returns the nodes that any reachable replica takes for voters.
    pub fn possible_voters(&self) -> BTreeSet<NodeId> {
        let lists = self.replicas.iter().map(|(_, replica)| &replica.voters);
        lists.flatten().copied().collect()
    }
}

impl MetadataReport {
    /// Combines the reports of all nodes.
    pub fn new(nodes: Vec<MetaNodeReport>) -> Self {
        Self { nodes }
    }

    /// Returns the reports of all nodes.
    pub fn nodes(&self) -> &[MetaNodeReport] {
        &self.nodes
    }

    /// Returns whether the reports are those of a single server, whose nodes are not registered.
    pub fn is_one_server(&self) -> bool {
        self.nodes.iter().all(|report| report.row.is_none())
    }

    /// Returns whether a node runs: it has responded, or is known to be ill.
    pub fn is_up(&self, node: NodeId) -> bool {
        let mut nodes = self.nodes.iter().filter(|report| report.id == node);
        nodes.any(|report| report.replicas.is_ok() || report.illness.is_some())
    }

    /// Returns whether a node has responded, and is not ill.
    pub fn is_well(&self, node: NodeId) -> bool {
        let mut nodes = self.nodes.iter();
        nodes.any(|report| report.id == node && report.is_well())
    }

    /// Returns whether a group cannot commit because disks of its voters hang. Its leader may still serve reads.
    pub(crate) fn is_stalled(&self, group: GroupId) -> bool {
        let voters = self.group(group).map_or(&[][..], |view| view.voters);
        let voting = self
            .nodes
            .iter()
            .filter(|report| voters.contains(&report.id));
        let errors: Vec<_> = voting
            .filter_map(|report| report.replicas.as_ref().err())
            .collect();
        let hangs = |error: &&NodeError| matches!(error, NodeError::DiskHangs { .. });
        errors.iter().any(hangs) && errors.len() * 2 >= voters.len()
    }

    /// Returns the name of a node.
    pub fn name(&self, node: NodeId) -> String {
        let report = self.nodes.iter().find(|report| report.id == node);
        report.map_or_else(|| default_name(node), MetaNodeReport::name)
    }

    /// Returns the groups of which a reachable node has a replica.
    pub fn groups(&self) -> BTreeSet<GroupId> {
        let replicas = self
            .nodes
            .iter()
            .flat_map(|report| report.replicas.iter().flatten());
        replicas.map(|replica| replica.group).collect()
    }

    /// Returns the combined state of a group; `None` if no reachable node has a replica of it.
    pub fn group(&self, group: GroupId) -> Option<GroupView<'_>> {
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
            .find(|(_, replica)| replica.term == term && replica.state == ReplicaState::Leader);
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
    pub fn status(&self, group: GroupId, leader: Option<NodeId>) -> status::GroupStatus {
        let names = |nodes: &[NodeId]| {
            let mut names: Vec<String> = nodes.iter().map(|node| self.name(*node)).collect();
            names.sort_by_key(|name| name_order(name));
            names
        };
        let view = self.group(group);
        let view = view.as_ref();
        let replicas = view.map_or_else(Vec::new, |view| view.replicas.clone());
        status::GroupStatus {
            group,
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
    pub(crate) fn disks(&self) -> Vec<MetaDiskStatus> {
        let disks = self.nodes.iter().filter_map(|report| {
            let disk = report.disk.as_ref()?;
            Some(MetaDiskStatus {
                node: report.name(),
                path: disk.directory.clone(),
                capacity_bytes: disk.size_bytes,
                available_bytes: disk.available_bytes,
                reserve_bytes: disk.reserve_bytes,
                full: disk.is_full,
                rows: room::of_disk(disk),
            })
        });
        let mut disks: Vec<_> = disks.collect();
        disks.sort_by_key(|disk| name_order(&disk.node));
        disks
    }

    /// Returns whether any voter's disk is full, in which case writes that add data are refused.
    pub(crate) fn has_full_voter(&self) -> bool {
        self.nodes.iter().any(|report| {
            let mut replicas = report.replicas.iter().flatten();
            report.disk.as_ref().is_some_and(|disk| disk.is_full)
                && replicas.any(|replica| replica.voters.contains(&report.id))
        })
    }
}

impl MetaNodeReport {
    /// Returns whether the node responded, and is not ill.
    pub(crate) fn is_well(&self) -> bool {
        self.replicas.is_ok() && self.illness.is_none()
    }

    /// Returns the registered name of the node, or `node-<id>`.
    pub fn name(&self) -> String {
        self.row
            .as_ref()
            .map_or_else(|| default_name(self.id), |row| row.name.clone())
    }

    /// Returns the name of the node in a message. A single server has copies of the metadata instead of nodes.
    pub(crate) fn title(&self) -> String {
        match (&self.row, &self.disk) {
            (Some(row), _) => format!("metadata node {}", row.name),
            (None, Some(disk)) => format!("the copy of the metadata in {}", disk.directory),
            (None, None) => "a copy of the metadata".to_owned(),
        }
    }
}

/// Returns the name of a node that is not registered.
pub(super) fn default_name(node: NodeId) -> String {
    format!("node-{node}")
}

#[cfg(test)]
mod tests {
    use super::example::{GROUP, replica, report};
    use super::*;

    #[test]
    fn group_is_stalled_if_hung_disks_leave_it_no_majority() {
        let hung = |id| MetaNodeReport {
            replicas: Err(NodeError::DiskHangs {
                directory: String::new(),
            }),
            ..report(id, None)
        };
        let well = |id| report(id, Some(replica("follower", 3, 9, &[1, 2, 3])));
        for (nodes, expected) in [
            (vec![well(1), well(2), hung(3)], false),
            (vec![well(1), hung(2), hung(3)], true),
            (vec![well(1), report(2, None), hung(3)], true),
        ] {
            assert_eq!(MetadataReport::new(nodes).is_stalled(GROUP), expected);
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
}
