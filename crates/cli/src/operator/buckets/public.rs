//! `cairn admin bucket public` and `private`.

use std::process::ExitCode;

use anyhow::{Result, ensure};
use cairn_access_admin::grants::{OtherAccess, Right};
use cairn_admin::public_access::{
    CLOSE_PATH, CloseRequest, Closed, OPEN_PATH, OpenRequest, Opened,
};
use cairn_admin_api::printable;
use clap::Args;

use super::publish::warn;
use crate::operator::grants::{folder, split};
use crate::operator::{Cli, exit_code, request};

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct PublicArguments {
    /// Bucket, or folder in a bucket.
    #[arg(value_name = "BUCKET[/FOLDER]")]
    place: String,
    /// Lift the bucket's block of public policies. `private` puts it back.
    #[arg(long)]
    lift_block: bool,
    /// Only check, and show what would become public.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, PartialEq, Eq, Args)]
pub(crate) struct PrivateArguments {
    /// Name of the bucket.
    name: String,
    /// Only show what would be changed.
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn open(cli: &Cli, arguments: &PublicArguments) -> Result<()> {
    let place = folder(&arguments.place);
    let (bucket, folder) = split(&place);
    crate::operator::warn_of_prefix(&folder);
    let body = OpenRequest {
        bucket,
        folder,
        lifts_block: arguments.lift_block,
        is_dry_run: arguments.dry_run,
    };
    let opened: Opened = request(cli.api.post(OPEN_PATH, &body))?;
    cli.print(&opened, || opened_text(&opened, arguments.dry_run))?;
    warn(&opened.warnings);
    Ok(())
}

pub(super) fn close(cli: &Cli, arguments: &PrivateArguments) -> Result<ExitCode> {
    let (bucket, folder) = split(&folder(&arguments.name));
    ensure!(
        folder.is_empty(),
        "this command closes a whole bucket: run `cairn admin bucket private {bucket}`, and then `cairn admin bucket public` for each folder that is to stay public"
    );
    let body = CloseRequest {
        bucket,
        is_dry_run: arguments.dry_run,
    };
    let closed: Closed = request(cli.api.post(CLOSE_PATH, &body))?;
    cli.print(&closed, || closed_text(&closed, arguments.dry_run))?;
    let is_private = closed.remaining.as_ref().is_some_and(Vec::is_empty);
    Ok(exit_code(is_private || arguments.dry_run))
}

/// Describes one way in which callers without a key get in.
pub(super) fn describe(access: &OtherAccess) -> String {
    let rights: Vec<_> = access.can.iter().map(Right::to_string).collect();
    let place = |path: &String| format!("{}/{path}", access.bucket);
    let places: Vec<_> = access.paths.iter().map(place).collect();
    let limit = if access.is_conditional {
        ", under conditions"
    } else {
        ""
    };
    printable::line(&format!(
        "everybody can {} {} through {}{limit}",
        rights.join(", "),
        places.join(", "),
        access.source
    ))
}

fn opened_text(opened: &Opened, is_dry_run: bool) -> String {
    let Opened {
        bucket,
        folder,
        url,
        ..
    } = opened;
    let (is, can) = if is_dry_run {
        ("would be", "could")
    } else {
        ("is", "can")
    };
    let mut lines = vec![
        format!("{bucket}/{folder} {is} public at {url}"),
        format!(
            "Everybody who reaches the server {can} download every object there without a key, including all later uploads."
        ),
        "This gives no right to list, upload or delete, or to read earlier versions.".to_owned(),
    ];
    if opened.lifts_block {
        lines.push("This lifts the bucket's block of public policies.".to_owned());
    }
    lines.push(if is_dry_run {
        "Nothing was changed.".to_owned()
    } else {
        format!("To end all public access: cairn admin bucket private {bucket}")
    });
    lines.join("\n")
}

fn closed_text(closed: &Closed, is_dry_run: bool) -> String {
    let bucket = &closed.bucket;
    let (removed, switched, blocked) = if is_dry_run {
        ("would remove", "would switch", "would block")
    } else {
        ("removed", "switched", "blocked")
    };
    let mut lines = Vec::new();
    for statement in &closed.removed {
        lines.push(format!("{removed} from the bucket policy: {statement}"));
    }
    if closed.ignores_acls {
        lines.push(format!(
            "{switched} IgnorePublicAcls on, so that no ACL makes an object public"
        ));
    }
    if closed.restores_block {
        lines.push(format!("{blocked} public policies again"));
    }
    if closed.has_website && !lines.is_empty() {
        lines.push("The bucket's website serves only public objects.".to_owned());
    }
    match closed.remaining.as_deref() {
        _ if is_dry_run => lines.push("Nothing was changed.".to_owned()),
        Some([]) => lines.push(format!(
            "bucket {bucket} is private: every request needs a key or a signed link"
        )),
        Some(remaining) => {
            lines.push(format!(
                "bucket {bucket} is still open without a key; to end that, edit its policy:"
            ));
            lines.extend(
                remaining
                    .iter()
                    .map(|access| format!("  {}", describe(access))),
            );
        }
        None => lines.push(format!(
            "The check for further access is incomplete: see `cairn admin access {bucket}`."
        )),
    }
    lines.join("\n")
}
