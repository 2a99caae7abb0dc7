//! Channels, and their in-memory form within one process. Channels over TCP are created in `socket`.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::transport::server::Connected;
use tonic::transport::{self, Endpoint, Uri};
use tower::Service;

use crate::socket::Link;
pub use crate::socket::{AddressError, connect};

/// Length in bytes of the buffer for each direction of an in-memory connection: enough for a cell of 1 MiB.
const PIPE_LEN: usize = 2 * 1024 * 1024;

/// HTTP/2 flow control windows for responses, in bytes. They can be large, because callers reserve memory
/// before they send a request.
const STREAM_WINDOW: u32 = 8 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 32 * 1024 * 1024;

/// Maximum number of connections that wait to be accepted.
const BACKLOG: usize = 64;

/// Channel for the gRPC calls to one process. Clones share the connection.
pub struct Channel {
    route: Route,
    /// Connection that `poll_ready` has selected for the next call. None is held between calls, because that
    /// would keep an outdated connection open.
    selected: Option<transport::Channel>,
}

#[derive(Clone)]
enum Route {
    Fixed(transport::Channel),
    Link(Arc<Link>),
}

impl Channel {
    pub(crate) fn over(link: Link) -> Self {
        Self::new(Route::Link(Arc::new(link)))
    }

    const fn new(route: Route) -> Self {
        Self {
            route,
            selected: None,
        }
    }
}

impl From<transport::Channel> for Channel {
    fn from(channel: transport::Channel) -> Self {
        Self::new(Route::Fixed(channel))
    }
}

impl Clone for Channel {
    fn clone(&self) -> Self {
        Self::new(self.route.clone())
    }
}

impl std::fmt::Debug for Channel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Channel").finish_non_exhaustive()
    }
}

impl Service<http::Request<Body>> for Channel {
    type Response = http::Response<Body>;
    type Error = transport::Error;
    type Future = transport::channel::ResponseFuture;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        let selected = self.selected.get_or_insert_with(|| match &self.route {
            Route::Fixed(channel) => channel.clone(),
            Route::Link(link) => link.channel(),
        });
        selected.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let selected = self.selected.take();
        let mut selected =
            selected.expect("a service is polled until it is ready before each call");
        selected.call(request)
    }
}

/// Server side of in-process connections: a stream for `Router::serve_with_incoming`.
pub struct Incoming(mpsc::Receiver<PipeEnd>);

/// Server end of one in-memory connection.
pub struct PipeEnd(DuplexStream);

/// Client side of in-process connections. Every channel has a connection of its own.
#[derive(Clone)]
pub struct InProcess(mpsc::Sender<PipeEnd>);

/// Creates an in-memory listener and the client side that connects to it.
pub fn in_process() -> (InProcess, Incoming) {
    let (sender, receiver) = mpsc::channel(BACKLOG);
    (InProcess(sender), Incoming(receiver))
}

impl InProcess {
    /// Creates a channel to the server. It connects at its first use, and reconnects after a failure.
    pub fn channel(&self) -> Channel {
        let sender = self.0.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let sender = sender.clone();
            async move {
                let (near, far) = tokio::io::duplex(PIPE_LEN);
                sender
                    .send(PipeEnd(far))
                    .await
                    .map_err(|_| std::io::Error::other("the server of this process has stopped"))?;
                Ok::<_, std::io::Error>(TokioIo::new(near))
            }
        });
        with_http2_settings(Endpoint::from_static("http://in-process"))
            .connect_with_connector_lazy(connector)
            .into()
    }
}

/// Sets Cairn's HTTP/2 windows and limits. With the default windows, bulk transfers take three times as long.
pub(crate) fn with_http2_settings(endpoint: Endpoint) -> Endpoint {
    endpoint
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // Disables the default limit, which closes a connection after 1,024 stream errors. Replies to cancelled
        // calls count as such errors.
        .http2_max_local_error_reset_streams(None)
}

/// Creates a listener with one pending connection, and returns the raw client end of that connection.
#[cfg(test)]
pub(crate) fn pipe() -> (DuplexStream, Incoming) {
    let (InProcess(sender), incoming) = in_process();
    let (near, far) = tokio::io::duplex(PIPE_LEN);
    sender.try_send(PipeEnd(far)).expect("the backlog is empty");
    (near, incoming)
}

impl Stream for Incoming {
    type Item = std::io::Result<PipeEnd>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|end| end.map(Ok))
    }
}

impl Connected for PipeEnd {
    type ConnectInfo = ();

    fn connect_info(&self) -> Self::ConnectInfo {}
}

impl AsyncRead for PipeEnd {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for PipeEnd {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
