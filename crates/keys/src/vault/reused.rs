//! Replies of Vault that are reused for objects with `BucketKeyEnabled`.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::MutexGuard;
use std::time::Duration;

use cairn_runtime::{Mutex, SharedClock};

use crate::KeyError;

/// Longest time for which a reply is reused, and so for which a key still works after Vault has revoked it.
const REUSE_TIMEOUT: Duration = Duration::from_mins(1);

/// Maximum number of kept replies.
const REPLIES_MAX: usize = 10_000;

/// Cache that is emptied as a whole when it is old or full.
pub(super) struct ReusedReplies<K, V> {
    clock: SharedClock,
    generation: Mutex<Generation<K, V>>,
}

struct Generation<K, V> {
    /// Monotonic time at which the cache was last emptied.
    started_at: Duration,
    replies: HashMap<K, V>,
}

impl<K: Eq + Hash, V: Clone> ReusedReplies<K, V> {
    pub(super) fn new(clock: SharedClock) -> Self {
        let generation = Mutex::new(Generation {
            started_at: clock.monotonic(),
            replies: HashMap::new(),
        });
        Self { clock, generation }
    }

    /// Returns the kept reply, or else awaits `call` and keeps its reply. Failures are not kept.
    pub(super) async fn get_or(
        &self,
        id: K,
        call: impl Future<Output = Result<V, KeyError>>,
    ) -> Result<V, KeyError> {
        if let Some(reply) = self.current().replies.get(&id) {
            return Ok(reply.clone());
        }
        let reply = call.await?;
        self.current().replies.insert(id, reply.clone());
        Ok(reply)
    }

    fn current(&self) -> MutexGuard<'_, Generation<K, V>> {
        let mut generation = self.generation.lock();
        let now = self.clock.monotonic();
        if now >= generation.started_at + REUSE_TIMEOUT || generation.replies.len() >= REPLIES_MAX {
            generation.started_at = now;
            generation.replies.clear();
        }
        generation
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;

    #[tokio::test]
    async fn reply_is_reused_for_a_limited_time() {
        let clock = ManualClock::new(Timestamp::default());
        let replies = ReusedReplies::new(clock.clone());
        let revoked = Err(KeyError::Damaged);

        assert_eq!(replies.get_or("pay", ready(Ok(1))).await, Ok(1));
        assert_eq!(replies.get_or("pay", ready(revoked.clone())).await, Ok(1));
        clock.advance(REUSE_TIMEOUT);
        assert_eq!(replies.get_or("pay", ready(revoked.clone())).await, revoked);
    }
}
