//! Long work that a client drives in steps, one request for each.
//!
//! The server keeps nothing between two steps. A handler builds a [`Work`] from the cursor in the request, calls
//! [`run`], and returns the results with the next cursor. So any process can serve the next step, and a client that
//! stops leaves no job behind. Each kind of work has its own format of cursor, which clients of other releases hold.

use std::time::Duration;

use cairn_runtime::Clock;

/// Work of one step: the position, which starts at the request's cursor, and the results so far.
pub trait Work {
    /// Failure of the whole step. The client may repeat the step with the same cursor.
    type Error;

    /// Does the next batch, and moves the position behind it. A step never ends within a batch.
    fn advance(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Whether no batch is left, neither for this step nor for a later one.
    fn is_finished(&self) -> bool;

    /// Whether the step must end before its time, for example because its response is long enough.
    fn is_full(&self) -> bool;
}

/// Time after which a step begins no further batch.
#[derive(Clone, Copy)]
pub struct TimeLimit<'a> {
    clock: &'a dyn Clock,
    /// On the scale of `Clock::monotonic`.
    end: Duration,
}

impl<'a> TimeLimit<'a> {
    /// Starts the time of a step. The preparation of the work counts only if it comes after this call.
    pub fn start(clock: &'a dyn Clock, duration: Duration) -> Self {
        let end = clock.monotonic() + duration;
        Self { clock, end }
    }

    fn is_reached(self) -> bool {
        self.clock.monotonic() >= self.end
    }
}

/// Advances `work` until it is finished or full, or the time is over. Unfinished work gets at least one batch, so
/// that even the steps of a slow server make progress.
///
/// # Errors
/// The first error of a batch.
pub async fn run<W: Work>(work: &mut W, time_limit: TimeLimit<'_>) -> Result<(), W::Error> {
    while !work.is_finished() {
        work.advance().await?;
        if work.is_full() || time_limit.is_reached() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::sync::Arc;

    use cairn_runtime::ManualClock;
    use cairn_types::time::Timestamp;

    use super::*;

    const UNLUCKY: u32 = 13;
    const LISTED_MAX: usize = 5;

    /// Lists one number per second, and fails at `UNLUCKY`.
    struct Listing {
        clock: Arc<ManualClock>,
        left: Range<u32>,
        listed: Vec<u32>,
    }

    impl Work for Listing {
        type Error = u32;

        async fn advance(&mut self) -> Result<(), u32> {
            tokio::task::yield_now().await;
            self.clock.advance(Duration::from_secs(1));
            match self.left.next().unwrap() {
                UNLUCKY => return Err(UNLUCKY),
                number => self.listed.push(number),
            }
            Ok(())
        }

        fn is_finished(&self) -> bool {
            self.left.is_empty()
        }

        fn is_full(&self) -> bool {
            self.listed.len() >= LISTED_MAX
        }
    }

    async fn step(left: Range<u32>, seconds: u64) -> Result<Vec<u32>, u32> {
        let clock = ManualClock::new(Timestamp::from_millis(1_000_000));
        let mut listing = Listing {
            clock: clock.clone(),
            left,
            listed: Vec::new(),
        };
        let time_limit = TimeLimit::start(&*clock, Duration::from_secs(seconds));
        run(&mut listing, time_limit).await?;
        Ok(listing.listed)
    }

    #[tokio::test]
    async fn step_ends_when_the_work_is_finished_or_full_or_the_time_is_over() {
        assert_eq!(step(0..2, 60).await, Ok(vec![0, 1]));
        assert_eq!(step(0..10, 60).await, Ok(vec![0, 1, 2, 3, 4]));
        assert_eq!(step(0..10, 3).await, Ok(vec![0, 1, 2]));
    }

    #[tokio::test]
    async fn step_without_time_does_one_batch_unless_the_work_is_finished() {
        assert_eq!(step(7..10, 0).await, Ok(vec![7]));
        assert_eq!(step(Range::default(), 0).await, Ok(Vec::new()));
    }

    #[tokio::test]
    async fn error_of_a_batch_fails_the_step() {
        assert_eq!(step(12..20, 60).await, Err(UNLUCKY));
    }
}
