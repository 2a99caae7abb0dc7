//! HTTPS with the AWS SDK, and with HTTP/1.1 and HTTP/2 requests that the tests build themselves.

use std::convert::Infallible;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use aws_credential_types::Credentials;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::{BehaviorVersion, Region};
use aws_sdk_s3::primitives::ByteStream;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use bytes::Bytes;
use cairn_dev_tests::client::part_element;
use cairn_dev_tests::connection::Connection;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, REGION, Server};
use cairn_dev_tests::xml;
use cairn_remote::tls_algorithms;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Body, Frame};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::samples::{assert_bytes, content};

/// HTTPS server with a certificate that only these tests trust.
struct HttpsServer {
    server: Server,
    address: SocketAddr,
    certificate: String,
    files: [PathBuf; 2],
    _scratch: Scratch,
}

/// Creates a certificate for the loopback address and its private key, in PEM.
fn certificate() -> [String; 2] {
    let names = vec!["127.0.0.1".to_owned(), "localhost".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    [made.cert.pem(), made.signing_key.serialize_pem()]
}

impl HttpsServer {
    fn start() -> Self {
        Self::start_with_encoding(|pem| pem.into())
    }

    /// Starts a server whose PEM files are converted to bytes by `encode`.
    fn start_with_encoding(encode: fn(&str) -> Vec<u8>) -> Self {
        let scratch = Scratch::new("https");
        let files = ["certificate.pem", "key.pem"].map(|name| scratch.path().join(name));
        let [certificate, key] = certificate();
        fs::write(&files[0], encode(&certificate)).unwrap();
        fs::write(&files[1], encode(&key)).unwrap();
        let options = Options::new(&scratch, scratch.disks(1))
            .env("CAIRN_S3_TLS_CERTIFICATE_FILE", files[0].to_str().unwrap())
            .env("CAIRN_S3_TLS_KEY_FILE", files[1].to_str().unwrap());
        Self {
            server: Server::start(&options),
            address: options.s3,
            certificate,
            files,
            _scratch: scratch,
        }
    }

    fn sdk_client(&self) -> Client {
        let trusted = TrustStore::empty().with_pem_certificate(self.certificate.clone());
        let context = TlsContext::builder().with_trust_store(trusted).build();
        let http = aws_smithy_http_client::Builder::new()
            .tls_provider(Provider::Rustls(CryptoMode::Ring))
            .tls_context(context.unwrap())
            .build_https();
        let signer = self.server.signer();
        let keys = Credentials::new(signer.access_key, signer.secret_key, None, None, "https");
        let config = aws_sdk_s3::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .http_client(http)
            .endpoint_url(format!("https://{}", self.address))
            .region(Region::new(REGION))
            .credentials_provider(keys)
            .force_path_style(true)
            .build();
        Client::from_conf(config)
    }

    /// Opens a TLS connection that trusts only `certificate` and offers these ALPN protocols.
    async fn connect(
        &self,
        certificate: &str,
        protocols: &[&str],
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        for trusted in CertificateDer::pem_slice_iter(certificate.as_bytes()) {
            roots.add(trusted.unwrap()).unwrap();
        }
        let mut config = ClientConfig::builder_with_provider(tls_algorithms())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = protocols
            .iter()
            .map(|name| name.as_bytes().to_vec())
            .collect();
        let name = ServerName::try_from(self.address.ip().to_string()).unwrap();
        let stream = TcpStream::connect(self.address).await?;
        TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await
    }

    /// Signs a request and converts it for hyper.
    fn request(&self, request: Request) -> http::Request<Full<Bytes>> {
        let host = self.address.to_string();
        let signed = request.signed(&self.server.signer(), &host);
        let uri = format!("https://{host}{}", signed.target());
        let mut made = http::Request::builder().method(signed.method).uri(uri);
        for (name, value) in &signed.headers {
            made = made.header(name, value);
        }
        made.body(Full::new(signed.body)).unwrap()
    }

    /// Sends a request over a new connection with this ALPN protocol, and returns status and body. As in real
    /// clients, the host is only in the URI with HTTP/2, and only in a header with HTTP/1.1.
    async fn exchange(&self, protocol: &str, request: Request) -> (u16, Bytes) {
        let stream = TokioIo::new(self.connect(&self.certificate, &[protocol]).await.unwrap());
        let target = request.target();
        let mut request = self.request(request);
        let response = if protocol == "h2" {
            request.headers_mut().remove("host");
            let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream)
                .await
                .unwrap();
            tokio::spawn(connection);
            sender.send_request(request).await
        } else {
            *request.uri_mut() = target.parse().unwrap();
            let (mut sender, connection) = http1::handshake(stream).await.unwrap();
            tokio::spawn(connection);
            sender.send_request(request).await
        };
        let (_, status, body) = read_response_parts(response.unwrap()).await;
        (status, body)
    }
}

