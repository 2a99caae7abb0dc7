//! Signed requests to the listener of another process.

mod client;
mod console;
pub mod gzip;
mod lines;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_s3::auth::{Purpose, sign_request};
use cairn_types::time::Timestamp;
use cairn_types::word::Word;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::error_code::ErrorCode;

pub use client::AdminClient;
pub use console::Console;
pub use lines::Lines;

/// Service name in the signatures of admin requests.
pub const SERVICE: &str = "cairn-admin";

/// Path of an endpoint that only checks the request's signature and returns an empty JSON object.
pub const PING: &str = "/admin/v1/ping";

/// Timeout for a request that changes nothing.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for the liveness check before each request. It detects stalled processes, which may still accept
/// connections.
const LIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reason for a request that has timed out.
pub const NO_RESPONSE: &str = "no response in time";

/// Maximum length of a response body in bytes.
const RESPONSE_LIMIT: usize = 64 * 1024 * 1024;

/// Error of an admin request.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// No server is reachable at the address.
    #[error(
        "cannot reach a server at {url} ({reason}): check that it runs and that this is its console address"
    )]
    Unreachable {
        /// URL of the console.
        url: String,
        /// Description of the connection error.
        reason: String,
    },
    /// No server is reachable at any of several addresses.
    #[error(
        "none of {count} processes is reachable: check that the cluster runs; last error, from {url}: {reason}"
    )]
    NoneReachable {
        /// Number of addresses.
        count: usize,
        /// Last URL that was tried.
        url: String,
        /// Description of the last connection error.
        reason: String,
    },
    /// The server did not respond to a change request, so the change may or may not have been applied.
    #[error(
        "no response from {url} ({reason}): the change may still be applied; check the state before you retry"
    )]
    Unknown {
        /// URL of the console.
        url: String,
        /// Description of the connection error.
        reason: String,
    },
    /// The server returned an error.
    #[error("{}", refusal(*status, text))]
    Refused {
        /// HTTP status.
        status: StatusCode,
        /// Kind of the error; `None` if the response has none that this release defines, as that of a proxy.
        code: Option<ErrorCode>,
        /// Response body.
        text: String,
    },
    /// The response cannot be parsed.
    #[error(
        "invalid response: check that the address is a Cairn console, and that it runs the same release as this program"
    )]
    InvalidResponse(#[from] serde_json::Error),
}

impl CommandError {
    /// Returns the code of an error that the server has sent.
    pub const fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused { code, .. } => *code,
            _ => None,
        }
    }

    /// Returns whether the same request may succeed later, after a restart or an election.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::NoneReachable { .. } | Self::Unknown { .. } => true,
            Self::Refused { status, .. } => status.is_server_error(),
            Self::InvalidResponse(_) => false,
        }
    }
}

/// Describes an error response. The status adds nothing to the text of a refused argument.
fn refusal(status: StatusCode, text: &str) -> String {
    match status.as_u16() {
        _ if text.starts_with("<?xml") => "this is the address of an S3 API: name that of the console, by default port 9001, with --console-address".to_owned(),
        400 | 404 | 409 if !text.is_empty() => text.to_owned(),
        _ => format!("the server returned {status}: {text}"),
    }
}

/// Root key that signs admin requests.
#[derive(Debug, Clone)]
pub struct Signer {
    /// Access key id.
    pub access_key: String,
    /// Secret, used for signing only.
    pub secret_key: SecretKey,
    /// Region of the cluster, which is part of each signature.
    pub region: String,
}

impl Signer {
    /// Signs `request` with the time `now`, sends it if the process is live, and returns the body of the response.
    ///
    /// # Errors
    /// `Unreachable`, `Refused`, or `Unknown` if a request other than GET gets no response within `timeout`.
    pub fn send<'a>(
        &'a self,
        console: &'a Console,
        request: Request<Bytes>,
        now: Timestamp,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Bytes, CommandError>> {
        Box::pin(async move {
            send(console, get("/-/live"), LIVE_TIMEOUT).await?;
            let is_change = request.method() != Method::GET;
            match send(console, self.sign(console, request, now), timeout).await {
                // The server was live a moment ago, so it has probably received the request.
                Err(CommandError::Unreachable { url, reason }) if is_change => {
                    Err(CommandError::Unknown { url, reason })
                }
                response => response,
            }
        })
    }

    /// Like [`Self::send`], for a request that changes nothing, and whose response has no end.
    ///
    /// # Errors
    /// `Unreachable` or `Refused`.
    pub fn open<'a>(
        &'a self,
        console: &'a Console,
        request: Request<Bytes>,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Lines, CommandError>> {
        Box::pin(async move {
            send(console, get("/-/live"), LIVE_TIMEOUT).await?;
            let request = self.sign(console, request, now);
            within(console, RESPONSE_TIMEOUT, async {
                let response = console.client.open(request).await?;
                let (head, mut body) = response.into_parts();
                if head.status.is_success() {
                    return Ok(Ok(Lines::new(console.to_string(), body)));
                }
                let mut text = Vec::new();
                while text.len() < RESPONSE_LIMIT
                    && let Some(piece) = body.try_next().await?
                {
                    text.extend_from_slice(&piece);
                }
                Ok(Err(refused(head.status, &head.headers, &text)))
            })
            .await?
        })
    }

    fn sign(&self, console: &Console, request: Request<Bytes>, now: Timestamp) -> Request<Bytes> {
        let (mut parts, body) = request.into_parts();
        parts.headers.insert(header::HOST, console.client.host());
        let purpose = Purpose {
            service: SERVICE,
            region: &self.region,
        };
        sign_request(&mut parts, &self.access_key, &self.secret_key, purpose, now);
        Request::from_parts(parts, body)
    }
}

