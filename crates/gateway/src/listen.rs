//! Client connections: accepts them up to a limit, closes those that stall, and shuts them down gracefully.

mod connection_use;
mod displacement;
mod flush_watch;
mod lingering;
mod places;
mod slots;

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use cairn_runtime::metrics::Gauge;
use cairn_runtime::net::{TcpListener, TcpStream};
use cairn_runtime::{Mutex, Tasks};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING};
use http::{HeaderValue, Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;

use crate::body_drain::DrainedBody;
use crate::faults::Disconnect;
use crate::lookahead::Lookahead;
use crate::origin::Encryption;
use crate::proxies::{ConnectionSource, HeaderError, ProxyHeader, TrustedProxies};
use crate::recheck::Denial;
use crate::request_body::UnreadFlag;
use crate::slow_reader::SlowReaderGuard;
use crate::tls::{Protocols, Tls, cipher_suite, encryption, is_http_2};
use crate::{Gateway, framing, http2, pipeline};
pub(crate) use connection_use::{ConnectionUse, NoPlace};
use flush_watch::{FlushWatch, report_flushes};
pub use lingering::LINGERING_DIVISOR;
use lingering::LingeringSockets;
pub(crate) use places::Holder;
use slots::ConnectionSlot;
pub use slots::ConnectionSlots;

/// Maximum size of a request head in bytes. Larger ones are rejected with 431.
pub(crate) const MAX_HEAD_LEN: u32 = 64 * 1024;

/// Maximum number of headers. Requests with more are rejected with 431.
const MAX_HEADERS: usize = 200;

/// Maximum wait for the next request head, also between requests. S3 closes idle connections after about the
/// same time.
pub(crate) const HEAD_TIMEOUT: Duration = Duration::from_secs(20);

/// Pause after a failed `accept` (for example, no file descriptors are left), so that the loop does not spin.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of bytes of a rejected body that are read and discarded. Some clients read the response
/// only after they have sent the whole body; if the body is longer, they lose the response. Common clients
/// send parts of 8 to 16 MiB by default.
pub(crate) const DRAIN_LEN_MAX: usize = 16 * 1024 * 1024;

/// Maximum wait for more data while a rejected body is being discarded. A client that pauses for longer has
/// either read the response already or never will.
pub(crate) const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum time for discarding a body. Much shorter than the time that requests get to finish when the
/// process stops.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// APIs that a listener serves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ListenerKind {
    /// S3, and the reductions of the active storage API.
    #[default]
    S3,
    /// Only the active storage API, with its metrics.
    ActiveStorage,
    /// Only the websites of buckets.
    Website,
}

/// Listening socket, for HTTP or HTTPS.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    tls: Option<Arc<Tls>>,
    proxies: TrustedProxies,
    kind: ListenerKind,
}

impl Listener {
    /// Creates an S3 listener that serves HTTPS if `tls` is given, and plain HTTP otherwise.
    pub fn new(socket: TcpListener, tls: Option<Arc<Tls>>) -> Self {
        Self {
            socket,
            tls,
            proxies: TrustedProxies::default(),
            kind: ListenerKind::default(),
        }
    }

    /// Selects the APIs that the listener serves.
    #[must_use]
    pub fn with_kind(self, kind: ListenerKind) -> Self {
        Self { kind, ..self }
    }

    /// Lets `proxies` report their clients.
    #[must_use]
    pub fn with_proxies(self, proxies: TrustedProxies) -> Self {
        Self { proxies, ..self }
    }
}

/// Accepts connections until `tasks` is stopped, and for the rest of the drain delay after that. Each
/// connection runs as a task in `tasks`, and then closes once its requests in flight have finished. The
/// caller that stops `tasks` has to allow time for both the delay and those requests.
///
/// To serve several addresses, call this function once per listener, with the same gateway and clones of the
/// same `limit`. Each listener holds up to one connection beyond the limit, for which it is making room.
pub fn serve(
    listener: Listener,
    gateway: Arc<Gateway>,
    limit: ConnectionSlots,
    tasks: Tasks,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let drained = async {
            tasks.stopped().await;
            gateway.begin_drain();
            tokio::time::sleep(gateway.remaining_drain_delay()).await;
        };
        let Listener {
            socket,
            tls,
            proxies,
            kind,
        } = listener;
        accept_all(socket, &limit, drained, |accepted, shutdown| {
            let server = ConnectionServer {
                gateway: Arc::clone(&gateway),
                tls: tls.clone(),
                proxies: proxies.clone(),
                kind,
                requests: Arc::clone(&accepted.slot.requests),
                lingering: Arc::clone(&limit.lingering),
                tasks: tasks.clone(),
            };
            tasks.spawn_until_done("connection", server.serve(accepted, shutdown));
        })
        .await;
    })
}

