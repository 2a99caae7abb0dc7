//! End of an HTTP/2 connection, whose last responses may still be in the kernel.
//!
//! Its client keeps sending window updates while it reads. On a closed socket, these would cause a reset, which discards
//! what is not delivered yet. So the socket stays open, without a slot, until the client closes it.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use cairn_runtime::Mutex;
use cairn_runtime::net::TcpStream;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{DRAIN_LEN_MAX, DRAIN_TIMEOUT, ShutdownSignal};

/// The limit on connections divided by this number is the number of sockets that may linger. The budget of open files
/// has to allow for them.
pub const LINGERING_DIVISOR: usize = 8;

/// Number of sockets that may linger at any limit. They use the spare descriptors of the process.
const SOCKETS_MIN: usize = 16;

/// Maximum wait for the client. The kernel's largest send buffer, of 4 MiB, passes in this time at 5 KB a second.
const TIMEOUT: Duration = Duration::from_mins(15);

/// Time after which a socket that is not writable counts as having unsent bytes.
const PROBE_TIMEOUT: Duration = Duration::from_millis(20);

/// Sockets that linger within one limit on connections.
#[derive(Debug, Default)]
pub(super) struct LingeringSockets(Mutex<Sockets>);

#[derive(Debug, Default)]
struct Sockets {
    connection_limit: usize,
    next_number: u64,
    /// Senders whose drop closes a socket.
    by_rank: BTreeMap<Rank, oneshot::Sender<()>>,
}

/// Order in which sockets give way: first those that have sent everything, and among equals the oldest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_unsent_bytes: bool,
    number: u64,
}

impl LingeringSockets {
    pub(super) fn set_connection_limit(&self, limit: usize) {
        self.0.lock().connection_limit = limit;
    }

    /// Lets a socket linger, whose output must not be shut down yet. Not cancel safe: its entry would stay.
    pub(super) async fn close(&self, socket: TcpStream, shutdown: ShutdownSignal) {
        match probe(socket).await {
            Ok((socket, has_unsent_bytes)) => self.linger(socket, has_unsent_bytes, shutdown).await,
            Err(error) => tracing::debug!(%error, "failed to keep a socket open"),
        }
    }

    /// Ends the output, and discards the input until the client closes the connection, or the socket gives way.
    /// Waits at most `DRAIN_TIMEOUT` after a shutdown has begun.
    async fn linger(
        &self,
        mut socket: impl AsyncRead + AsyncWrite + Unpin,
        has_unsent_bytes: bool,
        mut shutdown: ShutdownSignal,
    ) {
        let (sender, evicted) = oneshot::channel();
        let rank = self.0.lock().add(has_unsent_bytes, sender);
        let discard = async {
            socket.shutdown().await?;
            let mut input = socket.take(DRAIN_LEN_MAX as u64);
            tokio::io::copy(&mut input, &mut tokio::io::sink()).await
        };
        let stop = async {
            let _ = shutdown.changed().await;
            sleep(DRAIN_TIMEOUT).await;
        };
        tokio::select! {
            _ = timeout(TIMEOUT, discard) => {}
            _ = evicted => {}
            () = stop => {}
        }
        self.0.lock().by_rank.remove(&rank);
    }
}

impl Sockets {
    /// Adds a socket, and closes those beyond the limit, which may include the new one.
    fn add(&mut self, has_unsent_bytes: bool, sender: oneshot::Sender<()>) -> Rank {
        self.next_number += 1;
        let rank = Rank {
            has_unsent_bytes,
            number: self.next_number,
        };
        self.by_rank.insert(rank, sender);
        let limit = (self.connection_limit / LINGERING_DIVISOR).max(SOCKETS_MIN);
        while self.by_rank.len() > limit {
            self.by_rank.pop_first();
        }
        rank
    }
}

/// Returns the socket, and whether the kernel still has bytes to send. With `TCP_NOTSENT_LOWAT` at 1, a socket is
/// writable only if it has none. Source: Linux, "ip-sysctl", `tcp_notsent_lowat`.
async fn probe(socket: TcpStream) -> io::Result<(tokio::net::TcpStream, bool)> {
    let socket = socket.into_std()?;
    // Some sandboxes lack the option. Their sockets give way by age alone.
    let _ = SockRef::from(&socket).set_tcp_notsent_lowat(1);
    // A new registration, because the former one remembers that the socket was writable.
    let socket = tokio::net::TcpStream::from_std(socket)?;
    let has_unsent_bytes = timeout(PROBE_TIMEOUT, socket.writable()).await.is_err();
    Ok((socket, has_unsent_bytes))
}

#[cfg(test)]
mod tests {
    use cairn_runtime::timer_now;
    use tokio::io::duplex;
    use tokio::sync::watch;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn client_reads_the_end_and_may_send_until_it_closes() {
        let sockets = LingeringSockets::default();
        let (mut client, mut server) = duplex(4);
        let (_sender, shutdown) = watch::channel(());
        server.write_all(b"last").await.unwrap();
        let began_at = timer_now();
        let read_slowly = async move {
            sleep(TIMEOUT / 2).await;
            client.write_all(b"window update").await.unwrap();
            let mut text = String::new();
            client.read_to_string(&mut text).await.unwrap();
            text
        };
        let ((), text) = tokio::join!(sockets.linger(server, true, shutdown), read_slowly);
        assert_eq!(text, "last");
        assert_eq!(timer_now() - began_at, TIMEOUT / 2);
        assert!(sockets.0.lock().by_rank.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_never_closes_delays_a_shutdown_only_briefly() {
        for (is_stopping, expected) in [(false, TIMEOUT), (true, DRAIN_TIMEOUT)] {
            let (_client, server) = duplex(4);
            let (sender, shutdown) = watch::channel(());
            let _sender = (!is_stopping).then_some(sender);
            let began_at = timer_now();
            LingeringSockets::default()
                .linger(server, true, shutdown)
                .await;
            assert_eq!(timer_now() - began_at, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn oldest_idle_sockets_give_way_beyond_an_eighth_of_the_limit() {
        let sockets = LingeringSockets::default();
        sockets.set_connection_limit(160);
        let (_sender, shutdown) = watch::channel(());
        let lasts = async |second| {
            sleep(Duration::from_secs(second)).await;
            let (_client, server) = duplex(4);
            let began_at = timer_now();
            sockets.linger(server, second == 0, shutdown.clone()).await;
            timer_now() - began_at == TIMEOUT
        };
        let have_lasted = futures::future::join_all((0..22).map(lasts)).await;
        assert_eq!(
            have_lasted,
            [&[true, false, false][..], &[true; 19]].concat()
        );
    }

    #[tokio::test]
    async fn only_a_socket_whose_client_is_behind_has_unsent_bytes() {
        let listener = cairn_runtime::net::TcpListener::bind("127.0.0.1:0")
            .await
            .unwrap();
        for is_behind in [false, true] {
            let _client = TcpStream::connect(listener.local_addr().unwrap())
                .await
                .unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            server.write_all(b"short").await.unwrap();
            if is_behind {
                let long = vec![0; 64 << 20];
                assert!(
                    timeout(PROBE_TIMEOUT, server.write_all(&long))
                        .await
                        .is_err()
                );
            }
            assert_eq!(probe(server).await.unwrap().1, is_behind);
        }
    }
}
