//! Authentication of requests by AWS Signature Version 4 and, if enabled, Version 2. The signature is in the
//! `Authorization` header, in the query string or in the fields of a form.
//!
//! Authentication takes three steps, because looking up an access key may have to wait for the cluster:
//! 1. `Authenticator::parse_claim` reads the signature.
//! 2. The calling code looks up the credential of `RequestClaim::access_key` and `RequestClaim::session_token`.
//! 3. `Authenticator::verify_claim` verifies the signature with this credential.
//!
//! Source: AWS, "Authenticating Requests (AWS Signature Version 4)" of the S3 API reference.

mod basic;
mod canonical;
mod chunk_chain;
mod claim;
mod form;
mod proxied;
pub(crate) mod redact;
mod signer;
mod signing_key;
mod token;
mod version_two;

use std::sync::Arc;

use cairn_policy::{AccessKey, Credential, Identity};
use cairn_types::time::Timestamp;
use http::request::Parts;
use subtle::ConstantTimeEq;

use crate::body::PayloadForm;
use crate::code::Code;
use crate::error::S3Error;
use crate::query::Query;
use crate::route::Addressing;

pub use basic::BasicClaim;
pub(crate) use chunk_chain::ChunkChain;
use claim::{Claim, ClaimLocation, ClaimV4, spaced_hex};
pub use form::FormClaim;
use redact::hide_secrets;
pub use signer::{Purpose, presign_request, sign_request};
use signing_key::{SigningKey, SigningKeyCache};
pub(crate) use token::TOKEN_NAME;
pub use token::session_token;
use version_two::ClaimV2;

/// Largest accepted difference between a request's time and the server's: 15 minutes, as in S3.
const SKEW_LIMIT_MS: u64 = 15 * 60 * 1000;

/// Verifier of request signatures for one service in one region. It caches signing keys, so a process should
/// share one authenticator per service.
#[derive(Debug)]
pub struct Authenticator {
    service: &'static str,
    region: String,
    any_region: bool,
    options: Options,
    keys: SigningKeyCache,
}

/// Options of an authenticator. Their initial values match what AWS does for a new account.
#[derive(Debug)]
struct Options {
    /// Addressing rules that find the bucket in a request signed with Version 2. If this is `None`, Version 2
    /// signatures are rejected.
    version_two: Option<Addressing>,
    /// Error code for presigned URLs with a validity period that S3 does not allow.
    expires_code: Code,
}

/// Unverified signature of a request, together with the request head that the signature covers.
#[derive(Debug)]
pub struct RequestClaim<'a> {
    parts: &'a Parts,
    query: &'a Query,
    /// Parsed signature, or `None` for an anonymous request.
    claim: Option<Claim>,
    token: Option<&'a str>,
}

/// A request that is anonymous or whose signature is valid. Only this module creates it.
#[derive(Debug)]
pub struct Verified {
    caller: Caller,
    method: Option<SignatureMethod>,
    presigned_at: Option<Timestamp>,
    payload: PayloadForm,
    chunks: Option<ChunkChain>,
}

/// Sender of a request.
#[derive(Debug, Clone)]
pub enum Caller {
    /// Sender of a request without a signature.
    Anonymous,
    /// Holder of an access key who signed the request in its `Authorization` header or in form fields, or who
    /// sent the secret key (`BasicClaim`).
    Signed(AccessKey, Arc<Identity>),
    /// Sender of a request with a presigned URL. The access key and the identity are those of the URL's
    /// signer.
    Presigned(AccessKey, Arc<Identity>),
}

/// Version and location of a verified signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignatureMethod {
    /// Signature algorithm.
    pub version: SignatureVersion,
    /// Part of the request that carried the signature.
    pub location: SignatureLocation,
}

/// AWS signature version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureVersion {
    /// HMAC-SHA1 over a few headers and parameters.
    Two,
    /// HMAC-SHA256 over a canonical request.
    Four,
}

