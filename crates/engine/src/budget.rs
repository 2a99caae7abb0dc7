//! Memory budgets that limit how much object data is buffered at a time.

mod reads;
mod tally;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::metrics::Gauge;
use cairn_runtime::phases::{self, Phase};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) use reads::{GrantedRead, InFlightLimit, ReadBudget, Shares, Turn};
pub(crate) use tally::Counted;

/// Bytes per permit of the semaphore. A reservation has at most 2³² permits, so with one byte per permit it
/// could not exceed 4 GiB.
pub(crate) const UNIT: usize = 1024;

/// Memory budget from which callers reserve bytes. Callers that have to wait are served in order of arrival.
/// Clones share the budget.
#[derive(Debug, Clone)]
pub struct Budget {
    units: Arc<Semaphore>,
    total_units: Arc<AtomicUsize>,
    used: Gauge,
}

/// Error returned when a reservation times out waiting for memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {waited:?} waiting for {wanted_bytes} bytes of memory")]
pub struct BudgetExhausted {
    /// Size of the reservation.
    pub wanted_bytes: usize,
    /// Timeout of the reservation.
    pub waited: Duration,
}

/// Bytes reserved from a `Budget`. Dropping this value releases them.
#[derive(Debug)]
pub struct Reservation {
    permit: OwnedSemaphorePermit,
    /// Matching reservation in a second budget that limits one kind of use, such as reads. See `Budget::cap`.
    cap: Option<OwnedSemaphorePermit>,
    used: Gauge,
}

impl Budget {
    /// Creates a budget of `bytes`. The gauge `used` shows how many of them are reserved.
    pub fn new(bytes: u64, used: Gauge) -> Self {
        let total_units = budget_units(bytes);
        Self {
            units: Arc::new(Semaphore::new(total_units)),
            total_units: Arc::new(total_units.into()),
            used,
        }
    }

    /// Raises the size of the budget to `bytes`, unless it is larger already.
    pub(crate) fn grow_to(&self, bytes: u64) {
        let units = budget_units(bytes);
        let before = self.total_units.fetch_max(units, Ordering::Relaxed);
        self.units.add_permits(units.saturating_sub(before));
    }

    /// Reserves `bytes`, waiting for `timeout` at most. A reservation larger than the budget takes the whole
    /// budget, so that a small budget admits one stripe at a time instead of none.
    ///
    /// # Errors
    /// When the bytes did not become free in time.
    pub async fn take(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Reservation, BudgetExhausted> {
        let _queued = phases::wait(Phase::Queue);
        tokio::time::timeout(timeout, self.acquire(bytes))
            .await
            .map_err(|_| BudgetExhausted {
                wanted_bytes: bytes,
                waited: timeout,
            })
    }

    /// Like `take`, without a timeout.
    async fn acquire(&self, bytes: usize) -> Reservation {
        let units = bytes.div_ceil(UNIT).min(self.total_units());
        let units = u32::try_from(units).expect("the total fits");
        let permit = Arc::clone(&self.units).acquire_many_owned(units).await;
        self.reservation(permit.expect("the semaphore is never closed"))
    }

    /// Reserves `bytes` if they are free and no other reservation waits.
    pub fn try_take(&self, bytes: usize) -> Option<Reservation> {
        let units = u32::try_from(bytes.div_ceil(UNIT).min(self.total_units())).ok()?;
        let permit = Arc::clone(&self.units).try_acquire_many_owned(units);
        permit.ok().map(|permit| self.reservation(permit))
    }

    /// Returns whether memory is scarce: a caller is waiting for memory, or at most a quarter of the budget
    /// is free.
    pub(crate) fn is_scarce(&self) -> bool {
        // This also detects waiting callers: the semaphore assigns all free permits to the first waiter, so
        // none are available.
        self.units.available_permits() <= self.total_units() / 4
    }

    fn total_units(&self) -> usize {
        self.total_units.load(Ordering::Relaxed)
    }

    fn len_bytes(&self) -> usize {
        self.total_units() * UNIT
    }

    fn free_bytes(&self) -> usize {
        self.units.available_permits() * UNIT
    }

    /// Creates a second budget whose size is that of this one divided by `divisor`. Reserving from both limits
    /// how much of this budget one kind of use can take. The second budget is not reported in any gauge.
    fn cap(&self, divisor: u64) -> Self {
        Self::new(self.len_bytes() as u64 / divisor, Gauge::default())
    }

    fn reservation(&self, permit: OwnedSemaphorePermit) -> Reservation {
        self.used.inc_by(units_to_bytes(permit.num_permits()));
        Reservation {
            permit,
            cap: None,
            used: self.used.clone(),
        }
    }
}

impl Reservation {
    /// Ties the reservation to `bytes`. The memory is released when the last clone or slice of the returned
    /// buffer is dropped.
    pub fn attach_to(self, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
        Bytes::from_owner(ReservedBytes {
            bytes,
            _reservation: self,
        })
    }

