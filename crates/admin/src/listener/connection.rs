//! Connections to the console.
//!
//! Each connection begins in one of the `MAX_CONNECTIONS` general slots. With its first request for a page, it
//! moves to a slot for browsers, so that open tabs never keep probes and operators waiting.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_request_log::AuditLog;
use cairn_runtime::net::{TcpListener, TcpStream};
use cairn_runtime::{Mutex, Tasks};
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_io_timeout::TimeoutStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;

use super::audit::AuditedCall;
use super::messages::text;
use super::pages::{MountedPages, PageBody, Peer, Transport, is_page_request, page_body};
use super::{AdminListener, MAX_CONNECTIONS, traces};

/// Timeout for receiving the head of a request. Also closes idle connections.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for the first request of a connection while all general slots are taken. Browsers open connections in
/// advance, and may never use them. A probe of Kubernetes waits for one second by default.
const UNUSED_GRACE: Duration = Duration::from_millis(500);

/// Timeout for writing to a client that does not read its response. Without it, such a client would hold one
/// of the few connection slots forever. A download of the console has to outlast a pause of the network.
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);

/// First byte of a TLS handshake. No HTTP request begins with it.
const TLS_HANDSHAKE: u8 = 0x16;

struct Connection {
    console: Arc<AdminListener>,
    audit: AuditLog,
    /// Tasks of the listener, which outlast the connection.
    tasks: Tasks,
    general_slots: Arc<Semaphore>,
    slot: Mutex<OwnedSemaphorePermit>,
    /// Whether the head of a request has arrived.
    is_used: AtomicBool,
}

impl AdminListener {
    /// Serves connections until `tasks` is stopped. Admin calls are recorded in `audit`.
    pub fn serve(
        self: Arc<Self>,
        listener: TcpListener,
        audit: AuditLog,
        tasks: Tasks,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
            loop {
                let slot = Arc::clone(&slots).acquire_owned().await;
                let slot = slot.expect("the semaphore is never closed");
                let (stream, address) = match listener.accept().await {
                    Ok(accepted) => accepted,
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a console connection");
                        tokio::time::sleep(Duration::from_millis(50)).await;
                        continue;
                    }
                };
                let connection =
                    Connection::new(Arc::clone(&self), audit.clone(), tasks.clone(), slot);
                tasks.spawn("console connection", async move {
                    let served = tokio::select! {
                        biased;
                        served = connection.serve(stream, address) => served,
                        true = connection.is_displaced() => Ok(()),
                    };
                    if let Err(error) = served {
                        tracing::debug!(%error, "failed to serve a console connection");
                    }
                });
            }
        })
    }
}

impl Connection {
    fn new(
        console: Arc<AdminListener>,
        audit: AuditLog,
        tasks: Tasks,
        slot: OwnedSemaphorePermit,
    ) -> Self {
        Self {
            console,
            audit,
            tasks,
            general_slots: Arc::clone(slot.semaphore()),
            slot: Mutex::new(slot),
            is_used: AtomicBool::new(false),
        }
    }

    /// Waits until the connection has a request, or has to give up its slot. Cancel safe.
    async fn is_displaced(&self) -> bool {
        loop {
            tokio::time::sleep(UNUSED_GRACE).await;
            let is_used = self.is_used.load(Ordering::Relaxed);
            if is_used || self.general_slots.available_permits() == 0 {
                return !is_used;
            }
        }
    }

