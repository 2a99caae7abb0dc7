//! Results of a simulation, and its goals.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Args;
use super::metadata::Messages;
use super::transfers::K;

pub(super) const HOURS_PER_YEAR: f64 = 8_760.0;

/// Number of members of a group.
pub(super) const WIDTH: usize = 12;

/// Hardware that was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LossKind {
    Disk,
    /// A disk whose rebuild overlaps with that of a node.
    DiskWithNode,
    Node,
}

#[derive(Default)]
pub(super) struct Report {
    pub(super) groups: usize,
    pub(super) filled_groups: usize,
    pub(super) largest_member_bytes: u64,
    pub(super) messages: Messages,
    /// For each sample, the bytes by which the emptiest disk is below the fullest, in percent of the fullest.
    pub(super) imbalance_percent: Vec<f64>,
    /// Highest share of a disk that was ever used, in percent.
    pub(super) fullest_percent: f64,
    /// Time from each loss until all its groups are whole, by `LossKind`.
    pub(super) rebuild_hours: [Vec<f64>; 3],
    /// Losses that were not made good a month after the end.
    pub(super) open_losses: usize,
    /// Time in which any group lacked a member that was lost for good.
    pub(super) reduced_hours: f64,
    /// Sum of the times for which groups lacked such a member.
    group_hours: f64,
    most_lost: usize,
    expected_data_losses: f64,
    pub(super) written_bytes: f64,
    pub(super) copied_bytes: f64,
    pub(super) rebuilt_bytes: f64,
    pub(super) reboots: usize,
    pub(super) reboot_moves: usize,
    pub(super) health_commits_per_reboot: u64,
    /// Durations of the calls of the product's code, by kind.
    calls: BTreeMap<&'static str, Vec<Duration>>,
}

impl Report {
    pub(super) fn record_call(&mut self, kind: &'static str, started: Instant) {
        self.calls.entry(kind).or_default().push(started.elapsed());
    }

    /// Records that a group lacked `lost` members for `hours`, and adds the chance that so many of the others fail
    /// in that time that fewer than k are left.
    pub(super) fn record_exposure(&mut self, args: &Args, lost: usize, hours: f64) {
        self.group_hours += hours;
        self.most_lost = self.most_lost.max(lost);
        let chance = (args.disk_failures + args.node_failures) * hours / HOURS_PER_YEAR;
        let left = WIDTH.saturating_sub(lost);
        let factors = (0..(left + 1).saturating_sub(K))
            .map(|at| chance * (left - at) as f64 / (at + 1) as f64);
        self.expected_data_losses += factors.product::<f64>();
    }

    pub(super) fn missed_goals(&self) -> Vec<&'static str> {
        let [disk_hours, ..] = &self.rebuild_hours;
        let goals = [
            (
                "rebuild",
                self.open_losses == 0 && disk_hours.iter().all(|hours| *hours <= 12.0),
            ),
            (
                "balance",
                self.imbalance_percent
                    .iter()
                    .all(|percent| *percent <= 10.0),
            ),
            (
                "messages",
                self.messages.values().flatten().all(|len| *len <= 1 << 20),
            ),
            ("reboot", self.reboot_moves == 0),
        ];
        goals
            .into_iter()
            .filter(|(_, is_met)| !is_met)
            .map(|(name, _)| name)
            .collect()
    }

    /// Prints the results. Returns whether all goals are met.
    pub(super) fn print(&self, args: &Args) -> bool {
        println!("\n| figure | value |\n|---|---|");
        let largest = self.largest_member_bytes / 1_000_000_000;
        row(
            "placement groups",
            format!(
                "{}, {} filled; largest member {largest} GB",
                self.groups, self.filled_groups
            ),
        );
        for (kind, lens) in &self.messages {
            let lens: Vec<_> = lens.iter().map(|len| *len as f64 / 1024.0).collect();
            row(
                &format!("message: {kind} (goal 1,024 KiB)"),
                summary(&lens, "KiB"),
            );
        }
        row(
            "emptiest disk below fullest (goal 10 %)",
            summary(&self.imbalance_percent, "%"),
        );
        row(
            "fullest disk ever",
            format!("{:.1} %", self.fullest_percent),
        );
        let names = [
            "rebuild of a disk (goal 12 h)",
            "rebuild of a disk during that of a node",
            "rebuild of a node",
        ];
        for (name, hours) in names.iter().zip(&self.rebuild_hours) {
            row(name, summary(hours, "h"));
        }
        row("unfinished rebuilds (goal 0)", self.open_losses.to_string());
        let hours = self.reduced_hours / args.years;
        let group_hours = self.group_hours / args.years;
        row(
            "reduced redundancy a year, without reboots",
            format!("{hours:.0} h; {group_hours:.0} group-hours"),
        );
        row("most members that a group lost", self.most_lost.to_string());
        row(
            "chance of loss a year, from independent failures only",
            format!("{:.0e}", self.expected_data_losses / args.years),
        );
        let [written, copied, rebuilt] =
            [self.written_bytes, self.copied_bytes, self.rebuilt_bytes].map(|bytes| bytes / 1e12);
        row(
            "shards",
            format!("{written:.0} TB written, {copied:.0} TB moved, {rebuilt:.0} TB rebuilt"),
        );
        row(
            "moves caused by reboots (goal 0)",
            format!("{} by {} reboots", self.reboot_moves, self.reboots),
        );
        row(
            "commits of health per reboot",
            self.health_commits_per_reboot.to_string(),
        );
        self.print_calls();
        let missed = self.missed_goals();
        for goal in &missed {
            println!("missed goal: {goal}");
        }
        missed.is_empty()
    }

    fn print_calls(&self) {
        for (kind, calls) in &self.calls {
            let sum = calls.iter().sum::<Duration>().as_secs_f64();
            let calls: Vec<_> = calls.iter().map(|call| call.as_secs_f64() * 1e3).collect();
            row(
                &format!("time on one core: {kind}"),
                format!("{sum:.1} s; {}", summary(&calls, "ms")),
            );
        }
    }
}

fn row(name: &str, value: impl std::fmt::Display) {
    println!("| {name} | {value} |");
}

fn summary(values: &[f64], unit: &str) -> String {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let count = sorted.len();
    sorted.last().map_or_else(
        || "none".to_owned(),
        |worst| {
            format!(
                "median {:.1}, worst {worst:.1} {unit} of {count}",
                sorted[count / 2]
            )
        },
    )
}
