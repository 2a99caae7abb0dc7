//! HTTP/2 connections, which serve many requests at a time.

use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use bytes::Bytes;
use cairn_runtime::{Mutex, Tasks, timer_now};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderValue, Method, Request};
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::Gateway;
use crate::body_drain::DrainedBody;
use crate::faults::Disconnect;
use crate::listen::{HEAD_TIMEOUT, MAX_HEAD_LEN, ShutdownSignal};
use crate::proxies::ConnectionSource;
use crate::request_body::UnreadFlag;
use crate::response_body::{ResponseBody, StreamError};
use crate::slow_reader::PROGRESS_TIMEOUT;

/// First bytes of every HTTP/2 connection. Without TLS, they are the only sign of the version.
///
/// Source: RFC 9113, sections 3.3 and 3.4.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Maximum number of concurrent requests per connection. Clients queue further requests.
const MAX_STREAMS: u32 = 100;

/// Flow control window: the number of bytes of a request body that a client can send before the gateway reads
/// them.
const STREAM_WINDOW: u32 = 256 * 1024;

/// Flow control window in bytes that all request bodies on one connection share.
const CONNECTION_WINDOW: u32 = 1024 * 1024;

/// Shared window for a trusted proxy. Its requests come from different clients, so uploads that wait for the
/// gateway must not use up the window of the others.
const PROXY_CONNECTION_WINDOW: u32 = MAX_STREAMS * STREAM_WINDOW;

/// Size in bytes of a response's send buffer.
const SEND_BUFFER: usize = 256 * 1024;

/// Executor for the background tasks of connections.
#[derive(Clone)]
struct StreamExecutor(Tasks);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        self.0.spawn_until_done("stream", stream);
    }
}

/// Requests in progress on a connection, and the responses that it is sending.
#[derive(Debug, Default)]
struct ConnectionActivity {
    started: AtomicU64,
    finished: AtomicU64,
    responses: Mutex<Vec<Weak<ReadProgress>>>,
    /// Signal that a response was produced while the gateway is draining.
    last_response: Notify,
}

impl ConnectionActivity {
    /// Returns the number of requests served so far, or `None` if the connection is busy with a request or is
    /// still sending a response.
    fn idle_request_count(&self) -> Option<u64> {
        let started = self.started.load(Ordering::Relaxed);
        let is_idle =
            started == self.finished.load(Ordering::Relaxed) && self.responses().is_empty();
        is_idle.then_some(started)
    }

    /// Whether the client has stopped reading one of the responses.
    fn is_stalled(&self) -> bool {
        let responses = self.responses();
        responses.iter().any(|progress| progress.is_overdue())
    }

    fn responses(&self) -> Vec<Arc<ReadProgress>> {
        let mut responses = self.responses.lock();
        responses.retain(|progress| progress.strong_count() > 0);
        responses.iter().filter_map(Weak::upgrade).collect()
    }

    fn watch(&self, body: ResponseBody) -> WatchedBody {
        let progress = Arc::new(ReadProgress::default());
        let mut responses = self.responses.lock();
        responses.push(Arc::downgrade(&progress));
        WatchedBody { body, progress }
    }
}

/// Counts a request as in progress until this value is dropped.
struct ActiveRequest(Arc<ConnectionActivity>);

impl ActiveRequest {
    fn start(activity: &Arc<ConnectionActivity>) -> Self {
        activity.started.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(activity))
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.finished.fetch_add(1, Ordering::Relaxed);
    }
}

/// Time at which the gateway began to wait for the client to read a chunk of a response. `None` while the
/// gateway is still producing the next chunk.
#[derive(Debug, Default)]
struct ReadProgress(Mutex<Option<Instant>>);

impl ReadProgress {
    fn set(&self, since: Option<Instant>) {
        *self.0.lock() = since;
    }

    fn is_overdue(&self) -> bool {
        let since = *self.0.lock();
        since.is_some_and(|since| timer_now().saturating_duration_since(since) > PROGRESS_TIMEOUT)
    }
}

