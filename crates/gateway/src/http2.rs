//! HTTP/2 connections, which serve many requests at a time.
//!
//! They use the crate `h2` directly, because hyper cannot limit the growth of windows: see `windows`.

mod received_body;
mod response;
mod windows;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use bytes::Bytes;
use cairn_runtime::{Mutex, Tasks, timer_now};
use h2::server::SendResponse;
use h2::{Ping, PingPong, Reason};
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderValue, Method, Request};
use http_body::{Body, Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior};

use crate::Gateway;
use crate::body_drain::DrainedBody;
use crate::faults::Disconnect;
use crate::listen::{ConnectionUse, HEAD_TIMEOUT, MAX_HEAD_LEN, ShutdownSignal};
use crate::proxies::ConnectionSource;
use crate::request_body::UnreadFlag;
use crate::response_body::{ResponseBody, StreamError};
use crate::slow_reader::{PROGRESS_LEN, PROGRESS_TIMEOUT};
pub(crate) use received_body::ReceivedBody;
pub(crate) use windows::WindowMemory;
use windows::{UploadMeter, Windows};

/// First bytes of every HTTP/2 connection. Without TLS, they are the only sign of the version.
///
/// Source: RFC 9113, sections 3.3 and 3.4.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Maximum number of concurrent requests per connection. Clients queue further requests.
const MAX_STREAMS: u32 = 100;

/// Requests in progress on a connection, and the responses that it is sending.
#[derive(Debug, Default)]
struct ConnectionActivity {
    started: AtomicU64,
    finished: AtomicU64,
    responses: Mutex<Vec<Weak<ReadProgress>>>,
    /// Signal that a response was produced while the gateway is draining, or needs the connection's slot.
    last_response: Notify,
    uploads: Arc<UploadMeter>,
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

    /// Returns a number that grows with each request, and with each byte that is read from a body.
    fn received_count(&self) -> u64 {
        self.started.load(Ordering::Relaxed) + self.uploads.read_len()
    }

    /// Whether an operation is running, or a ping may be queued behind a response. Both have timeouts of their own, and
    /// curl answers no ping while it waits for the input of an upload.
    fn excuses_silence(&self) -> bool {
        let responses = self.responses();
        self.started.load(Ordering::Relaxed) != self.finished.load(Ordering::Relaxed)
            || responses.iter().any(|progress| progress.is_sending())
    }

    fn responses(&self) -> Vec<Arc<ReadProgress>> {
        let mut responses = self.responses.lock();
        responses.retain(|progress| progress.strong_count() > 0);
        responses.iter().filter_map(Weak::upgrade).collect()
    }

