//! Retention of the backups of a new store. It is set in the store, because a value in the file would be pinned.
//!
//! A file marks the step as due, so that a run after an interruption makes it, and no later one does.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cairn_config::installed::STATE_DIRECTORY;
use cairn_runtime::atomic_file;

use super::admin::LocalAdmin;

const ASSIGNMENT: &str = "backup.retention=30d";

/// Records whether the retention has to be set once the server runs. Blocks.
pub(super) fn mark(is_due: bool) -> Result<()> {
    let file = marker();
    let changed = if is_due {
        atomic_file::write(&file, 0o600, format!("{ASSIGNMENT}\n"))
    } else if file.exists() {
        fs::remove_file(&file)
    } else {
        Ok(())
    };
    changed.with_context(|| format!("cannot change {}", file.display()))
}

/// Sets the retention if it is marked as due. Blocks.
pub(super) fn set_if_due(admin: &LocalAdmin) -> Result<()> {
    if !marker().exists() {
        return Ok(());
    }
    admin
        .set(ASSIGNMENT)
        .context("the server runs, but lacks the retention of its backups: repeat the command")?;
    mark(false)
}

fn marker() -> PathBuf {
    Path::new(STATE_DIRECTORY).join("setup-unfinished")
}
