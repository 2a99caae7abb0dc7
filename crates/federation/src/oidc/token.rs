//! Signed JSON Web Token, before and during its verification.

use std::time::Duration;

use jsonwebtoken::dangerous::insecure_decode;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, Validation};
use serde_json::{Map, Value};

use super::provider_name;

/// Tolerated difference between the clocks of a provider and a gateway.
const CLOCK_SKEW_SECONDS: u64 = 60;

/// Reason why a web token is not accepted. No message contains a part of the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// Not a JWT, or one with `none` or a symmetric algorithm.
    #[error("the token is not a JWT with a signature by RSA, ES256, ES384 or Ed25519")]
    Malformed,
    /// No provider matches the claim `iss`.
    #[error("the role's account has no OpenID Connect provider for the token's issuer")]
    Issuer,
    /// The provider's current keys do not include the token's.
    #[error("the provider has no signing key with the token's key id and algorithm")]
    UnknownKey,
    /// Forged or damaged token.
    #[error("the token's signature is wrong")]
    Signature,
    /// The time in `exp` has passed.
    #[error("the token has expired")]
    Expired,
    /// The time in `nbf` or `iat` is in the future.
    #[error("the token is not valid yet")]
    Premature,
    /// Token for another application.
    #[error("the token's audience is not among the provider's client ids")]
    Audience,
    /// The named claim is absent or has the wrong form.
    #[error("the token's claim {0} is missing or invalid")]
    Claim(&'static str),
    /// Different claims would become one condition key.
    #[error("the token has different claims whose names differ only in case or nesting")]
    Ambiguous,
    /// The provider's keys could not be fetched. A retry may succeed.
    #[error("the provider's keys are not available; the server's log has the reason")]
    Unavailable,
}

/// Token that is well-formed, but not verified.
pub struct WebToken<'a> {
    text: &'a str,
    header: Header,
    issuer: String,
    provider_name: String,
    /// Claim `aud`, if it is a single text.
    audience: Option<String>,
}

impl<'a> WebToken<'a> {
    /// Reads a token's header and issuer. Ignores white space around the token, which files often have.
    ///
    /// # Errors
    /// When the text is not a JWT with an asymmetric algorithm and an issuer.
    pub fn parse(text: &'a str) -> Result<Self, TokenError> {
        let text = text.trim();
        let decoded = insecure_decode::<Value>(text).map_err(|_| TokenError::Malformed)?;
        if decoded.header.alg.family() == AlgorithmFamily::Hmac {
            return Err(TokenError::Malformed);
        }
        let issuer = match decoded.claims.get("iss").and_then(Value::as_str) {
            // Google issues tokens with and without the scheme.
            Some("accounts.google.com") => "https://accounts.google.com",
            issuer => issuer.unwrap_or_default(),
        };
        let name = provider_name(issuer).map_err(|_| TokenError::Claim("iss"))?;
        Ok(Self {
            text,
            header: decoded.header,
            issuer: issuer.to_owned(),
            provider_name: name.to_owned(),
            audience: decoded
                .claims
                .get("aud")
                .and_then(Value::as_str)
                .map(str::to_owned),
        })
    }

    /// Returns the name of the provider that the token claims to come from.
    pub fn provider_name(&self) -> &str {
        &self.provider_name
    }

    pub(super) fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Returns the audience and its application id, if that audience is accepted and the token has the form of
    /// Entra's: GUIDs name both the tenant and the application.
    pub(super) fn entra_application(&self, accepted: Option<&[String]>) -> Option<(&String, &str)> {
        let is_guid = |text: &str| {
            text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
                && text.chars().all(|c| c == '-' || c.is_ascii_hexdigit())
        };
        let audience = self.audience.as_ref()?;
        let id = audience.strip_prefix("api://").unwrap_or(audience);
        (accepted?.contains(audience) && is_guid(id) && self.issuer.split('/').any(is_guid))
            .then_some((audience, id))
    }

    pub(super) fn header(&self) -> &Header {
        &self.header
    }

    /// Checks the signature and the times, and returns the claims.
    pub(super) fn verify(
        &self,
        key: &DecodingKey,
        now_seconds: u64,
    ) -> Result<Map<String, Value>, TokenError> {
        // The library would read the system's clock, and would not accept `azp` as the audience.
        let mut validation = Validation::new(self.header.alg);
        validation.required_spec_claims.clear();
        validation.validate_exp = false;
        validation.validate_aud = false;
        let decoded =
            jsonwebtoken::decode(self.text, key, &validation).map_err(|error| {
                match error.kind() {
                    ErrorKind::InvalidSignature => TokenError::Signature,
                    _ => TokenError::Malformed,
                }
            })?;
        let claims = decoded.claims;
        let expiry = seconds(&claims, "exp")?.ok_or(TokenError::Claim("exp"))?;
        if expiry.saturating_add(CLOCK_SKEW_SECONDS) <= now_seconds {
            return Err(TokenError::Expired);
        }
        let start = seconds(&claims, "nbf")?.max(seconds(&claims, "iat")?);
        if start > Some(now_seconds + CLOCK_SKEW_SECONDS) {
            return Err(TokenError::Premature);
        }
        Ok(claims)
    }
}

/// Returns the whole seconds since 1970 in a claim, which may have a fraction.
fn seconds(claims: &Map<String, Value>, name: &'static str) -> Result<Option<u64>, TokenError> {
    let Some(value) = claims.get(name) else {
        return Ok(None);
    };
    let time = value
        .as_f64()
        .and_then(|time| Duration::try_from_secs_f64(time).ok());
    Ok(Some(time.ok_or(TokenError::Claim(name))?.as_secs()))
}
