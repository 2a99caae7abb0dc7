//! gRPC connections over TCP, with or without TLS, that count their bytes.

mod incoming;
mod link;
mod stream;

use std::time::Duration;

use cairn_runtime::Metrics;
use cairn_types::id::NodeId;
use tonic::transport::Endpoint;

use crate::channel::{Channel, with_http2_settings};
use crate::identity::Role;
use crate::server::MAX_FRAME_LEN;
use crate::tls::{ExpectedServer, NodeName, Tls};
use crate::warnings::Warnings;
pub use incoming::{Incoming, listen};
pub(crate) use link::Link;
pub(crate) use stream::CountedStream;
pub use stream::{Connection, ConnectionInfo};
use stream::{Stream, Traffic};

/// Interval and timeout of pings to servers. Idle connections are checked too, so that a dead one is noticed
/// before a request uses it.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The address does not have the form `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("address {address:?} must have the form host:port")]
pub struct AddressError {
    /// Rejected address.
    pub address: String,
}

/// Factory of TCP channels that count their bytes. Clones share the counters.
///
/// A channel connects at its first use, reconnects after a failure, and resolves the host name each time. With
/// TLS, it connects only to a process whose certificate is for this cluster and for the expected node.
#[derive(Clone)]
pub struct Dialer {
    traffic: Traffic,
    warnings: Warnings,
    tls: Option<Tls>,
}

impl Dialer {
    /// Creates a dialer without TLS that counts in `cairn_rpc_sent_bytes_total` and
    /// `cairn_rpc_received_bytes_total`.
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            traffic: Traffic::new(metrics),
            warnings: Warnings::default(),
            tls: None,
        }
    }

    /// Returns this dialer with mutual TLS, or without TLS for `None`.
    #[must_use]
    pub fn with_tls(self, tls: Option<Tls>) -> Self {
        Self { tls, ..self }
    }

    /// Whether the channels use TLS.
    pub const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Records the names of nodes, for the certificate checks of the channels, and of the listeners with the
    /// same [`Tls`]. Does nothing without TLS.
    pub fn learn_names(&self, nodes: &[(NodeId, NodeName)]) {
        if let Some(tls) = &self.tls {
            tls.learn_names(nodes);
        }
    }

    /// Creates a channel to the process with this role and name at `host:port`. Does not block.
    ///
    /// # Errors
    /// The address is invalid.
    pub fn connect_named(
        &self,
        role: Role,
        name: &str,
        address: &str,
    ) -> Result<Channel, AddressError> {
        self.channel(ExpectedServer::Named(role, name.to_owned()), address)
    }

    /// Creates a channel to the node with this role and id at `host:port`. Does not block. The name in the
    /// node's certificate is checked once [`Self::learn_names`] has recorded the node.
    ///
    /// # Errors
    /// The address is invalid.
    pub fn connect_node(
        &self,
        role: Role,
        node: NodeId,
        address: &str,
    ) -> Result<Channel, AddressError> {
        self.channel(ExpectedServer::Node(role, node), address)
    }

    fn channel(&self, expected: ExpectedServer, address: &str) -> Result<Channel, AddressError> {
        let invalid = || AddressError {
            address: address.to_owned(),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| invalid())?;
        let uri = endpoint.uri();
        let has_both = uri.host().is_some_and(|host| !host.is_empty()) && uri.port_u16().is_some();
        if !has_both || address.contains(['@', '/', '?']) {
            return Err(invalid());
        }
        let endpoint = with_http2_settings(endpoint)
            // A frame of the default 16 KiB takes a system call and, with its header, two TLS records.
            .max_frame_size(MAX_FRAME_LEN)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true);
        Ok(Channel::over(Link::new(self, endpoint, address, expected)))
    }
}

/// Creates a channel to any process at `host:port`, without TLS and without metrics.
///
/// # Errors
/// The address is invalid.
pub fn connect(address: &str) -> Result<Channel, AddressError> {
    // Without TLS, role and name are not checked.
    Dialer::new(&Metrics::new()).connect_named(Role::Meta, "", address)
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dialer").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;
    use tonic::{Code, Request};

    use super::*;
    use crate::proto::storage::DescribeRequest;
    use crate::proto::storage::storage_client::StorageClient;

    #[tokio::test]
    async fn bytes_are_counted_by_client_and_server() {
        let client_metrics = Metrics::new();
        let server_metrics = Metrics::new();
        let (address, incoming) = listen("127.0.0.1:0", &server_metrics).await.unwrap();
        let routes = tonic::service::Routes::default();
        let server = crate::server::builder(&server_metrics).add_routes(routes);
        let tasks = cairn_runtime::Tasks::new();
        tasks.spawn("serve", async move {
            server.serve_with_incoming(incoming).await.unwrap();
        });

        let channel = Dialer::new(&client_metrics)
            .connect_named(Role::Storage, "storage-1", &address.to_string())
            .unwrap();
        let answer = StorageClient::new(channel)
            .describe(Request::new(DescribeRequest {}))
            .await;
        assert_eq!(answer.unwrap_err().code(), Code::Unimplemented);
        let count = |metrics: &Metrics, name| metrics.counter(name, &[]).get();
        for (from, to) in [
            (&client_metrics, &server_metrics),
            (&server_metrics, &client_metrics),
        ] {
            let sent = count(from, "cairn_rpc_sent_bytes_total");
            let received = count(to, "cairn_rpc_received_bytes_total");
            // Acknowledgements of HTTP/2 settings may still be in flight, so the two counters can differ.
            assert!(
                sent > 30 && received > 30,
                "{sent} sent, {received} received"
            );
        }
    }

    #[tokio::test]
    async fn dialer_accepts_only_host_and_port() {
        for good in ["host:1", "127.0.0.1:65535", "[::1]:80", "a.b-c:9000"] {
            assert!(connect(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "host",
            ":1",
            "host:",
            "host:65536",
            "a:1/x",
            "u@a:1",
            "a:1?b",
            "a b:1",
        ] {
            assert!(connect(bad).is_err(), "{bad}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_is_closed_when_server_stops_answering_pings() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let channel = connect(&address).unwrap();
        let mut client = StorageClient::new(channel);
        let mut request = Request::new(DescribeRequest {});
        request.set_timeout(Duration::from_millis(100));
        let (called, accepted) = tokio::join!(client.describe(request), listener.accept());
        assert!(called.is_err());
        let (mut server, _) = accepted.unwrap();
        let mut received = Vec::new();
        let closed = server.read_to_end(&mut received);
        let limit = Duration::from_mins(1);
        tokio::time::timeout(limit, closed).await.unwrap().unwrap();
    }
}
