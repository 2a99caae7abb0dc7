//! Lean S3 client: pooled connections, one signature per request, no retry of a request that was sent.
//!
//! Durability tests distinguish three outcomes of an operation: *done*, *refused* (certainly without effect)
//! and *unknown* (may take effect completely, now or later).

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Either, Full};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use tokio_rustls::rustls::crypto::ring::{self as ring_provider, cipher_suite};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::connection::Response;
use crate::request::Request;
use crate::sign::Signer;
use crate::signed_chunks::SignedChunks;
use crate::xml;

const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// Time after which an idle connection is no longer used. The server closes it after 20 s, and a request that is
/// sent at that moment gets no response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Client of one endpoint, or of several in turn. Clones share the connections.
#[derive(Clone, Debug)]
pub struct S3Client {
    pool: Pool,
    scheme: &'static str,
    // Never empty.
    hosts: Arc<[String]>,
    turn: Arc<AtomicUsize>,
    signer: Signer,
    token: Option<String>,
    timeout: Duration,
    body_signing: BodySigning,
}

type Pool = Client<HttpsConnector<HttpConnector>, OutgoingBody>;
type OutgoingBody = Either<Full<Bytes>, SignedChunks>;

/// Way in which a signature covers the body of a request.
#[derive(Clone, Copy, Debug)]
enum BodySigning {
    Unsigned,
    Whole,
    Chunks,
}

/// Effect of an operation, as far as the client can determine from the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged.
    Done,
    /// Certainly without effect.
    Refused,
    /// May take effect once and completely, or not at all.
    Unknown,
}

