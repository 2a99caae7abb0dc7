//! Limit on the work of deciding a request. Whoever writes a policy can make its evaluation slow.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Steps for all decisions about an ordinary request. A step is about one comparison of short texts.
const REQUEST_STEPS: usize = 10_000_000;

/// Further steps for each item of a request: enough for several thousand ordinary patterns.
const ITEM_STEPS: usize = 50_000;

/// Steps that are left for the decisions about one request. Without any, every policy denies.
#[derive(Debug)]
pub struct StepBudget(AtomicUsize);

impl Default for StepBudget {
    fn default() -> Self {
        Self(AtomicUsize::new(REQUEST_STEPS))
    }
}

impl StepBudget {
    /// Creates the budget of one item that shares no steps with others.
    pub(super) const fn of_item() -> Self {
        Self(AtomicUsize::new(ITEM_STEPS))
    }

    /// Adds the steps for items that are decided one by one, such as the keys of `DeleteObjects`.
    pub fn add_items(&self, count: usize) {
        self.0.fetch_add(count * ITEM_STEPS, Ordering::Relaxed);
    }

    /// Restores the steps of a new request, for a request that is decided again.
    pub fn refill(&self) {
        self.0.fetch_max(REQUEST_STEPS, Ordering::Relaxed);
    }

    /// Returns the number of unused steps.
    pub fn left(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn spend(&self, steps: usize) {
        // The decisions about one request do not run in parallel.
        self.0
            .store(self.left().saturating_sub(steps), Ordering::Relaxed);
    }
}
