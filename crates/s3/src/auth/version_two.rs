//! Signature Version 2: the older signature, an HMAC-SHA1 over method, path, some headers and sub-resources.
//!
//! The signature covers neither the body nor most query parameters. The server reads `x-amz-…` parameters as
//! headers, so they are signed like headers.
//!
//! Source: AWS, "Signing and authenticating REST requests" (Signature Version 2) of the S3 developer guide.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_policy::SecretKey;
use cairn_types::time::Timestamp;
use hmac::{Hmac, KeyInit, Mac};
use http::header;
use http::request::Parts;
use sha1::Sha1;
use subtle::ConstantTimeEq;

use super::SKEW_LIMIT_MS;
use super::claim::{skewed, spaced_hex, time_of_header};
use crate::auth::redact::hide_secrets;
use crate::code::Code;
use crate::date;
use crate::error::S3Error;
use crate::operations::Operation;
use crate::query::Query;
use crate::uri::{self, Plus};

/// Parameters that are signed even if they do not select an operation.
const SIGNED_PARAMETERS: [&str; 8] = [
    "partNumber",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
    "versionId",
];

/// Query parameters that select or refine an operation, but that Version 2 does not sign.
const UNSIGNED_SELECTORS: [&str; 5] = ["annotationName", "id", "list-type", "part", "x-id"];

/// Unverified signature of Version 2.
#[derive(Debug)]
pub(super) struct ClaimV2 {
    pub(super) access_key: String,
    signature: Signature,
    location: ClaimLocationV2,
}

/// HMAC-SHA1 sent by the client. If `text` is malformed, `bytes` are zeros, which match no signature.
#[derive(Debug)]
struct Signature {
    text: String,
    bytes: [u8; 20],
}

#[derive(Debug)]
enum ClaimLocationV2 {
    Header { time: Timestamp },
    Query { expires: Timestamp, text: String },
}

/// Way in which a client writes a sub-resource with an empty value, such as `?uploads=`, in the string to
/// sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EmptyValue {
    /// `?uploads=`, as botocore signs it.
    AsSent,
    /// `?uploads`, as clients written in Go sign it.
    NameOnly,
}

impl ClaimV2 {
    /// Parses the rest of an `Authorization` header after `AWS `: `<access key>:<signature in base64>`.
    pub(super) fn from_header(fields: &str, parts: &Parts) -> Result<Self, S3Error> {
        let (access_key, signature) = fields.trim().split_once(':').ok_or_else(|| {
            S3Error::invalid_argument(
                "Authorization",
                fields,
                "AWS authorization header is invalid.  Expected AwsAccessKeyId:signature",
            )
        })?;
        let time = time_of_header(parts)?;
        // The date parser maps all dates before 1970 to time 0. No valid request has that time.
        if time.as_millis() == 0 {
            return Err(S3Error::with_message(
                Code::AccessDenied,
                "AWS authentication requires a valid Date or x-amz-date header",
            ));
        }
        Ok(Self {
            access_key: access_key.to_owned(),
            signature: Signature::parse(signature),
            location: ClaimLocationV2::Header { time },
        })
    }

    /// Parses the parameters `AWSAccessKeyId`, `Expires` and `Signature`.
    pub(super) fn from_query(query: &Query) -> Result<Self, S3Error> {
        let names = ["AWSAccessKeyId", "Expires", "Signature"];
        if names.iter().any(|name| query.count(name) != 1) {
            return Err(S3Error::with_message(
                Code::AccessDenied,
                "Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters",
            ));
        }
        let value = |name| query.get(name).unwrap_or_default();
        let text = value("Expires");
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let seconds = is_number.then(|| text.parse::<u64>().ok()).flatten();
        let expires = seconds
            .and_then(|seconds| seconds.checked_mul(1000))
            .ok_or_else(|| {
                S3Error::with_message(
                    Code::AccessDenied,
                    "Invalid date (should be seconds since epoch)",
                )
            })?;
        Ok(Self {
            access_key: value("AWSAccessKeyId").to_owned(),
            // The query parser has turned an unencoded plus into a space.
            signature: Signature::parse(&value("Signature").replace(' ', "+")),
            location: ClaimLocationV2::Query {
                expires: Timestamp::from_millis(expires),
                text: text.to_owned(),
            },
        })
    }