/// Accepts connections and responds to all requests with 503. For a process that has not joined its cluster
/// yet. Never returns; dropping the future closes the connections. Cancel safe.
pub fn reject_all<'a>(
    listener: &'a Listener,
    limit: &'a ConnectionSlots,
) -> BoxFuture<'a, Infallible> {
    Box::pin(async move {
        let (_shutdown_sender, shutdown) = watch::channel(());
        let mut connections = FuturesUnordered::new();
        loop {
            let mut next = pin!(accept(&listener.socket, limit));
            let accepted = loop {
                tokio::select! {
                    accepted = &mut next => break accepted,
                    Some(()) = connections.next() => {}
                }
            };
            let requests = Arc::clone(&accepted.slot.requests);
            let rejection = reject_requests(accepted, listener, shutdown.clone());
            connections.push(async move {
                tokio::select! {
                    () = rejection => {}
                    () = requests.displaced() => {}
                }
            });
        }
    })
}

async fn reject_requests(accepted: Accepted, listener: &Listener, mut shutdown: ShutdownSignal) {
    let unread = UnreadFlag::default();
    let service = service_fn(|request: Request<Incoming>| {
        let (parts, body) = request.into_parts();
        unread.begin(&body);
        let mut response = pipeline::starting_response(&parts, listener.kind);
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let mut socket = guarded_socket(accepted.stream);
    let peer = accepted.peer;
    let opening = listener.proxies.read_header(&mut socket, peer);
    if open(opening, peer, &mut shutdown).await.is_none() {
        return;
    }
    let served = match &listener.tls {
        None => drive(socket, service, &unread, shutdown).await,
        Some(tls) => match tls_handshake(tls, socket, Protocols::Http1).await {
            Ok(stream) => drive(stream, service, &unread, shutdown).await,
            Err(error) => return tracing::debug!(%error, "TLS handshake failed"),
        },
    };
    if let Err(error) = served {
        tracing::debug!(%error, %peer, "connection failed");
    }
}

/// Accepted connection, with its place within the connection limit.
struct Accepted {
    stream: TcpStream,
    peer: SocketAddr,
    slot: ConnectionSlot,
}

/// Signal that all connections have to end. It is sent by dropping the sender.
pub(crate) type ShutdownSignal = watch::Receiver<()>;

/// Client socket whose writes fail if the client reads too slowly.
type Socket = Lookahead<SlowReaderGuard<TcpStream>>;

async fn accept_all(
    listener: TcpListener,
    limit: &ConnectionSlots,
    drained: impl Future<Output = ()>,
    serve: impl Fn(Accepted, ShutdownSignal),
) {
    // Dropped when this function returns, which signals the shutdown to all connections.
    let (_shutdown_sender, shutdown) = watch::channel(());
    let mut drained = pin!(drained);
    loop {
        tokio::select! {
            accepted = accept(&listener, limit) => serve(accepted, shutdown.clone()),
            () = &mut drained => return,
        }
    }
}

/// Waits for a client, and only then for a slot, so that no connection gives way in vain. Cancelling it may close the
/// new connection.
async fn accept(listener: &TcpListener, limit: &ConnectionSlots) -> Accepted {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let slot = limit.acquire().await;
                return Accepted { stream, peer, slot };
            }
            Err(error) => {
                tracing::warn!(%error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
            }
        }
    }
}

/// Guard that counts a connection in the gauge of open connections until the guard is dropped.
struct OpenConnection(Gauge);

