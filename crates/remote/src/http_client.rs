//! HTTP/1.1 client for one server.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::Mutex;
use futures::future::{BoxFuture, Fuse, FusedFuture};
use futures::stream::BoxStream;
use futures::{FutureExt, TryStreamExt};
use http::{HeaderValue, Request, Response, Uri, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited, StreamBody};
use hyper::body::{Body, Frame, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::lookup_host;
use tokio_rustls::rustls::ClientConfig;

use crate::{AddressGuard, Proxy, start_tls, tcp, tls_config};

/// Timeout for a new connection, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time after which an idle connection is not used again. Firewalls drop old connections without notice.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of idle connections on a small machine.
const IDLE_CONNECTIONS_MAX: usize = 64;

/// Body of a request or response that is produced while it is sent.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

type RequestBody = UnsyncBoxBody<Bytes, io::Error>;

/// Client of one HTTP or HTTPS server. Follows no redirect. Clones share their idle connections.
#[derive(Clone)]
pub struct HttpClient {
    endpoint: Uri,
    host: HeaderValue,
    /// `None` for plain HTTP.
    tls: Option<Arc<ClientConfig>>,
    route: Route,
    idle: Arc<Mutex<Vec<IdleConnection>>>,
}

/// Way to the server. A proxy resolves names itself, so a guarded client cannot have one.
#[derive(Clone)]
enum Route {
    Direct,
    Guarded(AddressGuard),
    Proxied(Arc<Proxy>),
}

/// Connection without a task of its own: the request that uses the connection also polls it.
struct Connection {
    sender: http1::SendRequest<RequestBody>,
    /// Future that reads and writes the socket until the connection ends.
    driver: Fuse<BoxFuture<'static, hyper::Result<()>>>,
}

struct IdleConnection {
    connection: Connection,
    expiry: BoxFuture<'static, ()>,
}

impl HttpClient {
    /// Creates a client for the scheme, host and port of `endpoint`. With HTTPS, the client trusts the
    /// certificates in `ca_file`, or those of the system if the path is empty. Blocks while it reads them.
    ///
    /// # Errors
    /// When `endpoint` is not an HTTP or HTTPS URL, or no CA certificate can be read.
    pub fn new(endpoint: Uri, ca_file: &Path) -> io::Result<Self> {
        let tls = (endpoint.scheme_str() == Some("https")).then(|| tls_config(ca_file));
        Self::with_tls(endpoint, tls.transpose()?)
    }

    /// Creates a client with ready TLS settings, which HTTPS needs and HTTP ignores.
    ///
    /// # Errors
    /// When `endpoint` is not an HTTP or HTTPS URL, or the settings are missing.
    pub fn with_tls(endpoint: Uri, tls: Option<Arc<ClientConfig>>) -> io::Result<Self> {
        let (Some(scheme @ ("http" | "https")), Some(authority)) =
            (endpoint.scheme_str(), endpoint.authority())
        else {
            let reason = "the URL does not begin with http:// or https://";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        };
        Ok(Self {
            host: authority.as_str().parse().map_err(io::Error::other)?,
            tls: (scheme == "https")
                .then(|| tls.ok_or_else(|| io::Error::other("HTTPS needs TLS settings")))
                .transpose()?,
            endpoint,
            route: Route::Direct,
            idle: Arc::default(),
        })
    }

    /// Returns a client that connects only to addresses that `guard` permits. If the host has none, requests fail
    /// with `PermissionDenied`.
    #[must_use]
    pub fn guarded(self, guard: AddressGuard) -> Self {
        Self {
            route: Route::Guarded(guard),
            idle: Arc::default(),
            ..self
        }
    }

    /// Returns a client that connects through `proxy`. A guarded client stays unchanged.
    #[must_use]
    pub fn proxied(mut self, proxy: Proxy) -> Self {
        if !matches!(self.route, Route::Guarded(_)) {
            self.route = Route::Proxied(Arc::new(proxy));
            self.idle = Arc::default();
        }
        self
    }

    /// Sends a request whose URI is a path with an optional query, and adds the `Host` header.
    ///
    /// The request must be safe to repeat: if a reused connection fails before the response, the request is sent
    /// again on a new one. Only connecting has a timeout. Cancel safe: dropping the future closes its connection.
    ///
    /// # Errors
    /// When the connection fails, or the body of the response has more than `response_limit` bytes. The request
    /// may have had its effect.
    pub fn send(
        &self,
        mut request: Request<Bytes>,
        response_limit: usize,
    ) -> BoxFuture<'_, io::Result<Response<Bytes>>> {
        Box::pin(async move {
            request.headers_mut().insert(header::HOST, self.host());
            let (mut connection, response) = self.begin(request).await?;
            let response = connection.collect(response, response_limit).await?;
            self.put_idle(connection);
            Ok(response)
        })
    }

    /// Like [`Self::send`], on a connection of its own: never repeats the request, and has no timeout.
    ///
    /// # Errors
    /// See [`Self::send`].
    pub fn send_unpooled(
        &self,
        mut request: Request<Bytes>,
        response_limit: usize,
    ) -> BoxFuture<'_, io::Result<Response<Bytes>>> {
        request.headers_mut().insert(header::HOST, self.host());
        Box::pin(async move {
            let mut connection = self.connect().await?;
            let response = connection.send(request.map(whole_body)).await?;
            connection.collect(response, response_limit).await
        })
    }

    /// Like [`Self::send`], but never repeats the request. It needs the headers `Host` and `Content-Length`.
    ///
    /// # Errors
    /// See [`Self::send`]; also when the body of the request fails.
    pub fn send_once(
        &self,
        request: Request<ByteStream>,
        response_limit: usize,
    ) -> BoxFuture<'_, io::Result<Response<Bytes>>> {
        let request = request.map(|body| StreamBody::new(body.map_ok(Frame::data)).boxed_unsync());
        Box::pin(async move {
            let mut connection = match self.take_idle() {
                Some(reused) => reused,
                None => self.connect_in_time().await?,
            };
            let response = connection.send(request).await?;
            let response = connection.collect(response, response_limit).await?;
            // A server may reject a request before it has read the body.
            if response.status().is_success() {
                self.put_idle(connection);
            }
            Ok(response)
        })
    }

    /// Like [`Self::send`], with a response body of any length. The request needs the header `Host`.
    ///
    /// # Errors
    /// When the connection fails before the head of the response has arrived.
    pub fn open(&self, request: Request<Bytes>) -> BoxFuture<'_, io::Result<Response<ByteStream>>> {
        let next = |(client, mut connection, mut body): (Self, Connection, Incoming)| async move {
            let reading = async { body.frame().await.transpose().map_err(io::Error::other) };
            let Some(frame) = drive(&mut connection.driver, reading).await? else {
                client.put_idle(connection);
                return Ok(None);
            };
            let piece = frame.into_data().unwrap_or_default();
            Ok(Some((piece, (client, connection, body))))
        };
        Box::pin(async move {
            let (connection, response) = self.begin(request).await?;
            Ok(response.map(|body| {
                let state = (self.clone(), connection, body);
                Box::pin(futures::stream::try_unfold(state, next)) as ByteStream
            }))
        })
    }

    /// Returns the value of the `Host` header.
    pub fn host(&self) -> HeaderValue {
        self.host.clone()
    }

    /// Sends a request, and waits for the head of the response.
    async fn begin(&self, request: Request<Bytes>) -> io::Result<(Connection, Response<Incoming>)> {
        if let Some(mut reused) = self.take_idle()
            && let Ok(response) = reused.send(request.clone().map(whole_body)).await
        {
            return Ok((reused, response));
        }
        let mut connection = self.connect_in_time().await?;
        let response = connection.send(request.map(whole_body)).await?;
        Ok((connection, response))
    }

    async fn connect_in_time(&self) -> io::Result<Connection> {
        tokio::time::timeout(CONNECT_TIMEOUT, Box::pin(self.connect())).await?
    }

    async fn connect(&self) -> io::Result<Connection> {
        let host = self.endpoint.host().unwrap_or_default();
        let name = host.trim_matches(['[', ']']);
        let default_port = if self.tls.is_some() { 443 } else { 80 };
        let port = self.endpoint.port_u16().unwrap_or(default_port);
        let stream = match &self.route {
            Route::Direct => tcp::connect(host, port).await?,
            Route::Guarded(guard) => {
                let mut addresses = lookup_host((name, port)).await?.collect();
                guard.filter(&mut addresses, self.tls.is_some())?;
                tcp::connect_to_any(addresses).await?
            }
            Route::Proxied(proxy) => proxy.tunnel(host, port).await?,
        };
        let Some(tls) = &self.tls else {
            return Connection::open(stream).await;
        };
        Connection::open(start_tls(tls, host, stream).await?).await
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain_mut(IdleConnection::is_usable);
        idle.pop().map(|newest| newest.connection)
    }

    fn put_idle(&self, connection: Connection) {
        let expiry = tokio::time::sleep(IDLE_TIMEOUT).boxed();
        let mut new = IdleConnection { connection, expiry };
        let mut idle = self.idle.lock();
        if idle.len() < cairn_runtime::process::scaled(IDLE_CONNECTIONS_MAX) && new.is_usable() {
            idle.push(new);
        }
    }
}

