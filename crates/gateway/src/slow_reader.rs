//! Disconnection of clients that read responses too slowly.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairn_runtime::net::TcpStream;
use cairn_runtime::timer_now;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// Minimum number of bytes that a client has to read per `PROGRESS_TIMEOUT` while the gateway waits for it.
/// That is some 550 bytes a second, slower than any modem. Without a minimum, a client that reads a byte now
/// and then would keep a connection and its memory forever.
pub(crate) const PROGRESS_LEN: u64 = 64 * 1024;

/// Maximum time for reading `PROGRESS_LEN` bytes. It is long because a client's kernel reports progress only in steps.
pub(crate) const PROGRESS_TIMEOUT: Duration = Duration::from_mins(2);

/// Time between the attempts of a blocked write. The kernel wakes a writer only when a third of the send buffer is
/// free, and a slow client needs longer than `PROGRESS_TIMEOUT` for that.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Connection that can take bytes before it reports that it is writable.
pub(crate) trait WriteNow {
    /// Writes what fits, or fails with `WouldBlock`.
    fn write_now(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize>;
}

impl WriteNow for TcpStream {
    fn write_now(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        Self::write_now(self, pieces)
    }
}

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
    /// Whether a write has ever waited for `RETRY_INTERVAL`. Other connections are spared the additional system calls.
    is_slow: bool,
}

#[derive(Debug)]
struct Waiting {
    since: Instant,
    retry: Pin<Box<Sleep>>,
}

impl<S> SlowReaderGuard<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            written: 0,
            waited: Duration::ZERO,
            waiting: None,
            is_slow: false,
        }
    }

    pub(crate) fn into_inner(self) -> S {
        self.stream
    }
}

impl<S: WriteNow> SlowReaderGuard<S> {
    /// Passes on the result of a write of `pieces`, or returns an error if the write is blocked and the client has
    /// exceeded `PROGRESS_TIMEOUT`.
    fn check(
        &mut self,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
        result: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let len = match result {
            Poll::Ready(result) => result?,
            Poll::Pending if self.is_slow => match self.stream.write_now(pieces) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return self.poll_timeout(cx);
                }
                result => result?,
            },
            Poll::Pending => return self.poll_timeout(cx),
        };
        self.record_progress(len);
        Poll::Ready(Ok(len))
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
            retry: Box::pin(tokio::time::sleep(RETRY_INTERVAL.min(left))),
        });
        let deadline = waiting.since + left;
        loop {
            ready!(waiting.retry.as_mut().poll(cx));
            let now = timer_now();
            if now >= deadline {
                break;
            }
            self.is_slow = true;
            let retry_at = deadline.min(now + RETRY_INTERVAL);
            waiting.retry.as_mut().reset(retry_at);
        }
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

impl<S: AsyncWrite + WriteNow + Unpin> AsyncWrite for SlowReaderGuard<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.check(cx, &[IoSlice::new(bytes)], result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, pieces);
        self.check(cx, pieces, result)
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
    use std::io::Read;
    use std::pin::pin;

    use cairn_runtime::net::TcpListener;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::timeout;

    use super::*;

    const LEN: usize = 300_000;

    impl WriteNow for DuplexStream {
        fn write_now(&self, _: &[IoSlice<'_>]) -> io::Result<usize> {
            Err(io::ErrorKind::WouldBlock.into())
        }
    }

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
    async fn slow_client_behind_a_large_send_buffer_is_served_until_it_stops() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut server = SlowReaderGuard::new(listener.accept().await.unwrap().0);
        let mut content = tokio::io::repeat(7);
        let mut download = pin!(tokio::io::copy(&mut content, &mut server));

        // 4 KiB a second, for ten minutes.
        let mut buffer = vec![0; 16 << 10];
        for _ in 0..150 {
            let sent = timeout(Duration::from_secs(4), &mut download).await;
            assert!(sent.is_err(), "{sent:?}");
            client.read_exact(&mut buffer).unwrap();
        }

        let sent = timeout(3 * PROGRESS_TIMEOUT, download).await.unwrap();
        assert_eq!(sent.unwrap_err().kind(), io::ErrorKind::TimedOut);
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
