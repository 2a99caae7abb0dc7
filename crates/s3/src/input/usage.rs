//! Query parameters that request quotas and statistics. They are an extension of Ceph's gateway.

use super::request::Request;

/// Returns whether `ListBuckets` requests the caller's quotas instead of the buckets (`?usage`).
pub fn requests_usage(request: &Request<'_>) -> bool {
    request.dialect().serves_rgw_extensions() && request.query().contains("usage")
}

/// Returns whether `HeadBucket` also requests the number and size of the objects (`?read-stats=true`).
pub fn requests_statistics(request: &Request<'_>) -> bool {
    request.dialect().serves_rgw_extensions() && request.query().get("read-stats") == Some("true")
}
