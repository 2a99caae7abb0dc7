//! Decides whether the lack of a finding in a status proves its end. Does no I/O.

use cairn_admin_api::status::{
    ClusterStatus, FindingKind, NodeRole, NodeState, NodeStatus, Subject,
};

use super::observation::{Key, Owner};
use crate::inspect::processes::{jobs, own_findings};

/// Returns whether a check would have missed the finding, because it could not see the part that is concerned.
pub(super) fn is_hidden(status: &ClusterStatus, key: &Key) -> bool {
    if status.groups.iter().any(|group| group.leader.is_none()) {
        return true;
    }
    match key.known_kind() {
        // A node of a later release has announced the finding, and may still see it.
        None => status.nodes.iter().any(is_of_other_release),
        Some(
            FindingKind::MetaNodeUnreachable
            | FindingKind::MetaNodeIll
            | FindingKind::StorageNodeUnreachable,
        ) => false,
        Some(kind) => {
            is_subject_away(status, key)
                || is_source_missing(status, kind)
                || (own_findings::KINDS.contains(&kind) && lacks_own_findings(status, key))
        }
    }
}

fn is_of_other_release(node: &NodeStatus) -> bool {
    let release = node.release.as_deref();
    release.is_some_and(|release| release != env!("CARGO_PKG_VERSION"))
}

/// Returns whether the subject is a process that is down, a directory of such a node, or a disk that is out of use.
fn is_subject_away(status: &ClusterStatus, key: &Key) -> bool {
    let subject = &key.subject;
    let owner = match &key.owner {
        Owner::Gateway => {
            let mut gateways = status.gateways.iter();
            return !gateways.any(|gateway| gateway.name == *subject);
        }
        Owner::Node(node) => node,
        Owner::Subject => subject,
    };
    let mut nodes = status.nodes.iter();
    let mut disks = status.disks.iter();
    nodes.any(|node| node.state == NodeState::Down && !node.replaced && node.name == *owner)
        || disks.any(|disk| {
            !disk.is_in_service() && !disk.is_replaced() && disk.disk.to_string() == *subject
        })
}

/// Returns whether the subject is a gateway or a metadata node of a cluster that has not reported its own findings.
fn lacks_own_findings(status: &ClusterStatus, key: &Key) -> bool {
    let name = &key.subject;
    let is_subject = |node: &NodeStatus| node.role == NodeRole::Meta && node.name == *name;
    let process = if key.owner == Owner::Gateway {
        Subject::Gateway(name.clone())
    } else if status.server.is_none() && status.nodes.iter().any(is_subject) {
        name.into()
    } else {
        return false;
    };
    let mut alerts = status.alerts.iter();
    !alerts.any(|alerts| alerts.checked_processes.contains(&process))
}

