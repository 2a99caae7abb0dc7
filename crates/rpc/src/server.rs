//! gRPC server settings: HTTP/2 windows, limits, keepalive, a counter of requests, and the check of
//! certificates.

use std::collections::HashMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use cairn_runtime::metrics::Counter;
use cairn_runtime::{Metrics, RwLock};
use futures::future::BoxFuture;
use tonic::Status;
use tonic::transport::Server;
use tonic::transport::server::Router;
use tower::layer::util::{Identity, Stack};
use tower::{Layer, Service};

pub use crate::boxed::BoxedService;
pub use crate::certificate_check::{CertificateLayer, CertificateService};
use crate::socket::Incoming;

/// HTTP/2 flow control windows for requests, in bytes. They allow 400 MiB/s at a round-trip time of 10 ms.
/// While a disk is busy, up to this many bytes wait in memory, and no memory budget counts them.
const STREAM_WINDOW: u32 = 2 * 1024 * 1024;
const CONNECTION_WINDOW: u32 = 4 * 1024 * 1024;

/// Maximum size in bytes of an incoming HTTP/2 frame. A cell takes several frames.
pub(crate) const MAX_FRAME_LEN: u32 = 256 * 1024;

/// Maximum number of calls on a connection. An upload keeps a call open for as long as its client takes, so
/// this is well above the 10,000 connections that a gateway accepts by default.
const MAX_STREAMS: u32 = 65_536;

/// Maximum length in bytes of a request or response. The longest ones carry entries of the Raft log, up to
/// about 3 MiB.
pub const MAX_MESSAGE_LEN: usize = 4 * 1024 * 1024;

/// Like `MAX_MESSAGE_LEN`, for the pieces of the backup. Without erasure coding, a piece has up to about 12 MiB.
pub const MAX_PIECE_MESSAGE_LEN: usize = 32 * 1024 * 1024;

/// Interval and timeout of pings to clients. If a client's host disappears without closing the connection,
/// the pings notice it, and the resources of its calls are released.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// URL paths of the methods whose requests are not always counted by the middleware.
pub(crate) const QUERY_PATH: &str = "/cairn.meta.v1.Meta/Query";
pub(crate) const MUTATE_PATH: &str = "/cairn.meta.v1.Meta/Mutate";
const BATCH_PATH: &str = "/cairn.meta.v1.Meta/Batch";

type Layers = Stack<CertificateLayer, Stack<CountLayer, Identity>>;

/// Creates a server with Cairn's windows, limits and keepalive. It counts its requests in
/// `cairn_rpc_requests_total`, and refuses those that the caller's certificate does not permit.
pub fn builder(metrics: &Metrics) -> Server<Layers> {
    Server::builder()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_frame_size(MAX_FRAME_LEN)
        .max_concurrent_streams(MAX_STREAMS)
        // By default, the HTTP/2 library treats many cancelled calls as an attack and closes the connection,
        // which aborts all other calls on it. That is disabled here, because callers are Cairn processes,
        // which cancel calls whenever their clients disconnect.
        .http2_max_pending_accept_reset_streams(Some(usize::MAX))
        .http2_max_local_error_reset_streams(None)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .layer(CountLayer {
            counters: Counters::new(metrics.clone()),
        })
        .layer(CertificateLayer)
}

/// Serves the connections of `incoming` until the future is dropped.
///
/// # Errors
/// If the server fails.
pub fn serve(
    router: Router<Layers>,
    incoming: Incoming,
) -> BoxFuture<'static, Result<(), tonic::transport::Error>> {
    Box::pin(router.serve_with_incoming(incoming))
}

/// Returns the error for a message of `len` bytes, which exceeds `MAX_MESSAGE_LEN`.
pub(crate) fn too_long(len: usize) -> Status {
    Status::out_of_range(format!(
        "the message has {len} bytes, but the limit is {MAX_MESSAGE_LEN}"
    ))
}

/// Middleware that counts requests by service and method.
#[derive(Clone)]
pub struct CountLayer {
    counters: Counters,
}

/// Service that counts requests and passes them on to `next`. Created by [`CountLayer`].
#[derive(Clone)]
pub struct CountService<S> {
    next: S,
    counters: Counters,
}