    /// Moves `bytes` of this reservation into a new reservation, or all of it if less is reserved.
    #[must_use]
    pub fn split(&mut self, bytes: usize) -> Self {
        let part = |permit: &mut OwnedSemaphorePermit| {
            let units = bytes.div_ceil(UNIT).min(permit.num_permits());
            permit.split(units).expect("limited to the permit's size")
        };
        Self {
            permit: part(&mut self.permit),
            cap: self.cap.as_mut().map(part),
            used: self.used.clone(),
        }
    }

    /// Returns the number of reserved bytes.
    pub fn len_bytes(&self) -> usize {
        self.permit.num_permits() * UNIT
    }

    /// Attaches the matching units of a caller's share, so that both are released together.
    pub(crate) fn within_share(mut self, units: OwnedSemaphorePermit) -> Self {
        self.cap = Some(units);
        self
    }

    /// Attaches `cap`, the matching reservation in the limiting budget, so that both are released together.
    fn capped_by(mut self, mut cap: Self) -> Self {
        let all = cap.permit.num_permits();
        self.cap = cap.permit.split(all);
        self
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.used.dec_by(units_to_bytes(self.permit.num_permits()));
    }
}

/// Memory budget for the stripes that are being uploaded, downloaded or copied.
///
/// A write reserves a whole stripe at once, so that writes with half-filled stripes cannot deadlock. While
/// memory is scarce, slow clients lose their reservations: see `receive` for uploads and `Download` for
/// downloads.
///
/// When a stripe is written again after a failure, memory is reserved for it a second time, while its first
/// reservation is still held. If disks become unavailable, this happens to many stripes at once, and their
/// first reservations could fill the whole budget. So retries have a reserve of their own, in addition to the
/// budget.
#[derive(Debug, Clone)]
pub struct StripeBudget {
    common: Budget,
    /// Memory for short writes and single frames, so that they need not queue behind whole stripes.
    short: Budget,
    reads: Arc<ReadBudget>,
    copies: Budget,
    retry_reserve: Budget,
}

/// Data bytes of the widest stripe: 8 cells of 1 MiB.
const STRIPE_LEN_MAX: u64 = 8 * 1024 * 1024;

/// Number of disks for which the limits on data in flight are sized at least.
const DISKS_MIN: usize = 4;

/// Part of the memory for transfers to and from disks that each disk adds. It covers 32 cells of writes, which a hard
/// disk stores in a third of a second. More would only wait in the memory of its node, and run into timeouts.
const TRANSFER_BYTES_PER_DISK: u64 = 64 * 1024 * 1024;

/// Returns the memory for transfers to and from `disk_count` disks, within a budget of `budget_bytes`.
pub(crate) fn transfer_bytes(budget_bytes: u64, disk_count: usize) -> u64 {
    (TRANSFER_BYTES_PER_DISK * disk_count.max(DISKS_MIN) as u64).min(budget_bytes / 2)
}

/// Length in bytes up to which a write counts as short.
const SHORT_WRITE_LEN_MAX: usize = 256 * 1024;

impl StripeBudget {
    /// Creates a budget of `bytes`. The gauge `used` shows how many of them are reserved. An eighth of the
    /// budget is only for short writes and single frames, and a sixteenth only for copies.
    pub fn new(bytes: u64, used: Gauge) -> Self {
        let short = bytes / 8;
        let copies = bytes / 16;
        let common = Budget::new(bytes - short - copies, used.clone());
        let short = Budget::new(short, used.clone());
        Self {
            reads: Arc::new(ReadBudget::new(&common, short.clone())),
            common,
            short,
            copies: Budget::new(copies, used.clone()),
            retry_reserve: Budget::new(STRIPE_LEN_MAX.clamp(bytes / 32, bytes / 2), used),
        }
    }

    /// Returns the main budget, without the parts set aside for short writes, frames, copies and retries.
    pub fn common(&self) -> &Budget {
        &self.common
    }

    /// Returns the budget for downloads.
    pub(crate) fn reads(&self) -> &Arc<ReadBudget> {
        &self.reads
    }

    /// Returns the budget for reading the source of a copy.
    ///
    /// Lock order: a copy reserves from here before it reserves memory for writing, and never the other way
    /// round.
    pub fn copies(&self) -> &Budget {
        &self.copies
    }

