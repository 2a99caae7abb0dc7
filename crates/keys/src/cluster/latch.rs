//! Cache of a condition that holds forever once it holds.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::KeyError;

/// Result of the last check. After one check has returned true, no further one runs.
#[derive(Default)]
pub(super) struct Latch(AtomicBool);

impl Latch {
    /// Whether the condition holds now.
    pub(super) async fn holds<F>(&self, check: impl FnOnce() -> F) -> Result<bool, KeyError>
    where
        F: Future<Output = Result<bool, KeyError>>,
    {
        if self.0.load(Ordering::Relaxed) {
            return Ok(true);
        }
        // Boxed to keep the future of every write small.
        let holds = Box::pin(check()).await?;
        self.0.fetch_or(holds, Ordering::Relaxed);
        Ok(holds)
    }
}
