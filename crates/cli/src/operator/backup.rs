//! `cairn admin backup`: shows the backup, lists its points, requests new ones and checks, deletes old ones, and
//! restores files.

mod browse;
mod drill;
mod points;
mod pruning;
mod restore;

use std::cell::Cell;
use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::backup::{BackupRequest, REQUEST_PATH, STATUS_PATH};
use cairn_admin_api::backup::describe_place;
use cairn_admin_api::status::{BackupActivity, ReadBack};
use cairn_admin_api::units::{Seconds, Size, Time, counted, span};
use cairn_status::inspect::backup::metadata::{Backup, NO_BACKUP};
use clap::{Args, Subcommand};

use super::progress::{Progress, Unit};
use super::steps::Waited;
use super::wait::WaitArguments;
use super::{Cli, exit_code, report_line, request};
use crate::text::Text;

/// Options of `cairn admin backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    #[command(subcommand)]
    command: Option<BackupCommand>,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Show up to which time the backup can be restored (the default).
    Status,
    /// List the points in time that the backup of everything can restore.
    List,
    /// List the buckets in a point, or the contents of a folder.
    Browse(browse::BrowseArguments),
    /// Bring back a bucket, folder or file from a point into the running store.
    ///
    /// Objects that were added since are never deleted. A deleted bucket is created again. Repeat the command to resume
    /// it. Exits with 2 if an object was kept or skipped.
    Restore(restore::RestoreArguments),
    /// Make a backup now.
    ///
    /// With backup.destination, this sends all that has changed or is damaged there, and `backup.verify_period` decides
    /// whether it is read back. Otherwise it takes a snapshot of the metadata, and verifies it.
    Now(WaitArguments),
    /// Make a backup now, and read all of its files back.
    ///
    /// Its metadata is restored into a temporary directory, on the node that writes the backup. With --wait, exits
    /// with 2 if the only backup is that of the metadata on the store's own disks.
    Verify(WaitArguments),
    /// Rehearse the restore of a point, and change nothing.
    ///
    /// The node that writes the backup restores the metadata into a temporary directory, reads and decrypts each object
    /// from the backup, and removes the directory. Exits with 2 if something cannot be restored.
    Drill(drill::DrillArguments),
    /// Delete points before they expire, and free their space.
    ///
    /// Shows them, and requires a confirmation. The newest point, the last good one and locked ones cannot be deleted.
    /// With --place, gives up a former destination instead.
    Forget(pruning::ForgetArguments),
    /// Delete the expired points and all files that no point needs, now.
    ///
    /// Shows the points, and requires a confirmation. Each backup does the same by itself. A point keeps the retention that it was
    /// made with, so after you have lowered backup.retention or backup.keep, add --shorten.
    Prune(pruning::PruneArguments),
}

pub(super) fn run(cli: &Cli, arguments: &BackupArguments) -> Result<ExitCode> {
    let (wait, is_verify_only) = match &arguments.command {
        Some(BackupCommand::Now(wait)) => (wait, false),
        Some(BackupCommand::Verify(wait)) => (wait, true),
        Some(BackupCommand::Browse(arguments)) => return browse::run(cli, arguments),
        Some(BackupCommand::Restore(arguments)) => return restore::run(cli, arguments),
        Some(BackupCommand::Drill(arguments)) => return drill::run(cli, arguments),
        Some(BackupCommand::Forget(arguments)) => return pruning::forget(cli, arguments),
        Some(BackupCommand::Prune(arguments)) => return pruning::prune(cli, arguments),
        Some(BackupCommand::List) => return points::run(cli),
        Some(BackupCommand::Status) | None => {
            let backup = request(cli.api.get::<Backup>(STATUS_PATH))?;
            cli.print(&backup, || backup.text())?;
            return Ok(exit_code(backup.is_sound()));
        }
    };
    let waited = back_up(cli, wait, is_verify_only)?;
    let backup = &waited.last;
    cli.print(backup, || backup.text())?;
    let lacks_destination = is_verify_only && wait.wait && backup.is_on_disks;
    if lacks_destination {
        report_line("no backup of the objects was verified, because backup.destination is not set");
    }
    let has_failed = backup.request_error.is_some()
        || backup.log_error.is_some()
        || !backup.is_sound()
        || lacks_destination;
    Ok(exit_code(
        !(waited.is_timed_out || (wait.wait && has_failed)),
    ))
}

