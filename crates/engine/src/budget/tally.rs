//! Count of the values that are in some state at present.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Number of the living `Counted` values that `add` has returned.
#[derive(Debug, Default)]
pub(super) struct Tally(Arc<AtomicUsize>);

/// Guard that is part of a count until it is dropped.
#[derive(Debug)]
pub(crate) struct Counted(Arc<AtomicUsize>);

impl Tally {
    pub(super) fn add(&self) -> Counted {
        self.0.fetch_add(1, Ordering::SeqCst);
        Counted(Arc::clone(&self.0))
    }

    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}
