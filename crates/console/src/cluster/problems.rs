//! Findings of a status, grouped by kind and explained. Does no I/O.

use cairn_admin::ClusterStatus;
use cairn_admin::status::{DiskStatus, Finding, FindingKind, NodeRole, NodeStatus, Subject};
use cairn_types::cluster::DiskState;
use cairn_types::time::Timestamp;

use super::guide::{Guide, Rank, Remedy, guide};
use super::{Headline, labels};
use crate::{Command, Link, format, text};

/// Maximum number of messages that a problem shows.
const CAUSES_MAX: usize = 4;

/// Maximum number of links to nodes and disks that a problem shows.
const LINKS_MAX: usize = 16;

/// Findings of one kind.
pub(super) struct Problem<'a> {
    status: &'a ClusterStatus,
    kind: FindingKind,
    findings: Vec<&'a Finding>,
    pub(super) guide: Guide,
}

/// Part of the cluster that a finding is about.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part<'a> {
    Node(&'a NodeStatus),
    Disk(&'a DiskStatus),
}

impl Problem<'_> {
    pub(super) fn causes(&self) -> Vec<String> {
        let shown = self.findings.iter().take(CAUSES_MAX);
        let mut causes: Vec<String> = shown
            .map(|finding| labels::sentence(&finding.message))
            .collect();
        let more = self.findings.len() - causes.len();
        causes.extend((more > 0).then(|| text::health::more_causes(more)));
        causes
    }

    pub(super) fn since(&self) -> Option<Timestamp> {
        let times = self.findings.iter().filter_map(|finding| finding.since_ms);
        times.min().map(Timestamp::from_millis)
    }

    /// Returns the names and pages of the nodes and disks that the findings are about.
    pub(super) fn links(&self) -> Vec<(String, Link)> {
        let parts = self.parts().take(LINKS_MAX);
        let links = parts.map(|part| match part {
            Part::Node(node) => (node.name.clone(), labels::node_link(node)),
            Part::Disk(disk) => (labels::disk_name(disk), labels::disk_link(disk.disk)),
        });
        links.collect()
    }

    /// Describes the work that the cluster does about the problem, with its end if that is known.
    pub(super) fn remedy(&self) -> String {
        let repair = repair_work(self.status);
        match self.guide.remedy {
            Remedy::Repair if self.grace_end().is_some() => {
                format!("{} {}", text::remedy::grace(), repair.unwrap_or_default())
            }
            Remedy::Repair => repair.unwrap_or_else(|| text::remedy::repair_waits().to_owned()),
            Remedy::Automatic => text::remedy::automatic().to_owned(),
            Remedy::Resumes => text::remedy::resumes().to_owned(),
            Remedy::Operator => text::remedy::operator().to_owned(),
        }
    }

    /// Returns the time at which the cluster stops waiting for the first of the disks that are gone.
    pub(super) fn grace_end(&self) -> Option<Timestamp> {
        let repair = self
            .status
            .repair
            .as_ref()
            .filter(|_| self.kind != FindingKind::DiskReplaced)?;
        let ends = self.parts().filter_map(|part| match part {
            Part::Disk(disk) if disk.known_condition() == Some(DiskState::Gone) => {
                repair.grace_end_ms(disk.disk)
            }
            _ => None,
        });
        ends.min().map(Timestamp::from_millis)
    }

    pub(super) fn command(&self) -> Command {
        Command::admin(self.guide.command)
    }

    fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.findings
            .iter()
            .flat_map(|finding| parts(self.status, finding))
    }
}

/// Returns the problems and warnings, the most important first; with `about`, only those of that node or disk.
pub(super) fn list<'a>(status: &'a ClusterStatus, about: Option<Part<'a>>) -> Vec<Problem<'a>> {
    let mut problems: Vec<Problem<'a>> = Vec::new();
    let is_selected =
        |finding: &&Finding| about.is_none_or(|about| parts(status, finding).contains(&about));
    let findings = status.findings.iter().filter(is_selected);
    // The status comes from this process, so all kinds are known.
    for (kind, finding) in findings.filter_map(|one| Some((one.kind.known()?, one))) {
        match problems.iter_mut().find(|problem| problem.kind == kind) {
            Some(problem) => problem.findings.push(finding),
            None => problems.push(Problem {
                status,
                kind,
                findings: vec![finding],
                guide: guide(kind),
            }),
        }
    }
    problems.sort_by_key(|problem| problem.guide.rank);
    problems
}

