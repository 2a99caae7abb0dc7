//! Rejection of requests beyond the rate of an account or a bucket.
//!
//! An account is charged once its signature is verified, and a bucket once it has granted a permission. So
//! nobody can use up a rate without credentials or rights.

mod limiter;

use cairn_identity::managed;
use cairn_policy::Identity;
use cairn_runtime::Tasks;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;

use self::limiter::RateError;
pub(crate) use self::limiter::RateLimiter;
use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason};

impl Gateway {
    /// Starts the task without which the rates of accounts do not apply.
    pub fn watch_limits(&self, tasks: &Tasks) {
        self.limits.watch(tasks);
    }

    /// Counts a request toward the rate of the account that has signed it, and of the signer's namespace of Kubernetes.
    ///
    /// # Errors
    /// `SlowDown`, or the metadata is unavailable.
    pub(crate) async fn charge_account(&self, signer: Option<&Identity>) -> Result<(), ApiError> {
        let Some(signer) = signer else {
            return Ok(());
        };
        // First, so that a namespace beyond its rate takes nothing from the account that all namespaces share.
        if let Some(owner) = managed::charged_owner(signer) {
            self.limits.charge_account(&owner).await?;
        }
        Ok(self.limits.charge_account(&signer.id).await?)
    }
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
