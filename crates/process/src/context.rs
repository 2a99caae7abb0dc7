//! Resources that all parts of a process share.

use cairn_runtime::{Metrics, SharedClock, Tasks};

/// Resources that the whole process shares: the clock, the metrics and the root of the task tree.
#[derive(Clone)]
pub struct ProcessContext {
    pub clock: SharedClock,
    pub metrics: Metrics,
    pub tasks: Tasks,
}
