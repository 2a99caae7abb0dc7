//! Memory budget for downloads, whose clients may consume the data arbitrarily slowly.

use std::time::Duration;

use super::{Budget, BudgetExhausted, Reservation, STRIPE_LEN_MAX, UNIT};

/// Time that a read waits for enough memory for a whole cell before it falls back to a single frame. Fast
/// clients release memory all the time, so this short wait is often enough.
const CELL_WAIT_TIMEOUT: Duration = Duration::from_millis(100);

/// Memory budget for data that has been read from disks but not yet consumed by clients.
///
/// Any number of clients can be slow at once, and neither writes nor other reads should wait for them:
///
/// - Reads take at most half of the common budget, so that some is always left for writes.
/// - While half of that share is free, a read gets memory for whole stripes, and may read ahead of its
///   client. Otherwise it gets memory for one cell at a time and does not read ahead.
/// - When there is not even memory for a cell, a read gets memory for one frame at a time, from a separate
///   budget.
/// - At most a fifth of the common budget is lent to connections, which keep it until their clients have read
///   the data. All other memory can be taken back from a slow client: see `Download`.
///
/// A read that holds memory for a frame never waits for memory that another waiting read holds, so reads
/// cannot deadlock.
#[derive(Debug, Clone)]
pub struct ReadBudget {
    common: Budget,
    /// Limit on the part of `common` that reads hold.
    cap: Budget,
    /// Limit on the read memory that is lent to connections, from where it cannot be reclaimed.
    loans: Budget,
    frames: Budget,
}

/// Amount of data that a reservation from `ReadBudget::take` covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantedRead {
    /// The requested cell.
    Cell,
    /// One frame of the requested cell.
    Frame,
}

impl ReadBudget {
    /// Creates a read budget that takes stripes and cells from `common`, and single frames from `frames`.
    pub(super) fn new(common: &Budget, frames: Budget) -> Self {
        Self {
            cap: common.cap(2),
            loans: common.cap(5),
            common: common.clone(),
            frames,
        }
    }

    /// Reserves `bytes` if they are free, and at least half of the limit for reads stays free.
    pub fn try_take(&self, bytes: usize) -> Option<Reservation> {
        let cap = self.cap.try_take_of_half(bytes)?;
        Some(self.common.try_take(bytes)?.capped_by(cap))
    }

    /// Reserves `bytes` of the allowance for buffers that are lent to connections. Returns `None` if too
    /// little of it is left.
    pub(crate) fn try_lend(&self, bytes: usize) -> Option<Reservation> {
        self.loans.try_take(bytes)
    }

    /// Returns whether memory for reads is scarce: either the common budget is scarce, or reads already hold
    /// so much that a stripe of the maximum size could not be read ahead.
    pub(crate) fn is_scarce(&self) -> bool {
        let free = self.cap.units.available_permits();
        let plentiful = free.saturating_sub(self.cap.total_units / 2) * UNIT;
        self.common.is_scarce() || (plentiful as u64) < STRIPE_LEN_MAX
    }

    /// Reserves memory for a cell of `cell_len` bytes, or for one of its frames if there is not enough for
    /// the cell. Waits for `timeout` at most. Set `is_scarce` if the previous call got only a frame; this
    /// call then skips the initial wait for a whole cell.
    ///
    /// # Errors
    /// When no memory became free in time.
    pub async fn take(
        &self,
        (cell_len, frame_len): (usize, usize),
        timeout: Duration,
        is_scarce: bool,
    ) -> Result<(Reservation, GrantedRead), BudgetExhausted> {
        let frame = async {
            if !is_scarce {
                tokio::time::sleep(CELL_WAIT_TIMEOUT).await;
            }
            self.frames.take(frame_len, timeout).await
        };
        tokio::select! {
            biased;
            cell = self.take_cell(cell_len, timeout) => Ok((cell?, GrantedRead::Cell)),
            frame = frame => Ok((frame?, GrantedRead::Frame)),
        }
    }

    async fn take_cell(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Reservation, BudgetExhausted> {
        let taking = async {
            let cap = self.cap.take(bytes, timeout).await?;
            Ok(self.common.take(bytes, timeout).await?.capped_by(cap))
        };
        let exhausted = BudgetExhausted {
            wanted_bytes: bytes,
            waited: timeout,
        };
        let taken = tokio::time::timeout(timeout, taking).await;
        taken.unwrap_or(Err(exhausted))
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::metrics::Gauge;

    use super::*;
    use crate::budget::StripeBudget;

    const MIB: usize = 1024 * 1024;
    const FRAME: usize = 64 * 1024;
    const STRIPE: usize = 4 * MIB;
    const TIMEOUT: Duration = Duration::from_millis(300);

    #[tokio::test]
    async fn slow_readers_get_cells_then_frames_and_leave_memory_for_writes() {
        let used = Gauge::default();
        let budget = StripeBudget::new(128 * MIB as u64, used.clone());
        let reads = budget.reads();
        let mut kept = Vec::new();
        while let Some(reservation) = reads.try_take(STRIPE) {
            kept.push(reservation);
        }
        assert!(kept.len() >= 4, "{}", kept.len());
        let mut cells = 0;
        let mut frames = 0;
        let mut is_scarce = false;
        while let Ok((reservation, granted)) = reads.take((MIB, FRAME), TIMEOUT, is_scarce).await {
            match granted {
                GrantedRead::Cell => cells += 1,
                GrantedRead::Frame => frames += 1,
            }
            is_scarce = granted == GrantedRead::Frame;
            kept.push(reservation);
        }
        assert!(cells >= 16, "{cells}");
        assert!(frames >= 256, "{frames}");
        // Writes still get memory.
        assert!(budget.common().try_take(16 * MIB).is_some());
        // A read gets memory as soon as another read returns the memory of a frame.
        kept.pop();
        let (_, granted) = reads.take((MIB, FRAME), TIMEOUT, false).await.unwrap();
        assert_eq!(granted, GrantedRead::Frame);
        drop(kept);
        assert_eq!(used.get(), 0);
        assert!(reads.try_take(STRIPE).is_some());
    }

    #[tokio::test]
    async fn read_gets_a_whole_cell_if_one_becomes_free_soon() {
        let budget = StripeBudget::new(128 * MIB as u64, Gauge::default());
        let reads = budget.reads();
        let mut kept = Vec::new();
        while let (reservation, GrantedRead::Cell) =
            reads.take((MIB, FRAME), TIMEOUT, false).await.unwrap()
        {
            kept.push(reservation);
        }
        let taking = reads.take((MIB, FRAME), TIMEOUT, false);
        let returning = async {
            tokio::time::sleep(CELL_WAIT_TIMEOUT / 2).await;
            kept.pop();
        };
        let (taken, ()) = tokio::join!(taking, returning);
        assert_eq!(taken.unwrap().1, GrantedRead::Cell);
    }
}
