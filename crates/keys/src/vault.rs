//! Transit engine of Vault as a provider. Vault generates each wrapping key, and the reference is Vault's
//! ciphertext of that key.
//!
//! The endpoint `encrypt` is not used, because it creates a key that does not exist if the token allows that.

mod reused;
mod token;

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_crypto::WrappingKey;
use cairn_remote::HttpClient;
use cairn_runtime::metrics::Counter;
use cairn_runtime::phases::{self, Phase};
use cairn_runtime::{Metrics, SharedClock, error_chain, text, threads};
use cairn_types::key_names::is_key_name;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::KeyError;
use crate::provider::{IssuedKey, KeyProvider, KeyRequest, REFERENCE_LEN_MAX};
use reused::ReusedReplies;
pub use token::TokenTrouble;

/// Timeout of a call, including the wait for its turn and its retry.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of concurrent calls.
const CALLS_MAX: usize = 64;

/// Maximum length of a response body in bytes.
const RESPONSE_LEN_MAX: usize = 64 * 1024;

/// Maximum length of the token file in bytes.
const TOKEN_FILE_LEN_MAX: u64 = 16 * 1024;

/// Access to a transit engine.
#[derive(Clone)]
pub struct VaultConfig {
    /// Client of the server.
    pub client: HttpClient,
    /// File with the token. It is read for each call, so that another program can replace the token.
    pub token_file: PathBuf,
    /// Path at which the engine is mounted, without slashes around it.
    pub mount: String,
    /// Namespace of the engine; empty for none.
    pub namespace: String,
}

pub(crate) struct Vault {
    config: VaultConfig,
    clock: SharedClock,
    turns: Semaphore,
    issued: ReusedReplies<String, IssuedKey>,
    recovered: ReusedReplies<(String, Vec<u8>), WrappingKey>,
    calls: Counter,
    failures: Counter,
}

impl Vault {
    pub(crate) fn new(config: VaultConfig, clock: SharedClock, metrics: &Metrics) -> Self {
        Self {
            config,
            turns: Semaphore::new(CALLS_MAX),
            issued: ReusedReplies::new(Arc::clone(&clock)),
            recovered: ReusedReplies::new(Arc::clone(&clock)),
            clock,
            calls: metrics.counter("cairn_vault_calls_total", &[]),
            failures: metrics.counter("cairn_vault_failures_total", &[]),
        }
    }

    async fn generate(&self, name: &str) -> Result<IssuedKey, KeyError> {
        let reply = self
            .call("datakey/plaintext", name, json!({ "bits": 256 }))
            .await?;
        let reference = reply.pointer("/data/ciphertext").and_then(Value::as_str);
        let reference = reference.unwrap_or_default().as_bytes().to_vec();
        if reference.len() > REFERENCE_LEN_MAX || self.version(&reference).is_none() {
            return Err(unavailable("the response has no valid ciphertext"));
        }
        let key = wrapping_key(&reply)?;
        Ok(IssuedKey { key, reference })
    }

    async fn decrypt(&self, name: &str, reference: &[u8]) -> Result<WrappingKey, KeyError> {
        let ciphertext = str::from_utf8(reference).map_err(|_| KeyError::Damaged)?;
        let body = json!({ "ciphertext": ciphertext });
        wrapping_key(&self.call("decrypt", name, body).await?)
    }

    /// Calls an endpoint for a key, and returns the body of a successful response.
    async fn call(&self, endpoint: &str, name: &str, body: Value) -> Result<Value, KeyError> {
        if !is_key_name(name) {
            return Err(KeyError::NotFound(name.to_owned()));
        }
        let path = format!("/v1/{}/{endpoint}/{name}", self.config.mount);
        let sending = async {
            let _turn = self.turns.acquire().await;
            let token = self.token().await?;
            let body = Some(&body);
            match self.send(&path, &token, body).await {
                Ok(response) if !response.status().is_server_error() => Ok(response),
                // The endpoints change nothing, so a retry is safe.
                Ok(_) | Err(_) => self.send(&path, &token, body).await,
            }
        };
        self.calls.inc();
        let _waiting = phases::wait(Phase::Deciding);
        let sent = tokio::time::timeout(CALL_TIMEOUT, sending).await;
        let response = sent.unwrap_or_else(|_| Err(unavailable("no response in time")));
        let reply = response.and_then(|response| parse(name, response.status(), response.body()));
        if matches!(reply, Err(KeyError::Unavailable(_))) {
            self.failures.inc();
        }
        reply
    }

    /// Sends a POST request, or a GET request if there is no body.
    async fn send(
        &self,
        path: &str,
        token: &HeaderValue,
        body: Option<&Value>,
    ) -> Result<Response<Bytes>, KeyError> {
        let mut request = Request::builder()
            .method(body.map_or(Method::GET, |_| Method::POST))
            .uri(path)
            .header("content-type", "application/json")
            .header("x-vault-request", "true")
            .header("x-vault-token", token);
        if !self.config.namespace.is_empty() {
            request = request.header("x-vault-namespace", self.config.namespace.as_bytes());
        }
        let request = request
            .body(Bytes::from(body.map_or_default(Value::to_string)))
            .map_err(unavailable)?;
        let sent = self.config.client.send(request, RESPONSE_LEN_MAX).await;
        sent.map_err(|error| unavailable(error_chain(&error)))
    }

