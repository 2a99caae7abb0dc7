//! Rates of accounts and buckets: rejects requests beyond them, and slows transfers down.
//!
//! A request counts for its signer's account once its signature is verified. It counts for a bucket and for the
//! bucket's owner once the bucket has granted a permission. So nobody can use up a rate without credentials or rights.
//!
//! No rate rejects a request that can take access away: see `RateClass`.

mod batch;
mod byte_limit;
mod class;
mod limiter;
mod pace;
mod rates;
mod rejections;
mod reserve;
mod token_queue;
mod transfers;

use cairn_identity::{Signer, managed};
use cairn_policy::{CanonicalId, Identity};
use cairn_runtime::Tasks;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use futures::{FutureExt, TryFutureExt};
use http::HeaderMap;
use http::request::Parts;

use self::batch::BatchSender;
pub(crate) use self::class::RateClass;
use self::limiter::RateError;
pub(crate) use self::limiter::RateLimiter;
pub(crate) use self::pace::Pace;
pub(crate) use self::rates::Rates;
use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::{BucketAccess, RequestCaller};
use crate::listen::{Holder, NoPlace};
use crate::ops::OperationContext;
use crate::origin::RequestOrigin;
use crate::request_log;

impl Gateway {
    /// Starts the task without which the rates of accounts do not apply.
    pub fn watch_limits(&self, tasks: &Tasks) {
        self.limits.watch(tasks);
    }

    /// Counts a request toward the rate of the account that has signed it, and of the signer's namespace of Kubernetes.
    /// Before that, waits for a place among the connections.
    ///
    /// # Errors
    /// `SlowDown`, the key or session is revoked during the wait, or the metadata is unavailable.
    pub(crate) async fn charge_signer(
        &self,
        parts: &Parts,
        signer: &Signer,
        class: RateClass,
    ) -> Result<(), ApiError> {
        let owner = owner_of(&signer.credential.identity);
        let holder = Holder::of_signer(&owner, &signer.claimant());
        if take_place(holder, class).await? {
            let identity = self.identities.running_identity(signer).boxed().await?;
            // The retry is authorized with the changed rights.
            if identity != signer.credential.identity {
                return Err(RateError::Exceeded.into());
            }
        }
        let rates = self.limits.rates_of_signer(Some(signer));
        if rates.is_empty() {
            return Ok(());
        }
        let client = (parts.extensions.get::<RequestOrigin>()).and_then(|origin| origin.client);
        Ok(self
            .limits
            .charge(&rates, class, Some(signer), client)
            .await?)
    }

    /// Counts `count` further requests for one that does the work of many, and waits until they are within the rates.
    ///
    /// # Errors
    /// `SlowDown`, or the request is denied meanwhile.
    pub(crate) async fn charge_further(
        &self,
        context: OperationContext<'_>,
        count: u64,
    ) -> Result<(), ApiError> {
        let access = context.bucket_access()?;
        let rates = self.rates(access.caller(), Some(access));
        if rates.is_empty() {
            return Ok(());
        }
        let attempt = transfers::attempt(&context.parts.headers);
        let sender = BatchSender::of(access);
        let turn = batch::admit(&self.limits, &rates, sender, count, attempt);
        context
            .recheck()
            .during(turn.err_into::<ApiError>().boxed())
            .await
    }

    /// Returns all rates toward which a request has been counted.
    fn rates(&self, caller: &RequestCaller, access: Option<&BucketAccess>) -> Rates {
        let of_signer = self.limits.rates_of_signer(caller.signer.as_deref());
        of_signer.and(access.map_or_default(BucketAccess::charged_rates))
    }
}

/// Waits until the current request may start within the limit on connections. Returns whether it has waited, so
/// that its rights may have ended meanwhile.
///
/// # Errors
/// `SlowDown`.
pub(crate) async fn take_place(holder: Holder, class: RateClass) -> Result<bool, ApiError> {
    let Some(connection) = request_log::claim_connection() else {
        return Ok(false);
    };
    let admitted = connection.admit(holder, class).await;
    admitted.map_err(|NoPlace| RateError::Exceeded.into())
}

/// Whether an SDK has marked the request as a retry.
pub(crate) fn is_retry(headers: &HeaderMap) -> bool {
    transfers::attempt(headers) > 1
}

/// Returns the namespace of Kubernetes that a caller acts for, or else the caller's account or standalone user.
pub(crate) fn owner_of(caller: &Identity) -> CanonicalId {
    managed::charged_owner(caller).unwrap_or_else(|| caller.id.clone())
}

impl From<RateError> for ApiError {
    fn from(error: RateError) -> Self {
        let reason = UnavailableReason::RateLimit;
        match error {
            RateError::Exceeded => Self {
                reason: Some(reason),
                ..S3Error::new(Code::SlowDown)
                    .detail("Reason", reason.name())
                    .into()
            },
            RateError::Unavailable(error) => error.into(),
        }
    }
}
