//! Backup in a bucket of any S3 server, with path-style requests and one connection per request.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cairn_iam::SecretKey;
use cairn_meta::BackupStore;
use cairn_runtime::{SharedClock, text};
use cairn_s3::auth::{Purpose, sign_request};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

use crate::config::BackupSection;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for one attempt, which transfers about 10 MiB at most.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// Pauses before the second and the third attempt of a request.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// Maximum length of a response body in bytes.
const RESPONSE_LIMIT: usize = 64 * 1024 * 1024;

/// Maximum number of pages of a listing, each with up to 1,000 names.
const PAGES_MAX: usize = 10_000;

/// Maximum length of the file with the secret key in bytes.
const SECRET_FILE_LEN_MAX: u64 = 4096;

pub(super) struct BucketStore {
    endpoint: Uri,
    bucket: String,
    /// Empty, or ending in `/`.
    prefix: String,
    region: String,
    access_key: String,
    secret_key: SecretKey,
    /// `None` for plain HTTP.
    tls: Option<TlsConnector>,
    clock: SharedClock,
}

impl BucketStore {
    /// Reads the secret key and the CA certificates. Blocks.
    pub(super) fn new(
        section: &BackupSection,
        endpoint: Uri,
        (bucket, prefix): (String, String),
        clock: &SharedClock,
    ) -> Result<Self> {
        let file = &section.secret_key_file;
        let secret_key = text::read_file(file, SECRET_FILE_LEN_MAX)
            .with_context(|| format!("cannot read {} (backup.secret_key_file)", file.display()))?;
        let is_https = endpoint.scheme_str() == Some("https");
        Ok(Self {
            tls: is_https.then(|| connector(&section.ca_file)).transpose()?,
            endpoint,
            bucket,
            prefix,
            region: section.region.clone(),
            access_key: section.access_key.clone(),
            secret_key: SecretKey::new(text::trim(&secret_key)),
            clock: Arc::clone(clock),
        })
    }

    fn object(&self, name: &str) -> String {
        format!("/{}/{}{name}", self.bucket, self.prefix)
    }

    /// Sends a request, which must be safe to repeat. Returns the body, or `None` for a missing key.
    async fn call(&self, method: Method, target: &str, body: Bytes) -> io::Result<Option<Bytes>> {
        let hashed = body.clone();
        let hash = tokio::task::spawn_blocking(move || hex::encode(Sha256::digest(hashed))).await?;
        let mut pauses = RETRY_INTERVALS.into_iter();
        let (status, response) = loop {
            let request = self.signed(method.clone(), target, &hash, body.clone())?;
            let sent = tokio::time::timeout(REQUEST_TIMEOUT, self.send(request)).await;
            let sent = sent.unwrap_or_else(|_| Err(io::Error::other("no response in time")));
            let is_final = sent
                .as_ref()
                .is_ok_and(|(status, _)| !status.is_server_error());
            match pauses.next() {
                Some(pause) if !is_final => tokio::time::sleep(pause).await,
                _ => break sent?,
            }
        };
        if status.is_success() {
            return Ok(Some(response));
        }
        let response = String::from_utf8_lossy(&response);
        match elements(&response, "Code").next().unwrap_or_default() {
            "NoSuchKey" if method != Method::PUT => Ok(None),
            code => Err(io::Error::other(format!(
                "the server returned {status} {code:.64}"
            ))),
        }
    }

