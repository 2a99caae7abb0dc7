//! Division of memory and of the disks' time among downloads, whose clients may consume the data arbitrarily slowly.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cairn_runtime::metrics::Gauge;
use tokio::sync::Notify;

use super::tally::{Counted, Tally};
use super::{Budget, DISKS_MIN, Reservation, STRIPE_LEN_MAX, UNIT};

/// Bytes in flight that each disk adds to an `InFlightLimit`. A hard disk reads them in a quarter of a second, even
/// with a seek for each cell. More would only wait in the memory of its node, and run into timeouts.
const IN_FLIGHT_LEN_PER_DISK: usize = 16 * 1024 * 1024;

/// Memory budget for data that has been read from disks but not yet consumed by clients.
///
/// Any number of clients can be slow at once, and neither writes nor other reads should wait for them:
///
/// - Reads take at most half of the common budget, so that some is always left for writes.
/// - Three quarters of that half are divided evenly among the downloads: see `Shares`. A download reads ahead of its
///   client only within its share, and only while no other download waits.
/// - A download that cannot start its next read waits for its `Turn`, in the order of arrival.
/// - While slow clients or writes keep the turns from getting memory, the waiting downloads read one frame at a time,
///   from a separate budget. They do not while the disks are the limit, because frames would take their time in seeks.
/// - At most a fifth of the common budget is lent to connections, which keep it until their clients have read
///   the data. All other memory can be taken back from a slow client: see `Download`.
///
/// Lock order: an in-flight limit, `cap`, `common`. The memory of a frame is released without any of them, so reads
/// cannot deadlock.
#[derive(Debug)]
pub(crate) struct ReadBudget {
    common: Budget,
    /// Limit on the part of `common` that reads hold.
    cap: Budget,
    /// Limit on the read memory that is lent to connections, from where it cannot be reclaimed.
    loans: Budget,
    frames: Budget,
    first_limit: Budget,
    later_limit: Budget,
    /// Limit on the frames in flight that are read instead of waiting for a turn: one `UNIT` for each disk.
    frame_limit: Budget,
    /// Bytes that downloads have requested from disks and not received.
    reading_bytes: Tally,
    disk_count: AtomicUsize,
    /// Downloads that have a share of the memory.
    downloads: Tally,
    /// Downloads whose clients are waiting for bytes.
    waiting_downloads: Tally,
    /// Turns that have waited too long for memory.
    blocked_turns: Tally,
    turn_is_blocked: Notify,
}

/// Limit on the bytes that are requested from disks and have not arrived, with its queue of waiting reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlightLimit {
    /// First read of each download, so that short downloads do not queue behind the turns of long ones.
    First,
    /// All other reads.
    Later,
}

/// Permission to start a read.
#[derive(Debug)]
pub(crate) struct GrantedRead {
    pub(crate) memory: Reservation,
    /// Room in an in-flight limit, to be dropped when the disks have replied; `None` if the read needs only one frame.
    pub(crate) limit: Option<Reservation>,
}

/// Wait for a `GrantedRead`, without a timeout. It keeps its place in the queue until it is dropped.
pub(crate) type Turn = Pin<Box<dyn Future<Output = GrantedRead> + Send + Sync>>;

/// Present limits of one download, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shares {
    /// Even share of the memory among all downloads.
    pub(crate) memory: usize,
    /// Even share of an in-flight limit among the downloads whose clients are waiting.
    pub(crate) in_flight: usize,
    /// Size of a whole in-flight limit.
    pub(crate) limit: usize,
    /// Even share of an in-flight limit among all disks.
    pub(crate) per_disk: usize,
}

impl ReadBudget {
    /// Creates a read budget that takes stripes and cells from `common`, and single frames from `frames`.
    pub(super) fn new(common: &Budget, frames: Budget) -> Self {
        let budget = Self {
            cap: common.cap(2),
            loans: common.cap(5),
            common: common.clone(),
            frames,
            first_limit: Budget::new(0, Gauge::default()),
            later_limit: Budget::new(0, Gauge::default()),
            frame_limit: Budget::new(0, Gauge::default()),
            reading_bytes: Tally::default(),
            disk_count: AtomicUsize::new(0),
            downloads: Tally::default(),
            waiting_downloads: Tally::default(),
            blocked_turns: Tally::default(),
            turn_is_blocked: Notify::new(),
        };
        budget.set_disk_count(1);
        budget
    }