/// Reads a response and returns HTTP version, status and body.
async fn read_response_parts(
    response: http::Response<hyper::body::Incoming>,
) -> (http::Version, u16, Bytes) {
    let version = response.version();
    let status = response.status().as_u16();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (version, status, body)
}

#[tokio::test]
async fn pem_files_are_read_however_they_were_saved() {
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |pem| format!("\u{feff}{}", pem.replace('\n', "\r\n")).into(),
        |pem| pem.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |pem| [b"Issued to Zo\xeb\n", pem.as_bytes()].concat(),
    ];
    for encode in encodings {
        let https_server = HttpsServer::start_with_encoding(encode);
        https_server
            .sdk_client()
            .list_buckets()
            .send()
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn sdk_reads_and_writes_over_https() {
    let https_server = HttpsServer::start();
    let client = https_server.sdk_client();
    client
        .create_bucket()
        .bucket("bucket")
        .send()
        .await
        .unwrap();
    for len in [0, 1, 20_000, 3_000_000] {
        let bytes = content("https", len);
        let put = client.put_object().bucket("bucket").key("key");
        put.body(ByteStream::from(bytes.clone()))
            .send()
            .await
            .unwrap();
        let get = client.get_object().bucket("bucket").key("key");
        let stored = get.send().await.unwrap().body.collect().await.unwrap();
        assert_bytes(&stored.to_vec(), &bytes);
    }
}

#[tokio::test]
async fn alpn_selects_http_1_1_or_http_2() {
    let https_server = HttpsServer::start();
    let body = content("https", 2_000_000);
    let certificate = https_server.certificate.clone();

    let stream = https_server
        .connect(&certificate, &["h2", "http/1.1"])
        .await
        .unwrap();
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let created = sender
        .send_request(https_server.request(Request::new("PUT", "/bucket")))
        .await;
    assert_eq!(read_response_parts(created.unwrap()).await.1, 200);
    let put = Request::key("PUT", "bucket", "key").body(body.clone());
    let put = sender
        .send_request(https_server.request(put))
        .await
        .unwrap();
    assert_eq!(read_response_parts(put).await.0, http::Version::HTTP_2);
    // Concurrent requests, half of which fail.
    let gets = (0..20).map(|number| {
        let key = if number % 2 == 0 { "key" } else { "absent" };
        let get = https_server.request(Request::key("GET", "bucket", key));
        let sent = sender.clone().send_request(get);
        // All responses are read concurrently, because they share the flow-control window of the connection.
        async move { read_response_parts(sent.await.unwrap()).await }
    });
    let gets: Vec<_> = gets.map(tokio::spawn).collect();
    for (number, get) in gets.into_iter().enumerate() {
        let (_, status, stored) = get.await.unwrap();
        if number % 2 == 0 {
            assert_eq!(status, 200);
            assert_bytes(&stored, &body);
        } else {
            assert_eq!(status, 404);
        }
    }

    for protocols in [&["http/1.1"][..], &[]] {
        let stream = https_server.connect(&certificate, protocols).await.unwrap();
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        let get = Request::key("GET", "bucket", "key");
        let get = sender
            .send_request(https_server.request(get))
            .await
            .unwrap();
        let (version, status, stored) = read_response_parts(get).await;
        assert_eq!((version, status), (http::Version::HTTP_11, 200));
        assert_bytes(&stored, &body);
    }
}

/// Converts a request so that its body is sent in pieces, without a declared length. Also returns a counter
/// of the pieces that were sent.
fn with_streamed_body(
    request: http::Request<Full<Bytes>>,
    body: &[u8],
) -> (
    http::Request<impl Body<Data = Bytes, Error = Infallible> + Send + 'static>,
    Arc<AtomicUsize>,
) {
    let sent = Arc::new(AtomicUsize::new(0));
    let pieces: Vec<Bytes> = body.chunks(PIECE_LEN).map(Bytes::copy_from_slice).collect();
    let count = Arc::clone(&sent);
    let pieces = futures::stream::iter(pieces.into_iter().map(move |piece| {
        count.fetch_add(1, Ordering::Relaxed);
        Ok(Frame::data(piece))
    }));
    let mut request = request.map(|_| StreamBody::new(pieces));
    request.headers_mut().remove("content-length");
    (request, sent)
}

const PIECE_LEN: usize = 100_000;

#[tokio::test]
async fn http_2_body_needs_no_length_and_is_read_even_if_rejected() {
    let https_server = HttpsServer::start();
    let stream = https_server
        .connect(&https_server.certificate, &["h2"])
        .await
        .unwrap();
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
        .await
        .unwrap();
    tokio::spawn(connection);
    let body = content("pieces", 3_000_000);
    for (bucket, status) in [("absent", 404), ("bucket", 200)] {
        if status == 200 {
            let create = https_server.request(Request::new("PUT", "/bucket"));
            let (create, _) = with_streamed_body(create, b"");
            assert_eq!(sender.send_request(create).await.unwrap().status(), 200);
        }
        let put = https_server.request(Request::key("PUT", bucket, "key").unsigned());
        let (put, sent) = with_streamed_body(put, &body);
        let (_, responded, text) =
            read_response_parts(sender.send_request(put).await.unwrap()).await;
        assert_eq!(responded, status, "{}", String::from_utf8_lossy(&text));
        let all = async {
            while sent.load(Ordering::Relaxed) < body.len().div_ceil(PIECE_LEN) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(30), all).await;
        assert!(
            waited.is_ok(),
            "only {} pieces were sent",
            sent.load(Ordering::Relaxed)
        );
    }
    let empty = https_server.request(Request::key("PUT", "bucket", "empty"));
    let (empty, _) = with_streamed_body(empty, b"");
    assert_eq!(sender.send_request(empty).await.unwrap().status(), 200);
    for (key, stored) in [("key", &body[..]), ("empty", b"")] {
        let get = https_server.request(Request::key("GET", "bucket", key));
        let (get, _) = with_streamed_body(get, b"");
        let (_, status, bytes) = read_response_parts(sender.send_request(get).await.unwrap()).await;
        assert_eq!(status, 200);
        assert_bytes(&bytes, stored);
    }
}

#[tokio::test]
async fn certificate_is_reloaded_without_closing_connections() {
    let https_server = HttpsServer::start();
    let old = https_server.certificate.clone();
    let stream = https_server.connect(&old, &[]).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);

    // The new certificate file is invalid at first, and then does not match the key. In both cases, the
    // server keeps the old certificate.
    fs::write(&https_server.files[0], "nothing").unwrap();
    let [new, key] = certificate();
    fs::write(&https_server.files[0], &new).unwrap();
    assert!(https_server.connect(&old, &[]).await.is_ok());
    fs::write(&https_server.files[1], &key).unwrap();
    let reloaded = async {
        while https_server.connect(&new, &[]).await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(30), reloaded).await;
    assert!(waited.is_ok(), "the new certificate is not loaded");
    assert!(https_server.connect(&old, &[]).await.is_err());

    let list = https_server.request(Request::new("GET", "/"));
    let list = sender.send_request(list).await.unwrap();
    assert_eq!(list.status(), 200);
}