impl OpenConnection {
    fn new(connections: Gauge) -> Self {
        connections.inc();
        Self(connections)
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Settings of a listener, with the state of one of its connections.
struct ConnectionServer {
    gateway: Arc<Gateway>,
    tls: Option<Arc<Tls>>,
    proxies: TrustedProxies,
    kind: ListenerKind,
    requests: Arc<ConnectionUse>,
    lingering: Arc<LingeringSockets>,
    tasks: Tasks,
}

impl ConnectionServer {
    async fn serve(self, accepted: Accepted, shutdown: ShutdownSignal) {
        let open = OpenConnection::new(self.gateway.connections());
        let Accepted { stream, peer, slot } = accepted;
        let mut socket = guarded_socket(stream);
        let displaced = async {
            self.requests.displaced().await;
            // The protocol is polled once more, in which HTTP/2 announces the end.
            tokio::task::yield_now().await;
        };
        tokio::select! {
            biased;
            () = self.serve_to_end(&mut socket, peer, shutdown.clone()) => {}
            () = displaced => tracing::debug!(%peer, "closed a connection to make room"),
        }
        let lingering = Arc::clone(&self.lingering);
        // A lingering socket has neither a slot nor a place.
        drop((self, slot, open));
        if let Some(socket) = socket.into_deferred() {
            lingering.close(socket.into_inner(), shutdown).await;
        }
    }

    async fn serve_to_end(
        &self,
        socket: &mut Socket,
        peer: SocketAddr,
        mut shutdown: ShutdownSignal,
    ) {
        let opening = self.read_opening(socket, peer);
        let Some((header, has_preface)) = open(opening, peer, &mut shutdown).await else {
            return;
        };
        let served = match &self.tls {
            None => {
                if has_preface {
                    socket.defer_shutdown();
                }
                let source = self
                    .proxies
                    .connection_source(peer, header, Encryption::Plain);
                self.serve_http(socket, has_preface, source, shutdown).await
            }
            Some(tls) => match tls_handshake(tls, socket, Protocols::Both).await {
                Ok(mut stream) => {
                    let source = self
                        .proxies
                        .connection_source(peer, header, encryption(&stream))
                        .with_cipher_suite(cipher_suite(&stream));
                    let is_http_2 = is_http_2(&stream);
                    if is_http_2 {
                        stream.get_mut().0.defer_shutdown();
                    }
                    self.serve_http(stream, is_http_2, source, shutdown).await
                }
                Err(error) => return tracing::debug!(%error, %peer, "TLS handshake failed"),
            },
        };
        if let Err(error) = served {
            // Logged at debug level, because clients often disconnect without a proper shutdown.
            tracing::debug!(%error, %peer, "connection failed");
        }
    }

    /// Reads the PROXY header, if one is required. Also returns whether HTTP/2 without TLS follows.
    async fn read_opening(
        &self,
        socket: &mut Socket,
        peer: SocketAddr,
    ) -> Result<(Option<ProxyHeader>, bool), HeaderError> {
        let header = self.proxies.read_header(socket, peer).await?;
        let has_preface = self.tls.is_none() && socket.starts_with(http2::PREFACE).await?;
        Ok((header, has_preface))
    }

    async fn serve_http<S>(
        &self,
        stream: S,
        is_http_2: bool,
        source: ConnectionSource,
        shutdown: ShutdownSignal,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let source = source.on_listener(self.kind, Arc::clone(&self.requests));
        let is_flushed = &AtomicBool::new(false);
        let stream = FlushWatch { stream, is_flushed };
        let requests = &*self.requests;
        if is_http_2 {
            let gateway = Arc::clone(&self.gateway);
            let protocol = http2::drive(stream, gateway, source, requests, &self.tasks, shutdown);
            Ok(report_flushes(pin!(protocol), is_flushed, requests).await?)
        } else {
            let protocol = pin!(self.serve_http_1(stream, &source, shutdown));
            Ok(report_flushes(protocol, is_flushed, requests).await?)
        }
    }

    async fn serve_http_1<S>(
        &self,
        stream: FlushWatch<'_, S>,
        source: &ConnectionSource,
        shutdown: ShutdownSignal,
    ) -> hyper::Result<()>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let unread = UnreadFlag::default();
        let is_flushed = stream.is_flushed;
        let denial: &Mutex<Option<Denial>> = &Mutex::default();
        let (stream, dropped_lengths) = framing::watch(stream);
        let service = service_fn(|mut request: Request<Incoming>| {
            let gateway = Arc::clone(&self.gateway);
            let unread = unread.clone();
            let is_last = is_last(&request);
            *denial.lock() = None;
            if let Some(length) = dropped_lengths.next() {
                request.headers_mut().append(CONTENT_LENGTH, length);
            }
            let request = request.map(|body| {
                let body = DrainedBody::without_drain(body);
                gateway.request_body(body, unread.clone())
            });
            Box::pin(async move {
                let served = gateway.serve(request, source).await;
                // Draining the body only serves to deliver a response, so it is skipped if there is none.
                let mut response = served.inspect_err(|_| unread.clear())?;
                *denial.lock() = response.body_mut().take_denial();
                if unread.get() || is_last || source.is_ending() || gateway.is_draining() {
                    // The connection ends here, for example because the rest of the body is still in it.
                    // Without `Connection: close`, the client would send another request and treat the closed
                    // connection as a failure.
                    let close = HeaderValue::from_static("close");
                    response.headers_mut().insert(CONNECTION, close);
                }
                Ok::<_, Disconnect>(response)
            })
        });
        // hyper flushes in each poll, so a missing flush means that the client has yet to read.
        let denied = poll_fn(|cx| match &mut *denial.lock() {
            Some(denial) if !is_flushed.load(Ordering::Relaxed) => denial.as_mut().poll(cx),
            _ => Poll::Pending,
        });
        tokio::select! {
            biased;
            served = drive(stream, service, &unread, shutdown) => served,
            () = denied => Ok(()),
        }
    }
}

/// Whether the connection has to be closed after this request, for one of two reasons:
/// - A proxy and the gateway may disagree about where a body with a transfer encoding ends.
///   Source: RFC 9112, 6.1.
/// - A request with `Expect: 100-continue` but without a body gets no `100 Continue`. Version 1 of the AWS
///   CLI then mistakes the `100 Continue` of its next request for the response to this request.
fn is_last(request: &Request<Incoming>) -> bool {
    let headers = request.headers();
    let expects_in_vain = headers.contains_key(EXPECT) && request.body().is_end_stream();
    expects_in_vain || headers.contains_key(TRANSFER_ENCODING)
}

fn guarded_socket(stream: TcpStream) -> Socket {
    // Without this option, a small response may wait until the client acknowledges earlier data, which
    // clients delay.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY");
    }
    Lookahead::new(SlowReaderGuard::new(stream))
}

