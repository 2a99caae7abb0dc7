//! Client of the admin API. Tries several servers until one responds.

use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::SystemClock;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use http::{Method, Request, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{CommandError, Console, Lines, RESPONSE_TIMEOUT, Signer, get, post, with_body};
use crate::error_code::ErrorCode;

/// Timeout for a request that makes a change. The server makes a few queries, and then waits up to one minute
/// for a membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// Timeout for a request that may read a whole object of any size.
const SLOW_TIMEOUT: Duration = Duration::from_hours(24);

/// Function that sends a request to one server, signed with one key at the given time.
type Sender<T> = dyn for<'a> Fn(
        &'a Signer,
        &'a Console,
        Request<Bytes>,
        Timestamp,
    ) -> BoxFuture<'a, Result<T, CommandError>>
    + Send
    + Sync;

/// Consoles of a cluster, and the key that signs the requests.
#[derive(Debug, Clone)]
pub struct AdminClient {
    /// Consoles of processes of one cluster, at least one. They are tried in order.
    pub consoles: Vec<Console>,
    /// Root keys, at least one. They are tried in order.
    pub signers: Vec<Signer>,
    /// Whether the user has configured no keys.
    pub are_keys_guessed: bool,
}

impl AdminClient {
    /// Calls an endpoint that changes nothing.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &'static str) -> Result<T, CommandError> {
        self.send_to_any(get(path), RESPONSE_TIMEOUT).await
    }

    /// Sends `body` to an endpoint as JSON. The response may take up to 90 s.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &'static str,
        body: &impl Serialize,
    ) -> Result<T, CommandError> {
        self.send_to_any(post(path, body), CHANGE_TIMEOUT).await
    }

    /// Like `post`, for an endpoint that may read whole objects before it responds.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn post_slow<T: DeserializeOwned>(
        &self,
        path: &'static str,
        body: &impl Serialize,
    ) -> Result<T, CommandError> {
        self.send_to_any(post(path, body), SLOW_TIMEOUT).await
    }

    /// Like `post`, with any method and body.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &'static str,
        body: Bytes,
    ) -> Result<T, CommandError> {
        let request = with_body(method, path, body);
        self.send_to_any(request, CHANGE_TIMEOUT).await
    }

    /// Like `post`, for an endpoint that changes nothing, and whose response has no end.
    ///
    /// # Errors
    /// See [`CommandError`].
    pub async fn open(
        &self,
        path: &'static str,
        body: &impl Serialize,
    ) -> Result<Lines, CommandError> {
        let open: Box<Sender<Lines>> =
            Box::new(|signer, console, request, now| signer.open(console, request, now));
        self.try_consoles(post(path, body), open).await
    }

    async fn send_to_any<T: DeserializeOwned>(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
    ) -> Result<T, CommandError> {
        Ok(serde_json::from_slice(
            &self.fetch(request, timeout).await?,
        )?)
    }

    fn fetch(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, CommandError>> {
        let send: Box<Sender<Bytes>> = Box::new(move |signer, console, request, now| {
            signer.send(console, request, now, timeout)
        });
        Box::pin(self.try_consoles(request, send))
    }

    /// Sends a request with the first key that the server accepts.
    async fn try_keys<T>(
        &self,
        console: &Console,
        request: &Request<Bytes>,
        send: &Sender<T>,
    ) -> Result<T, CommandError> {
        let mut refusal = None;
        for signer in &self.signers {
            let now = SystemClock::shared().now();
            match send(signer, console, request.clone(), now).await {
                Err(CommandError::Refused {
                    status: StatusCode::FORBIDDEN,
                    code,
                    text,
                }) => refusal = refusal.or(Some((code, text))),
                other => return other,
            }
        }
        let (code, mut text) = refusal.unwrap_or_default();
        if self.are_keys_guessed {
            text.push_str(" No keys were given: set CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY. If the server runs as a service, use `sudo cairn admin`. Otherwise, run the command as the user of the server, with its --config.");
        } else if code == Some(ErrorCode::WrongKey) {
            text.push_str(" After a rotation, put the new root keys into CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY, or unset these.");
        }
        Err(CommandError::Refused {
            status: StatusCode::FORBIDDEN,
            code,
            text,
        })
    }

    /// Sends a request to the first server that can process it. Servers that are unreachable or return 503
    /// (starting, or without a connection to the other nodes) are skipped.
    async fn try_consoles<T>(
        &self,
        request: Request<Bytes>,
        send: Box<Sender<T>>,
    ) -> Result<T, CommandError> {
        let mut last: Option<CommandError> = None;
        for console in &self.consoles {
            let error = match self.try_keys(console, &request, &*send).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let tries_next = match &error {
                CommandError::Unreachable { .. } => true,
                CommandError::Refused { status, .. } => *status == StatusCode::SERVICE_UNAVAILABLE,
                CommandError::NoneReachable { .. }
                | CommandError::Unknown { .. }
                | CommandError::InvalidResponse(_) => false,
            };
            if !tries_next {
                return Err(error);
            }
            // An error response from an earlier server is more useful than a later one that does not concern the
            // request, so it is not overwritten.
            let is_relevant = matches!(&error, CommandError::Refused { code, .. } if *code != Some(ErrorCode::NeedsGateway));
            if is_relevant || !matches!(last, Some(CommandError::Refused { .. })) {
                last = Some(error);
            }
        }
        match last.expect("there is at least one console") {
            CommandError::Unreachable { url, reason } if self.consoles.len() > 1 => {
                Err(CommandError::NoneReachable {
                    count: self.consoles.len(),
                    url,
                    reason,
                })
            }
            error => Err(error),
        }
    }
}
