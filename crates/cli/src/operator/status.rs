//! Text output of `cairn admin status`: the problems, a summary, the rows that need attention, and the warnings.

mod findings;
pub(super) mod safety;
pub(super) mod tables;

use std::collections::BTreeSet;
use std::fmt;

use cairn_admin_api::status::{
    ClusterStatus, DiskStateName, DiskStatus, FeedsSummary, GroupStatus, MasterKeyState, NodeRole,
    NodeState, NodeStatus, PoolStatus, RepairStatus,
};
use cairn_admin_api::units::{Seconds, Size, Time, counted};
use cairn_census::conversion::ConversionState;
use cairn_types::storage_class::disk_class_name;

use super::census::text::summary;
use crate::text::Text;

use findings::{Detail, verdict, write_end, write_problems};
use tables::{
    disks_table, groups_table, master_keys_table, meta_disks_table, nodes_table, processes_table,
};

/// Maximum number of rows of a table, and of findings of one kind, in the short form.
const SHORT_LEN: usize = 4;

/// Status with all rows of all tables, and all findings.
pub(crate) struct FullStatus<'a>(pub &'a ClusterStatus);

impl fmt::Display for FullStatus<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.0;
        let is_cluster = status.server.is_none();
        write_problems(status, f, Detail::Full)?;
        write_summary(status, f)?;
        if is_cluster {
            write!(f, "\n{}", processes_table(status))?;
        }
        write!(f, "\n{}", disks_table(status, &status.disks))?;
        if !status.meta_disks.is_empty() {
            write!(f, "\n{}", meta_disks_table(status))?;
        }
        if !status.master_keys.is_empty() {
            write!(f, "\n{}", master_keys_table(&status.master_keys))?;
        }
        if is_cluster {
            write!(f, "\n{}", groups_table(&status.groups))?;
        }
        write_end(status, f, Detail::Full)
    }
}

fn space<'a>(
    status: &ClusterStatus,
    disks: impl Iterator<Item = &'a DiskStatus> + Clone,
) -> String {
    let used = Size(disks.clone().map(|disk| disk.live_bytes).sum());
    let free = Size(disks.map(|disk| status.free_share(disk)).sum());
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

/// Returns the response for a cluster with a node that is down, a group without a leader and a failed disk.
#[cfg(test)]
fn example() -> ClusterStatus {
    serde_json::from_str(include_str!("status/example.json")).unwrap()
}

fn feeds_text(feeds: FeedsSummary) -> String {
    let consumers = counted(feeds.consumers, "consumer");
    let lag = Seconds(feeds.seconds_behind);
    let backlog = match feeds.pending_changes {
        0 => "no backlog".to_owned(),
        count => format!("{} pending for up to {lag}", counted(count, "change")),
    };
    format!("{consumers}, {} failing, {backlog}", feeds.failing)
}

impl Text for ClusterStatus {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_problems(self, f, Detail::Short)?;
        write_summary(self, f)?;
        let is_down = |node: &NodeStatus| node.state == NodeState::Down;
        if let Some(server) = &self.server {
            write!(f, "\n{}", safety::directories_table(self, server))?;
        } else {
            write_some(f, &self.nodes, is_down, nodes_table)?;
            write_some(f, &self.disks, DiskStatus::needs_attention, |disks| {
                disks_table(self, disks)
            })?;
            let is_leaderless = |group: &GroupStatus| group.leader.is_none();
            write_some(f, &self.groups, is_leaderless, groups_table)?;
        }
        let mut keys = self.master_keys.iter();
        if keys.any(|key| key.state != MasterKeyState::Current) {
            write!(f, "\n{}", master_keys_table(&self.master_keys))?;
        }
        write_end(self, f, Detail::Short)
    }
}

impl Text for PoolStatus {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pool {}", self.name)?;
        if !self.name.contains(&self.profile.to_string()) {
            write!(f, " {}", self.profile)?;
        }
        if !self.storage_classes.is_empty() {
            let classes: Vec<_> = self
                .storage_classes
                .iter()
                .map(ToString::to_string)
                .collect();
            write!(f, " ({})", classes.join(", "))?;
        }
        write!(
            f,
            ": {} of {} placement groups have all disks in service",
            self.whole_placement_groups, self.placement_groups
        )
    }
}