/// Failure of a request that got no complete response.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The connection failed: nothing was sent.
    #[error("connect: {0}")]
    Connect(#[source] hyper_util::client::legacy::Error),
    /// The connection broke after the request may have been sent.
    #[error("send: {0}")]
    Send(#[source] hyper_util::client::legacy::Error),
    /// The response ended early.
    #[error("receive: {0}")]
    Receive(#[source] hyper::Error),
    /// No complete response within the timeout.
    #[error("no complete response within {0:?}")]
    Timeout(Duration),
}

/// Complete response, or the reason why there is none.
pub type SendResult = Result<Response, SendError>;

impl S3Client {
    /// Creates a client for `host`, such as `127.0.0.1:9000`. Opens no connection yet.
    pub fn new(host: impl Into<String>, signer: Signer) -> Self {
        Self::with_hosts(vec![host.into()], signer)
    }

    /// Creates a client that sends its requests to `hosts` in turn. All of them must serve the same objects.
    ///
    /// # Panics
    /// If `hosts` is empty.
    pub fn with_hosts(hosts: Vec<String>, signer: Signer) -> Self {
        assert!(!hosts.is_empty(), "a client needs a host");
        Self {
            pool: new_pool(RootCertStore::empty()),
            scheme: "http",
            hosts: hosts.into(),
            turn: Arc::default(),
            signer,
            token: None,
            timeout: REQUEST_TIMEOUT,
            body_signing: BodySigning::Whole,
        }
    }

    /// Uses HTTPS, and trusts only the first certificate in the PEM file `ca_file`. Blocks while it reads the file.
    ///
    /// # Errors
    /// If the file cannot be read, or has no valid certificate.
    pub fn with_https(mut self, ca_file: &Path) -> io::Result<Self> {
        let certificate = CertificateDer::from_pem_file(ca_file).map_err(io::Error::other)?;
        let mut roots = RootCertStore::empty();
        roots.add(certificate).map_err(io::Error::other)?;
        self.pool = new_pool(roots);
        self.scheme = "https";
        Ok(self)
    }

    /// Excludes bodies from signatures. Otherwise, the test would use as much CPU time for hashing as the
    /// server.
    #[must_use]
    pub fn with_unsigned_bodies(mut self) -> Self {
        self.body_signing = BodySigning::Unsigned;
        self
    }

    /// Sends bodies in signed chunks of 64 KiB, instead of signing the hash of the whole body.
    #[must_use]
    pub fn with_signed_chunks(mut self) -> Self {
        self.body_signing = BodySigning::Chunks;
        self
    }

    /// Sets other credentials. The connections stay shared with the client's clones.
    #[must_use]
    pub fn with_signer(mut self, signer: Signer) -> Self {
        self.signer = signer;
        self
    }

    /// Sets the session token that is sent with every request.
    #[must_use]
    pub fn with_token(mut self, token: Option<String>) -> Self {
        self.token = token;
        self
    }

    /// Sets the timeout of every request. The default is 60 seconds.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Credentials and region of the signatures.
    pub fn signer(&self) -> &Signer {
        &self.signer
    }

    /// Host and port of the first endpoint.
    pub fn host(&self) -> &str {
        self.hosts.first().expect("checked by the constructor")
    }

    /// Signs and sends a request, and reads the whole response into memory.
    ///
    /// # Errors
    /// If there is no complete response. A response with an HTTP error status is returned as `Ok`.
    pub async fn send(&self, request: Request) -> SendResult {
        let mut body = Vec::new();
        let mut response = self.stream(request, |piece| body.extend(piece)).await?;
        response.body = body;
        Ok(response)
    }

    /// Signs and sends a request, and passes the response body to `on_piece`. The returned response has an
    /// empty body.
    ///
    /// # Errors
    /// If there is no complete response.
    pub async fn stream(&self, request: Request, on_piece: impl FnMut(&[u8])) -> SendResult {
        let exchange = self.exchange(request, on_piece);
        tokio::time::timeout(self.timeout, exchange)
            .await
            .unwrap_or(Err(SendError::Timeout(self.timeout)))
    }

    /// Sends a request that is expected to be acknowledged.
    ///
    /// # Errors
    /// A description of the request, and of its response or the reason why there is none.
    pub async fn perform(&self, request: Request) -> Result<Response, String> {
        let name = format!("{} {}", request.method, request.target());
        let sent = self.send(request).await;
        let response = sent.map_err(|error| format!("{name}: {error:?}"))?;
        if answer_outcome(&response) == Outcome::Done {
            return Ok(response);
        }
        let status = response.status;
        let headers = &response.headers;
        Err(format!("{name}: {status} {} {headers:?}", response.text()))
    }

    /// Creates a bucket.
    ///
    /// # Errors
    /// See [`S3Client::send`].
    pub async fn create_bucket(&self, bucket: &str) -> SendResult {
        self.send(Request::new("PUT", format!("/{bucket}"))).await
    }

    /// Writes an object in one request.
    ///
    /// # Errors
    /// See [`S3Client::send`].
    pub async fn put(&self, bucket: &str, key: &str, body: Bytes) -> SendResult {
        self.send(Request::key("PUT", bucket, key).body(body)).await
    }

    /// Reads a whole object.
    ///
    /// # Errors
    /// See [`S3Client::send`].
    pub async fn get(&self, bucket: &str, key: &str) -> SendResult {
        self.send(Request::key("GET", bucket, key)).await
    }

    /// Deletes an object.
    ///
    /// # Errors
    /// See [`S3Client::send`].
    pub async fn delete(&self, bucket: &str, key: &str) -> SendResult {
        self.send(Request::key("DELETE", bucket, key)).await
    }

    /// Writes an object as a multipart upload. If a request before the last one fails, the outcome is
    /// *refused*: only the completion of an upload changes the object.
    pub async fn put_parts(&self, bucket: &str, key: &str, parts: &[Bytes]) -> Outcome {
        let Ok((upload, document)) = self.upload_parts(bucket, key, parts).await else {
            return Outcome::Refused;
        };
        let complete = Request::key("POST", bucket, key)
            .query("uploadId", upload)
            .body(document);
        outcome(&self.send(complete).await)
    }

    /// Creates an upload and sends its parts, but does not complete it. Returns the upload id and the
    /// document for the completion.
    ///
    /// # Errors
    /// A description of the first request that failed.
    pub async fn upload_parts(
        &self,
        bucket: &str,
        key: &str,
        parts: &[Bytes],
    ) -> Result<(String, String), String> {
        let create = Request::key("POST", bucket, key).query("uploads", "");
        let upload = self.perform(create).await?.field("UploadId");
        let mut document = String::from("<CompleteMultipartUpload>");
        for (number, part) in (1..).zip(parts) {
            let put = Request::key("PUT", bucket, key)
                .query("partNumber", format!("{number}"))
                .query("uploadId", &upload)
                .body(part.clone());
            let response = self.perform(put).await?;
            let etag = response.header("etag").ok_or("a part has no ETag")?;
            document.push_str(&part_element(number, etag));
        }
        document.push_str("</CompleteMultipartUpload>");
        Ok((upload, document))
    }

    /// Lists all keys of a bucket in the order of the response, in pages of 1,000. Returns `None` if a page
    /// failed.
    pub async fn list_keys(&self, bucket: &str) -> Option<Vec<String>> {
        let mut keys = Vec::new();
        let mut token: Option<String> = None;
        loop {
            let mut request = Request::new("GET", format!("/{bucket}")).query("list-type", "2");
            if let Some(token) = token {
                request = request.query("continuation-token", token);
            }
            let page = self.send(request).await.ok()?;
            if page.status != 200 {
                return None;
            }
            keys.extend(xml::texts(&page.body, "Key"));
            token = xml::text(&page.body, "NextContinuationToken");
            if token.is_none() {
                return Some(keys);
            }
        }
    }

    async fn exchange(&self, request: Request, mut on_piece: impl FnMut(&[u8])) -> SendResult {
        let response = self.pool.request(self.signed(request)).await;
        let response = response.map_err(|error| {
            if error.is_connect() {
                SendError::Connect(error)
            } else {
                SendError::Send(error)
            }
        })?;
        let (parts, mut body) = response.into_parts();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(SendError::Receive)?;
            if let Some(piece) = frame.data_ref() {
                on_piece(piece);
            }
        }
        let headers = parts.headers.iter().map(|(name, value)| {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            (name.as_str().to_owned(), value)
        });
        Ok(Response {
            status: parts.status.as_u16(),
            headers: headers.collect(),
            body: Vec::new(),
        })
    }

    /// Signs a request for the next host.
    fn signed(&self, mut request: Request) -> http::Request<OutgoingBody> {
        if let Some(token) = &self.token {
            request = request.with("x-amz-security-token", token);
        }
        let host = self.next_host();
        match (self.body_signing, &request.payload) {
            (BodySigning::Unsigned, None) => request = request.unsigned(),
            (BodySigning::Chunks, None) if !request.body.is_empty() => {
                let (head, body) = SignedChunks::sign(request, &self.signer, host);
                return outgoing(self.scheme, host, &head, Either::Right(body));
            }
            _ => {}
        }
        let request = request.signed(&self.signer, host);
        let body = Full::new(request.body.clone());
        outgoing(self.scheme, host, &request, Either::Left(body))
    }

    fn next_host(&self) -> &str {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed) % self.hosts.len();
        self.hosts.get(turn).expect("below the number of hosts")
    }
}

