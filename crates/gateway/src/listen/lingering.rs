//! End of an HTTP/2 connection, whose last responses may still be in the kernel.
//!
//! Its client keeps sending window updates while it reads. On a closed socket, these would cause a reset, which discards
//! what is not delivered yet. So the socket stays open, without a slot, until the client closes it.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::{DRAIN_LEN_MAX, DRAIN_TIMEOUT, ShutdownSignal};

/// Maximum number of sockets that linger at once. Further ones are closed.
pub(super) const SOCKETS_MAX: usize = 1024;

/// Maximum wait for the client. The kernel's largest send buffer, of 4 MiB, passes in this time at 5 KB a second.
const TIMEOUT: Duration = Duration::from_mins(15);

/// Ends the output, and discards the input until the client closes the connection. Waits at most `DRAIN_TIMEOUT` after
/// a shutdown has begun.
pub(super) async fn linger(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    mut shutdown: ShutdownSignal,
) {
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
        () = stop => {}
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
        let ((), text) = tokio::join!(linger(server, shutdown), read_slowly);
        assert_eq!(text, "last");
        assert_eq!(timer_now() - began_at, TIMEOUT / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_never_closes_delays_a_shutdown_only_briefly() {
        for (is_stopping, expected) in [(false, TIMEOUT), (true, DRAIN_TIMEOUT)] {
            let (_client, server) = duplex(4);
            let (sender, shutdown) = watch::channel(());
            let _sender = (!is_stopping).then_some(sender);
            let began_at = timer_now();
            linger(server, shutdown).await;
            assert_eq!(timer_now() - began_at, expected);
        }
    }
}
