//! Gateways, releases and the metadata format, from the reports of the running processes. Does no I/O.

use std::time::Duration;

use cairn_client::reports::{ListedProcess, ProcessList, Role};
use cairn_types::namespace::APPLY_VERSION;

use crate::model::status::{Finding, FindingKind, FormatStatus, NodeRole, NodeState, NodeStatus};
use crate::model::units::name_order;

/// Time after the start of a metadata node within which waiting gateways find the cluster.
const GATEWAY_GRACE: Duration = Duration::from_secs(5);

/// Adds their releases to the nodes that are up. `list` is `None` if this process runs all roles.
pub(super) fn add_releases(nodes: &mut [NodeStatus], list: Option<&ProcessList>) {
    for node in nodes.iter_mut().filter(|node| node.state == NodeState::Up) {
        let Some(list) = list else {
            node.release = Some(env!("CARGO_PKG_VERSION").to_owned());
            node.format = Some(APPLY_VERSION);
            continue;
        };
        let mut processes = list.processes.iter();
        let process = processes.find(|process| process.node.get() == node.id);
        let report = process.and_then(|process| process.report.as_ref());
        node.release = report.map(|report| report.release.clone());
        node.format = report.map(|report| report.apply_version);
    }
}

/// Reports the storage nodes that respond, but have stopped calling the leader of the root group.
pub(super) fn check_contact(nodes: &[NodeStatus], list: Option<&ProcessList>) -> Vec<Finding> {
    // During an upgrade, nodes may run a release that does not call regularly.
    let Some(list) = list.filter(|list| list.is_complete && list.apply_version >= APPLY_VERSION)
    else {
        return Vec::new();
    };
    let is_cut_off = |node: &&NodeStatus| {
        (node.role, node.state) == (NodeRole::Storage, NodeState::Up)
            && list
                .processes
                .iter()
                .all(|process| process.node.get() != node.id)
    };
    let findings = nodes.iter().filter(is_cut_off).map(|NodeStatus { name, .. }| {
        let message = format!(
            "storage node {name} does not reach the leader of group 0: check its network, or restart it with the \
             current metadata nodes in cluster.members"
        );
        FindingKind::StorageNodeCutOff.about(name, message)
    });
    findings.collect()
}

/// Reports a cluster without a gateway. `uptime` is that of this process. A gateway stays listed for ten seconds
/// after its last call, which covers a restart.
pub(super) fn check_gateways(list: &ProcessList, uptime: Duration) -> Option<Finding> {
    let mut roles = list.processes.iter().map(|process| process.role);
    if list.processes.is_empty() || roles.any(|role| role == Role::Gateway) {
        return None;
    }
    Some(if list.is_complete && uptime >= GATEWAY_GRACE {
        let message = "no gateway runs, so no client is served: start the gateways, or check their logs and their network";
        FindingKind::NoGateway.about("", message)
    } else {
        let message = "no gateway has reported since the last start or election of the metadata nodes: repeat the command \
                       in 10 seconds";
        FindingKind::CheckPending.about("gateways", message)
    })
}

/// Returns the gateways, ordered by name.
pub(super) fn gateways(list: Option<&ProcessList>) -> Vec<NodeStatus> {
    let processes = list.iter().flat_map(|list| &list.processes);
    let gateways = processes.filter(|process| process.role == Role::Gateway);
    let mut gateways: Vec<NodeStatus> = gateways.map(gateway).collect();
    gateways.sort_by_key(|gateway| name_order(&gateway.name));
    gateways
}

/// Returns the state of the metadata format, of which `active` is in use.
pub(super) fn format(active: u32, list: Option<&ProcessList>) -> FormatStatus {
    let waiting_for = match list {
        Some(list) if list.is_from_leader => list.waiting_for.clone(),
        Some(_) if active < APPLY_VERSION => {
            vec!["the leader of group 0 runs an older release or does not respond".to_owned()]
        }
        _ => Vec::new(),
    };
    FormatStatus {
        active,
        supported: APPLY_VERSION,
        waiting_for,
    }
}

/// Warns if the next format is held back.
pub(super) fn check_format(format: &FormatStatus) -> Option<Finding> {
    if format.waiting_for.is_empty() {
        return None;
    }
    let next = format.active + 1;
    let reasons = format.waiting_for.join("; ");
    let message = format!("metadata format {next} is not active yet: {reasons}");
    Some(FindingKind::UpgradeWaiting.about("", message))
}

fn gateway(process: &ListedProcess) -> NodeStatus {
    let report = process.report.as_ref();
    NodeStatus {
        name: process.name(),
        role: NodeRole::Gateway,
        id: process.node.get(),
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
    use cairn_types::id::NodeId;

    use super::*;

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
            assert_eq!(finding.as_ref().and_then(FindingKind::of), expected);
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
        let cut_off = |is_complete, apply_version| -> Vec<String> {
            let list = ProcessList {
                processes: vec![process(1)],
                is_complete,
                apply_version,
                ..ProcessList::default()
            };
            check_contact(&nodes, Some(&list))
                .into_iter()
                .map(|finding| finding.subject)
                .collect()
        };
        assert_eq!(cut_off(true, APPLY_VERSION), ["node-2"]);
        assert!(cut_off(false, APPLY_VERSION).is_empty());
        assert!(cut_off(true, APPLY_VERSION - 1).is_empty());
    }
}
