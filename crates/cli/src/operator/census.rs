//! `cairn admin census`, `fsck` and `what-if`.

pub(super) mod count;
mod giving_up;
pub(super) mod text;
pub(super) mod tiers;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin::census::Scope;
use cairn_admin::census::outlook::{self, Outlook};
use cairn_census::Census;
use clap::{ArgGroup, Args, Subcommand};

use super::consent::Consent;
use super::progress::{Progress, Unit};
use super::steps::Driver;
use super::wait::WaitArguments;
use super::{Cli, EXIT_PROBLEMS, exit_code, fetch, request};

use count::{AffectedList, Count, CountState, StraySearch};
use text::{CensusText, FsckReport, FsckText, LossReport};

/// Pause before a count is repeated.
const RECOUNT_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `cairn admin census`.
#[derive(Debug, Args)]
pub(crate) struct CensusArguments {
    /// Count only this bucket.
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    #[command(flatten)]
    wait: WaitArguments,
}

/// Arguments of `cairn admin fsck`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("consent").args(["dry_run", "yes"]).requires("give_up"))]
pub(crate) struct FsckArguments {
    /// Maximum number of entries in each of the two lists. The totals are always complete.
    #[arg(long, value_name = "COUNT", default_value_t = 1000)]
    limit: usize,
    /// Accept the loss of the unreadable objects, or of those in this bucket or folder, or of this object.
    ///
    /// Shows them, and requires a confirmation. Nothing is deleted, so this works under Object Lock too. The status, repair and
    /// backups then pass over them.
    #[arg(long, value_name = "BUCKET/PATH", num_args = 0..=1, default_missing_value = "", conflicts_with = "limit")]
    give_up: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

/// Subcommand of `cairn admin what-if`.
#[derive(Debug, Subcommand)]
pub(crate) enum ForecastCommand {
    /// Show the effects of losing these disks, nodes or zones at once.
    ///
    /// Exits with 2 if data would be unreadable or writes would stop. The copies of the metadata of `cairn dev` are
    /// not considered.
    Lose {
        /// Id of a disk or NODE:PATH, name of a storage or metadata node, or zone.
        #[arg(required = true, value_name = "DISK|NODE|ZONE")]
        names: Vec<String>,
    },
}

/// Counts the versions by their redundancy: once, or with `--wait` until all are whole.
pub(super) fn run(cli: &Cli, arguments: &CensusArguments) -> Result<ExitCode> {
    let scope = Scope {
        bucket: arguments.bucket.clone(),
        lose: Vec::new(),
    };
    let census = if arguments.wait.wait {
        count_until_whole(cli, scope, arguments.wait)?
    } else {
        Some(count("census", cli, scope, None)?.0)
    };
    let Some(census) = census else {
        return Ok(ExitCode::from(EXIT_PROBLEMS));
    };
    cli.print(&census, || CensusText(&census).to_string())?;
    Ok(exit_code(census.counts.under_replicated_versions == 0))
}

/// Lists the versions that lack shards or their copies in cold tiers, and the shards that lack a version.
pub(super) fn fsck(cli: &Cli, arguments: &FsckArguments) -> Result<ExitCode> {
    // The count includes the result. The disks are checked even if the metadata cannot store the request.
    let compared = tiers::compare(cli);
    if let Some(path) = &arguments.give_up {
        let (_, list) = count("fsck", cli, Scope::default(), Some(giving_up::LIST_LIMIT))?;
        return giving_up::run(cli, list, path, arguments.consent);
    }
    let (census, affected) = count("fsck", cli, Scope::default(), Some(arguments.limit))?;
    let mut search = StraySearch::new(arguments.limit);
    let progress = |left: &u64| {
        (*left > 0).then(|| {
            Progress::left(
                *left,
                Unit::Items("disks"),
                "searching for data without a version",
            )
        })
    };
    Driver::new("fsck").run(async || Ok(search.step(&cli.api).await?), progress)?;
    let report = FsckReport::new(census, affected, search.strays, compared);
    if cli.json {
        cli.print(&report, String::new)?;
    } else {
        let status = fetch(cli)?;
        cli.print(&report, || FsckText(&report, &status).to_string())?;
    }
    Ok(exit_code(report.is_whole()))
}

/// Shows the effects of a loss.
pub(super) fn forecast(cli: &Cli, command: &ForecastCommand) -> Result<ExitCode> {
    let ForecastCommand::Lose { names } = command;
    let outlook: Outlook = request(cli.api.post(outlook::PATH, names))?;
    let scope = Scope {
        bucket: None,
        lose: names.clone(),
    };
    let report = LossReport::new(count("what-if", cli, scope, None)?.0, outlook);
    cli.print(&report, || report.to_string())?;
    Ok(exit_code(report.is_survivable()))
}

fn count(
    label: &str,
    cli: &Cli,
    scope: Scope,
    list_limit: Option<usize>,
) -> Result<(Census, AffectedList)> {
    let mut count = Count::new(scope, list_limit);
    let progress = |state: &CountState| match state {
        CountState::Running { blobs, groups_left } => Some(Progress::left(
            *groups_left,
            Unit::Items("steps"),
            format!("{blobs} objects and parts counted"),
        )),
        CountState::Finished(..) => None,
    };
    let waited = Driver::new(label).run(async || Ok(count.step(&cli.api).await?), progress)?;
    let finished = match waited.last {
        CountState::Finished(census, affected) => Some((*census, affected)),
        CountState::Running { .. } => None,
    };
    finished.context("the count has not finished")
}

/// Repeats the count until it finds no short version or the time is over. Returns the last complete census.
fn count_until_whole(cli: &Cli, scope: Scope, wait: WaitArguments) -> Result<Option<Census>> {
    let mut count = Count::new(scope, None);
    let mut last = None::<Census>;
    let mut is_between_counts = false;
    // Returns the short versions of the last complete count, and a note on the current one.
    let poll = async || {
        if std::mem::take(&mut is_between_counts) {
            tokio::time::sleep(RECOUNT_INTERVAL).await;
        }
        let note = match count.step(&cli.api).await? {
            CountState::Running { groups_left, .. } => {
                format!("counting, {groups_left} steps left")
            }
            CountState::Finished(census, _) => {
                let note = format!(
                    "{} with reduced redundancy",
                    census.counts.under_replicated_versions
                );
                last = Some(*census);
                is_between_counts = true;
                note
            }
        };
        let short = last
            .as_ref()
            .map(|census| census.counts.under_replicated_versions);
        Ok((short, note))
    };
    wait.follow("census", poll, |(short, note): &(Option<u64>, String)| {
        (*short != Some(0))
            .then(|| Progress::left(short.unwrap_or(0), Unit::Items("versions"), note.clone()))
    })?;
    Ok(last)
}
