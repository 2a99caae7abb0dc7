//! Requests that do the work of many, such as `DeleteObjects`.
//!
//! A batch takes its tokens before its work, in the queue of its lowest limit and at half of that rate. So it puts no
//! limit into debt, and single requests go on beside it. Each `BatchSender` has a queue of its own.

use std::num::NonZeroU32;
use std::time::Duration;

use cairn_runtime::phases::{self, Phase};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::limiter::{RateError, RateLimiter, TOKEN_TIMEOUT};
use super::owner_of;
use super::rates::{Rates, Subject};
use super::token_queue::TokenQueue;
use crate::authorize::BucketAccess;

/// Number of steps in which a batch takes one second's worth of tokens.
const STEPS_PER_RATE: u32 = 10;

/// Pause of a batch that has found a limit used up, in which the other requests get all tokens.
const BACKOFF_INTERVAL: Duration = Duration::from_secs(1);

/// Number of entries that may wait at any rate: 16 full batches, which hold up to about 32 MiB.
const WAITING_MIN: u32 = 16_000;

/// Maximum number of entries that wait, at a high rate.
const WAITING_MAX: u32 = 128_000;

/// Relation of a batch's caller to the bucket. Callers of one kind cannot delay or crowd out those of another.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum BatchSender {
    /// Bucket's owner with all its users, or the operator.
    Owner,
    /// Any other caller with a signature.
    Guest,
    Anonymous,
}

/// Batches with the same lowest limit and the same kind of sender.
pub(super) struct BatchQueue {
    /// One permit for each entry that may wait. A batch waits with its rows or keys, outside every budget of memory.
    room: Semaphore,
    turns: TokenQueue,
}

impl BatchSender {
    pub(super) fn of(access: &BucketAccess) -> Self {
        match access.caller().identity() {
            None => Self::Anonymous,
            Some(caller) if caller.acts_for_cluster_root() => Self::Owner,
            Some(caller) if owner_of(caller) == access.rules().owner => Self::Owner,
            Some(_) => Self::Guest,
        }
    }
}

impl BatchQueue {
    pub(super) fn new(rate: NonZeroU32) -> Self {
        let room = rate.get().saturating_mul(4).clamp(WAITING_MIN, WAITING_MAX);
        Self {
            room: Semaphore::new(room as usize),
            turns: TokenQueue::default(),
        }
    }

    fn try_enter(&self, count: u64) -> Option<SemaphorePermit<'_>> {
        self.room.try_acquire_many(u32::try_from(count).ok()?).ok()
    }
}

/// Waits for the tokens of `count` requests. `attempt` is 1 unless the batch is a retry. Cancel safe.
///
/// # Errors
/// Too many entries wait already, or the batch has waited too long behind others.
pub(super) async fn admit(
    limiter: &RateLimiter,
    rates: &Rates,
    sender: BatchSender,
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
    let queue = limiter.batch_queue(subject, rate, sender);
    let Some(place) = queue.try_enter(count) else {
        return Err(limiter.reject(subject).await);
    };
    // A batch that is too large for the rate alone is admitted with the tokens so far.
    let taken = queue.turns.wait(count, attempt, step_len, reserve).await;
    drop(place);
    match taken {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_batches_are_bounded_at_any_rate() {
        for (rate, expected) in [(1, 16), (10_000, 40), (u32::MAX, 128)] {
            let queue = BatchQueue::new(NonZeroU32::new(rate).unwrap());
            let places: Vec<_> = std::iter::from_fn(|| queue.try_enter(1000)).collect();
            assert_eq!(places.len(), expected);
            drop(places);
            assert!(queue.try_enter(1000).is_some());
        }
    }
}
