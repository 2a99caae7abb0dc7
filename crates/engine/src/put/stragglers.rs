//! Rules for how long a write waits for late shards (stragglers).
//!
//! A write normally waits for all shards, but it leaves out failed and late shards if it can do without them: the
//! others form a write quorum, or they suffice to write the blob again to other disks. So a slow disk delays a
//! write only briefly, and never compromises its durability.
//!
//! A shard is late once it has taken three times as long as the median shard of the write, within these
//! bounds:
//!
//! - normally at least `grace`, because every disk stalls now and then when it has much data to sync
//! - between `min_grace` and `grace` if all missing shards are on *suspect* disks: disks that are known to be
//!   late or slow

use std::time::Duration;

use cairn_cluster_client::shards::LATE_GRACE;
use cairn_runtime::SharedClock;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

/// Interval at which a write that waits for late shards checks again whether it can do without them.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Limits on how long a write waits for late shards, measured from the start of each step (offer, send a
/// stripe, sync).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StragglerLimits {
    /// Minimum wait for a suspect disk.
    pub min_grace: Duration,
    /// Maximum wait for a suspect disk, and minimum wait for any other.
    pub grace: Duration,
    /// Maximum wait for shards that the write cannot do without.
    pub quorum_timeout: Duration,
}

impl Default for StragglerLimits {
    fn default() -> Self {
        Self {
            min_grace: Duration::from_millis(250),
            grace: LATE_GRACE,
            quorum_timeout: Duration::from_secs(30),
        }
    }
}

impl StragglerLimits {
    /// Returns how long after the start of the step the unfinished shards count as late. Returns `None` until
    /// half of the `expected` shards have succeeded, because the median is not known until then.
    ///
    /// `waits` lists how long each successful shard took, in ascending order. `is_suspect` is true if the
    /// disks of all unfinished shards are suspect.
    fn late_after(
        &self,
        waits: &[Duration],
        expected: usize,
        is_suspect: bool,
    ) -> Option<Duration> {
        let median = waits.get(expected.div_ceil(2).checked_sub(1)?)?;
        let late = *median * 3;
        Some(if is_suspect {
            late.clamp(self.min_grace, self.grace)
        } else {
            late.max(self.grace)
        })
    }
}

/// Results of one step for all shards of a write. A shard in neither list did not finish in time.
#[derive(Debug)]
pub(super) struct ShardResults<T, E> {
    pub(super) succeeded: Vec<(u8, T)>,
    pub(super) failed: Vec<(u8, E)>,
    /// Whether the wait ended because shards were late. Otherwise all finished, or a quorum was impossible.
    pub(super) has_stragglers: bool,
}

impl<T, E> ShardResults<T, E> {
    pub(super) fn has_succeeded(&self, shard: u8) -> bool {
        self.succeeded.iter().any(|(done, _)| *done == shard)
    }

    pub(super) fn has_failed(&self, shard: u8) -> bool {
        self.failed.iter().any(|(failed, _)| *failed == shard)
    }
}

/// Waits until all futures in `pending`, one per shard, have finished or the remaining ones are late.
///
/// Until `quorum` shards have succeeded and `may_go_on` accepts the results, the others count as late only after
/// `quorum_timeout`. Returns at once when a quorum has become impossible. `suspects` lists the shards on suspect disks.
/// Dropping this future drops `pending` and the results so far.
pub(super) async fn await_shards<T, E, F>(
    mut pending: FuturesUnordered<F>,
    quorum: usize,
    suspects: &[u8],
    limits: &StragglerLimits,
    clock: &SharedClock,
    may_go_on: impl Fn(&ShardResults<T, E>) -> bool,
) -> ShardResults<T, E>
where
    F: Future<Output = (u8, Result<T, E>)>,
{
    let start = clock.monotonic();
    let elapsed = || clock.monotonic().saturating_sub(start);
    let mut progress = Progress {
        expected: pending.len(),
        suspects: suspects.to_vec(),
        quorum,
        limits: *limits,
        failed: 0,
        waits: Vec::with_capacity(pending.len()),
    };
    let mut results = ShardResults {
        succeeded: Vec::with_capacity(pending.len()),
        failed: Vec::new(),
        has_stragglers: false,
    };
    let mut recheck_at = Duration::ZERO;
    while let Some(until) = progress.wait_until() {
        let until = until.max(recheck_at);
        let left = until.saturating_sub(elapsed());
        match tokio::time::timeout(left, pending.next()).await {
            Ok(Some((shard, Ok(value)))) => {
                progress.add_success(shard, elapsed());
                results.succeeded.push((shard, value));
            }
            Ok(Some((shard, Err(error)))) => {
                progress.add_failure(shard);
                results.failed.push((shard, error));
            }
            Ok(None) => break,
            Err(_) if until < limits.quorum_timeout && !may_go_on(&results) => {
                recheck_at = until + RECHECK_INTERVAL;
            }
            Err(_) => {
                results.has_stragglers = true;
                break;
            }
        }
    }
    results
}

