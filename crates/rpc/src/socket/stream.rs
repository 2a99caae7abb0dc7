//! Byte streams of TCP connections, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_runtime::metrics::Counter;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tonic::Status;
use tonic::transport::server::Connected;

use crate::tls::{ClientSession, Holder, TlsStream};
use crate::warnings::Warnings;

/// Time after which a connection is replaced if sent data remains unacknowledged. After a network partition,
/// a new connection works at once, but an old one may wait a long time before it retransmits.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

const PEER_USES_TLS: &str = "the peer uses TLS, but this process does not: set tls.ca_file, \
                             tls.certificate_file and tls.key_file in all processes of the cluster";

/// Connection to another process, for HTTP/2 only.
///
/// The crate `h2` writes each data frame of 256 bytes or more as header and payload, and flushes it. It always
/// flushes once more when no frame is left. The first kind of flush is skipped, so that with TLS the frames
/// that are ready together share a system call. `open_call_delivers_each_message_at_once` guards this.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    info: ConnectionInfo,
    /// Whether the connection has no TLS, and has not received anything yet.
    may_meet_tls: bool,
    /// Whether the last write was a data frame whose own flush has yet to come.
    skips_flush: bool,
}

/// Peer of a connection. Servers find it in the extensions of each request.
#[derive(Debug, Clone)]
pub struct ConnectionInfo(Arc<Peer>);

#[derive(Debug)]
struct Peer {
    /// Address for the log.
    address: String,
    /// `None` unless the connection was accepted with TLS.
    client: Option<ClientSession>,
    warnings: Warnings,
}

/// Transport under HTTP/2.
#[derive(Debug)]
pub(crate) enum Stream {
    Plain(CountedStream),
    Tls(Box<TlsStream>),
}

/// TCP connection that counts its bytes.
#[derive(Debug)]
pub(crate) struct CountedStream {
    stream: TcpStream,
    traffic: Traffic,
}

/// Counters of the bytes between roles.
#[derive(Debug, Clone)]
pub(crate) struct Traffic {
    sent: Counter,
    received: Counter,
}

impl Connection {
    pub(crate) fn new(
        stream: Stream,
        address: String,
        client: Option<ClientSession>,
        warnings: Warnings,
    ) -> Self {
        Self {
            may_meet_tls: matches!(stream, Stream::Plain(_)),
            skips_flush: false,
            stream,
            info: ConnectionInfo(Arc::new(Peer {
                address,
                client,
                warnings,
            })),
        }
    }

    fn writer(&mut self) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        Pin::new(match &mut self.stream {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream,
        })
    }
}

impl ConnectionInfo {
    /// Returns the holder of the client's certificate; `None` without TLS.
    pub(crate) fn holder(&self) -> Option<&Arc<Holder>> {
        self.0.client.as_ref().map(ClientSession::holder)
    }

    /// Checks that the client's certificate permits a call with these headers, and logs a refusal.
    pub(crate) fn check_call(&self, headers: &http::HeaderMap) -> Result<(), Status> {
        let peer = &self.0;
        let Some(client) = &peer.client else {
            return Ok(());
        };
        client
            .check_call(headers)
            .inspect_err(|status| peer.warnings.call_refused(&peer.address, status.message()))
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        self.info.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(match &mut self.stream {
            Stream::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Stream::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        })?;
        // A TLS alert or handshake begins with these bytes (RFC 8446, 5.1), and HTTP/2 never does.
        if std::mem::take(&mut self.may_meet_tls)
            && matches!(buf.filled().get(before..), Some([21 | 22, 3, ..]))
        {
            let peer = &self.info.0;
            peer.warnings
                .connection_failed(&peer.address, PEER_USES_TLS);
            buf.set_filled(before);
            return Poll::Ready(Err(io::Error::other(PEER_USES_TLS)));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.skips_flush = false;
        self.writer().poll_write(cx, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.skips_flush = pieces.len() > 1;
        self.writer().poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.skips_flush) {
            return Poll::Ready(Ok(()));
        }
        self.writer().poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_shutdown(cx)
    }
}

impl Traffic {
    pub(crate) fn new(metrics: &Metrics) -> Self {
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

impl CountedStream {
    /// Sets the options of a new socket.
    pub(crate) fn new(stream: TcpStream, traffic: &Traffic) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let millis = u32::try_from(UNACKNOWLEDGED_TIMEOUT.as_millis()).expect("a few thousand");
        rustix::net::sockopt::set_tcp_user_timeout(&stream, millis)?;
        Ok(Self {
            stream,
            traffic: traffic.clone(),
        })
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