/// Part of a request that carries its signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignatureLocation {
    /// The `Authorization` header.
    Header,
    /// The query string.
    Query,
    /// The fields of a form.
    Form,
}

impl SignatureVersion {
    /// Value of the condition key `s3:signatureversion`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Two => "AWS",
            Self::Four => "AWS4-HMAC-SHA256",
        }
    }
}

impl SignatureLocation {
    /// Value of the condition key `s3:authType`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Header => "REST-HEADER",
            Self::Query => "REST-QUERY-STRING",
            Self::Form => "POST",
        }
    }
}

impl Caller {
    /// Returns the signer's shared identity; `None` for an anonymous caller.
    pub const fn identity(&self) -> Option<&Arc<Identity>> {
        match self {
            Self::Anonymous => None,
            Self::Signed(_, identity) | Self::Presigned(_, identity) => Some(identity),
        }
    }
}

impl RequestClaim<'_> {
    /// Access key id in the request, not verified yet; `None` for an anonymous request.
    pub fn access_key(&self) -> Option<&str> {
        self.claim.as_ref().map(Claim::access_key)
    }

    /// Session token in the request, not verified yet. The calling code must check that it belongs to the
    /// access key.
    pub const fn session_token(&self) -> Option<&str> {
        self.token
    }
}

impl Authenticator {
    /// Creates an authenticator for S3 in a region. With `any_region`, signatures for other regions are
    /// accepted too.
    pub fn new(region: impl Into<String>, any_region: bool) -> Self {
        Self {
            service: "s3",
            region: region.into(),
            any_region,
            options: Options {
                version_two: None,
                expires_code: Code::AuthorizationQueryParametersError,
            },
            keys: SigningKeyCache::default(),
        }
    }

    /// Enables Signature Version 2 in addition to Version 4.
    ///
    /// Version 2 signs the bucket as part of the path, even if the request names the bucket in its host name.
    /// `addressing` is used to extract the bucket from the host name.
    #[must_use]
    pub fn with_version_two(mut self, addressing: Addressing) -> Self {
        self.options.version_two = Some(addressing);
        self
    }

    /// Sets the error code for presigned URLs with a validity period that S3 does not allow.
    #[must_use]
    pub const fn with_expires_code(mut self, code: Code) -> Self {
        self.options.expires_code = code;
        self
    }

    /// Sets the service name that signatures must contain, instead of `s3`. Signatures for any other service
    /// are rejected.
    #[must_use]
    pub fn of_service(mut self, service: &'static str) -> Self {
        self.service = service;
        self
    }