/// Returns the lines of which `cairn admin watch` reports changes, each with a key that names its subject.
/// They contain neither ages nor free space, which change all the time.
pub(super) fn headlines(status: &ClusterStatus) -> Vec<(String, String)> {
    let mut lines = vec![
        ("nodes".to_owned(), nodes_line(status)),
        ("disks".to_owned(), disks_line(status)),
    ];
    lines.extend(
        safety::safety_lines(status)
            .into_iter()
            .take(1)
            .map(|line| ("survival".to_owned(), line)),
    );
    let census = status.census.as_ref();
    let census = census.map(|census| format!("census: {}", summary(&census.counts)));
    lines.extend(census.map(|line| ("census".to_owned(), line)));
    let repair = status.repair.as_ref();
    lines.extend(repair.map(|repair| ("repair".to_owned(), repair_line(repair))));
    lines.extend(conversion_line(status).map(|line| ("conversion".to_owned(), line)));
    for finding in &status.findings {
        let level = if finding.warning {
            "warning"
        } else {
            "problem"
        };
        let key = format!("{} {}", finding.kind, finding.subject);
        lines.push((key, format!("{level}: {}", finding.message)));
    }
    lines.push(("verdict".to_owned(), verdict(status)));
    lines
}

fn write_summary(status: &ClusterStatus, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for line in safety::safety_lines(status) {
        writeln!(f, "{line}")?;
    }
    if let Some(sleep) = status.disk_sleep() {
        let checked = Time(sleep.checked_ms);
        let next = Time(sleep.next_check_ms);
        writeln!(
            f,
            "the disks rest: last checked {checked}, next check by {next}"
        )?;
    }
    let kind = if status.server.is_some() {
        "server"
    } else {
        "cluster"
    };
    writeln!(f, "{kind} {} (cairn {})", status.cluster, status.version)?;
    if let Some(format) = &status.format {
        writeln!(f, "metadata format {}", format.active)?;
    }
    writeln!(f, "{}", nodes_line(status))?;
    write_space(status, f)?;
    for pool in status.pools.iter().filter(|pool| pool.placement_groups > 0) {
        match status.server {
            // Such a pool outlives its objects. A hint names it while a conversion would re-encode some.
            Some(_) if pool.is_superseded => {}
            Some(_) => writeln!(f, "{}", profile_line(pool))?,
            None => writeln!(f, "{}", pool.text())?,
        }
    }
    if let Some(server) = &status.server {
        writeln!(f, "{}", safety::master_key_line(server))?;
    }
    if let Some(line) = safety::backup_line(status) {
        writeln!(f, "{line}")?;
    }
    match &status.encryption {
        Some(state) if state.is_on => writeln!(f, "encryption of new objects: on")?,
        Some(state) => writeln!(
            f,
            "encryption of new objects: off, because {}",
            state.reason
        )?,
        None => {}
    }
    if let Some(backup) = &status.backup {
        let age = backup
            .age_ms
            .map(|ms| format!("{} old", Seconds(ms / 1000)));
        let age = match &age {
            Some(age) => age,
            None if status.lacks_root_leader() => safety::UNKNOWN_WITHOUT_LEADER,
            None => "not restorable yet",
        };
        writeln!(f, "backup of the metadata: on {}, {age}", backup.location)?;
    }
    if let Some(line) = super::alerts::status_line(status) {
        writeln!(f, "{line}")?;
    }
    write_background_work(status, f)
}

/// Describes a pool of a single server.
fn profile_line(pool: &PoolStatus) -> String {
    let classes: Vec<_> = pool
        .storage_classes
        .iter()
        .map(ToString::to_string)
        .collect();
    let objects = match classes.as_slice() {
        [] => "objects".to_owned(),
        classes => format!("objects of {}", classes.join(", ")),
    };
    let line = format!(
        "new {objects} are stored as {} (data + parity)",
        pool.profile
    );
    match pool.disk_class.as_str() {
        "" => line,
        class => format!("{line} on {class}"),
    }
}

