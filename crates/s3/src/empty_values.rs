//! Headers and parameters for which an empty value means the same as none. Libraries and proxies send such values
//! for options that are not set.
//!
//! All other names keep an empty value, and their operation stores or rejects it:
//! - Conditions, expected owners, sizes and ranges of copies, checksums, locks and encryption. A value that got lost
//!   on its way must not turn a guarded request into an unguarded one.
//! - Metadata, prefixes and delimiters, for which the empty text is a value.
//! - Those that AWS rejects, such as `Content-MD5`, `versionId` and the ownership of a new bucket.
//!
//! Source: answers of MinIO, where those of AWS are not known.

use cairn_types::checksum::ChecksumAlgorithm;
use http::{HeaderMap, HeaderName};

use crate::checksum;
use crate::query::Query;

/// Optional headers.
const HEADERS: [&str; 26] = [
    "range",
    "x-amz-acl",
    "x-amz-bucket-namespace",
    "x-amz-checksum-algorithm",
    "x-amz-checksum-mode",
    "x-amz-checksum-type",
    "x-amz-client-token",
    "x-amz-grant-full-control",
    "x-amz-grant-read",
    "x-amz-grant-read-acp",
    "x-amz-grant-write",
    "x-amz-grant-write-acp",
    "x-amz-max-parts",
    "x-amz-metadata-directive",
    "x-amz-mfa",
    "x-amz-object-annotation-directive",
    "x-amz-optional-object-attributes",
    "x-amz-part-number-marker",
    "x-amz-request-payer",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-server-side-encryption-bucket-key-enabled",
    "x-amz-storage-class",
    "x-amz-tagging",
    "x-amz-tagging-directive",
    "x-amz-transition-default-minimum-object-size",
    "x-amz-website-redirect-location",
];

/// Optional query parameters, besides those whose only readers skip an empty value.
const PARAMETERS: [&str; 9] = [
    "list-type",
    "max-keys",
    "partNumber",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
];

/// Removes the optional headers and parameters that have only empty values.
///
/// Call this after the signature is verified, because it covers the request as it was sent. Call it before
/// authorization, so that an empty value neither needs a permission nor satisfies a condition of a policy.
pub fn remove(headers: &mut HeaderMap, query: &mut Query) {
    remove_headers(headers, |name| HEADERS.contains(&name));
    for name in PARAMETERS {
        query.remove_if_empty(name);
    }
}

/// Removes empty checksums and an empty ownership, for the clients of other servers. AWS rejects both.
pub fn remove_checksums_and_ownership(headers: &mut HeaderMap) {
    remove_headers(headers, |name| {
        let is_checksum = |algorithm| checksum::header_name(algorithm) == name;
        name == "x-amz-object-ownership" || ChecksumAlgorithm::ALL.into_iter().any(is_checksum)
    });
}

/// Removes the headers for whose lower-case names `is_optional` holds, if they have only empty values.
pub fn remove_headers(headers: &mut HeaderMap, is_optional: impl Fn(&str) -> bool) {
    let is_empty = |name: &HeaderName| {
        let mut values = headers.get_all(name).iter();
        values.all(|value| value.as_bytes().trim_ascii().is_empty())
    };
    let unset: Vec<HeaderName> = headers
        .keys()
        .filter(|name| is_empty(name) && is_optional(name.as_str()))
        .cloned()
        .collect();
    for name in unset {
        headers.remove(name);
    }
}
