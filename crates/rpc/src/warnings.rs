//! Warnings about peers that cannot be talked to. Peers retry all the time, so repetitions are left out.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::{Mutex, timer_now};
use tokio::time::Instant;

/// Time for which a warning is not repeated.
const REPEAT_INTERVAL: Duration = Duration::from_mins(1);

/// Maximum number of different warnings in `REPEAT_INTERVAL`.
const WARNINGS_MAX: usize = 32;

/// Recently logged warnings, by peer and reason. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Warnings(Arc<Mutex<HashMap<(String, String), Instant>>>);

impl Warnings {
    /// Logs that no connection to or from `peer` came about.
    pub(crate) fn connection_failed(&self, peer: &str, reason: &str) {
        if self.is_due(peer, reason) {
            tracing::warn!(
                peer,
                reason,
                "failed to establish a connection between roles"
            );
        }
    }

    /// Logs that the certificate of `peer` does not permit a call.
    pub(crate) fn call_refused(&self, peer: &str, reason: &str) {
        if self.is_due(peer, reason) {
            tracing::warn!(peer, reason, "refused a call because of its certificate");
        }
    }

    fn is_due(&self, peer: &str, reason: &str) -> bool {
        let now = timer_now();
        let mut logged = self.0.lock();
        logged.retain(|_, at| now - *at < REPEAT_INTERVAL);
        let key = (peer.to_owned(), reason.to_owned());
        let is_due = logged.len() < WARNINGS_MAX && !logged.contains_key(&key);
        if is_due {
            logged.insert(key, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warnings_are_limited_in_number_and_repeated_after_a_while() {
        let warnings = Warnings::default();
        let due = (0..1_000).filter(|attempt| warnings.is_due(&(attempt / 2).to_string(), "why"));
        assert_eq!(due.count(), WARNINGS_MAX);
        tokio::time::advance(REPEAT_INTERVAL).await;
        assert!(warnings.is_due("0", "why"));
        assert!(!warnings.is_due("0", "why"));
    }
}
