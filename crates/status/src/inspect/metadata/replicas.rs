//! Problems of the metadata nodes and their replicas: illness, missing votes, lag, and different contents. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::status::{Finding, FindingKind, Subject};
use cairn_cluster_client::meta::{MetaIllness, NodeError};
use cairn_types::cluster::{ChosenVoters, ReplicaState};
use cairn_types::id::{GroupId, NodeId};

use super::report::{GroupView, MetaNodeReport, MetadataReport, default_name};

/// Number of entries by which a replica may lag. The nodes report at slightly different times, and a busy group
/// commits this many within seconds.
const LAG_ENTRIES_MAX: u64 = 10_000;

/// Returns the problems of all metadata nodes, and the problems of their replicas in `groups`. Without `chosen`,
/// missing votes are reported for the root group only.
pub(crate) fn check(
    metadata: &MetadataReport,
    groups: &[GroupId],
    chosen: Option<&ChosenVoters>,
) -> Vec<Finding> {
    let views: Vec<(GroupId, GroupView<'_>)> = groups
        .iter()
        .filter_map(|group| Some((*group, metadata.group(*group)?)))
        .collect();
    let mut problems = Vec::new();
    for report in metadata.nodes() {
        if let Some(illness) = report.illness {
            problems.extend(describe_illness(report, illness));
            continue;
        }
        // An unreachable node cannot become a voter, so its missing votes are no problem of their own.
        problems.extend(match &report.replicas {
            Ok(_) => find_missing_votes(metadata, report, &views, chosen),
            Err(error) => {
                let cause = format!("{} is unreachable ({error})", report.title());
                let finding = FindingKind::MetaNodeUnreachable.about(report.name(), cause);
                Some(finding.cure(match report.row {
                    Some(_) => "start it, or check its log and the network",
                    None => "check the log and the disks; if this lasts, restart the server",
                }))
            }
        });
        problems.extend(find_lag(report, &views));
    }
    problems.extend(find_former_voters(metadata, &views));
    for (group, view) in &views {
        problems.extend(find_stopped(metadata, *group, view));
        problems.extend(find_divergence(metadata, *group, view));
    }
    problems
}

/// Reports an ill node of a cluster. A single server has a finding about the directory instead.
fn describe_illness(report: &MetaNodeReport, illness: MetaIllness) -> Option<Finding> {
    let address = &report.row.as_ref()?.address;
    let node = format!("{} at {address}", report.title());
    let (cause, cure) = match illness {
        MetaIllness::DiskHangs => {
            let directory = match &report.replicas {
                Err(NodeError::DiskHangs { directory }) => Some(directory),
                _ => report.disk.as_ref().map(|disk| &disk.directory),
            };
            let place = directory.map_or_default(|directory| format!(" ({directory})"));
            (
                format!("the disk of {node} hangs{place}"),
                "check `dmesg`, SMART and the load of that disk; if it is broken, stop the node, and start it with an empty directory on another disk, provided that most other nodes are well",
            )
        }
        MetaIllness::CannotBeCalled => (
            format!("{node} runs, but cannot be called"),
            "let connections to that address through the firewall of its machine, or correct the address",
        ),
        MetaIllness::CannotCall => (
            format!("{node} runs, but cannot call the other metadata nodes"),
            "check the firewall, the routes and the name resolution of its machine",
        ),
        MetaIllness::Unspecified => (format!("{node} is ill"), "check its log"),
    };
    Some(
        FindingKind::MetaNodeIll
            .about(report.name(), cause)
            .cure(cure),
    )
}

/// Reports a node that does not vote in all groups in which it should.
fn find_missing_votes(
    metadata: &MetadataReport,
    report: &MetaNodeReport,
    views: &[(GroupId, GroupView<'_>)],
    chosen: Option<&ChosenVoters>,
) -> Option<Finding> {
    let is_to_vote = |group: GroupId| match chosen {
        Some(chosen) => {
            let rows = metadata.nodes().iter().filter_map(|node| node.row.as_ref());
            chosen.of(group, rows).contains(&report.id)
        }
        None => group == GroupId::ROOT && report.row.as_ref().is_some_and(|row| row.is_voter),
    };
    let missing = views
        .iter()
        .filter(|(group, view)| is_to_vote(*group) && !view.voters.contains(&report.id))
        .count();
    let name = report.name();
    let all = views.len();
    let cause = format!(
        "{} is not a voter in {missing} of {all} groups yet",
        report.title()
    );
    let cure = "it becomes one when its replicas are up to date";
    (missing > 0).then(|| FindingKind::NotVoter.about(name, cause).cure(cure))
}

/// Reports a node that votes in groups whose changes it lacks.
fn find_lag(report: &MetaNodeReport, views: &[(GroupId, GroupView<'_>)]) -> Option<Finding> {
    let lags: Vec<u64> = views
        .iter()
        .filter_map(|(_, view)| lag_of(view, report.id))
        .collect();
    let name = report.name();
    let count = lags.len();
    let all = views.len();
    let changes = lags.into_iter().reduce(u64::saturating_add)?;
    let title = report.title();
    let (cause, cure) = match report.row {
        Some(_) => (
            format!("{title} lacks {changes} changes in {count} of {all} groups"),
            "stop no other metadata node until it has caught up",
        ),
        None => (
            format!("{title} lacks {changes} changes"),
            "remove no disk until it has caught up",
        ),
    };
    Some(FindingKind::ReplicaBehind.about(name, cause).cure(cure))
}

/// Returns the number of entries that a running voter lacks, if they are many or it needs a snapshot.
fn lag_of(view: &GroupView<'_>, voter: NodeId) -> Option<u64> {
    let replica = |wanted| view.replicas.iter().find(|(node, _)| *node == wanted);
    let (_, leader) = replica(view.leader?)?;
    let (_, own) = replica(voter)?;
    let lag = leader.applied_index.saturating_sub(own.applied_index);
    let is_behind = lag > LAG_ENTRIES_MAX || own.last_log_index < leader.purged_index;
    (is_behind && view.voters.contains(&voter) && own.state != ReplicaState::Stopped).then_some(lag)
}

fn find_stopped(metadata: &MetadataReport, group: GroupId, view: &GroupView<'_>) -> Vec<Finding> {
    let replicas = view.replicas.iter();
    let stopped = replicas.filter(|(_, replica)| replica.state == ReplicaState::Stopped);
    let findings = stopped.map(|(id, _)| {
        let node = metadata.name(*id);
        let (cause, cure) = if metadata.is_one_server() {
            (
                "a copy of the metadata has stopped after an error".to_owned(),
                "check the log, then restart the server".to_owned(),
            )
        } else {
            (
                format!("group {group} has stopped on {node}"),
                format!("check the log of {node}, then restart it"),
            )
        };
        let subject = Subject::Replica { node, group };
        FindingKind::ReplicaStopped.about(subject, cause).cure(cure)
    });
    findings.collect()
}

/// Reports voters that are no longer registered. Every replica counts, because each campaigns by its own
/// list if the leader is lost.
fn find_former_voters(
    metadata: &MetadataReport,
    views: &[(GroupId, GroupView<'_>)],
) -> Vec<Finding> {
    if metadata.is_one_server() {
        return Vec::new();
    }
    let mut former: BTreeMap<NodeId, BTreeSet<GroupId>> = BTreeMap::new();
    for (group, view) in views {
        for voter in view.possible_voters() {
            if metadata.nodes().iter().all(|report| report.id != voter) {
                former.entry(voter).or_default().insert(*group);
            }
        }
    }
    let findings = former.into_iter().map(|(voter, groups)| {
        let count = groups.len();
        let all = views.len();
        let message = format!(
            "the removed or replaced metadata node {voter} is still a voter in {count} of {all} groups"
        );
        FindingKind::NotVoter.about(default_name(voter), message).cure("stop no other metadata node until it has left them")
    });
    findings.collect()
}

/// Reports replicas that have applied the same entries but have different contents.
fn find_divergence(
    metadata: &MetadataReport,
    group: GroupId,
    view: &GroupView<'_>,
) -> Option<Finding> {
    let mut hashes: BTreeMap<u64, BTreeSet<u128>> = BTreeMap::new();
    for (_, replica) in &view.replicas {
        let at = hashes.entry(replica.applied_index).or_default();
        at.insert(replica.state_hash);
    }
    let (index, _) = hashes.iter().find(|(_, hashes)| hashes.len() > 1)?;
    let replicas = view.replicas.iter();
    let replicas = replicas.filter(|(_, replica)| replica.applied_index == *index);
    let names: Vec<String> = replicas.map(|(node, _)| metadata.name(*node)).collect();
    let cause = if metadata.is_one_server() {
        "the copies of the metadata have different contents".to_owned()
    } else {
        let names = names.join(" and ");
        format!("group {group}: the replicas on {names} have different contents at index {index}")
    };
    let finding = FindingKind::ReplicasDiffer.about(group.to_string(), cause);
    Some(finding.cure("keep all data directories and report this as a bug"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::metadata::report::example::{GROUP, replica, report};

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
            check(
                &MetadataReport::new(nodes),
                &[GROUP],
                Some(&ChosenVoters::default()),
            )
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
            let found = check(&MetadataReport::new(nodes), &[GROUP], None);
            let found: Vec<_> = found
                .iter()
                .map(|one| format!("{} {}", one.kind, one.subject))
                .collect();
            assert_eq!(found, is_behind.then_some("replica-behind m2").as_slice());
        }
    }

    #[test]
    fn ill_node_has_one_problem_with_its_cause_whether_or_not_it_responds() {
        let follower = || Some(replica("follower", 3, 9, &[1, 2]));
        for (illness, replica_of_2, cause) in [
            (
                MetaIllness::DiskHangs,
                follower(),
                "the disk of metadata node m2 at b:1 hangs",
            ),
            (
                MetaIllness::CannotBeCalled,
                None,
                "m2 at b:1 runs, but cannot be called",
            ),
            (
                MetaIllness::CannotCall,
                follower(),
                "m2 at b:1 runs, but cannot call",
            ),
        ] {
            let mut ill = report(2, replica_of_2);
            ill.illness = Some(illness);
            ill.row.as_mut().unwrap().address = "b:1".to_owned();
            let nodes = vec![report(1, Some(replica("leader", 3, 9, &[1, 2]))), ill];
            let found = check(&MetadataReport::new(nodes), &[GROUP], None);
            assert_eq!(found.len(), 1, "{found:?}");
            assert!(found[0].message.contains(cause), "{found:?}");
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
        let problems = check(
            &MetadataReport::new(nodes),
            &[GroupId::ROOT, GROUP],
            Some(&ChosenVoters::default()),
        );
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
            check(
                &MetadataReport::new(healthy),
                &[GROUP],
                Some(&ChosenVoters::default())
            ),
            []
        );
    }
}
