//! Disconnection of clients that read responses too slowly.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairn_runtime::timer_now;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// Minimum number of bytes that a client has to read per `PROGRESS_TIMEOUT` while the gateway waits for it.
/// That is some 550 bytes a second, slower than any modem. Without a minimum, a client that reads a byte now
/// and then would keep a connection and its memory forever.
pub(crate) const PROGRESS_LEN: u64 = 64 * 1024;

/// Maximum time for reading `PROGRESS_LEN` bytes. It is long because the gateway sees progress only in steps:
/// the kernel accepts more data only when a third of its buffer is free.
pub(crate) const PROGRESS_TIMEOUT: Duration = Duration::from_mins(2);

/// Connection whose writes fail if the client reads less than `PROGRESS_LEN` bytes in `PROGRESS_TIMEOUT`.
///
/// The timer runs only while a write is blocked on the client, and stops while there is nothing to send. The
/// waits of several writes add up until the client has read `PROGRESS_LEN` bytes.
#[derive(Debug)]
pub(crate) struct SlowReaderGuard<S> {
    stream: S,
    /// Number of bytes written since this count last reached `PROGRESS_LEN` and was reset.
    written: u64,
    /// Total time that completed writes have waited for the client since `written` was last reset.
    waited: Duration,
    /// Start and timer of the wait in progress; `None` if no write is blocked.
    waiting: Option<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    timeout: Pin<Box<Sleep>>,
}

impl<S> SlowReaderGuard<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            written: 0,
            waited: Duration::ZERO,
            waiting: None,
        }
    }

    pub(crate) fn into_inner(self) -> S {
        self.stream
    }

    /// Passes on the result of a write, or returns an error if the write is blocked and the client has
    /// exceeded `PROGRESS_TIMEOUT`.
    fn check(
        &mut self,
        cx: &mut Context<'_>,
        result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match result {
            Poll::Ready(Ok(len)) => {
                self.record_progress(len);
                Poll::Ready(Ok(len))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Pending => self.poll_timeout(cx),
        }
    }

    fn record_progress(&mut self, len: usize) {
        if let Some(waiting) = self.waiting.take() {
            self.waited += timer_now().saturating_duration_since(waiting.since);
        }
        self.written += u64::try_from(len).unwrap_or(u64::MAX);
        if self.written >= PROGRESS_LEN {
            self.written = 0;
            self.waited = Duration::ZERO;
        }
    }

    fn poll_timeout(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let left = PROGRESS_TIMEOUT.saturating_sub(self.waited);
        let waiting = self.waiting.get_or_insert_with(|| Waiting {
            since: timer_now(),
            timeout: Box::pin(tokio::time::sleep(left)),
        });
        ready!(waiting.timeout.as_mut().poll(cx));
        let reason = format!("client read less than {PROGRESS_LEN} bytes in {PROGRESS_TIMEOUT:?}");
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SlowReaderGuard<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SlowReaderGuard<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.check(cx, result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, pieces);
        self.check(cx, result)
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
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    const LEN: usize = 300_000;

    /// Reads `len` bytes in each `interval`, until the end.
    async fn read_slowly(mut client: DuplexStream, len: usize, interval: Duration) {
        let mut buffer = vec![0; len];
        while client.read(&mut buffer).await.unwrap() > 0 {
            tokio::time::sleep(interval).await;
        }
    }

    /// Sends `LEN` bytes to a client that reads `len` bytes in each `interval`.
    async fn send_to(len: usize, interval: Duration) -> io::Result<()> {
        let (server, client) = duplex(1024);
        let sending = async move { SlowReaderGuard::new(server).write_all(&vec![7; LEN]).await };
        tokio::join!(sending, read_slowly(client, len, interval)).0
    }

    #[tokio::test(start_paused = true)]
    async fn slow_but_steady_client_is_served() {
        assert!(send_to(1_000, Duration::from_secs(1)).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn stalling_client_is_disconnected() {
        for (len, interval) in [
            (1, Duration::from_millis(10)),
            (100, Duration::from_secs(1)),
            (1_000, Duration::from_mins(1)),
        ] {
            let error = send_to(len, interval).await.unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_of_the_server_do_not_count() {
        let (server, client) = duplex(1024);
        let mut server = SlowReaderGuard::new(server);
        let sending = async move {
            // All writes together are shorter than `PROGRESS_LEN`, and each waits for the client.
            for _ in 0..8 {
                server.write_all(&[7; 4_000]).await?;
                tokio::time::sleep(PROGRESS_TIMEOUT).await;
            }
            io::Result::Ok(())
        };
        let reading = read_slowly(client, 1_000, Duration::from_secs(1));
        assert!(tokio::join!(sending, reading).0.is_ok());
    }
}
