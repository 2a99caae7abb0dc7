//! Standard S3 headers that describe a version.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cairn_s3::date::parse_iso8601;
use cairn_s3::output::{set_legal_hold, set_retention};
use cairn_s3::replication::{Rule, SealedHeaders};
use cairn_s3::uri::encode;
use cairn_s3::xml::lock::{parse_hold, parse_mode};
use cairn_types::encryption::EncryptionMode;
use cairn_types::lock::{ObjectLock, Retention};
use cairn_types::object::{ObjectHeaders, ObjectVersion};
use cairn_types::tag::Tags;
use http::HeaderMap;
use http::request::Builder;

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

pub(crate) fn with_optional(request: Builder, name: &str, value: Option<&str>) -> Builder {
    match value {
        Some(value) => request.header(name, value),
        None => request,
    }
}

pub(crate) fn with_md5(request: Builder, md5: [u8; 16]) -> Builder {
    request.header("content-md5", BASE64_STANDARD.encode(md5))
}

pub(crate) fn with_settings(mut request: Builder, tags: &Tags, lock: ObjectLock) -> Builder {
    if !tags.is_empty() {
        let pairs = tags
            .iter()
            .map(|(key, value)| format!("{}={}", encode(key), encode(value)));
        request = request.header("x-amz-tagging", pairs.collect::<Vec<_>>().join("&"));
    }
    with_lock(request, lock)
}

pub(crate) fn with_lock(request: Builder, lock: ObjectLock) -> Builder {
    edited(request, |headers| {
        set_retention(headers, &lock);
        set_legal_hold(headers, &lock);
    })
}

pub(crate) fn edited(mut request: Builder, edit: impl FnOnce(&mut HeaderMap)) -> Builder {
    if let Some(headers) = request.headers_mut() {
        edit(headers);
    }
    request
}

/// Requests the form of encryption that was requested for the source. Otherwise the destination's default applies.
/// `sse_s3` is the setting of the remote.
pub(crate) fn with_encryption(
    request: Builder,
    object: &ObjectVersion,
    rule: &Rule,
    sse_s3: Option<bool>,
) -> Builder {
    match encryption_mode(object) {
        Some(EncryptionMode::Kms(_)) => with_kms(request, rule.destination.kms_key.as_deref()),
        Some(EncryptionMode::Customer) => with_sealed_key(request, Some(object)),
        mode if sse_s3.unwrap_or(mode == Some(&EncryptionMode::S3)) => {
            request.header(ENCRYPTION, "AES256")
        }
        _ => request,
    }
}

pub(crate) fn with_kms(request: Builder, key: Option<&str>) -> Builder {
    let request = request.header(ENCRYPTION, "aws:kms");
    with_optional(request, "x-amz-server-side-encryption-aws-kms-key-id", key)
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
pub(crate) fn with_sealed_key(request: Builder, object: Option<&ObjectVersion>) -> Builder {
    match object.and_then(sealed) {
        Some(sealed) => edited(request, |headers| sealed.write(headers)),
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
