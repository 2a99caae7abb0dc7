//! `cairn admin restore`: shows the progress of a restore of everything, and waits for its end.

use std::fmt;
use std::process::ExitCode;

use anyhow::Result;
use cairn_admin::restore::{PATH, RestoreStatus};
use cairn_admin_api::units::{Seconds, Size, Time, objects_or_parts};

use super::progress::{Progress, Unit};
use super::wait::{WaitArguments, outlast_election};
use super::{Cli, exit_code};
use crate::text::Text;

pub(super) fn run(cli: &Cli, wait: &WaitArguments) -> Result<ExitCode> {
    let poll = async || outlast_election(async || cli.api.get::<RestoreStatus>(PATH).await).await;
    let waited = wait.follow("restore", poll, |restore| {
        restore.is_running.then(|| Progress {
            left: restore.total_bytes.saturating_sub(restore.done_bytes),
            total: restore.total_bytes,
            unit: Unit::Bytes,
            note: restore.obstacle.clone().unwrap_or_default(),
        })
    })?;
    let restore = &waited.last;
    cli.print(restore, || restore.text())?;
    Ok(exit_code(!restore.is_running && restore.missing_blobs == 0))
}

impl Text for RestoreStatus {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Some(time_ms), Some(source)) = (self.time_ms, &self.source) else {
            return writeln!(f, "no restore is recorded: `cairn restore` begins one");
        };
        let backup = format!("the backup of {} from {source}", Time(time_ms));
        if self.is_running {
            let done = Size(self.done_bytes);
            write!(
                f,
                "restoring {backup}: {done} of {}",
                Size(self.total_bytes)
            )?;
            if let Some(seconds) = self.seconds_left {
                write!(f, ", about {} left", Seconds(seconds))?;
            }
            writeln!(f)?;
        } else {
            writeln!(f, "restored {backup}")?;
        }
        for line in self.obstacle.iter().chain(&self.notes) {
            writeln!(f, "{line}")?;
        }
        if self.missing_blobs > 0 {
            let missing = objects_or_parts(self.missing_blobs);
            writeln!(
                f,
                "the backup lacks {missing}; all else is restored. `cairn admin fsck` names the objects"
            )?;
        }
        Ok(())
    }
}