    /// Serves HTTP, within TLS if the client begins with a handshake.
    async fn serve(&self, stream: TcpStream, address: SocketAddr) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let opening = async {
            let mut first = [0];
            stream.peek(&mut first).await?;
            if first == [TLS_HANDSHAKE] {
                let (stream, version) = Box::pin(self.accept_tls(stream)).await?;
                io::Result::Ok((stream, Some(version)))
            } else {
                Ok((Box::new(stream) as Box<dyn Transport>, None))
            }
        };
        let (stream, tls_version) = tokio::time::timeout(HEAD_TIMEOUT, opening).await??;
        self.serve_http(
            stream,
            Peer {
                address,
                tls_version,
            },
        )
        .await
    }

    /// Performs a handshake with the cluster's certificate if the client requests it, and otherwise with that of the
    /// pages. Also returns the version of TLS.
    async fn accept_tls(
        &self,
        stream: TcpStream,
    ) -> io::Result<(Box<dyn Transport>, &'static str)> {
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let cluster = self.console.cluster_tls.get();
        let config = cluster.and_then(|tls| tls.console_server(&handshake.client_hello()));
        match (config, self.console.pages.get()) {
            (Some(config), _) => {
                let stream: Box<dyn Transport> = Box::new(handshake.into_stream(config).await?);
                Ok((stream, "1.3"))
            }
            (None, Some(mounted)) => mounted.pages.accept_tls(handshake).await,
            (None, None) => Err(io::Error::other(
                "the process has no certificate for this client",
            )),
        }
    }

    /// Serves requests until the client closes the connection, or stalls.
    async fn serve_http(&self, stream: Box<dyn Transport>, peer: Peer) -> io::Result<()> {
        let service =
            service_fn(
                |request| async move { Ok::<_, Infallible>(self.respond(request, peer).await) },
            );
        let mut stream = TimeoutStream::new(stream);
        stream.set_write_timeout(Some(WRITE_TIMEOUT));
        http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .serve_connection(TokioIo::new(Box::pin(stream)), service)
            .await
            .map_err(io::Error::other)
    }

    async fn respond(&self, mut request: Request<Incoming>, peer: Peer) -> Response<PageBody> {
        self.is_used.store(true, Ordering::Relaxed);
        if let Some(mounted) = self.console.pages.get()
            && is_page_request(&request)
        {
            return self.respond_with_page(mounted, request, peer).await;
        }
        // The checks of well-known keys and of the test controls need the address.
        request.extensions_mut().insert(peer.address);
        let call = AuditedCall::of_request(&self.audit, &mut request, peer.address.ip());
        let mut response = if let Some(reach) = traces::reach_of(request.uri().path()) {
            self.console.trace(reach, request).await
        } else {
            let responding = self
                .console
                .respond(request, peer.address.ip(), &self.tasks);
            responding.await.map(page_body)
        };
        if let Some(call) = call {
            call.end(response.status(), response.body().size_hint().lower());
        }
        if is_crowded(&self.general_slots, MAX_CONNECTIONS) {
            close_after(&mut response);
        }
        response
    }

    async fn respond_with_page(
        &self,
        mounted: &MountedPages,
        request: Request<Incoming>,
        peer: Peer,
    ) -> Response<PageBody> {
        let has_slot = self.move_to(&mounted.slots);
        let mut response = if has_slot {
            mounted.pages.respond(request, peer).await
        } else {
            let reason = "too many browsers are connected: try again in a moment\n";
            text(StatusCode::SERVICE_UNAVAILABLE, reason).map(page_body)
        };
        if !has_slot || is_crowded(&mounted.slots, mounted.slot_count) {
            close_after(&mut response);
        }
        response
    }

    /// Exchanges the connection's slot for one of `slots`. Returns `false` if none is free.
    fn move_to(&self, slots: &Arc<Semaphore>) -> bool {
        let mut slot = self.slot.lock();
        Arc::ptr_eq(slot.semaphore(), slots)
            || Arc::clone(slots)
                .try_acquire_owned()
                .map(|new| *slot = new)
                .is_ok()
    }
}

/// Whether a connection must not wait for another request. Idle connections keep at most half of the slots.
fn is_crowded(slots: &Semaphore, slot_count: usize) -> bool {
    slots.available_permits() < slot_count / 2
}

