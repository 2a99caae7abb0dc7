//! HTTP Basic authentication with an access key and its secret key. S3 itself never accepts it.
//!
//! Source: RFC 7617.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairn_policy::{Credential, SecretKey};
use http::{HeaderMap, header};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::{Caller, Verified, known_credential};
use crate::body::PayloadForm;
use crate::code::Code;
use crate::error::S3Error;

/// Unverified keys from an `Authorization: Basic` header.
#[derive(Debug)]
pub struct BasicClaim {
    access_key: String,
    secret: SecretKey,
}

impl BasicClaim {
    /// Parses the `Authorization` header. Returns `None` if it is absent or has another scheme.
    ///
    /// # Errors
    /// `AuthorizationHeaderMalformed`, which never repeats the header.
    pub fn parse(headers: &HeaderMap) -> Result<Option<Self>, S3Error> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        let value = values.next().and_then(|value| value.to_str().ok());
        let value = value.unwrap_or_default();
        let (scheme, encoded) = value.split_once(' ').unwrap_or((value, ""));
        if !scheme.eq_ignore_ascii_case("basic") {
            return Ok(None);
        }
        let decoded = STANDARD.decode(encoded.trim()).ok();
        let decoded = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
        match decoded.as_deref().and_then(|text| text.split_once(':')) {
            Some((access_key, secret)) if values.next().is_none() => Ok(Some(Self {
                access_key: access_key.to_owned(),
                secret: SecretKey::new(secret),
            })),
            _ => Err(S3Error::with_message(
                Code::AuthorizationHeaderMalformed,
                "The authorization header is malformed; expecting one header with \"Basic\" and the base64 \
                 of ACCESS_KEY:SECRET_KEY",
            )),
        }
    }

    /// Access key id in the header, not verified yet.
    pub fn access_key(&self) -> &str {
        &self.access_key
    }

    /// Compares the secret key in constant time. `credential` is the credential of `access_key`, or `None` if
    /// that key is unknown.
    ///
    /// # Errors
    /// `InvalidAccessKeyId`, `SignatureDoesNotMatch`.
    pub fn verify(&self, credential: Option<Credential>) -> Result<Verified, S3Error> {
        let (access_key, credential) = known_credential(&self.access_key, credential)?;
        // Hashes are compared, because a comparison of the secrets would end early if their lengths differ.
        let hash = |secret: &SecretKey| <[u8; 32]>::from(Sha256::digest(secret.expose()));
        if !bool::from(hash(&self.secret).ct_eq(&hash(&credential.secret))) {
            return Err(S3Error::with_message(
                Code::SignatureDoesNotMatch,
                "The secret key does not belong to the access key",
            ));
        }
        Ok(Verified {
            caller: Caller::Signed(access_key, credential.identity),
            method: None,
            presigned_at: None,
            payload: PayloadForm::Unsigned,
            chunks: None,
        })
    }
}