/// Checks that the server with this console address is ready.
///
/// # Errors
/// `Refused` if the server is not ready, `Unreachable` if it cannot be reached.
pub fn check_ready(address: SocketAddr) -> BoxFuture<'static, Result<Bytes, CommandError>> {
    Box::pin(async move { send(&Console::from(address), get("/-/ready"), RESPONSE_TIMEOUT).await })
}

/// Checks whether a server is ready, and its last check of the status has found no problem.
///
/// # Errors
/// `Refused` if that is not so, `Unreachable` if the server cannot be reached.
pub fn check_healthy(address: SocketAddr) -> BoxFuture<'static, Result<Bytes, CommandError>> {
    Box::pin(
        async move { send(&Console::from(address), get("/-/healthy"), RESPONSE_TIMEOUT).await },
    )
}

/// Creates a GET request.
pub fn get(path: &'static str) -> Request<Bytes> {
    let request = Request::get(path).body(Bytes::new());
    request.expect("the path is a constant")
}

/// Creates a POST request with `body` as JSON.
pub fn post(path: &'static str, body: &impl Serialize) -> Request<Bytes> {
    let json = serde_json::to_vec(body).expect("all keys of a request body are strings");
    with_body(Method::POST, path, json.into())
}

/// Creates a request whose signature will cover `body`.
pub fn with_body(method: Method, path: &'static str, body: Bytes) -> Request<Bytes> {
    let target = format!("{path}?{}", signed_query(&body));
    let request = Request::builder().method(method).uri(target).body(body);
    request.expect("a constant path and digits make a request")
}

async fn send(
    console: &Console,
    mut request: Request<Bytes>,
    timeout: Duration,
) -> Result<Bytes, CommandError> {
    let accepted = HeaderValue::from_static(gzip::NAME);
    request
        .headers_mut()
        .insert(header::ACCEPT_ENCODING, accepted);
    let exchange = async {
        let mut response = console
            .client
            .send_unpooled(request, RESPONSE_LIMIT)
            .await?;
        if gzip::is_listed(response.headers(), header::CONTENT_ENCODING) {
            *response.body_mut() = gzip::decompress(response.body(), RESPONSE_LIMIT)?;
        }
        Ok::<_, io::Error>(response)
    };
    let response = within(console, timeout, exchange).await?;
    if response.status().is_success() {
        return Ok(response.into_body());
    }
    Err(refused(
        response.status(),
        response.headers(),
        response.body(),
    ))
}

/// Runs an exchange with a process, which counts as unreachable if that fails or takes too long.
async fn within<T>(
    console: &Console,
    timeout: Duration,
    exchange: impl Future<Output = io::Result<T>>,
) -> Result<T, CommandError> {
    let unreachable = |reason: String| CommandError::Unreachable {
        url: console.to_string(),
        reason,
    };
    tokio::time::timeout(timeout, exchange)
        .await
        .map_err(|_| unreachable(NO_RESPONSE.to_owned()))?
        .map_err(|error| unreachable(console.describe(&error)))
}

fn refused(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> CommandError {
    let text = String::from_utf8_lossy(body).trim().to_owned();
    let word = headers.get(ErrorCode::HEADER);
    let code = word.and_then(|word| ErrorCode::from_word(word.to_str().ok()?));
    CommandError::Refused { status, code, text }
}

/// Returns the query string that carries the SHA-256 of `body`, so that the signature covers the body.
pub fn signed_query(body: &[u8]) -> String {
    format!("sha256={}", hex::encode(Sha256::digest(body)))
}

/// Resolves the console address of a node. Returns `None` if the console listens on loopback and the node may
/// be on another machine, because the address would then lead to a port of this machine.
pub fn console_of<'a>(console: &'a str, address: &'a str) -> BoxFuture<'a, Option<SocketAddr>> {
    Box::pin(async move {
        // A founding member has no console address until it has registered.
        if console.is_empty() {
            return None;
        }
        let console = tokio::net::lookup_host(console).await.ok()?.next()?;
        if console.ip().is_loopback() || console.ip().is_unspecified() {
            let address = tokio::net::lookup_host(address).await.ok()?.next()?;
            return address.ip().is_loopback().then_some(console);
        }
        Some(console)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(status: u16, word: Option<&'static str>, body: &str) -> CommandError {
        let mut headers = HeaderMap::new();
        if let Some(word) = word {
            headers.insert(ErrorCode::HEADER, HeaderValue::from_static(word));
        }
        let status = StatusCode::from_u16(status).unwrap();
        refused(status, &headers, body.as_bytes())
    }

    #[test]
    fn code_in_the_header_holds_whatever_the_text_is() {
        for (status, word, body, expected) in [
            (403, "wrong-key", "other words", Some(ErrorCode::WrongKey)),
            (404, "unknown-path", "", Some(ErrorCode::UnknownPath)),
            (404, "no-such", "unknown path /a", Some(ErrorCode::NoSuch)),
            (503, "starting", "", Some(ErrorCode::Starting)),
            (503, "needs-gateway", "", Some(ErrorCode::NeedsGateway)),
            (503, "word-of-a-later-release", "starting", None),
        ] {
            let error = error_of(status, Some(word), body);
            assert_eq!(error.code(), expected, "{word}");
        }
    }

    #[test]
    fn response_without_the_header_has_no_code() {
        assert_eq!(error_of(503, None, "starting").code(), None);
    }

    #[test]
    fn query_contains_the_hash_of_the_body() {
        assert_eq!(
            signed_query(b""),
            "sha256=e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }
}