fn close_after<B>(response: &mut Response<B>) {
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::peer::{self, Console, RESPONSE_TIMEOUT, Signer};
    use cairn_admin_api::status::Readiness;
    use cairn_policy::SecretKey;
    use cairn_rpc::tls::{ConsoleTrust, Credentials, Tls};
    use cairn_runtime::{Metrics, SystemClock};
    use futures::future::{self, BoxFuture};
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::listener::{Handshake, Pages};

    /// Pages that add a permit for each request, and never respond to `/slow`.
    impl Pages for Semaphore {
        fn respond(
            &self,
            request: Request<Incoming>,
            _: Peer,
        ) -> BoxFuture<'_, Response<PageBody>> {
            self.add_permits(1);
            match request.uri().path() {
                "/slow" => Box::pin(future::pending()),
                _ => Box::pin(future::ready(Response::default())),
            }
        }

        fn accept_tls(
            &self,
            _: Handshake,
        ) -> BoxFuture<'_, io::Result<(Box<dyn Transport>, &'static str)>> {
            Box::pin(future::pending())
        }
    }

    fn console() -> Arc<AdminListener> {
        AdminListener::new(Metrics::new(), Arc::new(|| Readiness::Ready))
    }

    /// Returns the address of a new console, and the counter of requests for its pages.
    async fn start(browser_slots: usize, tasks: &Tasks) -> (SocketAddr, Arc<Semaphore>) {
        let console = console();
        let requests = Arc::new(Semaphore::new(0));
        console.mount(requests.clone(), browser_slots);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tasks.spawn(
            "console",
            console.serve(listener, AuditLog::default(), tasks.clone()),
        );
        (address, requests)
    }

    async fn get(address: SocketAddr, path: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nhost: h\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    /// Reads the status, and gives up before `HEAD_TIMEOUT` frees any slot.
    async fn status(stream: &mut TcpStream) -> String {
        let mut line = [0; 12];
        let read = tokio::time::timeout(HEAD_TIMEOUT / 2, stream.read_exact(&mut line));
        read.await.unwrap().unwrap();
        String::from_utf8_lossy(&line[9..]).into_owned()
    }

    /// Returns a new CA, the certificate of a process of `cluster` from it, and its key, all in PEM.
    fn certificates(cluster: &str, role: &str) -> [Vec<u8>; 3] {
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.distinguished_name.push(DnType::CommonName, "CA");
        let ca_key = KeyPair::generate().unwrap();
        let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
        let mut own = CertificateParams::default();
        let name = format!("cairn://{cluster}/{role}/a");
        own.subject_alt_names = vec![SanType::URI(name.try_into().unwrap())];
        let key = KeyPair::generate().unwrap();
        let own = own.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap();
        [ca_pem, own.pem(), key.serialize_pem()].map(String::into_bytes)
    }

    #[tokio::test]
    async fn one_port_serves_plain_http_and_tls_for_clients_of_its_cluster() {
        let tasks = Tasks::new();
        let [ca, certificate, key] = certificates("own", "gateway");
        let [other_ca, other_member, _] = certificates("other", "gateway");
        let secured = console();
        secured.use_cluster_tls(Tls::new(Credentials::new(&ca, &certificate, &key).unwrap()));
        // These pages never finish a handshake.
        secured.mount(Arc::new(Semaphore::new(0)), 8);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tasks.spawn(
            "console",
            secured.serve(listener, AuditLog::default(), tasks.clone()),
        );
        let signer = Signer {
            access_key: "root".to_owned(),
            secret_key: SecretKey::new("secret"),
            region: "eu-1".to_owned(),
        };

        for (ca, member, is_trusted) in [
            (&ca, None, true),
            (&ca, Some(&certificate), true),
            (&other_ca, None, false),
            (&ca, Some(&other_member), false),
        ] {
            let trust = ConsoleTrust::from_pem(ca, member.map(Vec::as_slice)).unwrap();
            let console = Console::of_cluster(&address.to_string(), &trust).unwrap();
            let now = SystemClock::shared().now();
            match signer
                .send(&console, peer::get("/-/ready"), now, RESPONSE_TIMEOUT)
                .await
            {
                Ok(body) => assert!(is_trusted && body == "ready\n"),
                Err(error) => assert!(
                    !is_trusted && error.to_string().contains("no valid certificate"),
                    "{error}"
                ),
            }
        }
        assert_eq!(status(&mut get(address, "/-/ready").await).await, "200");
    }

    #[tokio::test]
    async fn operator_sends_no_command_to_a_storage_node() {
        let tasks = Tasks::new();
        let [ca, certificate, key] = certificates("own", "storage");
        let node = console();
        node.use_cluster_tls(Tls::new(Credentials::new(&ca, &certificate, &key).unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serving = node.serve(listener, AuditLog::default(), tasks.clone());
        tasks.spawn("console", serving);
        let signer = Signer {
            access_key: "root".to_owned(),
            secret_key: SecretKey::new("secret"),
            region: "eu-1".to_owned(),
        };

        let trust = ConsoleTrust::from_pem(&ca, None).unwrap();
        let console = Console::of_cluster(&address, &trust).unwrap();
        let now = SystemClock::shared().now();
        let sent = signer.send(&console, peer::get("/-/ready"), now, RESPONSE_TIMEOUT);

        let error = sent.await.unwrap_err().to_string();
        assert!(error.contains("no valid certificate"), "{error}");
    }

    #[tokio::test]
    async fn slow_pages_and_unused_connections_do_not_block_probes() {
        let tasks = Tasks::new();
        let mut open = Vec::new();
        let (address, requests) = start(MAX_CONNECTIONS, &tasks).await;
        for _ in 0..MAX_CONNECTIONS {
            open.push(get(address, "/slow").await);
            requests.acquire().await.unwrap().forget();
        }
        assert_eq!(status(&mut get(address, "/page").await).await, "503");
        for _ in 0..MAX_CONNECTIONS {
            open.push(TcpStream::connect(address).await.unwrap());
        }
        assert_eq!(status(&mut get(address, "/-/ready").await).await, "200");
    }

    #[tokio::test]
    async fn idle_connections_leave_room_for_further_ones() {
        let tasks = Tasks::new();
        let mut open = Vec::new();
        let (address, _) = start(8, &tasks).await;
        for path in ["/page", "/-/ready"].repeat(MAX_CONNECTIONS + 1) {
            let mut stream = get(address, path).await;
            assert_eq!(status(&mut stream).await, "200");
            open.push(stream);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_does_not_read_is_disconnected() {
        let slot = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let connection = Connection::new(console(), AuditLog::default(), Tasks::new(), slot);
        let request = b"GET /metrics HTTP/1.1\r\nhost: h\r\n\r\n";
        // The request fits into the buffer, but the response does not.
        let (mut client, stream) = tokio::io::duplex(request.len());
        client.write_all(request).await.unwrap();
        let peer = Peer {
            address: ([127, 0, 0, 1], 1).into(),
            tls_version: None,
        };
        let serving = connection.serve_http(Box::new(stream), peer);
        let served = tokio::time::timeout(2 * WRITE_TIMEOUT, serving);
        assert!(served.await.is_ok(), "the connection is still open");
    }
}
