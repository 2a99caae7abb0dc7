//! Limits on bytes per second for each kind of work: uploads, responses, copies, reductions and restores.

use std::pin::pin;

use cairn_runtime::phases::{self, Phase};
use cairn_s3::operations::Operation;
use http::{HeaderMap, Method};
use http_body::Body;

use super::{Pace, RateClass, Rates};
use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::{BucketAccess, RequestCaller};
use crate::ops::{OperationContext, quota};
use crate::request_body::RequestBody;

/// Length up to which an upload relies on the cached quota of its bucket.
const SMALL_UPLOAD_LEN: u64 = 1 << 20;

/// Bytes of an upload that the buffers of two sockets can hold. Linux gives the sender up to 4 MiB.
const BUFFERED_LEN: u64 = 8 << 20;

/// Length up to which a listing is never rejected. It then takes no more memory than the buffers of its connection.
const SHORT_LISTING_LEN: u64 = 16 << 10;

impl Gateway {
    /// Returns the pace of a response's body; `None` if no limit on bytes per second applies.
    pub(crate) fn response_pace(
        &self,
        caller: &RequestCaller,
        access: Option<&BucketAccess>,
    ) -> Option<Pace> {
        let pace = self.limits.pace(&self.rates(caller, access));
        pace.filter(|_| caller.rate_class() == RateClass::Data)
    }

    /// Admits a read or a copy of an object's bytes. Returns its pace; `None` if no limit on bytes per second applies.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn admit_transfer(
        &self,
        access: &BucketAccess,
        source: Option<&BucketAccess>,
    ) -> Result<Option<Pace>, ApiError> {
        let rates = self.rates(access.caller(), Some(access));
        let rates = rates.and(source.map_or_default(BucketAccess::charged_rates));
        self.admit_at(&rates).await
    }

    /// Waits until a reduction may read `len` bytes. Its response cannot begin earlier, so it queues like an upload.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn admit_reduction(
        &self,
        access: &BucketAccess,
        len: u64,
    ) -> Result<(), ApiError> {
        if len > 0
            && let Some(pace) = self.admit_transfer(access, None).await?
        {
            let paid_len = self.queue(&pace, len, 1).await?;
            pace.wait_for(len - paid_len).await;
        }
        Ok(())
    }

    /// Waits until a restore may fetch `len` bytes. It queues like an upload, because its response cannot keep the
    /// connection alive. A restore that is too large for the rate alone is admitted with the tokens so far.
    ///
    /// # Errors
    /// `SlowDown`, or the request is denied meanwhile.
    pub(crate) async fn admit_restore(
        &self,
        context: OperationContext<'_>,
        len: u64,
    ) -> Result<(), ApiError> {
        if let Some(pace) = self.admit_transfer(context.bucket_access()?, None).await? {
            let turn = pin!(self.queue(&pace, len, attempt(&context.parts.headers)));
            context.recheck().during(turn).await?;
        }
        Ok(())
    }

    /// Admits a response of `len` bytes like a download if it is a long listing, because all of it stays in memory while
    /// it is slowed down. The operator's listings are never rejected.
    ///
    /// # Errors
    /// `SlowDown`.
    pub(crate) async fn admit_listing(
        &self,
        context: OperationContext<'_>,
        len: u64,
    ) -> Result<(), ApiError> {
        let caller = &context.authorized.caller;
        if context.parts.method == Method::GET
            && context.route.operation != Operation::GetObject
            && len > SHORT_LISTING_LEN
            && caller.rate_class() == RateClass::Data
            && !caller.acts_for_cluster_root()
        {
            let access = context.authorized.bucket.as_deref();
            self.admit_at(&self.rates(caller, access)).await?;
        }
        Ok(())
    }

    /// Subjects the rest of a request's body to the limits on bytes per second. Waits for the tokens of all bytes that
    /// can lie in buffers, so that the response follows soon after the client has sent its last byte.
    ///
    /// # Errors
    /// `SlowDown`, `QuotaExceeded`, or the request is denied meanwhile.
    pub(crate) async fn admit_upload(
        &self,
        context: OperationContext<'_>,
        body: &mut RequestBody,
    ) -> Result<(), ApiError> {
        let caller = &context.authorized.caller;
        if body.is_end_stream() || caller.rate_class() == RateClass::Administration {
            return Ok(());
        }
        let sent_len = body.size_hint().upper();
        let of_bucket = match &context.authorized.bucket {
            Some(access) if sent_len.is_some_and(|len| len <= SMALL_UPLOAD_LEN) => {
                access.charged_rates()
            }
            // Boxed to keep the futures of requests small.
            Some(access) => Box::pin(access.recent_rates()).await,
            None => Rates::default(),
        };
        let rates = self.rates(caller, None).and(of_bucket);
        let Some(mut pace) = self.admit_at(&rates).await? else {
            return Ok(());
        };
        let headers = &context.parts.headers;
        let len = sent_len.or_else(|| decoded_len(headers)).unwrap_or(0);
        let buffered_len = len.min(BUFFERED_LEN);
        let queued = Box::pin(async {
            quota::check_declared_len(context).await?;
            let turn = pin!(self.queue(&pace, buffered_len, attempt(headers)));
            context.recheck().during(turn).await
        });
        let paid_len = queued.await?;
        pace.set_paid(paid_len, len);
        body.slow_down(pace);
        Ok(())
    }

    /// Returns the pace for `rates`, unless so many transfers run that a further one would make them time out.
    async fn admit_at(&self, rates: &Rates) -> Result<Option<Pace>, ApiError> {
        let Some(pace) = self.limits.pace(rates) else {
            return Ok(None);
        };
        let overloaded = pace.limits().iter().find(|limit| limit.is_overloaded());
        if let Some(limit) = overloaded {
            return Err(Box::pin(self.limits.reject(limit.subject())).await.into());
        }
        Ok(Some(pace))
    }

    /// Waits for the turn of `len` bytes, and returns the number of tokens that were taken. Cancel safe.
    async fn queue(&self, pace: &Pace, len: u64, attempt: usize) -> Result<u64, ApiError> {
        let _queued = phases::wait(Phase::Client);
        let Some(taken) = pace.take_in_turn(len, attempt).await else {
            let subject = pace.lowest_limit().subject();
            return Err(self.limits.reject(subject).await.into());
        };
        Ok(taken)
    }
}

/// Returns the length that an aws-chunked body declares.
fn decoded_len(headers: &HeaderMap) -> Option<u64> {
    let value = headers.get("x-amz-decoded-content-length")?;
    value.to_str().ok()?.parse().ok()
}

/// Returns the number of the attempt from a header such as `amz-sdk-request: attempt=2; max=3`; 1 without it.
pub(super) fn attempt(headers: &HeaderMap) -> usize {
    let value = headers.get("amz-sdk-request");
    let text = value.and_then(|value| value.to_str().ok());
    let mut fields = text.unwrap_or_default().split(';');
    let number = fields.find_map(|field| field.trim().strip_prefix("attempt=")?.parse().ok());
    number.unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_is_the_first_unless_an_sdk_names_another() {
        assert_eq!(attempt(&HeaderMap::new()), 1);
        for (text, expected) in [
            ("attempt=2; max=3", 2),
            ("ttl=20270101T000000Z; attempt=3; max=5", 3),
            ("attempt=-1", 1),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("amz-sdk-request", text.parse().unwrap());
            assert_eq!(attempt(&headers), expected);
        }
    }
}
