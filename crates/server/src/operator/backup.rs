//! `cairn admin backup`: shows the backup of the metadata, and requests snapshots and trial restores.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::backup::{Backup, BackupRequest, REQUEST_PATH, STATUS_PATH};
use cairn_admin::command::AdminClient;
use clap::{Args, Subcommand};

use super::progress::{Progress, Unit, WaitArguments};
use super::{EXIT_PROBLEMS, print, request};

/// Options of `cairn admin backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    #[command(subcommand)]
    command: Option<BackupCommand>,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Show the time up to which the backup can restore the metadata. This is the default.
    Status,
    /// Ship the log, take a new snapshot, and verify it.
    Now(WaitArguments),
    /// Ship the log, and restore the backup into a temporary directory of the node that writes it.
    Verify(WaitArguments),
}

pub(super) fn run(
    target: &AdminClient,
    json: bool,
    arguments: &BackupArguments,
) -> Result<ExitCode> {
    let show = async |now| target.get::<Backup>(STATUS_PATH, now).await;
    let (wait, is_verify_only) = match &arguments.command {
        Some(BackupCommand::Now(wait)) => (wait, false),
        Some(BackupCommand::Verify(wait)) => (wait, true),
        Some(BackupCommand::Status) | None => {
            let backup = request(show)?;
            print(json, &backup, || backup.to_string())?;
            return Ok(exit_code(backup.is_sound()));
        }
    };
    let body = BackupRequest { is_verify_only };
    let mut begun: Option<Backup> = None;
    let poll = async |now| {
        let current = match &begun {
            Some(begun) => Some(show(now).await?).filter(|current| current.has_request_of(begun)),
            None => None,
        };
        if let Some(current) = current {
            return Ok(current);
        }
        // This is the first call, or the node that had the request no longer writes the backup.
        let requested: Backup = target.post(REQUEST_PATH, &body, now).await?;
        begun = Some(requested.clone());
        Ok(requested)
    };
    let waited = wait.follow("backup", poll, |backup| {
        (backup.is_requested && backup.log_error.is_none()).then(|| Progress {
            left: 0,
            total: 0,
            unit: Unit::Bytes,
            note: backup.activity_text().unwrap_or_default(),
        })
    })?;
    let backup = &waited.last;
    print(json, backup, || backup.to_string())?;
    let has_failed = backup.request_error.is_some() || !backup.is_sound();
    Ok(exit_code(
        !(waited.is_timed_out || (wait.wait && has_failed)),
    ))
}

fn exit_code(is_success: bool) -> ExitCode {
    if is_success {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(EXIT_PROBLEMS)
    }
}
