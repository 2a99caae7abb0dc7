//! Server with test controls, and a blocking client that reports exactly how much of a response has arrived.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, REGION, SECRET_KEY, Server};
use cairn_dev_tests::sign::Signer;
use cairn_remote::tls_algorithms;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::fixture::runtime;

/// Time after which a request that has neither completed nor been aborted fails the test.
const EXCHANGE_TIMEOUT: Duration = Duration::from_mins(1);

/// Version of HTTP, and whether it runs over TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    Http1OverTls,
    Http2OverTls,
}

/// Server with one directory, and a client that opens a new connection for each request.
pub(crate) struct Wire {
    pub(crate) server: Server,
    protocol: Protocol,
    certificate: CertificateDer<'static>,
    runtime: Runtime,
    pub(crate) scratch: Scratch,
}

/// Result of a request, as the client observes it.
#[derive(Debug)]
pub(crate) enum Received {
    /// The request was aborted before any response.
    Nothing,
    /// The request was aborted after the response head and the body bytes that the response contains.
    Partial(Response),
    Complete(Response),
}

impl Wire {
    /// Starts a server for plain HTTP/1.1.
    pub(crate) fn start(label: &str) -> Self {
        Self::start_with(label, Protocol::Http1, |options| options)
    }

    /// Starts a server with the options that `configure` returns.
    pub(crate) fn start_with(
        label: &str,
        protocol: Protocol,
        configure: impl FnOnce(Options) -> Options,
    ) -> Self {
        let scratch = Scratch::new(label);
        let mut options =
            Options::new(&scratch, scratch.disks(1)).env("CAIRN_DEV_TEST_CONTROLS", "on");
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        if protocol != Protocol::Http1 {
            for (variable, pem) in [
                ("CAIRN_S3_TLS_CERTIFICATE_FILE", issued.cert.pem()),
                ("CAIRN_S3_TLS_KEY_FILE", issued.signing_key.serialize_pem()),
            ] {
                let file = scratch.path().join(variable);
                fs::write(&file, pem).unwrap();
                options = options.env(variable, file.to_str().unwrap());
            }
        }
        Self {
            server: Server::start(&configure(options)),
            protocol,
            certificate: issued.cert.der().clone(),
            runtime: runtime(),
            scratch,
        }
    }

    /// Runs `test` once for each protocol, each time with a new server.
    pub(crate) fn with_each_protocol(label: &str, test: impl Fn(&Self)) {
        for protocol in [
            Protocol::Http1,
            Protocol::Http1OverTls,
            Protocol::Http2OverTls,
        ] {
            println!("protocol: {protocol:?}");
            let wire = Self::start_with(label, protocol, |options| options);
            test(&wire);
            assert_eq!(wire.server.error_lines(), Vec::<String>::new());
        }
    }

    /// Returns the address of the S3 port.
    pub(crate) fn host(&self) -> String {
        self.server.options().s3.to_string()
    }

    /// Sends a request as the root user, and requires a complete response with a 2xx status.
    #[track_caller]
    pub(crate) fn ok(&self, request: Request) -> Response {
        let response = self.send(request);
        assert!((200..300).contains(&response.status), "{}", response.text());
        response
    }

    /// Sends a request as the root user, and requires a complete response.
    #[track_caller]
    pub(crate) fn send(&self, request: Request) -> Response {
        self.try_send(request).complete()
    }

    /// Sends a request as the root user.
    pub(crate) fn try_send(&self, request: Request) -> Received {
        self.exchange(&request.signed(&self.server.signer(), &self.host()))
    }

    /// Sends a request that is signed with the given keys, and requires a complete response.
    #[track_caller]
    pub(crate) fn send_as(
        &self,
        [access_key, secret_key]: [&str; 2],
        request: Request,
    ) -> Response {
        let signer = Signer {
            access_key: access_key.to_owned(),
            secret_key: secret_key.to_owned(),
            region: REGION.to_owned(),
        };
        self.exchange(&request.signed(&signer, &self.host()))
            .complete()
    }

