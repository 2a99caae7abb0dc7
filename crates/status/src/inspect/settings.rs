//! Findings about the settings that the store keeps: pins that differ, and nodes that cannot apply them. Does no I/O.

use cairn_admin_api::printable;
use cairn_admin_api::status::{Finding, FindingKind, Subject};
use cairn_cluster_client::reports::ProcessReport;
use cairn_config::store_wide::Area;
use cairn_settings::NodeViews;

use super::metadata::report::{MetaNodeReport, MetadataReport};

/// Maximum number of settings that a finding describes.
const DESCRIBED_MAX: usize = 3;

const SHOW_COMMAND: &str = "cairn admin config show";

/// Returns one finding for each area in which the nodes differ, and one for each node that cannot apply an area.
pub(super) fn check(metadata: &MetadataReport) -> Vec<Finding> {
    let nodes = views(metadata);
    let mut findings = Vec::new();
    for area in Area::ALL {
        findings.extend(check_pins(&nodes, area));
        for (node, view) in nodes.known() {
            let Some(fault) = view.fault(area) else {
                continue;
            };
            let process = if node.is_empty() { "the server" } else { node };
            let fault = format!("{}: {fault}", area.section());
            findings.push(unusable(kind_of(area), node.into(), process, &fault));
        }
    }
    findings
}

/// Returns the finding about a process that cannot apply settings. `fault` has their section and the cause.
pub(super) fn unusable(kind: FindingKind, subject: Subject, process: &str, fault: &str) -> Finding {
    let message = format!("{process} cannot use the settings of {fault}");
    let finding = kind.about(subject, printable::line(&message));
    finding.cure_with("remove the cause, or change the settings", SHOW_COMMAND)
}

/// Whether a node's state in an area can be compared with that of the others. It cannot while the node is about to
/// apply newer settings, or if `check` has a finding that explains a difference.
pub(super) fn is_comparable(metadata: &MetadataReport, node: &MetaNodeReport, area: Area) -> bool {
    let nodes = views(metadata);
    let newest = nodes.known().filter_map(|(_, view)| view.revision).max();
    let is_current = node.settings.as_ref().is_none_or(|view| {
        view.revision.is_some() && view.revision == newest && view.fault(area).is_none()
    });
    is_current && nodes.differences(area).is_empty()
}

/// Replaces the tiers in the reports, which are those of the nodes' files, by the tiers that the nodes use now.
pub(super) fn with_present_tiers(
    mut reports: Vec<ProcessReport>,
    metadata: &MetadataReport,
) -> Vec<ProcessReport> {
    let nodes = views(metadata);
    // A node that is starting or has just stopped will get the tiers of the newest revision.
    let newest = nodes
        .known()
        .map(|(_, view)| view)
        .max_by_key(|view| view.revision);
    for report in &mut reports {
        let own = nodes.known().find(|(node, _)| *node == report.name);
        let own = own
            .map(|(_, view)| view)
            .filter(|view| view.revision.is_some());
        if let Some(view) = own.or(newest) {
            report.tiers.clone_from(&view.tiers);
        }
    }
    reports
}

fn check_pins(nodes: &NodeViews, area: Area) -> Option<Finding> {
    // The metadata nodes ignore their own pins in the gateways' areas.
    if area.is_of_gateways() {
        return None;
    }
    let mut differences = nodes.differences(area);
    if differences.len() > DESCRIBED_MAX {
        let rest = differences.split_off(DESCRIBED_MAX);
        differences.push(format!("and {} more", rest.len()));
    }
    let consequence = match area {
        Area::Backup => ", so no backup is deleted",
        _ => "",
    };
    let message = format!(
        "the metadata nodes have not agreed on [{}]{consequence}: {}",
        area.section(),
        differences.join("; ")
    );
    let cure = "give all metadata nodes the same lines or none, restart those that you change, and start or remove \
                those that are down";
    let finding = kind_of(area).about_store(printable::line(&message));
    (!differences.is_empty()).then(|| finding.cure_with(cure, SHOW_COMMAND))
}

/// Returns the kind of the finding about a mistake in the settings of an area.
const fn kind_of(area: Area) -> FindingKind {
    match area {
        Area::Backup => FindingKind::BackupMisconfigured,
        Area::Alerts => FindingKind::AlertsMisconfigured,
        Area::Tiers => FindingKind::TierMissing,
        Area::Remotes | Area::Targets => FindingKind::ConsumerFailing,
    }
}

/// Returns the views of the nodes. All copies of a single server's metadata have the same, which gets no name.
fn views(metadata: &MetadataReport) -> NodeViews {
    let mut nodes = metadata.nodes().iter();
    if metadata.is_one_server() {
        let view = nodes.find_map(|node| node.settings.clone());
        return NodeViews(vec![(String::new(), view)]);
    }
    NodeViews(
        nodes
            .map(|node| (node.name(), node.settings.clone()))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use cairn_config::{Config, Environment};
    use cairn_settings::SettingsView;

    use super::*;
    use crate::inspect::metadata::report::example::report;

    fn cluster(views: [SettingsView; 3]) -> MetadataReport {
        let node = |(id, view)| MetaNodeReport {
            settings: Some(view),
            ..report(id, None)
        };
        MetadataReport::new((1..).zip(views).map(node).collect())
    }

    fn view(retention: &str, revision: Option<u64>) -> SettingsView {
        let environment = Environment::from_pairs(&[("CAIRN_BACKUP_RETENTION", retention)]);
        SettingsView {
            revision,
            ..SettingsView::at_start(&Config::load(None, &environment).unwrap())
        }
    }

    #[test]
    fn differing_nodes_are_one_finding_of_their_area() {
        let metadata = cluster(["30d", "1s", ""].map(|retention| view(retention, Some(1))));
        let findings = check(&metadata);
        assert_eq!(findings.len(), 1, "{findings:?}");
        let finding = &findings[0];
        assert_eq!(finding.kind.to_string(), "backup-misconfigured");
        for part in [
            "30d on m1 (CAIRN_BACKUP_RETENTION)",
            "1s on m2",
            "not set on m3",
        ] {
            assert!(finding.message.contains(part), "{finding:?}");
        }
        assert!(!is_comparable(
            &metadata,
            &metadata.nodes()[0],
            Area::Backup
        ));
    }

    #[test]
    fn node_that_lacks_the_newest_revision_is_not_compared() {
        let metadata = cluster([Some(2), Some(1), None].map(|revision| view("", revision)));
        assert!(check(&metadata).is_empty());
        let nodes = metadata.nodes().iter();
        let comparable: Vec<_> = nodes
            .map(|node| is_comparable(&metadata, node, Area::Backup))
            .collect();
        assert_eq!(comparable, [true, false, false]);
    }
}
