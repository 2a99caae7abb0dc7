//! Combines and compares the metadata nodes' views of the backup of everything. Does no I/O.

use cairn_admin_api::status::{BackupView, Finding, FindingKind, FullBackup};
use cairn_config::store_wide::Area;

use crate::inspect::metadata::report::{MetaNodeReport, MetadataReport};
use crate::inspect::settings::is_comparable;

/// Returns the state of the backup; `None` if no reachable node has a destination. Without a writer, as during an
/// election, only the location is known.
pub fn combine(metadata: &MetadataReport) -> Option<FullBackup> {
    let (node, view) = leading(metadata)?;
    let Some(state) = &view.state else {
        return Some(FullBackup {
            location: view.location.clone(),
            ..FullBackup::default()
        });
    };
    Some(FullBackup {
        node: node.row.as_ref().map(|row| row.name.clone()),
        medium: view.medium.clone(),
        ..state.clone()
    })
}

/// Returns a problem for each running node that would not continue the backup as the leader.
pub fn check(metadata: &MetadataReport) -> Vec<Finding> {
    let Some((first, expected)) = leading(metadata) else {
        return Vec::new();
    };
    if !is_comparable(metadata, first, Area::Backup) {
        return Vec::new();
    }
    let place = &expected.location;
    // A place that fails for the writer too has a finding of its own.
    let is_in_use = (expected.state.as_ref())
        .is_some_and(|state| state.compared_ms.is_some() && !state.is_unreachable);
    let check_one = |node: &MetaNodeReport| {
        let name = node.name();
        let first = first.name();
        let message = match &node.full_backup {
            None => format!(
                "{name} lacks backup.destination, so no objects are backed up while it leads group 0: give it \
                 the [backup] of {first}, and restart it"
            ),
            Some(view) if view.location != *place => format!(
                "backup.destination is {} on {name}, but {place} on {first}: give all metadata nodes the same, and restart \
                 those that you change",
                view.location
            ),
            Some(view) => format!(
                "{name} could not continue the backup at {place}: {}",
                view.fault.as_ref().filter(|_| is_in_use)?
            ),
        };
        Some(FindingKind::BackupMisconfigured.about(name, message))
    };
    let running = metadata.nodes().iter().filter(|node| node.replicas.is_ok());
    let comparable = running.filter(|node| is_comparable(metadata, node, Area::Backup));
    comparable.filter_map(check_one).collect()
}

/// Returns the node that began last to write the backup, or else any node with a destination.
fn leading(metadata: &MetadataReport) -> Option<(&MetaNodeReport, &BackupView)> {
    let nodes = metadata.nodes().iter();
    let views = nodes.filter_map(|node| Some((node, node.full_backup.as_ref()?)));
    views.max_by_key(|(_, view)| view.state.as_ref().map(|_| view.term))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::metadata::report::example::report;

    fn follower(location: &str, fault: Option<&str>) -> BackupView {
        BackupView {
            location: location.to_owned(),
            fault: fault.map(str::to_owned),
            ..BackupView::default()
        }
    }

    fn writer(term: u64, is_unreachable: bool) -> BackupView {
        let state = FullBackup {
            compared_ms: Some(term),
            is_unreachable,
            ..FullBackup::default()
        };
        BackupView {
            term,
            state: Some(state),
            ..follower("/a", None)
        }
    }

    fn nodes(views: [Option<BackupView>; 2]) -> MetadataReport {
        let node = |(id, full_backup)| MetaNodeReport {
            replicas: Ok(Vec::new()),
            full_backup,
            ..report(id, None)
        };
        MetadataReport::new((1..).zip(views).map(node).collect())
    }

    #[test]
    fn writer_of_the_newest_term_counts() {
        let both = nodes([Some(writer(5, false)), Some(writer(4, false))]);
        assert_eq!(combine(&both).unwrap().compared_ms, Some(5));
        assert_eq!(combine(&nodes([None, None])), None);
    }

    #[test]
    fn node_that_would_not_continue_the_backup_is_a_problem() {
        for (is_unreachable, other, problems) in [
            (false, Some(follower("/a", None)), 0),
            (false, None, 1),
            (false, Some(follower("/b", None)), 1),
            (false, Some(follower("/a", Some("no mark"))), 1),
            (true, Some(follower("/a", Some("no mark"))), 0),
        ] {
            let findings = check(&nodes([Some(writer(1, is_unreachable)), other]));
            assert_eq!(findings.len(), problems, "{findings:?}");
        }
    }
}
