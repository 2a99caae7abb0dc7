//! Stream that reports its flushes, so that a connection keeps its place until the end of a response has left.

use std::future::poll_fn;
use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::ConnectionUse;

pub(super) struct FlushWatch<'a, S> {
    pub(super) stream: S,
    /// Whether the last attempt at output was a flush that has succeeded.
    pub(super) is_flushed: &'a AtomicBool,
}

/// Runs the protocol of a connection, and reports each of its polls that ends with a flush. Earlier flushes prove
/// nothing, because `h2` also flushes between the frames that it has queued. Cancel safe if `protocol` is.
pub(super) fn report_flushes<'a, F: Future>(
    mut protocol: Pin<&'a mut F>,
    is_flushed: &'a AtomicBool,
    connection: &'a ConnectionUse,
) -> impl Future<Output = F::Output> {
    poll_fn(move |cx| {
        let polled = protocol.as_mut().poll(cx);
        if is_flushed.swap(false, Ordering::Relaxed) {
            connection.note_flush();
        }
        polled
    })
}

impl<S: AsyncRead + Unpin> AsyncRead for FlushWatch<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for FlushWatch<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.is_flushed.store(false, Ordering::Relaxed);
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.is_flushed.store(false, Ordering::Relaxed);
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        self.is_flushed.store(true, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::{AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn flush_counts_only_until_the_next_write_even_if_that_is_blocked() {
        let (stream, _unread) = duplex(4);
        let is_flushed = &AtomicBool::new(false);
        let mut watch = FlushWatch { stream, is_flushed };
        watch.write_all(b"full").await.unwrap();
        watch.flush().await.unwrap();
        assert!(is_flushed.load(Ordering::Relaxed));
        assert!(watch.write_all(b"rest").now_or_never().is_none());
        assert!(!is_flushed.load(Ordering::Relaxed));
    }
}
