//! Fault injection: `cairn dev` makes selected requests fail on purpose, so that programs can test their error
//! handling.
//!
//! `Faults` holds the rules and selects at most one `Fault` for each request. The pipeline calls
//! `Fault::before_operation` and `Fault::after_operation`. Two faults take effect inside the operation:
//! uploads read their content through `cut::UploadCut`, and listings use `late_listing`.

pub(crate) mod cut;
pub(crate) mod late_listing;
mod rule;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use cairn_runtime::random;
use cairn_s3::operations::Operation;
use cairn_s3::route::RequestTarget;
use cairn_types::name::{BucketName, ObjectKey};
use http::{HeaderValue, Response};
use http_body::Body;
use http_body_util::BodyExt;

use crate::api_error::ApiError;
use crate::response_body::ResponseBody;
pub use rule::{Action, Rule, RuleError, Selectors};

/// Maximum number of rules that a file or a call may contain. Every request is compared with the rules one by
/// one.
pub const RULES_MAX: usize = 100;

/// Ordered list of the fault rules in force. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    rules: Arc<ArcSwap<Vec<Arc<ActiveRule>>>>,
}

/// Rule in force, with its counters.
#[derive(Debug)]
struct ActiveRule {
    rule: Rule,
    /// Position in the list of rules, starting at 1.
    number: usize,
    /// Seed for the rule's random choices.
    seed: u64,
    /// Number of requests whose operation, bucket and key matched the rule.
    matches: AtomicU64,
    /// Number of faults that were injected, plus those reserved for requests that are still running. This is
    /// the number that `times` limits.
    reserved: AtomicU64,
    /// Number of faults that were injected.
    hits: AtomicU64,
}

/// Fault that is reserved for one request.
///
/// A reserved fault is not always injected: for example, a body may turn out to be too short to be cut.
/// Dropping such a fault releases the reservation, so that the rule can apply to another request.
#[derive(Debug)]
pub(crate) struct Fault {
    rule: Arc<ActiveRule>,
    /// Bucket and key of the request, for the log.
    target: RequestTarget,
    /// Whether the request is a `GetObject`.
    is_download: bool,
    is_injected: AtomicBool,
}

/// Error that makes the HTTP library abort a request. With HTTP/1.1 it closes the connection, and with HTTP/2
/// it resets the stream.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("a fault rule aborted the request")]
pub(crate) struct Disconnect;

impl Faults {
    /// Replaces all rules. The counters of the new rules start at zero. A request that is already running
    /// keeps the fault that was selected for it.
    pub fn replace(&self, rules: Vec<Rule>) {
        let rules = rules.into_iter().zip(1..).map(|(rule, number)| {
            Arc::new(ActiveRule {
                seed: rule.selectors().seed.unwrap_or_else(random::u64),
                rule,
                number,
                matches: AtomicU64::new(0),
                reserved: AtomicU64::new(0),
                hits: AtomicU64::new(0),
            })
        });
        self.rules.store(Arc::new(rules.collect()));
    }

    /// Returns the rules in order, each with the number of faults that it has injected.
    pub fn rules(&self) -> Vec<(Rule, u64)> {
        let rules = self.rules.load();
        rules
            .iter()
            .map(|active| (active.rule.clone(), active.hits.load(Ordering::Relaxed)))
            .collect()
    }

    /// Reserves a fault of the first rule that applies to a request. Returns `None` if no rule applies.
    pub(crate) fn select(&self, operation: Operation, target: &RequestTarget) -> Option<Fault> {
        let rules = self.rules.load();
        let rule = rules
            .iter()
            .find(|active| active.rule.matches(operation, target) && active.try_reserve())?;
        Some(Fault {
            rule: Arc::clone(rule),
            target: target.clone(),
            is_download: operation == Operation::GetObject,
            is_injected: AtomicBool::new(false),
        })
    }
}

impl ActiveRule {
    /// Counts a matching request, and reserves a fault for it if `skip`, `probability` and `times` allow one.
    fn try_reserve(&self) -> bool {
        let selectors = self.rule.selectors();
        let index = self.matches.fetch_add(1, Ordering::Relaxed);
        let is_chosen = |probability| random_fraction(self.seed, index) < probability;
        if index < selectors.skip || !selectors.probability.is_none_or(is_chosen) {
            return false;
        }
        let limit = selectors.times.unwrap_or(u64::MAX);
        let increment = |reserved| (reserved < limit).then(|| reserved + 1);
        self.reserved
            .try_update(Ordering::Relaxed, Ordering::Relaxed, increment)
            .is_ok()
    }
}

impl Fault {
    /// Returns the action of the rule that selected the request.
    pub(crate) fn action(&self) -> Action {
        self.rule.rule.action()
    }

