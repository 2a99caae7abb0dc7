//! `cairn admin repair`.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::census::Scope;
use cairn_admin::listener::api;
use cairn_admin::repair::{self, RepairRequest, RepairStatus};
use cairn_admin_api::status::{ClusterStatus, FindingKind};
use cairn_admin_api::units::Size;
use cairn_census::reports::Counts;
use clap::{Args, Subcommand};

use super::census::count::{Count, CountState};
use super::progress::{Progress, Unit, delay_note};
use super::steps::Waited;
use super::wait::{WaitArguments, request};
use super::{Cli, parse_percent};

/// Number of polls between two counts while the coordinator has work.
const POLLS_BETWEEN_COUNTS: u32 = 20;

/// Arguments of `cairn admin repair`.
#[derive(Debug, Args)]
pub(crate) struct RepairArguments {
    #[command(subcommand)]
    command: Option<RepairCommand>,
    #[command(flatten)]
    wait: WaitArguments,
}

#[derive(Debug, Subcommand)]
enum RepairCommand {
    /// Show the work that is left, and its rate. This is the default.
    Status(WaitArguments),
    /// Pause repair, drains, rebalancing and conversion.
    ///
    /// Lost data is not rebuilt until `cairn admin repair resume`.
    Pause,
    /// Undo `pause`.
    Resume(WaitArguments),
    /// Set how much of a disk's time repair may use.
    ///
    /// The limit applies to repair and to moves of data, while clients use the disk.
    Share {
        /// 1 to 100. The default is 30.
        #[arg(value_parser = |typed: &str| parse_percent(typed, 100_u8))]
        percent: u8,
    },
}

/// Result of one poll of `--wait`.
struct RepairPoll {
    status: RepairStatus,
    /// Versions and parts that lack shards: by the last census of this command, or if that has found none, by the
    /// census that the status shows.
    short: Option<u64>,
    /// Problem of a single server that outlasts the last shard, and passes by itself.
    remainder: Option<String>,
}