/// Classifies the effect of an operation by its response.
pub fn outcome(sent: &SendResult) -> Outcome {
    match sent {
        Ok(response) => answer_outcome(response),
        Err(SendError::Connect(_)) => Outcome::Refused,
        Err(_) => Outcome::Unknown,
    }
}

/// Formats a part for the document of `CompleteMultipartUpload`; `etag` includes its quotes.
pub fn part_element(number: u32, etag: &str) -> String {
    format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
}

/// Creates a pool of HTTP/1.1 connections. Its TLS has only one cipher, so that all servers do the same work.
fn new_pool(roots: RootCertStore) -> Pool {
    #[expect(
        deprecated,
        reason = "the server uses ring too, and has no post-quantum algorithms"
    )]
    let mut provider = ring_provider::default_provider();
    provider.cipher_suites = vec![cipher_suite::TLS13_AES_128_GCM_SHA256];
    let tls = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .expect("the cipher belongs to TLS 1.3, which is a default version")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.enforce_http(false);
    Client::builder(TokioExecutor::new())
        .pool_max_idle_per_host(4_096)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .build(HttpsConnector::from((connector, tls)))
}

fn outgoing(
    scheme: &str,
    host: &str,
    request: &Request,
    body: OutgoingBody,
) -> http::Request<OutgoingBody> {
    let mut builder = http::Request::builder()
        .method(request.method)
        .uri(format!("{scheme}://{host}{}", request.target()));
    for (name, value) in &request.headers {
        builder = builder.header(name, value.as_bytes());
    }
    builder
        .body(body)
        .expect("requests are built from encoded paths and printable headers")
}

fn answer_outcome(response: &Response) -> Outcome {
    let has_no_effect = response.header("x-cairn-effect") == Some("none");
    match response.status {
        // A 200 may carry an error document: CompleteMultipartUpload starts its response before it has a
        // result.
        200..300 if response.code().is_none() => Outcome::Done,
        400..500 => Outcome::Refused,
        _ if has_no_effect => Outcome::Refused,
        _ => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn responded(status: u16, headers: &[(&str, &str)], body: &str) -> Outcome {
        let headers = headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        outcome(&Ok(Response {
            status,
            headers: headers.collect(),
            body: body.as_bytes().to_vec(),
        }))
    }

    #[test]
    fn server_error_is_refused_only_with_no_effect_header() {
        let marker = [("x-cairn-effect", "none")];
        assert_eq!(responded(200, &[], ""), Outcome::Done);
        assert_eq!(responded(404, &[], ""), Outcome::Refused);
        assert_eq!(responded(503, &marker, ""), Outcome::Refused);
        assert_eq!(responded(503, &[], ""), Outcome::Unknown);
        assert_eq!(responded(500, &[], ""), Outcome::Unknown);
        let late = "<Error><Code>InternalError</Code></Error>";
        assert_eq!(responded(200, &[], late), Outcome::Unknown);
        let slow = Err(SendError::Timeout(REQUEST_TIMEOUT));
        assert_eq!(outcome(&slow), Outcome::Unknown);
    }
}
