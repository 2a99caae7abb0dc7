//! Reports of metadata nodes, for the tests of this crate and of those that read such reports.

use cairn_cluster_client::meta::{NodeError, ReplicaStatus};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{GroupId, NodeId};
use cairn_types::word::Extensible;

use super::MetaNodeReport;

/// Group of every example replica.
pub const GROUP: GroupId = GroupId::new(1);

/// Creates the report of a node named `m<id>` with one replica. If `replicas` is `None`, the node is
/// unreachable.
pub fn report(id: u64, replicas: Option<ReplicaStatus>) -> MetaNodeReport {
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
        full_backup: None,
        alerts: None,
        settings: None,
        scrub: None,
        illness: None,
    }
}

/// Creates a replica that has applied its log up to the index `last`.
pub fn replica(state: &str, term: u64, last: u64, voters: &[u64]) -> ReplicaStatus {
    ReplicaStatus {
        group: GROUP,
        state: Extensible::from_word(state),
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
