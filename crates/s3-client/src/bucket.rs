//! Client of a bucket on any S3 server, with path-style requests.
//!
//! The signature of a request covers the SHA-256 of its body, or the MD5 of a streamed one, so the server rejects
//! a body that was damaged on its way.

mod multipart;
mod streaming;
mod versions;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_runtime::{SharedClock, threads};
use cairn_s3::auth::{Purpose, sign_request};
use cairn_s3::uri::{encode, encode_path};
use cairn_s3::xml::Reply;
use http::request::Builder;
use http::{Method, Request, Response, StatusCode, header};
use md5::Md5;
use sha2::{Digest, Sha256};

use crate::{Credentials, HttpClient};
pub(crate) use multipart::Upload;
pub use versions::{RemoteVersion, RemoteVersionPage};

/// Timeout for one attempt, which transfers about 10 MiB at most.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// Pauses before the second and the third attempt of a request.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// Maximum length of a response body in bytes.
const RESPONSE_LIMIT: usize = 64 * 1024 * 1024;

/// Maximum number of pages of a listing, each with up to 1,000 names.
const PAGES_MAX: usize = 10_000;

/// Location and credentials of a bucket.
pub struct BucketConfig {
    /// Name of the bucket.
    pub bucket: String,
    /// Start of all keys: empty, or ending in `/`.
    pub prefix: String,
    /// Region in signatures. Must be printable ASCII.
    pub region: String,
    /// Source of the keys.
    pub credentials: Credentials,
}

/// Client of the objects under one prefix of a bucket. The *name* of an object is its key without the prefix.
///
/// A request is attempted up to three times. After an error, the outcome of a write is unknown.
#[derive(Clone)]
pub struct Bucket {
    http: HttpClient,
    config: Arc<BucketConfig>,
    has_checked_expiration: Arc<AtomicBool>,
    clock: SharedClock,
    user_agent: Option<&'static str>,
}

/// Error response of a server, as the inner error of an [`io::Error`].
#[derive(Debug, Clone, thiserror::Error)]
#[error("the server returned {status} {code:.64}{}{message:.300}", if .message.is_empty() { "" } else { ": " })]
pub struct Rejection {
    /// Status of the response.
    pub status: StatusCode,
    /// S3 error code; empty if the response has no body.
    pub code: String,
    /// Explanation by the server; may be empty.
    pub message: String,
    /// Whether the request has addressed a delete marker.
    pub is_delete_marker: bool,
}

impl Rejection {
    /// Returns the response that caused an error, if there was one.
    pub fn of(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

impl Bucket {
    /// Creates a client. Sends no request.
    pub fn new(http: HttpClient, config: BucketConfig, clock: SharedClock) -> Self {
        Self {
            http,
            config: Arc::new(config),
            has_checked_expiration: Arc::default(),
            user_agent: None,
            clock,
        }
    }

    /// Returns the client with a `User-Agent`, which must be printable ASCII.
    #[must_use]
    pub fn with_user_agent(self, name: &'static str) -> Self {
        Self {
            user_agent: Some(name),
            ..self
        }
    }

    /// Returns the bucket and the prefix as `s3://bucket/prefix`.
    pub fn location(&self) -> String {
        let url = format!("s3://{}/{}", self.config.bucket, self.config.prefix);
        url.trim_end_matches('/').to_owned()
    }

    /// Stores an object.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.put_at(self.path(name), content).await.map(drop)
    }

    /// Stores an object or a part with `Content-MD5`, which AWS requires in a bucket with a default retention.
    async fn put_at(&self, target: String, content: Bytes) -> io::Result<Response<Bytes>> {
        let hashed = content.clone();
        let md5 = threads::spawn_blocking(move || Md5::digest(hashed)).await?;
        let request = Request::put(target).header("content-md5", BASE64_STANDARD.encode(md5));
        self.call(request, content).await
    }

    /// Reads an object of up to 64 MiB. Returns `None` if the object does not exist.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let response = self.call(Request::get(self.path(name)), Bytes::new()).await;
        Ok(if_found(response)?.map(Response::into_body))
    }

