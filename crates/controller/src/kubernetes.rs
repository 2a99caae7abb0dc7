//! Client of the Kubernetes API server: lists and watches, and writes of statuses, Secrets and events.

mod objects;
mod reading;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use cairn_remote::HttpClient;
use cairn_types::time::Timestamp;
use http::{Method, Request, StatusCode, Uri, header};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use crate::names::digest;
use crate::resource::status::{Event, Status, time_text};
use crate::resource::{API_VERSION, Metadata, Resource, Spec};

pub(crate) use reading::Update;

/// Timeout for a request. It exceeds the 10 s for which the API server waits for a webhook by default.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum length of one object as JSON. By default, etcd stores at most 1.5 MiB.
const OBJECT_LEN_MAX: usize = 16 << 20;

/// Name of the controller in events and in `managedFields`.
const COMPONENT: &str = "cairn-controller";

/// Connection to the API server of a Kubernetes cluster.
#[derive(Debug)]
pub struct ApiServer {
    client: HttpClient,
    /// File that Kubernetes renews; `None` for plain HTTP, over which no token is sent.
    token_file: Option<PathBuf>,
}

/// Error of a request to the API server.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    /// The request may have had its effect.
    #[error("no response from the Kubernetes API: {0}")]
    NoResponse(String),
    #[error("the Kubernetes API returned {status}: {message}")]
    Refused {
        status: StatusCode,
        message: String,
        /// Paths of the invalid fields.
        fields: Vec<String>,
    },
    #[error("invalid response from the Kubernetes API: {0}")]
    Invalid(String),
}

/// Object of which only the version is read, because its other fields may be large.
#[derive(Deserialize)]
struct Versioned {
    metadata: Version,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    resource_version: String,
}

impl ApiServer {
    /// Creates a client for `url`. With HTTPS, `account` is a directory with the files `token` and `ca.crt`. Blocks.
    ///
    /// # Errors
    /// When the URL is invalid, or the CA certificate cannot be read.
    pub fn new(url: &str, account: &Path) -> anyhow::Result<Self> {
        let url: Uri = url
            .parse()
            .context("--api-server must be a URL such as https://10.0.0.1:6443")?;
        let token_file = (url.scheme_str() == Some("https")).then(|| account.join("token"));
        let client = HttpClient::new(url, &account.join("ca.crt"))
            .context("cannot use --api-server and --service-account-directory")?;
        Ok(Self { client, token_file })
    }

    /// Returns the start of the UID of the namespace `kube-system`.
    pub(crate) async fn cluster_id(&self) -> Result<String, ApiError> {
        let namespace: Value = self
            .send(Method::GET, "/api/v1/namespaces/kube-system", None)
            .await?;
        Ok(format!("{:.8}", text_at(&namespace, "/metadata/uid")?))
    }