    /// Parses the signature of a request and checks its syntax, service and region. The time of the request
    /// is checked later, by `verify_claim`.
    ///
    /// A request without a signature is anonymous. A malformed signature is an error.
    ///
    /// # Errors
    /// The codes of S3: `AccessDenied` for an unsigned header, `AuthorizationHeaderMalformed`,
    /// `AuthorizationQueryParametersError` and the like.
    pub fn parse_claim<'a>(
        &self,
        parts: &'a Parts,
        query: &'a Query,
    ) -> Result<RequestClaim<'a>, S3Error> {
        self.parse_claim_with_body(parts, query, None)
    }

    /// Like `parse_claim`, but with the SHA-256 of the received body, which stands in for a missing
    /// `x-amz-content-sha256`. Signers for AWS services other than S3 sign the body without sending that
    /// header.
    ///
    /// # Errors
    /// See `parse_claim`.
    pub fn parse_claim_with_body<'a>(
        &self,
        parts: &'a Parts,
        query: &'a Query,
        body_sha256: Option<[u8; 32]>,
    ) -> Result<RequestClaim<'a>, S3Error> {
        let claim = Claim::parse(parts, query, &self.options, body_sha256)?;
        if let Some(Claim::V4(claim)) = &claim {
            self.check_scope(claim)?;
        }
        let token = session_token(&parts.headers, query)?;
        if token.is_some() && claim.is_none() {
            return Err(Code::InvalidToken.into());
        }
        Ok(RequestClaim {
            parts,
            query,
            claim,
            token,
        })
    }

    /// Verifies a signature at the time `now`. `credential` is the credential of `RequestClaim::access_key`,
    /// or `None` if that key is unknown.
    ///
    /// The body is not read here; `VerifiedBody` verifies it later.
    ///
    /// Cost: about ten SHA-256 blocks, and one more for each 64 bytes of the head. Never waits, except for a
    /// short lock.
    ///
    /// # Errors
    /// The codes of S3: `InvalidAccessKeyId`, `SignatureDoesNotMatch`, `RequestTimeTooSkewed`, `AccessDenied`
    /// for an expired presigned URL.
    pub fn verify_claim(
        &self,
        claim: &RequestClaim<'_>,
        credential: Option<Credential>,
        now: Timestamp,
    ) -> Result<Verified, S3Error> {
        let RequestClaim { parts, query, .. } = *claim;
        match &claim.claim {
            None => anonymous(parts),
            Some(Claim::V2(claim)) => {
                let (access_key, credential) = known_credential(&claim.access_key, credential)?;
                claim.check_time(now)?;
                let addressing = self.options.version_two.as_ref();
                let bucket = addressing.and_then(|addressing| addressing.bucket_in_host(parts));
                claim.check_signature(&credential.secret, parts, query, bucket.as_deref())?;
                Verified::by_version_two(claim, access_key, credential.identity, parts)
            }
            Some(Claim::V4(claim)) => {
                let (access_key, credential) = known_credential(&claim.access_key, credential)?;
                claim.check_time(now)?;
                let key = self.check_signature(claim, &credential, parts, query)?;
                let caller = claim.location.caller(access_key, credential.identity);
                Verified::by_version_four(claim, caller, key)
            }
        }
    }

    /// Authenticates a request in one call, by combining `parse_claim` and `verify_claim`. `look_up` must
    /// return the credential of an access key without blocking. Session tokens are rejected.
    ///
    /// # Errors
    /// See `parse_claim` and `verify_claim`.
    pub fn verify(
        &self,
        parts: &Parts,
        query: &Query,
        now: Timestamp,
        look_up: impl Fn(&str) -> Option<Credential>,
    ) -> Result<Verified, S3Error> {
        let claim = self.parse_claim(parts, query)?;
        if claim.token.is_some() {
            return Err(Code::InvalidToken.into());
        }
        let credential = claim.access_key().and_then(look_up);
        self.verify_claim(&claim, credential, now)
    }

    fn check_scope(&self, claim: &ClaimV4) -> Result<(), S3Error> {
        let scope = &claim.scope;
        if scope.service != self.service {
            return Err(claim.malformed(&format!(
                "incorrect service \"{}\". This endpoint belongs to \"{}\".",
                scope.service, self.service
            )));
        }
        if scope.region != self.region && !self.any_region {
            let message = format!(
                "the region '{}' is wrong; expecting '{}'",
                scope.region, self.region
            );
            return Err(claim.malformed(&message).detail("Region", &self.region));
        }
        let date = claim.amz_date();
        if !date.starts_with(&scope.date) {
            return Err(claim.malformed(&format!(
                "Invalid credential date \"{}\". This date is not the same as X-Amz-Date: \"{}\".",
                scope.date,
                date.get(..8).unwrap_or_default()
            )));
        }
        Ok(())
    }

    fn check_signature(
        &self,
        claim: &ClaimV4,
        credential: &Credential,
        parts: &Parts,
        query: &Query,
    ) -> Result<SigningKey, S3Error> {
        let canonical = canonical::request(parts, query, &claim.signed_headers, &claim.payload)?;
        let string_to_sign = |canonical: &[u8]| {
            canonical::string_to_sign(&claim.amz_date(), &claim.scope.text(), canonical)
        };
        let key = self
            .keys
            .get(&claim.access_key, &credential.secret, &claim.scope);
        let is_signed = |canonical: &[u8]| {
            let signature = key.sign(string_to_sign(canonical).as_bytes());
            bool::from(signature.ct_eq(&claim.signature))
        };
        let is_valid = |canonical: &[u8]| {
            is_signed(canonical)
                || canonical::of_minio(canonical, parts, query)
                    .is_some_and(|other| is_signed(&other))
        };
        let is_valid_before_proxy = || {
            proxied::restore_headers(parts, &claim.signed_headers).is_some_and(|sent| {
                canonical::request(&sent, query, &claim.signed_headers, &claim.payload)
                    .is_ok_and(|restored| is_valid(&restored))
            })
        };
        // The request as received comes first, because a client can also sign a header that it sends empty.
        if !is_valid(&canonical) && !is_valid_before_proxy() {
            return Err(mismatch(claim, &canonical, &string_to_sign(&canonical)));
        }
        self.keys
            .insert(&claim.access_key, &credential.secret, &claim.scope, &key);
        Ok(key)
    }
}