/// Returns whether the status lacks the data from which findings of this kind follow.
fn is_source_missing(status: &ClusterStatus, kind: FindingKind) -> bool {
    use FindingKind as Kind;
    let lacks_reports = status.nodes.iter().all(|node| node.release.is_none());
    let lacks_gateways = status.server.is_none() && status.gateways.is_empty();
    let lacks_node = status
        .nodes
        .iter()
        .any(|node| node.state == NodeState::Down && !node.replaced);
    match kind {
        Kind::NotChecked
        | Kind::StorageNodeCutOff
        | Kind::TierMissing
        | Kind::FormatTooOld
        | Kind::UpgradeWaiting
        | Kind::RestartBlocked
        | Kind::ConfigNotLoaded
        | Kind::CertificateExpiring
        | Kind::CertificateRenewalDue
        | Kind::MasterKeyLost => lacks_reports,
        Kind::JobFailing => {
            (lacks_reports && status.server.is_none()) || jobs::is_explained(&status.findings)
        }
        Kind::NoGateway | Kind::EncryptionDiffers => lacks_gateways,
        Kind::WritesRefused => status.has_finding(&[Kind::NoWriteQuorum, Kind::MetaDiskFull]),
        Kind::UnreadableBlobs => status.unreadable_blobs.is_none(),
        Kind::UnderReplicated
        | Kind::UnreadableVersions
        | Kind::CensusOutdated
        | Kind::CensusMissing
        | Kind::RepairStuck
        | Kind::RepairPaused
        | Kind::CollectorOff
        | Kind::TierFailing
        | Kind::TierKeepsSpace
        | Kind::OtherCopy => status.repair.is_none(),
        Kind::QuietInUse => status.repair.is_none() || status.feeds.is_none(),
        Kind::PlaceMissing => status.repair.is_none() || status.has_finding(&[Kind::Quiet]),
        Kind::NoBackup | Kind::DisksShared => {
            status.survives.is_none() || !status.problems.is_empty()
        }
        Kind::ReplicasDiffer => lacks_node,
        Kind::BackupDamaged => {
            let backup = status.full_backup.as_ref();
            backup.is_some_and(|backup| backup.read_back.is_none())
        }
        Kind::BackupStale
        | Kind::BackupFailing
        | Kind::BackupLock
        | Kind::BackupRetention
        | Kind::BackupMissing => {
            let backup = status.full_backup.as_ref();
            backup.is_some_and(|backup| backup.compared_ms.is_none())
                || status.has_finding(&[Kind::PlaceMissing, Kind::Quiet])
        }
        Kind::BackupSpace => {
            let backup = status.full_backup.as_ref();
            backup.is_some_and(|backup| backup.space.is_none() || backup.compared_ms.is_none())
        }
        Kind::ConsumerFailing | Kind::ConsumerLagging => {
            status.feeds.is_none() || status.has_finding(&[Kind::Quiet])
        }
        Kind::ConsumerMissed | Kind::ReplicationRefused | Kind::ImportHeld => {
            status.feeds.is_none()
        }
        Kind::AlertsFailing | Kind::AlertsMisconfigured => status.alerts.is_none(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{AlertsStatus, ServiceState, example};
    use cairn_cluster_client::reports::{ListedProcess, ProcessList, ProcessReport, Role};
    use cairn_types::id::NodeId;
    use cairn_types::time::Timestamp;

    use super::super::observation::observe;
    use super::*;
    use crate::inspect::processes::list;

    /// Returns the status of a metadata node that lists these gateways.
    fn status_with(gateways: Vec<ProcessReport>) -> ClusterStatus {
        let processes = gateways.into_iter().map(|report| ListedProcess {
            node: NodeId::new(9),
            role: Role::Gateway,
            report: Some(report),
            is_caller: false,
        });
        let list = ProcessList {
            processes: processes.collect(),
            ..ProcessList::default()
        };
        let mut status = example();
        status.findings.clear();
        status.groups.clear();
        status.nodes[0].release = Some("1".to_owned());
        status.gateways = list::gateways(Some(&list));
        status.alerts = Some(AlertsStatus::default());
        own_findings::add(&mut status, Role::Meta, "cairn1", Some(&list));
        status
    }

    #[test]
    fn finding_of_a_gateway_reaches_the_sender_and_ends_only_on_that_gateways_word() {
        let report = |name: &str, findings: Option<Vec<_>>| ProcessReport {
            name: name.to_owned(),
            own_findings: findings.map(|findings| {
                let status = ClusterStatus {
                    findings,
                    ..example()
                };
                own_findings::encode(&status, &Subject::Gateway(name.to_owned()))
            }),
            ..ProcessReport::default()
        };
        let finding = FindingKind::KeyFileReadable.about("cairn1", "others may read");
        let finding = finding.cure_with("stop that", "chmod o= /key");
        let status = status_with(vec![report("cairn1", Some(vec![finding]))]);
        let (key, seen) = observe(&status, Timestamp::default()).pop_first().unwrap();
        assert_eq!(seen.alert.about, "cairn1");
        assert_eq!(seen.alert.message, "Others may read.");
        assert_eq!(seen.alert.cure, "Stop that.");
        assert_eq!(seen.alert.command.unwrap(), "chmod o= /key");

        let subject = Subject::Gateway("cairn1".to_owned());
        let keys = [
            key,
            Key::of(&FindingKind::CertificateExpiring.about(subject, "")),
        ];
        for (gateway, expected) in [
            (report("other", Some(Vec::new())), [true, true]),
            (report("cairn1", None), [true, false]),
            (report("cairn1", Some(Vec::new())), [false, false]),
        ] {
            let status = status_with(vec![gateway]);
            let hidden = keys.each_ref().map(|key| is_hidden(&status, key));
            assert_eq!(hidden, expected, "{:?}", status.alerts);
        }
    }

    #[test]
    fn finding_is_hidden_while_its_part_is_not_seen() {
        let mut status = example();
        let node = status.nodes[0].name.clone();
        let disk = status.disks[0].disk.to_string();
        let directory = Subject::Directory {
            node: node.clone(),
            path: "/mnt/1".to_owned(),
        };
        let keys = [
            Key::new(FindingKind::MetaDiskFull, node.clone()),
            Key::of(&FindingKind::DiskOutOfService.about(directory, "")),
            Key::new(FindingKind::DiskSlow, disk),
            Key::new(FindingKind::ConsumerFailing, "events of photos"),
            Key::new(FindingKind::DiskSlow, "another disk"),
        ];
        let hidden = |status: &ClusterStatus| keys.each_ref().map(|key| is_hidden(status, key));
        status.feeds = None;
        assert_eq!(hidden(&status), [true; 5], "a group has no leader");

        for group in &mut status.groups {
            group.leader = Some(node.clone());
        }
        status.nodes[0].state = NodeState::Down;
        status.disks[0].state = ServiceState::Missing.into();
        assert_eq!(hidden(&status), [true, true, true, true, false]);

        status.nodes[0].state = NodeState::Up;
        status.disks[0].state = ServiceState::InService.into();
        assert_eq!(hidden(&status), [false, false, false, true, false]);
    }
}
