//! Response headers that describe the request's bucket and that several operations share.

use cairn_s3::operations::Operation;
use http::{HeaderMap, HeaderValue, Response, StatusCode};

use crate::authorize::{AuthorizedRequest, BucketAccess};

/// Operations that SDKs use to discover the region of a bucket.
const REGION_PROBES: [Operation; 3] = [
    Operation::HeadBucket,
    Operation::ListObjects,
    Operation::ListObjectsV2,
];

/// Adds `x-amz-bucket-region` if `operation` names one of `REGION_PROBES`. A denied request gets the header
/// too, because SDKs probe without credentials.
pub(crate) fn add_region<B>(response: &mut Response<B>, operation: &str, region: &str) {
    if matches!(response.status(), StatusCode::OK | StatusCode::FORBIDDEN)
        && REGION_PROBES.iter().any(|probe| probe.name() == operation)
        && let Ok(region) = HeaderValue::from_bytes(region.as_bytes())
    {
        response.headers_mut().insert("x-amz-bucket-region", region);
    }
}

/// Adds `x-amz-request-charged` to a successful response if the caller pays for the request.
pub(crate) fn add_charge<B>(response: &mut Response<B>, request: &AuthorizedRequest) {
    if let Some(bucket) = &request.bucket {
        add_bucket_charge(response.headers_mut(), bucket);
    }
}

/// Adds `x-amz-request-charged` if the caller pays for its access to `bucket`.
pub(crate) fn add_bucket_charge(headers: &mut HeaderMap, bucket: &BucketAccess) {
    if bucket.charges_requester() {
        let payer = HeaderValue::from_static("requester");
        headers.insert("x-amz-request-charged", payer);
    }
}
