//! `cairn admin clock`, which shows and confirms a step of the system clock.

use anyhow::Result;
use cairn_admin::clock::{CONFIRM_PATH, Confirmation, PATH};
use cairn_status::inspect::metadata::clock::ClockReport;
use clap::Subcommand;

use super::{Cli, request};

/// Subcommand of `cairn admin clock`.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum ClockCommand {
    /// Show whether the system clock has made a step.
    Status,
    /// Declare the system clock right, and end the hold.
    ///
    /// After a step forward, everything that is due then expires, which cannot be undone. After a step back, this
    /// repairs a store whose own time is in the future.
    Confirm {
        /// Today's date as YYYY-MM-DD. Take it from a calendar, not from the clock in question.
        today: String,
        /// The clock was behind until its step forward: objects keep their age, and locks their remaining time.
        /// This is implied if the clock showed a year before 2026.
        #[arg(long)]
        was_behind: bool,
    },
}

pub(super) fn run(cli: &Cli, command: Option<&ClockCommand>) -> Result<()> {
    let report: ClockReport = match command {
        None | Some(ClockCommand::Status) => request(cli.api.get(PATH))?,
        Some(ClockCommand::Confirm { today, was_behind }) => {
            let confirmation = Confirmation {
                today: today.clone(),
                was_behind: *was_behind,
            };
            request(cli.api.post(CONFIRM_PATH, &confirmation))?
        }
    };
    cli.print(&report, || report.message.clone())
}
