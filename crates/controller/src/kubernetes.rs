//! Client of the Kubernetes API server: complete lists, and writes of statuses, Secrets and events.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use bytes::Bytes;
use cairn_remote::HttpClient;
use cairn_types::time::Timestamp;
use http::{Method, Request, StatusCode, Uri, header};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::names::digest;
use crate::resource::status::{Event, Status, time_text};
use crate::resource::{API_VERSION, Metadata, Resource, Spec};
use crate::selection::Selection;

/// Timeout for a request. It exceeds the 10 s for which the API server waits for a webhook by default.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Number of resources per response. So many fit into [`RESPONSE_LEN_MAX`] even at etcd's limit of 1.5 MiB each.
const PAGE_LEN: usize = 40;
const RESPONSE_LEN_MAX: usize = 64 << 20;

/// Maximum number of resources of one kind that a controller serves.
const RESOURCES_MAX: usize = 20_000;

/// Maximum number of pages of a list, which also has the resources of other controllers and namespaces.
const PAGES_MAX: usize = 25_000;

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

/// Part of a list. No field has a default, so that no other response can pass for an empty list.
#[derive(Deserialize)]
struct Page {
    kind: String,
    metadata: PageMetadata,
    items: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PageMetadata {
    r#continue: Option<String>,
    remaining_item_count: Option<u64>,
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
        let namespace = self
            .send(Method::GET, "/api/v1/namespaces/kube-system", None)
            .await?;
        Ok(format!("{:.8}", text_at(&namespace, "/metadata/uid")?))
    }

    /// Selects among the resources of a kind that pass `is_kept`, in one snapshot. Fails unless it has seen all.
    pub(crate) async fn list<S: Spec>(
        &self,
        is_kept: impl Fn(&Resource<S>) -> bool,
    ) -> Result<Selection<S>, ApiError> {
        let first = format!("/apis/{API_VERSION}/{}?limit={PAGE_LEN}", S::PLURAL);
        let mut path = first.clone();
        let mut selection = Selection::new();
        for _ in 0..PAGES_MAX {
            let page = self.send(Method::GET, &path, None).await?;
            let mut items = Vec::new();
            let token = read_page(page, &mut items)?;
            for resource in items.into_iter().filter(&is_kept) {
                selection.add(resource);
            }
            if selection.len() > RESOURCES_MAX {
                break;
            }
            let Some(token) = token else {
                return Ok(selection);
            };
            let token: String = form_urlencoded::byte_serialize(token.as_bytes()).collect();
            path = format!("{first}&continue={token}");
        }
        Err(ApiError::Invalid(format!(
            "the list has more than the {RESOURCES_MAX} resources that the controller supports"
        )))
    }

    /// Whether the API server reports that a service account does not exist.
    pub(crate) async fn lacks_service_account(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<bool, ApiError> {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}");
        match self.send(Method::GET, &path, None).await {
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
        let written = self.send(Method::PATCH, &path, Some(&steps)).await?;
        text_at(&written, "/metadata/resourceVersion")
    }

    /// Creates a Secret, or replaces one of the same type. Returns its resource version, which equal content keeps.
    pub(crate) async fn write_secret(
        &self,
        namespace: &str,
        name: &str,
        secret: &Value,
    ) -> Result<String, ApiError> {
        let secrets = format!("/api/v1/namespaces/{namespace}/secrets");
        let written = match self
            .send(Method::PUT, &format!("{secrets}/{name}"), Some(secret))
            .await
        {
            Err(ApiError::Refused {
                status: StatusCode::NOT_FOUND,
                ..
            }) => self.send(Method::POST, &secrets, Some(secret)).await?,
            replaced => replaced?,
        };
        text_at(&written, "/metadata/resourceVersion")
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
        self.send(Method::POST, &path, Some(&object))
            .await
            .map(drop)
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, ApiError> {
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
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        let body = body
            .map(|body| Bytes::from(body.to_string()))
            .unwrap_or_default();
        let request = request
            .body(body)
            .map_err(|error| ApiError::NoResponse(error.to_string()))?;
        let response =
            tokio::time::timeout(REQUEST_TIMEOUT, self.client.send(request, RESPONSE_LEN_MAX))
                .await
                .map_err(|_| ApiError::NoResponse("the request timed out".to_owned()))?
                .map_err(|error| ApiError::NoResponse(error.to_string()))?;
        if response.status().is_success() {
            return Ok(serde_json::from_slice(response.body())?);
        }
        Err(refusal(response.status(), response.body()))
    }
}

impl ApiError {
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

/// Adds the items of a page to `resources`, and returns the token for the next page.
fn read_page<S: Spec>(
    page: Value,
    resources: &mut Vec<Resource<S>>,
) -> Result<Option<String>, ApiError> {
    let page: Page = serde_json::from_value(page)?;
    if page.kind.strip_suffix("List") != Some(S::KIND) {
        return Err(ApiError::Invalid(format!(
            "it has the kind {:?}",
            page.kind
        )));
    }
    let token = page.metadata.r#continue.filter(|token| !token.is_empty());
    if token.is_none() && page.metadata.remaining_item_count > Some(0) {
        return Err(ApiError::Invalid(
            "the list ends before its last item".to_owned(),
        ));
    }
    for item in page.items {
        resources.push(Resource::parse(item)?);
    }
    Ok(token)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resource::bucket::Bucket;

    #[test]
    fn only_a_complete_page_ends_a_list() {
        let read = |page: Value| read_page::<Bucket>(page, &mut Vec::new());
        let page =
            |metadata: Value| json!({"kind": "BucketList", "metadata": metadata, "items": []});
        assert_eq!(read(page(json!({"continue": ""}))).unwrap(), None);
        assert_eq!(
            read(page(json!({"continue": "a"}))).unwrap().as_deref(),
            Some("a")
        );
        for partial in [
            json!({}),
            json!({"kind": "Status", "metadata": {}, "items": []}),
            json!({"kind": "BucketList", "metadata": {}}),
            json!({"kind": "BucketList", "metadata": {}, "items": [{"spec": {}}]}),
            page(json!({"remainingItemCount": 1})),
        ] {
            assert!(read(partial.clone()).is_err(), "{partial}");
        }
    }
}
