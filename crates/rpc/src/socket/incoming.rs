//! Listener for connections from other roles.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_runtime::net::TcpListener;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Sleep;

use super::{Connection, CountedStream, Stream, Traffic};
use crate::tls::{HandshakeError, Tls};
use crate::warnings::Warnings;

/// Pause after a failure to accept a connection, for example for lack of file descriptors.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Timeout of a handshake. It is longer than that of the dialing side, which therefore gives up first.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of unfinished handshakes. A further one replaces the oldest, so that silent peers cannot
/// keep others out.
const HANDSHAKES_MAX: usize = 512;

/// Accepted connections of a listener: a stream for `Router::serve_with_incoming`.
///
/// If accepting a connection fails, the stream tries again. It never ends and never yields an error, because
/// either would stop the server.
#[derive(Debug)]
pub struct Incoming {
    listener: TcpListener,
    traffic: Traffic,
    warnings: Warnings,
    tls: Option<Tls>,
    /// Tasks of the handshakes. They are cancelled when the stream is dropped.
    handshakes: JoinSet<Option<Connection>>,
    /// Handshakes that may be unfinished, oldest first.
    started: VecDeque<AbortHandle>,
    /// Backoff timer that runs after `accept` has failed.
    pause: Option<Pin<Box<Sleep>>>,
}

/// Listens on `host:port` without TLS, and returns the bound address and the stream of connections. Port 0
/// selects a free port. Traffic is counted in the same metrics as for a [`Dialer`](super::Dialer).
///
/// # Errors
/// When the process cannot listen on the address, for example because it is in use.
pub async fn listen(address: &str, metrics: &Metrics) -> io::Result<(SocketAddr, Incoming)> {
    let listener = TcpListener::bind(address).await?;
    let local = listener.local_addr()?;
    let incoming = Incoming {
        listener,
        traffic: Traffic::new(metrics),
        warnings: Warnings::default(),
        tls: None,
        handshakes: JoinSet::new(),
        started: VecDeque::new(),
        pause: None,
    };
    Ok((local, incoming))
}

impl Incoming {
    /// Returns this listener with mutual TLS, or without TLS for `None`.
    #[must_use]
    pub fn with_tls(self, tls: Option<Tls>) -> Self {
        Self { tls, ..self }
    }

    /// Returns the next TCP connection, and the peer's IP address.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<(CountedStream, String)> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            let accepted = ready!(self.listener.poll_accept(cx)).and_then(|(stream, peer)| {
                let stream = CountedStream::new(stream, &self.traffic)?;
                Ok((stream, peer.ip().to_string()))
            });
            match accepted {
                Ok(accepted) => return Poll::Ready(accepted),
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    self.pause = Some(Box::pin(tokio::time::sleep(ACCEPT_RETRY_INTERVAL)));
                }
            }
        }
    }

    fn start_handshake(&mut self, tls: Tls, stream: CountedStream, peer: String) {
        self.started.retain(|handshake| !handshake.is_finished());
        if self.started.len() >= HANDSHAKES_MAX
            && let Some(oldest) = self.started.pop_front()
        {
            oldest.abort();
        }
        let warnings = self.warnings.clone();
        self.started.push_back(self.handshakes.spawn(async move {
            let accepting = tls.accept(stream, |error| match error {
                HandshakeError::Rejected(reason) => warnings.connection_failed(&peer, &reason),
                HandshakeError::Broken(error) => {
                    tracing::debug!(peer, %error, "a connection broke during its handshake");
                }
            });
            let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepting).await;
            let (stream, client) = accepted.ok()??;
            let stream = Stream::Tls(Box::new(stream));
            Some(Connection::new(stream, peer, Some(client), warnings))
        }));
    }
}

impl tokio_stream::Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            while let Poll::Ready(Some(ended)) = self.handshakes.poll_join_next(cx) {
                if let Ok(Some(connection)) = ended {
                    return Poll::Ready(Some(Ok(connection)));
                }
            }
            let (stream, peer) = ready!(self.poll_accept(cx));
            let Some(tls) = self.tls.clone() else {
                let warnings = self.warnings.clone();
                let connection = Connection::new(Stream::Plain(stream), peer, None, warnings);
                return Poll::Ready(Some(Ok(connection)));
            };
            self.start_handshake(tls, stream, peer);
        }
    }
}
