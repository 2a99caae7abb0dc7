//! Channels for gRPC calls. Those over TCP are created in `socket`, those within a process in `in_process`.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, Either, ErrInto};
use futures::{FutureExt, TryFutureExt};
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::transport::{self, Endpoint};
use tower::Service;

use crate::in_process::{DirectMetadata, DirectReads, InProcess};
use crate::socket::Link;
pub use crate::socket::{AddressError, connect};

/// HTTP/2 flow control windows for responses, in bytes. They can be large, because callers reserve memory
/// before they send a request.
const STREAM_WINDOW: u32 = 8 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 32 * 1024 * 1024;

/// Channel for the gRPC calls to one process. Clones share the connection.
pub struct Channel {
    route: Route,
    /// Connection that `poll_ready` has selected for the next call. None is held between calls, because that
    /// would keep an outdated connection open.
    selected: Option<transport::Channel>,
}

#[derive(Clone)]
enum Route {
    InProcess(InProcess),
    Fixed(transport::Channel),
    Link(Arc<Link>),
}

impl Channel {
    pub(crate) fn over(link: Link) -> Self {
        Self::new(Route::Link(Arc::new(link)))
    }

    pub(crate) const fn in_process(server: InProcess) -> Self {
        Self::new(Route::InProcess(server))
    }

    const fn new(route: Route) -> Self {
        Self {
            route,
            selected: None,
        }
    }

    /// Whether the other end is in this process, so that no connection buffers the messages.
    pub const fn is_in_process(&self) -> bool {
        matches!(self.route, Route::InProcess(_))
    }

    /// Returns the disks at the other end, if they belong to this process and accept direct calls.
    pub fn direct_reads(&self) -> Option<DirectReads> {
        match &self.route {
            Route::InProcess(server) => server.direct_reads(),
            Route::Fixed(_) | Route::Link(_) => None,
        }
    }

    /// Returns the metadata node at the other end, if it runs in this process and accepts direct calls.
    pub fn direct_metadata(&self) -> Option<DirectMetadata> {
        match &self.route {
            Route::InProcess(server) => server.direct_metadata(),
            Route::Fixed(_) | Route::Link(_) => None,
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
    type Error = StdError;
    type Future = Either<
        BoxFuture<'static, Result<Self::Response, StdError>>,
        ErrInto<transport::channel::ResponseFuture, StdError>,
    >;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        let selected = match &self.route {
            Route::InProcess(_) => return Poll::Ready(Ok(())),
            Route::Fixed(channel) => self.selected.get_or_insert_with(|| channel.clone()),
            Route::Link(link) => self.selected.get_or_insert_with(|| link.channel()),
        };
        selected.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if let Route::InProcess(server) = &self.route {
            return Either::Left(server.clone().call(request).boxed());
        }
        let selected = self.selected.take();
        let mut selected =
            selected.expect("a service is polled until it is ready before each call");
        Either::Right(selected.call(request).err_into())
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
