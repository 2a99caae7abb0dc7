//! Connections to the console ports of the other processes.

use std::net::SocketAddr;

use cairn_admin_api::peer::Console;

use super::Inspector;

impl Inspector {
    /// Returns the console of another process. If the cluster has certificates, it is called with TLS.
    /// A failed handshake never leads to plain HTTP.
    pub fn console_at(&self, address: SocketAddr) -> Console {
        let Some(tls) = &self.tls else {
            return Console::from(address);
        };
        let console = Console::of_cluster(&address.to_string(), &tls.console_trust());
        console.expect("a socket address is an authority")
    }
}