/// Names the most important problem.
pub(super) fn headline(status: &ClusterStatus) -> Headline {
    let all = list(status, None);
    let mut problems = all.iter().filter(|one| one.guide.rank != Rank::Warning);
    let Some(first) = problems.next() else {
        let sentence = match all.len() {
            _ if status.is_incomplete() => text::health::incomplete().to_owned(),
            0 => text::health::healthy().to_owned(),
            warnings => text::health::healthy_with_warnings(warnings),
        };
        return Headline {
            tone: "ok",
            sentence,
        };
    };
    let title = first.guide.title;
    let problem = match first.parts().next().filter(|_| first.findings.len() == 1) {
        Some(Part::Node(node)) => text::health::about(title, &node.name),
        Some(Part::Disk(disk)) => text::health::about(title, &disk.node),
        None => title.to_owned(),
    };
    Headline {
        tone: first.guide.rank.tone(),
        sentence: match problems
            .filter(|one| one.guide.rank != Rank::Effect)
            .count()
        {
            0 => problem,
            more => text::health::and_more(more, problem),
        },
    }
}

/// Describes the work of repair, and its end if that is known; `None` if repair is idle.
pub(super) fn repair_work(status: &ClusterStatus) -> Option<String> {
    let Some(repair) = &status.repair else {
        return Some(text::repair::unknown().to_owned());
    };
    let report = &repair.report;
    let size = format::size(report.pending_bytes);
    let rate = format::size(report.bytes_per_second);
    let sentences = [
        repair.is_paused.then(|| text::repair::paused().to_owned()),
        (report.pending_shards > 0).then(|| text::repair::pending(report.pending_shards, size)),
        (report.open_moves > 0).then(|| text::repair::moves(report.open_moves)),
        repair
            .seconds_left
            .map(|left| text::repair::until(format::duration(left), rate)),
        report
            .stuck
            .first()
            .map(|obstacle| text::repair::stuck(&obstacle.advice)),
    ];
    let sentences: Vec<String> = sentences.into_iter().flatten().collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// Returns the disk or node of a finding. An unreachable storage node is followed by its disks.
fn parts<'a>(status: &'a ClusterStatus, finding: &Finding) -> Vec<Part<'a>> {
    let name = match &finding.subject {
        Subject::Disk(id) => match status.disk(*id) {
            Some(disk) => return vec![Part::Disk(disk)],
            // In JSON, a node whose name has 32 hexadecimal digits looks like a disk.
            None => id.to_string(),
        },
        Subject::Named(node) | Subject::Directory { node, .. } | Subject::Replica { node, .. } => {
            node.clone()
        }
        Subject::Store | Subject::Consumer { .. } => return Vec::new(),
    };
    // Nodes with different roles often have the name of their common machine.
    let (role, has_lost_disks) = match finding.kind.known() {
        Some(FindingKind::StorageNodeUnreachable) => (NodeRole::Storage, true),
        Some(FindingKind::DiskOutOfService) => (NodeRole::Storage, false),
        Some(FindingKind::MasterKey | FindingKind::RootKeysDiffer) => (NodeRole::Gateway, false),
        _ => (NodeRole::Meta, false),
    };
    let mut nodes = status.nodes.iter().chain(&status.gateways);
    let Some(node) = nodes.find(|node| node.role == role && node.name == name && !node.replaced)
    else {
        return Vec::new();
    };
    let mut parts = vec![Part::Node(node)];
    if has_lost_disks {
        parts.extend(labels::disks_of(status, node).into_iter().map(Part::Disk));
    }
    parts
}
