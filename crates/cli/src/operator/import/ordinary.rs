//! `cairn admin import make-ordinary`.

use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::import::ORDINARY_PATH;
use cairn_import::control::{OrdinaryBucket, OrdinaryBuckets, OrdinaryRequest};
use clap::Args;

use super::text::refusal;
use crate::operator::{Cli, exit_code, request};

/// Arguments of `cairn admin import make-ordinary`.
#[derive(Debug, Args)]
pub(crate) struct OrdinaryArguments {
    /// Buckets whose import is finished.
    #[arg(value_name = "BUCKET", required = true)]
    buckets: Vec<String>,
    /// Print what would change for clients, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Change a bucket despite its obstacles.
    #[arg(long)]
    force: bool,
    /// Give the buckets the behaviour of their source back. Takes no other option.
    #[arg(long, conflicts_with_all = ["dry_run", "force"])]
    undo: bool,
}

pub(super) fn run(cli: &Cli, arguments: &OrdinaryArguments) -> Result<ExitCode> {
    let body = OrdinaryRequest {
        buckets: arguments.buckets.clone(),
        is_undo: arguments.undo,
        is_forced: arguments.force,
        is_dry_run: arguments.dry_run,
    };
    let result: OrdinaryBuckets = request(cli.api.post_slow(ORDINARY_PATH, &body))?;
    let write = |f: &mut fmt::Formatter<'_>| {
        for bucket in &result.buckets {
            write_bucket(f, bucket, arguments)?;
        }
        f.write_str(&result.refused.iter().map(refusal).collect::<String>())?;
        if arguments.dry_run {
            writeln!(f, "This was a dry run: nothing was changed.")?;
        }
        Ok(())
    };
    cli.print(&result, || fmt::from_fn(write).to_string())?;
    let is_stopped = |bucket| arguments.is_stopped(bucket);
    Ok(exit_code(
        result.refused.is_empty() && !result.buckets.iter().any(is_stopped),
    ))
}

impl OrdinaryArguments {
    const fn is_stopped(&self, bucket: &OrdinaryBucket) -> bool {
        !self.force && !bucket.obstacles.is_empty()
    }
}

fn write_bucket(
    f: &mut fmt::Formatter<'_>,
    bucket: &OrdinaryBucket,
    arguments: &OrdinaryArguments,
) -> fmt::Result {
    let name = &bucket.bucket;
    let is_stopped = arguments.is_stopped(bucket);
    match (bucket.is_ordinary, bucket.is_changed) {
        (true, false) => return writeln!(f, "{name} is an ordinary bucket already."),
        (false, true) => return writeln!(f, "{name} behaves like its source again."),
        (false, false) if arguments.undo => {
            return writeln!(f, "{name} behaves like its source already.");
        }
        (true, true) => writeln!(f, "{name} is now an ordinary bucket. For its clients:")?,
        (false, false) => writeln!(
            f,
            "{name} was not changed. As an ordinary bucket, this would hold for its clients:"
        )?,
    }
    for change in &bucket.changes {
        writeln!(f, "  - {change}")?;
    }
    writeln!(
        f,
        "  - Objects, version ids and the policy stay as they are."
    )?;
    let label = if is_stopped { "obstacle" } else { "warning" };
    for obstacle in &bucket.obstacles {
        writeln!(f, "  {label}: {obstacle}")?;
    }
    if is_stopped {
        writeln!(f, "  Remove the cause of each obstacle, or add --force.")?;
    } else if bucket.is_changed {
        writeln!(
            f,
            "  If a client fails, run `cairn admin import make-ordinary --undo {name}`."
        )?;
    }
    Ok(())
}