    /// Whether the API server reports that a service account does not exist.
    pub(crate) async fn lacks_service_account(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<bool, ApiError> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}");
        match self.send::<IgnoredAny>(Method::GET, &path, None).await {
            Err(ApiError::Refused {
                status: StatusCode::NOT_FOUND,
                ..
            }) => Ok(true),
            found => found.map(|_| false),
        }
    }

    /// Replaces the status unless the resource has changed since it was read. Returns the new resource version.
    pub(crate) async fn write_status<S: Spec>(
        &self,
        resource: &Resource<S>,
        status: &Status,
    ) -> Result<String, ApiError> {
        let Metadata {
            namespace,
            name,
            resource_version,
            ..
        } = &resource.metadata;
        // The API server takes the version as a condition.
        let steps = json!([
            {"op": "replace", "path": "/metadata/resourceVersion", "value": resource_version},
            {"op": "add", "path": "/status", "value": status},
        ]);
        let path = format!(
            "/apis/{API_VERSION}/namespaces/{namespace}/{}/{name}/status",
            S::PLURAL
        );
        let written: Versioned = self.send(Method::PATCH, &path, Some(&steps)).await?;
        Ok(written.metadata.resource_version)
    }

    /// Creates a Secret, or replaces one of the same type. Returns its resource version, which equal content keeps.
    pub(crate) async fn write_secret(
        &self,
        namespace: &str,
        name: &str,
        secret: &Value,
    ) -> Result<String, ApiError> {
        let secrets = format!("/api/v1/namespaces/{namespace}/secrets");
        let written: Versioned = match self
            .send(Method::PUT, &format!("{secrets}/{name}"), Some(secret))
            .await
        {
            Err(ApiError::Refused {
                status: StatusCode::NOT_FOUND,
                ..
            }) => self.send(Method::POST, &secrets, Some(secret)).await?,
            replaced => replaced?,
        };
        Ok(written.metadata.resource_version)
    }

    /// Creates an event. Its name follows from the resource's version, so a repeated request creates no second one.
    pub(crate) async fn write_event<S: Spec>(
        &self,
        metadata: &Metadata,
        event: &Event,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let Metadata {
            namespace,
            name,
            uid,
            resource_version,
            ..
        } = metadata;
        let hash = digest(&format!("{uid} {resource_version} {}", event.reason));
        let time = time_text(now);
        let object = json!({
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"namespace": namespace, "name": format!("cairn-{hash:.24}")},
            "involvedObject": {"apiVersion": API_VERSION, "kind": S::KIND, "namespace": namespace, "name": name, "uid": uid},
            "type": if event.is_warning { "Warning" } else { "Normal" },
            "reason": event.reason,
            "message": event.message,
            "source": {"component": COMPONENT},
            "firstTimestamp": time,
            "lastTimestamp": time,
            "count": 1,
        });
        let path = format!("/api/v1/namespaces/{namespace}/events");
        self.send::<IgnoredAny>(Method::POST, &path, Some(&object))
            .await
            .map(drop)
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, ApiError> {
        let request = self.request(method, path, body).await?;
        let response = in_time(REQUEST_TIMEOUT, self.client.send(request, OBJECT_LEN_MAX)).await?;
        if response.status().is_success() {
            return Ok(serde_json::from_slice(response.body())?);
        }
        Err(refusal(response.status(), response.body()))
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Request<Bytes>, ApiError> {
        let content_type = if method == Method::PATCH {
            "application/json-patch+json"
        } else {
            "application/json"
        };
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, content_type)
            .header(header::USER_AGENT, COMPONENT);
        if let Some(file) = &self.token_file {
            let token = tokio::fs::read_to_string(file).await;
            let token = token.map_err(|error| {
                ApiError::NoResponse(format!("cannot read {}: {error}", file.display()))
            })?;
            let authorization = format!("Bearer {}", token.trim());
            request = request.header(header::AUTHORIZATION, authorization.as_bytes());
        }
        let body = body.map_or_default(|body| Bytes::from(body.to_string()));
        request
            .body(body)
            .map_err(|error| ApiError::NoResponse(error.to_string()))
    }
}

impl ApiError {
    /// Whether the API server no longer has the changes after a resource version, so that a new list is needed.
    pub(crate) fn is_expired(&self) -> bool {
        matches!(
            self,
            Self::Refused {
                status: StatusCode::GONE,
                ..
            }
        )
    }

    /// Whether another writer was faster, so that the next pass decides anew.
    pub(crate) fn is_outdated(&self) -> bool {
        matches!(
            self,
            Self::Refused {
                status: StatusCode::CONFLICT | StatusCode::NOT_FOUND,
                ..
            }
        )
    }
}

impl From<serde_json::Error> for ApiError {
    fn from(error: serde_json::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

/// Waits for a response, or for a part of one.
async fn in_time<T>(
    timeout: Duration,
    response: impl Future<Output = io::Result<T>>,
) -> Result<T, ApiError> {
    tokio::time::timeout(timeout, response)
        .await
        .map_err(|_| ApiError::NoResponse("the request timed out".to_owned()))?
        .map_err(|error| ApiError::NoResponse(error.to_string()))
}

fn refusal(status: StatusCode, body: &[u8]) -> ApiError {
    let details: Value = serde_json::from_slice(body).unwrap_or_default();
    let causes = details.pointer("/details/causes").and_then(Value::as_array);
    let fields = causes
        .into_iter()
        .flatten()
        .filter_map(|cause| text_at(cause, "/field").ok());
    let message = text_at(&details, "/message");
    ApiError::Refused {
        status,
        message: message
            .unwrap_or_else(|_| format!("{:.200}", String::from_utf8_lossy(body).trim())),
        fields: fields.collect(),
    }
}

fn text_at(object: &Value, pointer: &str) -> Result<String, ApiError> {
    let text = object.pointer(pointer).and_then(Value::as_str);
    text.map(str::to_owned)
        .ok_or_else(|| ApiError::Invalid(format!("it lacks {pointer}")))
}
