//! A second tokio runtime, for work that the load of the main one must not delay.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::simulator;

/// Runtime with threads of its own. Dropping it does not wait for its tasks, so it may be dropped inside another
/// runtime. A simulated process has only one runtime, for which this one then stands.
#[derive(Debug)]
pub struct DedicatedRuntime(Option<Runtime>);

impl DedicatedRuntime {
    /// Starts the runtime that `builder` describes.
    ///
    /// # Errors
    /// The system cannot start more threads, or open more files.
    pub fn start(builder: &mut Builder) -> io::Result<Self> {
        let runtime = simulator::installed().is_none().then(|| builder.build());
        runtime.transpose().map(Self)
    }

    /// Returns a handle for starting tasks.
    pub fn handle(&self) -> Handle {
        let runtime = self.0.as_ref();
        runtime.map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }

    /// Stops all tasks. Blocks, for `limit` at most.
    pub fn end(mut self, limit: Duration) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_timeout(limit);
        }
    }
}

impl Drop for DedicatedRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
