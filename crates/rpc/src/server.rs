//! gRPC server settings: HTTP/2 windows, limits, keepalive, the metrics of requests, and the check of
//! certificates.

use std::time::Duration;

use cairn_runtime::{Metrics, process};
use futures::future::BoxFuture;
use tonic::Status;
use tonic::transport::Server;
use tonic::transport::server::Router;
use tower::layer::util::{Identity, Stack};

pub use crate::boxed::BoxedService;
pub use crate::certificate_check::{CertificateLayer, CertificateService};
pub use crate::metrics::{MetricsLayer, MetricsService};
use crate::socket::Incoming;

/// Maximum size in bytes of an incoming HTTP/2 frame. A cell fits into one frame, so the receiver uses the
/// frame's buffer as it is. The pieces of several frames would have to be joined by a copy.
pub(crate) const MAX_FRAME_LEN: u32 = 1024 * 1024;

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

type Layers = Stack<CertificateLayer, Stack<MetricsLayer, Identity>>;

/// Creates a server with Cairn's windows, limits and keepalive. It counts and times its requests in
/// `cairn_rpc_…`, and refuses those that the caller's certificate does not permit.
pub fn builder(metrics: &Metrics) -> Server<Layers> {
    let window = connection_window(process::memory_bytes());
    Server::builder()
        .initial_stream_window_size(window / 2)
        .initial_connection_window_size(window)
        .max_frame_size(MAX_FRAME_LEN)
        .max_concurrent_streams(MAX_STREAMS)
        // By default, the HTTP/2 library treats many cancelled calls as an attack and closes the connection,
        // which aborts all other calls on it. That is disabled here, because callers are Cairn processes,
        // which cancel calls whenever their clients disconnect.
        .http2_max_pending_accept_reset_streams(Some(usize::MAX))
        .http2_max_local_error_reset_streams(None)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .layer(MetricsLayer::new(metrics))
        .layer(CertificateLayer)
}

/// Returns the HTTP/2 flow control window in bytes for the requests of one connection. At a round trip of 10 ms, the
/// smallest allows 400 MiB/s. While a disk is busy, a window waits in memory outside every budget, so a larger one
/// requires that a thousand of them fit into a quarter of the memory.
fn connection_window(memory_bytes: u64) -> u32 {
    1 << (memory_bytes / 4096).clamp(4 << 20, 32 << 20).ilog2()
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

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::task::{Context, Poll};

    use futures::{StreamExt, stream};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tonic::body::Body;
    use tonic::server::NamedService;
    use tower::Service;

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

    #[test]
    fn window_follows_the_memory() {
        for (memory_mib, window_mib) in [(512, 4), (1024, 4), (48 << 10, 8), (512 << 10, 32)] {
            assert_eq!(connection_window(memory_mib << 20), window_mib << 20);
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
}