/// Waits for `opening`, which reads the first bytes of a connection, within the timeout for a request head.
/// Returns `None` if the connection has to be closed.
async fn open<T>(
    opening: impl Future<Output = Result<T, HeaderError>>,
    peer: SocketAddr,
    shutdown: &mut ShutdownSignal,
) -> Option<T> {
    let opened = tokio::select! {
        biased;
        opened = tokio::time::timeout(HEAD_TIMEOUT, opening) => opened.ok()?,
        _ = shutdown.changed() => return None,
    };
    match opened {
        Ok(opened) => return Some(opened),
        // Health checks often connect and disconnect without sending anything.
        Err(HeaderError::Closed(error)) => tracing::debug!(%error, %peer, "connection failed"),
        Err(error) => tracing::warn!(
            %error,
            %peer,
            "rejected a connection of a trusted proxy, because s3.proxy_protocol is on"
        ),
    }
    None
}

/// Performs the TLS handshake, within the timeout for a request head.
async fn tls_handshake<S: AsyncRead + AsyncWrite + Unpin>(
    tls: &Tls,
    socket: S,
    protocols: Protocols,
) -> std::io::Result<TlsStream<S>> {
    let accepted = tokio::time::timeout(HEAD_TIMEOUT, tls.accept(socket, protocols)).await;
    accepted.map_err(|_| std::io::Error::from(std::io::ErrorKind::TimedOut))?
}

/// Serves the requests of a connection with `service` until the client closes the connection or the process
/// shuts down.
async fn drive<I, S, B>(
    stream: I,
    service: S,
    unread: &UnreadFlag,
    mut shutdown: ShutdownSignal,
) -> hyper::Result<()>
where
    I: AsyncRead + AsyncWrite + Unpin,
    S: Service<Request<Incoming>, Response = Response<B>> + Unpin,
    S::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    S::Future: Unpin,
    B: Body + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let mut connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_LEN as usize)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service);
    let ended = tokio::select! {
        served = poll_fn(|cx| connection.poll_without_shutdown(cx)) => Some(served),
        _ = shutdown.changed() => None,
    };
    let served = if let Some(served) = ended {
        served
    } else {
        Pin::new(&mut connection).graceful_shutdown();
        poll_fn(|cx| connection.poll_without_shutdown(cx)).await
    };
    // A malformed request also gets an error response. Its client may still be sending, so that connection
    // needs draining too.
    let is_malformed = served.as_ref().is_err_and(hyper::Error::is_parse);
    let mut stream = connection.into_parts().io.into_inner();
    // If the shutdown fails, the connection is broken and there is nothing to drain.
    if stream.shutdown().await.is_ok() && (is_malformed || unread.get()) {
        drain(&mut stream).await;
    }
    served
}

