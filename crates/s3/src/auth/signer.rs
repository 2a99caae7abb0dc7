//! Request signing for Cairn's own clients.

use std::time::Duration;

use cairn_policy::SecretKey;
use cairn_types::time::Timestamp;
use http::request::Parts;
use http::{HeaderName, HeaderValue, header};

use super::canonical;
use super::claim::Scope;
use super::signing_key::SigningKey;
use crate::date::format_amz_date;
use crate::query::Query;
use crate::uri;

/// SHA-256 of an empty body.
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// Service and region that a signature is valid for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Purpose<'a> {
    /// Service name: `s3`, or the name given to `Authenticator::of_service`.
    pub service: &'a str,
    /// Region name, as the server's `Authenticator` expects it.
    pub region: &'a str,
}

/// Signs a request at the time `now`, and adds the signature in the `Authorization` header. The request must
/// have a `Host` header. The signature covers a body only if `x-amz-content-sha256` already has its hash.
///
/// # Panics
/// When the path or the query is not percent-encoded UTF-8, or the access key or the region has a control character.
pub fn sign_request(
    parts: &mut Parts,
    access_key: &str,
    secret: &SecretKey,
    purpose: Purpose<'_>,
    now: Timestamp,
) {
    let (amz_date, scope) = date_and_scope(purpose, now);
    let header_value = |text: &str| {
        HeaderValue::from_bytes(text.as_bytes())
            .expect("the caller's access key and region have no control characters")
    };
    let date_name = HeaderName::from_static("x-amz-date");
    parts.headers.insert(date_name, header_value(&amz_date));
    let payload_name = HeaderName::from_static(super::claim::PAYLOAD_HEADER);
    let payload = parts.headers.entry(payload_name);
    let payload = payload.or_insert_with(|| header_value(EMPTY_SHA256));
    let payload = String::from_utf8_lossy(payload.as_bytes()).into_owned();
    let is_signed = |name: &&str| {
        matches!(*name, "host" | "content-md5" | "content-type")
            || name.starts_with("x-amz-")
            || name.starts_with("x-cairn-")
    };
    let names = parts.headers.keys().map(HeaderName::as_str);
    let mut signed: Vec<String> = names.filter(is_signed).map(str::to_owned).collect();
    signed.sort_unstable();
    let query = Query::parse(parts.uri.query()).expect("the caller's query is well-formed");
    let canonical = canonical::request(parts, &query, &signed, &payload)
        .expect("the caller's path is well-formed");
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={access_key}/{}, SignedHeaders={}, Signature={}",
        scope.text(),
        signed.join(";"),
        signature(secret, &amz_date, &scope, &canonical)
    );
    parts
        .headers
        .insert(header::AUTHORIZATION, header_value(&authorization));
}

/// Returns the query of a presigned URL: the request's own parameters and a signature that covers all its headers,
/// but no body. The request must have a `Host` header.
///
/// # Panics
/// When the path or the query is not percent-encoded UTF-8.
pub fn presign_request(
    parts: &Parts,
    access_key: &str,
    secret: &SecretKey,
    purpose: Purpose<'_>,
    now: Timestamp,
    lifetime: Duration,
) -> String {
    let (amz_date, scope) = date_and_scope(purpose, now);
    let mut signed: Vec<String> = parts.headers.keys().map(HeaderName::to_string).collect();
    signed.sort_unstable();
    let added = uri::encode_query([
        ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
        (
            "X-Amz-Credential",
            &format!("{access_key}/{}", scope.text()),
        ),
        ("X-Amz-Date", &amz_date),
        ("X-Amz-Expires", &lifetime.as_secs().to_string()),
        ("X-Amz-SignedHeaders", &signed.join(";")),
    ]);
    let query = format!("{}&{added}", parts.uri.query().unwrap_or_default());
    let query = Query::parse(Some(&query)).expect("the caller's query is well-formed");
    let canonical = canonical::request(parts, &query, &signed, "UNSIGNED-PAYLOAD")
        .expect("the caller's path is well-formed");
    let signature = signature(secret, &amz_date, &scope, &canonical);
    let query = canonical::canonical_query(&query);
    format!("{query}&X-Amz-Signature={signature}")
}

fn date_and_scope(purpose: Purpose<'_>, now: Timestamp) -> (String, Scope) {
    let amz_date = format_amz_date(now);
    let scope = Scope {
        date: amz_date.chars().take(8).collect(),
        region: purpose.region.to_owned(),
        service: purpose.service.to_owned(),
    };
    (amz_date, scope)
}

fn signature(secret: &SecretKey, amz_date: &str, scope: &Scope, canonical: &[u8]) -> String {
    let text = canonical::string_to_sign(amz_date, &scope.text(), canonical);
    hex::encode(SigningKey::derive(secret, scope).sign(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_policy::{CanonicalId, Credential, Identity};

    use super::*;
    use crate::auth::Authenticator;

    #[test]
    fn region_need_not_be_ascii() {
        let request = http::Request::get("/").header("host", "h");
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        let purpose = Purpose {
            service: "s3",
            region: "zürich",
        };
        let now = Timestamp::from_millis(1_700_000_000_000);
        sign_request(&mut parts, "somebody", &SecretKey::new("s"), purpose, now);
        let authorization = str::from_utf8(parts.headers["authorization"].as_bytes()).unwrap();
        assert!(authorization.contains("/zürich/s3/"), "{authorization}");
    }

    #[test]
    fn signed_request_is_accepted_for_its_service_only() {
        let request = http::Request::get("/admin/v1/status?verbose=1").header("host", "h:9001");
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        let now = Timestamp::from_millis(1_700_000_000_000);
        let secret = SecretKey::new("swordfish");
        let purpose = Purpose {
            service: "another",
            region: "eu-1",
        };
        sign_request(&mut parts, "somebody", &secret, purpose, now);
        let query = Query::parse(parts.uri.query()).unwrap();
        let look_up = |secret: &str| {
            Some(Credential {
                secret: SecretKey::new(secret),
                identity: Arc::new(Identity::standalone(
                    CanonicalId::parse(&"1".repeat(64)).unwrap(),
                    "",
                    "somebody",
                )),
            })
        };
        let authenticator = Authenticator::new("eu-1", false).of_service("another");
        let verify = |secret: &str| {
            authenticator
                .verify(&parts, &query, now, |_| look_up(secret))
                .is_ok()
        };
        assert!(verify("swordfish"));
        assert!(!verify("sailfish"));
        let of_s3 = Authenticator::new("eu-1", false);
        let verified = of_s3.verify(&parts, &query, now, |_| look_up("swordfish"));
        assert!(verified.is_err(), "a signature for another service");
    }
}
