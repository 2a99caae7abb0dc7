//! Listening sockets, with errors that name the setting to correct.

use std::future::Future;
use std::io;
use std::net::SocketAddr;

use anyhow::Result;
use cairn_runtime::Tasks;
use cairn_runtime::net::TcpListener;

/// Binds a TCP listener.
///
/// # Errors
/// When the address cannot be bound. The error names the address and `setting`.
pub async fn bind(address: SocketAddr, setting: &str) -> Result<TcpListener> {
    let listening = TcpListener::bind(address).await;
    listening.map_err(|error| cannot_listen(error, &address.to_string(), setting))
}

/// Adds context to an error from binding a listener: the address, and advice on how to fix the error.
pub fn cannot_listen(error: io::Error, address: &str, setting: &str) -> anyhow::Error {
    let remedy = match error.kind() {
        io::ErrorKind::AddrInUse => "stop the process that uses it, or choose another address",
        io::ErrorKind::PermissionDenied => "choose a port above 1023",
        _ => "choose an address of this machine",
    };
    anyhow::Error::new(error).context(format!("cannot listen on {address}: {remedy} ({setting})"))
}

/// Runs a gRPC server as an essential task in `tasks`, and logs its failure.
pub fn spawn_service<F>(name: &'static str, tasks: &Tasks, server: F)
where
    F: Future<Output = Result<(), tonic::transport::Error>> + Send + 'static,
{
    tasks.spawn_essential(name, async move {
        if let Err(error) = server.await {
            tracing::error!(%error, name, "a gRPC service has failed");
        }
    });
}
