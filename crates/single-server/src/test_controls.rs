//! Test controls of `cairn dev`: HTTP calls that reset the store and set fault rules.
//!
//! The gateway and the console both pass requests for `/_cairn/…` to the one handler of this module.

mod faults;

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_admin::Admin;
use cairn_admin::listener::{FAULTS_PATH, RESET_PATH};
use cairn_admin_api::peer::signed_query;
use cairn_gateway::faults::{Faults, Rule};
use cairn_gateway::{ControlHandler, is_from_private_client};
use cairn_policy::SecretKey;
use cairn_provisioning::Provisioner;
use cairn_runtime::{Tasks, text};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use serde_json::{Value, json};
use subtle::ConstantTimeEq;
use tokio::sync::oneshot;

pub use faults::{faults_text, read_faults, rules_to_json};

const DISABLED: &str = "the test controls are disabled, because they can delete all data: only `cairn dev` has \
                        them, with dev.test_controls set to on (CAIRN_DEV_TEST_CONTROLS=on)";

const NOT_PRIVATE: &str = "the test controls work only from loopback and private addresses, and not for a public \
                           client behind a proxy: call them from the server's machine or network, or through a tunnel";

const NO_KEYS: &str = "the test controls require the root access key and its secret as the user name and the \
                       password of HTTP Basic authentication, as in curl -u ACCESS_KEY:SECRET_KEY";

/// Settings of the test controls, and the parts of the server that they act on.
pub(crate) struct TestControls {
    /// Whether the controls may be used. If not, each call gets a 403 response that names the setting.
    pub(crate) is_enabled: bool,
    /// Access keys and secrets that HTTP Basic authentication accepts. The server's main key comes first.
    pub(crate) root_keys: Vec<(String, SecretKey)>,
    pub(crate) admin: Admin,
    pub(crate) provisioner: Provisioner,
    /// Rules that the gateway applies to requests.
    pub(crate) faults: Faults,
    /// Rules of the fault file, which are active after the start and after each reset.
    pub(crate) initial_faults: Vec<Rule>,
    /// Task set in which resets run.
    pub(crate) tasks: Tasks,
}

/// Error response of a control.
struct Failure {
    status: StatusCode,
    /// One line for the response body.
    reason: String,
    /// Value of the `Allow` header, for a request with the wrong method.
    allowed: Option<&'static str>,
}

impl TestControls {
    /// Activates the initial fault rules, and returns the function that serves the test controls.
    pub(crate) fn into_handler(self) -> ControlHandler {
        self.faults.replace(self.initial_faults.clone());
        let controls = Arc::new(self);
        Arc::new(move |request| {
            let controls = Arc::clone(&controls);
            Box::pin(async move {
                match controls.serve(request).await {
                    Ok(body) => response(StatusCode::OK, "application/json", format!("{body:#}")),
                    Err(failure) => failure.into_response(),
                }
            })
        })
    }

    async fn serve(self: Arc<Self>, request: Request<Bytes>) -> Result<Value, Failure> {
        if !self.is_enabled {
            return Err(Failure::new(StatusCode::FORBIDDEN, DISABLED));
        }
        let (parts, body) = request.into_parts();
        if !is_from_private_client(&parts) {
            return Err(Failure::new(StatusCode::FORBIDDEN, NOT_PRIVATE));
        }
        self.authenticate(&parts, &body).await?;
        match (parts.uri.path().trim_end_matches('/'), parts.method) {
            (RESET_PATH, Method::POST | Method::DELETE) => self.reset_in_task().await,
            (RESET_PATH, _) => Err(Failure::wrong_method("POST, DELETE")),
            (FAULTS_PATH, Method::GET | Method::HEAD) => Ok(self.active_faults()),
            (FAULTS_PATH, Method::PUT) => Ok(self.replace_faults(parse_rules(&body)?).await),
            (FAULTS_PATH, Method::DELETE) => Ok(self.replace_faults(Vec::new()).await),
            (FAULTS_PATH, _) => Err(Failure::wrong_method("GET, HEAD, PUT, DELETE")),
            _ => Err(Failure::new(
                StatusCode::NOT_FOUND,
                format!("unknown path; available: {RESET_PATH}, {FAULTS_PATH}"),
            )),
        }
    }

