//! TCP sockets of the roles: those of tokio, or those of the [`simulator`].

mod send_buffer;

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::simulator;

/// Number of connections that may wait to be accepted. Linux lowers it to `net.core.somaxconn`, so that setting rules.
/// A client that finds the queue full repeats its attempt only after a second.
pub const LISTEN_BACKLOG: u16 = u16::MAX;

/// Listening socket.
#[derive(Debug)]
pub struct TcpListener(Provider<tokio::net::TcpListener, dyn simulator::Listener>);

/// Connection.
#[derive(Debug)]
pub struct TcpStream(Provider<tokio::net::TcpStream, dyn simulator::Socket>);

#[derive(Debug)]
enum Provider<R, S: ?Sized> {
    System(R),
    Simulator(Box<S>),
}

/// Evaluates the same expression for either kind of socket.
macro_rules! with_socket {
    ($provider:expr, $socket:ident => $call:expr) => {
        match $provider {
            Provider::System($socket) => $call,
            Provider::Simulator($socket) => $call,
        }
    };
}

impl TcpListener {
    /// Listens on `host:port`. Port 0 selects a free port.
    ///
    /// # Errors
    /// The address is invalid, is in use, or belongs to another machine.
    pub async fn bind(address: impl ToString) -> io::Result<Self> {
        let address = address.to_string();
        Ok(Self(match simulator::installed() {
            None => {
                let listener = tokio::net::TcpListener::bind(address).await?;
                // A second call replaces tokio's backlog of 128.
                SockRef::from(&listener).listen(LISTEN_BACKLOG.into())?;
                Provider::System(listener)
            }
            Some(simulator) => Provider::Simulator(simulator.bind(&address)?),
        }))
    }

    /// Waits for a connection, and returns it with the address of its peer. Cancel safe.
    ///
    /// # Errors
    /// The process has too many open files, or the connection has already failed.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|cx| self.poll_accept(cx)).await
    }

    /// Polls for the result of `accept`. Only the task that polled last is woken.
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        match &self.0 {
            Provider::System(listener) => listener
                .poll_accept(cx)
                .map_ok(|(stream, peer)| (TcpStream(Provider::System(stream)), peer)),
            Provider::Simulator(listener) => listener
                .poll_accept(cx)
                .map_ok(|(stream, peer)| (TcpStream(Provider::Simulator(stream)), peer)),
        }
    }

    /// Returns the bound address.
    ///
    /// # Errors
    /// The system call fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Provider::System(listener) => listener.local_addr(),
            Provider::Simulator(listener) => Ok(listener.local_addr()),
        }
    }
}

impl From<tokio::net::TcpListener> for TcpListener {
    fn from(listener: tokio::net::TcpListener) -> Self {
        Self(Provider::System(listener))
    }
}

impl TcpStream {
    /// Resolves `host:port` and connects to it. Has no timeout of its own.
    ///
    /// # Errors
    /// The name is unknown, or the peer refuses or cannot be reached.
    pub async fn connect(address: impl ToString) -> io::Result<Self> {
        let address = address.to_string();
        Ok(Self(match simulator::installed() {
            None => Provider::System(tokio::net::TcpStream::connect(address).await?),
            Some(simulator) => Provider::Simulator(simulator.connect(&address).await?),
        }))
    }

    /// Waits for bytes, and copies them without consuming them. Cancel safe.
    ///
    /// # Errors
    /// The connection has failed.
    pub async fn peek(&self, buf: &mut [u8]) -> io::Result<usize> {
        let mut buf = ReadBuf::new(buf);
        poll_fn(|cx| with_socket!(&self.0, socket => socket.poll_peek(cx, &mut buf))).await
    }

    /// Returns the system's socket, for a library that accepts no other type. It stays in non-blocking mode.
    ///
    /// # Errors
    /// The system call fails, or the socket is simulated.
    pub fn into_std(self) -> io::Result<std::net::TcpStream> {
        match self.0 {
            Provider::System(stream) => stream.into_std(),
            Provider::Simulator(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Sets `TCP_NODELAY`, with which short writes are sent at once.
    ///
    /// # Errors
    /// The system call fails.
    pub fn set_nodelay(&self, is_on: bool) -> io::Result<()> {
        if let Provider::System(stream) = &self.0 {
            stream.set_nodelay(is_on)?;
        }
        Ok(())
    }

    /// Sets `TCP_USER_TIMEOUT`, the time after which unacknowledged data ends the connection.
    ///
    /// # Errors
    /// The system call fails.
    pub fn set_user_timeout(&self, timeout: Duration) -> io::Result<()> {
        if let Provider::System(stream) = &self.0 {
            let millis = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
            rustix::net::sockopt::set_tcp_user_timeout(stream, millis)?;
        }
        Ok(())
    }

    /// Writes as much as the send buffer has room for, which may be nothing. An ordinary write that had to wait goes on
    /// only when a third of that buffer is free. Cost: one system call.
    ///
    /// # Errors
    /// The connection has failed, or the buffer is full (`WouldBlock`).
    pub fn write_now(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match &self.0 {
            Provider::System(stream) => SockRef::from(stream).send_vectored(pieces),
            Provider::Simulator(_) => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    /// Passes on the result of a write. If the write has to wait, enlarges the send buffer where that is possible.
    fn after_write(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let (Poll::Pending, Provider::System(stream)) = (&written, &self.0) {
            send_buffer::enlarge(stream);
        }
        written
    }
}

impl AsyncRead for TcpStream {
    #[inline]
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        with_socket!(&mut self.0, socket => Pin::new(socket).poll_read(cx, buf))
    }
}

impl AsyncWrite for TcpStream {
    #[inline]
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = with_socket!(&mut self.0, socket => Pin::new(socket).poll_write(cx, data));
        self.after_write(written)
    }

    #[inline]
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written =
            with_socket!(&mut self.0, socket => Pin::new(socket).poll_write_vectored(cx, pieces));
        self.after_write(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    #[inline]
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_socket!(&mut self.0, socket => Pin::new(socket).poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        with_socket!(&mut self.0, socket => Pin::new(socket).poll_shutdown(cx))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn burst_of_connections_waits_to_be_accepted() {
        let system_limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
        let count = system_limit.trim().parse::<usize>().unwrap().min(400);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();

        // Nothing is accepted, so an attempt beyond the backlog could never succeed.
        let mut connections = Vec::new();
        for number in 0..count {
            let attempt =
                tokio::time::timeout(Duration::from_secs(10), TcpStream::connect(address));
            let connection = attempt.await;
            assert!(matches!(connection, Ok(Ok(_))), "connection {number}");
            connections.push(connection);
        }
        assert_eq!(connections.len(), count);
    }
}