/// Response body that records how long the client takes to read each chunk. `SlowReaderGuard` is not enough
/// for HTTP/2: it watches the whole connection, so it misses a client that reads one response but not
/// another.
struct WatchedBody {
    body: ResponseBody,
    progress: Arc<ReadProgress>,
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = StreamError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StreamError>>> {
        let next = Pin::new(&mut self.body).poll_frame(cx);
        self.progress.set(next.is_ready().then(timer_now));
        next
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Serves the requests of an HTTP/2 connection until the client closes it or the process shuts down. Also
/// closes the connection if it stays idle for `HEAD_TIMEOUT`, as with HTTP/1.1, or if the client stops
/// reading a response.
pub(crate) async fn drive<S>(
    stream: S,
    gateway: Arc<Gateway>,
    source: ConnectionSource,
    tasks: &Tasks,
    mut shutdown: ShutdownSignal,
) -> hyper::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let activity = Arc::new(ConnectionActivity::default());
    let connection_window = if source.is_proxy() {
        PROXY_CONNECTION_WINDOW
    } else {
        CONNECTION_WINDOW
    };
    let service = service_fn(|mut request: Request<Incoming>| {
        declare_body_length(&mut request);
        let gateway = Arc::clone(&gateway);
        let activity = Arc::clone(&activity);
        let active = ActiveRequest::start(&activity);
        let request = request.map(|body| {
            let body = DrainedBody::new(body, tasks.clone());
            gateway.request_body(body, UnreadFlag::default())
        });
        let source = source.clone();
        async move {
            let response = gateway.serve(request, &source).await?;
            if gateway.is_draining() {
                activity.last_response.notify_one();
            }
            let response = response.map(|body| activity.watch(body));
            drop(active);
            Ok::<_, Disconnect>(response)
        }
    });
    let connection = http2::Builder::new(StreamExecutor(tasks.clone()))
        .timer(TokioTimer::new())
        .keep_alive_interval(HEAD_TIMEOUT)
        .max_concurrent_streams(MAX_STREAMS)
        // Lets a client or proxy cancel many requests at once. Exceeding this limit closes the connection,
        // which also aborts the requests that were not cancelled.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .max_header_list_size(MAX_HEAD_LEN)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(connection_window)
        .max_send_buf_size(SEND_BUFFER)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let mut is_closing = false;
    let mut last_idle_count = None;
    // Counts the checks that found the connection idle after its graceful shutdown began.
    let mut idle_checks = 0;
    loop {
        tokio::select! {
            served = connection.as_mut() => return served,
            _ = shutdown.changed(), if !is_closing => {}
            () = activity.last_response.notified(), if !is_closing => {}
            () = tokio::time::sleep(HEAD_TIMEOUT) => {
                let idle_count = activity.idle_request_count();
                // Whether the connection was idle at the last check too, and has had no request since.
                let was_idle = idle_count.is_some() && idle_count == last_idle_count;
                last_idle_count = idle_count;
                idle_checks += u32::from(is_closing && was_idle);
                if activity.is_stalled() || idle_checks * HEAD_TIMEOUT > PROGRESS_TIMEOUT {
                    return Ok(());
                }
                if is_closing || !was_idle {
                    continue;
                }
            }
        }
        is_closing = true;
        connection.as_mut().graceful_shutdown();
    }
}

/// Adds the header that declares the length of the body in HTTP/1.1, because later code reads it. HTTP/2 has
/// no `Transfer-Encoding`, and a client may omit `Content-Length`, because the frames show where the body
/// ends.
fn declare_body_length(request: &mut Request<Incoming>) {
    let is_empty = request.body().is_end_stream();
    let headers = request.headers_mut();
    if headers.contains_key(CONTENT_LENGTH) {
        return;
    }
    if !is_empty {
        headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
    } else if request.method() == Method::PUT {
        let none = HeaderValue::from_static("0");
        request.headers_mut().insert(CONTENT_LENGTH, none);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unread_response_is_detected_but_not_a_waiting_client() {
        let activity = ConnectionActivity::default();
        assert_eq!(activity.idle_request_count(), Some(0));
        let chunks = futures::stream::iter([Ok(Bytes::from_static(b"chunk"))]);
        let chunks = futures::StreamExt::chain(chunks, futures::stream::pending());
        let mut body = activity.watch(ResponseBody::of_unknown_len(chunks));
        let late = PROGRESS_TIMEOUT + Duration::from_secs(1);
        tokio::time::advance(late).await;
        assert!(!activity.is_stalled(), "no chunk was sent yet");
        let chunk = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
        assert!(chunk.is_some());
        assert!(!activity.is_stalled());
        tokio::time::advance(late).await;
        assert!(activity.is_stalled());
        assert_eq!(activity.idle_request_count(), None);
        let next = futures::poll!(poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)));
        assert!(next.is_pending());
        tokio::time::advance(late).await;
        assert!(
            !activity.is_stalled(),
            "the client waits for the next chunk"
        );
        drop(body);
        assert_eq!(activity.idle_request_count(), Some(0));
    }
}
