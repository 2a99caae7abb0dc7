//! Text output of `cairn admin status`: a summary, the rows that need attention, and the findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cairn_census::conversion::ConversionState;
use cairn_census::storage_classes::disk_class_name;

use super::text::{Seconds, master_keys_table, meta_disks_table};
use super::{
    ClusterStatus, DiskStatus, Finding, GroupStatus, MasterKeyState, NodeRole, NodeState,
    NodeStatus, RepairStatus, Size, counted, disks_table, groups_table, nodes_table,
};
use crate::census::text::summary;

/// Maximum number of rows of a table, and of findings of one kind, in the short form.
const SHORT_LEN: usize = 4;

/// Status with all rows of all tables, and all findings.
pub struct FullStatus<'a>(pub &'a ClusterStatus);

impl fmt::Display for ClusterStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_summary(f)?;
        let is_down = |node: &NodeStatus| node.state == NodeState::Down;
        write_some(f, &self.nodes, is_down, nodes_table)?;
        write_some(f, &self.disks, DiskStatus::needs_attention, disks_table)?;
        let is_leaderless = |group: &GroupStatus| group.leader.is_none();
        write_some(f, &self.groups, is_leaderless, groups_table)?;
        let mut keys = self.master_keys.iter();
        if keys.any(|key| key.state != MasterKeyState::Current) {
            write!(f, "\n{}", master_keys_table(&self.master_keys))?;
        }
        self.write_findings(f, SHORT_LEN)
    }
}

impl fmt::Display for FullStatus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.0;
        status.write_summary(f)?;
        write!(f, "\n{}", status.processes_table())?;
        write!(f, "\n{}", disks_table(&status.disks))?;
        if !status.meta_disks.is_empty() {
            write!(f, "\n{}", meta_disks_table(&status.meta_disks))?;
        }
        if !status.master_keys.is_empty() {
            write!(f, "\n{}", master_keys_table(&status.master_keys))?;
        }
        write!(f, "\n{}", groups_table(&status.groups))?;
        status.write_findings(f, usize::MAX)
    }
}

