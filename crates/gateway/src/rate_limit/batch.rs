//! Requests that do the work of many, such as `DeleteObjects`.
//!
//! A batch borrows all its tokens from the lowest of its limits, so that it counts even if its client leaves. It takes
//! those of the higher limits at the lowest rate, while it waits. So the visitors of a bucket with a low limit cannot
//! put the bucket's owner into debt.

use std::num::NonZeroU32;
use std::time::Duration;

use cairn_runtime::phases::{self, Phase};
use cairn_runtime::timer_now;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::limiter::{DEBT_GRACE, RateError, RateLimiter};
use super::rates::{Rates, Subject};

/// Maximum wait of a batch, which is within the timeout of its client.
const WAIT_TIMEOUT: Duration = Duration::from_secs(45);

/// Batch that has been admitted, and that has to wait for its tokens.
pub(crate) struct Batch {
    limiter: RateLimiter,
    count: u64,
    lowest_rate: NonZeroU32,
    /// Time at which the tokens of the lowest limit are due.
    due_at: Instant,
    /// Number of whole seconds from the admission to `due_at`.
    wait_seconds: u64,
    higher_limits: Vec<(Subject, NonZeroU32)>,
}

impl Batch {
    /// Admits the work of `count` requests. Returns `None` if no limit on requests applies.
    ///
    /// # Errors
    /// An earlier batch is still waiting for its tokens, or the leader of the root group does not reply.
    pub(super) async fn admit(
        limiter: &RateLimiter,
        rates: &Rates,
        count: u64,
    ) -> Result<Option<Self>, RateError> {
        let mut limits = rates.of_requests();
        limits.sort_by_key(|(_, rate)| *rate);
        let Some((&(subject, lowest_rate), higher)) = limits.split_first() else {
            return Ok(None);
        };
        let Some(wait) = limiter.borrow_tokens(subject, lowest_rate, count).await? else {
            return Err(limiter.reject(subject).await);
        };
        let higher = higher
            .iter()
            .map(|&(subject, rate)| (subject.clone(), rate));
        Ok(Some(Self {
            limiter: limiter.clone(),
            count,
            lowest_rate,
            due_at: timer_now() + wait,
            wait_seconds: wait.as_secs(),
            higher_limits: higher.collect(),
        }))
    }

    /// Waits until the client's next request is within the rates. Cancel safe.
    pub(crate) async fn wait(self) {
        let _delayed = phases::wait(Phase::Client);
        // The tokens that are missing after the timeout are waived.
        let _ = timeout(WAIT_TIMEOUT, self.charge_higher_limits()).await;
    }

    /// Charges in the last seconds before `due_at`, which no other batch of the lowest limit has.
    async fn charge_higher_limits(&self) {
        let rate = u64::from(self.lowest_rate.get());
        let step_count = self.count.div_ceil(rate).min(self.wait_seconds + 1);
        let mut left = self.count;
        for seconds_early in (0..step_count).rev() {
            sleep_until(self.due_at - Duration::from_secs(seconds_early)).await;
            let step = left.min(rate);
            left -= step;
            for (subject, rate) in &self.higher_limits {
                self.charge_step(subject, *rate, step).await;
            }
        }
    }

    async fn charge_step(&self, subject: &Subject, rate: NonZeroU32, count: u64) {
        while let Ok(borrowed) = self.limiter.borrow_tokens(subject, rate, count).await {
            sleep(borrowed.unwrap_or(DEBT_GRACE)).await;
            if borrowed.is_some() {
                return;
            }
        }
    }
}
