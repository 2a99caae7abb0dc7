//! Sockets and HTTP clients that several protocols use.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_remote::HttpClient;
use futures::FutureExt;
use futures::future::{BoxFuture, Fuse};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::lookup_host;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use super::{Failure, STEP_TIMEOUT, Server};

/// Maximum length of the body of an HTTP response in bytes.
pub(super) const RESPONSE_LIMIT: usize = 1024 * 1024;

/// Byte stream with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// Future of a client library that reads and writes its socket. It runs only during requests, so it needs no task.
pub(super) struct Driver(Fuse<BoxFuture<'static, Result<(), Failure>>>);

impl Server<'_> {
    pub(super) async fn socket(self) -> Result<Box<dyn Socket>, Failure> {
        open_socket(
            &self.address.host,
            self.address.port,
            self.credentials.tls.as_ref(),
        )
        .await
    }

    /// Returns the timeout for a library that tries the addresses of the host one after the other.
    pub(super) async fn timeout_per_address(self) -> Result<Duration, Failure> {
        let addresses = lookup_host((self.address.host.as_str(), self.address.port)).await?;
        Ok(STEP_TIMEOUT / u32::try_from(addresses.count().clamp(1, 8))?)
    }

    pub(super) fn http_client(self) -> io::Result<HttpClient> {
        let client = HttpClient::with_tls(self.address.uri.clone(), self.credentials.tls.clone())?;
        Ok(match &self.receiver.guard {
            Some(guard) => client.guarded(guard.clone()),
            None => client,
        })
    }
}

pub(super) async fn open_socket(
    host: &str,
    port: u16,
    tls: Option<&Arc<ClientConfig>>,
) -> Result<Box<dyn Socket>, Failure> {
    let stream = cairn_remote::connect(host, port).await?;
    let Some(tls) = tls else {
        return Ok(Box::new(stream));
    };
    let name = ServerName::try_from(host.to_owned())?;
    let connector = TlsConnector::from(Arc::clone(tls));
    Ok(Box::new(connector.connect(name, stream).await?))
}

impl Driver {
    pub(super) fn new(future: impl Future<Output = Result<(), Failure>> + Send + 'static) -> Self {
        Self(future.boxed().fuse())
    }

    /// Waits for the reply to a request while serving the socket.
    pub(super) async fn run<T, E: Into<Failure>>(
        &mut self,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            biased;
            Err(failure) = &mut self.0 => Err(failure),
            reply = request => reply.map_err(Into::into),
        }
    }
}

impl Drop for Driver {
    /// Lets the library end the session properly if its client was dropped before. Servers log an abrupt end.
    fn drop(&mut self) {
        drop((&mut self.0).now_or_never());
    }
}
