//! End of an HTTP/2 connection, whose last responses may still be in the kernel.
//!
//! Its client keeps sending window updates while it reads. On a closed socket, these would cause a reset, which discards
//! what is not delivered yet. So the socket stays open, without a slot, until the client closes it.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_runtime::Mutex;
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

/// Sockets that linger within one limit on connections.
#[derive(Debug, Default)]
pub(super) struct LingeringSockets(Mutex<Sockets>);

#[derive(Debug, Default)]
struct Sockets {
    connection_limit: usize,
    next_number: u64,
    /// Senders whose drop closes a socket, by the order of arrival.
    by_number: BTreeMap<u64, oneshot::Sender<()>>,
}

impl LingeringSockets {
    pub(super) fn set_connection_limit(&self, limit: usize) {
        self.0.lock().connection_limit = limit;
    }

    /// Ends the output, and discards the input until the client closes the connection, or too many later sockets
    /// linger. Waits at most `DRAIN_TIMEOUT` after a shutdown has begun. Not cancel safe: the entry would stay.
    pub(super) async fn linger(
        &self,
        mut socket: impl AsyncRead + AsyncWrite + Unpin,
        mut shutdown: ShutdownSignal,
    ) {
        let (sender, evicted) = oneshot::channel();
        let number = self.0.lock().add(sender);
        let discard = async {
            // This fails if the protocol has ended the output already.
            let _ = socket.shutdown().await;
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
        self.0.lock().by_number.remove(&number);
    }
}

impl Sockets {
    /// Adds a socket, and returns its number. The oldest ones give way, because their clients are most likely idle.
    fn add(&mut self, sender: oneshot::Sender<()>) -> u64 {
        let limit = (self.connection_limit / LINGERING_DIVISOR).max(SOCKETS_MIN);
        while self.by_number.len() >= limit {
            self.by_number.pop_first();
        }
        self.next_number += 1;
        self.by_number.insert(self.next_number, sender);
        self.next_number
    }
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
        let ((), text) = tokio::join!(sockets.linger(server, shutdown), read_slowly);
        assert_eq!(text, "last");
        assert_eq!(timer_now() - began_at, TIMEOUT / 2);
        assert!(sockets.0.lock().by_number.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_never_closes_delays_a_shutdown_only_briefly() {
        for (is_stopping, expected) in [(false, TIMEOUT), (true, DRAIN_TIMEOUT)] {
            let (_client, server) = duplex(4);
            let (sender, shutdown) = watch::channel(());
            let _sender = (!is_stopping).then_some(sender);
            let began_at = timer_now();
            LingeringSockets::default().linger(server, shutdown).await;
            assert_eq!(timer_now() - began_at, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn oldest_sockets_give_way_beyond_an_eighth_of_the_limit() {
        let sockets = LingeringSockets::default();
        sockets.set_connection_limit(160);
        let (_sender, shutdown) = watch::channel(());
        let lasts = async |second| {
            sleep(Duration::from_secs(second)).await;
            let (_client, server) = duplex(4);
            let began_at = timer_now();
            sockets.linger(server, shutdown.clone()).await;
            timer_now() - began_at == TIMEOUT
        };
        let have_lasted = futures::future::join_all((0..22).map(lasts)).await;
        assert_eq!(have_lasted, [&[false; 2][..], &[true; 20]].concat());
    }
}
