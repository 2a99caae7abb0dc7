//! Interface to the web pages, which another crate renders.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::net::TcpStream;
use cairn_types::console_paths::is_reserved_path;
use futures::future::BoxFuture;
use http::{Request, Response, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio_rustls::StartHandshake;

/// Body of a page or of a streamed download. An error closes the connection.
pub type PageBody = UnsyncBoxBody<Bytes, io::Error>;

/// TLS handshake of which only the first message of the client has been read.
pub type Handshake = StartHandshake<TcpStream>;

/// Web pages on the console's port.
pub trait Pages: Send + Sync {
    /// Responds to a request. Must limit the length of its body, and the time to receive it.
    fn respond(&self, request: Request<Incoming>, peer: Peer) -> BoxFuture<'_, Response<PageBody>>;

    /// Completes a TLS handshake, and returns the version of TLS too. Fails without a certificate.
    fn accept_tls(
        &self,
        handshake: Handshake,
    ) -> BoxFuture<'_, io::Result<(Box<dyn Transport>, &'static str)>>;
}

/// Connection with or without TLS.
pub trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// Other end of a connection: a client or a proxy.
#[derive(Debug, Clone, Copy)]
pub struct Peer {
    /// Source of the TCP connection; may be IPv4-mapped.
    pub address: SocketAddr,
    /// Version of TLS, such as `1.3`; `None` for plain HTTP.
    pub tls_version: Option<&'static str>,
}

/// Handler of page requests, and the limit on the connections of browsers.
pub(super) struct MountedPages {
    pub(super) pages: Arc<dyn Pages>,
    pub(super) slots: Arc<Semaphore>,
    pub(super) slot_count: usize,
}

/// Converts a body that is complete in memory.
pub fn page_body(body: Full<Bytes>) -> PageBody {
    body.map_err(|never| match never {}).boxed_unsync()
}

/// Whether a request is for a page. Scripts that wait for `/` expect the status 200 instead of a redirect.
pub(super) fn is_page_request<B>(request: &Request<B>) -> bool {
    match request.uri().path() {
        "/" if request.method().is_safe() => {
            let accepted = request.headers().get(header::ACCEPT);
            accepted
                .and_then(|types| types.to_str().ok())
                .is_some_and(|types| types.contains("text/html"))
        }
        path => !is_reserved_path(path),
    }
}
