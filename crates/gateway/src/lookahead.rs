//! Inspection of the first bytes of a connection, before its protocol is known.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// Number of bytes requested per read. Most request heads fit, so that looking ahead costs no extra read.
const READ_LEN: usize = 2048;

/// Connection whose next bytes can be inspected without consuming them.
#[derive(Debug)]
pub(crate) struct Lookahead<S> {
    stream: S,
    buffer: BytesMut,
    /// Whether a shutdown is left to the caller of `into_deferred`.
    defers_shutdown: bool,
}

impl<S: AsyncRead + Unpin> Lookahead<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
            defers_shutdown: false,
        }
    }

    /// Makes `poll_shutdown` do nothing.
    pub(crate) const fn defer_shutdown(&mut self) {
        self.defers_shutdown = true;
    }

    /// Returns the stream if its shutdown is deferred, and closes it otherwise.
    pub(crate) fn into_deferred(self) -> Option<S> {
        self.defers_shutdown.then_some(self.stream)
    }

    /// Returns the bytes that have been received, but not consumed.
    pub(crate) fn buffered(&self) -> &[u8] {
        &self.buffer
    }

    /// Waits for at least one more byte. The caller has to limit the length of the buffer. Cancel safe.
    ///
    /// # Errors
    /// The connection has ended or failed.
    pub(crate) async fn fill(&mut self) -> io::Result<()> {
        self.buffer.reserve(READ_LEN);
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Discards the first `len` buffered bytes. Panics if there are fewer.
    pub(crate) fn consume(&mut self, len: usize) {
        self.buffer.advance(len);
        if self.buffer.is_empty() {
            // Frees the memory, which is not needed for the rest of the connection.
            self.buffer = BytesMut::new();
        }
    }

    /// Whether the next bytes are `prefix`. Returns at the first byte that differs. Cancel safe.
    ///
    /// # Errors
    /// The connection has ended or failed before that.
    pub(crate) async fn starts_with(&mut self, prefix: &[u8]) -> io::Result<bool> {
        while self.buffer.len() < prefix.len() && prefix.starts_with(&self.buffer) {
            self.fill().await?;
        }
        Ok(self.buffer.starts_with(prefix))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Lookahead<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, target);
        }
        let len = self.buffer.len().min(target.remaining());
        target.put_slice(self.buffer.split_at(len).0);
        self.consume(len);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Lookahead<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.defers_shutdown {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn inspected_bytes_are_still_read_however_they_arrive() {
        let sent = b"PRI * and the rest";
        for split in 0..sent.len() {
            for (prefix, expected) in [("PRI *", true), ("PUT /", false)] {
                let (first, second) = sent.split_at(split);
                let mut stream = Lookahead::new(AsyncReadExt::chain(first, second));
                let found = stream.starts_with(prefix.as_bytes()).await.unwrap();
                assert_eq!(found, expected);
                let mut received = vec![stream.read_u8().await.unwrap()];
                stream.read_to_end(&mut received).await.unwrap();
                assert_eq!(received, sent);
            }
        }
    }

    #[tokio::test]
    async fn short_request_is_recognized_without_waiting_for_more() {
        let mut stream = Lookahead::new(&b"PU"[..]);
        assert!(!stream.starts_with(b"PRI *").await.unwrap());
        assert!(stream.starts_with(b"PUT").await.is_err());
    }
}
