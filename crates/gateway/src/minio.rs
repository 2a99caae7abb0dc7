//! Requests of MinIO's clients for which the answer of S3 would be misleading.

mod admin;
mod trace;

use cairn_s3::code::Code;
use cairn_s3::compatibility::Compatibility;
use cairn_s3::empty_values;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::route::Route;
use http::HeaderMap;
use http::request::Parts;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::local_call::is_local;
pub(crate) use trace::OpenTraces;

/// Starts of the paths of MinIO's own APIs.
const ADMIN_PATHS: [&str; 2] = ["/minio/admin/v3/", "/minio/admin/v4/"];
const METRICS_PATHS: [&str; 3] = [
    "/minio/v2/metrics/",
    "/minio/metrics/v3",
    "/minio/prometheus/metrics",
];

/// Headers that turn an operation into another one if they are `true`.
const HEADERS: [(Operation, &str); 6] = [
    (Operation::PutObject, "x-amz-meta-snowball-auto-extract"),
    (
        Operation::CreateMultipartUpload,
        "x-amz-meta-snowball-auto-extract",
    ),
    (Operation::GetObject, "x-minio-extract"),
    (Operation::HeadObject, "x-minio-extract"),
    (Operation::ListObjectsV2, "x-minio-extract"),
    (Operation::DeleteObject, "x-minio-force-delete"),
];

/// Request extension with which the console addresses MinIO's admin API, and not a bucket named `minio`.
#[derive(Debug, Clone, Copy)]
pub struct MinioAdminCall;

/// Whether a request is for MinIO's admin API, even if that is off.
pub(crate) fn is_admin_request(gateway: &Gateway, parts: &Parts) -> bool {
    is_below(gateway, parts, &ADMIN_PATHS) || parts.extensions.get::<MinioAdminCall>().is_some()
}

/// Whether a request that S3 takes for a listing is for MinIO's stream of events.
pub(crate) fn is_event_stream(compatibility: Compatibility, route: &Route) -> bool {
    matches!(
        route.operation,
        Operation::ListObjects | Operation::ListBuckets
    ) && route.query.contains("events")
        && compatibility.recognizes_minio_extensions()
}

/// Routes a stream of events to the change feed, whose permission it needs.
pub(crate) async fn route_event_stream(
    gateway: &Gateway,
    route: &mut Route,
) -> Result<(), ApiError> {
    gateway.minio_api().await?;
    if route.operation == Operation::ListBuckets {
        let message = "Cairn has MinIO's stream of events only for single buckets.";
        return Err(S3Error::with_message(Code::NotImplemented, message).into());
    }
    route.operation = Operation::ListBucketChanges;
    Ok(())
}

/// Refuses the APIs that Cairn lacks. This precedes authentication, because `mc` signs some of them differently.
pub(crate) fn refuse_api(gateway: &Gateway, parts: &Parts) -> Result<(), S3Error> {
    let message = if is_below(gateway, parts, &["/minio/kms/v1/"]) {
        "Cairn does not have MinIO's API for encryption keys. Use `cairn admin key`."
    } else if gateway.config.compatibility.rejects_minio_metrics_paths()
        && is_below(gateway, parts, &METRICS_PATHS)
    {
        "Cairn does not have MinIO's metrics. Its own are at /metrics on the console's port."
    } else {
        return Ok(());
    };
    Err(S3Error::with_message(Code::NotImplemented, message))
}

/// Refuses the headers of extensions. For other clients they mean nothing, as on AWS.
pub(crate) fn refuse_headers(
    compatibility: Compatibility,
    operation: Operation,
    headers: &HeaderMap,
) -> Result<(), S3Error> {
    for (_, name) in HEADERS.iter().filter(|(of, _)| *of == operation) {
        if headers.get(*name).is_some_and(|value| value == "true")
            && compatibility.recognizes_minio_extensions()
        {
            let message = format!("Cairn does not have MinIO's extension {name}.");
            return Err(S3Error::with_message(Code::NotImplemented, message));
        }
    }
    Ok(())
}

/// Removes the empty headers and parameters that MinIO ignores. In a change, an empty version id stays
/// an error, because the current version would be changed instead.
pub(crate) fn remove_empty_values(parts: &mut Parts, query: &mut Query) {
    empty_values::remove_headers(&mut parts.headers, |name| {
        name == "x-amz-object-lock-legal-hold"
    });
    if parts.method.is_safe() {
        query.remove_if_empty("encoding-type");
        query.remove_if_empty("versionId");
    }
}

fn is_below(gateway: &Gateway, parts: &Parts, starts: &[&str]) -> bool {
    starts
        .iter()
        .any(|start| parts.uri.path().starts_with(start))
        && gateway.addressing.is_path_style(parts)
        && !is_local(parts)
}