    /// Accepts root keys in HTTP Basic authentication, or a signature of the admin API.
    ///
    /// A failure has the status 403 and no challenge. After a challenge, a browser would remember the keys
    /// and also send them with requests that other web sites trigger.
    async fn authenticate(&self, parts: &Parts, body: &[u8]) -> Result<(), Failure> {
        let forbidden = |reason: &str| Failure::new(StatusCode::FORBIDDEN, reason);
        let authorization = parts.headers.get(header::AUTHORIZATION);
        let authorization = authorization.and_then(|value| value.to_str().ok()?.split_once(' '));
        let (scheme, credentials) = authorization.ok_or_else(|| forbidden(NO_KEYS))?;
        if scheme.eq_ignore_ascii_case("basic") {
            let pair = STANDARD.decode(credentials.trim()).unwrap_or_default();
            if !self.is_root(&pair).await? {
                return Err(forbidden(
                    "the access key or the secret is not the root user's",
                ));
            }
            return Ok(());
        }
        (self.admin.authenticate)(parts)
            .map_err(|error| forbidden(&format!("{}; {NO_KEYS}", error.text)))?;
        // The signature covers the query but not the body, so the query must contain the hash of the body.
        match parts.uri.query() {
            None if body.is_empty() => Ok(()),
            Some(query) if query == signed_query(body) => Ok(()),
            _ => Err(forbidden(
                "the query must be sha256= followed by the SHA-256 of the body",
            )),
        }
    }

    /// Returns whether `pair`, which has the form `ACCESS_KEY:SECRET_KEY`, belongs to the root user.
    async fn is_root(&self, pair: &[u8]) -> Result<bool, Failure> {
        let mut keys = self.root_keys.iter().enumerate();
        let found = keys.find(|(_, (key, secret))| {
            let expected = format!("{key}:{}", secret.expose());
            expected.as_bytes().ct_eq(pair).into()
        });
        match found {
            None => Ok(false),
            Some((0, _)) => Ok(true),
            // As in S3 requests, an additional root key stops working when a stored user has the same key.
            Some((_, (key, _))) => match self.admin.access.users.has_key(key).await {
                Ok(is_taken) => Ok(!is_taken),
                Err(error) => Err(Failure::new(error.code().status(), error.to_string())),
            },
        }
    }

    /// Runs a reset in a task of its own, so that the reset completes even if the client disconnects.
    async fn reset_in_task(self: Arc<Self>) -> Result<Value, Failure> {
        let (sender, receiver) = oneshot::channel();
        self.tasks.clone().spawn("reset", async move {
            // Sending fails only if the client has disconnected.
            let _ = sender.send(self.reset().await);
        });
        receiver.await.unwrap_or_else(|_| {
            let reason = "the reset was interrupted, because the server is stopping";
            Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, reason))
        })
    }

    async fn reset(&self) -> Result<Value, Failure> {
        let guard = self.provisioner.lock().await;
        let reset = guard.reset(&self.admin.access).await;
        self.faults.replace(self.initial_faults.clone());
        match reset {
            Ok(deleted_buckets) => {
                tracing::info!(deleted_buckets, "reset the store");
                Ok(json!({ "deleted_buckets": deleted_buckets }))
            }
            Err(error) => {
                tracing::warn!(%error, "failed to reset the store");
                Err(Failure::new(error.cause.code().status(), error.to_string()))
            }
        }
    }

    /// Replaces all fault rules. Waits for a running reset, which would otherwise remove the new rules.
    async fn replace_faults(&self, rules: Vec<Rule>) -> Value {
        let _guard = self.provisioner.lock().await;
        tracing::info!(rules = rules.len(), "replaced the fault rules");
        self.faults.replace(rules);
        self.active_faults()
    }

    fn active_faults(&self) -> Value {
        let rules = self.faults.rules();
        rules_to_json(rules.iter().map(|(rule, hits)| (rule, *hits)))
    }
}

impl Failure {
    fn new(status: StatusCode, reason: impl Into<String>) -> Self {
        Self {
            status,
            reason: reason.into(),
            allowed: None,
        }
    }

    fn wrong_method(allowed: &'static str) -> Self {
        let reason = format!("this path allows only these methods: {allowed}");
        Self {
            allowed: Some(allowed),
            ..Self::new(StatusCode::METHOD_NOT_ALLOWED, reason)
        }
    }

    fn into_response(self) -> Response<Bytes> {
        let mut response = response(self.status, "text/plain; charset=utf-8", self.reason);
        if let Some(allowed) = self.allowed {
            let allowed = HeaderValue::from_static(allowed);
            response.headers_mut().insert(header::ALLOW, allowed);
        }
        response
    }
}

fn parse_rules(body: &[u8]) -> Result<Vec<Rule>, Failure> {
    let invalid = |reason: String| {
        let reason = format!("invalid fault rules: {reason}");
        Failure::new(StatusCode::BAD_REQUEST, reason)
    };
    let text = text::read(body, body.len() as u64).map_err(|error| invalid(error.to_string()))?;
    if text::trim(&text).is_empty() {
        let reason =
            "the body is empty; send {\"faults\": [...]}, or use DELETE to remove all rules";
        return Err(invalid(reason.to_owned()));
    }
    faults::parse(&text, None).map_err(|mistake| invalid(mistake.to_string()))
}

fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<Bytes> {
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .body(Bytes::from(body + "\n"))
        .expect("the headers are constants")
}
