//! `cairn admin bucket expire`.

use std::time::Duration;

use anyhow::{Result, ensure};
use cairn_admin::expiry::{CHANGE_PATH, COUNT_PATH, DueCount, Expiry, ExpiryChange};
use cairn_admin_api::printable::quote;
use cairn_admin_api::units::{Size, counted, listed};
use clap::{ArgGroup, Args};
use serde::Serialize;

use super::parse_name;
use crate::operator::grants::{folder, split};
use crate::operator::progress::{Progress, Unit};
use crate::operator::steps::Driver;
use crate::operator::{Cli, report_line, request};

#[derive(Debug, PartialEq, Eq, Args)]
#[command(group(ArgGroup::new("rule").args(["days", "clear"]).required(true)))]
pub(crate) struct ExpireArguments {
    /// Bucket, or folder in a bucket.
    #[arg(value_name = "BUCKET[/FOLDER]")]
    place: String,
    /// Age in days at which an object is deleted.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    days: Option<u32>,
    /// Remove the rule that this command has set for the bucket or folder.
    #[arg(long)]
    clear: bool,
    /// Also delete the objects that are due already. Takes the bucket's name once more.
    #[arg(long, value_name = "NAME", value_parser = parse_name, conflicts_with = "clear")]
    confirm: Option<String>,
    /// Only count the objects that are due.
    #[arg(long)]
    dry_run: bool,
}

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    expiry: Expiry,
    is_applied: bool,
    objects: u64,
    due_objects: u64,
    due_bytes: u64,
}

pub(super) fn run(cli: &Cli, arguments: &ExpireArguments) -> Result<()> {
    let place = folder(&arguments.place);
    let (bucket, folder) = split(&place);
    let confirmed = arguments.confirm.as_ref();
    ensure!(
        confirmed.is_none_or(|confirmed| *confirmed == bucket),
        "--confirm must repeat the name of the bucket, {bucket}; nothing was changed"
    );
    let send = |is_dry_run| -> Result<Expiry> {
        let body = ExpiryChange {
            bucket: bucket.clone(),
            folder: folder.clone(),
            days: arguments.days,
            is_dry_run,
        };
        request(cli.api.post(CHANGE_PATH, &body))
    };
    let mut expiry = send(true)?;
    let count = match arguments.days {
        Some(days) => count_due(cli, &expiry, days)?,
        None => DueCount::default(),
    };
    if !arguments.dry_run {
        // A rule that stays or becomes longer deletes nothing that was to be kept.
        let is_stricter = expiry
            .previous_days
            .is_none_or(|previous| count.days < previous);
        ensure!(
            count.due_objects == 0 || !is_stricter || confirmed.is_some(),
            "the rule would delete {} of the {} in {place} at once ({}), so nothing was changed. To go on, add --confirm {bucket}",
            count.due_objects,
            counted(count.objects, "object"),
            Size(count.due_bytes)
        );
        expiry = send(false)?;
    }
    let report = Report {
        expiry,
        is_applied: !arguments.dry_run,
        objects: count.objects,
        due_objects: count.due_objects,
        due_bytes: count.due_bytes,
    };
    cli.print(&report, || report.text(&place))?;
    if !report.expiry.sooner_rules.is_empty() {
        let when = if arguments.clear { "too" } else { "sooner" };
        report_line(&format!(
            "cairn: warning: other rules delete objects in {place} {when}: {}; see `cairn admin bucket show {bucket}`",
            listed(&report.expiry.sooner_rules)
        ));
    }
    Ok(())
}

fn count_due(cli: &Cli, expiry: &Expiry, days: u32) -> Result<DueCount> {
    let driver = Driver {
        pause: Duration::ZERO,
        ..Driver::new("count")
    };
    let mut count = DueCount {
        bucket: expiry.bucket.clone(),
        prefix: expiry.folder.clone(),
        days,
        ..DueCount::default()
    };
    let step = async || {
        count = cli.api.post(COUNT_PATH, &count).await?;
        Ok(count.clone())
    };
    let waited = driver.run(step, |count: &DueCount| {
        let note = format!("{} so far", counted(count.objects, "object"));
        (!count.is_finished).then(|| Progress::left(0, Unit::Items("objects"), note))
    })?;
    Ok(waited.last)
}

impl Report {
    fn text(&self, place: &str) -> String {
        let expiry = &self.expiry;
        let days = |days: u32| counted(days.into(), "day");
        let (removed, are) = if self.is_applied {
            ("removed", "are")
        } else {
            ("would remove", "would be")
        };
        let mut lines = vec![match (expiry.days, expiry.previous_days) {
            (None, None) => format!("this command has set no rule for {place}"),
            (None, Some(previous)) => format!(
                "{removed} the rule that deletes the objects in {place} after {}",
                days(previous)
            ),
            (Some(new), Some(previous)) if new != previous => format!(
                "objects in {place} {are} deleted after {} instead of {previous}",
                days(new)
            ),
            (Some(new), _) => format!("objects in {place} {are} deleted after {}", days(new)),
        }];
        if expiry.days.is_some() {
            lines.push(format!(
                "Due now: {} of {} ({}).",
                self.due_objects,
                counted(self.objects, "object"),
                Size(self.due_bytes)
            ));
            if expiry.keeps_versions {
                lines.push("The bucket has versioning: a deleted object stays as an earlier version, and frees no space.".to_owned());
            }
        }
        if expiry.other_rules > 0 {
            let others = counted(expiry.other_rules, "other rule");
            lines.push(format!("The bucket keeps its {others}."));
        }
        if !self.is_applied {
            lines.push("Nothing was changed.".to_owned());
        } else if expiry.days.is_some() {
            let place = quote(place);
            lines.push(format!(
                "To end this: cairn admin bucket expire {place} --clear"
            ));
        }
        lines.join("\n")
    }
}
