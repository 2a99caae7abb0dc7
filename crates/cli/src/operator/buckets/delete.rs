//! `cairn admin bucket delete`.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cairn_admin::bucket_deletion::{
    Position, REVIEW_PATH, Review, ReviewRequest, STEP_PATH, Stage, Step,
};
use cairn_admin_api::units::{Size, counted, listed};
use clap::Args;
use serde::Serialize;

use super::parse_name;
use crate::operator::progress::{Progress, Unit, clear_line};
use crate::operator::steps::{Driver, Retry};
use crate::operator::{Cli, report_line, request};

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct DeleteArguments {
    /// Name of the bucket.
    #[arg(value_parser = parse_name)]
    name: String,
    /// Delete all objects, versions and unfinished uploads too, for good. Takes the bucket's name once more.
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    confirm: Option<String>,
    /// Only show what would be deleted.
    #[arg(long)]
    dry_run: bool,
}

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    review: Review,
    is_deleted: bool,
}

pub(super) fn run(cli: &Cli, arguments: &DeleteArguments) -> Result<()> {
    let name = &arguments.name;
    let confirmed = arguments.confirm.as_ref();
    ensure!(
        confirmed.is_none_or(|confirmed| confirmed == name),
        "--confirm must repeat the name of the bucket, {name}; nothing was deleted"
    );
    let body = ReviewRequest {
        bucket: name.clone(),
    };
    let review: Review = request(cli.api.post(REVIEW_PATH, &body))?;
    if !arguments.dry_run {
        ensure!(
            is_empty(&review) || confirmed.is_some(),
            "bucket {name} is not empty: it has {}. To delete all of it for good, run `cairn admin bucket delete {name} --confirm {name}`",
            contents(&review)
        );
        run_steps(cli, &review)?;
    } else if let Some(refusal) = &review.refusal {
        bail!("{refusal}");
    }
    let report = Report {
        review,
        is_deleted: !arguments.dry_run,
    };
    cli.print(&report, || report.text())
}

fn run_steps(cli: &Cli, review: &Review) -> Result<()> {
    let driver = Driver {
        pause: Duration::ZERO,
        retry: Retry::SinceFailure,
        shows_first_step: false,
        ..Driver::new("delete")
    };
    let mut position = review.start();
    let step = async || {
        let step: Step = cli.api.post_slow(STEP_PATH, &position).await?;
        for warning in &step.warnings {
            clear_line();
            report_line(&format!("cairn: warning: {warning}"));
        }
        let Some(next) = step.next else {
            return Ok(None);
        };
        position = next;
        Ok(Some(progress(review, &position)))
    };
    match driver.run(step, Option::clone) {
        Err(error) if position.stage == Stage::Empty => Err(error.context(format!(
            "bucket {} may be partly emptied; the same command continues",
            review.bucket
        ))),
        result => result.map(drop),
    }
}

fn progress(review: &Review, position: &Position) -> Progress {
    let left = review.versions.saturating_sub(position.passed);
    let (left, note) = match position.stage {
        Stage::Check => (
            review.versions,
            format!("checking for locks: {left} versions left"),
        ),
        Stage::Empty => (left, String::new()),
        Stage::Delete => (0, String::new()),
    };
    Progress {
        left,
        total: review.versions,
        unit: Unit::Items("versions"),
        note,
    }
}

const fn is_empty(review: &Review) -> bool {
    review.versions == 0 && review.uploads == 0
}

fn contents(review: &Review) -> String {
    let mut parts = vec![counted(review.objects, "object")];
    match review.versions.saturating_sub(review.objects) {
        0 => {}
        1 => parts.push("1 older version or delete marker".to_owned()),
        count => parts.push(format!("{count} older versions and delete markers")),
    }
    if review.uploads > 0 {
        parts.push(counted(review.uploads, "unfinished upload"));
    }
    format!("{} ({})", parts.join(", "), Size(review.bytes))
}

impl Report {
    fn text(&self) -> String {
        let review = &self.review;
        let name = &review.bucket;
        let (deleted, revoked) = if self.is_deleted {
            ("deleted", "revoked")
        } else {
            ("would delete", "would revoke")
        };
        let mut lines = vec![if is_empty(review) {
            format!("{deleted} the empty bucket {name}")
        } else {
            format!("{deleted} bucket {name} with {}", contents(review))
        }];
        lines.extend(
            review
                .grants
                .iter()
                .map(|grant| format!("{revoked} the grant of {} for {}", grant.who, grant.path())),
        );
        if !review.policy_holders.is_empty() {
            lines.push(format!(
                "The policies of {} stay, and may apply to a new bucket of this name.",
                listed(&review.policy_holders)
            ));
        }
        if review.has_website {
            lines.push("Remove any DNS record of its website: whoever creates a bucket of this name controls the site.".to_owned());
        }
        if !self.is_deleted {
            if review.has_lock && review.versions > 0 {
                lines.push("The bucket has Object Lock: if a version is still locked, the deletion is refused.".to_owned());
            }
            let places = review.protected_places.iter();
            lines.extend(places.map(|place| {
                format!(
                    "The deletion would stop at a protected object, because the root user {place}."
                )
            }));
            lines.push("Nothing was changed.".to_owned());
        }
        lines.join("\n")
    }
}
