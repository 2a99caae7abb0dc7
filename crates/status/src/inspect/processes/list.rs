//! Nodes and gateways with their releases, from the reports of the running processes. Does no I/O.

use std::time::Duration;

use cairn_admin_api::status::{Finding, FindingKind, NodeRole, NodeState, NodeStatus};
use cairn_admin_api::units::name_order;
use cairn_cluster_client::reports::{ListedProcess, ProcessList, ProcessReport, Role};
use cairn_types::cluster::StorageNode;
use cairn_types::id::NodeId;
use cairn_types::namespace::APPLY_VERSION;

use crate::inspect::metadata::report::{MetaNodeReport, MetadataReport};

/// Time after the start of a metadata node within which waiting gateways find the cluster.
const GATEWAY_GRACE: Duration = Duration::from_secs(5);

/// Returns the metadata nodes and then the storage nodes, with their releases and zones.
pub(crate) fn nodes(
    metadata: &MetadataReport,
    storage_nodes: Vec<NodeStatus>,
    list: Option<&ProcessList>,
    registered: &[StorageNode],
) -> Vec<NodeStatus> {
    let meta_nodes = metadata.nodes().iter().map(|report| {
        let node = meta_node(report);
        let zone = meta_zone(&node.name, report_of(list, node.id), registered);
        NodeStatus { zone, ..node }
    });
    let mut nodes: Vec<NodeStatus> = meta_nodes.chain(storage_nodes).collect();
    add_releases(&mut nodes, list);
    nodes.sort_by_key(|node| (node.role, name_order(&node.name)));
    nodes
}

fn meta_node(report: &MetaNodeReport) -> NodeStatus {
    let row = report.row.as_ref();
    let text = |text: Option<&String>| text.cloned().unwrap_or_default();
    NodeStatus {
        name: report.name(),
        role: NodeRole::Meta,
        id: report.id,
        address: text(row.map(|row| &row.address)),
        admin: text(row.map(|row| &row.admin_address)),
        zone: String::new(),
        replaced: false,
        release: None,
        format: None,
        state: if report.is_well() {
            NodeState::Up
        } else {
            NodeState::Down
        },
    }
}

/// Returns the zone that a metadata node reports, or else that of a storage node on the same machine. Without a host
/// name on both sides, that is the storage node with the same name.
fn meta_zone(name: &str, report: Option<&ProcessReport>, registered: &[StorageNode]) -> String {
    if let Some(report) = report.filter(|report| !report.zone.is_empty()) {
        return report.zone.clone();
    }
    let host = report.map_or("", |report| report.host.as_str());
    let neighbors = registered.iter().filter(|node| {
        if host.is_empty() || node.location.host.is_empty() {
            node.name == name
        } else {
            node.location.host == host
        }
    });
    let newest = neighbors.max_by_key(|node| node.incarnation);
    newest.map_or_else(String::new, |node| node.location.zone.clone())
}

fn report_of(list: Option<&ProcessList>, node: NodeId) -> Option<&ProcessReport> {
    let process = list?.processes.iter().find(|process| process.node == node);
    process?.report.as_ref()
}

/// Adds their releases to the nodes that are up. `list` is `None` if this process runs all roles.
fn add_releases(nodes: &mut [NodeStatus], list: Option<&ProcessList>) {
    for node in nodes.iter_mut().filter(|node| node.state == NodeState::Up) {
        if list.is_none() {
            node.release = Some(env!("CARGO_PKG_VERSION").to_owned());
            node.format = Some(APPLY_VERSION);
            continue;
        }
        let report = report_of(list, node.id);
        node.release = report.map(|report| report.release.clone());
        node.format = report.map(|report| report.apply_version);
    }
}

/// Reports the storage nodes that respond, but have stopped calling the leader of the root group.
pub(crate) fn check_contact(nodes: &[NodeStatus], list: Option<&ProcessList>) -> Vec<Finding> {
    let Some(list) = list.filter(|list| list.is_complete) else {
        return Vec::new();
    };
    let is_cut_off = |node: &&NodeStatus| {
        (node.role, node.state) == (NodeRole::Storage, NodeState::Up)
            && list.processes.iter().all(|process| process.node != node.id)
    };
    let findings = nodes.iter().filter(is_cut_off).map(|NodeStatus { name, .. }| {
        let cause = format!("storage node {name} does not reach the leader of group 0");
        let cure = "check its network, or restart it with the current metadata nodes in cluster.members";
        FindingKind::StorageNodeCutOff.about(name, cause).cure(cure)
    });
    findings.collect()
}