    fn signed(
        &self,
        method: Method,
        target: &str,
        hash: &str,
        body: Bytes,
    ) -> io::Result<Request<Full<Bytes>>> {
        let host = self.endpoint.authority().map(http::uri::Authority::as_str);
        let request = Request::builder()
            .method(method)
            .uri(target)
            .header("host", host.unwrap_or_default())
            .header("x-amz-content-sha256", hash);
        let (mut parts, ()) = request.body(()).map_err(io::Error::other)?.into_parts();
        let purpose = Purpose {
            service: "s3",
            region: &self.region,
        };
        let now = self.clock.now();
        sign_request(&mut parts, &self.access_key, &self.secret_key, purpose, now);
        Ok(Request::from_parts(parts, Full::new(body)))
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> io::Result<(StatusCode, Bytes)> {
        let host = self
            .endpoint
            .host()
            .unwrap_or_default()
            .trim_matches(['[', ']']);
        let default_port = if self.tls.is_some() { 443 } else { 80 };
        let connecting =
            TcpStream::connect((host, self.endpoint.port_u16().unwrap_or(default_port)));
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await??;
        stream.set_nodelay(true)?;
        let Some(tls) = &self.tls else {
            return exchange(stream, request).await;
        };
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        exchange(tls.connect(name, stream).await?, request).await
    }
}

#[tonic::async_trait]
impl BackupStore for BucketStore {
    fn location(&self) -> String {
        let url = format!("s3://{}/{}", self.bucket, self.prefix);
        url.trim_end_matches('/').to_owned()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let stored = self.call(Method::PUT, &self.object(name), content).await;
        stored.map(drop)
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.call(Method::GET, &self.object(name), Bytes::new())
            .await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let prefix = format!("{}{folder}", self.prefix);
        let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let first = format!(
            "/{}?list-type=2&delimiter=%2F&prefix={}",
            self.bucket,
            encode(&prefix)
        );
        let (mut names, mut target) = (Vec::new(), first.clone());
        for _ in 0..PAGES_MAX {
            let page = self.call(Method::GET, &target, Bytes::new()).await?;
            let page = String::from_utf8_lossy(page.as_deref().unwrap_or_default());
            let Some(is_truncated) = elements(&page, "IsTruncated").next() else {
                return Err(io::Error::other("the response is not an S3 listing"));
            };
            // The names of a backup have no characters that XML escapes.
            let listed = elements(&page, "Key").chain(elements(&page, "Prefix"));
            let listed = listed.filter_map(|key| key.strip_prefix(&prefix));
            let listed = listed.map(|name| name.trim_end_matches('/').to_owned());
            names.extend(listed.filter(|name| !name.is_empty()));
            if is_truncated != "true" {
                return Ok(names);
            }
            let token = elements(&page, "NextContinuationToken").next();
            let token = token.ok_or_else(|| io::Error::other("the listing has no continuation"))?;
            target = format!("{first}&continuation-token={}", encode(&unescape(token)));
        }
        Err(io::Error::other("the listing does not end"))
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        let deleted = self
            .call(Method::DELETE, &self.object(name), Bytes::new())
            .await;
        deleted.map(drop)
    }
}

/// Creates a TLS client that trusts the certificates in `ca_file`, or those of the system if the path is empty.
fn connector(ca_file: &Path) -> Result<TlsConnector> {
    let certificates = if ca_file.as_os_str().is_empty() {
        rustls_native_certs::load_native_certs().certs
    } else {
        CertificateDer::pem_file_iter(ca_file)
            .and_then(Iterator::collect)
            .with_context(|| format!("cannot read {} (backup.ca_file)", ca_file.display()))?
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    ensure!(
        !roots.is_empty(),
        "found no CA certificate for backup.endpoint: set backup.ca_file to a PEM file with one"
    );
    let config = ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> io::Result<(StatusCode, Bytes)> {
    let handshake = http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(io::Error::other)?;
    let received = async {
        let response = sender
            .send_request(request)
            .await
            .map_err(io::Error::other)?;
        let status = response.status();
        let body = Limited::new(response.into_body(), RESPONSE_LIMIT).collect();
        Ok((status, body.await.map_err(io::Error::other)?.to_bytes()))
    };
    // The connection must be polled to make progress.
    tokio::select! {
        biased;
        received = received => received,
        Err(error) = connection => Err(io::Error::other(error)),
    }
}

/// Returns the escaped text of each XML element with this name and without attributes.
fn elements<'a>(xml: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    let tags = xml.split('<');
    tags.filter_map(move |tag| tag.strip_prefix(name)?.strip_prefix('>'))
}

/// Replaces the references that servers use in XML text.
fn unescape(text: &str) -> String {
    let references = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let replace =
        |text: String, (reference, character): (&str, &str)| text.replace(reference, character);
    references.into_iter().fold(text.to_owned(), replace)
}
