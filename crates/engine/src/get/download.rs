//! Delivery of bytes to a client, without making other requests wait for that client.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::FRAME_LEN;
use cairn_runtime::timer_now;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{Consumer, RangeReader};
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

/// Stream of the requested bytes of a version. Dropping it stops all reads.
///
/// If the client is slow while memory is scarce, the bytes that were read ahead are dropped. The download
/// then reads one frame at a time and holds no memory in between, until the client is fast again.
///
/// A buffer cannot be reclaimed while a caller holds it, so callers may hold only a limited share of the
/// memory budget. Once that share is used up, they receive copies, one frame at a time. The copies count as
/// connection buffers, outside the budget.
#[derive(Debug)]
pub struct Download {
    /// State of the download. Locked during `next`, and briefly by the task that reclaims memory.
    delivery: Arc<Mutex<Delivery>>,
    len: u64,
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
}

impl Download {
    pub(super) fn new(reader: RangeReader) -> Self {
        let (len, has_blobs) = (reader.len(), reader.plan.has_blobs());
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
        Self { delivery, len }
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
        let mut delivery = self.delivery.lock().await;
        let Delivery { reader, pace, .. } = &mut *delivery;
        pace.end_wait();
        if reader.consumer == Consumer::SlowClient && pace.timely_steps >= RECOVERY_STEPS {
            reader.consumer = Consumer::Client;
            let watching = watch(Arc::downgrade(&self.delivery));
            reader.shared.tasks.spawn("watch download", watching);
        }
        let bytes = delivery.lend_or_copy().await?;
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
            // Disks are read in whole frames, so the underlying buffer may be up to one frame longer at each
            // end.
            let buffer_len = bytes.len() + 2 * FRAME_LEN;
            let budget = self.reader.shared.stripe_budget.reads();
            if bytes.len() > FRAME_LEN
                && let Some(loan) = budget.try_lend(buffer_len)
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
        self.waited = self.step_time();
        self.waiting_since = None;
        let is_slow = self.is_slow();
        if is_slow {
            self.timely_steps = 0;
        }
        if self.delivered_len >= STEP_LEN {
            self.timely_steps += usize::from(!is_slow);
            (self.waited, self.delivered_len) = (Duration::ZERO, 0);
        }
    }

    fn is_slow(&self) -> bool {
        self.step_time() > STEP_TIMEOUT
    }

    fn step_time(&self) -> Duration {
        let waiting = self.waiting_since.map(|since| timer_now() - since);
        self.waited + waiting.unwrap_or_default()
    }
}

/// Watches a download and reclaims its memory if the client is slow while memory is scarce. Returns after
/// reclaiming it, or when the download is dropped.
async fn watch(delivery: Weak<Mutex<Delivery>>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(delivery) = delivery.upgrade() else {
            return;
        };
        let Delivery { reader, rest, pace } = &mut *delivery.lock().await;
        if pace.is_slow() && reader.shared.stripe_budget.reads().is_scarce() {
            *rest = Bytes::new();
            reader.rewind();
            reader.consumer = Consumer::SlowClient;
            return;
        }
    }
}
