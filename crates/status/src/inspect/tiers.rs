//! Failures of the cold tiers, and the archived versions that they have lost. Does no I/O.

use std::collections::BTreeMap;

use cairn_admin_api::printable;
use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, NodeRole, NodeState};
use cairn_admin_api::units::counted;
use cairn_census::tiers::{TierCounts, TierState};

const FSCK_COMMAND: &str = "cairn admin fsck";

/// Adds at most one failure and one loss for each tier, and counts the lost versions in the census.
pub(crate) fn add(status: &mut ClusterStatus, state: &TierState) {
    let mut failing = BTreeMap::new();
    for (node, failures) in &state.failures {
        if !is_running(status, node) {
            continue;
        }
        let origin = match node.as_str() {
            "" => String::new(),
            name => format!(" from {name}"),
        };
        for failure in failures {
            let tier = &failure.tier;
            let requests = &failure.requests;
            let reason = printable::foreign(&failure.reason);
            let cause = format!("{requests}{origin} to the cold tier {tier} fail ({reason})");
            failing.entry(tier).or_insert_with(|| broken(tier, cause));
        }
    }
    for counts in state.tiers().iter().map(|tier| &tier.counts) {
        if let Some(finding) = check_comparison(counts) {
            failing.entry(&counts.tier).or_insert(finding);
        }
        status.findings.extend(check_losses(counts));
        if let Some(census) = &mut status.census {
            census.counts.add_archived(counts.lost);
        }
    }
    for tier in state.kept.keys() {
        failing.entry(tier).or_insert_with(|| keeps_space(tier));
    }
    status.findings.extend(failing.into_values());
}

/// Whether the node that has recorded failures could also record their end. A single server has no name.
fn is_running(status: &ClusterStatus, name: &str) -> bool {
    if status.server.is_some() {
        return name.is_empty();
    }
    let mut nodes = status.nodes.iter();
    nodes
        .any(|node| node.role == NodeRole::Meta && node.name == name && node.state == NodeState::Up)
}

fn broken(tier: &str, cause: String) -> Finding {
    FindingKind::TierFailing.about(tier, cause).cure_with(
        format!("check its server, and the address and key in tiers.{tier}"),
        "cairn admin config show",
    )
}

fn keeps_space(tier: &str) -> Finding {
    let cause = format!(
        "deletions free no space in the versioned bucket of the cold tier {tier}, because a lock, a \
         lifecycle rule or a lacking permission has kept the versions"
    );
    FindingKind::TierKeepsSpace.about(tier, cause).cure(
        "give the bucket a lifecycle rule that expires all noncurrent versions, and the tier's key \
         s3:GetLifecycleConfiguration",
    )
}

fn check_comparison(counts: &TierCounts) -> Option<Finding> {
    let tier = &counts.tier;
    if let Some(error) = &counts.error {
        let reason = printable::foreign(error);
        let cause = format!("the cold tier {tier} cannot be compared with the metadata ({reason})");
        return Some(broken(tier, cause));
    }
    (counts.offline_versions > 0).then(|| {
        let versions = counted(counts.offline_versions, "version");
        let cause = format!(
            "the server of the cold tier {tier} has moved {versions} to an archive of its own, which Cairn cannot read"
        );
        FindingKind::TierFailing.about(tier.as_str(), cause).cure_with(
            "at that server, remove the lifecycle rule, and copy the objects onto themselves in a class that can be \
             read; then compare again",
            FSCK_COMMAND,
        )
    })
}

fn check_losses(counts: &TierCounts) -> Option<Finding> {
    let TierCounts { tier, lost, .. } = counts;
    (lost.versions > 0).then(|| {
        let versions = counted(lost.versions, "archived version");
        let urgent = match lost.readable {
            0 => String::new(),
            count => format!("copy the {count} that clients have restored before that expires; "),
        };
        let cause = format!("the cold tier {tier} has lost or damaged {versions}");
        let finding = FindingKind::UnreadableVersions.about(tier.as_str(), cause);
        finding.cure_with(
            format!(
                "{urgent}check that tiers.{tier} names the right bucket, and put the copies back there; if they are \
                 lost for good, list the objects to restore, delete or give up"
            ),
            FSCK_COMMAND,
        )
    })
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{CensusStatus, example};
    use cairn_census::reports::Counts;
    use cairn_census::tiers::{ComparedTier, Losses, TierFailure, TierReport};

    use super::*;

    /// Returns the status of a cluster with ten whole versions on its disks, whose metadata node is `cairn1`.
    fn status_with(counts: TierCounts, failing_nodes: &[&str]) -> ClusterStatus {
        let mut status = example();
        status.findings.clear();
        status.server = None;
        status.nodes.truncate(1);
        status.nodes[0].name = "cairn1".to_owned();
        status.nodes[0].role = NodeRole::Meta;
        status.nodes[0].state = NodeState::Up;
        status.census = Some(CensusStatus {
            counts: Counts {
                versions: 10,
                versions_by_lost_shards: vec![10],
                ..Counts::default()
            },
            started_ms: 0,
            finished_ms: 0,
            age_ms: 0,
            is_outdated: false,
        });
        let tier = "cold".to_owned();
        let failure = TierFailure {
            tier: tier.clone(),
            requests: "uploads".to_owned(),
            reason: "full".to_owned(),
        };
        let failures = failing_nodes.iter();
        let failures = failures.map(|node| ((*node).to_owned(), vec![failure.clone()]));
        let state = TierState {
            report: Some(TierReport {
                tiers: vec![ComparedTier {
                    counts: TierCounts { tier, ..counts },
                    ..ComparedTier::default()
                }],
                ..TierReport::default()
            }),
            failures: failures.collect(),
            ..TierState::default()
        };
        add(&mut status, &state);
        status
    }

    fn causes(status: &ClusterStatus) -> Vec<&str> {
        status.findings.iter().map(Finding::cause).collect()
    }

    #[test]
    fn tier_that_only_keeps_its_space_is_a_warning() {
        let mut status = status_with(TierCounts::default(), &[]);
        let state = TierState {
            kept: [("cold".to_owned(), "copy".to_owned())].into(),
            ..TierState::default()
        };
        add(&mut status, &state);
        assert!(status.findings[0].warning);
        assert!(causes(&status)[0].contains("free no space"));
    }

    #[test]
    fn tier_has_one_failure_and_none_from_a_node_that_is_gone() {
        let of_others = status_with(TierCounts::default(), &["", "removed"]);
        assert!(of_others.findings.is_empty());
        let failed = TierCounts {
            error: Some("denied".to_owned()),
            ..TierCounts::default()
        };
        assert_eq!(
            causes(&status_with(failed.clone(), &["cairn1"])),
            ["uploads from cairn1 to the cold tier cold fail (full)"]
        );
        assert!(causes(&status_with(failed, &[]))[0].ends_with("(denied)"));
    }

    #[test]
    fn lost_versions_are_unreadable_in_the_census_and_offline_ones_are_not() {
        let counts = TierCounts {
            lost: Losses {
                versions: 3,
                readable: 1,
            },
            offline_versions: 4,
            ..TierCounts::default()
        };
        let status = status_with(counts, &[]);
        assert!(status.has_finding(&[FindingKind::UnreadableVersions]));
        assert!(status.has_finding(&[FindingKind::TierFailing]));
        let counts = status.census.unwrap().counts;
        assert_eq!(counts.unreadable_versions, 2);
        assert_eq!(counts.versions_by_lost_shards, [7, 1]);
    }
}
