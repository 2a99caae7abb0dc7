//! `cairn admin backup forget` and `prune`.

use std::process::ExitCode;

use anyhow::{Result, bail};
use cairn_admin::backup::STATUS_PATH;
use cairn_admin_api::backup::{
    PRUNE_PATH, PruneOrder, PruneRequest, PruneReview, REVIEW_PRUNING_PATH,
};
use cairn_admin_api::units::{Size, Time, counted};
use cairn_status::inspect::backup::metadata::Backup;
use clap::Args;
use serde::Serialize;

use crate::operator::Cli;
use crate::operator::consent::Consent;
use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::Driver;
use crate::operator::wait::request;
use crate::text::Table;

/// Arguments of `cairn admin backup forget`.
#[derive(Debug, Args)]
pub(super) struct ForgetArguments {
    /// Numbers or times of points, from `cairn admin backup list`.
    #[arg(required = true, value_name = "POINT")]
    points: Vec<String>,
    #[command(flatten)]
    consent: Consent,
}

/// Arguments of `cairn admin backup prune`.
#[derive(Debug, Args)]
pub(super) struct PruneArguments {
    /// Give all points the present backup.retention and backup.keep, in place of longer ones that they were made with.
    #[arg(long)]
    shorten: bool,
    #[command(flatten)]
    consent: Consent,
}

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    review: PruneReview,
    is_deleted: bool,
    #[serde(skip)]
    shortens: bool,
}

pub(super) fn forget(cli: &Cli, arguments: &ForgetArguments) -> Result<ExitCode> {
    let wanted = PruneRequest {
        forget: arguments.points.clone(),
        shortens: false,
    };
    run(cli, &wanted, arguments.consent)
}

pub(super) fn prune(cli: &Cli, arguments: &PruneArguments) -> Result<ExitCode> {
    let wanted = PruneRequest {
        forget: Vec::new(),
        shortens: arguments.shorten,
    };
    run(cli, &wanted, arguments.consent)
}

fn run(cli: &Cli, wanted: &PruneRequest, consent: Consent) -> Result<ExitCode> {
    let mut report = Report {
        review: request(async || cli.api.post_slow(REVIEW_PRUNING_PATH, wanted).await)?,
        is_deleted: false,
        shortens: wanted.shortens,
    };
    if !consent.dry_run {
        let review = &report.review;
        if !review.points.is_empty() || (wanted.shortens && review.longer_kept_points > 0) {
            consent.require(&report.text())?;
        }
        let order = PruneOrder {
            points: review.points.iter().map(|point| point.number).collect(),
            shortens_through: review.newest_point.filter(|_| wanted.shortens),
        };
        request(async || cli.api.post::<()>(PRUNE_PATH, &order).await)?;
        await_end(cli)?;
        report.is_deleted = true;
    }
    cli.print(&report, || report.text())?;
    Ok(ExitCode::SUCCESS)
}

fn await_end(cli: &Cli) -> Result<()> {
    let progress = |backup: &Backup| {
        let note = match backup.activity {
            Some(_) => "waiting for the running backup or check",
            None => "deleting",
        };
        let is_pending = backup.is_pruning || backup.is_starting;
        is_pending.then(|| Progress::left(0, Unit::Bytes, note))
    };
    let driver = Driver {
        shows_first_step: false,
        ..Driver::new("prune")
    };
    let waited = driver.run(async || Ok(cli.api.get(STATUS_PATH).await?), progress)?;
    match waited.last.pruning_error {
        Some(error) => bail!("the deletion has not finished: {error}"),
        None => Ok(()),
    }
}

impl Report {
    fn text(&self) -> String {
        let review = &self.review;
        let (deleted, shortened) = if self.is_deleted {
            ("deleted", "shortened")
        } else {
            ("would delete", "would shorten")
        };
        let mut lines = Vec::new();
        if !review.points.is_empty() {
            let table = Table::of(&review.points)
                .column("POINT", |point| point.number)
                .column("TIME", |point| Time(point.time_ms));
            lines.push(table.finish());
        }
        lines.push(format!(
            "{deleted} {} and {} at {}, which leaves {}",
            counted(review.points.len() as u64, "point"),
            Size(review.freed_bytes),
            review.location,
            counted(review.kept_points, "point")
        ));
        let longer_kept = counted(review.longer_kept_points, "point");
        match (review.longer_kept_points, self.shortens) {
            (0, _) => {}
            (_, true) => lines.push(format!("{shortened} the retention of {longer_kept}")),
            (_, false) => lines.push(longer_kept_text(review.longer_kept_points)),
        }
        lines.join("\n") + "\n"
    }
}

/// Describes the points that were made with a longer retention than the present one.
pub(super) fn longer_kept_text(count: u64) -> String {
    format!(
        "a longer retention from earlier settings applies to {}: see `cairn admin backup prune --shorten`",
        counted(count, "point")
    )
}
