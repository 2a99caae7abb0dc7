//! Receives the body of a request, and authenticates its caller: by HTTP Basic, by Signature Version 4, or as
//! anonymous.
//!
//! Unlike in S3, the body is received first, because a signature may cover it without declaring its hash. The
//! body names the object, so credentials that do not cover the body are valid for all objects of their owner.

use bytes::Bytes;
use cairn_engine::budget::Reservation;
use cairn_s3::auth::{BasicClaim, SignatureVersion, session_token};
use cairn_s3::body::{BodyDeclaration, PayloadForm, VerifiedBody};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::operations::Operation;
use cairn_s3::query::Query;
use cairn_s3::unsupported;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http_body::Body;
use sha2::{Digest, Sha256};

use super::error::ActiveStorageError;
use crate::api_error::ApiError;
use crate::authenticate::{Authenticated, S3_SERVICE};
use crate::origin::{Encryption, RequestOrigin};
use crate::rate_limit::RateClass;
use crate::request_body::RequestBody;
use crate::{Gateway, document_body};

/// Maximum length of a request's body, the same as in the reference server.
const BODY_LEN_MAX: usize = 2 * 1024 * 1024;

const BASIC_NEEDS_TLS: &str =
    "HTTP Basic authentication sends the secret key, and is refused without TLS.";

const UNSIGNED_BODY_NEEDS_TLS: &str =
    "A signature that does not cover the body is refused without TLS.";

const TLS_REMEDIES: &str = "Use HTTPS (s3.tls_certificate_file, or a proxy in s3.trusted_proxies), sign the \
    request and its body with Signature Version 4, or set active_storage.allow_basic_without_tls = true.";

const PRESIGNED_IS_REFUSED: &str = "Presigned URLs are not accepted, because they do not cover the body, \
    which names the object. Sign the request in its Authorization header.";

impl Gateway {
    /// Returns the caller, the verified body, and the memory for parsing the body.
    ///
    /// # Errors
    /// Status 401 for wrong or malformed credentials, 400 for a body that is too long or is not the signed
    /// one, 503 if memory or metadata are unavailable.
    pub(super) async fn receive_authenticated(
        &self,
        parts: &Parts,
        body: RequestBody,
        origin: RequestOrigin,
    ) -> Result<(Authenticated, Bytes, Reservation), ActiveStorageError> {
        let sent_len = body.size_hint().exact();
        let receiving = document_body::receive(self, &self.documents, body, sent_len, BODY_LEN_MAX);
        let (body, memory) = receiving.await?;
        let caller = self.verify_caller(parts, &body, origin).await;
        let (verified, signer) = caller.map_err(ActiveStorageError::unauthenticated)?;
        unsupported::refuse(parts, &Query::default())?;

        let dialect = self.config.compatibility.dialect();
        let declaration =
            BodyDeclaration::parse(Operation::GetObject, &parts.headers, &verified, dialect)?;
        let mut body = VerifiedBody::new(document_body::frames(body), declaration, &verified, None);
        let json = body.read_document(BODY_LEN_MAX).await;
        Ok(((verified, signer), json.map_err(S3Error::from)?, memory))
    }

    async fn verify_caller(
        &self,
        parts: &Parts,
        body: &Bytes,
        origin: RequestOrigin,
    ) -> Result<Authenticated, ApiError> {
        if parts.uri.query().is_some_and(|query| !query.is_empty()) {
            return Err(S3Error::with_message(Code::AccessDenied, PRESIGNED_IS_REFUSED).into());
        }
        if let Some(claim) = BasicClaim::parse(&parts.headers)? {
            self.require_tls(origin, BASIC_NEEDS_TLS)?;
            let query = Query::default();
            let key = Some(claim.access_key());
            let token = session_token(&parts.headers, &query)?;
            let verify = |credential| claim.verify(credential);
            return self
                .verify_signer(parts, S3_SERVICE, RateClass::Data, (key, token), verify)
                .await;
        }
        let (verified, signer) = self.verify_signature(parts, body).await?;
        let payload = verified.payload();
        let covers_body = matches!(payload, PayloadForm::Signed(_)) || payload.has_signed_chunks();
        if verified.identity().is_some() && !covers_body {
            self.require_tls(origin, UNSIGNED_BODY_NEEDS_TLS)?;
        }
        Ok((verified, signer))
    }

    /// Rejects credentials that an eavesdropper could use for other objects, unless the settings allow them.
    fn require_tls(&self, origin: RequestOrigin, problem: &str) -> Result<(), S3Error> {
        let is_plain = origin.encryption == Encryption::Plain;
        if is_plain && !self.config.active_storage.allows_basic_without_tls {
            let message = format!("{problem} {TLS_REMEDIES}");
            return Err(S3Error::with_message(Code::AccessDenied, message));
        }
        Ok(())
    }

    /// Verifies a signature in the headers. Without one, the caller is anonymous.
    async fn verify_signature(
        &self,
        parts: &Parts,
        body: &Bytes,
    ) -> Result<Authenticated, ApiError> {
        let headers = &parts.headers;
        let mut body_sha256 = None;
        if headers.contains_key(AUTHORIZATION) && !headers.contains_key("x-amz-content-sha256") {
            let hashing = self.process_document(body.clone(), |body| Sha256::digest(body).into());
            body_sha256 = Some(hashing.await);
        }
        let query = Query::default();
        let claim = (self.authenticator).parse_claim_with_body(parts, &query, body_sha256)?;
        let (verified, signer) = self.verify_claim(parts, &claim, RateClass::Data).await?;
        let version = verified.signature_method().map(|method| method.version);
        if version == Some(SignatureVersion::Two) {
            let message = "Signature Version 2 does not cover the body. Sign with Version 4.";
            return Err(S3Error::with_message(Code::InvalidRequest, message).into());
        }
        Ok((verified, signer))
    }
}
