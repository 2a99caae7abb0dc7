//! Authentication of callers. New requests of all APIs and with all kinds of signatures go through
//! `Gateway::identify_signer`, so a revoked key or session is rejected everywhere.

use std::sync::Arc;

use cairn_identity::{LookupError, Signer};
use cairn_identity_api::sts::SessionCheckError;
use cairn_policy::{Credential, Identity};
use cairn_s3::auth::{RequestClaim, Verified};
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::form::Fields;
use cairn_s3::query::Query;
use http::request::Parts;

use crate::api_error::{ApiError, UnavailableReason};
use crate::local_call::{Continuation, ReplicationCredential};
use crate::rate_limit::RateClass;
use crate::request_log::note;
use crate::{Gateway, Identities};

/// Name of S3 in the record of a key's last use.
pub(crate) const S3_SERVICE: &str = "s3";

/// Verified request with its signer, which anonymous requests and those of replication lack.
pub(crate) type Authenticated = (Verified, Option<Arc<Signer>>);

impl Gateway {
    /// Authenticates the caller of a request by the signature in its headers or query. Without a signature,
    /// the caller is anonymous.
    pub(crate) async fn authenticate(
        &self,
        parts: &Parts,
        query: &Query,
        class: RateClass,
    ) -> Result<Authenticated, ApiError> {
        let claim = self.authenticator.parse_claim(parts, query)?;
        if let Some(ReplicationCredential(credential)) = parts.extensions.get() {
            let credential = Some(credential.clone());
            let now = self.clock.now();
            let verified = self.authenticator.verify_claim(&claim, credential, now);
            return Ok((verified.inspect(note::caller)?, None));
        }
        if let Some(Continuation(signer)) = parts.extensions.get() {
            // Boxed to keep the futures of requests small.
            return Box::pin(self.verify_continuation(parts, &claim, signer, class)).await;
        }
        self.verify_claim(parts, &claim, class).await
    }

    /// Verifies the signature of a call that is part of a running request of `signer`.
    async fn verify_continuation(
        &self,
        parts: &Parts,
        claim: &RequestClaim<'_>,
        signer: &Arc<Signer>,
        class: RateClass,
    ) -> Result<Authenticated, ApiError> {
        let credential = Some(Credential {
            secret: signer.credential.secret.clone(),
            identity: self.identities.running_identity(signer).await?,
        });
        note::access_key(claim.access_key().unwrap_or_default());
        let now = self.clock.now();
        let verified = self.authenticator.verify_claim(claim, credential, now)?;
        note::caller(&verified);
        self.charge_signer(parts, signer, class).await?;
        Ok((verified, Some(Arc::clone(signer))))
    }

    /// Verifies a parsed signature for S3.
    pub(crate) async fn verify_claim(
        &self,
        parts: &Parts,
        claim: &RequestClaim<'_>,
        class: RateClass,
    ) -> Result<Authenticated, ApiError> {
        let now = self.clock.now();
        let verify = |credential| self.authenticator.verify_claim(claim, credential, now);
        let key = claim.access_key();
        let token = claim.session_token();
        self.verify_signer(parts, S3_SERVICE, class, (key, token), verify)
            .await
    }

    /// Authenticates the caller of a form upload by the signature in its fields. Without a signature, the
    /// caller is anonymous.
    pub(crate) async fn authenticate_form(
        &self,
        parts: &Parts,
        fields: &Fields,
    ) -> Result<Authenticated, ApiError> {
        let claim = self.authenticator.parse_form_claim(fields)?;
        let verify = |credential| self.authenticator.verify_form_claim(&claim, credential);
        let key = claim.access_key();
        let token = claim.session_token();
        self.verify_signer(parts, S3_SERVICE, RateClass::Data, (key, token), verify)
            .await
    }

    /// Runs `identify_signer`, and counts a verified request toward the request rate of its account.
    ///
    /// # Errors
    /// Those of `identify_signer`, or `SlowDown`.
    pub(crate) async fn verify_signer(
        &self,
        parts: &Parts,
        service: &'static str,
        class: RateClass,
        keys: (Option<&str>, Option<&str>),
        verify: impl FnOnce(Option<Credential>) -> Result<Verified, S3Error>,
    ) -> Result<Authenticated, ApiError> {
        let (verified, signer) = self.identify_signer(parts, service, keys, verify).await?;
        if let Some(signer) = &signer {
            self.charge_signer(parts, signer, class).await?;
        }
        Ok((verified, signer))
    }

