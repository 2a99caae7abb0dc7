//! Passes the bytes of a body on in slices, at the rates of its account and its bucket.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_runtime::phases::{self, Phase};
use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, Stream, stream};

use super::byte_limit::ByteLimit;

/// Bytes of one body that wait for their tokens.
pub(crate) struct Pace {
    limits: Arc<[Arc<ByteLimit>]>,
    held: Bytes,
    /// Wait for the tokens of the next slice of `held`. The lock only makes the body `Sync`.
    wait: Option<Mutex<BoxFuture<'static, ()>>>,
}

impl Pace {
    pub(super) fn new(limits: Vec<Arc<ByteLimit>>) -> Self {
        Self {
            limits: limits.into(),
            held: Bytes::new(),
            wait: None,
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
        let slice_lens = self.limits.iter().map(|limit| limit.slice_len());
        let len = slice_lens.fold(self.held_len(), u64::min);
        let wait = self
            .wait
            .get_or_insert_with(|| Mutex::new(take(Arc::clone(&self.limits), len).boxed()));
        ready!(wait.lock().poll_unpin(cx));
        self.wait = None;
        let len = usize::try_from(len).expect("at most the length of a buffer");
        Poll::Ready(Some(self.held.split_to(len)))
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
