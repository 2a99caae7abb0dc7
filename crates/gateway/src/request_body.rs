//! Request bodies as they are received: counted, slowed down to their limits, and aborted if the client stalls.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::metrics::Counter;
use cairn_runtime::phases::{self, Phase, Wait};
use http_body::{Body, Frame, SizeHint};
use tokio::time::Sleep;

use crate::body_drain::DrainedBody;
use crate::rate_limit::Pace;
use crate::request_log::note;

/// Minimum number of bytes that a client has to send per idle timeout while the gateway waits for it. With
/// the default timeout of 30 s, this rate is slower than any modem. Without a minimum, a client that sends a
/// byte now and then would keep a connection and its memory forever.
const PROGRESS_LEN: u64 = 4 * 1024;

type BoxedError = Box<dyn std::error::Error + Send + Sync>;

/// Request body that fails if the client stalls. If the idle timeout expires while the gateway is busy with
/// bytes it has already received, the timeout is restarted instead.
#[derive(Debug)]
pub(crate) struct RequestBody<B = DrainedBody> {
    body: B,
    idle_timeout: Duration,
    received: Counter,
    unread: UnreadFlag,
    /// Timer that started when the gateway first waited for the next `PROGRESS_LEN` bytes.
    timeout: Option<Pin<Box<Sleep>>>,
    /// Whether the last poll had to wait for the client. Stays `true` if the timeout expired during the wait.
    is_waiting: bool,
    /// Open from a poll that finds no bytes until the next one that has a result.
    client_wait: Option<Wait>,
    /// Number of bytes received since `timeout` was last reset.
    received_len: u64,
    /// Boxed, because few bodies have one.
    pace: Option<Box<Pace>>,
}

/// Whether the body of a connection's most recent request has unread bytes. The body and the connection share
/// this flag.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnreadFlag(Arc<AtomicBool>);

/// Error for a client that sends its request body too slowly, or stops sending it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("received less than {PROGRESS_LEN} bytes of the body in {waited:?}")]
pub(crate) struct Stalled {
    waited: Duration,
}

impl UnreadFlag {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Sets the flag for a new request, whose body is unread unless it is empty.
    pub(crate) fn begin(&self, body: &impl Body) {
        self.set(!body.is_end_stream());
    }

    /// Clears the flag, so that the connection is closed without draining the rest of the body.
    pub(crate) fn clear(&self) {
        self.set(false);
    }

    fn set(&self, value: bool) {
        self.0.store(value, Ordering::Relaxed);
    }
}

impl<B: Body> RequestBody<B> {
    /// Wraps a body. Clears `unread` when the body has been read to its end.
    pub(crate) fn new(
        body: B,
        idle_timeout: Duration,
        received: Counter,
        unread: UnreadFlag,
    ) -> Self {
        unread.begin(&body);
        Self {
            body,
            idle_timeout,
            received,
            unread,
            timeout: None,
            is_waiting: false,
            client_wait: None,
            received_len: 0,
            pace: None,
        }
    }

    /// Slows the rest of the body down.
    pub(crate) fn slow_down(&mut self, pace: Pace) {
        self.pace = Some(Box::new(pace));
    }

    /// Returns the number of received bytes that wait for the pace.
    fn held_len(&self) -> u64 {
        self.pace.as_deref().map_or(0, Pace::held_len)
    }

    fn is_timed_out(&self) -> bool {
        self.timeout
            .as_ref()
            .is_some_and(|timeout| timeout.is_elapsed())
    }

    fn record_progress(&mut self, frame: &Frame<Bytes>) {
        let len = frame.data_ref().map_or(0, Bytes::len);
        let len = u64::try_from(len).unwrap_or(u64::MAX);
        note::received(len);
        self.received.inc_by(len);
        self.received_len = self.received_len.saturating_add(len);
        if self.received_len >= PROGRESS_LEN {
            self.received_len = 0;
            self.timeout = None;
        }
    }
}

impl<B> RequestBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<BoxedError>,
{
    /// Returns the next frame that the client sends.
    fn poll_client(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxedError>>> {
        // Bytes that have arrived are accepted, even after the timeout.
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            self.client_wait = None;
            if let Some(Ok(frame)) = &frame {
                self.record_progress(frame);
            }
            // If the timeout expired while the gateway was waiting for the client, keep `is_waiting` set, so
            // that the timeout is not restarted below.
            self.is_waiting &= self.is_timed_out();
            if frame.is_none() || self.body.is_end_stream() {
                self.unread.set(false);
            }
            return Poll::Ready(frame.map(|frame| frame.map_err(Into::into)));
        }
        // The timeout expired while the gateway was busy with received bytes. That is not the client's fault,
        // so the timeout starts again.
        if !self.is_waiting && self.is_timed_out() {
            self.received_len = 0;
            self.timeout = None;
        }
        self.is_waiting = true;
        self.client_wait
            .get_or_insert_with(|| phases::wait(Phase::Client));
        let idle_timeout = self.idle_timeout;
        let timeout = self
            .timeout
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(idle_timeout)));
        ready!(timeout.as_mut().poll(cx));
        self.client_wait = None;
        let stalled = Stalled {
            waited: idle_timeout,
        };
        Poll::Ready(Some(Err(stalled.into())))
    }
}