#[tokio::test]
async fn plain_http_connection_is_closed_without_response() {
    let https_server = HttpsServer::start();
    let plain = Request::new("GET", "/").signed(&https_server.server.signer(), "localhost");
    let address = https_server.address;
    let responded = tokio::task::spawn_blocking(move || {
        let mut connection = Connection::connect(address);
        let _ = connection.try_send(&plain.head());
        connection.read_response("GET").is_ok()
    });
    assert!(!responded.await.unwrap());
    assert!(
        https_server
            .connect(&https_server.certificate, &[])
            .await
            .is_ok()
    );
}

#[tokio::test]
async fn location_of_completed_upload_has_scheme_and_host() {
    let https_server = HttpsServer::start();
    for protocol in ["http/1.1", "h2"] {
        let send = async |request| https_server.exchange(protocol, request).await.1;
        let key = |method| Request::key(method, "bucket", "key");
        send(Request::new("PUT", "/bucket")).await;
        let created = send(key("POST").query("uploads", "")).await;
        let id = xml::text(&created, "UploadId").unwrap();
        let upload = |method| key(method).query("uploadId", &id);
        send(upload("PUT").query("partNumber", "1").body("content")).await;
        let part = part_element(1, &xml::text(&send(upload("GET")).await, "ETag").unwrap());
        let document = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        let completed = send(upload("POST").body(document)).await;
        let location = format!("https://{}/bucket/key", https_server.address);
        assert_eq!(xml::text(&completed, "Location"), Some(location));
    }
}

#[tokio::test]
async fn policy_can_require_a_tls_version() {
    let https_server = HttpsServer::start();
    for protocol in ["http/1.1", "h2"] {
        let send = async |request| https_server.exchange(protocol, request).await.0;
        send(Request::new("PUT", "/bucket")).await;
        for (minimum, status) in [("1.4", 403), ("1.3", 200)] {
            let policy = format!(
                r#"{{"Statement": {{"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket",
                "Resource": "arn:aws:s3:::bucket",
                "Condition": {{"NumericLessThan": {{"s3:TlsVersion": {minimum}}}}}}}}}"#
            );
            let put = Request::new("PUT", "/bucket").query("policy", "");
            assert_eq!(send(put.body(policy)).await, 204);
            assert_eq!(send(Request::new("GET", "/bucket")).await, status);
        }
    }
}