impl std::fmt::Debug for HttpClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "client of {}", self.endpoint)
    }
}

impl Connection {
    async fn open(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    ) -> io::Result<Self> {
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = handshake.map_err(io::Error::other)?;
        Ok(Self {
            sender,
            driver: driver.boxed().fuse(),
        })
    }

    async fn send(&mut self, request: Request<RequestBody>) -> io::Result<Response<Incoming>> {
        let sending = async {
            self.sender.ready().await.map_err(io::Error::other)?;
            let response = self.sender.send_request(request).await;
            response.map_err(io::Error::other)
        };
        drive(&mut self.driver, sending).await
    }

    /// Reads the body of a response, of at most `limit` bytes.
    async fn collect(
        &mut self,
        response: Response<Incoming>,
        limit: usize,
    ) -> io::Result<Response<Bytes>> {
        let (head, body) = response.into_parts();
        let mut body = Limited::new(body, limit);
        // One buffer of the announced length, because joining the pieces at the end would take twice the memory.
        let announced_len = usize::try_from(body.size_hint().lower()).unwrap_or(limit);
        let mut content = Vec::with_capacity(announced_len.min(limit));
        let collecting = async {
            while let Some(frame) = body.frame().await {
                if let Some(data) = frame.map_err(io::Error::other)?.data_ref() {
                    content.extend_from_slice(data);
                }
            }
            Ok(())
        };
        drive(&mut self.driver, collecting).await?;
        Ok(Response::from_parts(head, content.into()))
    }
}

impl IdleConnection {
    /// Whether the connection is neither expired nor closed. Does not wait.
    fn is_usable(&mut self) -> bool {
        let driver = &mut self.connection.driver;
        !driver.is_terminated()
            && driver.now_or_never().is_none()
            && (&mut self.expiry).now_or_never().is_none()
    }
}

fn whole_body(bytes: Bytes) -> RequestBody {
    Full::new(bytes).map_err(io::Error::other).boxed_unsync()
}

/// Waits for a step of an exchange while polling its connection.
async fn drive<T>(
    driver: &mut Fuse<BoxFuture<'static, hyper::Result<()>>>,
    step: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut step = std::pin::pin!(step);
    tokio::select! {
        biased;
        result = &mut step => result,
        // The response may be complete nevertheless: some servers close a connection without ending TLS.
        Err(error) = driver => step.await.map_err(|failure| match failure.downcast::<hyper::Error>() {
            // The connection's error is the cause of the step's.
            Ok(_) => io::Error::other(error),
            Err(own) => own,
        }),
    }
}