/// Progress of all shards through one step of a write. Times are passed in, so that tests need no clock.
struct Progress {
    expected: usize,
    /// Unfinished shards on suspect disks.
    suspects: Vec<u8>,
    quorum: usize,
    limits: StragglerLimits,
    failed: usize,
    /// Time that each successful shard took from the start of the step, in ascending order.
    waits: Vec<Duration>,
}

impl Progress {
    fn add_success(&mut self, shard: u8, after: Duration) {
        self.suspects.retain(|suspect| *suspect != shard);
        self.waits.push(after);
    }

    fn add_failure(&mut self, shard: u8) {
        self.suspects.retain(|suspect| *suspect != shard);
        self.failed += 1;
    }

    /// Returns how long to wait for the next shard, measured from the start of the step. Returns `None` if no
    /// shard is missing or a quorum is impossible.
    fn wait_until(&self) -> Option<Duration> {
        let possible = self.expected - self.failed;
        let missing = possible - self.waits.len();
        if missing == 0 || possible < self.quorum {
            return None;
        }
        if self.waits.len() < self.quorum {
            return Some(self.limits.quorum_timeout);
        }
        let is_suspect = self.suspects.len() == missing;
        let late = self
            .limits
            .late_after(&self.waits, self.expected, is_suspect);
        Some(late.unwrap_or(self.limits.quorum_timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: StragglerLimits = StragglerLimits {
        min_grace: Duration::from_millis(250),
        grace: Duration::from_secs(2),
        quorum_timeout: Duration::from_secs(30),
    };

    fn millis(millis: &[u64]) -> Vec<Duration> {
        millis.iter().copied().map(Duration::from_millis).collect()
    }

    #[test]
    fn shard_is_late_after_three_times_the_median_within_bounds() {
        // Each case has the times of the finished shards, the total number of shards, the expected limit for
        // suspect disks and the expected limit for other disks. All times are in milliseconds.
        type Case = (&'static [u64], usize, Option<u64>, Option<u64>);
        let cases: &[Case] = &[
            (&[], 6, None, None),
            (&[1, 1], 6, None, None),
            (&[1, 1, 1], 6, Some(250), Some(2000)),
            (&[100, 150, 200], 6, Some(600), Some(2000)),
            (&[100, 150, 200, 900, 900], 6, Some(600), Some(2000)),
            (&[500, 800, 1000], 6, Some(2000), Some(3000)),
            (&[100], 2, Some(300), Some(2000)),
            (&[100], 3, None, None),
            (&[100, 200], 3, Some(600), Some(2000)),
            (&[100], 1, Some(300), Some(2000)),
        ];
        for (waits, expected, suspects, others) in cases {
            let limit = |is_suspect| LIMITS.late_after(&millis(waits), *expected, is_suspect);
            let case = format!("{waits:?} of {expected}");
            assert_eq!(limit(true), suspects.map(Duration::from_millis), "{case}");
            assert_eq!(limit(false), others.map(Duration::from_millis), "{case}");
        }
    }

    /// Simulates one step in which each shard succeeds or fails after the given number of milliseconds.
    /// Returns how many succeeded and when the wait ended.
    fn run(quorum: usize, suspects: &[u8], shards: &[(u64, bool)]) -> (usize, u64) {
        let mut progress = Progress {
            expected: shards.len(),
            suspects: suspects.to_vec(),
            quorum,
            limits: LIMITS,
            failed: 0,
            waits: Vec::new(),
        };
        let mut finishing: Vec<_> = (0..).zip(shards).collect();
        finishing.sort_unstable_by_key(|(_, (after, _))| *after);
        let mut now = Duration::ZERO;
        for (shard, (after, is_ok)) in finishing {
            let Some(until) = progress.wait_until() else {
                break;
            };
            let after = Duration::from_millis(*after);
            if after > until {
                now = now.max(until);
                break;
            }
            now = after;
            if *is_ok {
                progress.add_success(shard, after);
            } else {
                progress.add_failure(shard);
            }
        }
        (
            progress.waits.len(),
            u64::try_from(now.as_millis()).unwrap(),
        )
    }

    #[test]
    fn write_waits_for_all_shards_while_none_is_late() {
        let shards = [5, 10, 20, 30, 40, 1900].map(|after| (after, true));
        assert_eq!(run(5, &[], &shards), (6, 1900));
        assert_eq!(run(5, &[0, 1], &shards), (6, 1900));
    }

    #[test]
    fn late_shard_is_left_out_once_a_quorum_succeeded() {
        let shards = [5, 10, 20_000, 30, 40, 50].map(|after| (after, true));
        assert_eq!(run(5, &[], &shards), (5, 2000));
        assert_eq!(run(5, &[2, 3], &shards), (5, 250));
        let slow = [500, 800, 900, 1900, 20_000, 1000].map(|after| (after, true));
        assert_eq!(run(5, &[], &slow), (5, 2700));
        assert_eq!(run(5, &[4], &slow), (5, 2000));
    }

    #[test]
    fn write_waits_for_late_shards_that_the_quorum_needs() {
        let shards = [5, 10, 4000, 30, 40, 9000].map(|after| (after, true));
        assert_eq!(run(5, &[2, 5], &shards), (5, 4000));
    }

    #[test]
    fn wait_ends_as_soon_as_failures_make_a_quorum_impossible() {
        let shards = [(5, true), (10, false), (20, false), (9000, true)];
        assert_eq!(run(3, &[], &shards), (1, 20));
        let enough = [(5, true), (10, false), (20, true), (30, true)];
        assert_eq!(run(3, &[], &enough), (3, 30));
    }

    #[test]
    fn wait_without_a_quorum_ends_at_the_quorum_timeout() {
        assert_eq!(run(2, &[0, 1], &[(5, true), (90_000, true)]), (1, 30_000));
        assert_eq!(run(1, &[0], &[(90_000, true)]), (0, 30_000));
    }

    #[tokio::test]
    async fn missing_shards_are_stragglers_only_while_a_quorum_is_possible() {
        let clock = cairn_runtime::SystemClock::shared();
        let limits = StragglerLimits {
            quorum_timeout: Duration::from_millis(1),
            ..LIMITS
        };
        let results = |quorum| {
            let pending: FuturesUnordered<_> = (0..3)
                .map(|shard| async move {
                    match shard {
                        0 => (shard, Err::<(), _>("no")),
                        _ => std::future::pending().await,
                    }
                })
                .collect();
            await_shards(pending, quorum, &[], &limits, &clock, |_| true)
        };
        assert!(results(2).await.has_stragglers);
        assert!(!results(3).await.has_stragglers);
    }

    #[tokio::test]
    async fn late_shard_is_in_neither_list_of_results() {
        let pending: FuturesUnordered<_> = (0..4)
            .map(|shard| async move {
                match shard {
                    1 => (shard, Err("no")),
                    2 => std::future::pending().await,
                    _ => (shard, Ok(())),
                }
            })
            .collect();
        let limits = StragglerLimits {
            min_grace: Duration::from_millis(1),
            grace: Duration::from_millis(1),
            ..LIMITS
        };
        let clock = cairn_runtime::SystemClock::shared();
        let mut results = await_shards(pending, 2, &[], &limits, &clock, |_| true).await;
        results.succeeded.sort_unstable();
        assert_eq!(results.succeeded, [(0, ()), (3, ())]);
        assert_eq!(results.failed, [(1, "no")]);
        assert!(results.has_stragglers);
    }
}
