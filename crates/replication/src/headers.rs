//! Standard S3 headers that describe a version.

use cairn_s3::date::parse_iso8601;
use cairn_s3::output::{set_legal_hold, set_retention};
use cairn_s3::replication::{Rule, SealedHeaders};
use cairn_s3::uri::encode;
use cairn_s3::xml::lock::{parse_hold, parse_mode};
use cairn_s3_client::Request;
use cairn_types::encryption::EncryptionMode;
use cairn_types::lock::{ObjectLock, Retention};
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::tag::Tags;
use http::HeaderMap;

/// Metadata of a copy at a foreign destination: the id of its source version.
pub(crate) const SOURCE_VERSION: &str = "x-amz-meta-cairn-source-version";

const LOCK_MODE: &str = "x-amz-object-lock-mode";
const LOCK_UNTIL: &str = "x-amz-object-lock-retain-until-date";
const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
pub(crate) const ENCRYPTION: &str = "x-amz-server-side-encryption";

/// Returns the headers that a server stores and returns unchanged.
pub(crate) fn stored(headers: &ObjectHeaders) -> Vec<(String, &str)> {
    let system = [
        ("content-type", &headers.content_type),
        ("content-encoding", &headers.content_encoding),
        ("content-language", &headers.content_language),
        ("content-disposition", &headers.content_disposition),
        ("cache-control", &headers.cache_control),
        ("expires", &headers.expires),
        ("x-amz-website-redirect-location", &headers.website_redirect),
    ];
    let system = system
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value.as_deref()?)));
    let user = headers
        .user
        .iter()
        .map(|(name, value)| (format!("x-amz-meta-{name}"), value.as_str()));
    system
        .chain(user)
        .filter(|(name, _)| name != SOURCE_VERSION)
        .collect()
}

pub(crate) fn with_settings(mut request: Request, tags: &Tags, lock: ObjectLock) -> Request {
    if !tags.is_empty() {
        let pairs = tags
            .iter()
            .map(|(key, value)| format!("{}={}", encode(key), encode(value)));
        request = request.header("x-amz-tagging", pairs.collect::<Vec<_>>().join("&"));
    }
    with_lock(request, lock)
}

pub(crate) fn with_lock(request: Request, lock: ObjectLock) -> Request {
    request.edit_headers(|headers| {
        set_retention(headers, &lock);
        set_legal_hold(headers, &lock);
    })
}

/// Requests the form of encryption that was requested for the source. Otherwise the destination's default applies.
/// `sse_s3` is the setting of the remote.
pub(crate) fn with_encryption(
    request: Request,
    object: &ObjectVersion,
    rule: &Rule,
    sse_s3: Option<bool>,
) -> Request {
    match encryption_mode(object) {
        Some(EncryptionMode::Kms(_)) => with_kms(request, rule.destination.kms_key.as_deref()),
        Some(EncryptionMode::Customer) => with_sealed_key(request, Some(object)),
        mode if sse_s3.unwrap_or(mode == Some(&EncryptionMode::S3)) => {
            request.header(ENCRYPTION, "AES256")
        }
        _ => request,
    }
}

pub(crate) fn with_kms(request: Request, key: Option<&str>) -> Request {
    request
        .header(ENCRYPTION, "aws:kms")
        .optional_header("x-amz-server-side-encryption-aws-kms-key-id", key)
}

/// Returns the headers for a version with SSE-C, which travels as it is stored.
pub(crate) fn sealed(object: &ObjectVersion) -> Option<SealedHeaders> {
    let encryption = object.headers.encryption.as_ref()?;
    (encryption.mode == EncryptionMode::Customer).then(|| SealedHeaders {
        key: encryption.sealed_key.clone(),
        ..SealedHeaders::default()
    })
}

/// Marks a request about a version, if that has SSE-C.
pub(crate) fn with_sealed_key(request: Request, object: Option<&ObjectVersion>) -> Request {
    match object.and_then(sealed) {
        Some(sealed) => request.edit_headers(|headers| sealed.write(headers)),
        None => request,
    }
}

pub(crate) fn encryption_mode(object: &ObjectVersion) -> Option<&EncryptionMode> {
    Some(&object.headers.encryption.as_ref()?.mode)
}

pub(crate) fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the lock that a response reports.
pub(crate) fn lock(headers: &HeaderMap) -> ObjectLock {
    let mode = text(headers, LOCK_MODE).and_then(parse_mode);
    let until = text(headers, LOCK_UNTIL).and_then(parse_iso8601);
    ObjectLock {
        retention: mode
            .zip(until)
            .map(|(mode, until)| Retention { mode, until }),
        legal_hold: text(headers, LEGAL_HOLD).and_then(parse_hold),
    }
}