    /// Whether the signature is in the query string, so that anybody who has the URL can send the request.
    pub(super) const fn is_presigned(&self) -> bool {
        matches!(self.location, ClaimLocationV2::Query { .. })
    }

    pub(super) fn check_time(&self, now: Timestamp) -> Result<(), S3Error> {
        match self.location {
            ClaimLocationV2::Header { time } => {
                let apart = time.millis_since(now).max(now.millis_since(time));
                if apart > SKEW_LIMIT_MS {
                    return Err(skewed(&date::format_http_date(time), now));
                }
                Ok(())
            }
            ClaimLocationV2::Query { expires, .. } if now > expires => Err(S3Error::with_message(
                Code::AccessDenied,
                "Request has expired",
            )
            .detail("Expires", date::format_iso8601(expires))
            .detail("ServerTime", date::format_iso8601(now))),
            ClaimLocationV2::Query { .. } => Ok(()),
        }
    }

    /// Checks that the request was signed with `secret`. `bucket` is the bucket that the host name contains,
    /// if any.
    pub(super) fn check_signature(
        &self,
        secret: &SecretKey,
        parts: &Parts,
        query: &Query,
        bucket: Option<&str>,
    ) -> Result<(), S3Error> {
        let head = self.signed_head(parts, query);
        let path = match parts.uri.path() {
            "" => "/",
            path => path,
        };
        let resource = bucket.map_or_else(|| path.to_owned(), |bucket| format!("/{bucket}{path}"));
        // SDKs sign the path of a bucket with a trailing slash, even if they send the path without it.
        let is_bucket = resource.rfind('/') == Some(0) && resource.len() > 1;
        let with_slash = is_bucket.then(|| format!("{resource}/"));
        reject_hidden_parameters(query)?;
        let sent = subresources(parts, EmptyValue::AsSent)?;
        let bare = subresources(parts, EmptyValue::NameOnly)?;
        let string_to_sign = |resource: &str, subresources: &str| {
            [&head, resource.as_bytes(), subresources.as_bytes()].concat()
        };
        for resource in std::iter::once(&resource).chain(&with_slash) {
            for subresources in [&sent, &bare] {
                if self.is_signed_by(secret, &string_to_sign(resource, subresources)) {
                    return Ok(());
                }
            }
        }
        let text = hide_secrets(&string_to_sign(&resource, &bare));
        Err(S3Error::new(Code::SignatureDoesNotMatch)
            .detail("AWSAccessKeyId", self.access_key.clone())
            .detail("StringToSign", String::from_utf8_lossy(&text))
            .detail("SignatureProvided", self.signature.text.clone())
            .detail("StringToSignBytes", spaced_hex(&text)))
    }

    fn is_signed_by(&self, secret: &SecretKey, text: &[u8]) -> bool {
        hmac_sha1(secret, text).ct_eq(&self.signature.bytes).into()
    }

    /// Returns the lines of the string to sign that precede the resource.
    fn signed_head(&self, parts: &Parts, query: &Query) -> Vec<u8> {
        let mut text = Vec::with_capacity(512);
        let mut push_line = |line: &[u8]| {
            text.extend_from_slice(line);
            text.push(b'\n');
        };
        push_line(parts.method.as_str().as_bytes());
        for name in ["content-md5", "content-type"] {
            push_line(self.standard_header(parts, query, name));
        }
        match &self.location {
            ClaimLocationV2::Query { text, .. } => push_line(text.as_bytes()),
            ClaimLocationV2::Header { .. } if parts.headers.contains_key("x-amz-date") => {
                push_line(b"");
            }
            ClaimLocationV2::Header { .. } => push_line(header_value(parts, header::DATE.as_str())),
        }
        push_amz_headers(&mut text, parts, query);
        text
    }

    /// Returns the value of the header `name`, which is `Content-MD5` or `Content-Type`. If a presigned
    /// request lacks the header, the value is taken from the query, where SDKs put it.
    fn standard_header<'a>(&self, parts: &'a Parts, query: &'a Query, name: &str) -> &'a [u8] {
        match header_value(parts, name) {
            b"" if self.is_presigned() => query.get_header(name).unwrap_or_default().as_bytes(),
            value => value,
        }
    }
}

impl Signature {
    fn parse(text: &str) -> Self {
        let decoded = STANDARD.decode(text.trim()).unwrap_or_default();
        Self {
            // Truncate the text, because the error response repeats it if the signature does not match.
            text: text.chars().take(256).collect(),
            bytes: decoded.try_into().unwrap_or_default(),
        }
    }
}

