//! Resources that all parts of a process share.

use cairn_runtime::{Metrics, SharedClock, Tasks};

/// Resources that the whole process shares. Clones refer to the same ones.
#[derive(Clone)]
pub struct ProcessContext {
    /// Source of time, which a simulation replaces.
    pub clock: SharedClock,
    /// Registry that `/metrics` exports.
    pub metrics: Metrics,
    /// Root of the tree of tasks. Stopping it stops all background work.
    pub tasks: Tasks,
}
