//! Decides whether a failed request is sent again, and after which pause.

use std::time::Duration;

use cairn_runtime::{Backoff, random};
use cairn_s3::date::parse_http_date;
use http::StatusCode;

use crate::{Cause, Response};

/// Pauses before the second and the third attempt after a transient failure.
const TRANSIENT_INTERVALS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(1)];

/// Pause before a request that has met a rate limit is sent again.
const RATE_LIMIT_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of pauses for rate limits per request. Dozens of concurrent callers get through at one request
/// per second.
const RATE_LIMIT_PAUSES_MAX: usize = 400;

/// Shortest pauses while a server throttles.
const THROTTLING_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(200), Duration::from_secs(8));

/// Sum of the pauses after which a throttled request fails.
const THROTTLING_TIMEOUT: Duration = Duration::from_secs(90);

/// Longest `Retry-After` that is awaited. After a longer one, the request fails at once, so that its job reports that.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(5);

tokio::task_local! {
    /// Set within [`promptly`].
    static IS_AWAITED: ();
}

/// Failures after which a [`Client`](crate::Client) repeats a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retries {
    /// Each request has one attempt.
    Never,
    /// Two more attempts without a response, or after 429 or a 5xx but 501. All requests must be safe to repeat.
    /// Streams are not repeated.
    Transient,
    /// Like `Transient`. While the server throttles, requests and the starts of streams are also repeated for 90 s,
    /// and no earlier than its `Retry-After` allows. See [`promptly`] for the exception.
    Patient,
    /// Further attempts for up to 200 s while a rate limit of Cairn rejects the request, which then has no effect.
    /// Streams are not repeated.
    RateLimits,
}

/// Failed attempts of one request.
pub(crate) struct Attempts {
    retries: Retries,
    /// Number of pauses that were not for throttling.
    pauses: usize,
    /// Sum of the pauses for throttling.
    throttled: Duration,
    backoff: Backoff,
}

/// Runs work that a person waits for, in which [`Retries::Patient`] acts like [`Retries::Transient`]. Such work shares
/// its clients with background work. Tasks that it spawns stay patient.
pub fn promptly<F: Future>(work: F) -> impl Future<Output = F::Output> {
    IS_AWAITED.scope((), work)
}

impl Attempts {
    pub(crate) fn new(retries: Retries) -> Self {
        let is_awaited = IS_AWAITED.try_with(|()| ()).is_ok();
        Self {
            retries: match retries {
                Retries::Patient if is_awaited => Retries::Transient,
                other => other,
            },
            pauses: 0,
            throttled: Duration::ZERO,
            backoff: THROTTLING_BACKOFF,
        }
    }

    /// Returns the pause before the next attempt, or `None` if `sent` is final.
    pub(crate) fn next_pause(&mut self, sent: &Result<Response, Cause>) -> Option<Duration> {
        let pause = match (self.retries, sent) {
            (Retries::Never, _) => None,
            (Retries::Patient, Ok(response)) if is_throttling(response) => {
                return self.pause_for_throttling(response);
            }
            (Retries::Transient | Retries::Patient, _) => {
                let pause = TRANSIENT_INTERVALS.get(self.pauses).copied();
                pause.filter(|_| is_transient(sent))
            }
            (Retries::RateLimits, _) => {
                let reason = sent.as_ref().ok()?.header("x-cairn-reason");
                (reason == Some("rate-limit") && self.pauses < RATE_LIMIT_PAUSES_MAX)
                    .then_some(RATE_LIMIT_INTERVAL)
            }
        }?;
        self.pauses += 1;
        Some(pause)
    }

    /// Like [`Self::next_pause`] for an upload or a download, which only throttling repeats.
    pub(crate) fn next_pause_of_stream(&mut self, cause: &Cause) -> Option<Duration> {
        let Cause::Rejected(rejection) = cause else {
            return None;
        };
        if self.retries != Retries::Patient || !is_throttling(&rejection.response) {
            return None;
        }
        self.pause_for_throttling(&rejection.response)
    }

    /// Whether an attempt that was repeated may have had an effect.
    pub(crate) fn has_unknown_outcome(&self) -> bool {
        self.retries != Retries::RateLimits && (self.pauses > 0 || !self.throttled.is_zero())
    }

    fn pause_for_throttling(&mut self, response: &Response) -> Option<Duration> {
        let requested = retry_after(response).unwrap_or_default();
        if self.throttled >= THROTTLING_TIMEOUT || requested > RETRY_AFTER_MAX {
            return None;
        }
        // Concurrent requests that were throttled together must not return together.
        let delay = self.backoff.next_delay();
        let pause = requested.max(delay) + delay * (random::u32() % 100) / 400;
        self.throttled += pause;
        Some(pause)
    }
}

/// Whether a server that works requests fewer requests. Any other 503 may come from the proxy of a dead server.
pub(crate) fn is_throttling(response: &Response) -> bool {
    if response.status != StatusCode::SERVICE_UNAVAILABLE {
        return response.status == StatusCode::TOO_MANY_REQUESTS;
    }
    if let Some(reason) = response.header("x-cairn-reason") {
        return matches!(reason, "rate-limit" | "busy");
    }
    // The response to HEAD has no code, and AWS has hardly any other 503.
    let kind = response.header("content-type");
    let lacks_code = response.body.is_empty() && kind == Some("application/xml");
    lacks_code
        || retry_after(response).is_some()
        || response.field("Code").as_deref() == Some("SlowDown")
}

/// Parses `Retry-After`, which has seconds or a time on the server's clock.
fn retry_after(response: &Response) -> Option<Duration> {
    let text = response.header("retry-after")?;
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let until_ms = parse_http_date(text)?.as_millis();
    let now_ms = parse_http_date(response.header("date")?)?.as_millis();
    Some(Duration::from_millis(until_ms.saturating_sub(now_ms)))
}

fn is_transient(sent: &Result<Response, Cause>) -> bool {
    match sent {
        Ok(Response { status, .. }) => {
            (status.is_server_error() && *status != StatusCode::NOT_IMPLEMENTED)
                || *status == StatusCode::TOO_MANY_REQUESTS
        }
        Err(Cause::EmptyKey | Cause::NotHttp(_) | Cause::Credentials(_)) => false,
        Err(_) => true,
    }
}
