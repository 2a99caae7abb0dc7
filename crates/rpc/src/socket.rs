//! gRPC connections over TCP that count their bytes.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_runtime::metrics::Counter;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Sleep;
use tokio_stream::Stream;
use tonic::transport::server::{Connected, TcpConnectInfo};
use tonic::transport::{Channel, Endpoint, Uri};

use crate::channel::with_http2_settings;
use crate::connector::Connector;

/// Interval and timeout of pings to servers. Idle connections are checked too, so that a dead one is noticed
/// before a request uses it.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after which a connection is replaced if sent data remains unacknowledged. After a network partition,
/// a new connection works at once, but an old one may wait a long time before it retransmits.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause after a failure to accept a connection, for example for lack of file descriptors.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The address does not have the form `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("address {address:?} must have the form host:port")]
pub struct AddressError {
    /// Rejected address.
    pub address: String,
}

/// Factory of TCP channels that count their bytes. Clones share the counters.
#[derive(Clone)]
pub struct Dialer {
    traffic: Traffic,
}

/// Accepted connections of a listener: a stream for `Router::serve_with_incoming`.
///
/// If accepting a connection fails, the stream tries again. It never ends and never yields an error, because
/// either would stop the server.
#[derive(Debug)]
pub struct Incoming {
    listener: TcpListener,
    traffic: Traffic,
    /// Backoff timer that runs after `accept` has failed.
    pause: Option<Pin<Box<Sleep>>>,
}

/// TCP connection that counts its bytes.
#[derive(Debug)]
pub struct CountedStream {
    stream: TcpStream,
    traffic: Traffic,
}

#[derive(Debug, Clone)]
struct Traffic {
    sent: Counter,
    received: Counter,
}

impl Dialer {
    /// Creates a dialer that counts in `cairn_rpc_sent_bytes_total` and `cairn_rpc_received_bytes_total`.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            traffic: Traffic::new(metrics),
        }
    }

    /// Creates a channel to `host:port`. Does not block.
    ///
    /// It connects at its first use, reconnects after a failure, and resolves the host name each time.
    ///
    /// # Errors
    /// The address is invalid.
    pub fn connect(&self, address: &str) -> Result<Channel, AddressError> {
        let invalid = || AddressError {
            address: address.to_owned(),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| invalid())?;
        let uri = endpoint.uri();
        let has_both = uri.host().is_some_and(|host| !host.is_empty()) && uri.port_u16().is_some();
        if !has_both || address.contains(['@', '/', '?']) {
            return Err(invalid());
        }
        let (host, traffic) = (Arc::new(Connector::new(address)), self.traffic.clone());
        let connector = tower::service_fn(move |_: Uri| {
            let (host, traffic) = (Arc::clone(&host), traffic.clone());
            async move {
                let stream = host.connect().await?;
                configure(&stream)?;
                Ok::<_, io::Error>(TokioIo::new(CountedStream { stream, traffic }))
            }
        });
        Ok(with_http2_settings(endpoint)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .connect_with_connector_lazy(connector))
    }
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let millis = u32::try_from(UNACKNOWLEDGED_TIMEOUT.as_millis()).expect("a few thousand");
    rustix::net::sockopt::set_tcp_user_timeout(stream, millis)?;
    Ok(())
}

/// Creates a channel as [`Dialer::connect`] does, but without metrics.
///
/// # Errors
/// The address is invalid.
pub fn connect(address: &str) -> Result<Channel, AddressError> {
    Dialer::new(&Metrics::new()).connect(address)
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dialer").finish_non_exhaustive()
    }
}

/// Listens on `host:port`, and returns the bound address and the stream of connections. Port 0 selects a free
/// port. Traffic is counted in the same metrics as for a [`Dialer`].
///
/// # Errors
/// When the process cannot listen on the address, for example because it is in use.
pub async fn listen(address: &str, metrics: &Metrics) -> io::Result<(SocketAddr, Incoming)> {
    let listener = TcpListener::bind(address).await?;
    let local = listener.local_addr()?;
    let incoming = Incoming {
        listener,
        traffic: Traffic::new(metrics),
        pause: None,
    };
    Ok((local, incoming))
}

