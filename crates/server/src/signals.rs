//! Signals that stop the process.

use cairn_runtime::{TaskFailure, Tasks};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGTERM, SIGINT, and failures of essential tasks, which also stop the process.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    tasks: Tasks,
}

impl Signals {
    /// Installs the signal handlers, so that the signals no longer kill the process. `tasks` is the root of
    /// all tasks.
    ///
    /// # Errors
    /// When the operating system refuses the handlers.
    pub(crate) fn handle(tasks: &Tasks) -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            tasks: tasks.clone(),
        })
    }

    /// Waits for a stop signal and returns its name. Cancel safe.
    ///
    /// # Errors
    /// When an essential task has panicked, so that the process must stop.
    pub(crate) async fn stop_requested(&mut self) -> Result<&'static str, TaskFailure> {
        tokio::select! {
            _ = self.terminate.recv() => Ok("SIGTERM"),
            _ = self.interrupt.recv() => Ok("SIGINT"),
            failure = self.tasks.failed() => Err(failure),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_of_an_essential_task_stops_the_process() {
        let tasks = Tasks::new();
        let mut signals = Signals::handle(&tasks).unwrap();
        let child = tasks.child();
        child.spawn("request", async { panic!("on purpose") });
        child.spawn_essential("watch topology", async { panic!("on purpose") });
        let failure = signals.stop_requested().await.unwrap_err();
        assert_eq!(
            failure.to_string(),
            "the background task \"watch topology\" panicked: on purpose"
        );
    }
}