/// Writes the state of the census, repair, conversions and feeds, and the hints.
fn write_background_work(status: &ClusterStatus, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match &status.census {
        Some(census) => {
            let counts = summary(&census.counts);
            let age = Seconds(census.age_ms / 1000);
            let remark = if census.is_outdated {
                ", before the present losses"
            } else {
                ""
            };
            writeln!(f, "census: {counts} (counted {age} ago{remark})")?;
        }
        None if status.repair.is_some() => writeln!(f, "census: none yet")?,
        None => {}
    }
    if let Some(repair) = &status.repair {
        writeln!(f, "{}", repair_line(repair))?;
    }
    if let Some(line) = conversion_line(status) {
        writeln!(f, "{line}")?;
    }
    if let Some(feeds) = status.feeds.filter(|feeds| feeds.consumers > 0) {
        writeln!(f, "change feeds: {}", feeds_text(feeds))?;
    }
    status
        .hints
        .iter()
        .try_for_each(|hint| writeln!(f, "hint: {hint}"))
}

/// Writes the use of all disks. If they have several classes, adds a line for each, because free space of
/// one class is of no use to another.
fn write_space(status: &ClusterStatus, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    writeln!(
        f,
        "{}; {}",
        disks_line(status),
        space(status, status.disks.iter())
    )?;
    let classes: BTreeSet<&str> = status
        .disks
        .iter()
        .map(|disk| disk.class.as_str())
        .collect();
    for class in classes.iter().filter(|_| classes.len() > 1) {
        let disks = status.disks.iter().filter(|disk| disk.class == *class);
        let count = counted(disks.clone().count() as u64, "disk");
        let name = disk_class_name(class);
        writeln!(f, "  class {name}: {count}; {}", space(status, disks))?;
    }
    Ok(())
}

fn repair_line(repair: &RepairStatus) -> String {
    let report = &repair.report;
    let mut parts = Vec::new();
    if repair.is_paused {
        parts.push("paused".to_owned());
    }
    if report.pending_shards > 0 {
        parts.push(format!("{} to rebuild or copy", Size(report.pending_bytes)));
    }
    if report.open_moves > 0 {
        parts.push(counted(report.open_moves, "open move"));
    }
    if let Some(seconds) = repair.seconds_left {
        let rate = Size(report.bytes_per_second);
        parts.push(format!("done in about {} at {rate}/s", Seconds(seconds)));
    } else if report.pending_shards > 0 && report.bytes_per_second == 0 {
        parts.push("no rate measured yet".to_owned());
    }
    if let Some(end_ms) = repair.first_grace_end_ms() {
        parts.push(format!(
            "waiting until {} before it rebuilds a missing disk on the others",
            Time(end_ms)
        ));
    } else if !repair.disks_without_spare.is_empty() && report.stuck.is_empty() {
        parts.push("waiting for a missing disk or its replacement".to_owned());
    }
    if !report.stuck.is_empty() {
        parts.push("waiting for an operator".to_owned());
    }
    if parts.is_empty() {
        parts.push("idle".to_owned());
    }
    if repair.is_rebalancing_paused {
        parts.push("rebalancing is paused".to_owned());
    }
    format!("repair: {}", parts.join(", "))
}

fn conversion_line(status: &ClusterStatus) -> Option<String> {
    let (first, queued) = status.conversions.split_first()?;
    let bucket = first.bucket.as_deref().unwrap_or("all buckets");
    let converted = Size(first.converted.bytes);
    let due = Size(first.due.bytes);
    let mut parts = vec![match first.state {
        ConversionState::Converting => format!("{converted} of {due}"),
        _ => "preparing".to_owned(),
    }];
    parts.extend((!first.note.is_empty()).then(|| first.note.clone()));
    parts.extend((!queued.is_empty()).then(|| format!("{} more queued", queued.len())));
    Some(format!("conversion of {bucket}: {}", parts.join(", ")))
}

fn nodes_line(status: &ClusterStatus) -> String {
    if let Some(server) = &status.server {
        return format!(
            "copies of the metadata: {} of {}",
            server.metadata_copies(),
            server.metadata_copies_wanted
        );
    }
    let up = |role| {
        let nodes = || status.nodes.iter().filter(|node| node.role == role);
        let up = nodes().filter(|node| node.state == NodeState::Up);
        format!("{} of {} {role}", up.count(), nodes().count())
    };
    let line = format!(
        "nodes up: {}, {}",
        up(NodeRole::Meta),
        up(NodeRole::Storage)
    );
    match status.gateways.len() {
        0 => line,
        gateways => format!("{line}, {}", counted(gateways as u64, "gateway")),
    }
}