    /// Reserves `bytes` for a write, waiting for `timeout` at most. Set `is_retry` if an earlier write of the
    /// same bytes failed; the reserve for retries may then be used.
    ///
    /// # Errors
    /// When no memory became free in time.
    pub async fn take(
        &self,
        bytes: usize,
        timeout: Duration,
        is_retry: bool,
    ) -> Result<Reservation, BudgetExhausted> {
        let is_short = bytes <= SHORT_WRITE_LEN_MAX.min(self.short.len_bytes());
        tokio::select! {
            biased;
            taken = self.common.take(bytes, timeout) => taken,
            taken = self.short.take(bytes, timeout), if is_short => taken,
            taken = self.retry_reserve.take(bytes, timeout), if is_retry => taken,
        }
    }
}

struct ReservedBytes<B> {
    bytes: B,
    _reservation: Reservation,
}

impl<B: AsRef<[u8]>> AsRef<[u8]> for ReservedBytes<B> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

/// Returns the number of units in a budget of `bytes`.
fn budget_units(bytes: u64) -> usize {
    let units = usize::try_from(bytes).unwrap_or(usize::MAX) / UNIT;
    units.clamp(1, Semaphore::MAX_PERMITS.min(u32::MAX as usize))
}

fn units_to_bytes(units: usize) -> i64 {
    i64::try_from(units * UNIT).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn reserved_bytes_are_free_again_when_the_last_slice_is_dropped() {
        let used = Gauge::default();
        let budget = Budget::new(10 * 1024, used.clone());
        let first = budget.take(6 * 1024, SOON).await.unwrap();
        assert_eq!(used.get(), 6 * 1024);
        assert!(budget.take(5 * 1024, SOON).await.is_err());

        let bytes = first.attach_to(vec![7; 100]);
        let piece = bytes.slice(10..20);
        drop(bytes);
        assert!(
            budget.take(5 * 1024, SOON).await.is_err(),
            "a slice holds the reservation"
        );
        drop(piece);
        assert_eq!(used.get(), 0);
        assert!(budget.take(10 * 1024, SOON).await.is_ok());
    }

    #[tokio::test]
    async fn reservation_larger_than_the_budget_takes_the_whole_budget() {
        let budget = Budget::new(4096, Gauge::default());
        let all = budget.take(1 << 30, SOON).await.unwrap();
        assert!(budget.take(1, SOON).await.is_err());
        drop(all);
        assert!(budget.take(1, SOON).await.is_ok());
    }

    #[tokio::test]
    async fn budget_grows_for_a_waiting_caller_but_never_shrinks() {
        let budget = Budget::new(4096, Gauge::default());
        let _all = budget.take(4096, SOON).await.unwrap();
        let mut waiting = std::pin::pin!(budget.acquire(2048));
        assert!(futures::poll!(&mut waiting).is_pending());
        budget.grow_to(8192);
        budget.grow_to(1024);
        let _second = waiting.await;
        assert!(budget.try_take(3072).is_none() && budget.try_take(2048).is_some());
    }

    #[test]
    fn memory_for_transfers_follows_the_budget_and_the_disks() {
        for (budget_mib, disks, transfer_mib) in [
            (64, 4, 32),
            (256, 6, 128),
            (32_768, 1, 256),
            (32_768, 36, 2304),
            (32_768, 3600, 16_384),
        ] {
            assert_eq!(transfer_bytes(budget_mib << 20, disks) >> 20, transfer_mib);
        }
    }

    #[tokio::test]
    async fn split_reservation_is_returned_on_its_own() {
        let used = Gauge::default();
        let budget = Budget::new(8 * 1024, used.clone());
        let mut all = budget.take(6 * 1024, SOON).await.unwrap();
        let part = all.split(2 * 1024);
        drop(all);
        assert_eq!(used.get(), 2 * 1024);
        drop(part);
        assert_eq!(used.get(), 0);
    }

    #[tokio::test]
    async fn short_write_does_not_queue_behind_stripes() {
        const STRIPE: usize = 8 << 20;
        let budget = StripeBudget::new(16 << 20, Gauge::default());
        let _first = budget.take(STRIPE, SOON, false).await.unwrap();
        assert!(!budget.common().is_scarce());
        let mut second = std::pin::pin!(budget.take(STRIPE, Duration::from_mins(1), false));
        assert!(futures::poll!(&mut second).is_pending());
        assert!(budget.common().is_scarce());
        assert!(budget.take(100_000, SOON, false).await.is_ok());
    }
}
