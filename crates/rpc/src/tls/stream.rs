//! Encrypted byte stream: moves bytes between a socket and its [`Records`].

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::rustls::CommonState;

use super::records::{Outbound, Progress, Records, Side};
use crate::socket::CountedStream;

/// Maximum number of bytes that are encrypted before they are sent. The records then stay in the processor's
/// cache until the socket copies them, and can hold 256 KiB of a cell with their headers.
const WRITE_LEN_MAX: usize = 272 * 1024;

/// Encrypted connection. Failures of TLS are I/O errors that contain the error of rustls. Writes are queued
/// until a flush, or until the queue is full.
#[derive(Debug)]
pub(crate) struct TlsStream<Socket = CountedStream> {
    socket: Socket,
    records: Records,
    has_sent_close: bool,
}

impl<Socket: AsyncRead + AsyncWrite + Unpin> TlsStream<Socket> {
    pub(super) fn new(socket: Socket, side: Side) -> Self {
        Self {
            socket,
            records: Records::new(side),
            has_sent_close: false,
        }
    }

    pub(super) fn session(&self) -> &CommonState {
        self.records.session()
    }

    pub(super) fn into_socket(self) -> Socket {
        self.socket
    }

    /// Runs the handshake to its end.
    pub(super) async fn handshake(&mut self) -> io::Result<()> {
        self.exchange_until(|records| !records.session().is_handshaking())
            .await
    }

    /// Waits until a read would return data.
    pub(super) async fn await_data(&mut self) -> io::Result<()> {
        self.exchange_until(Records::has_plaintext).await
    }

    async fn exchange_until(&mut self, is_done: impl Fn(&Records) -> bool) -> io::Result<()> {
        poll_fn(|cx| {
            loop {
                self.process_all(cx, Outbound::Nothing)?;
                ready!(self.poll_send(cx))?;
                if is_done(&self.records) {
                    return Poll::Ready(Ok(()));
                }
                if self.records.is_peer_closed() {
                    return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
                }
                ready!(self.poll_receive(cx))?;
            }
        })
        .await
    }

    /// Processes the records that have arrived, and then encrypts `outbound` unless the result is `Blocked`.
    fn process_all(
        &mut self,
        cx: &mut Context<'_>,
        outbound: Outbound<'_>,
    ) -> io::Result<Progress> {
        loop {
            let progress = self.advance(cx, &mut ReadBuf::new(&mut []), outbound)?;
            if progress != Progress::Continue {
                return Ok(progress);
            }
        }
    }

    fn advance(
        &mut self,
        cx: &mut Context<'_>,
        reader: &mut ReadBuf<'_>,
        outbound: Outbound<'_>,
    ) -> io::Result<Progress> {
        self.records.advance(reader, outbound).map_err(|error| {
            // Sends the alert if the socket takes it at once. The failure of TLS is the one to report.
            let _ = self.poll_send(cx);
            io::Error::new(io::ErrorKind::InvalidData, error)
        })
    }

    /// Reads from the socket once. The end of the socket is an error, because an orderly end is announced by
    /// `close_notify`.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut room = ReadBuf::new(self.records.room());
        if room.remaining() == 0 {
            let message = "a TLS message of the peer is too long";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        let read = Pin::new(&mut self.socket).poll_read(cx, &mut room)?;
        if read.is_pending() {
            self.records.release_room();
            return Poll::Pending;
        }
        let len = room.filled().len();
        if len == 0 {
            let message = "the peer closed the connection without ending TLS";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, message)));
        }
        self.records.record_received(len);
        Poll::Ready(Ok(()))
    }

    /// Writes all queued records to the socket.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.records.unsent().is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(cx, self.records.unsent()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                len => self.records.record_sent(len),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<Socket: AsyncRead + AsyncWrite + Unpin> AsyncRead for TlsStream<Socket> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        self.records.take_plaintext(buf);
        while buf.remaining() > 0 {
            let progress = self.advance(cx, buf, Outbound::Nothing);
            let has_read = buf.filled().len() > before;
            match progress {
                Ok(Progress::Continue) => {}
                // The next call returns the error.
                _ if has_read => break,
                Err(error) => return Poll::Ready(Err(error)),
                Ok(_) if self.records.is_peer_closed() => break,
                Ok(_) => ready!(self.poll_receive(cx))?,
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<Socket: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TlsStream<Socket> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let offered_len: usize = pieces.iter().map(|piece| piece.len()).sum();
        if self.records.queued_len() + offered_len > WRITE_LEN_MAX {
            ready!(self.poll_send(cx))?;
        }
        let mut len = 0;
        for piece in pieces {
            let (data, _) = piece.split_at(piece.len().min(WRITE_LEN_MAX - len));
            if self.has_sent_close || self.process_all(cx, Outbound::Data(data))? != Progress::Idle
            {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
            len += data.len();
        }
        Poll::Ready(Ok(len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !std::mem::replace(&mut self.has_sent_close, true) {
            // After a failure, the alert has already ended TLS.
            let _ = self.process_all(cx, Outbound::CloseNotify);
        }
        ready!(self.poll_send(cx))?;
        match ready!(Pin::new(&mut self.socket).poll_shutdown(cx)) {
            // The peer has closed the connection first.
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Poll::Ready(Ok(())),
            result => Poll::Ready(result),
        }
    }
}

#[cfg(test)]
mod tests;
