//! `cairn admin collector`, which shows and sets the switch of the orphan collector.

use anyhow::Result;
use cairn_admin::collector::{CollectorSwitch, PATH, SWITCH_PATH};
use cairn_admin::command::AdminClient;
use clap::ValueEnum;

use super::{print, request};

/// Argument of `cairn admin collector`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CollectorAction {
    /// Show whether the collector is on.
    Status,
    /// Remove orphaned data again. This cannot be undone: after a restore, see `cairn admin fsck` first.
    On,
    /// Keep orphaned data and forgotten uploads.
    Off,
}

pub(super) fn run(target: &AdminClient, json: bool, action: CollectorAction) -> Result<()> {
    let switch: CollectorSwitch = if action == CollectorAction::Status {
        request(async |now| target.get(PATH, now).await)?
    } else {
        let is_on = action == CollectorAction::On;
        request(async |now| {
            target
                .post(SWITCH_PATH, &CollectorSwitch { is_on }, now)
                .await
        })?
    };
    let text = if switch.is_on {
        "the collector is on: orphaned data is removed"
    } else {
        "the collector is off: orphaned data and forgotten uploads are kept"
    };
    print(json, &switch, || text.to_owned())
}