impl Verified {
    fn by_version_two(
        claim: &ClaimV2,
        access_key: AccessKey,
        identity: Arc<Identity>,
        parts: &Parts,
    ) -> Result<Self, S3Error> {
        let (caller, location) = if claim.is_presigned() {
            let caller = Caller::Presigned(access_key, identity);
            (caller, SignatureLocation::Query)
        } else {
            let caller = Caller::Signed(access_key, identity);
            (caller, SignatureLocation::Header)
        };
        Ok(Self {
            caller,
            method: Some(SignatureMethod {
                version: SignatureVersion::Two,
                location,
            }),
            presigned_at: None,
            payload: unsigned_payload(parts)?,
            chunks: None,
        })
    }

    fn by_version_four(claim: &ClaimV4, caller: Caller, key: SigningKey) -> Result<Self, S3Error> {
        let payload = PayloadForm::parse(&claim.payload)?;
        let location = match claim.location {
            ClaimLocation::Header => SignatureLocation::Header,
            ClaimLocation::Query { .. } if payload.has_signed_chunks() => {
                return Err(S3Error::invalid_request(
                    "A presigned request cannot sign the chunks of its body",
                ));
            }
            ClaimLocation::Query { .. } => SignatureLocation::Query,
        };
        let chunks = ChunkChain::new(key, claim.amz_date(), claim.scope.text(), claim.signature);
        Ok(Self {
            caller,
            method: Some(SignatureMethod {
                version: SignatureVersion::Four,
                location,
            }),
            presigned_at: (location == SignatureLocation::Query).then_some(claim.time),
            payload,
            chunks: payload.has_signed_chunks().then_some(chunks),
        })
    }

    /// Sender of the request.
    pub const fn caller(&self) -> &Caller {
        &self.caller
    }

    /// User or session whose access key signed the request; `None` for an anonymous request.
    pub fn identity(&self) -> Option<&Identity> {
        self.caller.identity().map(Arc::as_ref)
    }

    /// Version and location of the signature; `None` for a request without a signature.
    pub const fn signature_method(&self) -> Option<SignatureMethod> {
        self.method
    }

    /// Time at which a presigned URL or a form was signed; `None` for other requests and for Version 2.
    pub const fn presigned_at(&self) -> Option<Timestamp> {
        self.presigned_at
    }

    /// Returns how the body is signed: by its hash, chunk by chunk, or not at all.
    pub const fn payload(&self) -> PayloadForm {
        self.payload
    }

    /// Creates a verified request. If `payload` has signed chunks, they are signed with a fixed key.
    #[cfg(test)]
    pub(crate) fn for_tests(payload: PayloadForm, caller: Caller) -> Self {
        let scope = claim::Scope {
            date: "20261122".to_owned(),
            region: "us-east-1".to_owned(),
            service: "s3".to_owned(),
        };
        let key = SigningKey::derive(&cairn_policy::SecretKey::new("secret"), &scope);
        let date = "20261122T063800Z".to_owned();
        let chunks = ChunkChain::new(key, date, scope.text(), [7; 32]);
        Self {
            caller,
            method: None,
            presigned_at: None,
            payload,
            chunks: payload.has_signed_chunks().then_some(chunks),
        }
    }

