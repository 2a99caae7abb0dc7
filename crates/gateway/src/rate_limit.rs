//! Rates of accounts and buckets: rejects requests beyond them, and slows transfers down.
//!
//! An account is charged once its signature is verified, and a bucket once it has granted a permission. So
//! nobody can use up a rate without credentials or rights.

mod byte_limit;
mod limiter;
mod pace;
mod rejections;

use cairn_identity::managed;
use cairn_policy::Identity;
use cairn_runtime::Tasks;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_types::id::BucketId;
use cairn_types::settings::Quota;
use http_body::Body;

use self::limiter::RateError;
pub(crate) use self::limiter::RateLimiter;
pub(crate) use self::pace::Pace;
use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::{AuthorizedRequest, BucketAccess, RequestCaller};
use crate::request_body::RequestBody;

/// Length up to which an upload relies on the cached quota of its bucket.
const SMALL_UPLOAD_LEN: u64 = 1 << 20;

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

    /// Returns the pace of a response's body; `None` if no limit on bytes per second applies.
    pub(crate) fn response_pace(
        &self,
        caller: &RequestCaller,
        access: Option<&BucketAccess>,
    ) -> Option<Pace> {
        let bucket = access.and_then(BucketAccess::charged_quota);
        self.pace(caller, bucket)
    }

    /// Subjects the rest of a request's body to the limits on bytes per second.
    pub(crate) async fn pace_upload(&self, authorized: &AuthorizedRequest, body: &mut RequestBody) {
        if body.is_end_stream() {
            return;
        }
        let is_small = (body.size_hint().upper()).is_some_and(|len| len <= SMALL_UPLOAD_LEN);
        let bucket = match &authorized.bucket {
            Some(access) if is_small => access.charged_quota(),
            // Boxed to keep the futures of requests small.
            Some(access) => Box::pin(access.recent_quota()).await,
            None => None,
        };
        if let Some(pace) = self.pace(&authorized.caller, bucket) {
            body.slow_down(pace);
        }
    }

    /// Returns the pace for the owners that `charge_account` has charged, and for a bucket.
    fn pace(&self, caller: &RequestCaller, bucket: Option<(BucketId, Quota)>) -> Option<Pace> {
        let signer = caller.signer.as_ref();
        let signer = signer.map(|signer| &*signer.credential.identity);
        let namespace = signer.and_then(managed::charged_owner);
        let owners = signer.map(|signer| &signer.id).into_iter();
        self.limits.pace(owners.chain(namespace.as_ref()), bucket)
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