    fn watch(&self, body: ResponseBody) -> WatchedBody {
        let progress = Arc::new(ReadProgress {
            is_open_ended: body.is_open_ended(),
            ..ReadProgress::default()
        });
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

/// Progress of a response.
#[derive(Debug, Default)]
struct ReadProgress {
    /// Whether the response lasts until its client leaves. The pauses of any other belong to its operation.
    is_open_ended: bool,
    /// Whether the gateway waits for the client to take a chunk, rather than for the next chunk.
    has_chunk: AtomicBool,
    /// Length in bytes of the chunks so far.
    produced_len: AtomicU64,
    /// Time at which `produced_len` last passed a multiple of `PROGRESS_LEN`.
    grown_at: Mutex<Option<Instant>>,
}

impl ReadProgress {
    fn add(&self, len: u64) {
        let earlier_len = self.produced_len.fetch_add(len, Ordering::Relaxed);
        if earlier_len % PROGRESS_LEN + len >= PROGRESS_LEN {
            *self.grown_at.lock() = Some(timer_now());
        }
    }

    fn is_sending(&self) -> bool {
        let grown_at = *self.grown_at.lock();
        !self.is_open_ended
            || self.has_chunk.load(Ordering::Relaxed)
            || grown_at.is_some_and(|time| timer_now() < time + PROGRESS_TIMEOUT)
    }
}

/// Response body that records its progress.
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
        let has_chunk = &self.progress.has_chunk;
        has_chunk.store(next.is_ready(), Ordering::Relaxed);
        if let Poll::Ready(Some(Ok(frame))) = &next {
            self.progress
                .add(frame.data_ref().map_or(0, Bytes::len) as u64);
        }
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
/// closes the connection if it stays idle for `HEAD_TIMEOUT`, as with HTTP/1.1.
pub(crate) async fn drive<S>(
    stream: S,
    gateway: Arc<Gateway>,
    source: ConnectionSource,
    requests: &ConnectionUse,
    tasks: &Tasks,
    shutdown: ShutdownSignal,
) -> Result<(), h2::Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let activity = Arc::new(ConnectionActivity::default());
    let windows = Windows::new(source.is_proxy(), gateway.window_memory.clone());
    let start = |mut request: Request<ReceivedBody>, mut reply: SendResponse<Bytes>| {
        declare_body_length(&mut request);
        let gateway = Arc::clone(&gateway);
        let activity = Arc::clone(&activity);
        let active = ActiveRequest::start(&activity);
        let request = request.map(|body| {
            let body = DrainedBody::new(body, tasks.clone());
            gateway.request_body(body, UnreadFlag::default())
        });
        let source = source.clone();
        tasks.spawn_until_done("stream", async move {
            let served = tokio::select! {
                biased;
                served = gateway.serve(request, &source) => served,
                _ = poll_fn(|cx| reply.poll_reset(cx)) => return,
            };
            let response = match served {
                Ok(response) => response.map(|body| activity.watch(body)),
                Err(Disconnect) => return reply.send_reset(Reason::INTERNAL_ERROR),
            };
            if source.is_ending() || gateway.is_draining() {
                activity.last_response.notify_one();
            }
            drop(active);
            if let Err(error) = response::send(reply, response, gateway.clock.now()).await {
                tracing::debug!(%error, "failed to send a response");
                source.note_reset();
            }
        });
    };
    accept_requests(stream, windows, &activity, requests, shutdown, start).await
}

/// Runs the protocol, and calls `start` for each request.
async fn accept_requests(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    mut windows: Windows,
    activity: &ConnectionActivity,
    requests: &ConnectionUse,
    mut shutdown: ShutdownSignal,
    mut start: impl FnMut(Request<ReceivedBody>, SendResponse<Bytes>),
) -> Result<(), h2::Error> {
    let handshake = settings(&windows).handshake(stream);
    let Ok(connection) = tokio::time::timeout(HEAD_TIMEOUT, handshake).await else {
        return Ok(());
    };
    let mut connection = connection?;
    let pings = connection.ping_pong().expect("this is the first call");
    let mut silence = pin!(ping_until_silent(pings, activity, requests));
    let mut displaced = pin!(requests.displaced());
    let mut checks = tokio::time::interval_at(timer_now() + HEAD_TIMEOUT, HEAD_TIMEOUT);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut is_closing = false;
    let mut last_idle_count = None;
    // Counts the checks that found the connection idle after its graceful shutdown began.
    let mut idle_checks = 0;
    loop {
        tokio::select! {
            // Reading a third of a window wakes this task, because `h2` then reopens the window.
            accepted = poll_fn(|cx| {
                windows.widen(&activity.uploads, requests, &mut connection);
                windows.adjust(&activity.uploads, &mut connection);
                pin!(connection.accept()).poll(cx)
            }) => {
                let Some((request, reply)) = accepted.transpose()? else {
                    return Ok(());
                };
                start(ReceivedBody::of_request(request, &activity.uploads), reply);
                continue;
            }
            () = activity.uploads.crowded() => continue,
            () = &mut silence => break,
            () = &mut displaced => break,
            _ = shutdown.changed(), if !is_closing => {}
            () = activity.last_response.notified(), if !is_closing => {}
            _ = checks.tick() => {
                let idle_count = activity.idle_request_count();
                // Whether the connection was idle at the last check too, and has had no request since.
                let was_idle = idle_count.is_some() && idle_count == last_idle_count;
                last_idle_count = idle_count;
                idle_checks += u32::from(is_closing && was_idle);
                if idle_checks * HEAD_TIMEOUT > PROGRESS_TIMEOUT {
                    return Ok(());
                }
                let wastes_memory = windows.check_waste(&activity.uploads);
                if is_closing || !(was_idle || wastes_memory) {
                    continue;
                }
            }
        }
        is_closing = true;
        connection.graceful_shutdown();
    }
    // Without a GOAWAY, Node.js silently discards the responses that it has received but not yet passed on.
    connection.abrupt_shutdown(Reason::NO_ERROR);
    poll_fn(|cx| connection.poll_closed(cx)).await
}

fn settings(windows: &Windows) -> h2::server::Builder {
    let mut builder = h2::server::Builder::new();
    builder
        .max_concurrent_streams(MAX_STREAMS)
        // Lets a client or proxy cancel many requests at once. Exceeding this limit closes the connection,
        // which also aborts the requests that were not cancelled.
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .max_header_list_size(MAX_HEAD_LEN)
        .initial_window_size(windows.stream_len())
        .initial_connection_window_size(windows.connection_len());
    builder
}

/// Measures the round trip now and after each `HEAD_TIMEOUT`. Returns once the client has sent neither the reply nor
/// a part of a request for that long, unless a request or a response is under way.
async fn ping_until_silent(
    mut pings: PingPong,
    activity: &ConnectionActivity,
    requests: &ConnectionUse,
) {
    loop {
        let sent_at = timer_now();
        let mut pong = pin!(pings.ping(Ping::opaque()));
        let mut received_count = activity.received_count();
        while tokio::time::timeout(HEAD_TIMEOUT, &mut pong).await.is_err() {
            // The reply may wait behind the bytes of an upload, and the ping behind those of a download.
            let earlier_count = std::mem::replace(&mut received_count, activity.received_count());
            let is_excused = activity.excuses_silence() || requests.has_unflushed_bytes();
            if received_count == earlier_count && !is_excused {
                return;
            }
        }
        // A ping fails only together with its connection, which reports the error.
        let round_trip = timer_now().saturating_duration_since(sent_at);
        activity.uploads.record_round_trip(round_trip);
        tokio::time::sleep(HEAD_TIMEOUT).await;
    }
}

/// Adds the header that declares the length of the body in HTTP/1.1, because later code reads it. HTTP/2 has
/// no `Transfer-Encoding`, and a client may omit `Content-Length`, because the frames show where the body
/// ends.
fn declare_body_length(request: &mut Request<ReceivedBody>) {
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
mod tests;
