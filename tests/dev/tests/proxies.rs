//! Clients behind proxies, as a bucket policy sees them, and HTTP/2 without TLS. The test plays the proxy.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_dev_tests::connection::{Connection, Response};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::xml;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;

use crate::fixture::runtime;

/// Time for a connection to end. It is shorter than the time after which an idle one is closed anyway.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(19);

const TRUSTED: (&str, &str) = ("CAIRN_S3_TRUSTED_PROXIES", "127.0.0.1,10.0.0.0/8");
const NOT_TRUSTED: (&str, &str) = ("CAIRN_S3_TRUSTED_PROXIES", "10.0.0.0/8");
const PROXY_PROTOCOL: (&str, &str) = ("CAIRN_S3_PROXY_PROTOCOL", "true");

/// Headers of a proxy for a client at 192.0.2.7 that uses HTTPS.
const FORWARDED: [(&str, &str); 2] = [
    ("x-forwarded-for", "192.0.2.7"),
    ("x-forwarded-proto", "https"),
];

/// PROXY headers: for a health check, for 192.0.2.7 in version 1, and for 192.0.2.7 with TLS 1.2.
const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";
const TEXT: &[u8] = b"PROXY TCP4 192.0.2.7 127.0.0.1 4711 443\r\n";
const WITH_TLS: &[u8] =
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x1e\xc0\0\x02\x07\x7f\0\0\x01\x12\x67\x01\xbb\
                          \x20\0\x0f\x01\0\0\0\0\x21\0\x07TLSv1.2";

/// Keys of the objects in the bucket, each with the condition under which anybody may read it.
fn conditions() -> [(&'static str, Value); 5] {
    [
        (
            "client",
            json!({"IpAddress": {"aws:SourceIp": "192.0.2.7"}}),
        ),
        ("proxy", json!({"IpAddress": {"aws:SourceIp": "127.0.0.1"}})),
        ("unknown", json!({"Null": {"aws:SourceIp": "true"}})),
        ("secure", json!({"Bool": {"aws:SecureTransport": "true"}})),
        (
            "tls-1.2",
            json!({"NumericEquals": {"s3:TlsVersion": "1.2"}}),
        ),
    ]
}

/// Server with a bucket whose policy has the `conditions`.
struct Backend {
    server: Server,
    _scratch: Scratch,
}

impl Backend {
    /// Starts the server, and fills the bucket over connections that begin with `opening`.
    fn start(label: &str, variables: &[(&str, &str)], opening: &[u8]) -> Self {
        let scratch = Scratch::new(label);
        let set = |options: Options, (name, value): &(&str, &str)| options.env(name, value);
        let options = Options::new(&scratch, scratch.disks(1));
        let backend = Self {
            server: Server::start(&variables.iter().fold(options, set)),
            _scratch: scratch,
        };
        backend.ok(opening, Request::new("PUT", "/bucket"));
        let statements = conditions().map(|(key, condition)| {
            backend.ok(opening, Request::key("PUT", "bucket", key).body(key));
            json!({
                "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
                "Resource": format!("arn:aws:s3:::bucket/{key}"), "Condition": condition,
            })
        });
        let policy = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        let put = Request::new("PUT", "/bucket").query("policy", "");
        backend.ok(opening, put.body(policy));
        backend
    }

    fn connect(&self, opening: &[u8]) -> Connection {
        let mut connection = Connection::connect(self.server.options().s3);
        connection.send(opening);
        connection
    }

    /// Sends a request as the root user, and requires success.
    fn ok(&self, opening: &[u8], request: Request) -> Response {
        let request = request.signed(&self.server.signer(), "s3.example");
        let response = self.connect(opening).exchange(&request);
        assert!(response.status < 300, "{}", response.text());
        response
    }

    /// Returns the `Location` of a multipart upload that is completed with `headers`.
    fn location(&self, headers: &[(&str, &str)]) -> String {
        let request = |method| Request::key(method, "bucket", "parts");
        let created = self.ok(b"", request("POST").query("uploads", ""));
        let id = xml::texts(&created.body, "UploadId").remove(0);
        let part = request("PUT").query("uploadId", &id);
        let part = self.ok(b"", part.query("partNumber", "1").body("part"));
        let etag = part.header("etag").unwrap();
        let part = format!("<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>");
        let document = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        let complete = request("POST").query("uploadId", &id).body(document);
        let completed = self.ok(b"", with_headers(complete, headers));
        xml::texts(&completed.body, "Location").remove(0)
    }

    async fn connect_http_2(&self, opening: &[u8]) -> SendRequest<Full<Bytes>> {
        let mut socket = TcpStream::connect(self.server.options().s3).await.unwrap();
        socket.write_all(opening).await.unwrap();
        let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(socket));
        let (sender, connection) = handshake.await.unwrap();
        tokio::spawn(connection);
        sender
    }

    /// Connects like a distant client. Also returns the latest window that the server has announced for streams.
    async fn connect_http_2_from_afar(
        &self,
        opening: &[u8],
    ) -> (SendRequest<Full<Bytes>>, Arc<AtomicU32>) {
        let mut socket = TcpStream::connect(self.server.options().s3).await.unwrap();
        socket.write_all(opening).await.unwrap();
        let (from_server, to_server) = socket.into_split();
        let (delayed, to_client) = tokio::io::duplex(1 << 16);
        let window = Arc::new(AtomicU32::new(0));
        tokio::spawn(delay_pings(from_server, to_client, Arc::clone(&window)));
        let socket = TokioIo::new(tokio::io::join(delayed, to_server));
        let (sender, connection) = http2::handshake(TokioExecutor::new(), socket)
            .await
            .unwrap();
        tokio::spawn(connection);
        (sender, window)
    }
}

