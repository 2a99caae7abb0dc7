//! Combines and compares the metadata nodes' views of the alerts, and chooses the sender. Does no I/O.

use cairn_admin_api::status::{AlertsStatus, AlertsView, ClusterStatus, Finding, FindingKind};
use cairn_admin_api::units::{listed, name_order};
use cairn_cluster_client::reports::ProcessList;
use cairn_config::store_wide::Area;

use super::metadata::report::{MetaNodeReport, MetadataReport};
use super::settings::is_comparable;

/// Adds the state of the alerts and its findings. `list` is `None` if this process runs all roles.
pub(super) fn add(
    status: &mut ClusterStatus,
    metadata: &MetadataReport,
    list: Option<&ProcessList>,
) {
    let nodes = metadata.nodes().iter();
    let views = nodes.filter_map(|node| Some((node.name(), node.alerts.clone()?)));
    let mut views: Vec<_> = views.collect();
    if status.server.is_some() {
        // All copies of the metadata are in one process.
        views.truncate(1);
    }
    if views.is_empty() {
        return;
    }
    let able = views.iter().filter(|(_, view)| view.can_send());
    let sender = choose_sender(status, able.map(|(name, _)| name.as_str()));
    let mut alerts = AlertsStatus::default();
    if let Some((name, view)) = views.iter().find(|(name, _)| Some(name.as_str()) == sender) {
        alerts.sender = status.server.is_none().then(|| name.clone());
        alerts.channels.clone_from(&view.channels);
        alerts.heartbeat.clone_from(&view.heartbeat);
        status.findings.extend(check_deliveries(view));
        let nodes = metadata.nodes().iter();
        let comparable = nodes.filter(|node| is_comparable(metadata, node, Area::Alerts));
        let comparable: Vec<String> = comparable.map(MetaNodeReport::name).collect();
        if comparable.contains(name) {
            let others = views.iter().filter(|(other, _)| comparable.contains(other));
            status.findings.extend(check_agreement(name, view, others));
        }
    } else if views.len() == metadata.nodes().len() {
        status.findings.extend(list.and_then(check_other_roles));
    }
    alerts.views = views;
    status.alerts = Some(alerts);
}

/// Returns the root group's leader if it is among the `able` nodes, and else the first of them by name.
pub(crate) fn choose_sender<'a>(
    status: &ClusterStatus,
    able: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let root = status.groups.first();
    let leader = root.and_then(|root| root.leader.as_deref());
    able.min_by_key(|name| (Some(*name) != leader, name_order(name)))
}

fn check_deliveries(view: &AlertsView) -> impl Iterator<Item = Finding> {
    let heartbeat = view.heartbeat.iter().filter(|_| view.is_heartbeat_failing);
    view.channels.iter().chain(heartbeat).filter_map(|channel| {
        let name = &channel.name;
        let message = format!("sending through {name} fails ({})", channel.error.as_ref()?);
        let finding = FindingKind::AlertsFailing.about(name, message);
        let cure = "check the receiver and the settings in [alerts], and then send a test";
        Some(finding.cure_with(cure, "cairn admin alerts test"))
    })
}

/// Warns about each node that would send to other destinations than the present sender, as one
/// with another secret file may.
fn check_agreement<'a>(
    sender: &str,
    expected: &AlertsView,
    views: impl Iterator<Item = &'a (String, AlertsView)>,
) -> Vec<Finding> {
    let destinations = |view: &AlertsView| -> Vec<(String, String)> {
        let all = view.channels.iter().chain(&view.heartbeat);
        all.map(|one| (one.name.clone(), one.destination.clone()))
            .collect()
    };
    let differing = views.filter(|(_, view)| destinations(view) != destinations(expected));
    let findings = differing.map(|(name, view)| {
        let message = if view.can_send() {
            format!("{name} has other channels in [alerts] than {sender}")
        } else {
            format!("{name} lacks the [alerts] of {sender}")
        };
        let cure = "give all metadata nodes the same [alerts], and restart those that you change";
        FindingKind::AlertsMisconfigured
            .about(name, message)
            .cure(cure)
    });
    findings.collect()
}

/// Warns about settings that only gateways or storage nodes have.
fn check_other_roles(list: &ProcessList) -> Option<Finding> {
    let reports = list.processes.iter().filter_map(|one| one.report.as_ref());
    let configured = reports.filter(|report| report.has_alerts);
    let mut names: Vec<String> = configured.map(|report| report.name.clone()).collect();
    names.sort_by_key(|name| name_order(name));
    names.dedup();
    let message = format!(
        "[alerts] is set on {}, but on no metadata node, and only those send alerts",
        listed(&names)
    );
    let cure = "set the channels for the whole store with `cairn admin config set`";
    (!names.is_empty()).then(|| {
        FindingKind::AlertsMisconfigured
            .about_store(message)
            .cure(cure)
    })
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{ChannelStatus, example};
    use cairn_cluster_client::reports::{ListedProcess, ProcessReport, Role};
    use cairn_types::id::NodeId;

    use super::*;
    use crate::inspect::metadata::report::example::report;

    /// Returns the status of metadata nodes with these recipients of mail, beside a gateway that has alerts too.
    fn status_with(recipients: [&str; 3], leader: Option<usize>) -> ClusterStatus {
        let node = |(id, destination): (_, &str)| {
            let channel = ChannelStatus {
                destination: destination.to_owned(),
                error: (destination == "broken").then(String::new),
                ..ChannelStatus::default()
            };
            let view = AlertsView {
                channels: Vec::from_iter((!destination.is_empty()).then_some(channel)),
                ..AlertsView::default()
            };
            MetaNodeReport {
                alerts: Some(view),
                ..report(id, None)
            }
        };
        let metadata = MetadataReport::new((1..).zip(recipients).map(node).collect());
        let gateway = ListedProcess {
            node: NodeId::new(9),
            role: Role::Gateway,
            report: Some(ProcessReport {
                has_alerts: true,
                ..ProcessReport::default()
            }),
            is_caller: false,
        };
        let list = ProcessList {
            processes: vec![gateway],
            ..ProcessList::default()
        };
        let mut status = example();
        status.findings.clear();
        status.groups[0].leader = leader.map(|index| metadata.nodes()[index].name());
        add(&mut status, &metadata, Some(&list));
        status
    }

    #[test]
    fn leader_sends_if_it_can_and_other_settings_are_a_warning() {
        for (recipients, leader, sender, kinds) in [
            (["a", "a", "a"], Some(2), Some(2), &[][..]),
            (["a", "a", "a"], None, Some(0), &[]),
            (["", "a", "a"], Some(0), Some(1), &["alerts-misconfigured"]),
            (["a", "a", "b"], Some(0), Some(0), &["alerts-misconfigured"]),
            (["", "", ""], Some(0), None, &["alerts-misconfigured"]),
            (["broken"; 3], Some(0), Some(0), &["alerts-failing"]),
        ] {
            let status = status_with(recipients, leader);
            let alerts = status.alerts.unwrap();
            let expected = sender.map(|index: usize| alerts.views[index].0.clone());
            assert_eq!(alerts.sender, expected, "{recipients:?}");
            let found = status.findings.iter().map(|one| one.kind.to_string());
            assert_eq!(found.collect::<Vec<_>>(), kinds, "{recipients:?}");
        }
    }
}