/// Reports a cluster without a gateway. `uptime` is that of this process. A gateway stays listed for ten seconds
/// after its last call, which covers a restart.
pub(crate) fn check_gateways(list: &ProcessList, uptime: Duration) -> Option<Finding> {
    let mut roles = list.processes.iter().map(|process| process.role);
    if list.processes.is_empty() || roles.any(|role| role == Role::Gateway) {
        return None;
    }
    Some(if list.is_complete && uptime >= GATEWAY_GRACE {
        let finding = FindingKind::NoGateway.about_store("no gateway runs, so no client is served");
        finding.cure("start the gateways, or check their logs and their network")
    } else {
        let message =
            "no gateway has reported since the last start or election of the metadata nodes";
        FindingKind::CheckPending
            .about("gateways", message)
            .cure("repeat the command in 10 seconds")
    })
}

/// Returns the gateways, ordered by name.
pub(crate) fn gateways(list: Option<&ProcessList>) -> Vec<NodeStatus> {
    let processes = list.iter().flat_map(|list| &list.processes);
    let gateways = processes.filter(|process| process.role == Role::Gateway);
    let mut gateways: Vec<NodeStatus> = gateways.map(gateway).collect();
    gateways.sort_by_key(|gateway| name_order(&gateway.name));
    gateways
}

/// Lists the names of the selected processes; `None` if there are none.
pub(crate) fn names_of(
    processes: &[ProcessReport],
    is_selected: impl Fn(&ProcessReport) -> bool,
) -> Option<String> {
    let selected = processes.iter().filter(|one| is_selected(one));
    let mut names: Vec<&str> = selected.map(|one| one.name.as_str()).collect();
    names.sort_by_key(|name| name_order(name));
    (!names.is_empty()).then(|| names.join(", "))
}

fn gateway(process: &ListedProcess) -> NodeStatus {
    let report = process.report.as_ref();
    NodeStatus {
        name: process.name(),
        role: NodeRole::Gateway,
        id: process.node,
        address: report.map_or_else(String::new, |report| report.address.clone()),
        admin: report.map_or_else(String::new, |report| report.admin_address.clone()),
        zone: String::new(),
        state: NodeState::Up,
        replaced: false,
        release: report.map(|report| report.release.clone()),
        format: report.map(|report| report.apply_version),
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::cluster::Location;

    use super::*;

    #[test]
    fn metadata_node_has_its_own_zone_or_that_of_a_storage_node_on_its_machine() {
        let registered =
            [("cairn1", "", "a"), ("storage-0", "worker", "b")].map(|(name, host, zone)| {
                StorageNode {
                    id: NodeId::new(1),
                    name: name.to_owned(),
                    address: String::new(),
                    admin_address: String::new(),
                    incarnation: 1,
                    location: Location {
                        zone: zone.to_owned(),
                        host: host.to_owned(),
                    },
                }
            });
        for (name, host, zone, expected) in [
            ("cairn1", "", "c", "c"),
            ("cairn1", "", "", "a"),
            ("meta-0", "worker", "", "b"),
            ("storage-0", "other", "", ""),
            ("meta-0", "", "", ""),
        ] {
            let report = ProcessReport {
                host: host.to_owned(),
                zone: zone.to_owned(),
                ..ProcessReport::default()
            };
            assert_eq!(meta_zone(name, Some(&report), &registered), expected);
        }
    }

    #[test]
    fn missing_gateway_is_a_problem_only_when_every_process_could_have_called() {
        for (role, is_complete, uptime_seconds, expected) in [
            (Role::Gateway, true, 60, None),
            (Role::Gateway, false, 0, None),
            (Role::Meta, true, 60, Some(FindingKind::NoGateway)),
            (Role::Meta, false, 60, Some(FindingKind::CheckPending)),
            (Role::Meta, true, 1, Some(FindingKind::CheckPending)),
        ] {
            let list = ProcessList {
                processes: vec![ListedProcess {
                    node: NodeId::new(1),
                    role,
                    report: None,
                    is_caller: false,
                }],
                is_complete,
                ..ProcessList::default()
            };
            let finding = check_gateways(&list, Duration::from_secs(uptime_seconds));
            assert_eq!(finding.and_then(|finding| finding.kind.known()), expected);
        }
    }

    #[test]
    fn storage_node_is_cut_off_if_it_is_up_and_a_complete_list_lacks_it() {
        let process = |id| ListedProcess {
            node: NodeId::new(id),
            role: Role::Storage,
            report: None,
            is_caller: false,
        };
        let nodes =
            [(1, NodeState::Up), (2, NodeState::Up), (3, NodeState::Down)].map(|(id, state)| {
                NodeStatus {
                    role: NodeRole::Storage,
                    state,
                    ..gateway(&process(id))
                }
            });
        let cut_off = |is_complete| -> Vec<String> {
            let list = ProcessList {
                processes: vec![process(1)],
                is_complete,
                ..ProcessList::default()
            };
            check_contact(&nodes, Some(&list))
                .into_iter()
                .map(|finding| finding.subject.to_string())
                .collect()
        };
        assert_eq!(cut_off(true), ["node-2"]);
        assert!(cut_off(false).is_empty());
    }
}
