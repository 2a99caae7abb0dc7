//! Brief delay of a node's proposals, so that the groups of a busy store stand still for `backup::freeze`.
//!
//! No guarantee depends on a hold. It ends early, or has no effect, whenever a node is slow or unreachable.

use std::time::Duration;

use tokio::sync::RwLock;
use tokio::time::timeout;

/// Longest duration of a hold, and longest delay of a proposal. It is below the timeout of a client's first attempt.
const HOLD_TIMEOUT: Duration = Duration::from_secs(1);

/// Gate before the proposals of all groups that a node leads. The lock is fair, so the proposals that one hold has
/// delayed pass before the next hold begins.
#[derive(Default)]
pub(crate) struct ProposalHold(RwLock<()>);

impl ProposalHold {
    /// Delays new proposals until the future is dropped, for `HOLD_TIMEOUT` at most.
    pub(crate) async fn keep(&self) {
        let holding = async {
            let _closed = self.0.write().await;
            std::future::pending::<()>().await;
        };
        // The timeout is the only result.
        let _ = timeout(HOLD_TIMEOUT, holding).await;
    }

    /// Waits until the present hold has ended, if there is one. Cancel safe.
    pub(crate) async fn pass(&self) {
        if self.0.try_read().is_err() {
            // A holder that is not polled cannot release the lock, so the proposal has a timeout of its own.
            drop(timeout(HOLD_TIMEOUT, self.0.read()).await);
        }
    }
}