    /// Returns the initial state for verifying chunk signatures, or `None` if the body has no signed chunks.
    pub(crate) fn chunks(&self) -> Option<ChunkChain> {
        self.chunks.clone()
    }
}

impl Options {
    const fn accepts_version_two(&self) -> bool {
        self.version_two.is_some()
    }
}

impl ClaimLocation {
    fn caller(self, access_key: AccessKey, identity: Arc<Identity>) -> Caller {
        match self {
            Self::Header => Caller::Signed(access_key, identity),
            Self::Query { .. } => Caller::Presigned(access_key, identity),
        }
    }
}

/// Returns the parsed access key together with its credential.
///
/// # Errors
/// `InvalidAccessKeyId` if the key is unknown.
fn known_credential(
    access_key: &str,
    credential: Option<Credential>,
) -> Result<(AccessKey, Credential), S3Error> {
    let unknown = || {
        let shortened: String = access_key.chars().take(256).collect();
        S3Error::new(Code::InvalidAccessKeyId).detail("AWSAccessKeyId", shortened)
    };
    let credential = credential.ok_or_else(unknown)?;
    let access_key = AccessKey::parse(access_key).map_err(|_| unknown())?;
    Ok((access_key, credential))
}

fn anonymous(parts: &Parts) -> Result<Verified, S3Error> {
    Ok(Verified {
        caller: Caller::Anonymous,
        method: None,
        presigned_at: None,
        payload: unsigned_payload(parts)?,
        chunks: None,
    })
}

/// Returns the payload form of a request that has no Version 4 signature. Such a request cannot have signed
/// chunks, because the first chunk's signature is computed from the request's Version 4 signature.
fn unsigned_payload(parts: &Parts) -> Result<PayloadForm, S3Error> {
    let declared = parts.headers.get(claim::PAYLOAD_HEADER);
    let payload = match declared.filter(|value| !value.is_empty()) {
        Some(value) => PayloadForm::parse(value.to_str().unwrap_or_default())?,
        None if has_unannounced_chunks(parts) => PayloadForm::UnsignedChunksWithTrailer,
        None => PayloadForm::Unsigned,
    };
    if payload.has_signed_chunks() {
        return Err(S3Error::new(Code::AccessDenied));
    }
    Ok(payload)
}

/// Whether a body is aws-chunked although the request has no `x-amz-content-sha256`. SDKs send such bodies
/// with trailing checksums if they sign with Version 2 or not at all.
fn has_unannounced_chunks(parts: &Parts) -> bool {
    let encodings = parts.headers.get_all(http::header::CONTENT_ENCODING);
    parts.headers.contains_key("x-amz-trailer")
        && encodings.iter().any(|value| {
            let value = value.to_str().unwrap_or_default();
            value
                .split(',')
                .any(|coding| coding.trim().eq_ignore_ascii_case("aws-chunked"))
        })
}

/// Returns `SignatureDoesNotMatch` with the canonical request and the string to sign, so that the author of a
/// client can compare them with what the client signed. Both texts are built from what the client sent, so
/// they reveal no secret of the server. SSE-C keys and session tokens are hidden.
fn mismatch(claim: &ClaimV4, canonical: &[u8], string_to_sign: &str) -> S3Error {
    let canonical = &hide_secrets(canonical);
    S3Error::new(Code::SignatureDoesNotMatch)
        .detail("AWSAccessKeyId", claim.access_key.clone())
        .detail("StringToSign", string_to_sign)
        .detail("SignatureProvided", hex::encode(claim.signature))
        .detail("StringToSignBytes", spaced_hex(string_to_sign.as_bytes()))
        .detail("CanonicalRequest", String::from_utf8_lossy(canonical))
        .detail("CanonicalRequestBytes", spaced_hex(canonical))
}

#[cfg(test)]
mod tests;
