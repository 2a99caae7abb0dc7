//! Sign-in of a browser: the authorization code flow of OIDC, with PKCE (RFC 7636).

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use cairn_runtime::slots::{Claimant, Slots};
use cairn_runtime::{Secret, SharedClock, error_chain, threads};
use form_urlencoded::{Serializer, byte_serialize};
use futures::future::BoxFuture;
use http::{HeaderValue, Method, StatusCode, Uri, header};
use ring::digest::{SHA256, digest};
use serde_json::Value;
use threads::spawn_blocking;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::key_source::{DOCUMENT_LEN_MAX, KeySource, is_set, read};
use super::{Oidc, Provider, TokenError, WebIdentity, WebToken};
use crate::ConfigError;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Age at which the discovery document is fetched again.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);

/// Pause after a failed discovery. Anybody can start a sign-in, and must not flood the provider or the log.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of concurrent requests to a token endpoint.
const REQUESTS_MAX: usize = 16;

/// Maximum number of these requests for one browser's address.
const REQUESTS_PER_CLIENT_MAX: u32 = 4;

/// Reason why a sign-in at a provider failed. No message contains a code or a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CodeFlowError {
    /// The provider is unreachable, or has rejected the client or the code.
    #[error("a request to the identity provider failed; the server's log has the reason")]
    Provider,
    /// The ID token is invalid, or belongs to another sign-in.
    #[error(transparent)]
    Token(#[from] TokenError),
}

/// One sign-in. Both of its steps need the same values.
pub struct Attempt<'a> {
    /// Random text that only this browser has. State, nonce and code verifier are derived from it.
    pub seed: &'a str,
    /// URL to which the provider sends the browser back.
    pub redirect_uri: &'a str,
}

impl Attempt<'_> {
    /// Returns the parameter `state` that the browser must come back with.
    pub fn state(&self) -> String {
        self.derive("state")
    }

    fn derive(&self, purpose: &str) -> String {
        hash(&format!("{purpose} {}", self.seed))
    }
}

/// Client of a provider at which browsers sign in.
pub struct CodeFlow {
    name: String,
    source: KeySource,
    clock: SharedClock,
    /// Result of the last discovery, and the monotonic time until which it is used.
    discovery: Mutex<(Result<Endpoints, CodeFlowError>, Duration)>,
    requests: Slots,
}

#[derive(Clone)]
struct Endpoints {
    authorization: Uri,
    token: Uri,
}

impl CodeFlow {
    /// Checks the settings of the section `oidc.NAME`; `None` if they have no client. Blocks to read the secret.
    pub(super) fn new(
        name: &str,
        source: &KeySource,
        clock: &SharedClock,
    ) -> Result<Option<Self>, ConfigError> {
        let config = &source.config;
        let invalid = |key, reason: &str| ConfigError::new(&format!("oidc.{name}"), key, reason);
        let has_secret = is_set(&config.client_secret_file);
        if config.client_id.is_empty()
            && !has_secret
            && config.roles.is_empty()
            && config.scopes.is_empty()
        {
            return Ok(None);
        }
        if !config.audiences.contains(&config.client_id) {
            return Err(invalid(
                "client_id",
                "must be the console's client id, and one of the audiences",
            ));
        }
        let is_role = |arn: &String| arn.starts_with("arn:") && arn.contains(":role/");
        if config.roles.is_empty() || !config.roles.iter().all(is_role) {
            return Err(invalid(
                "roles",
                "must list the ARNs of the roles that people get in the console",
            ));
        }
        if has_secret {
            read(&config.client_secret_file)
                .map_err(|error| invalid("client_secret_file", &error.to_string()))?;
        }
        Ok(Some(Self {
            name: name.to_owned(),
            source: source.clone(),
            clock: Arc::clone(clock),
            discovery: Mutex::new((Err(CodeFlowError::Provider), Duration::ZERO)),
            requests: Slots::new(REQUESTS_MAX, REQUESTS_PER_CLIENT_MAX),
        }))
    }

    /// Returns the name of the provider's section in the settings.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the ARNs of the roles to try, in order.
    pub fn roles(&self) -> &[String] {
        &self.source.config.roles
    }

