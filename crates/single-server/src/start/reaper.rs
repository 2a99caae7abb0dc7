//! Reaps orphaned processes if the server is process 1 of a container.
//!
//! Process 1 becomes the parent of every process whose own parent has ended, such as a background job of an init
//! script. Unless process 1 waits for these processes, they remain as zombies after they exit.

use std::io;

use cairn_runtime::Tasks;
use rustix::process::{WaitOptions, getpid, wait};
use tokio::signal::unix::{SignalKind, signal};

/// Starts a task that reaps all child processes, if this is process 1. Call this only after the init scripts have
/// ended, because the task would consume their exit codes.
///
/// # Errors
/// When the operating system refuses the signal handler.
pub(super) fn start(tasks: &Tasks) -> io::Result<()> {
    if !getpid().is_init() {
        return Ok(());
    }
    let mut exits = signal(SignalKind::child())?;
    tasks.spawn("reap orphaned processes", async move {
        loop {
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
            if exits.recv().await.is_none() {
                return;
            }
        }
    });
    Ok(())
}