/// Request counters by URL path. Paths that do not start with `/cairn.` share one counter, as do all new
/// paths once `MAX_PATHS` is reached. This keeps requests from creating an unlimited number of metrics.
#[derive(Clone)]
pub(crate) struct Counters {
    metrics: Metrics,
    by_path: Arc<RwLock<HashMap<String, Counter>>>,
}

/// Maximum number of paths that get their own counter. It exceeds the total number of methods in all
/// services.
const MAX_PATHS: usize = 64;

impl Counters {
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self {
            metrics,
            by_path: Arc::default(),
        }
    }

    pub(crate) fn count(&self, path: &str) {
        let known = {
            let by_path = self.by_path.read();
            by_path.get(path).cloned()
        };
        known.unwrap_or_else(|| self.register(path)).inc();
    }

    fn register(&self, path: &str) -> Counter {
        let (service, method) = service_and_method(path).unwrap_or(("other", "other"));
        let mut by_path = self.by_path.write();
        if by_path.len() >= MAX_PATHS {
            return self.metrics.counter(
                "cairn_rpc_requests_total",
                &[("service", "other"), ("method", "other")],
            );
        }
        let counter = self.metrics.counter(
            "cairn_rpc_requests_total",
            &[("service", service), ("method", method)],
        );
        by_path.insert(path.to_owned(), counter.clone());
        counter
    }
}

/// `/cairn.storage.v1.Storage/WriteShard` → `storage`, `WriteShard`.
fn service_and_method(path: &str) -> Option<(&str, &str)> {
    let (service, method) = path.strip_prefix("/cairn.")?.split_once('/')?;
    Some((service.split('.').next()?, method))
}

impl<S> Layer<S> for CountLayer {
    type Service = CountService<S>;

    fn layer(&self, next: S) -> Self::Service {
        CountService {
            next,
            counters: self.counters.clone(),
        }
    }
}

impl<S, B> Service<http::Request<B>> for CountService<S>
where
    S: Service<http::Request<B>>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.next.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        if request.uri().path() == BATCH_PATH {
            // Its items are counted instead, so that the counters do not depend on how requests travel.
            request.extensions_mut().insert(self.counters.clone());
        } else {
            self.counters.count(request.uri().path());
        }
        self.next.call(request)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{StreamExt, stream};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tonic::body::Body;
    use tonic::server::NamedService;

    use super::*;

    #[derive(Clone)]
    struct Nothing;

    impl NamedService for Nothing {
        const NAME: &'static str = "cairn.Nothing";
    }

    impl Service<http::Request<Body>> for Nothing {
        type Response = http::Response<Body>;
        type Error = Infallible;
        type Future = std::future::Ready<Result<Self::Response, Infallible>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: http::Request<Body>) -> Self::Future {
            std::future::ready(Ok(http::Response::new(Body::empty())))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn connection_is_closed_when_client_stops_answering_pings() {
        let (mut client, connection) = tokio::io::duplex(4096);
        let incoming = stream::iter([std::io::Result::Ok(connection)]).chain(stream::pending());
        let server = builder(&Metrics::new()).add_service(Nothing);
        let tasks = cairn_runtime::Tasks::new();
        tasks.spawn("serve", async move {
            server.serve_with_incoming(incoming).await.unwrap();
        });
        // Send the connection preface and SETTINGS (RFC 9113, 3.4), and then nothing more, not even the
        // response to a PING.
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        client.write_all(preface).await.unwrap();
        let mut received = Vec::new();
        let closed = client.read_to_end(&mut received);
        let limit = 2 * (KEEPALIVE_INTERVAL + KEEPALIVE_TIMEOUT);
        tokio::time::timeout(limit, closed).await.unwrap().unwrap();
    }

    #[test]
    fn requests_are_counted_by_service_and_method() {
        let metrics = Metrics::new();
        let counters = Counters::new(metrics.clone());
        counters.count("/cairn.storage.v1.Storage/WriteShard");
        counters.count("/cairn.storage.v1.Storage/WriteShard");
        counters.count("/unknown/method");
        let text = metrics.render();
        assert!(
            text.contains("{service=\"storage\",method=\"WriteShard\"} 2"),
            "{text}"
        );
        assert!(
            text.contains("{service=\"other\",method=\"other\"} 1"),
            "{text}"
        );
    }
}
