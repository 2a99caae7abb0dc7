//! Renews Vault's token, and finds out when it ends.

use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::millis;
use http::{HeaderValue, StatusCode};
use serde_json::{Value, json};

use super::{CALL_TIMEOUT, Vault};

/// Interval at which the file is read, to notice a new token.
const FILE_INTERVAL: Duration = Duration::from_secs(2);

/// Longest time between two renewals. Renewing this often leaves almost the whole period for a downtime.
const RENEWAL_INTERVAL: Duration = Duration::from_mins(10);

/// Pause after a failed call.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// A token is expiring in this last fraction of its life. Vault's agent replaces its tokens before that.
const EXPIRING_DIVISOR: u32 = 10;

/// Reason why an operator has to replace Vault's token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenTrouble {
    /// The token ends after this time, and could not be prolonged.
    Expiring(Duration),
    /// The token has expired or was revoked.
    Rejected,
    /// The file with the token cannot be read.
    Unreadable,
}

/// Knowledge about one token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lease {
    /// Vault has not replied yet, or the token may not look itself up.
    Unknown,
    Endless,
    Until {
        /// End in milliseconds since 1970.
        end_ms: u64,
        /// Time for which the token was issued.
        lifetime: Duration,
    },
    Rejected,
}

/// Token that was read last, and the state of its renewal.
struct Renewal {
    token: Option<HeaderValue>,
    lease: Lease,
    /// Time of the next renewal, on the monotonic clock.
    due: Duration,
    has_failed: bool,
}

impl Vault {
    /// Renews the token that is in the file, and reports its state. Runs forever.
    pub(crate) async fn keep_token(&self, report: &(dyn Fn(Option<TokenTrouble>) + Send + Sync)) {
        let renewal = Renewal {
            token: None,
            lease: Lease::Unknown,
            due: Duration::ZERO,
            has_failed: false,
        };
        let job = Job::new(
            "renew the token for Vault",
            Interval::ScaledBeat(FILE_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .at_once();
        job.repeat((self, report, renewal), |(vault, report, renewal), _| {
            Box::pin(async move {
                let token = vault.token().await;
                let token = token.inspect_err(|_| report(Some(TokenTrouble::Unreadable)))?;
                vault.renew_if_due(renewal, token).await;
                report(renewal.lease.trouble(vault.clock.now().as_millis()));
                if renewal.has_failed {
                    return Err("Vault does not look the token up".into());
                }
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    async fn renew_if_due(&self, renewal: &mut Renewal, token: HeaderValue) {
        if renewal.token.as_ref() != Some(&token) {
            renewal.lease = Lease::Unknown;
            renewal.due = Duration::ZERO;
        }
        if self.clock.monotonic() >= renewal.due {
            let renewed = self.renew(&token, renewal.lease).await;
            renewal.has_failed = renewed.is_none();
            renewal.lease = renewed.unwrap_or(renewal.lease);
            let pause = renewal
                .lease
                .pause(renewed.is_some(), self.clock.now().as_millis());
            renewal.due = self.clock.monotonic() + pause;
        }
        renewal.token = Some(token);
    }

    /// Looks the token up, and renews it if it is renewable. Returns `None` if Vault fails.
    async fn renew(&self, token: &HeaderValue, before: Lease) -> Option<Lease> {
        let (status, found) = self.call_for_token("lookup-self", token, None).await?;
        if status == StatusCode::FORBIDDEN {
            return Some(before.after_refusal(&found));
        }
        let mut left = seconds(&found, "/data/ttl")?;
        let lifetime = seconds(&found, "/data/creation_ttl")?;
        if found
            .pointer("/data/expire_time")
            .is_none_or(Value::is_null)
        {
            return Some(Lease::Endless);
        }
        if found.pointer("/data/renewable") == Some(&Value::Bool(true)) {
            let body = json!({});
            let renewed = self.call_for_token("renew-self", token, Some(&body)).await;
            let granted = renewed.and_then(|(_, reply)| seconds(&reply, "/auth/lease_duration"));
            left = granted.unwrap_or(left);
        }
        let end_ms = self.clock.now().as_millis().saturating_add(millis(left));
        Some(Lease::Until { end_ms, lifetime })
    }

    async fn call_for_token(
        &self,
        endpoint: &str,
        token: &HeaderValue,
        body: Option<&Value>,
    ) -> Option<(StatusCode, Value)> {
        let path = format!("/v1/auth/token/{endpoint}");
        let sent = tokio::time::timeout(CALL_TIMEOUT, self.send(&path, token, body)).await;
        let response = sent.ok()?.ok()?;
        let reply = serde_json::from_slice(response.body()).ok()?;
        Some((response.status(), reply))
    }
}

impl Lease {
    /// Interprets a refused lookup. A valid token without Vault's policy `default` is refused too, and only
    /// newer releases of Vault name the reason.
    fn after_refusal(self, reply: &Value) -> Self {
        if self == Self::Unknown && !reply.to_string().contains("invalid token") {
            Self::Unknown
        } else {
            Self::Rejected
        }
    }

    /// Returns the time until the next renewal.
    fn pause(self, has_replied: bool, now_ms: u64) -> Duration {
        let longest = if has_replied && self != Self::Rejected {
            RENEWAL_INTERVAL
        } else {
            RETRY_INTERVAL
        };
        match self {
            Self::Until { end_ms, .. } if end_ms > now_ms => {
                longest.min(Duration::from_millis((end_ms - now_ms) / 3))
            }
            Self::Until { .. } => Duration::ZERO,
            Self::Unknown | Self::Endless | Self::Rejected => longest,
        }
    }

    fn trouble(self, now_ms: u64) -> Option<TokenTrouble> {
        match self {
            Self::Unknown | Self::Endless => None,
            Self::Rejected => Some(TokenTrouble::Rejected),
            Self::Until { end_ms, lifetime } => {
                let left = Duration::from_millis(end_ms.saturating_sub(now_ms));
                (left < lifetime / EXPIRING_DIVISOR).then_some(TokenTrouble::Expiring(left))
            }
        }
    }
}

fn seconds(reply: &Value, pointer: &str) -> Option<Duration> {
    reply.pointer(pointer)?.as_u64().map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Lease = Lease::Until {
        end_ms: 60_000,
        lifetime: Duration::from_mins(1),
    };

    #[test]
    fn token_is_renewed_long_before_its_end_and_is_expiring_only_near_it() {
        assert_eq!(MINUTE.pause(true, 0), Duration::from_secs(20));
        assert_eq!(MINUTE.pause(false, 0), RETRY_INTERVAL);
        assert_eq!(MINUTE.trouble(50_000), None);
        let expiring = TokenTrouble::Expiring(Duration::from_secs(5));
        assert_eq!(MINUTE.trouble(55_000), Some(expiring));
        assert_eq!(Lease::Endless.trouble(u64::MAX), None);
    }

    #[test]
    fn token_that_may_not_look_itself_up_is_not_taken_for_an_expired_one() {
        let denied = json!({ "errors": ["permission denied"] });
        let invalid = json!({ "errors": ["* permission denied\n\t* invalid token"] });
        assert_eq!(Lease::Unknown.after_refusal(&denied), Lease::Unknown);
        assert_eq!(Lease::Unknown.after_refusal(&invalid), Lease::Rejected);
        assert_eq!(MINUTE.after_refusal(&denied), Lease::Rejected);
    }
}
