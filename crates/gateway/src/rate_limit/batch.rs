//! Requests that do the work of many, such as `DeleteObjects`.
//!
//! A batch takes its tokens before its work, in the queue of its lowest limit and at half of that rate. So it puts no
//! limit into debt, and single requests go on beside it.

use std::num::NonZeroU32;
use std::time::Duration;

use cairn_runtime::phases::{self, Phase};

use super::limiter::{RateError, RateLimiter, TOKEN_TIMEOUT};
use super::rates::{Rates, Subject};

/// Number of steps in which a batch takes one second's worth of tokens.
const STEPS_PER_RATE: u32 = 10;

/// Pause of a batch that has found a limit used up, in which the other requests get all tokens.
const BACKOFF_INTERVAL: Duration = Duration::from_secs(1);

/// Waits for the tokens of `count` requests. `attempt` is 1 unless the batch is a retry. Cancel safe.
///
/// # Errors
/// The batch has waited too long behind others.
pub(super) async fn admit(
    limiter: &RateLimiter,
    rates: &Rates,
    count: u64,
    attempt: usize,
) -> Result<(), RateError> {
    let limits = rates.of_requests();
    let Some((subject, rate)) = limits.iter().copied().min_by_key(|(_, rate)| *rate) else {
        return Ok(());
    };
    let _queued = phases::wait(Phase::Client);
    let step_len = (rate.get() / STEPS_PER_RATE).max(1).into();
    let reserve = |count| take_step(limiter, &limits, rate, count);
    let queue = limiter.batch_queue(subject, rate);
    // A batch that is too large for the rate alone is admitted with the tokens so far.
    match queue.wait(count, attempt, step_len, reserve).await {
        Some(_) => Ok(()),
        None => Err(limiter.reject(subject).await),
    }
}

/// Takes `count` tokens of each limit, and returns the time until the next step.
async fn take_step(
    limiter: &RateLimiter,
    limits: &[(&Subject, NonZeroU32)],
    lowest_rate: NonZeroU32,
    count: u64,
) -> Duration {
    let mut pause = Duration::from_secs(2 * count) / lowest_rate.get();
    for &(subject, rate) in limits {
        let borrowed = limiter.borrow_tokens(subject, rate, count).await;
        let wait = borrowed.unwrap_or(TOKEN_TIMEOUT);
        if !wait.is_zero() {
            pause = pause.max(wait + BACKOFF_INTERVAL);
        }
    }
    pause
}