impl ClusterStatus {
    /// Returns the lines of which `cairn admin watch` reports changes, each with a key that names its subject.
    /// They contain neither ages nor free space, which change all the time.
    pub fn headlines(&self) -> Vec<(String, String)> {
        let mut lines = vec![
            ("nodes".to_owned(), self.nodes_line()),
            ("disks".to_owned(), self.disks_line()),
        ];
        let census = self.census.as_ref();
        let census = census.map(|census| format!("census: {}", summary(&census.counts)));
        lines.extend(census.map(|line| ("census".to_owned(), line)));
        let repair = self.repair.as_ref();
        lines.extend(repair.map(|repair| ("repair".to_owned(), format!("repair: {repair}"))));
        lines.extend(
            self.conversion_line()
                .map(|line| ("conversion".to_owned(), line)),
        );
        for finding in &self.findings {
            let level = if finding.warning {
                "warning"
            } else {
                "problem"
            };
            let key = format!("{} {}", finding.kind, finding.subject);
            lines.push((key, format!("{level}: {}", finding.message)));
        }
        let verdict = match self.problems.len() {
            0 => "healthy".to_owned(),
            problems => counted(problems as u64, "problem"),
        };
        lines.push(("verdict".to_owned(), verdict));
        lines
    }

    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster {} (cairn {})", self.cluster, self.version)?;
        if let Some(format) = &self.format {
            writeln!(f, "metadata format {}", format.active)?;
        }
        writeln!(f, "{}", self.nodes_line())?;
        self.write_space(f)?;
        for pool in self.pools.iter().filter(|pool| pool.placement_groups > 0) {
            writeln!(f, "{pool}")?;
        }
        match &self.encryption {
            Some(state) if state.is_on => writeln!(f, "encryption of new objects: on")?,
            Some(state) => writeln!(
                f,
                "encryption of new objects: off, because {}",
                state.reason
            )?,
            None => {}
        }
        match &self.census {
            Some(census) => {
                let (counts, age) = (summary(&census.counts), Seconds(census.age_ms / 1000));
                let remark = if census.is_outdated {
                    ", before the present losses"
                } else {
                    ""
                };
                writeln!(f, "census: {counts} (counted {age} ago{remark})")?;
            }
            None if self.repair.is_some() => writeln!(f, "census: none yet")?,
            None => {}
        }
        if let Some(repair) = &self.repair {
            writeln!(f, "repair: {repair}")?;
        }
        if let Some(line) = self.conversion_line() {
            writeln!(f, "{line}")?;
        }
        if let Some(feeds) = self.feeds.filter(|feeds| feeds.consumers > 0) {
            writeln!(f, "change feeds: {feeds}")?;
        }
        self.hints
            .iter()
            .try_for_each(|hint| writeln!(f, "hint: {hint}"))
    }

    /// Writes the use of all disks. If they have several classes, adds a line for each, because free space of
    /// one class is of no use to another.
    fn write_space(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}; {}", self.disks_line(), space(self.disks.iter()))?;
        let classes: BTreeSet<&str> = self.disks.iter().map(|disk| disk.class.as_str()).collect();
        for class in classes.iter().filter(|_| classes.len() > 1) {
            let disks = self.disks.iter().filter(|disk| disk.class == *class);
            let count = counted(disks.clone().count() as u64, "disk");
            let name = disk_class_name(class);
            writeln!(f, "  class {name}: {count}; {}", space(disks))?;
        }
        Ok(())
    }

    fn conversion_line(&self) -> Option<String> {
        let (first, queued) = self.conversions.split_first()?;
        let bucket = first.bucket.as_deref().unwrap_or("all buckets");
        let (converted, due) = (Size(first.converted.bytes), Size(first.due.bytes));
        let mut parts = vec![match first.state {
            ConversionState::Converting => format!("{converted} of {due}"),
            _ => "preparing".to_owned(),
        }];
        parts.extend((!first.note.is_empty()).then(|| first.note.clone()));
        parts.extend((!queued.is_empty()).then(|| format!("{} more queued", queued.len())));
        Some(format!("conversion of {bucket}: {}", parts.join(", ")))
    }

    fn nodes_line(&self) -> String {
        let up = |role| {
            let nodes = || self.nodes.iter().filter(|node| node.role == role);
            let up = nodes().filter(|node| node.state == NodeState::Up);
            format!("{} of {} {role}", up.count(), nodes().count())
        };
        let line = format!(
            "nodes up: {}, {}",
            up(NodeRole::Meta),
            up(NodeRole::Storage)
        );
        match self.gateways.len() {
            0 => line,
            gateways => format!("{line}, {}", counted(gateways as u64, "gateway")),
        }
    }

    fn disks_line(&self) -> String {
        let mut states: BTreeMap<&str, usize> = BTreeMap::new();
        for disk in &self.disks {
            // Servers of earlier releases send no condition.
            let state = if disk.condition.is_empty() {
                &disk.state
            } else {
                &disk.condition
            };
            *states.entry(state).or_default() += 1;
        }
        let states = states
            .iter()
            .map(|(state, disks)| format!("{disks} {state}"));
        match states.collect::<Vec<_>>().join(", ").as_str() {
            "" => "disks: none".to_owned(),
            states => format!("disks: {states}"),
        }
    }

    /// Writes warnings and problems, at most `limit` of each kind, or `healthy`.
    fn write_findings(&self, f: &mut fmt::Formatter<'_>, limit: usize) -> fmt::Result {
        writeln!(f)?;
        let (warnings, problems): (Vec<_>, Vec<_>) =
            self.findings.iter().partition(|finding| finding.warning);
        for line in lines_of(&warnings, limit) {
            writeln!(f, "warning: {line}")?;
        }
        if self.problems.is_empty() {
            return write!(f, "healthy");
        }
        write!(f, "problems:")?;
        // Servers of earlier releases send no findings.
        let lines = match problems.as_slice() {
            [] => self.problems.clone(),
            problems => lines_of(problems, limit),
        };
        lines.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

impl DiskStatus {
    /// Returns whether the disk's node reports it, and can use it.
    pub fn is_in_service(&self) -> bool {
        self.state == "in service"
    }

    /// Returns whether the disk is in any other state than normal use, or has damage.
    pub fn needs_attention(&self) -> bool {
        !self.is_in_service()
            || !matches!(self.condition.as_str(), "in" | "")
            || self.damaged_cells > 0
    }
}

impl fmt::Display for RepairStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = &self.report;
        let mut parts = Vec::new();
        if self.is_paused {
            parts.push("paused".to_owned());
        }
        if report.pending_shards > 0 {
            let shards = counted(report.pending_shards, "shard");
            parts.push(format!(
                "{shards} ({}) to rebuild or copy",
                Size(report.pending_bytes)
            ));
        }
        if report.open_moves > 0 {
            parts.push(counted(report.open_moves, "open move"));
        }
        if let Some(seconds) = self.seconds_left {
            let rate = Size(report.bytes_per_second);
            parts.push(format!("done in about {} at {rate}/s", Seconds(seconds)));
        }
        if !report.stuck.is_empty() {
            parts.push("waiting for an operator".to_owned());
        }
        if parts.is_empty() {
            parts.push("idle".to_owned());
        }
        if self.is_rebalancing_paused {
            parts.push("rebalancing is paused".to_owned());
        }
        f.write_str(&parts.join(", "))
    }
}