/// Reads and discards what the client sends after the response. Closing a socket with unread bytes resets the
/// connection, and a client that has not read the response yet would lose it.
async fn drain(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    let read = async {
        let mut buffer = vec![0; 64 * 1024];
        let mut left = DRAIN_LEN_MAX;
        while left > 0 {
            match tokio::time::timeout(DRAIN_IDLE_TIMEOUT, stream.read(&mut buffer)).await {
                Ok(Ok(len)) if len > 0 => left = left.saturating_sub(len),
                _ => return,
            }
        }
    };
    // Draining is best effort, so a timeout is ignored.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, read).await;
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use cairn_runtime::metrics::Counter;
    use http_body_util::Full;

    use super::*;
    use crate::request_body::RequestBody;

    const SOON: Duration = Duration::from_secs(30);

    /// Serves one connection and responds without reading the body.
    async fn reject_one(listener: TcpListener) {
        let (stream, _) = listener.accept().await.unwrap();
        let unread = UnreadFlag::default();
        let service = service_fn(|request: Request<Incoming>| {
            let body = request.into_body();
            drop(RequestBody::new(
                body,
                SOON,
                Counter::default(),
                unread.clone(),
            ));
            let response = Response::builder().status(400);
            let response = response.body(Full::new(Bytes::from_static(b"no")));
            Box::pin(async move { Ok::<_, Infallible>(response.unwrap()) })
        });
        let (_shutdown_sender, shutdown) = watch::channel(());
        drive(guarded_socket(stream), service, &unread, shutdown)
            .await
            .unwrap();
    }

    /// Sends a request with a body of 8 MiB, and reads the response only after that.
    fn send_then_read(address: SocketAddr) -> String {
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(SOON)).unwrap();
        let body = vec![7; 8 * 1024 * 1024];
        let head = format!(
            "PUT /b/k HTTP/1.1\r\nhost: h\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(&body).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn client_that_sends_whole_body_first_can_read_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let tasks = Tasks::new();
        tasks.spawn_until_done("server", reject_one(listener));
        let response = tokio::task::spawn_blocking(move || send_then_read(address));
        let response = response.await.unwrap();
        assert!(response.starts_with("HTTP/1.1 400 "), "{response}");
        assert!(response.ends_with("no"), "{response}");
        assert!(tasks.stop_and_join(SOON).await);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn client_receives_reason_while_gateway_is_starting() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let tasks = Tasks::new();
        tasks.spawn("refusing", async move {
            reject_all(&Listener::new(listener, None), &ConnectionSlots::new(10)).await;
        });
        let response = tokio::task::spawn_blocking(move || send_then_read(address));
        let response = response.await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert!(response.contains("x-cairn-reason: starting"), "{response}");
        assert!(tasks.stop_and_join(SOON).await);
    }

    #[tokio::test]
    async fn connections_are_accepted_until_drain_delay_is_over() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let tasks = Tasks::new();
        let accepted = Arc::new(AtomicUsize::new(0));
        let ended = Tasks::new();
        let accepting = {
            let accepted = Arc::clone(&accepted);
            let ended = ended.clone();
            let tasks = tasks.clone();
            async move {
                let drained = async {
                    tasks.stopped().await;
                    tokio::time::sleep(Duration::from_millis(500)).await;
                };
                let limit = ConnectionSlots::new(10);
                accept_all(listener, &limit, drained, |connection, mut shutdown| {
                    accepted.fetch_add(1, Ordering::SeqCst);
                    ended.spawn_until_done("connection", async move {
                        let _ = shutdown.changed().await;
                        drop(connection);
                    });
                })
                .await;
            }
        };
        tasks.spawn_until_done("listener", accepting);
        tasks.stop();
        let mut late = TcpStream::connect(address).await.unwrap();
        // The server closes the connection after the delay.
        assert_eq!(late.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(accepted.load(Ordering::SeqCst), 1);
        assert!(tasks.stop_and_join(SOON).await);
        assert!(ended.stop_and_join(SOON).await);
        assert!(TcpStream::connect(address).await.is_err());
    }

    #[test]
    fn connection_is_counted_until_dropped_even_after_panic() {
        let connections = Gauge::default();
        let gauge = connections.clone();
        let panicked = std::panic::catch_unwind(move || {
            let _open = OpenConnection::new(gauge.clone());
            assert_eq!(gauge.get(), 1);
            panic!("on purpose");
        });
        assert!(panicked.is_err());
        assert_eq!(connections.get(), 0);
    }
}
