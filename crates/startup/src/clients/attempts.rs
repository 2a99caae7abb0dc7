//! Pauses between the attempts of a process that waits for other roles.

use std::time::Duration;

use cairn_runtime::Backoff;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// Number of failed attempts between two warnings.
const ATTEMPTS_BETWEEN_WARNINGS: u32 = 8;

/// Exponential backoff between attempts.
pub struct Attempts {
    backoff: Backoff,
    count: u32,
}

impl Default for Attempts {
    fn default() -> Self {
        Self {
            backoff: BACKOFF,
            count: 0,
        }
    }
}

impl Attempts {
    /// Counts a failed attempt, and waits until the next one: for at most about a second.
    pub async fn wait(&mut self) {
        self.count += 1;
        tokio::time::sleep(self.backoff.next_delay()).await;
    }

    /// Whether to log a warning now. Only every few attempts cause one, because a short wait is normal.
    pub fn should_warn(&self) -> bool {
        self.count > 0 && self.count.is_multiple_of(ATTEMPTS_BETWEEN_WARNINGS)
    }
}
