//! Limit on hedged reads.

use cairn_runtime::Mutex;

/// Number of normal reads that it takes to earn one token. Each token allows one hedged read.
const READS_PER_HEDGE: u32 = 10;

/// Maximum number of hedged reads in a burst. This covers eight late cells even in the widest stripes, where
/// eight other cells are needed to decode one.
const BURST: u32 = 64;

/// Token bucket that limits hedged reads. When a cell is late, hedged reads request other cells of its stripe
/// instead, and each of them takes a token. Every normal read adds a tenth of a token.
///
/// Without the limit, an overload would sustain itself. When all disks are late, every late read would cause
/// up to eight others, and the disks would become later still.
#[derive(Debug)]
pub(crate) struct HedgeBudget {
    /// Available tokens, counted in tenths of a token.
    tokens: Mutex<u32>,
}

impl HedgeBudget {
    /// Creates a budget with the maximum number of tokens.
    pub(crate) fn new() -> Self {
        Self {
            tokens: Mutex::new(BURST * READS_PER_HEDGE),
        }
    }

    /// Adds a tenth of a token for a normal read.
    pub(super) fn add_read(&self) {
        self.with(|tokens| *tokens = (*tokens + 1).min(BURST * READS_PER_HEDGE));
    }

    /// Takes tokens for `count` hedged reads, and returns whether there were enough. If not, takes none,
    /// because decoding needs all of these reads.
    pub(super) fn try_take(&self, count: usize) -> bool {
        let price = u32::try_from(count)
            .unwrap_or(u32::MAX)
            .saturating_mul(READS_PER_HEDGE);
        self.with(|tokens| match tokens.checked_sub(price) {
            Some(rest) => {
                *tokens = rest;
                true
            }
            None => false,
        })
    }

    fn with<T>(&self, change: impl FnOnce(&mut u32) -> T) -> T {
        change(&mut self.tokens.lock())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_read_in_ten_may_be_hedged_and_a_burst_at_once() {
        let hedges = HedgeBudget::new();
        assert!(hedges.try_take(8) && hedges.try_take(56));
        assert!(!hedges.try_take(1));
        for _ in 0..19 {
            hedges.add_read();
        }
        assert!(!hedges.try_take(2), "all or none");
        hedges.add_read();
        assert!(hedges.try_take(2) && !hedges.try_take(1));
        for _ in 0..10_000 {
            hedges.add_read();
        }
        assert!(!hedges.try_take(65) && hedges.try_take(64));
    }
}
