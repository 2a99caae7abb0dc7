//! Findings of a status, grouped by their titles, with the effects under their causes. Does no I/O.

use std::collections::BTreeSet;

use cairn_admin_api::status::{
    Advice, ClusterStatus, DiskStateName, DiskStatus, Finding, FindingKind, NodeRole, NodeStatus,
    Rank, Subject,
};
use cairn_types::time::Timestamp;

use super::{Headline, labels};
use crate::{Link, format, text};

/// Maximum number of findings that a problem shows.
const CAUSES_MAX: usize = 4;

/// Maximum number of links to nodes and disks that a problem shows.
const LINKS_MAX: usize = 16;

/// Findings with the same title and rank.
pub(super) struct Problem<'a> {
    status: &'a ClusterStatus,
    findings: Vec<&'a Finding>,
    /// Advice of the first finding.
    pub(super) advice: Advice,
}

/// Cure of some findings of a problem.
pub(super) struct Treatment {
    pub(super) causes: Vec<String>,
    pub(super) cure: String,
    pub(super) command: Option<String>,
}

/// Part of the cluster that a finding is about.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part<'a> {
    Node(&'a NodeStatus),
    Disk(&'a DiskStatus),
}

impl<'a> Problem<'a> {
    /// Returns the label of the problem's importance, and the class of its color in the stylesheet.
    pub(super) fn level(&self) -> (&'static str, &'static str) {
        match self.advice.known_rank() {
            Rank::Outage => (text::health::outage(), "bad"),
            Rank::Cause | Rank::Effect => (text::health::problem(), "bad"),
            Rank::Warning => (text::health::warning(), "warn"),
        }
    }

    /// Returns the first findings, each cure once.
    pub(super) fn treatments(&self) -> Vec<Treatment> {
        let mut treatments: Vec<Treatment> = Vec::new();
        for finding in self.findings.iter().take(CAUSES_MAX) {
            let Advice {
                cause,
                cure,
                command,
                ..
            } = self.status.advice(finding);
            let cause = format::name(cause);
            let cure = format::name(cure);
            match treatments
                .iter_mut()
                .find(|one| one.cure == cure && one.command == command)
            {
                Some(same) if same.causes.contains(&cause) => {}
                Some(same) => same.causes.push(cause),
                None => treatments.push(Treatment {
                    causes: vec![cause],
                    cure,
                    command,
                }),
            }
        }
        treatments
    }

    /// Returns the number of findings that `treatments` leaves out.
    pub(super) fn omitted(&self) -> usize {
        self.findings.len().saturating_sub(CAUSES_MAX)
    }

    /// Returns the problems that follow from this one.
    pub(super) fn effects(&self) -> Vec<Problem<'a>> {
        let status = self.status;
        let follows = |finding: &&Finding| {
            let cause = status.cause_of(finding);
            cause.is_some_and(|cause| self.findings.contains(&cause))
        };
        group(status, status.findings.iter().filter(follows))
    }

    pub(super) fn effect_titles(&self) -> String {
        let effects = self.effects().into_iter();
        let titles: Vec<String> = effects.map(|effect| effect.advice.title).collect();
        titles.join(" · ")
    }

    /// Returns the sections of the manual about the findings. Findings of several kinds can share a title.
    pub(super) fn manual(&self) -> String {
        let findings = self.findings.iter();
        let sections: BTreeSet<&str> = findings.map(|finding| finding.manual.as_str()).collect();
        Vec::from_iter(sections).join(", ")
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
            Part::Disk(disk) => (
                labels::disk_name(self.status, disk),
                labels::disk_link(disk.disk),
            ),
        });
        links.collect()
    }

    /// Returns the time at which other disks take the place of the first of the missing disks.
    pub(super) fn grace_end(&self) -> Option<Timestamp> {
        let repair = self.status.repair.as_ref()?;
        let ends = self.parts().filter_map(|part| match part {
            Part::Disk(disk) if self.status.state_of(disk) == DiskStateName::Missing => {
                repair.grace_end_ms(disk.disk)
            }
            _ => None,
        });
        ends.min().map(Timestamp::from_millis)
    }

    fn parts(&self) -> impl Iterator<Item = Part<'a>> {
        self.findings
            .iter()
            .flat_map(|finding| parts(self.status, finding))
    }
}

/// Returns the problems and warnings, the most important first; with `about`, only those of that node or disk. An
/// effect is listed only if its cause is not.
pub(super) fn list<'a>(status: &'a ClusterStatus, about: Option<Part<'a>>) -> Vec<Problem<'a>> {
    let is_selected =
        |finding: &Finding| about.is_none_or(|about| parts(status, finding).contains(&about));
    let is_listed = |finding: &&Finding| {
        is_selected(finding) && !status.cause_of(finding).is_some_and(is_selected)
    };
    group(status, status.findings.iter().filter(is_listed))
}

fn group<'a>(
    status: &'a ClusterStatus,
    findings: impl Iterator<Item = &'a Finding>,
) -> Vec<Problem<'a>> {
    let mut problems: Vec<Problem<'a>> = Vec::new();
    for finding in findings {
        let advice = status.advice(finding);
        let is_alike = |other: &&mut Problem<'a>| {
            other.advice.title == advice.title && other.advice.rank == advice.rank
        };
        match problems.iter_mut().find(is_alike) {
            Some(problem) => problem.findings.push(finding),
            None => problems.push(Problem {
                status,
                findings: vec![finding],
                advice,
            }),
        }
    }
    problems.sort_by_key(|problem| problem.advice.known_rank());
    problems
}

/// Names the most important problem.
pub(super) fn headline(status: &ClusterStatus) -> Headline {
    let all = list(status, None);
    let mut problems = all.iter().filter(|one| one.advice.rank != Rank::Warning);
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
    let problem = if first.findings.len() == 1 && first.parts().next().is_some() {
        first.advice.headline()
    } else {
        first.advice.title.clone()
    };
    Headline {
        tone: first.level().1,
        sentence: match problems.count() {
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
    let waiting = if repair.first_grace_end_ms().is_some() {
        Some(text::repair::waiting_for_return())
    } else if !repair.disks_without_spare.is_empty() && report.stuck.is_empty() {
        Some(text::repair::waiting_for_replacement())
    } else {
        None
    };
    let sentences = [
        repair.is_paused.then(|| text::repair::paused().to_owned()),
        (report.pending_shards > 0).then(|| text::repair::pending(size)),
        (report.open_moves > 0).then(|| text::repair::moves(report.open_moves)),
        repair
            .seconds_left
            .map(|left| text::repair::until(format::duration(left), rate)),
        waiting.map(str::to_owned),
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
        Subject::Named(node)
        | Subject::Gateway(node)
        | Subject::Directory { node, .. }
        | Subject::Replica { node, .. } => node.clone(),
        Subject::Store | Subject::Place(_) | Subject::Consumer { .. } => return Vec::new(),
    };
    // The nodes of a single server exist only internally.
    if status.server.is_some() {
        return Vec::new();
    }
    // Nodes with different roles often have the name of their common machine.
    let (role, has_lost_disks) = match finding.kind.known() {
        _ if matches!(finding.subject, Subject::Gateway(_)) => (NodeRole::Gateway, false),
        Some(FindingKind::StorageNodeUnreachable) => (NodeRole::Storage, true),
        Some(FindingKind::DiskOutOfService) => (NodeRole::Storage, false),
        Some(FindingKind::RootKeysDiffer) => (NodeRole::Gateway, false),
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