    /// Raises the in-flight limits for this number of disks. Returns whether the number has changed.
    pub(crate) fn set_disk_count(&self, count: usize) -> bool {
        if self.disk_count.load(Ordering::Relaxed) == count {
            return false;
        }
        self.disk_count.store(count, Ordering::Relaxed);
        let len = IN_FLIGHT_LEN_PER_DISK.saturating_mul(count.max(DISKS_MIN));
        let len = len.min(self.divided_len()) as u64;
        self.first_limit.grow_to(len);
        self.later_limit.grow_to(len);
        self.frame_limit
            .grow_to((count.max(DISKS_MIN) * UNIT) as u64);
        true
    }

    /// Gives a download a share of the memory.
    pub(crate) fn add_download(&self) -> Counted {
        self.downloads.add(1)
    }

    /// Records that the client of a download is waiting for bytes.
    pub(crate) fn add_waiting_download(&self) -> Counted {
        self.waiting_downloads.add(1)
    }

    /// Records that `bytes` are requested from disks.
    pub(crate) fn add_read(&self, bytes: usize) -> Counted {
        self.reading_bytes.add(bytes)
    }

    /// Returns the limits of a download that does not count as waiting.
    pub(crate) fn shares(&self) -> Shares {
        let limit = self.later_limit.len_bytes();
        Shares {
            memory: self.divided_len() / self.downloads.count().max(1),
            in_flight: limit / (self.waiting_downloads.count() + 1),
            limit,
            per_disk: limit / self.disk_count.load(Ordering::Relaxed).max(1),
        }
    }

    /// Grants a read of `bytes` if no other read waits, and a quarter of the memory for reads stays free.
    pub(crate) fn try_take(&self, limit: InFlightLimit, bytes: usize) -> Option<GrantedRead> {
        if bytes > self.spare_len() {
            return None;
        }
        let limit = self.limit(limit).try_take(bytes)?;
        let cap = self.cap.try_take(bytes)?;
        Some(GrantedRead {
            memory: self.common.try_take(bytes)?.capped_by(cap),
            limit: Some(limit),
        })
    }

    /// Returns the turn for a read of `bytes`, which joins the queue when it is first polled. The turn counts as
    /// blocked once it has room in its in-flight limit, has waited for memory for `patience`, and the disks have little
    /// to do.
    pub(crate) fn turn(
        self: &Arc<Self>,
        limit: InFlightLimit,
        bytes: usize,
        patience: Duration,
    ) -> Turn {
        let budget = Arc::clone(self);
        Box::pin(async move {
            let limit = Some(budget.limit(limit).acquire(bytes).await);
            let mut memory = pin!(async {
                let cap = budget.cap.acquire(bytes).await;
                budget.common.acquire(bytes).await.capped_by(cap)
            });
            loop {
                if let Ok(memory) = tokio::time::timeout(patience, &mut memory).await {
                    return GrantedRead { memory, limit };
                }
                if budget.reading_bytes.count() < budget.later_limit.len_bytes() / 4 {
                    break;
                }
            }
            let _blocked = budget.blocked_turns.add(1);
            budget.turn_is_blocked.notify_waiters();
            let memory = memory.await;
            GrantedRead { memory, limit }
        })
    }

    /// Like `take_frame`, for a download that waits for its turn. First waits until any turn is blocked. Cancel safe.
    ///
    /// A download does not use its turn while it waits for a frame. Without the limit on these frames, they would fill
    /// the queues of slow disks, and the unused turns would keep the others blocked.
    pub(crate) async fn take_frame_if_blocked(&self, bytes: usize) -> GrantedRead {
        let limit = loop {
            self.await_blocked_turn().await;
            let limit = self.frame_limit.acquire(UNIT).await;
            if self.blocked_turns.count() > 0 {
                break limit;
            }
        };
        GrantedRead {
            memory: self.frames.acquire(bytes).await,
            limit: Some(limit),
        }
    }

    /// Waits until any turn is blocked. Cancel safe.
    async fn await_blocked_turn(&self) {
        // The future receives notifications from its creation on.
        let notified = self.turn_is_blocked.notified();
        if self.blocked_turns.count() == 0 {
            notified.await;
        }
    }

    /// Waits for the memory of one frame, which needs `bytes`. Has no timeout. Cancel safe.
    pub(crate) async fn take_frame(&self, bytes: usize) -> GrantedRead {
        GrantedRead {
            memory: self.frames.acquire(bytes).await,
            limit: None,
        }
    }

    /// Reserves `bytes` of the allowance for buffers that are lent to connections. Returns `None` if too
    /// little of it is left.
    pub(crate) fn try_lend(&self, bytes: usize) -> Option<Reservation> {
        self.loans.try_take(bytes)
    }

    /// Returns whether memory for reads is scarce: either the common budget is scarce, or reads already hold
    /// so much that a stripe of the maximum size could not be read ahead.
    pub(crate) fn is_scarce(&self) -> bool {
        self.common.is_scarce() || (self.spare_len() as u64) < STRIPE_LEN_MAX
    }