    /// Returns the names of the objects and folders in `folder`, which is empty or ends in `/`.
    ///
    /// # Errors
    /// When the server does not reply, rejects a request, or does not return a complete listing.
    pub async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        let add = |page: &Reply, prefix: &str| {
            let keys = ["Key", "Prefix"].map(|name| page.document.find_all(&[name]));
            names.extend(keys.into_iter().flatten().filter_map(|key| {
                let name = key.text().strip_prefix(prefix)?.trim_end_matches('/');
                (!name.is_empty()).then(|| name.to_owned())
            }));
        };
        self.for_each_page(folder, add).await?;
        Ok(names)
    }

    /// Returns the lengths of the objects directly in `folder`, by their last components.
    ///
    /// # Errors
    /// As for [`Self::list`].
    pub async fn lengths(&self, folder: &str) -> io::Result<BTreeMap<String, u64>> {
        let mut lengths = BTreeMap::new();
        let add = |page: &Reply, prefix: &str| {
            let objects = page.document.find_all(&["Contents"]).into_iter();
            lengths.extend(objects.filter_map(|object| {
                let name = object.find("Key")?.strip_prefix(prefix)?;
                let len = object.find("Size")?.parse().ok()?;
                (!name.is_empty()).then(|| (name.to_owned(), len))
            }));
        };
        self.for_each_page(folder, add).await?;
        Ok(lengths)
    }

    /// Calls `add` with each page of the listing of a folder, and with the prefix of its keys.
    async fn for_each_page(
        &self,
        folder: &str,
        mut add: impl FnMut(&Reply, &str),
    ) -> io::Result<()> {
        let prefix = self.key(folder);
        let first = format!(
            "/{}?list-type=2&delimiter=%2F&prefix={}",
            self.config.bucket,
            encode(&prefix)
        );
        let mut target = first.clone();
        for _ in 0..PAGES_MAX {
            let page = self.call(Request::get(target), Bytes::new()).await?;
            let page = Reply::parse(page.body());
            add(&page, &prefix);
            if !is_truncated(&page)? {
                return Ok(());
            }
            let token = page.document.find("NextContinuationToken");
            let token = token.ok_or_else(|| io::Error::other("the listing has no continuation"))?;
            target = format!("{first}&continuation-token={}", encode(token));
        }
        Err(io::Error::other("the listing does not end"))
    }

    /// Deletes an object, if it exists. Old versions stay, because operators keep them as a protection.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request.
    pub async fn delete(&self, name: &str) -> io::Result<()> {
        let request = Request::delete(self.path(name));
        let response = if_found(self.call(request, Bytes::new()).await)?;
        if response.as_ref().is_some_and(is_delete_marker)
            && !self.has_checked_expiration.swap(true, Ordering::Relaxed)
            && !self.expires_versions().await
        {
            tracing::warn!(
                bucket = self.location(),
                "a deletion freed no space in a versioned bucket: it needs a lifecycle rule that expires noncurrent versions"
            );
        }
        Ok(())
    }

    /// Returns whether a readable lifecycle rule expires the noncurrent versions under the prefix.
    async fn expires_versions(&self) -> bool {
        let request = Request::get(format!("{}?lifecycle", self.root()));
        let Ok(response) = self.call(request, Bytes::new()).await else {
            return false;
        };
        let rules = Reply::parse(response.body()).document;
        rules.find_all(&["Rule"]).into_iter().any(|rule| {
            let prefix = rule.find("Prefix").unwrap_or_default();
            rule.find("Status") == Some("Enabled")
                && self.config.prefix.starts_with(prefix)
                && !rule.find_all(&["NoncurrentVersionExpiration"]).is_empty()
        })
    }

    /// Reads exactly the bytes of `range`, which has 1 byte to 64 MiB.
    pub(crate) async fn get_range(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let bytes = format!("bytes={}-{}", range.start, range.end - 1);
        let request = Request::get(self.path(name)).header(header::RANGE, bytes);
        let body = self.call(request, Bytes::new()).await?.into_body();
        let got = body.len() as u64;
        let expected = range.end - range.start;
        if got != expected {
            let reason = format!("the server returned {got} bytes instead of {expected}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        Ok(body)
    }

    /// Returns the length of an object; `None` if the object or the bucket does not exist.
    pub(crate) async fn len_of(&self, name: &str) -> io::Result<Option<u64>> {
        let request = Request::head(self.path(name));
        let Some(response) = if_found(self.call(request, Bytes::new()).await)? else {
            return Ok(None);
        };
        let len = response.headers().get(header::CONTENT_LENGTH);
        let len = len.and_then(|len| len.to_str().ok()?.parse().ok());
        len.map(Some)
            .ok_or_else(|| io::Error::other("the response has no Content-Length"))
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.config.prefix)
    }

    /// Returns the path of the bucket itself.
    pub fn root(&self) -> String {
        format!("/{}", self.config.bucket)
    }

    /// Returns the percent-encoded path of an object.
    pub fn path(&self, name: &str) -> String {
        encode_path(&format!("/{}/{}", self.config.bucket, self.key(name)))
    }

    /// Signs and sends a request, which must be safe to repeat, and returns its successful response.
    ///
    /// # Errors
    /// When the server does not reply, or with a [`Rejection`].
    pub async fn call(&self, request: Builder, body: Bytes) -> io::Result<Response<Bytes>> {
        self.call_within(REQUEST_TIMEOUT, request, body).await
    }

    /// Sends a request, which must be safe to repeat, with `timeout` for each attempt. Returns a successful
    /// response. The kind of the error is `NotFound` if the object or the upload does not exist.
    async fn call_within(
        &self,
        timeout: Duration,
        request: Builder,
        body: Bytes,
    ) -> io::Result<Response<Bytes>> {
        let hashed = body.clone();
        let hash = threads::spawn_blocking(move || hex::encode(Sha256::digest(hashed))).await?;
        let mut request = request
            .header(header::HOST, self.http.host())
            .header("x-amz-content-sha256", hash);
        if matches!(request.method_ref(), Some(&Method::PUT | &Method::POST)) {
            // S3 needs the header also for an empty body, for which hyper omits it.
            request = request.header(header::CONTENT_LENGTH, body.len());
        }
        let request = request.body(body).map_err(io::Error::other)?;
        let mut pauses = RETRY_INTERVALS.into_iter();
        loop {
            let signed = self.signed(request.clone()).await?;
            let sending = self.http.send(signed, RESPONSE_LIMIT);
            let sent = tokio::time::timeout(timeout, sending).await;
            let sent = sent.unwrap_or_else(|_| Err(io::Error::other("no response in time")));
            let is_final = sent.as_ref().is_ok_and(|sent| !is_transient(sent.status()));
            match pauses.next() {
                Some(pause) if !is_final => tokio::time::sleep(pause).await,
                _ => return self.outcome(request.method(), sent?),
            }
        }
    }

    fn outcome(&self, method: &Method, response: Response<Bytes>) -> io::Result<Response<Bytes>> {
        // Servers have different codes for an ended session, and the response to HEAD has none.
        if matches!(response.status().as_u16(), 400 | 401 | 403) {
            self.config.credentials.note_rejection();
        }
        successful(method, response)
    }

    async fn signed<B>(&self, request: Request<B>) -> io::Result<Request<B>> {
        let keys = self.config.credentials.keys().await?;
        let (mut parts, body) = request.into_parts();
        if let Some(token) = &keys.session_token {
            parts.headers.insert("x-amz-security-token", token.clone());
        }
        let config = &self.config;
        let now = self.clock.now();
        let purpose = Purpose {
            service: "s3",
            region: &config.region,
        };
        sign_request(&mut parts, &keys.access_key, &keys.secret_key, purpose, now);
        if let Some(name) = self.user_agent {
            parts
                .headers
                .insert(header::USER_AGENT, header::HeaderValue::from_static(name));
        }
        Ok(Request::from_parts(parts, body))
    }
}