fn disks_line(status: &ClusterStatus) -> String {
    let counts = DiskStateName::ALL.iter().filter_map(|state| {
        let disks = status
            .disks
            .iter()
            .filter(|disk| status.state_of(disk) == *state);
        let count = disks.count();
        (count > 0).then(|| format!("{count} {state}"))
    });
    match counts.collect::<Vec<_>>().join(", ").as_str() {
        "" => "disks: none".to_owned(),
        counts => format!("disks: {counts}"),
    }
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::FindingKind;

    use super::*;

    #[test]
    fn repair_line_has_the_end_of_the_grace_and_the_expected_time() {
        let mut repair = RepairStatus {
            report: cairn_census::RepairReport::default(),
            seconds_left: None,
            is_paused: false,
            is_rebalancing_paused: false,
            disks_without_spare: Vec::new(),
        };
        assert_eq!(repair_line(&repair), "repair: idle");
        let disk = example().disks[0].disk;
        repair
            .report
            .grace_ends_ms
            .insert(disk.to_string(), 1_200_000);
        assert!(repair_line(&repair).starts_with("repair: waiting until 1970-01-01T00:20:00Z"));
        repair.disks_without_spare.push(disk);
        assert!(!repair_line(&repair).contains("until"));
        repair.seconds_left = Some(180);
        assert!(repair_line(&repair).contains("done in about 3 min"));
    }

    #[test]
    fn status_with_a_check_that_is_still_to_be_made_is_not_called_healthy() {
        let mut status = example();
        status.problems.clear();
        for (kind, is_healthy) in [
            (FindingKind::DiskSlow, true),
            (FindingKind::CheckPending, false),
            (FindingKind::CensusMissing, false),
        ] {
            status.findings = vec![kind.about_store("")];
            assert_eq!(status.text().contains("healthy"), is_healthy, "{kind:?}");
            let manual = format!("\n  Manual: reference/findings.md#{kind}\n");
            assert!(status.text().contains(&manual), "{kind:?}");
            let (_, verdict) = headlines(&status).pop().unwrap();
            assert_eq!(verdict == "healthy", is_healthy, "{kind:?}");
        }
    }

    #[test]
    fn status_of_a_large_broken_cluster_is_short_and_the_full_one_is_complete() {
        let mut status = example();
        status.disks = vec![status.disks[0].clone(); 500];
        status.findings = vec![FindingKind::DiskOutOfService.about_store("broken"); 500];
        let text = status.text();
        assert!(text.lines().count() <= 30, "{text}");
        let manual = "\n    Manual: reference/findings.md#disk-out-of-service\n";
        assert_eq!(text.matches(manual).count(), 1, "{text}");
        assert!(text.contains("\n  496 more of the kind disk-out-of-service (see --all)\n"));
        let full = FullStatus(&status).to_string();
        assert_eq!(full.matches("\n  Broken").count(), 500);
        assert_eq!(full.matches("a sync failed").count(), 500);
    }

    #[test]
    fn short_status_has_shared_advice_once_and_every_command() {
        let mut status = example();
        let problem = |cause: &str, cure: &str, command: &str| {
            let finding = FindingKind::DiskOutOfService.about_store(cause);
            finding.cure_with(cure, command)
        };
        status.findings = vec![
            problem("first", "replace it", "replace a"),
            problem("second", "replace it", "replace b"),
            problem("third", "replace it", "replace b"),
            problem("fourth", "mount it", "mount c"),
        ];
        let consequence = status.advice(&status.findings[0]).consequence;
        let expected = format!(
            "problems:\n  First\n  Second\n  Third\n    {consequence}\n    Replace it:\n      replace a\n      replace b\n  \
             Fourth\n    {consequence}\n    Mount it:\n      mount c\n    Manual: "
        );
        assert!(status.text().starts_with(&expected), "{}", status.text());
        let full = FullStatus(&status).to_string();
        assert_eq!(full.matches(&consequence).count(), 4, "{full}");
    }
}
