//! `--hand-over`: reduces the metadata of a server to one replica, with which `cairn meta` can continue.

use std::io::Write;
use std::path::Path;

use anyhow::{Result, anyhow, ensure};
use cairn_startup::system::signals::Signals;
use serde_json::to_value;

use super::Plan;
use crate::composition::Roles;
use crate::directories::{Directories, Directory};

/// Checks that the store is complete, and makes `target` the only place for its metadata.
pub(super) fn prepare(directories: &mut Directories, target: &Path) -> Result<()> {
    ensure!(
        !directories.are_new(),
        "the directories hold no store to hand over: name those of the server"
    );
    for directory in directories.expected() {
        ensure!(
            directory.is_present(),
            "{} is missing: mount, replace or remove its disk before the hand-over",
            directory.path.display()
        );
    }
    directories.hand_over = Some(target.to_owned());
    Ok(())
}

/// Waits until the metadata has moved, stops the roles, and prints the settings for the cluster.
pub(super) async fn finish(plan: &Plan, mut roles: Roles, signals: &mut Signals) -> Result<()> {
    let moved = tokio::select! {
        _ = signals.stop_requested() => Err(anyhow!("the hand-over was interrupted: run the command again")),
        moved = Box::pin(roles.supervisor.gather_metadata(&plan.secrets)) => moved,
    };
    let disks: Vec<_> = roles
        .supervisor
        .directories
        .data()
        .map(Directory::disk_path)
        .collect();
    roles.stop().await;
    let s3 = &plan.config.s3;
    let mut output = std::io::stdout();
    for (name, value) in [
        ("meta.directory", to_value(moved?)?),
        ("storage.directories", to_value(disks)?),
        ("s3.region", to_value(&s3.region)?),
        (
            "s3.tls_certificate_file",
            to_value(&s3.tls_certificate_file)?,
        ),
        ("s3.tls_key_file", to_value(&s3.tls_key_file)?),
    ] {
        // JSON strings and lists are valid TOML.
        if value != "" {
            writeln!(output, "{name} = {value}")?;
        }
    }
    Ok(())
}
