//! Detects requests for operations that AWS added after the operations table was written.
//!
//! AWS selects an operation by a query parameter that has no value, such as `?tagging`. If an unknown
//! parameter of this kind were ignored, `PUT /bucket/key?new` would replace the object with a document, and
//! `DELETE /bucket?new` would delete the bucket.

use http::header;
use http::request::Parts;

use crate::error::S3Error;
use crate::operations::Operation;
use crate::query::Query;

/// Query parameters of existing operations that are not sub-resources, even if a client sends them with an
/// empty value.
const ARGUMENTS: &[&str] = &[
    "after",
    "allow-unordered",
    "bucket-region",
    "cache-control",
    "continuation-token",
    "delimiter",
    "encoding-type",
    "expires",
    "fetch-owner",
    "key-marker",
    "list-type",
    "marker",
    "part-number-marker",
    "partNumber",
    "prefix",
    "range",
    "read-stats",
    "start-after",
    "suffix",
    "tagKeys",
    "upload-id-marker",
    "usage",
    "version-id-marker",
    "versionId",
];

/// Prefixes of query parameters that are not sub-resources: further arguments, headers in presigned URLs, and
/// the `x-` parameters that S3 lets clients add for their own use.
const ARGUMENT_PREFIXES: &[&str] = &["content-", "if-", "max-", "response-", "x-"];

/// Rejects a request that matches `operation`, but also has what looks like an unknown sub-resource.
///
/// Object reads and form uploads are exempt if they have neither `Authorization` nor `X-Amz-Signature`, because
/// web pages append arbitrary parameters to public URLs (`font.eot?iefix`).
pub(super) fn refuse(operation: Operation, parts: &Parts, query: &Query) -> Result<(), S3Error> {
    let is_signed =
        parts.headers.contains_key(header::AUTHORIZATION) || query.contains("X-Amz-Signature");
    let is_for_browsers = matches!(
        operation,
        Operation::GetObject | Operation::HeadObject | Operation::PostObject
    );
    if is_for_browsers && !is_signed {
        return Ok(());
    }
    let unknown = query.iter().find(|(name, value)| {
        value.is_empty() && !operation.row().has_parameter(name) && may_be_subresource(name)
    });
    unknown.map_or(Ok(()), |(name, _)| {
        Err(S3Error::unsupported_parameter(name))
    })
}

/// Returns whether a name is spelled like a sub-resource (`legal-hold`, `policyStatus`) and is not a known
/// query argument.
fn may_be_subresource(name: &str) -> bool {
    name.starts_with(|letter: char| letter.is_ascii_lowercase())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && !ARGUMENTS.contains(&name)
        && !ARGUMENT_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}