fn space<'a>(disks: impl Iterator<Item = &'a DiskStatus> + Clone) -> String {
    let used = Size(disks.clone().map(|disk| disk.live_bytes).sum());
    let free = Size(disks.map(|disk| disk.available_bytes).sum());
    format!("{used} used, {free} free")
}

/// Writes a table of the first selected rows, or nothing if none is selected.
fn write_some<T: Clone>(
    f: &mut fmt::Formatter<'_>,
    rows: &[T],
    is_selected: impl Fn(&T) -> bool,
    table: impl Fn(&[T]) -> String,
) -> fmt::Result {
    let mut selected = rows.iter().filter(|row| is_selected(row));
    let shown: Vec<T> = selected.by_ref().take(SHORT_LEN).cloned().collect();
    if !shown.is_empty() {
        write!(f, "\n{}", table(&shown))?;
    }
    match selected.count() {
        0 => Ok(()),
        more => writeln!(f, "and {more} more (see --all)"),
    }
}

/// Returns the first `limit` findings of each kind, and a line for the rest of each kind.
fn lines_of(findings: &[&Finding], limit: usize) -> Vec<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut lines = Vec::new();
    for finding in findings {
        let count = counts.entry(&finding.kind).or_default();
        *count += 1;
        if *count <= limit {
            lines.push(finding.to_string());
        }
    }
    let long = counts.into_iter().filter(|(_, count)| *count > limit);
    lines.extend(
        long.map(|(kind, count)| format!("{} more of the kind {kind} (see --all)", count - limit)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{FindingKind, example};

    #[test]
    fn status_of_a_large_broken_cluster_is_short_and_the_full_one_is_complete() {
        let mut status = example();
        status.disks = vec![status.disks[0].clone(); 500];
        status.findings = vec![FindingKind::DiskOutOfService.about("", "broken"); 500];
        let text = status.to_string();
        assert!(text.lines().count() < 30, "{text}");
        assert!(text.ends_with("496 more of the kind disk-out-of-service (see --all)"));
        let full = FullStatus(&status).to_string();
        assert_eq!(full.matches("\n  broken").count(), 500);
        assert_eq!(full.matches("a sync failed").count(), 500);
    }
}