    async fn token(&self) -> Result<HeaderValue, KeyError> {
        let file = self.config.token_file.clone();
        let read = threads::spawn_blocking(move || text::read_file(&file, TOKEN_FILE_LEN_MAX));
        let token = read.await.map_err(unavailable)?;
        let token =
            token.map_err(|error| unavailable(format_args!("read vault.token_file: {error}")))?;
        let mut token = HeaderValue::from_bytes(text::unquote(&token).as_bytes())
            .map_err(|_| unavailable("vault.token_file must contain one line"))?;
        token.set_sensitive(true);
        Ok(token)
    }
}

impl KeyProvider for Vault {
    fn issue<'a>(&'a self, request: KeyRequest<'a>) -> BoxFuture<'a, Result<IssuedKey, KeyError>> {
        let generating = self.generate(request.name);
        if request.may_reuse {
            Box::pin(self.issued.get_or(request.name.to_owned(), generating))
        } else {
            Box::pin(generating)
        }
    }

    fn recover<'a>(
        &'a self,
        request: KeyRequest<'a>,
        reference: &'a [u8],
    ) -> BoxFuture<'a, Result<WrappingKey, KeyError>> {
        let decrypting = self.decrypt(request.name, reference);
        if request.may_reuse {
            let id = (request.name.to_owned(), reference.to_vec());
            Box::pin(self.recovered.get_or(id, decrypting))
        } else {
            Box::pin(decrypting)
        }
    }

    fn version(&self, reference: &[u8]) -> Option<u32> {
        let rest = str::from_utf8(reference).ok()?.strip_prefix("vault:v")?;
        rest.split_once(':')?.0.parse().ok()
    }
}

/// Returns the body of a successful response. Vault has no error codes, so failures are classified by their texts.
fn parse(name: &str, status: StatusCode, body: &[u8]) -> Result<Value, KeyError> {
    let reply: Value = serde_json::from_slice(body).unwrap_or_default();
    if status.is_success() {
        return Ok(reply);
    }
    let message = reply.pointer("/errors/0").and_then(Value::as_str);
    let words: Vec<&str> = message.unwrap_or_default().split_whitespace().collect();
    let message = words.join(" ");
    let has = |text| status == StatusCode::BAD_REQUEST && message.contains(text);
    Err(if has("key not found") {
        KeyError::NotFound(name.to_owned())
    } else if has("too old") || has("soft-deleted") {
        KeyError::Disabled(name.to_owned())
    } else if has("authentication failed") || (has("invalid ciphertext") && !has("too new")) {
        // A version is too new for a node that has not yet seen the rotation.
        KeyError::Damaged
    } else if status == StatusCode::FORBIDDEN {
        unavailable(format_args!(
            "{status}: {message:.200}; put a valid token whose policy allows this key into vault.token_file"
        ))
    } else {
        unavailable(format_args!("{status}: {message:.200}"))
    })
}

fn wrapping_key(reply: &Value) -> Result<WrappingKey, KeyError> {
    let text = reply.pointer("/data/plaintext").and_then(Value::as_str);
    let bytes = text.and_then(|text| BASE64_STANDARD.decode(text).ok()?.try_into().ok());
    bytes
        .map(WrappingKey::from_bytes)
        .ok_or_else(|| unavailable("the response has no key of 256 bits"))
}

fn unavailable(cause: impl Display) -> KeyError {
    KeyError::Unavailable(format!("Vault: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rejection_of_the_key_itself_is_not_an_outage() {
        let error = |status, text: &str| {
            let body = json!({ "errors": [text] }).to_string();
            parse(
                "pay",
                StatusCode::from_u16(status).unwrap(),
                body.as_bytes(),
            )
            .unwrap_err()
        };
        assert_eq!(
            error(400, "encryption key not found"),
            KeyError::NotFound("pay".into())
        );
        assert_eq!(
            error(400, "disallowed by policy (too old)"),
            KeyError::Disabled("pay".into())
        );
        assert_eq!(
            error(400, "cipher: message authentication failed"),
            KeyError::Damaged
        );
        assert!(matches!(
            error(400, "invalid ciphertext: version is too new"),
            KeyError::Unavailable(_)
        ));
        assert_eq!(
            error(502, "key not found"),
            unavailable("502 Bad Gateway: key not found")
        );
        assert_eq!(
            error(403, "permission\n\tdenied\n"),
            unavailable(
                "403 Forbidden: permission denied; put a valid token whose policy allows this key into vault.token_file"
            )
        );
    }

    #[test]
    fn successful_response_of_another_kind_of_server_gives_no_key() {
        for body in ["<html>", "{}", r#"{"data":{"plaintext":"c2hvcnQ="}}"#] {
            let reply = parse("pay", StatusCode::OK, body.as_bytes()).unwrap();
            assert!(matches!(
                wrapping_key(&reply),
                Err(KeyError::Unavailable(_))
            ));
        }
    }
}
