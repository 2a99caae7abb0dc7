//! Token buckets for the limits on requests and bytes per second. The leader of the root group keeps them in memory.

use std::collections::HashMap;
use std::num::NonZeroU64;
use std::time::Duration;

use cairn_rpc::proto::meta::{TakeTokensRequest, TakeTokensResponse};
use cairn_runtime::Mutex;
use tonic::Status;

/// Time in which an empty token bucket becomes full.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum length of the name of a limit in bytes.
const NAME_LEN_MAX: usize = 512;

/// Token buckets of all limits. Those that have been full for a second take no memory.
#[derive(Default)]
pub(super) struct TokenBuckets(Mutex<Levels>);

#[derive(Default)]
struct Levels {
    /// Time at which each token bucket will be full again, on the monotonic clock.
    full_at: HashMap<String, Duration>,
    pruned_at: Duration,
}

impl TokenBuckets {
    /// Takes as many of the requested tokens as there are at `now`. A request that may borrow gets up to one
    /// second's worth in any case.
    pub(super) fn take(
        &self,
        request: TakeTokensRequest,
        now: Duration,
    ) -> Result<TakeTokensResponse, Status> {
        let rate = NonZeroU64::new(request.per_second)
            .filter(|_| request.limit.len() <= NAME_LEN_MAX)
            .ok_or_else(|| Status::invalid_argument("per_second is 0, or limit is too long"))?;
        let rate = u128::from(rate.get());
        let second = REFILL_INTERVAL.as_nanos();
        let time_for = |tokens: u64| {
            let nanos = (u128::from(tokens) * second).div_ceil(rate);
            Duration::from_nanos(u64::try_from(nanos).expect("at most one second"))
        };
        let mut levels = self.0.lock();
        if now >= levels.pruned_at + REFILL_INTERVAL {
            levels.full_at.retain(|_, full_at| *full_at > now);
            levels.pruned_at = now;
        }
        let full_at = levels.full_at.entry(request.limit).or_default();
        *full_at = now.max(*full_at);
        let refilled = (now + REFILL_INTERVAL).saturating_sub(*full_at);
        let available = if request.may_borrow {
            request.per_second
        } else {
            u64::try_from(refilled.as_nanos() * rate / second).expect("at most the rate")
        };
        let granted = request.count.min(available);
        *full_at += time_for(granted);
        let wait = (*full_at + time_for(1)).saturating_sub(now + REFILL_INTERVAL);
        Ok(TakeTokensResponse {
            granted,
            wait_ms: cairn_runtime::millis(wait),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_come_at_the_rate_and_accumulate_for_one_second() {
        let buckets = TokenBuckets::default();
        for (at_ms, limit, count, granted, wait_ms) in [
            (0, "a", 4, 4, 0),
            (0, "a", 100, 6, 100),
            (0, "b", 1, 1, 0),
            (99, "a", 1, 0, 1),
            (250, "a", 100, 2, 50),
            (1_000, "a", 100, 8, 100),
            (60_000, "a", 100, 10, 100),
        ] {
            let request = TakeTokensRequest {
                limit: limit.to_owned(),
                per_second: 10,
                count,
                may_borrow: false,
            };
            let taken = buckets.take(request, Duration::from_millis(at_ms)).unwrap();
            assert_eq!(taken, TakeTokensResponse { granted, wait_ms }, "{at_ms}");
        }
        assert_eq!(buckets.0.lock().full_at.len(), 1);
        assert!(
            buckets
                .take(TakeTokensRequest::default(), Duration::ZERO)
                .is_err()
        );
    }

    #[test]
    fn borrowers_wait_in_the_order_of_their_calls() {
        let buckets = TokenBuckets::default();
        let rate = 10 << 30;
        for (at_ms, count, granted, wait_ms) in [
            (0, rate / 2, rate / 2, 0),
            (0, rate, rate, 500),
            (100, u64::MAX, rate, 1_400),
            (1_200, rate / 2, rate / 2, 800),
            (60_000, rate, rate, 0),
        ] {
            let request = TakeTokensRequest {
                limit: "a".to_owned(),
                per_second: rate,
                count,
                may_borrow: true,
            };
            let taken = buckets.take(request, Duration::from_millis(at_ms)).unwrap();
            assert_eq!(taken, TakeTokensResponse { granted, wait_ms }, "{at_ms}");
        }
    }
}