    /// Returns the bytes that are divided among the downloads.
    fn divided_len(&self) -> usize {
        self.cap.len_bytes() / 4 * 3
    }

    /// Returns the part of `divided_len` that is free.
    fn spare_len(&self) -> usize {
        let kept_len = self.cap.len_bytes() / 4;
        self.cap.free_bytes().saturating_sub(kept_len)
    }

    fn limit(&self, limit: InFlightLimit) -> &Budget {
        match limit {
            InFlightLimit::First => &self.first_limit,
            InFlightLimit::Later => &self.later_limit,
        }
    }
}

impl GrantedRead {
    /// Moves `bytes` of the permission into a new one, or all of it if less is granted.
    pub(crate) fn split(&mut self, bytes: usize) -> Self {
        Self {
            memory: self.memory.split(bytes),
            limit: self.limit.as_mut().map(|limit| limit.split(bytes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::budget::StripeBudget;

    const MIB: usize = 1024 * 1024;
    const STRIPE: usize = 4 * MIB;
    const PATIENCE: Duration = Duration::from_millis(300);

    #[test]
    fn shares_follow_the_memory_the_disks_and_the_downloads() {
        // The budget of the engine and the shares are in MiB.
        for (budget, disks, downloads, memory, in_flight) in [
            (64, 4, 1, 9, 9),
            (256, 6, 1, 39, 39),
            (256, 6, 4, 9, 9),
            (32_768, 6, 4, 1248, 24),
            (32_768, 3600, 256, 19, 19),
        ] {
            let budget = StripeBudget::new((budget << 20) / 2, Gauge::default());
            let reads = budget.reads();
            reads.set_disk_count(disks);
            let _all: Vec<_> = (0..downloads).map(|_| reads.add_download()).collect();
            let others = (1..downloads).map(|_| reads.add_waiting_download());
            let _others: Vec<_> = others.collect();
            let shares = reads.shares();
            assert_eq!(shares.memory / MIB, memory);
            assert_eq!(shares.in_flight / MIB, in_flight);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn busy_disks_serve_turns_in_order_and_first_reads_at_once() {
        let budget = StripeBudget::new(128 * MIB as u64, Gauge::default());
        let reads = budget.reads();
        let take = || reads.try_take(InFlightLimit::Later, STRIPE);
        let mut started: Vec<_> = std::iter::from_fn(take).collect();
        let mut first = reads.turn(InFlightLimit::Later, STRIPE, PATIENCE);
        let mut second = reads.turn(InFlightLimit::Later, STRIPE, PATIENCE);
        let waiting = async {
            tokio::select! {
                biased;
                _ = &mut first => {}
                _ = &mut second => {}
                () = reads.await_blocked_turn() => {}
            }
        };
        assert!(tokio::time::timeout(10 * PATIENCE, waiting).await.is_err());
        let new = reads
            .turn(InFlightLimit::First, STRIPE, PATIENCE)
            .now_or_never();
        assert!(new.is_some());
        drop(new);

        started.pop();
        assert!(take().is_none() && futures::poll!(&mut second).is_pending());
        assert!(first.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clients_block_turns_but_leave_memory_for_frames_and_writes() {
        let used = Gauge::default();
        let budget = StripeBudget::new(128 * MIB as u64, used.clone());
        let reads = budget.reads();
        let take = || {
            reads
                .turn(InFlightLimit::Later, STRIPE, PATIENCE)
                .now_or_never()
        };
        let mut kept: Vec<_> = std::iter::from_fn(take).map(|read| read.memory).collect();
        assert_eq!(kept.len(), 13);
        let mut turn = reads.turn(InFlightLimit::Later, STRIPE, PATIENCE);
        let mut frame = async || {
            tokio::select! {
                _ = &mut turn => panic!("no memory is free"),
                frame = reads.take_frame_if_blocked(64 * 1024) => Some(frame),
                () = tokio::time::sleep(10 * PATIENCE) => None,
            }
        };
        let at_disks = reads.add_read(4 * STRIPE);
        assert!(frame().await.is_none(), "the disks are the limit");
        drop(at_disks);
        let mut frames = Vec::new();
        while let Some(granted) = frame().await {
            frames.push(granted);
        }
        assert_eq!(frames.len(), DISKS_MIN);
        drop(frames);
        assert!(budget.common().try_take(16 * MIB).is_some());

        kept.pop();
        drop(turn.await);
        assert!(reads.await_blocked_turn().now_or_never().is_none());
        drop(kept);
        assert_eq!(used.get(), 0);
    }
}
