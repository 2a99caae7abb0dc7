//! Routing for the S3 Control API. AWS serves this API on separate hosts, but Cairn serves it on the S3
//! endpoint.

use http::request::Parts;

use super::{RequestTarget, Route, find_operation, parse_bucket};
use crate::code::Code;
use crate::error::S3Error;
use crate::operations::TargetKind;
use crate::query::Query;

/// Returns whether a request is for S3 Control: its path starts with `/v20180820/`, and it has the header
/// `x-amz-account-id`. The path alone is not enough, because `v20180820` is also a valid bucket or folder
/// name. The host is ignored, because SDKs prefix it with the account id.
pub(crate) fn is_control_request(parts: &Parts) -> bool {
    parts.uri.path().starts_with("/v20180820/") && parts.headers.contains_key("x-amz-account-id")
}

/// Routes an S3 Control request. `path` must already be percent-decoded.
pub(super) fn route(parts: &Parts, path: &str, query: Query) -> Result<Route, S3Error> {
    let arn = path.strip_prefix("/v20180820/tags/").ok_or_else(|| {
        let message = "Only the bucket tagging operations of S3 Control are implemented";
        S3Error::with_message(Code::NotImplemented, message)
    })?;
    let fields: Vec<&str> = arn.splitn(6, ':').collect();
    let bucket = match fields.as_slice() {
        ["arn", _, "s3", "", "", bucket] => parse_bucket(bucket)?,
        ["arn", _, _, _, _, _] => return Err(Code::NoSuchResource.into()),
        _ => return Err(Code::InvalidURI.into()),
    };
    Ok(Route {
        operation: find_operation(parts, TargetKind::ControlTags, &query)?,
        target: RequestTarget::Bucket(bucket),
        tenant: None,
        query,
    })
}