impl Traffic {
    fn new(metrics: &Metrics) -> Self {
        Self {
            sent: metrics.counter("cairn_rpc_sent_bytes_total", &[]),
            received: metrics.counter("cairn_rpc_received_bytes_total", &[]),
        }
    }

    fn count_sent(&self, written: &Poll<io::Result<usize>>) {
        if let Poll::Ready(Ok(len)) = written {
            self.sent.inc_by(*len as u64);
        }
    }
}

impl Stream for Incoming {
    type Item = io::Result<CountedStream>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(pause) = &mut self.pause {
                std::task::ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            let accepted = std::task::ready!(self.listener.poll_accept(cx));
            let stream = accepted.and_then(|(stream, _)| {
                configure(&stream)?;
                Ok(stream)
            });
            match stream {
                Ok(stream) => {
                    let traffic = self.traffic.clone();
                    return Poll::Ready(Some(Ok(CountedStream { stream, traffic })));
                }
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    self.pause = Some(Box::pin(tokio::time::sleep(ACCEPT_RETRY_INTERVAL)));
                }
            }
        }
    }
}

impl Connected for CountedStream {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.stream.connect_info()
    }
}

impl AsyncRead for CountedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        let len = buf.filled().len() - before;
        self.traffic.received.inc_by(len as u64);
        read
    }
}

impl AsyncWrite for CountedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, data);
        self.traffic.count_sent(&written);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, pieces);
        self.traffic.count_sent(&written);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tonic::{Code, Request};

    use super::*;
    use crate::proto::storage::DescribeRequest;
    use crate::proto::storage::storage_client::StorageClient;

    #[tokio::test]
    async fn bytes_are_counted_by_client_and_server() {
        let (client_metrics, server_metrics) = (Metrics::new(), Metrics::new());
        let (address, incoming) = listen("127.0.0.1:0", &server_metrics).await.unwrap();
        let routes = tonic::service::Routes::default();
        let server = crate::server::builder(&server_metrics).add_routes(routes);
        let tasks = cairn_runtime::Tasks::new();
        tasks.spawn("serve", async move {
            server.serve_with_incoming(incoming).await.unwrap();
        });

        let channel = Dialer::new(&client_metrics)
            .connect(&address.to_string())
            .unwrap();
        let answer = StorageClient::new(channel)
            .describe(Request::new(DescribeRequest {}))
            .await;
        assert_eq!(answer.unwrap_err().code(), Code::Unimplemented);
        let count = |metrics: &Metrics, name| metrics.counter(name, &[]).get();
        for (from, to) in [
            (&client_metrics, &server_metrics),
            (&server_metrics, &client_metrics),
        ] {
            let sent = count(from, "cairn_rpc_sent_bytes_total");
            let received = count(to, "cairn_rpc_received_bytes_total");
            // Acknowledgements of HTTP/2 settings may still be in flight, so the two counters can differ.
            assert!(
                sent > 30 && received > 30,
                "{sent} sent, {received} received"
            );
        }
    }

    #[tokio::test]
    async fn dialer_accepts_only_host_and_port() {
        let dialer = Dialer::new(&Metrics::new());
        for good in ["host:1", "127.0.0.1:65535", "[::1]:80", "a.b-c:9000"] {
            assert!(dialer.connect(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "host",
            ":1",
            "host:",
            "host:65536",
            "a:1/x",
            "u@a:1",
            "a:1?b",
            "a b:1",
        ] {
            assert!(dialer.connect(bad).is_err(), "{bad}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_is_closed_when_server_stops_answering_pings() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let channel = Dialer::new(&Metrics::new()).connect(&address).unwrap();
        let mut client = StorageClient::new(channel);
        let mut request = Request::new(DescribeRequest {});
        request.set_timeout(Duration::from_millis(100));
        let (called, accepted) = tokio::join!(client.describe(request), listener.accept());
        assert!(called.is_err());
        let (mut server, _) = accepted.unwrap();
        let mut received = Vec::new();
        let closed = server.read_to_end(&mut received);
        let limit = Duration::from_mins(1);
        tokio::time::timeout(limit, closed).await.unwrap().unwrap();
    }
}