/// Requests a backup, and with `--wait` follows it to its end.
fn back_up(cli: &Cli, wait: &WaitArguments, is_verify_only: bool) -> Result<Waited<Backup>> {
    let show = async || cli.api.get::<Backup>(STATUS_PATH).await;
    let body = BackupRequest { is_verify_only };
    let mut begun: Option<Backup> = None;
    let poll = async || {
        let current = match &begun {
            Some(begun) => Some(show().await?)
                .filter(|current| current.is_starting || current.has_request_of(begun)),
            None => None,
        };
        if let Some(current) = current {
            return Ok(current);
        }
        // This is the first call, or the node that had the request no longer writes the backup.
        let requested: Backup = cli.api.post(REQUEST_PATH, &body).await?;
        begun = Some(requested.clone());
        Ok(requested)
    };
    let highest_percent = Cell::new(0);
    wait.follow("backup", poll, |backup| {
        let is_pending = backup.is_requested || backup.is_starting;
        (is_pending && backup.log_error.is_none()).then(|| progress(backup, &highest_percent))
    })
}

impl Text for Backup {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(location) = &self.location else {
            writeln!(f, "{NO_BACKUP}")?;
            return write_former_places(self, f);
        };
        let age = |time: Option<u64>, otherwise: &str| match time {
            Some(time) => format!("{} ago", span(self.now_ms.saturating_sub(time))),
            None => otherwise.to_owned(),
        };
        writeln!(f, "location    {location}")?;
        writeln!(
            f,
            "written by  {}",
            self.node.as_deref().unwrap_or("no node at present")
        )?;
        writeln!(
            f,
            "restores to {}",
            age(self.restorable_ms, "no confirmed time")
        )?;
        if self.snapshot_ms.is_some() {
            let taken = age(self.snapshot_ms, "");
            let size = Size(self.snapshot_bytes);
            writeln!(f, "snapshot    {taken}, {size}")?;
            writeln!(f, "verified    {}", age(self.verified_ms, "not yet"))?;
        }
        if let Some(read_back) = &self.read_back {
            writeln!(f, "read-back   {}", read_back_text(read_back, self.now_ms))?;
        }
        write_retention(self, f)?;
        if self.is_of_everything && self.snapshot_ms.is_some() {
            writeln!(f, "locked      {}", lock_text(self))?;
        }
        if self.mended_ms.is_some() {
            writeln!(
                f,
                "mended      {}, after damage was found: `cairn admin backup list` shows the state of older backups",
                age(self.mended_ms, "")
            )?;
        }
        if self.stored_bytes > 0 {
            writeln!(f, "space       {}", Size(self.stored_bytes))?;
        }
        if let Some(error) = self.log_error.as_ref().filter(|_| self.findings.is_empty()) {
            writeln!(f, "waiting     {error}")?;
        }
        if self.held_bytes > 0 {
            let held = Size(self.held_bytes);
            let limit = Size(self.max_held_bytes);
            writeln!(f, "old copies  {held}, limit {limit}")?;
        }
        match activity_text(self) {
            Some(activity) => {
                writeln!(f, "now         {activity}{}", time_left(self.time_left_ms))?;
            }
            None if self.is_requested => {
                writeln!(f, "now         requested work is about to begin")?;
            }
            None => {}
        }
        write_former_places(self, f)?;
        write_shortcomings(self, f)
    }
}

fn write_former_places(backup: &Backup, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for place in &backup.former_places {
        writeln!(f, "left behind {}", describe_place(place))?;
    }
    if backup.former_places.is_empty() {
        return Ok(());
    }
    writeln!(
        f,
        "            archived objects and master keys stay for those until `cairn admin backup forget --place`"
    )
}

/// Writes the parts that no backup covers, the findings, and the failure of the last request.
fn write_shortcomings(backup: &Backup, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    for gap in &backup.not_covered {
        writeln!(f, "not covered {}", gap.message)?;
    }
    let messages = backup.findings.iter().map(|finding| &finding.message);
    for message in messages.clone() {
        writeln!(f, "{message}")?;
    }
    match &backup.request_error {
        Some(error) if !messages.clone().any(|message| message.contains(error)) => {
            writeln!(f, "the last request has failed: {error}")
        }
        _ => Ok(()),
    }
}

/// Writes the lines about the retention, and the space that it takes.
fn write_retention(backup: &Backup, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if let Some(retention_ms) = backup.retention_ms {
        let longer = backup.keep.as_ref().map(|keep| format!(", and {keep}"));
        let retention = Seconds(retention_ms / 1000);
        writeln!(f, "retention   {retention}{}", longer.unwrap_or_default())?;
    }
    let Some(space) = backup.space else {
        return Ok(());
    };
    if space.longer_kept_points > 0 {
        let note = pruning::longer_kept_text(space.longer_kept_points);
        writeln!(f, "            {note}")?;
    }
    write!(f, "space       {}", Size(space.used_bytes))?;
    if space.other_histories_bytes > 0 {
        write!(
            f,
            " ({} of other histories)",
            Size(space.other_histories_bytes)
        )?;
    }
    if space.growth_bytes_per_day > 0 {
        write!(f, ", growing by {} a day", Size(space.growth_bytes_per_day))?;
    }
    if let Some(free_bytes) = backup.free_bytes {
        write!(f, "; {} free", Size(free_bytes))?;
    }
    match backup.full_in_ms {
        Some(ms @ 1..) => writeln!(f, ", enough for about {}", Seconds(ms / 1000)),
        _ => writeln!(f),
    }
}