    /// Sends a request without adding a signature, and requires a complete response.
    #[track_caller]
    pub(crate) fn send_unsigned(&self, request: Request) -> Response {
        self.exchange(&request.host(&self.host())).complete()
    }

    /// Calls a test control with the root keys.
    #[track_caller]
    pub(crate) fn control(&self, request: Request) -> Response {
        let keys = STANDARD.encode(format!("{ACCESS_KEY}:{SECRET_KEY}"));
        self.send_unsigned(request.header("authorization", format!("Basic {keys}")))
    }

    /// Replaces the fault rules.
    #[track_caller]
    pub(crate) fn set_faults(&self, rules: &[Value]) {
        let document = json!({ "faults": rules }).to_string();
        let response = self.control(Request::new("PUT", "/_cairn/faults").body(document));
        assert_eq!(response.status, 200, "{}", response.text());
    }

    /// Returns the number of faults that each rule has injected.
    pub(crate) fn hits(&self) -> Vec<u64> {
        let response = self.control(Request::new("GET", "/_cairn/faults"));
        let document: Value = serde_json::from_slice(&response.body).unwrap();
        let rules = document["faults"].as_array().unwrap().iter();
        rules.map(|rule| rule["hits"].as_u64().unwrap()).collect()
    }

    fn exchange(&self, request: &Request) -> Received {
        let exchange = async {
            match self.response_head(request).await {
                Ok(response) => read_body(response).await,
                Err(_) => Received::Nothing,
            }
        };
        let limited = async { tokio::time::timeout(EXCHANGE_TIMEOUT, exchange).await };
        self.runtime.block_on(limited).unwrap()
    }

    async fn response_head(&self, request: &Request) -> hyper::Result<http::Response<Incoming>> {
        let is_http_2 = self.protocol == Protocol::Http2OverTls;
        let mut builder = http::Request::builder().method(request.method);
        for (name, value) in &request.headers {
            builder = builder.header(name, value);
        }
        let uri = if is_http_2 {
            format!("https://{}{}", self.host(), request.target())
        } else {
            request.target()
        };
        let request = builder.uri(uri).body(Full::new(request.body.clone()));
        let request = request.unwrap();
        let socket = TcpStream::connect(self.host()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        if self.protocol == Protocol::Http1 {
            return send_http_1(socket, request).await;
        }
        let name = ServerName::try_from("127.0.0.1").unwrap();
        let stream = self.tls(is_http_2).connect(name, socket).await.unwrap();
        if !is_http_2 {
            return send_http_1(stream, request).await;
        }
        // The small window keeps most of a large response waiting in the server's buffers.
        let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(16 * 1024)
            .handshake(TokioIo::new(stream))
            .await
            .unwrap();
        tokio::spawn(connection);
        sender.send_request(request).await
    }

    fn tls(&self, is_http_2: bool) -> TlsConnector {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        let mut config = ClientConfig::builder_with_provider(tls_algorithms())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![if is_http_2 { "h2" } else { "http/1.1" }.into()];
        TlsConnector::from(Arc::new(config))
    }
}

impl Received {
    #[track_caller]
    fn complete(self) -> Response {
        match self {
            Self::Complete(response) => response,
            Self::Partial(response) => panic!("the response is incomplete: {:?}", response.headers),
            Self::Nothing => panic!("the server sent no response"),
        }
    }
}

async fn send_http_1(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: http::Request<Full<Bytes>>,
) -> hyper::Result<http::Response<Incoming>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender.send_request(request).await
}

async fn read_body(response: http::Response<Incoming>) -> Received {
    let (head, mut body) = response.into_parts();
    let headers = head.headers.iter();
    let headers = headers.map(|(name, value)| (name.to_string(), value.to_str().unwrap().into()));
    let mut response = Response {
        status: head.status.as_u16(),
        headers: headers.collect(),
        body: Vec::new(),
    };
    while let Some(frame) = body.frame().await {
        match frame {
            Ok(frame) => response.body.extend(frame.into_data().unwrap_or_default()),
            Err(_) => return Received::Partial(response),
        }
    }
    Received::Complete(response)
}
