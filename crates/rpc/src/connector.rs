//! TCP connector that reports a failed connection attempt to all waiting calls, not just to the first.

use std::io;
use std::time::Duration;

use cairn_runtime::net::TcpStream;
use cairn_runtime::timer_now;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Timeout for resolving a host name and connecting. It is shorter than the timeout of a metadata call's
/// first attempt. So if a host is down, the call fails with a connect error, which proves that the host did
/// not receive it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Time for which a rejected handshake is not tried again. Handshakes are expensive, and only a change of
/// certificates can make the next one succeed.
const REJECTION_GRACE: Duration = Duration::from_millis(250);

/// Opens the TCP connections of one channel.
///
/// A channel reports a failed attempt to only one waiting call, and starts a new attempt for the next call.
/// If each attempt timed out, the later calls would reach their deadlines with an unknown outcome. So after a
/// failure, the connector returns the same error immediately for a while: a fifth of the time that the failed
/// attempt took. A refused connection fails instantly and is hardly cached at all, so a restarted process is
/// reached without delay.
pub(crate) struct Connector {
    address: String,
    last_failure: Mutex<Option<ConnectFailure>>,
}

struct ConnectFailure {
    kind: io::ErrorKind,
    reason: String,
    repeated_until: Instant,
}

impl Connector {
    /// Creates a connector for `host:port`.
    pub(crate) fn new(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            last_failure: Mutex::default(),
        }
    }

    /// Resolves the host name, connects and runs `handshake`, unless an attempt has just failed. `handshake`
    /// must have a timeout of its own, and reports a rejection as `PermissionDenied`.
    pub(crate) async fn connect<T, F: Future<Output = io::Result<T>>>(
        &self,
        handshake: impl FnOnce(TcpStream) -> F,
    ) -> io::Result<T> {
        let start = timer_now();
        if let Some(failure) = &*self.last_failure.lock().await
            && start < failure.repeated_until
        {
            return Err(io::Error::new(failure.kind, failure.reason.clone()));
        }
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&self.address))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let connected = match connected {
            Ok(stream) => handshake(stream).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &connected {
            let now = timer_now();
            let pause = match error.kind() {
                io::ErrorKind::PermissionDenied => REJECTION_GRACE,
                _ => (now - start).min(CONNECT_TIMEOUT) / 5,
            };
            *self.last_failure.lock().await = Some(ConnectFailure {
                kind: error.kind(),
                reason: error.to_string(),
                repeated_until: now + pause,
            });
        }
        connected
    }
}
