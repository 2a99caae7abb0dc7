//! Keys, and the signing of requests with them.

use cairn_policy::SecretKey;
use cairn_s3::auth::{Purpose, sign_request};
use cairn_types::time::Timestamp;
use http::HeaderValue;
use http::request::Parts;
use sha2::{Digest, Sha256};

/// Payload hash of a signature that does not cover the body.
pub const UNSIGNED_PAYLOAD: HeaderValue = HeaderValue::from_static("UNSIGNED-PAYLOAD");

/// Keys that sign a request.
#[derive(Debug, Clone)]
pub struct Keys {
    /// Id of the key; must be printable ASCII.
    pub access_key: String,
    /// Secret that the signature proves; never sent.
    pub secret_key: SecretKey,
    /// `None` for a permanent key.
    pub session_token: Option<HeaderValue>,
}

impl Keys {
    /// Returns `None` if the id or the token does not fit into a header. An empty token counts as none.
    pub fn new(access_key: &str, secret_key: SecretKey, token: Option<&str>) -> Option<Self> {
        let token = token.filter(|token| !token.is_empty());
        let token = token.map(|token| HeaderValue::from_bytes(token.as_bytes()));
        let mut session_token = token.transpose().ok()?;
        if let Some(token) = &mut session_token {
            token.set_sensitive(true);
        }
        let is_id =
            !access_key.is_empty() && access_key.bytes().all(|byte| byte.is_ascii_graphic());
        is_id.then(|| Self {
            access_key: access_key.to_owned(),
            secret_key,
            session_token,
        })
    }

    /// Signs a request in its headers, with Signature Version 4. `payload` is the [`payload_hash`] of the body, or
    /// [`UNSIGNED_PAYLOAD`].
    pub fn sign(
        &self,
        head: &mut Parts,
        payload: HeaderValue,
        purpose: Purpose<'_>,
        now: Timestamp,
    ) {
        head.headers.insert("x-amz-content-sha256", payload);
        if let Some(token) = &self.session_token {
            head.headers.insert("x-amz-security-token", token.clone());
        }
        sign_request(head, &self.access_key, &self.secret_key, purpose, now);
    }
}

/// Returns the SHA-256 of a body in the form that a signature covers. CPU-bound for a long body.
pub fn payload_hash(body: &[u8]) -> HeaderValue {
    HeaderValue::try_from(hex::encode(Sha256::digest(body)))
        .expect("hexadecimal digits are valid in a header")
}