/// Passes on the frames of a server, its pings after 100 ms, and stores each initial window of its settings.
/// Source: RFC 9113, sections 4.1, 6.5 and 6.7.
async fn delay_pings(
    mut from: OwnedReadHalf,
    mut to: DuplexStream,
    window: Arc<AtomicU32>,
) -> std::io::Result<()> {
    loop {
        let mut head = [0; 9];
        from.read_exact(&mut head).await?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        from.read_exact(&mut payload).await?;
        match head[3] {
            4 => {
                for setting in payload.chunks(6).filter(|setting| setting[..2] == [0, 4]) {
                    let len = u32::from_be_bytes(setting[2..].try_into().unwrap());
                    window.store(len, Ordering::Relaxed);
                }
            }
            6 => tokio::time::sleep(Duration::from_millis(100)).await,
            _ => {}
        }
        to.write_all(&[&head[..], &payload].concat()).await?;
    }
}

fn with_headers(request: Request, headers: &[(&str, &str)]) -> Request {
    let add = |request: Request, (name, value): &(&str, &str)| request.header(name, *value);
    headers.iter().fold(request, add)
}

fn get(key: &str) -> Request {
    Request::key("GET", "bucket", key).host("s3.example")
}

/// Returns the keys that an anonymous client can read with `headers`.
fn readable(connection: &mut Connection, headers: &[(&str, &str)]) -> Vec<&'static str> {
    let is_readable = |key: &&str| {
        let response = connection.exchange(&with_headers(get(key), headers));
        assert!(matches!(response.status, 200 | 403), "{}", response.text());
        response.status == 200
    };
    let keys = conditions().into_iter().map(|(key, _)| key);
    keys.filter(is_readable).collect()
}

async fn send_http_2(sender: &mut SendRequest<Full<Bytes>>, request: Request) -> (u16, Bytes) {
    let uri = format!("http://s3.example{}", request.target());
    let mut builder = http::Request::builder().method(request.method).uri(uri);
    for (name, value) in request.headers.iter().filter(|(name, _)| name != "host") {
        builder = builder.header(name, value.as_bytes());
    }
    let request = builder.body(Full::new(request.body)).unwrap();
    let (head, body) = sender.send_request(request).await.unwrap().into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (head.status.as_u16(), body)
}

