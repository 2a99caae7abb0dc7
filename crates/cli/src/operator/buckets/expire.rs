//! `cairn admin bucket expire`.

use anyhow::{Result, ensure};
use cairn_admin::expiry::{CHANGE_PATH, Expiry, ExpiryChange};
use cairn_admin_api::printable::quote;
use cairn_admin_api::units::{counted, listed};
use clap::{ArgGroup, Args};

use super::parse_name;
use crate::operator::grants::{folder, split};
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

pub(super) fn run(cli: &Cli, arguments: &ExpireArguments) -> Result<()> {
    let place = folder(&arguments.place);
    let (bucket, folder) = split(&place);
    crate::operator::warn_of_prefix(&folder);
    let confirmed = arguments.confirm.as_ref();
    ensure!(
        confirmed.is_none_or(|confirmed| *confirmed == bucket),
        "--confirm must repeat the name of the bucket, {bucket}; nothing was changed"
    );
    let body = ExpiryChange {
        bucket,
        folder,
        days: arguments.days,
        is_confirmed: confirmed.is_some(),
        is_dry_run: arguments.dry_run,
    };
    let expiry: Expiry = request(cli.api.post(CHANGE_PATH, &body))?;
    cli.print(&expiry, || describe(&expiry, &place, arguments.dry_run))?;
    if !expiry.sooner_rules.is_empty() {
        let when = if arguments.clear { "too" } else { "sooner" };
        report_line(&format!(
            "cairn: warning: other rules delete objects in {place} {when}: {}; see `cairn admin bucket show {}`",
            listed(&expiry.sooner_rules),
            expiry.bucket
        ));
    }
    Ok(())
}

fn describe(expiry: &Expiry, place: &str, is_dry_run: bool) -> String {
    let days = |days: u32| counted(days.into(), "day");
    let (removed, are) = if is_dry_run {
        ("would remove", "would be")
    } else {
        ("removed", "are")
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
        let due = counted(expiry.due_objects, "object");
        lines.push(if expiry.is_count_partial {
            format!("Due now: at least {due}; the count stopped early.")
        } else {
            format!("Due now: {due}.")
        });
        if expiry.keeps_versions {
            lines.push("The bucket has versioning: a deleted object stays as an earlier version, and frees no space.".to_owned());
        }
    }
    if expiry.other_rules > 0 {
        let others = counted(expiry.other_rules, "other rule");
        lines.push(format!("The bucket keeps its {others}."));
    }
    if is_dry_run {
        lines.push("Nothing was changed.".to_owned());
    } else if expiry.days.is_some() {
        let place = quote(place);
        lines.push(format!(
            "To end this: cairn admin bucket expire {place} --clear"
        ));
    }
    lines.join("\n")
}
