//! Delivery of bytes to a client, without making other requests wait for that client.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::FRAME_LEN;
use cairn_runtime::timer_now;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::blob::ReadSize;
use super::pin::pin_during;
use super::plan::{ReadPlan, ReadStep};
use super::{Consumer, RangeReader};
use crate::budget::InFlightLimit;
use crate::engine::SharedEngine;
use crate::error::ReadError;

/// Bytes per step, the unit in which a client's speed is measured. A client is slow if it needs longer than
/// `STEP_TIMEOUT` to consume one step.
const STEP_LEN: usize = 1024 * 1024;
const STEP_TIMEOUT: Duration = Duration::from_millis(500);

/// Number of consecutive steps that a slow client must finish within `STEP_TIMEOUT` each to count as fast
/// again. These steps add up to more than a socket can buffer, so the client must really have read data.
const RECOVERY_STEPS: usize = 8;

/// Interval at which a download checks whether it has to return its memory.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum length in bytes of a download that is lent as a whole. Longer ones are lent cell by cell.
const AT_ONCE_LEN_MAX: u64 = 1024 * 1024;

/// Stream of the requested bytes of a version. Dropping it stops all reads.
///
/// If the client is slow while others need its memory, the bytes that were read ahead are dropped. The download
/// then reads one frame at a time and holds no memory in between, until the client is fast again.
///
/// A buffer cannot be reclaimed while a caller holds it, so callers may hold only a limited share of the
/// memory budget. Once that share is used up, they receive copies, one frame at a time. The copies count as
/// connection buffers, outside the budget.
#[derive(Debug)]
pub struct Download {
    state: State,
    len: u64,
}

#[derive(Debug)]
enum State {
    /// All bytes are read, and are lent or copied already. So nothing is left to reclaim or to pin.
    Read(std::vec::IntoIter<Bytes>),
    /// Locked during `next`, and briefly by the task that reclaims memory.
    Reading(Arc<Mutex<Delivery>>),
}

#[derive(Debug)]
struct Delivery {
    reader: RangeReader,
    /// Undelivered rest of a buffer that is copied to the client one frame at a time.
    rest: Bytes,
    pace: Pace,
}

/// Measurement of how fast a client consumes data. Time that the client spends waiting for the server does
/// not count.
#[derive(Debug, Default)]
struct Pace {
    /// Start of the current wait for the client.
    waiting_since: Option<Instant>,
    /// Time spent waiting for the client in the current step (see `STEP_LEN`), without the ongoing wait.
    waited: Duration,
    delivered_len: usize,
    timely_steps: usize,
    /// Time by which the client's latest waits for the server exceed the server's waits for the client.
    starved: Duration,
}

impl Download {
    pub(super) fn new(reader: RangeReader) -> Self {
        let len = reader.len();
        let has_blobs = reader.plan.has_blobs();
        let shared = Arc::clone(&reader.shared);
        let mut pace = Pace::default();
        pace.start_wait(0);
        let rest = Bytes::new();
        let delivery = Arc::new(Mutex::new(Delivery { reader, rest, pace }));
        if has_blobs {
            shared
                .tasks
                .spawn("watch download", watch(Arc::downgrade(&delivery)));
        }
        let state = State::Reading(delivery);
        Self { state, len }
    }

    /// Reads all `len` bytes of a short download on the caller's task. Returns `None` if that takes several
    /// reads, or more memory than can be lent now.
    pub(super) async fn at_once(
        shared: &SharedEngine,
        plan: &ReadPlan,
        len: u64,
    ) -> Result<Option<Self>, ReadError> {
        let is_copied = len <= FRAME_LEN as u64;
        let buffers = match plan.peek(ReadSize::Stripe) {
            Some(ReadStep::Inline(bytes)) if is_copied && bytes.len() as u64 == len => {
                vec![Bytes::copy_from_slice(&bytes)]
            }
            Some(ReadStep::Stripe(read))
                if len <= AT_ONCE_LEN_MAX && read.requested_len() == len =>
            {
                let budget = shared.stripe_budget.reads();
                let lent_len = if is_copied { 0 } else { read.len() };
                let Some(loan) = budget.try_lend(lent_len) else {
                    return Ok(None);
                };
                let Some(granted) = budget.try_take(InFlightLimit::First, read.len()) else {
                    return Ok(None);
                };
                // Boxed because this future is large, and other downloads do not need it.
                let reading = Box::pin(read.run(shared, Some(granted.memory)));
                let mut buffers = pin_during(shared, plan.progress(), reading).await?;
                if is_copied {
                    buffers = vec![Bytes::from(buffers.concat())];
                } else if let Some(last) = buffers.pop() {
                    // A connection drops its buffers in order.
                    buffers.push(loan.attach_to(last));
                }
                buffers
            }
            Some(_) | None => return Ok(None),
        };
        let state = State::Read(buffers.into_iter());
        Ok(Some(Self { state, len }))
    }

