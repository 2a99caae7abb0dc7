//! Judges whether a part of the store is ill: a disk, a node or a link that runs, but does not do its work.
//!
//! Heartbeats cannot show that, so the judgement rests on the work itself, in three steps:
//!
//! 1. [`Operations`] measures the part's *delay*: the age of its oldest operation that has not returned.
//! 2. [`is_late`] compares that delay with the [`Peak`]s of the part's equals, so that a load which slows all of them
//!    condemns none.
//! 3. [`Condition`] turns the results into a state that does not flap.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::{Mutex, SharedClock};

/// Delay at which a part is late whatever its equals manage. It leaves the status time to name the part within
/// half a minute.
pub const HUNG_TIMEOUT: Duration = Duration::from_secs(20);

/// Factor by which a late part's delay exceeds the median delay of its equals.
const LATE_FACTOR: u32 = 4;

/// Time for which an ill part must not be late before it counts as well. Each relapse doubles it.
const RECOVERY_MIN_GRACE: Duration = Duration::from_secs(10);
const RECOVERY_MAX_GRACE: Duration = Duration::from_secs(160);

/// Time after a recovery in which a new illness counts as a relapse.
const RELAPSE_TIMEOUT: Duration = Duration::from_mins(5);

/// Time for which a [`Peak`] keeps a delay, at least.
const PEAK_INTERVAL: Duration = Duration::from_secs(10);

/// Number of tables over which the threads are spread, so that they rarely share a lock.
const TABLES: usize = 16;

/// Running operations of one part. Clones share them.
#[derive(Clone)]
pub struct Operations(Arc<[Arc<OperationTable>; TABLES]>);

struct OperationTable {
    clock: SharedClock,
    running: Mutex<RunningOperations>,
}

#[derive(Default)]
struct RunningOperations {
    next_number: u64,
    /// Start of each operation on the monotonic clock, by a number that grows with it.
    starts: BTreeMap<u64, Duration>,
}

/// Guard of one operation, which runs until the guard is dropped.
#[must_use = "the operation ends when the guard is dropped"]
pub struct Operation {
    table: Arc<OperationTable>,
    number: u64,
}

/// Longest delay of the last 10 to 20 s, which stands for a part among the equals of another. Its delay at one instant
/// would not do: that is short at the start of each operation, however long they all take.
#[derive(Debug, Clone, Copy, Default)]
pub struct Peak {
    earlier: Duration,
    latest: Duration,
    latest_since: Duration,
}

/// State of one part over time. All times are on the monotonic clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Condition {
    ill_since: Option<Duration>,
    /// First of the latest checks in a row that did not find the ill part late.
    prompt_since: Option<Duration>,
    recovered_at: Option<Duration>,
    /// Time for which the part must be prompt to recover from its latest illness.
    recovery_grace: Duration,
}

/// Change of a [`Condition`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The part was well, and is late.
    FellIll,
    /// The part was ill, and has not been late for long enough.
    Recovered,
}

impl Operations {
    /// Creates the record of a part without running operations.
    pub fn new(clock: &SharedClock) -> Self {
        Self(Arc::new(std::array::from_fn(|_| {
            Arc::new(OperationTable {
                clock: clock.clone(),
                running: Mutex::default(),
            })
        })))
    }

    /// Records the start of an operation. Cost: one short lock here, and one at the end.
    pub fn begin(&self) -> Operation {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static TABLE_INDEX: usize = THREADS.fetch_add(1, Ordering::Relaxed) % TABLES;
        }
        let table = TABLE_INDEX.with(|index| self.0.get(*index));
        let table = Arc::clone(table.expect("the index is below the number of tables"));
        let start = table.clock.monotonic();
        let mut running = table.running.lock();
        let number = running.next_number;
        running.next_number += 1;
        running.starts.insert(number, start);
        drop(running);
        Operation { table, number }
    }

    /// Returns the age of the oldest running operation, or zero if none runs. Never waits for the part.
    pub fn delay(&self) -> Duration {
        let delays = self.0.iter().filter_map(|table| {
            let oldest = *table.running.lock().starts.values().next()?;
            Some(table.clock.monotonic().saturating_sub(oldest))
        });
        delays.max().unwrap_or_default()
    }
}

impl std::fmt::Debug for Operations {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Operations(delay: {:?})", self.delay())
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        self.table.running.lock().starts.remove(&self.number);
    }
}

/// Whether a part with this delay is late: the delay has reached `grace` and is far above the median delay of the
/// part's equals, or it has reached [`HUNG_TIMEOUT`]. `equals` leaves out the part itself, and those that are ill:
/// they get no work, so they seem prompt.
pub fn is_late(
    delay: Duration,
    grace: Duration,
    equals: impl IntoIterator<Item = Duration>,
) -> bool {
    if delay < grace {
        return false;
    }
    let mut equals: Vec<Duration> = equals.into_iter().collect();
    equals.sort_unstable();
    // The lower median, so that one prompt equal of two is enough.
    let median = equals.get(equals.len().saturating_sub(1) / 2);
    delay >= HUNG_TIMEOUT || median.is_some_and(|median| delay / LATE_FACTOR >= *median)
}