impl std::fmt::Debug for Bucket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.location())
    }
}

fn is_transient(status: StatusCode) -> bool {
    (status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED)
        || status == StatusCode::TOO_MANY_REQUESTS
}

fn is_delete_marker(response: &Response<Bytes>) -> bool {
    let marker = response.headers().get("x-amz-delete-marker");
    marker.is_some_and(|marker| marker == "true")
}

pub(crate) fn successful(
    method: &Method,
    response: Response<Bytes>,
) -> io::Result<Response<Bytes>> {
    if response.status().is_success() {
        return Ok(response);
    }
    Err(rejection(method, &response))
}

/// Converts an error response to an error.
fn rejection(method: &Method, response: &Response<Bytes>) -> io::Error {
    let status = response.status();
    let body = Reply::parse(response.body()).document;
    let code = body.find("Code").unwrap_or_default();
    let kind = match code {
        "NoSuchKey" | "NoSuchUpload" => io::ErrorKind::NotFound,
        _ if method == Method::HEAD && status == StatusCode::NOT_FOUND => io::ErrorKind::NotFound,
        _ => io::ErrorKind::Other,
    };
    let message = body.find("Message").unwrap_or_default();
    let rejection = Rejection {
        status,
        code: code.to_owned(),
        message: message.replace(char::is_control, " "),
        is_delete_marker: is_delete_marker(response),
    };
    io::Error::new(kind, rejection)
}

/// Converts the error for a missing object or upload to `None`.
fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        // The system has errors of this kind too, for example when it resolves a host name.
        Err(error) if error.kind() == io::ErrorKind::NotFound && error.raw_os_error().is_none() => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Returns whether a listing has further pages. A broken page is an error, because entries may be missing from it.
fn is_truncated(page: &Reply) -> io::Result<bool> {
    let flag = page
        .document
        .find("IsTruncated")
        .filter(|_| page.is_complete);
    let flag = flag.ok_or_else(|| io::Error::other("the response is not an S3 listing"))?;
    Ok(flag == "true")
}
