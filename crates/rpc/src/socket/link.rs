//! Route to one process, which moves to a new connection when the certificates of the old one are outdated.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use cairn_runtime::Mutex;
use hyper_util::rt::TokioIo;
use tonic::transport::{Channel, Endpoint, Uri};

use super::{Connection, CountedStream, Dialer, Stream};
use crate::connector::Connector;
use crate::tls::{ExpectedServer, HandshakeError, ServerSession};

/// Timeout of a handshake. It leaves room for a server that is busy, or whose first packets are lost.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// Route to one process.
///
/// An outdated connection is not closed, only left without new calls; it ends with its last call. A GOAWAY
/// from the server would not do: the HTTP/2 client then fails the calls that it has queued but not yet sent.
pub(crate) struct Link {
    endpoint: Endpoint,
    target: Arc<Target>,
    current: Mutex<Dialed>,
}

/// Process to connect to, and the means to do so.
struct Target {
    address: String,
    expected: ExpectedServer,
    dialer: Dialer,
    connector: Connector,
}

/// Channel that reconnects by itself after a failure.
struct Dialed {
    channel: Channel,
    /// Server of the channel's latest TLS connection.
    session: Arc<ArcSwapOption<ServerSession>>,
}

impl Link {
    /// Creates a link, which connects at its first use.
    pub(super) fn new(
        dialer: &Dialer,
        endpoint: Endpoint,
        address: &str,
        expected: ExpectedServer,
    ) -> Self {
        let target = Arc::new(Target {
            address: address.to_owned(),
            expected,
            dialer: dialer.clone(),
            connector: Connector::new(address),
        });
        Self {
            current: Mutex::new(Dialed::new(&endpoint, &target)),
            endpoint,
            target,
        }
    }

    /// Returns the channel for a call that starts now.
    pub(crate) fn channel(&self) -> Channel {
        let mut current = self.current.lock();
        let session = current.session.load();
        if let (Some(tls), Some(session)) = (&self.target.dialer.tls, &*session)
            && session.is_outdated(tls, &self.target.expected)
        {
            *current = Dialed::new(&self.endpoint, &self.target);
        }
        current.channel.clone()
    }
}

impl Dialed {
    fn new(endpoint: &Endpoint, target: &Arc<Target>) -> Self {
        let session = Arc::new(ArcSwapOption::empty());
        let shared = (Arc::clone(target), Arc::clone(&session));
        let connector = tower::service_fn(move |_: Uri| {
            let (target, latest) = shared.clone();
            async move {
                let securing = |stream| target.secure(stream);
                let (stream, session) = target.connector.connect(securing).await?;
                latest.store(session.map(Arc::new));
                let address = target.address.clone();
                let warnings = target.dialer.warnings.clone();
                let connection = Connection::dialed(stream, address, warnings);
                Ok::<_, io::Error>(TokioIo::new(connection))
            }
        });
        Self {
            channel: endpoint.connect_with_connector_lazy(connector),
            session,
        }
    }
}

impl Target {
    /// Runs the handshake on a new socket, if the process uses TLS. A rejection is `PermissionDenied`.
    async fn secure(
        &self,
        stream: cairn_runtime::net::TcpStream,
    ) -> io::Result<(Stream, Option<ServerSession>)> {
        let stream = CountedStream::new(stream, &self.dialer.traffic)?;
        let Some(tls) = &self.dialer.tls else {
            return Ok((Stream::Plain(stream), None));
        };
        let connecting = tls.connect(stream, &self.expected);
        match tokio::time::timeout(HANDSHAKE_TIMEOUT, connecting).await {
            Ok(Ok((stream, session))) => Ok((Stream::Tls(Box::new(stream)), Some(session))),
            Ok(Err(HandshakeError::Rejected(reason))) => {
                let warnings = &self.dialer.warnings;
                warnings.connection_failed(&self.address, &reason);
                Err(io::Error::new(io::ErrorKind::PermissionDenied, reason))
            }
            Ok(Err(HandshakeError::Broken(error))) => Err(io::Error::new(
                error.kind(),
                format!("the connection broke during the TLS handshake: {error}"),
            )),
            Err(_) => Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the TLS handshake timed out",
            )),
        }
    }
}