impl Peak {
    /// Records a delay at a time of the monotonic clock. Earlier delays expire only here.
    pub fn record(&mut self, delay: Duration, now: Duration) {
        if now.saturating_sub(self.latest_since) >= PEAK_INTERVAL {
            self.earlier = std::mem::take(&mut self.latest);
            self.latest_since = now;
        }
        self.latest = self.latest.max(delay);
    }

    /// Returns the longest delay.
    pub fn get(&self) -> Duration {
        self.earlier.max(self.latest)
    }
}

impl Condition {
    /// Records the result of a check. Returns `Some` only for the check that changes the state.
    pub fn record(&mut self, now: Duration, is_late: bool) -> Option<Change> {
        if is_late {
            self.prompt_since = None;
            return (!self.is_ill()).then(|| self.fall_ill(now));
        }
        self.ill_since?;
        let prompt_since = *self.prompt_since.get_or_insert(now);
        if now.saturating_sub(prompt_since) < self.recovery_grace {
            return None;
        }
        self.ill_since = None;
        self.recovered_at = Some(now);
        Some(Change::Recovered)
    }

    /// Whether the part was late, and has not recovered since.
    pub const fn is_ill(&self) -> bool {
        self.ill_since.is_some()
    }

    /// Whether the part is ill, and an operation with this delay has been running since before that. Such a part is
    /// still late, whatever its equals manage.
    pub fn is_stuck(&self, now: Duration, delay: Duration) -> bool {
        (self.ill_since).is_some_and(|since| delay > now.saturating_sub(since))
    }

    /// Returns the time of the check at which the part fell ill, or `None` if it is well.
    pub const fn ill_since(&self) -> Option<Duration> {
        self.ill_since
    }

    fn fall_ill(&mut self, now: Duration) -> Change {
        let is_relapse = self
            .recovered_at
            .is_some_and(|recovered_at| now < recovered_at + RELAPSE_TIMEOUT);
        self.recovery_grace = if is_relapse {
            (self.recovery_grace * 2).min(RECOVERY_MAX_GRACE)
        } else {
            RECOVERY_MIN_GRACE
        };
        self.ill_since = Some(now);
        Change::FellIll
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::time::Timestamp;

    use super::*;
    use crate::ManualClock;

    const fn secs(secs: u64) -> Duration {
        Duration::from_secs(secs)
    }

    #[test]
    fn operation_that_has_not_returned_counts_from_its_start() {
        let clock = ManualClock::new(Timestamp::from_millis(0));
        let operations = Operations::new(&(clock.clone() as SharedClock));
        let hung = std::thread::scope(|scope| scope.spawn(|| operations.begin()).join().unwrap());
        clock.advance(secs(3));
        drop(operations.begin());
        let younger = operations.begin();
        clock.advance(secs(1));
        assert_eq!(operations.delay(), secs(4));
        drop(hung);
        assert_eq!(operations.delay(), secs(1));
        drop(younger);
        assert_eq!(operations.delay(), Duration::ZERO);
    }

    #[test]
    fn part_is_late_only_if_its_equals_do_far_better_or_it_hangs() {
        let cases: &[(u64, &[u64], bool)] = &[
            (1, &[0, 0], false),
            (2, &[0, 0], true),
            (4, &[9, 1], true),
            (8, &[3, 5], false),
            (8, &[8, 0, 0, 0, 8], true),
            (8, &[0, 6, 7], false),
            (19, &[], false),
            (20, &[], true),
            (20, &[20, 20], true),
        ];
        for (delay, equals, expected) in cases {
            let late = is_late(secs(*delay), secs(2), equals.iter().copied().map(secs));
            assert_eq!(late, *expected, "{delay} s beside {equals:?}");
        }
    }

    /// Lets a part fall ill at `now`, and returns the seconds that its recovery takes.
    fn recovery_secs(condition: &mut Condition, now: &mut u64) -> u64 {
        assert_eq!(condition.record(secs(*now), true), Some(Change::FellIll));
        let start = *now;
        while condition.record(secs(*now), false).is_none() {
            *now += 1;
        }
        *now - start
    }

    #[test]
    fn each_relapse_doubles_the_recovery_until_the_part_stays_well() {
        let mut condition = Condition::default();
        let mut now = 0;
        let times = [(); 6].map(|()| recovery_secs(&mut condition, &mut now));
        assert_eq!(times, [10, 20, 40, 80, 160, 160]);
        now += 300;
        assert_eq!(recovery_secs(&mut condition, &mut now), 10);
    }

    #[test]
    fn part_that_is_late_now_and_then_stays_ill() {
        let mut condition = Condition::default();
        let changes: Vec<Change> = (0..100)
            .filter_map(|now| condition.record(secs(now), now % 9 == 0))
            .collect();
        assert_eq!(changes, [Change::FellIll]);
        assert_eq!(condition.ill_since(), Some(Duration::ZERO));
    }
}
