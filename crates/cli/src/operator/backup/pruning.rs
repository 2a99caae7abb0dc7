//! `cairn admin backup forget` and `prune`.

use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use cairn_admin::backup::STATUS_PATH;
use cairn_admin_api::backup::{
    PRUNE_PATH, PruneOrder, PruneRequest, PruneReview, REVIEW_PRUNING_PATH, describe_place,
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
    #[arg(required_unless_present = "place", value_name = "POINT")]
    points: Vec<String>,
    /// Give up all points at this former backup.destination, so that they keep no archived object and no master key.
    /// Its files are not touched. Of several disks that were there, POINT chooses one by its newest point.
    #[arg(long, value_name = "PATH_OR_URL")]
    place: Option<String>,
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
    if let Some(location) = &arguments.place {
        return forget_place(cli, location, arguments);
    }
    let wanted = PruneRequest {
        forget: arguments.points.clone(),
        ..PruneRequest::default()
    };
    run(cli, &wanted, arguments.consent)
}

pub(super) fn prune(cli: &Cli, arguments: &PruneArguments) -> Result<ExitCode> {
    let wanted = PruneRequest {
        shortens: arguments.shorten,
        ..PruneRequest::default()
    };
    run(cli, &wanted, arguments.consent)
}

fn forget_place(cli: &Cli, location: &str, arguments: &ForgetArguments) -> Result<ExitCode> {
    let ForgetArguments {
        points, consent, ..
    } = arguments;
    let is_chosen = |number: u64| {
        let names = [number.to_string(), Time(number).to_string()];
        points.is_empty() || points.iter().any(|name| names.contains(name))
    };
    let backup: Backup = request(async || cli.api.get(STATUS_PATH).await)?;
    let mut places = backup.former_places;
    places.retain(|place| place.is_at(location) && is_chosen(place.newest_point));
    ensure!(
        !places.is_empty(),
        "the backup has no such former place: `cairn admin backup` lists them"
    );
    let locked = places.iter().filter(|_| consent.dry_run).find(|place| {
        let until_ms = place.end_of_locks_ms();
        until_ms.is_some_and(|until_ms| until_ms > backup.now_ms)
    });
    if let Some(place) = locked {
        bail!("cannot give up {}", describe_place(place));
    }
    let described: Vec<String> = places.iter().map(describe_place).collect();
    let text = |verb: &str| {
        format!(
            "{verb} {}: the archived objects that only they need are deleted from the cold tiers, and their master \
             keys no longer count as needed. The files there stay: do not delete them while another store, such as the \
             original of this one, uses that place.\n",
            described.join(", and ")
        )
    };
    let mut outcome = text("would give up");
    if !consent.dry_run {
        consent.require(&outcome)?;
        let order = PruneOrder {
            points: places.iter().map(|place| place.newest_point).collect(),
            shortens_through: None,
            former_place: Some(location.to_owned()),
        };
        request(async || cli.api.post::<()>(PRUNE_PATH, &order).await)?;
        outcome = text("gave up");
    }
    let report = serde_json::json!({"former_places": places, "is_deleted": !consent.dry_run});
    cli.print(&report, || outcome.clone())?;
    Ok(ExitCode::SUCCESS)
}

fn run(cli: &Cli, wanted: &PruneRequest, consent: Consent) -> Result<ExitCode> {
    let mut report = preview(cli, wanted)?;
    if !consent.dry_run {
        let review = &report.review;
        if !review.points.is_empty() || (wanted.shortens && review.longer_kept_points > 0) {
            consent.require(&report.text())?;
        }
        delete(cli, &report)?;
        report.is_deleted = true;
    }
    cli.print(&report, || report.text())?;
    Ok(ExitCode::SUCCESS)
}

fn preview(cli: &Cli, wanted: &PruneRequest) -> Result<Report> {
    Ok(Report {
        review: request(async || cli.api.post_slow(REVIEW_PRUNING_PATH, wanted).await)?,
        is_deleted: false,
        shortens: wanted.shortens,
    })
}

/// Orders the deletion that a report describes, and waits for its end.
fn delete(cli: &Cli, report: &Report) -> Result<()> {
    let review = &report.review;
    let order = PruneOrder {
        points: review.points.iter().map(|point| point.number).collect(),
        shortens_through: review.newest_point.filter(|_| report.shortens),
        former_place: None,
    };
    request(async || cli.api.post::<()>(PRUNE_PATH, &order).await)?;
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