impl<B> Body for RequestBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: Into<BoxedError>,
{
    type Data = Bytes;
    type Error = BoxedError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        loop {
            if let Some(pace) = &mut self.pace
                && let Some(slice) = ready!(pace.poll_slice(cx))
            {
                return Poll::Ready(Some(Ok(Frame::data(slice))));
            }
            let next = ready!(self.poll_client(cx));
            match (next, &mut self.pace) {
                (Some(Ok(frame)), Some(pace)) if frame.is_data() => {
                    pace.hold(frame.into_data().unwrap_or_default());
                }
                (next, _) => return Poll::Ready(next),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream() && self.held_len() == 0
    }

    fn size_hint(&self) -> SizeHint {
        let unreceived = self.body.size_hint();
        let mut hint = SizeHint::new();
        hint.set_lower(unreceived.lower().saturating_add(self.held_len()));
        if let Some(upper) = unreceived.upper() {
            hint.set_upper(upper.saturating_add(self.held_len()));
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{Stream, StreamExt};
    use http_body_util::{BodyExt, Empty, StreamBody};

    use super::*;

    const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

    /// Returns a stream of `count` chunks of `len` bytes, one in each `interval`.
    fn pieces(
        count: usize,
        len: usize,
        interval: Duration,
    ) -> impl Stream<Item = Result<Frame<Bytes>, Infallible>> + Unpin {
        let piece = move |_| async move {
            tokio::time::sleep(interval).await;
            Ok(Frame::data(Bytes::from(vec![7; len])))
        };
        Box::pin(futures::stream::iter(0..count).then(piece))
    }

    /// Reads a body to the end. Returns its length and whether bytes were left unread.
    async fn read(
        body: impl Body<Data = Bytes, Error = Infallible> + Unpin,
    ) -> (Result<usize, Stalled>, bool) {
        let received = Counter::default();
        let unread = UnreadFlag::default();
        let body = RequestBody::new(body, IDLE_TIMEOUT, received.clone(), unread.clone());
        let result = body.collect().await;
        let result = result.map(|body| body.to_bytes().len());
        if let Ok(len) = result {
            assert_eq!(received.get(), u64::try_from(len).unwrap());
        }
        let result = result.map_err(|error| *error.downcast::<Stalled>().unwrap());
        (result, unread.get())
    }

    const STALLED: Stalled = Stalled {
        waited: IDLE_TIMEOUT,
    };

    #[tokio::test(start_paused = true)]
    async fn slow_but_steady_body_is_received() {
        let body = StreamBody::new(pieces(1_000, 1_000, Duration::from_secs(5)));
        assert_eq!(read(body).await, (Ok(1_000_000), false));
        assert_eq!(read(Empty::new()).await, (Ok(0), false));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_or_trickling_body_is_aborted() {
        for body in [
            pieces(1_000, 1, Duration::from_secs(1)),
            pieces(10, 4_095, Duration::from_secs(29)),
            pieces(1, 4_096, Duration::from_secs(31)),
        ] {
            assert_eq!(read(StreamBody::new(body)).await, (Err(STALLED), true));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_does_not_time_out_a_client_that_sends_in_small_chunks() {
        // All chunks together are shorter than `PROGRESS_LEN`, and the gateway waits for each.
        let pieces = pieces(3, 100, Duration::from_secs(1));
        let unread = UnreadFlag::default();
        let mut body = RequestBody::new(
            StreamBody::new(pieces),
            IDLE_TIMEOUT,
            Counter::default(),
            unread.clone(),
        );
        while let Some(frame) = body.frame().await {
            assert!(frame.is_ok());
            tokio::time::sleep(IDLE_TIMEOUT * 2).await;
        }
        assert!(!unread.get());
    }

    #[tokio::test(start_paused = true)]
    async fn slow_reader_does_not_time_out_a_client_that_has_sent_all() {
        let unread = UnreadFlag::default();
        let pieces = futures::stream::iter(
            (0..3)
                .map(|_| Ok::<_, Infallible>(Frame::data(Bytes::from_static(b"sent in advance")))),
        );
        let mut body = RequestBody::new(
            StreamBody::new(pieces),
            IDLE_TIMEOUT,
            Counter::default(),
            unread.clone(),
        );
        while let Some(frame) = body.frame().await {
            assert!(frame.is_ok());
            tokio::time::sleep(IDLE_TIMEOUT * 2).await;
        }
        assert!(!unread.get());
    }
}