#[test]
fn each_request_of_a_trusted_proxy_has_its_own_client() {
    let debug = ("CAIRN_LOG_FILTER", "info,cairn_gateway=debug");
    let backend = Backend::start("forwarded", &[TRUSTED, debug], b"");
    let connection = &mut backend.connect(b"");
    assert_eq!(readable(connection, &FORWARDED), ["client", "secure"]);
    assert_eq!(readable(connection, &[]), ["proxy"]);
    for (lines, expected) in [
        (
            &["127.0.0.1, 192.0.2.7:4711", "10.1.2.3"][..],
            &["client"][..],
        ),
        (&["192.0.2.7", "198.51.100.1"], &[]),
        (&["192.0.2.7, garbage"], &["unknown"]),
    ] {
        let headers: Vec<_> = lines
            .iter()
            .map(|line| ("x-forwarded-for", *line))
            .collect();
        assert_eq!(readable(connection, &headers), expected, "{lines:?}");
    }
    let location = backend.location(&FORWARDED);
    assert_eq!(location, "https://s3.example/bucket/parts");
    let log = backend.server.log();
    assert!(log.contains("client=192.0.2.7"), "{log}");
}

#[test]
fn headers_of_other_peers_do_not_count() {
    for variables in [&[][..], &[NOT_TRUSTED, PROXY_PROTOCOL]] {
        let backend = Backend::start("untrusted", variables, b"");
        assert_eq!(readable(&mut backend.connect(b""), &FORWARDED), ["proxy"]);
        let location = backend.location(&FORWARDED);
        assert_eq!(location, "http://s3.example/bucket/parts");
        for header in [TEXT, WITH_TLS] {
            let response = backend.connect(header).exchange(&get("client"));
            assert_eq!(response.status, 400);
        }
    }
}

#[test]
fn proxy_header_decides_and_is_required() {
    let backend = Backend::start("proxy-protocol", &[TRUSTED, PROXY_PROTOCOL], LOCAL);
    let forged = [
        ("x-forwarded-for", "127.0.0.1"),
        ("x-forwarded-proto", "https"),
    ];
    for (opening, headers, expected) in [
        (TEXT, forged, &["client"][..]),
        (WITH_TLS, forged, &["client", "secure", "tls-1.2"]),
        (LOCAL, FORWARDED, &["proxy"]),
        (b"PROXY UNKNOWN\r\n", FORWARDED, &["unknown"]),
        // A second trusted proxy, for HTTP, is in front of the first.
        (
            b"PROXY TCP4 10.1.2.3 127.0.0.1 4711 80\r\n",
            FORWARDED,
            &["client", "secure"],
        ),
    ] {
        let found = readable(&mut backend.connect(opening), &headers);
        assert_eq!(found, expected, "{}", opening.escape_ascii());
    }
    assert!(backend.connect(&get("proxy").head()).is_closed());
    let log = backend.server.log();
    assert!(log.contains("does not begin with a PROXY header"), "{log}");
}

#[test]
fn http_2_works_without_tls_and_its_window_grows_with_the_distance() {
    let backend = Backend::start("h2c", &[TRUSTED, PROXY_PROTOCOL], LOCAL);
    let signed = |request: Request| request.signed(&backend.server.signer(), "s3.example");
    let body = Bytes::from(vec![7; 3_000_000]);
    runtime().block_on(async {
        let (mut sender, window) = backend.connect_http_2_from_afar(TEXT).await;
        let sender = &mut sender;
        let put = Request::key("PUT", "bucket", "large").body(body.clone());
        assert_eq!(send_http_2(sender, signed(put)).await.0, 200);
        assert!(window.load(Ordering::Relaxed) > 256 * 1024);
        assert!(send_http_2(sender, signed(get("large"))).await == (200, body));
        assert_eq!(send_http_2(sender, get("client")).await.0, 200);
        assert_eq!(send_http_2(sender, get("secure")).await.0, 403);
    });
}

#[test]
fn connections_end_after_their_next_response_during_the_drain_delay() {
    let backend = Backend::start("drain", &[("CAIRN_S3_DRAIN_DELAY_MS", "300000")], b"");
    let mut connection = backend.connect(b"");
    let mut is_kept = || {
        let response = connection.exchange(&get("proxy"));
        assert_eq!(response.status, 200);
        response.header("connection") != Some("close")
    };
    assert!(is_kept());
    backend.server.send_sigterm();
    let leaving = async {
        while is_kept() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let mut sender = backend.connect_http_2(b"").await;
        assert_eq!(send_http_2(&mut sender, get("proxy")).await.0, 200);
        while !sender.is_closed() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let left = runtime().block_on(async { tokio::time::timeout(CLOSE_TIMEOUT, leaving).await });
    left.expect("both connections end");
    assert!(connection.is_closed());
}