    /// Looks up an access key with its session token, and calls `verify` with the credential, or with `None`
    /// if the key is absent or unknown. Only a verified request counts as a use of the key. `charge_signer` must follow.
    ///
    /// # Errors
    /// Those of `verify`; `AccessDenied`, `InvalidToken`, `ExpiredToken`; or the identities are unavailable.
    pub(crate) async fn identify_signer(
        &self,
        parts: &Parts,
        service: &'static str,
        (access_key, token): (Option<&str>, Option<&str>),
        verify: impl FnOnce(Option<Credential>) -> Result<Verified, S3Error>,
    ) -> Result<Authenticated, ApiError> {
        let Some(access_key) = access_key else {
            return Ok((verify(None)?, None));
        };
        let signer = match self.identities.service.signer(access_key, token).await {
            Ok(signer) => signer,
            Err(LookupError::UnknownKey) => return Ok((verify(None)?, None)),
            Err(error) => return Err(rejection(error)),
        };
        note::access_key(access_key);
        let verified = verify(Some(signer.credential.clone()))?;
        note::caller(&verified);
        self.check_key_reach(parts, &signer).await?;
        if !self.identities.is_confirmed(&signer).await? {
            return Err(Code::InvalidToken.into());
        }
        self.identities.service.record_use(&signer, service);
        Ok((verified, Some(signer)))
    }

    /// Looks up an access key with its session token. Returns `None` if requests signed with them are rejected.
    ///
    /// # Errors
    /// The identities are unavailable.
    pub async fn signer(
        &self,
        access_key: &str,
        token: Option<&str>,
    ) -> Result<Option<Arc<Signer>>, ApiError> {
        match self.identities.service.signer(access_key, token).await {
            Ok(signer) => Ok(self
                .identities
                .is_confirmed(&signer)
                .await?
                .then_some(signer)),
            Err(
                LookupError::UnknownKey | LookupError::InvalidToken | LookupError::ExpiredToken,
            ) => Ok(None),
            Err(LookupError::Failed(error)) => Err(error.into()),
        }
    }
}

impl Identities {
    /// Looks up the signer of a request that is still open, as for a new request.
    ///
    /// # Errors
    /// `InvalidAccessKeyId`, `InvalidToken` or `ExpiredToken`; or the identities are unavailable.
    pub(crate) async fn signer_again(&self, earlier: &Signer) -> Result<Arc<Signer>, ApiError> {
        let signer = self
            .service
            .signer_again(earlier)
            .await
            .map_err(rejection)?;
        self.reject_if_provider_refuses(&signer).await?;
        Ok(signer)
    }

    /// Returns the current identity of a request that is still open, also after the natural end of its key or
    /// session.
    ///
    /// # Errors
    /// `InvalidAccessKeyId` or `InvalidToken` after a revocation; or the identities are unavailable.
    pub(crate) async fn running_identity(
        &self,
        signer: &Signer,
    ) -> Result<Arc<Identity>, ApiError> {
        let found = self.service.running_identity(signer).await;
        let identity = found.map_err(rejection)?;
        self.reject_if_provider_refuses(signer).await?;
        Ok(identity)
    }

    /// Ignores an outage of the provider, which must not hide a change of the session's policies.
    async fn reject_if_provider_refuses(&self, signer: &Signer) -> Result<(), ApiError> {
        match self.is_confirmed(signer).await {
            Ok(false) => Err(Code::InvalidToken.into()),
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// Returns `false` if the signer is a session whose identity provider no longer admits its user.
    async fn is_confirmed(&self, signer: &Signer) -> Result<bool, ApiError> {
        if signer.federation().is_none() {
            return Ok(true);
        }
        // Boxed, so that a call of the provider does not enlarge the future of every request.
        match Box::pin(self.api.confirm_session(signer)).await {
            Ok(()) => Ok(true),
            Err(SessionCheckError::Ended) => Ok(false),
            Err(SessionCheckError::Unavailable) => {
                let cause = "the directory cannot confirm the user of a session";
                Err(ApiError::unavailable(
                    UnavailableReason::IdentityProvider,
                    &cause,
                ))
            }
        }
    }
}

fn rejection(error: LookupError) -> ApiError {
    match error {
        LookupError::UnknownKey => Code::InvalidAccessKeyId.into(),
        LookupError::InvalidToken => Code::InvalidToken.into(),
        LookupError::ExpiredToken => Code::ExpiredToken.into(),
        LookupError::Failed(error) => error.into(),
    }
}
