//! Count of the values, or of their bytes, that are in some state at present.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Sum of the amounts of the living `Counted` values that `add` has returned.
#[derive(Debug, Default)]
pub(super) struct Tally(Arc<AtomicUsize>);

/// Guard whose amount is part of a count until it is dropped.
#[derive(Debug)]
pub(crate) struct Counted {
    count: Arc<AtomicUsize>,
    amount: usize,
}

impl Tally {
    pub(super) fn add(&self, amount: usize) -> Counted {
        self.0.fetch_add(amount, Ordering::SeqCst);
        let count = Arc::clone(&self.0);
        Counted { count, amount }
    }

    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.count.fetch_sub(self.amount, Ordering::SeqCst);
    }
}