/// Computes the signature of a text.
pub(super) fn hmac_sha1(secret: &SecretKey, text: &[u8]) -> [u8; 20] {
    let mut mac = Hmac::<Sha1>::new_from_slice(secret.expose().as_bytes())
        .expect("HMAC accepts keys of any length");
    mac.update(text);
    mac.finalize().into_bytes().into()
}

fn header_value<'a>(parts: &'a Parts, name: &str) -> &'a [u8] {
    let value = parts.headers.get(name);
    value.map_or(b"", |value| value.as_bytes().trim_ascii())
}

/// Appends one line for each `x-amz-` header, sorted by name. An `x-amz-` query parameter counts as a header
/// unless the request has a header of the same name.
fn push_amz_headers(text: &mut Vec<u8>, parts: &Parts, query: &Query) {
    let mut lines: BTreeMap<String, Vec<&[u8]>> = BTreeMap::new();
    for (name, value) in &parts.headers {
        if name.as_str().starts_with("x-amz-") {
            let values = lines.entry(name.as_str().to_owned()).or_default();
            values.push(value.as_bytes().trim_ascii());
        }
    }
    for (name, value) in query.iter() {
        let name = name.to_ascii_lowercase();
        if name.starts_with("x-amz-") && !parts.headers.contains_key(&name) {
            let values = lines.entry(name).or_default();
            values.push(value.as_bytes().trim_ascii());
        }
    }
    for (name, values) in lines {
        text.extend_from_slice(name.as_bytes());
        text.push(b':');
        text.extend_from_slice(&values.join(&b','));
        text.push(b'\n');
    }
}

/// Returns the last part of the string to sign: the signed sub-resources in query syntax, sorted by name and
/// with decoded values.
fn subresources(parts: &Parts, empty: EmptyValue) -> Result<String, S3Error> {
    let mut signed = Vec::new();
    for pair in parts.uri.query().unwrap_or_default().split('&') {
        // Split the raw query, because the parsed query does not distinguish `acl` from `acl=`.
        let (name, value) = match pair.split_once('=') {
            Some((name, "")) if empty == EmptyValue::NameOnly => (name, None),
            Some((name, value)) => (name, Some(value)),
            None => (pair, None),
        };
        let decode =
            |text| uri::decode(text, Plus::Space).map_err(|_| S3Error::new(Code::InvalidURI));
        let name = decode(name)?;
        if is_signed(&name) {
            signed.push(match value {
                Some(value) => format!("{name}={}", decode(value)?),
                None => name,
            });
        }
    }
    signed.sort_by(|one, other| name_of(one).cmp(name_of(other)));
    let start = if signed.is_empty() { "" } else { "?" };
    Ok(format!("{start}{}", signed.join("&")))
}

/// Rejects parameter values that would look like additional parameters or headers in the string to sign.
///
/// That string escapes nothing. Without this check, the holder of a URL could disable a signed parameter by
/// moving it into the value of the previous one, and the signature would still match.
fn reject_hidden_parameters(query: &Query) -> Result<(), S3Error> {
    for (name, value) in query.iter() {
        let hides_header = value.contains('\n') && name.to_ascii_lowercase().starts_with("x-amz-");
        let hides_subresource =
            value.split('&').skip(1).map(name_of).any(is_signed) && is_signed(name);
        if hides_header || hides_subresource {
            let message = "The value of this parameter is ambiguous in Signature Version 2. Please use AWS4-HMAC-SHA256.";
            return Err(S3Error::invalid_argument("Query", name, message));
        }
    }
    Ok(())
}

fn name_of(pair: &str) -> &str {
    pair.split_once('=').map_or(pair, |(name, _)| name)
}

/// Whether a parameter is signed as a sub-resource. Parameters that select an operation are signed, so that a
/// signed request cannot be changed into one for another operation. The exceptions are listed in
/// `UNSIGNED_SELECTORS`.
fn is_signed(name: &str) -> bool {
    let mut selectors = Operation::rows().iter().flat_map(|row| row.selectors);
    SIGNED_PARAMETERS.contains(&name)
        || (!UNSIGNED_SELECTORS.contains(&name)
            && selectors.any(|mark| mark.parameter() == Some(name)))
}

#[cfg(test)]
mod tests;