    /// Returns the total length of the requested range in bytes, including bytes that were already returned.
    #[expect(clippy::len_without_is_empty, reason = "it is no collection")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns the next bytes, or `None` at the end. Cancel safe.
    ///
    /// # Errors
    /// When the download cannot continue. The bytes returned so far are correct but incomplete, so the caller
    /// must close the client's connection instead of ending the body.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        let watched = match &mut self.state {
            State::Read(buffers) => return Ok(buffers.next()),
            State::Reading(delivery) => &*delivery,
        };
        let mut delivery = watched.lock().await;
        let Delivery { reader, pace, .. } = &mut *delivery;
        pace.end_wait();
        if reader.consumer == Consumer::SlowClient && pace.has_recovered() {
            reader.speed_up();
            *pace = Pace::default();
            let watching = watch(Arc::downgrade(watched));
            reader.shared.tasks.spawn("watch download", watching);
        }
        let requested_at = timer_now();
        let bytes = delivery.lend_or_copy().await?;
        if delivery.reader.consumer == Consumer::SlowClient {
            delivery.pace.starved += timer_now() - requested_at;
        }
        if let Some(bytes) = &bytes {
            delivery.reader.plan.record_delivery(bytes.len());
            delivery.pace.start_wait(bytes.len());
        }
        Ok(bytes)
    }
}

impl Delivery {
    /// Returns the next bytes in a buffer that the client may hold indefinitely: the original buffer if it is
    /// longer than a frame and the limit on lent memory allows it, otherwise a copy of at most one frame.
    /// Cancel safe.
    async fn lend_or_copy(&mut self) -> Result<Option<Bytes>, ReadError> {
        if self.rest.is_empty() {
            let Some(bytes) = self.reader.next_undelivered().await? else {
                return Ok(None);
            };
            let budget = self.reader.shared.stripe_budget.reads();
            if bytes.len() > FRAME_LEN
                && let Some(loan) = budget.try_lend(buffer_len(bytes.len()))
            {
                return Ok(Some(loan.attach_to(bytes)));
            }
            self.rest = bytes;
        }
        let frame = if self.rest.len() > FRAME_LEN {
            self.rest.split_to(FRAME_LEN)
        } else {
            std::mem::take(&mut self.rest)
        };
        Ok(Some(Bytes::copy_from_slice(&frame)))
    }
}

impl Pace {
    /// Records that the client got `len` bytes, and has yet to request more.
    fn start_wait(&mut self, len: usize) {
        self.delivered_len += len;
        self.waiting_since = Some(timer_now());
    }

    /// Records that the client requests more bytes.
    fn end_wait(&mut self) {
        let step_time = self.step_time();
        let latest_wait = step_time.saturating_sub(self.waited);
        self.starved = self.starved.saturating_sub(latest_wait);
        self.waited = step_time;
        self.waiting_since = None;
        let is_slow = self.is_slow();
        if is_slow {
            self.timely_steps = 0;
        }
        if self.delivered_len >= STEP_LEN {
            self.timely_steps += usize::from(!is_slow);
            self.waited = Duration::ZERO;
            self.delivered_len = 0;
        }
    }

    /// Returns whether a slow client is fast again, or at least faster than single frames arrive from busy disks.
    fn has_recovered(&self) -> bool {
        self.timely_steps >= RECOVERY_STEPS || self.starved >= STEP_TIMEOUT
    }

    fn is_slow(&self) -> bool {
        self.step_time() > STEP_TIMEOUT
    }

    fn step_time(&self) -> Duration {
        let waiting = self.waiting_since.map(|since| timer_now() - since);
        self.waited + waiting.unwrap_or_default()
    }
}

/// Returns the memory in bytes that a piece of `len` bytes keeps in use. Disks are read in whole frames, so its
/// buffer may be up to one frame longer at each end, but not longer than a cell.
fn buffer_len(len: usize) -> usize {
    (len + 2 * FRAME_LEN).min(cairn_erasure::geometry::CELL_LEN_MAX as usize)
}

/// Watches a download and reclaims its memory if the client is slow while others need the memory. Returns after
/// reclaiming it, or when the download is dropped.
async fn watch(delivery: Weak<Mutex<Delivery>>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(delivery) = delivery.upgrade() else {
            return;
        };
        let Delivery { reader, rest, pace } = &mut *delivery.lock().await;
        if pace.is_slow() && reader.hinders_others() {
            *rest = Bytes::new();
            reader.slow_down();
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loan_covers_the_frames_around_a_piece_but_at_most_a_cell() {
        assert_eq!(buffer_len(2 * FRAME_LEN), 4 * FRAME_LEN);
        assert_eq!(buffer_len(1 << 20), 1 << 20);
    }
}
