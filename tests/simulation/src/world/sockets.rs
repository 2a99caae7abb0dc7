//! Sockets of turmoil's TCP stack, which their machine can close when it kills the process.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use cairn_runtime::Mutex;
use cairn_runtime::simulator::{Listener, Socket};
use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::network;

/// Longest read. turmoil fills the whole buffer with zeros before each read.
const READ_LEN_MAX: usize = 8192;

pub(super) trait Close {
    fn close(&self);
}

#[derive(Debug)]
struct Descriptor<T>(Arc<Mutex<Option<T>>>);

#[derive(Debug)]
struct BoundListener(Descriptor<TcpListener>, SocketAddr);

pub(super) fn bind(address: &str) -> io::Result<Box<dyn Listener>> {
    let address = address.parse().map_err(io::Error::other)?;
    let bound = TcpListener::bind(translate(address)).now_or_never();
    let listener = bound.expect("binding does not wait")?;
    Ok(Box::new(BoundListener(Descriptor::new(listener), address)))
}

pub(super) async fn connect(address: String) -> io::Result<Box<dyn Socket>> {
    let address = translate(address.parse().map_err(io::Error::other)?);
    Ok(Box::new(Descriptor::new(
        TcpStream::connect(address).await?,
    )))
}

/// Returns the address in turmoil's network. Each start of a process has other ports there, because turmoil lacks
/// `SO_REUSEADDR`.
fn translate(address: SocketAddr) -> SocketAddr {
    let machine = super::machine(network::number_of(address.ip()));
    SocketAddr::new(
        network::ip_of(machine.number),
        address.port() + 10 * machine.starts.get(),
    )
}

impl<T> Close for Mutex<Option<T>> {
    fn close(&self) {
        self.lock().take();
    }
}

impl<T: 'static> Descriptor<T> {
    fn new(socket: T) -> Self {
        let shared = Arc::new(Mutex::new(Some(socket)));
        let weak = Arc::downgrade(&shared);
        super::running().sockets.borrow_mut().push(weak);
        Self(shared)
    }

    fn with<R>(&self, call: impl FnOnce(&mut T) -> R) -> R {
        call(
            self.0
                .lock()
                .as_mut()
                .expect("a killed process does not run"),
        )
    }
}

impl Listener for BoundListener {
    fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Socket>, SocketAddr)>> {
        let (stream, peer) = ready!(self.0.with(|listener| listener.poll_accept(cx)))?;
        Poll::Ready(Ok((Box::new(Descriptor::new(stream)), peer)))
    }

    fn local_addr(&self) -> SocketAddr {
        self.1
    }
}

impl Socket for Descriptor<TcpStream> {
    fn poll_peek(&self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<usize>> {
        self.with(|stream| stream.poll_peek(cx, buf))
    }
}

impl AsyncRead for Descriptor<TcpStream> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut part = ReadBuf::new(buf.initialize_unfilled_to(buf.remaining().min(READ_LEN_MAX)));
        ready!(self.with(|stream| Pin::new(stream).poll_read(cx, &mut part)))?;
        let len = part.filled().len();
        buf.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Descriptor<TcpStream> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.with(|stream| Pin::new(stream).poll_write(cx, data))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut total = 0;
        for piece in pieces {
            match self.as_mut().poll_write(cx, piece) {
                Poll::Ready(Ok(len)) if len == piece.len() => total += len,
                Poll::Ready(Ok(len)) => return Poll::Ready(Ok(total + len)),
                stopped if total == 0 => return stopped,
                _ => break,
            }
        }
        Poll::Ready(Ok(total))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.with(|stream| Pin::new(stream).poll_shutdown(cx))
    }
}
