//! Connections to the console ports of the other processes.

use std::net::SocketAddr;
use std::time::Duration;

use cairn_admin_api::peer::Console;
use cairn_types::namespace::CONSOLE_TLS_VERSION;
use futures::future::BoxFuture;
use tokio::time::timeout;

use super::Inspector;

/// Timeout of the query for the format. Without a result, TLS is used.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(1);

impl Inspector {
    /// Returns the console of another process. If the cluster has certificates, it is called with TLS, unless the
    /// metadata shows that processes of earlier releases may still run. A failed handshake never leads to plain HTTP.
    pub fn console_at(&self, address: SocketAddr) -> BoxFuture<'_, Console> {
        Box::pin(async move {
            let Some(tls) = &self.tls else {
                return Console::from(address);
            };
            let has_format =
                timeout(FORMAT_TIMEOUT, self.meta.has_format(CONSOLE_TLS_VERSION)).await;
            if matches!(has_format, Ok(Ok(false))) {
                return Console::from(address);
            }
            let console = Console::of_cluster(&address.to_string(), &tls.console_trust());
            console.expect("a socket address is an authority")
        })
    }
}
