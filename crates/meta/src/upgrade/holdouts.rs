//! Finds the processes that hold back an apply version, and describes each in one line. Does no I/O.

use std::collections::BTreeSet;

use cairn_rpc::identity::Role;
use cairn_types::cluster::{StorageNode, Topology};
use cairn_types::id::NodeId;

use crate::service::processes::Process;

/// Describes the `members` that do not support `version`. A member's version is `None` if it is unreachable.
pub(super) fn metadata_nodes(
    topology: &Topology,
    members: &[(NodeId, Option<u32>)],
    version: u32,
) -> Vec<String> {
    let describe = |&(id, supported): &(NodeId, Option<u32>)| {
        let state = match supported {
            Some(supported) if supported >= version => return None,
            Some(_) => "runs an older release",
            None => "is unreachable",
        };
        let row = topology.meta_nodes.iter().find(|row| row.id == id);
        let name = row.map_or_else(|| id.to_string(), |row| row.name.clone());
        Some(format!("metadata node {name} {state}"))
    };
    members.iter().filter_map(describe).collect()
}

/// Describes the `registered` storage nodes that do not report support for `version`.
///
/// A silent node does not count if it is `skipped`, or if a node with its name and new disks has replaced it.
pub(super) fn storage_nodes(
    registered: &[StorageNode],
    processes: &[Process],
    skipped: &BTreeSet<NodeId>,
    version: u32,
) -> Vec<String> {
    let supported = |node: &StorageNode| {
        let is_node = |process: &&Process| process.role == Role::Storage && process.node == node.id;
        let report = processes.iter().find(is_node)?.report.as_ref()?;
        Some(report.apply_version)
    };
    let describe = |node: &StorageNode| {
        let name = &node.name;
        match supported(node) {
            Some(supported) if supported >= version => None,
            Some(_) => Some(format!("storage node {name} runs an older release")),
            None if skipped.contains(&node.id) || node.is_replaced(registered) => None,
            None => Some(format!(
                "storage node {name} does not report (if it is gone for good, run `cairn admin node \
                 upgrade-without {name}`)"
            )),
        }
    };
    registered.iter().filter_map(describe).collect()
}

/// Describes the gateways that do not support `version`. A gateway without a report runs an older release.
pub(super) fn gateways(processes: &[Process], version: u32) -> Vec<String> {
    let describe = |process: &Process| {
        let name = match &process.report {
            Some(report) if report.apply_version >= version => return None,
            Some(report) => report.name.clone(),
            None => format!("node-{}", process.node.get()),
        };
        Some(format!("gateway {name} runs an older release"))
    };
    let gateways = processes.iter().filter(|one| one.role == Role::Gateway);
    gateways.filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use cairn_rpc::proto::meta::ProcessReport;
    use cairn_types::cluster::Location;

    use super::*;

    fn process(role: Role, node: u64, apply_version: Option<u32>) -> Process {
        let report = apply_version.map(|apply_version| ProcessReport {
            name: format!("p{node}"),
            apply_version,
            ..ProcessReport::default()
        });
        let node = NodeId::new(node);
        Process { role, node, report }
    }

    fn storage(id: u64, name: &str) -> StorageNode {
        StorageNode {
            id: NodeId::new(id),
            name: name.to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation: id,
            location: Location::default(),
        }
    }

    #[test]
    fn gateway_with_an_older_report_or_without_one_holds_a_version_back() {
        let processes = [
            process(Role::Gateway, 1, None),
            process(Role::Gateway, 2, Some(4)),
            process(Role::Gateway, 3, Some(5)),
            process(Role::Meta, 4, None),
        ];
        assert_eq!(
            gateways(&processes, 5),
            [
                "gateway node-1 runs an older release",
                "gateway p2 runs an older release"
            ]
        );
    }

    #[test]
    fn silent_storage_node_holds_a_version_back_unless_it_is_skipped_or_replaced() {
        let registered = [
            storage(1, "silent"),
            storage(2, "skipped"),
            storage(3, "replaced"),
            storage(4, "replaced"),
            storage(5, "back"),
        ];
        let processes = [
            process(Role::Gateway, 1, Some(5)),
            process(Role::Storage, 4, Some(5)),
            process(Role::Storage, 5, Some(4)),
        ];
        let skipped = BTreeSet::from([NodeId::new(2), NodeId::new(5)]);
        let reasons = storage_nodes(&registered, &processes, &skipped, 5);
        assert_eq!(reasons.len(), 2, "{reasons:?}");
        assert!(reasons[0].contains("`cairn admin node upgrade-without silent`"));
        assert_eq!(reasons[1], "storage node back runs an older release");
    }
}
