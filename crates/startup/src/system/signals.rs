//! Signals that stop the process.

use cairn_runtime::{TaskFailure, Tasks};
use futures::stream::{self, BoxStream, StreamExt};
use tokio::signal::unix::{SignalKind, signal};

/// Names of the signals that stop a process, as they arrive.
pub type StopSignals = BoxStream<'static, &'static str>;

/// Receives SIGTERM, SIGINT, and failures of essential tasks, which also stop the process.
pub struct Signals {
    names: StopSignals,
    tasks: Tasks,
}

impl Signals {
    /// Installs the signal handlers, so that the signals no longer kill the process. `tasks` is the root of
    /// all tasks.
    ///
    /// # Errors
    /// When the operating system refuses the handlers.
    pub fn handle(tasks: &Tasks) -> std::io::Result<Self> {
        Ok(Self::new(Self::of_process()?, tasks))
    }

    /// Receives the signals from `names` instead of the operating system. `tasks` is the root of all tasks.
    pub fn new(names: StopSignals, tasks: &Tasks) -> Self {
        Self {
            names,
            tasks: tasks.clone(),
        }
    }

    /// Installs the signal handlers, and returns the signals.
    ///
    /// # Errors
    /// When the operating system refuses the handlers.
    pub fn of_process() -> std::io::Result<StopSignals> {
        let named = |kind, name| {
            signal(kind).map(move |mut signal| {
                stream::poll_fn(move |cx| signal.poll_recv(cx)).map(move |()| name)
            })
        };
        let terminate = named(SignalKind::terminate(), "SIGTERM")?;
        Ok(stream::select(terminate, named(SignalKind::interrupt(), "SIGINT")?).boxed())
    }

    /// Waits for a stop signal and returns its name. Cancel safe.
    ///
    /// # Errors
    /// When an essential task has panicked, so that the process must stop.
    pub async fn stop_requested(&mut self) -> Result<&'static str, TaskFailure> {
        tokio::select! {
            Some(name) = self.names.next() => Ok(name),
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
