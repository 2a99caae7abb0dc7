//! Health checks on the S3 port, at the paths that other S3 servers use.
//!
//! All paths report readiness, even those with `live` in their name, because test libraries poll them to find
//! out when they can start. The gateways of a cluster serve only MinIO's paths, for `mc ready`.
//!
//! No bucket changes the result, because anybody may own one. A bucket whose name begins such a path loses only the
//! unsigned, path-style reads of exactly that path.

use bytes::Bytes;
use cairn_cluster_client::QueryError;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_types::name::BucketName;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};

use crate::Gateway;

/// Health paths of MinIO, `RustFS`, `SeaweedFS` and `LocalStack`.
const PATHS: [&str; 13] = [
    "/minio/health/live",
    "/minio/health/ready",
    "/minio/health/cluster",
    "/minio/health/cluster/read",
    "/health",
    "/health/live",
    "/health/ready",
    "/healthz",
    "/readyz",
    "/status",
    "/_localstack/health",
    "/_localstack/init",
    "/_localstack/init/ready",
];

/// Parameters that S3 clients add to listings and reads without changing their operation. No probe sends them.
const S3_PARAMETERS: [&str; 7] = [
    "delimiter",
    "encoding-type",
    "marker",
    "max-keys",
    "prefix",
    "versionId",
    "x-id",
];

/// Bucket whose look-up shows that the metadata responds. S3 reserves the name's prefix, so nobody can create it.
const ABSENT_BUCKET: &str = "xn--health";

/// Result of a health check.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Report {
    is_ready: bool,
    path: &'static str,
}

/// Whether `name` is the first segment of a health path, such as `minio` or `health`. In drop-in mode, a
/// bucket with such a name cannot be created.
pub fn is_reserved_bucket_name(name: &str) -> bool {
    PATHS.iter().any(|path| first_segment(path) == name)
}

/// Whether a request for `path` may be a health check.
pub(crate) fn is_health_path(path: &str) -> bool {
    PATHS.contains(&path)
}

/// Checks the server's health if the request is an unsigned, path-style GET or HEAD of a health path, without
/// parameters of S3. Returns `None` for all other requests.
pub(super) async fn check(gateway: &Gateway, parts: &Parts) -> Option<Report> {
    let compatibility = gateway.config.compatibility;
    let path = PATHS.into_iter().find(|path| *path == parts.uri.path())?;
    let is_health_check = matches!(parts.method, Method::GET | Method::HEAD)
        && (compatibility.serves_foreign_health_paths() || first_segment(path) == "minio")
        && gateway.addressing.is_path_style(parts)
        && is_unsigned(gateway, parts)
        && !has_s3_parameters(gateway, parts);
    if !is_health_check {
        return None;
    }
    let is_serving = match &gateway.config.one_server {
        Some(server) => (server.is_ready)(),
        None => !gateway.is_draining(),
    };
    // Boxed, so that this rare query does not enlarge the future of every request.
    let is_ready = is_serving && Box::pin(does_metadata_respond(gateway)).await;
    Some(Report { is_ready, path })
}

async fn does_metadata_respond(gateway: &Gateway) -> bool {
    let name = BucketName::parse(ABSENT_BUCKET).expect("the constant is a valid name");
    let found = gateway.engine.buckets().fetch(&name).await;
    matches!(found, Ok(_) | Err(QueryError::Refused(_)))
}

fn has_s3_parameters(gateway: &Gateway, parts: &Parts) -> bool {
    gateway.addressing.route(parts).is_ok_and(|route| {
        let is_plain = matches!(
            route.operation,
            Operation::ListObjects
                | Operation::HeadBucket
                | Operation::GetObject
                | Operation::HeadObject
        );
        !is_plain || S3_PARAMETERS.iter().any(|name| route.query.contains(name))
    })
}

impl Report {
    /// Returns a JSON response with the status 200 or 503.
    pub(super) fn to_response(self) -> Response<Bytes> {
        // Scripts search LocalStack's documents as text, so the spaces matter. Its S3 is `available` until the first
        // use and `running` afterwards, and scripts wait for either word.
        let document = match (self.path, self.is_ready) {
            ("/_localstack/health", true) => concat!(
                r#"{"services": {"iam": "running", "s3": "running", "sts": "running"}, "#,
                r#""features": {"initScripts": "initialized", "s3": "available"}}"#
            ),
            ("/_localstack/health", false) => r#"{"services": {"s3": "unavailable"}}"#,
            ("/_localstack/init", true) => {
                r#"{"completed": {"BOOT": true, "START": true, "READY": true}, "scripts": []}"#
            }
            ("/_localstack/init/ready", true) => r#"{"completed": true, "scripts": []}"#,
            (_, true) => r#"{"status":"ok"}"#,
            (_, false) => r#"{"status":"unavailable"}"#,
        };
        let mut response = Response::new(Bytes::from_static(document.as_bytes()));
        if !self.is_ready {
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        }
        let json = HeaderValue::from_static("application/json");
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        response
    }
}

/// Whether a request has no signature at all, not even a malformed one.
fn is_unsigned(gateway: &Gateway, parts: &Parts) -> bool {
    Query::parse(parts.uri.query()).is_ok_and(|query| {
        let claim = gateway.authenticator.parse_claim(parts, &query);
        claim.is_ok_and(|claim| claim.access_key().is_none())
    })
}

fn first_segment(path: &str) -> &str {
    path.split('/').nth(1).unwrap_or_default()
}