pub(super) fn run(cli: &Cli, arguments: &RepairArguments) -> Result<ExitCode> {
    let (is_paused, share_percent, wait) = match arguments.command {
        None => (None, None, WaitArguments::default()),
        Some(RepairCommand::Status(wait)) => (None, None, wait),
        Some(RepairCommand::Pause) => (Some(true), None, WaitArguments::default()),
        Some(RepairCommand::Resume(wait)) => (Some(false), None, wait),
        Some(RepairCommand::Share { percent }) => (None, Some(percent), WaitArguments::default()),
    };
    let wait = if wait.wait { wait } else { arguments.wait };
    let body = RepairRequest {
        is_paused,
        share_percent,
    };
    let status: RepairStatus = request(async || cli.api.post(repair::PATH, &body).await)?;
    if !wait.wait {
        cli.print(&status, || describe(&status, None))?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut waited = follow(cli, wait)?;
    if waited.last.short == Some(0) {
        // The coordinator's report is a moment older than the census, and may name obstacles that are gone.
        waited.last.status.report.stuck.clear();
    }
    let RepairPoll { status, short, .. } = &waited.last;
    cli.print(status, || describe(status, *short))?;
    Ok(waited.exit_code())
}

/// Waits until a census that has begun since the start of the command finds all shards. The coordinator's
/// report may be from before a loss, and also counts moves that leave every object whole.
///
/// Then waits until the coordinator's own census agrees, because the status and the alerts rest on that one.
fn follow(cli: &Cli, wait: WaitArguments) -> Result<Waited<RepairPoll>> {
    let mut count = Count::new(Scope::default(), None);
    let mut short = None;
    let mut polls_to_skip = 0;
    let poll = async || {
        let body = RepairRequest::default();
        let status: RepairStatus = cli.api.post(repair::PATH, &body).await?;
        if polls_to_skip > 0 && status.report.pending_shards > 0 {
            polls_to_skip -= 1;
        } else if short != Some(0)
            && let CountState::Finished(census, _) = count.step(&cli.api).await?
        {
            short = Some(count_short(&census.counts));
            polls_to_skip = POLLS_BETWEEN_COUNTS;
        }
        if short != Some(0) {
            return Ok(RepairPoll {
                status,
                short,
                remainder: None,
            });
        }
        Ok(RepairPoll::after_whole_count(
            status,
            cli.api.get(api::STATUS).await?,
        ))
    };
    wait.follow(
        "repair",
        poll,
        |RepairPoll {
             status,
             short,
             remainder,
         }| {
            if let Some(message) = remainder {
                return Some(Progress::left(0, Unit::Bytes, message.clone()));
            }
            let report = &status.report;
            let mut note = delay_note(status.is_paused, &report.stuck);
            if note.is_empty() && report.pending_shards == 0 {
                note = match short {
                    Some(short) => format!(
                        "{short} versions and parts have less redundancy; `cairn admin status` has the cause"
                    ),
                    None => "counting the objects".to_owned(),
                };
            }
            (*short != Some(0)).then(|| Progress {
                left: report.pending_bytes,
                total: match report.pending_bytes {
                    0 => 0,
                    pending => pending + report.done_bytes,
                },
                unit: Unit::Bytes,
                note,
            })
        },
    )
}

impl RepairPoll {
    /// Returns the result of a poll after the command's own census has found all shards.
    fn after_whole_count(status: RepairStatus, cluster: ClusterStatus) -> Self {
        let census = cluster.census.as_ref();
        Self {
            status,
            short: Some(census.map_or(0, |census| count_short(&census.counts))),
            remainder: remainder(cluster),
        }
    }
}

fn count_short(counts: &Counts) -> u64 {
    counts.under_replicated_versions + counts.under_replicated_parts
}

fn remainder(status: ClusterStatus) -> Option<String> {
    use FindingKind::{DegradedBlobs, DiskReplaced, NotVoter};
    status
        .server
        .filter(|server| server.mode.awaits_findings_after_repair())?;
    let kinds = [DegradedBlobs, DiskReplaced, NotVoter];
    let passing = status.findings.into_iter().find(|one| one.is_among(&kinds));
    passing.map(|one| one.advice.map_or(one.message, |advice| advice.cause))
}

fn describe(status: &RepairStatus, short: Option<u64>) -> String {
    let report = &status.report;
    let state = if status.is_paused { "paused" } else { "on" };
    let share = status.share_percent;
    let mut lines = vec![format!(
        "repair is {state}, with a share of {share} % of busy disks"
    )];
    if report.pending_shards > 0 || report.open_moves > 0 {
        lines.push(format!(
            "left: {}, {} open moves",
            Size(report.pending_bytes),
            report.open_moves
        ));
        lines.push(format!(
            "done: {}, lately at {}/s",
            Size(report.done_bytes),
            Size(report.bytes_per_second)
        ));
        lines.extend((short == Some(0)).then(|| "a census has found all objects whole".to_owned()));
    } else {
        lines.push(match short {
            None => {
                "no work is under way; `cairn admin census` shows whether all objects are whole"
                    .to_owned()
            }
            Some(0) => "a census has found all objects whole".to_owned(),
            Some(short) => format!("{short} versions and parts have less redundancy"),
        });
    }
    let stuck = report.stuck.iter();
    lines.extend(stuck.map(|obstacle| format!("stuck: {}: {}", obstacle.reason, obstacle.advice)));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{CensusStatus, example};
    use cairn_census::RepairReport;

    use super::*;

    #[test]
    fn objects_are_whole_only_once_the_census_of_the_status_agrees() {
        for short in [4, 0] {
            let mut cluster = example();
            cluster.census = Some(CensusStatus {
                counts: Counts {
                    under_replicated_versions: short,
                    ..Counts::default()
                },
                started_ms: 0,
                finished_ms: 0,
                age_ms: 0,
                is_outdated: false,
            });
            let status = RepairStatus {
                is_paused: false,
                share_percent: 30,
                report: RepairReport::default(),
            };
            let poll = RepairPoll::after_whole_count(status, cluster);
            assert_eq!(poll.short, Some(short));
        }
    }
}
