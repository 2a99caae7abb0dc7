//! Uploads that wait for the tokens of one limit before their bodies are read. Batches queue in the same way.
//!
//! A client starts its timeout when its socket's buffers have taken the last byte. If such uploads shared the rate,
//! they would all end together, after their clients have given up. So they get their tokens one after the other.
//!
//! Only requests that have not begun their response wait here, so no client can stall the queue.

use std::time::Duration;

use cairn_runtime::timer_now;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{sleep, timeout_at};

/// Maximum wait of an upload. It leaves a quarter of a client's usual timeout for the body.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(45);

/// Queue of one limit at one gateway. The locks are taken in the order of the fields.
#[derive(Default)]
pub(super) struct TokenQueue {
    /// Queue of the first attempts, and queue of the first two. Retries skip them, because SDKs give up after three
    /// attempts, and new uploads would otherwise keep overtaking the rejected ones.
    early_attempts: [Mutex<()>; 2],
    /// Tokens of the upload whose turn it is. If it leaves, they go to the next, so that the queue always advances.
    collected: Mutex<u64>,
}

impl TokenQueue {
    /// Waits until the upload has `len` tokens, and returns their number; `None` after the timeout. An upload that has
    /// waited for no other returns the tokens so far instead, because the low rate alone is no reason to reject it.
    ///
    /// `attempt` is 1 unless the upload is a retry. `reserve` takes tokens, at most `step_len`, and returns the time until
    /// they are due. Cancel safe.
    pub(super) async fn wait<F: Future<Output = Duration>>(
        &self,
        len: u64,
        attempt: usize,
        step_len: u64,
        reserve: impl Fn(u64) -> F,
    ) -> Option<u64> {
        let deadline = timer_now() + QUEUE_TIMEOUT;
        let is_first = self.collected.try_lock().is_ok();
        let (_turns, mut collected) = timeout_at(deadline, self.enter(attempt)).await.ok()?;
        while *collected < len && timer_now() < deadline {
            let step = step_len.min(len - *collected);
            let Ok(wait) = timeout_at(deadline, reserve(step)).await else {
                break;
            };
            *collected += step;
            if !wait.is_zero() {
                sleep(wait.min(deadline - timer_now())).await;
            }
        }
        let taken = len.min(*collected);
        if taken < len && !is_first {
            return None;
        }
        *collected -= taken;
        Some(taken)
    }

    async fn enter(&self, attempt: usize) -> (Vec<MutexGuard<'_, ()>>, MutexGuard<'_, u64>) {
        let mut turns = Vec::new();
        for queue in self.early_attempts.iter().skip(attempt.saturating_sub(1)) {
            turns.push(queue.lock().await);
        }
        (turns, self.collected.lock().await)
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    /// Uploads files like the AWS CLI: ten at a time, with three attempts each. Returns the number of stored files.
    async fn upload(count: usize, len: u64, rate: u64) -> usize {
        let queue = &TokenQueue::default();
        let reserve = move |len| std::future::ready(Duration::from_millis(len * 1000 / rate));
        let uploads = futures::stream::iter(0..count).map(|_| async move {
            for attempt in 1..=3 {
                if queue.wait(len, attempt, rate / 10, reserve).await == Some(len) {
                    return 1;
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            0
        });
        let stored: Vec<usize> = uploads.buffer_unordered(10).collect().await;
        stored.iter().sum()
    }

    #[tokio::test(start_paused = true)]
    async fn uploads_that_outlast_a_timeout_together_are_all_stored_at_the_rate() {
        for count in [10, 50] {
            let start = timer_now();
            assert_eq!(upload(count, 3 << 20, 300 << 10).await, count);
            let seconds_each = (timer_now() - start).as_secs() / count as u64;
            assert_eq!(seconds_each, 10);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn first_upload_is_admitted_at_any_rate_with_the_tokens_so_far() {
        let queue = TokenQueue::default();
        let reserve = |_| std::future::ready(Duration::from_secs(1));
        let upload = || queue.wait(1000, 1, 1, reserve);
        assert_eq!(futures::join!(upload(), upload()), (Some(45), None));
    }
}