    /// Injects the faults that come before the operation: an error or a delay.
    ///
    /// # Errors
    /// The error that the rule injects. The request has had no effect.
    pub(crate) async fn before_operation(&self) -> Result<(), ApiError> {
        match self.action() {
            Action::Error { code } => {
                self.record_injection();
                return Err(ApiError::injected(code));
            }
            Action::Delay { duration } => {
                self.record_injection();
                tokio::time::sleep(duration).await;
            }
            Action::CutBody { .. } | Action::LoseResponse | Action::ListLate { .. } => {}
        }
        Ok(())
    }

    /// Injects the faults that affect the response, and adds the header `x-cairn-fault` if the request got a
    /// fault.
    ///
    /// # Errors
    /// The client must not get any response.
    pub(crate) async fn after_operation(
        &self,
        mut response: Response<ResponseBody>,
    ) -> Result<Response<ResponseBody>, Disconnect> {
        let is_success = response.status().is_success();
        let len = response.body().size_hint().exact();
        match self.action() {
            Action::LoseResponse => {
                // A body of unknown length belongs to a slow operation that is still running, and that makes
                // progress only while its body is read. See `delayed_response`.
                while len.is_none() && response.body_mut().frame().await.is_some() {}
                self.record_injection();
                return Err(Disconnect);
            }
            // At this point, a `cut-body` fault is already injected only if it has cut an upload.
            Action::CutBody { .. } if self.is_injected() => return Err(Disconnect),
            Action::CutBody { after }
                if is_success && self.is_download && len.is_some_and(|len| len > after) =>
            {
                self.record_injection();
                response = response.map(|body| cut::download(body, after));
            }
            Action::ListLate { .. } if is_success => self.record_injection(),
            _ => {}
        }
        if self.is_injected() {
            let name = HeaderValue::from_static(self.action().name());
            response.headers_mut().insert("x-cairn-fault", name);
        }
        Ok(response)
    }

    fn is_injected(&self) -> bool {
        self.is_injected.load(Ordering::Relaxed)
    }

    /// Counts the fault as a hit of its rule, and logs it. Further calls do nothing.
    fn record_injection(&self) {
        if self.is_injected.swap(true, Ordering::Relaxed) {
            return;
        }
        self.rule.hits.fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            rule = self.rule.number,
            action = self.action().name(),
            bucket = self.target.bucket().map(BucketName::as_str),
            key = self.target.key().map(ObjectKey::as_str),
            "injected a fault"
        );
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        if !self.is_injected() {
            self.rule.reserved.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Returns a pseudo-random number that is at least 0 and less than 1. It depends only on `seed` and `index`.
///
/// Source: Steele, Lea and Flood 2014, "Fast Splittable Pseudorandom Number Generators" (`SplitMix64`).
fn random_fraction(seed: u64, index: u64) -> f64 {
    let step = index.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut bits = seed.wrapping_add(step);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^= bits >> 31;
    let high_bits = u32::try_from(bits >> 32).expect("the shift leaves 32 bits");
    f64::from(high_bits) / (f64::from(u32::MAX) + 1.0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::HeaderMap;

    use super::*;
    use crate::delayed_response::{self, CompletedWork, SlowOperation};

    #[tokio::test(start_paused = true)]
    async fn slow_operation_completes_before_its_response_is_lost() {
        let faults = Faults::default();
        let rule = Rule::new(Selectors::default(), Action::LoseResponse);
        faults.replace(vec![rule.unwrap()]);
        let fault = faults.select(Operation::ListBuckets, &RequestTarget::Service);
        let (commit, mut committed) = tokio::sync::oneshot::channel();
        let work = Box::pin(async move {
            tokio::time::sleep(Duration::from_mins(1)).await;
            commit.send(()).unwrap();
            Ok(CompletedWork {
                index: 1,
                element: "<Result/>".to_owned(),
                headers: HeaderMap::new(),
            })
        });
        let operation = SlowOperation::new(work, HeaderMap::new());
        let tasks = cairn_runtime::Tasks::new();
        let response = delayed_response::respond(&tasks, operation, |_| String::new());
        let response = response.await.unwrap();
        assert!(committed.try_recv().is_err());

        assert!(fault.unwrap().after_operation(response).await.is_err());
        assert_eq!(committed.try_recv(), Ok(()));
    }

    #[test]
    fn random_fractions_are_spread_evenly() {
        for seed in [0, 1, u64::MAX] {
            let below = (0..10_000).filter(|index| random_fraction(seed, *index) < 0.25);
            assert!((2_350..2_650).contains(&below.count()), "seed {seed}");
        }
    }
}
