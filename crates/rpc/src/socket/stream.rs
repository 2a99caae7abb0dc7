//! Byte streams of TCP connections, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_runtime::metrics::Counter;
use cairn_runtime::net::TcpStream;
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tonic::Status;
use tonic::transport::server::Connected;

use crate::tls::{ClientSession, Holder, TlsStream};
use crate::warnings::Warnings;

/// Time after which a connection is replaced if sent data remains unacknowledged. After a network partition,
/// a new connection works at once, but an old one may wait a long time before it retransmits.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(3);

const PEER_USES_TLS: &str = "the peer uses TLS, but this process does not: set tls.ca_file, \
                             tls.certificate_file and tls.key_file in all processes of the cluster";

/// Type of an HTTP/2 frame with headers, in the frame's fourth byte (RFC 9113, 6.2).
const HEADERS_FRAME: u8 = 1;

/// Connection to another process, for HTTP/2 only. Short frames that are ready together share a system call
/// and a TLS record.
#[derive(Debug)]
pub struct Connection {
    stream: BufWriter<Box<dyn Transport>>,
    info: ConnectionInfo,
    /// Whether the connection has no TLS, and has not received anything yet.
    may_meet_tls: bool,
    /// Whether this process is the client.
    is_dialed: bool,
    next_flush: Flush,
    /// Whether the buffered frames have been deferred. That happens once, so new calls cannot hold them back.
    has_deferred: bool,
}

/// Treatment of a flush by the crate `h2`. `open_call_delivers_each_message_at_once` guards the assumptions.
#[derive(Debug, Default)]
enum Flush {
    #[default]
    Immediate,
    /// Flush after a data frame of 256 bytes or more, which is written as header and payload. `h2` always
    /// flushes once more when no frame is left.
    Skipped,
    /// Flush after the headers of a call. `h2` accepts the body only after it has written the headers, and from
    /// another task. That task runs first, so that the server is woken once.
    Deferred,
}

trait Transport: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Unpin {}

impl Transport for CountedStream {}
impl Transport for TlsStream {}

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
        let may_meet_tls = matches!(stream, Stream::Plain(_));
        let stream: Box<dyn Transport> = match stream {
            Stream::Plain(stream) => Box::new(stream),
            Stream::Tls(stream) => stream,
        };
        Self {
            stream: BufWriter::new(stream),
            may_meet_tls,
            is_dialed: false,
            next_flush: Flush::Immediate,
            has_deferred: false,
            info: ConnectionInfo(Arc::new(Peer {
                address,
                client,
                warnings,
            })),
        }
    }

    /// Creates the client's side of a connection.
    pub(crate) fn dialed(stream: Stream, address: String, warnings: Warnings) -> Self {
        Self {
            is_dialed: true,
            ..Self::new(stream, address, None, warnings)
        }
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
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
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
        self.next_flush = Flush::Immediate;
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let may_defer = self.is_dialed && !self.has_deferred;
        self.next_flush = match pieces {
            // The rest of a payload can look the same, which only costs a turn of the scheduler.
            [frames] if may_defer && frames.get(3) == Some(&HEADERS_FRAME) => Flush::Deferred,
            [_, _, ..] => Flush::Skipped,
            _ => Flush::Immediate,
        };
        Pin::new(&mut self.stream).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match std::mem::take(&mut self.next_flush) {
            Flush::Immediate => {}
            Flush::Skipped => return Poll::Ready(Ok(())),
            Flush::Deferred => {
                self.has_deferred = true;
                // The scheduler keeps the waker, so the headers are also sent if no body follows.
                ready!(pin!(tokio::task::yield_now()).poll(cx));
            }
        }
        self.has_deferred = false;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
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
        stream.set_user_timeout(UNACKNOWLEDGED_TIMEOUT)?;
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

#[cfg(test)]
mod tests {
    use cairn_runtime::net::TcpListener;
    use futures::FutureExt;
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn headers_of_a_call_wait_once_for_further_frames() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await;
        let traffic = Traffic::new(&Metrics::new());
        let stream = Stream::Plain(CountedStream::new(socket.unwrap(), &traffic).unwrap());
        let mut connection = Connection::dialed(stream, String::new(), Warnings::default());
        let frame = [0, 0, 0, HEADERS_FRAME, 4, 0, 0, 0, 1];
        let headers = [IoSlice::new(&frame)];

        // Without further frames, the flush ends by itself.
        assert_eq!(connection.write_vectored(&headers).await.unwrap(), 9);
        connection.flush().await.unwrap();
        assert_eq!(traffic.sent.get(), 9);

        for (is_flushed, sent) in [(false, 9), (true, 27)] {
            assert_eq!(connection.write_vectored(&headers).await.unwrap(), 9);
            assert_eq!(connection.flush().now_or_never().is_some(), is_flushed);
            assert_eq!(traffic.sent.get(), sent);
        }
    }
}