    /// Returns the URL of the provider's sign-in page.
    ///
    /// # Errors
    /// When the discovery document is unavailable.
    pub fn start<'a>(
        &'a self,
        attempt: &'a Attempt<'a>,
    ) -> BoxFuture<'a, Result<String, CodeFlowError>> {
        Box::pin(async move {
            let url = self.endpoints().await?.authorization;
            let config = &self.source.config;
            let scope = match config.scopes.as_slice() {
                [] => "openid profile email".to_owned(),
                scopes => format!("openid {}", scopes.join(" ")),
            };
            let query = form(&[
                ("response_type", "code"),
                ("client_id", &config.client_id),
                ("redirect_uri", attempt.redirect_uri),
                ("scope", &scope),
                ("state", &attempt.state()),
                ("nonce", &attempt.derive("nonce")),
                ("code_challenge", &hash(&attempt.derive("verifier"))),
                ("code_challenge_method", "S256"),
            ]);
            let separator = if url.query().is_some() { '&' } else { '?' };
            Ok(format!("{url}{separator}{query}"))
        })
    }

    /// Exchanges a code for a verified ID token. The caller must have compared [`Attempt::state`].
    ///
    /// # Errors
    /// When the provider returns no token, or one that is not valid for this client and attempt.
    pub fn finish<'a>(
        &'a self,
        oidc: &'a Oidc,
        attempt: &'a Attempt<'a>,
        code: &'a str,
        browser: Option<IpAddr>,
    ) -> BoxFuture<'a, Result<(Secret<String>, WebIdentity), CodeFlowError>> {
        Box::pin(async move {
            let config = &self.source.config;
            let body = form(&[
                ("grant_type", "authorization_code"),
                ("code", code),
                ("redirect_uri", attempt.redirect_uri),
                ("code_verifier", &attempt.derive("verifier")),
            ]);
            let url = self.endpoints().await?.token;
            let request = async {
                let _slot = self.requests.take(&Claimant::client(browser)).await;
                self.request_token(url, body).await
            };
            let token = self.limited("redeem the code", request).await?;
            let client = std::slice::from_ref(&config.client_id);
            let provider = Provider {
                issuer: &config.issuer,
                audiences: Some(client),
            };
            let person = oidc.verify(&WebToken::parse(&token)?, provider).await?;
            let claim = |name| person.claims.get(name).map_or(&[][..], Vec::as_slice);
            // STS accepts the client in either of the two claims. OIDC Core 3.1.3.7 is stricter.
            if !claim("oaud").contains(&config.client_id)
                || claim("azp").iter().any(|party| *party != config.client_id)
            {
                return Err(TokenError::Audience.into());
            }
            if claim("nonce") != [attempt.derive("nonce")] {
                return Err(TokenError::Claim("nonce").into());
            }
            Ok((Secret::new(token), person))
        })
    }

    async fn endpoints(&self) -> Result<Endpoints, CodeFlowError> {
        let mut discovery = self.discovery.lock().await;
        if discovery.1 <= self.clock.monotonic() {
            let result = self
                .limited("get the discovery document", self.discover())
                .await;
            let pause = if result.is_ok() {
                REFRESH_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            *discovery = (result, self.clock.monotonic() + pause);
        }
        discovery.0.clone()
    }

    async fn discover(&self) -> io::Result<Endpoints> {
        let document = self.source.discover().await?;
        let allows_http = self.source.issuer().starts_with("http://");
        // Browsers open this URL, so the setting `address` does not apply.
        let authorization = document
            .get("authorization_endpoint")
            .and_then(Value::as_str)
            .filter(|url| url.starts_with("https://") || allows_http && url.starts_with("http://"))
            .and_then(|url| url.parse().ok())
            .ok_or_else(|| io::Error::other("authorization_endpoint is not an HTTPS URL"))?;
        Ok(Endpoints {
            authorization,
            token: self.source.endpoint(&document, "token_endpoint")?,
        })
    }

    async fn request_token(&self, url: Uri, mut body: String) -> io::Result<String> {
        let source = self.source.clone();
        let prepare = move || {
            let (client, mut request) = source.prepare(&url)?;
            let config = &source.config;
            let headers = request.headers_mut();
            let form_type = HeaderValue::from_static("application/x-www-form-urlencoded");
            headers.insert(header::CONTENT_TYPE, form_type);
            headers.remove(header::AUTHORIZATION);
            if is_set(&config.client_secret_file) {
                let secret = read(&config.client_secret_file)?;
                headers.insert(
                    header::AUTHORIZATION,
                    basic(&config.client_id, secret.trim()),
                );
            } else {
                body = format!("{body}&{}", form(&[("client_id", &config.client_id)]));
            }
            *request.method_mut() = Method::POST;
            io::Result::Ok((client, request.map(|_| body.into())))
        };
        let (client, request) = spawn_blocking(prepare).await??;
        let response = client.send(request, DOCUMENT_LEN_MAX).await?;
        let reply: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let field = |name| reply.get(name).and_then(Value::as_str);
        match (response.status(), field("id_token")) {
            (StatusCode::OK, Some(token)) => Ok(token.to_owned()),
            (status, _) => {
                let code = field("error").unwrap_or("no ID token");
                let description = field("error_description").unwrap_or_default();
                let error = format!("{code} {description}").replace(char::is_control, " ");
                Err(io::Error::other(format!(
                    "the server returned {status}: {error:.300}"
                )))
            }
        }
    }

    /// Runs a request with a timeout, and logs its failure.
    async fn limited<T>(
        &self,
        step: &str,
        request: impl Future<Output = io::Result<T>>,
    ) -> Result<T, CodeFlowError> {
        let result = timeout(REQUEST_TIMEOUT, request).await;
        let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
        result.map_err(|error| {
            let issuer = self.source.issuer();
            let error = error_chain(&error);
            tracing::warn!(issuer, step, %error, "failed to sign in at an OIDC provider");
            CodeFlowError::Provider
        })
    }
}

fn hash(text: &str) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}

fn form(fields: &[(&str, &str)]) -> String {
    Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// Returns the client's credentials in the form that every provider must accept (RFC 6749, 2.3.1).
fn basic(id: &str, secret: &str) -> HeaderValue {
    let parts = [id, secret].map(|part| byte_serialize(part.as_bytes()).collect::<String>());
    let value = format!("Basic {}", BASE64_STANDARD.encode(parts.join(":")));
    let mut value = HeaderValue::try_from(value).expect("base64 is ASCII");
    value.set_sensitive(true);
    value
}
