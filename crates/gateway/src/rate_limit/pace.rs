//! Passes the bytes of a body on in slices, at the rates of its account and its bucket.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_runtime::phases::{self, Phase};
use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, Stream, stream};

use super::byte_limit::ByteLimit;

/// Paid bytes that pass at the start of an upload. A blocked sender notices progress only when a third of its buffer is
/// free, and has already waited for the upload's turn.
const PAID_START_LEN: u64 = 2 << 20;

/// Bytes of one body that wait for their tokens.
pub(crate) struct Pace {
    limits: Arc<[Arc<ByteLimit>]>,
    held: Bytes,
    /// Position of `held` in the body.
    position: u64,
    /// Parts of the body whose tokens were taken in advance.
    paid: [Range<u64>; 2],
    /// Wait for the tokens of the next slice of `held`. The lock only makes the body `Sync`.
    wait: Option<Mutex<BoxFuture<'static, ()>>>,
}

impl Pace {
    pub(super) fn new(limits: Vec<Arc<ByteLimit>>) -> Self {
        Self {
            limits: limits.into(),
            held: Bytes::new(),
            position: 0,
            paid: [0..0, 0..0],
            wait: None,
        }
    }

    pub(super) fn limits(&self) -> &[Arc<ByteLimit>] {
        &self.limits
    }

    /// Returns the limit with the lowest rate.
    pub(super) fn lowest_limit(&self) -> &ByteLimit {
        let lowest = self.limits.iter().min_by_key(|limit| limit.slice_len());
        lowest.expect("a pace has a limit")
    }

    /// Waits for the tokens of `len` bytes in the queue of the lowest limit, and returns the result of
    /// `TokenQueue::wait`. Only the upload whose turn it is takes tokens from the other limits, so that uploads which
    /// wait for a slow bucket use up nothing of its owner. A single slice does not queue, so that small requests need not
    /// wait for large ones. Cancel safe.
    pub(super) async fn take_in_turn(&self, len: u64, attempt: usize) -> Option<u64> {
        let lowest = self.lowest_limit();
        if len <= lowest.slice_len() {
            take(Arc::clone(&self.limits), len).await;
            return Some(len);
        }
        let reserve_step = |len| reserve(Arc::clone(&self.limits), len);
        let uploads = lowest.uploads();
        uploads
            .wait(len, attempt, lowest.step_len(), reserve_step)
            .await
    }

    /// Lets `paid_len` bytes of a body of `len` bytes pass at once: some at its start, and the others at its end.
    pub(super) fn set_paid(&mut self, paid_len: u64, len: u64) {
        let start_len = paid_len.min(PAID_START_LEN);
        self.paid = [0..start_len, len - (paid_len - start_len)..len];
    }

    /// Waits for the tokens of `len` bytes that the store moves by itself. The work follows at full speed, so that it
    /// holds no memory while it waits. Cancel safe.
    pub(crate) async fn wait_for(self, mut len: u64) {
        while len > 0 {
            let slice_len = self.slice_len(len);
            take(Arc::clone(&self.limits), slice_len).await;
            len -= slice_len;
        }
    }

    /// Takes the next bytes of the body. `poll_slice` must have returned all earlier ones.
    pub(crate) fn hold(&mut self, bytes: Bytes) {
        self.held = bytes;
    }

    pub(crate) fn held_len(&self) -> u64 {
        self.held.len() as u64
    }

    /// Returns the next of the held bytes once they may pass; `None` if no bytes are held.
    pub(crate) fn poll_slice(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.held.is_empty() {
            return Poll::Ready(None);
        }
        let paid = self.paid.iter().find(|paid| paid.contains(&self.position));
        let len = if let Some(paid) = paid {
            self.held_len().min(paid.end - self.position)
        } else {
            let len = self.slice_len(self.held_len());
            let wait = self
                .wait
                .get_or_insert_with(|| Mutex::new(take(Arc::clone(&self.limits), len).boxed()));
            ready!(wait.lock().poll_unpin(cx));
            self.wait = None;
            len
        };
        self.position += len;
        let len = usize::try_from(len).expect("at most the length of a buffer");
        Poll::Ready(Some(self.held.split_to(len)))
    }

    /// Returns the number of bytes, of `len`, that may pass in one turn.
    fn slice_len(&self, len: u64) -> u64 {
        let slice_lens = self.limits.iter().map(|limit| limit.slice_len());
        slice_lens.fold(len, u64::min)
    }

    /// Returns a stream with the bytes of `source` at this pace.
    pub(crate) fn apply<E>(
        mut self,
        mut source: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> impl Stream<Item = Result<Bytes, E>> {
        stream::poll_fn(move |cx| {
            loop {
                if let Some(slice) = ready!(self.poll_slice(cx)) {
                    return Poll::Ready(Some(Ok(slice)));
                }
                match ready!(Pin::new(&mut source).poll_next(cx)) {
                    Some(Ok(bytes)) => self.hold(bytes),
                    end => return Poll::Ready(end),
                }
            }
        })
    }
}

impl std::fmt::Debug for Pace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pace").finish_non_exhaustive()
    }
}

/// Waits for `len` tokens of each limit. The time counts for the client, so that its transfers do not push others out
/// of the list of slow requests.
async fn take(limits: Arc<[Arc<ByteLimit>]>, len: u64) {
    let _paced = phases::wait(Phase::Client);
    join_all(limits.iter().map(|limit| limit.take(len))).await;
}

/// Takes `len` tokens of each limit, and returns the time until all are due.
async fn reserve(limits: Arc<[Arc<ByteLimit>]>, len: u64) -> Duration {
    let waits = join_all(limits.iter().map(|limit| limit.reserve(len))).await;
    waits.into_iter().max().unwrap_or_default()
}
