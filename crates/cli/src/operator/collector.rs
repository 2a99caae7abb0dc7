//! `cairn admin collector`, which shows and sets the switch of the orphan collector.

use anyhow::Result;
use cairn_admin::orphan_collector::{CollectorSwitch, PATH, SWITCH_PATH};
use clap::ValueEnum;

use super::{Cli, request};

/// Argument of `cairn admin collector`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CollectorAction {
    /// Show whether the collector is on.
    Status,
    /// Remove unused data again. This cannot be undone: after a restore, see `cairn admin fsck` first.
    On,
    /// Keep unused data and forgotten uploads.
    Off,
}

pub(super) fn run(cli: &Cli, action: CollectorAction) -> Result<()> {
    let switch: CollectorSwitch = if action == CollectorAction::Status {
        request(cli.api.get(PATH))?
    } else {
        let is_on = action == CollectorAction::On;
        let wanted = CollectorSwitch {
            is_on,
            is_quiet: false,
        };
        request(cli.api.post(SWITCH_PATH, &wanted))?
    };
    let text = if switch.is_on {
        "the collector is on: orphaned data is removed"
    } else {
        "the collector is off: orphaned data and forgotten uploads are kept"
    };
    let quiet = if switch.is_quiet {
        "\nthe store is quiet: if it is the real one, run `cairn recover --real`"
    } else {
        ""
    };
    cli.print(&switch, || format!("{text}{quiet}"))
}