/// Returns the clause with the time left; empty if that is not known.
pub(super) fn time_left(time_left_ms: Option<u64>) -> String {
    time_left_ms.map_or_else(String::new, |ms| format!(", about {} left", span(ms)))
}

/// Describes the bytes that the checks read, and the age of their results.
fn read_back_text(read_back: &ReadBack, now_ms: u64) -> String {
    let size = Size(read_back.len_bytes);
    let checked = read_back
        .points
        .saturating_sub(read_back.points_without_key);
    let points = counted(checked, "point");
    let mut parts = vec![match read_back.period_ms {
        Some(period_ms) => format!(
            "{size} of {points} every {}, and new files at once",
            Seconds(period_ms / 1000)
        ),
        None => format!("{size} of {points}, only on request"),
    }];
    parts.push(match read_back.verified_ms {
        Some(time_ms) => format!(
            "all read within the last {}",
            Seconds(now_ms.saturating_sub(time_ms) / 1000)
        ),
        None => "not all read yet".to_owned(),
    });
    if read_back.points_without_key > 0 {
        let others = counted(read_back.points_without_key, "point");
        parts.push(format!("{others} under another master key not at all"));
    }
    parts.join("; ")
}

fn lock_text(backup: &Backup) -> String {
    match backup.locked_until_ms {
        Some(until_ms) if until_ms > backup.now_ms => format!("until {}", Time(until_ms)),
        Some(_) => "no longer".to_owned(),
        None => "no, so whoever can write there can also delete it, unless the place has locks of its own".to_owned(),
    }
}

/// Returns the progress of a request. Only the copying has a share, and only while that grows, because each later step
/// corrects the estimate. `highest_percent` is the largest share so far.
fn progress(backup: &Backup, highest_percent: &Cell<u64>) -> Progress {
    let note = activity_text(backup).unwrap_or_default();
    let total = total_bytes(backup);
    let activity = backup.activity.as_ref();
    let is_copying = activity.is_some_and(|activity| *activity == BackupActivity::Snapshot);
    match backup.activity_bytes.saturating_mul(100).checked_div(total) {
        Some(percent @ ..100) if is_copying && percent >= highest_percent.get() => {
            highest_percent.set(percent);
            Progress {
                left: total - backup.activity_bytes,
                total,
                unit: Unit::Bytes,
                note,
            }
        }
        _ => Progress::left(0, Unit::Bytes, note + &time_left(backup.time_left_ms)),
    }
}

/// Returns the bytes of all of the work in progress; 0 if they are not known. The work may exceed its estimate.
fn total_bytes(backup: &Backup) -> u64 {
    match backup.activity_total_bytes {
        0 => 0,
        estimate => estimate.max(backup.activity_bytes),
    }
}

/// Describes the work in progress.
fn activity_text(backup: &Backup) -> Option<String> {
    let done = Size(backup.activity_bytes);
    let amount = match total_bytes(backup) {
        0 => format!("{done} so far"),
        total => format!("{done} of {}", Size(total)),
    };
    Some(match backup.activity.as_ref()?.known() {
        Some(BackupActivity::Snapshot) if backup.is_of_everything => {
            format!("backing up, {amount}")
        }
        Some(BackupActivity::Snapshot) => format!("writing a snapshot, {amount}"),
        Some(BackupActivity::Verify) | None => format!("verifying, {amount}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_of_a_backup_never_falls() {
        let highest_percent = Cell::new(0);
        for (activity, done, total, left) in [
            (BackupActivity::Snapshot, 66, 100, Some(34)),
            (BackupActivity::Snapshot, 100, 100, None),
            (BackupActivity::Snapshot, 100, 200, None),
            (BackupActivity::Snapshot, 150, 200, Some(50)),
            (BackupActivity::Verify, 0, 200, None),
        ] {
            let backup = Backup {
                activity: Some(activity.into()),
                activity_bytes: done,
                activity_total_bytes: total,
                ..Backup::default()
            };
            let shown = progress(&backup, &highest_percent);
            assert_eq!((shown.total > 0).then_some(shown.left), left);
        }
    }
}
