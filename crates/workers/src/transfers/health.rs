//! Failures of the cold tiers as this process sees them, and the times of their next probes. Does no I/O.
//!
//! A failed transfer shows that one kind of request fails, as in a full bucket. A failed probe shows an *outage*,
//! which stands for all kinds. Its end also ends their failures, because the transfers may be repeated much later.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use cairn_census::tiers::TierFailure;
use cairn_runtime::{Mutex, error_chain, polling};

use super::tiers::Operation;

/// Pause between two probes of a tier, each of which is a request that may cost money.
const PROBE_INTERVAL: Duration = Duration::from_mins(1);

/// Pause between two probes during an outage.
const OUTAGE_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// Time after which a failure that has not recurred is over. Waiting work is repeated within ten minutes.
const FAILURE_TIMEOUT: Duration = Duration::from_mins(15);

/// Maximum length of a reason in bytes.
const REASON_LEN_MAX: usize = 400;

/// State of all tiers, by name. Times are monotonic.
#[derive(Default)]
pub(super) struct Health(Mutex<BTreeMap<String, TierHealth>>);

#[derive(Default)]
struct TierHealth {
    /// Error of the first probe of the present outage.
    outage: Option<String>,
    /// First error and latest time of each operation that has failed since its last success.
    failed: BTreeMap<Operation, (String, Duration)>,
    next_probe: Duration,
}

impl Health {
    pub(super) fn record_failure(
        &self,
        tier: &str,
        operation: Operation,
        error: &io::Error,
        now: Duration,
    ) {
        let mut tiers = self.0.lock();
        let health = tiers.entry(tier.to_owned()).or_default();
        if health.outage.is_some() {
            return;
        }
        if health.failed.is_empty() {
            health.next_probe = now;
        }
        let failure = health.failed.entry(operation);
        failure.or_insert_with(|| (reason_of(error), now)).1 = now;
    }

    pub(super) fn record_success(&self, tier: &str, operation: Operation) {
        if let Some(health) = self.0.lock().get_mut(tier) {
            health.failed.remove(&operation);
        }
    }

    /// Records the outcome of a probe. `error` is `None` if the probe has succeeded.
    pub(super) fn record_probe(&self, tier: &str, error: Option<&io::Error>, now: Duration) {
        let mut tiers = self.0.lock();
        let health = tiers.entry(tier.to_owned()).or_default();
        if let Some(error) = error {
            health.outage.get_or_insert_with(|| reason_of(error));
            health.failed.clear();
            health.next_probe = now + polling::scaled(OUTAGE_PROBE_INTERVAL);
        } else {
            health.outage = None;
            health.next_probe = now + polling::scaled(PROBE_INTERVAL);
        }
    }

    /// Ends the outage of a tier that is no longer probed.
    pub(super) fn forget_outage(&self, tier: &str) {
        if let Some(health) = self.0.lock().get_mut(tier) {
            health.outage = None;
        }
    }

    pub(super) fn has_outage(&self, tier: &str) -> bool {
        let tiers = self.0.lock();
        tiers
            .get(tier)
            .is_some_and(|health| health.outage.is_some())
    }

    /// Whether a probe is due. Only the leader of the root group probes a tier that does not fail.
    pub(super) fn is_probe_due(&self, tier: &str, is_root_leader: bool, now: Duration) -> bool {
        self.0.lock().get(tier).map_or(is_root_leader, |health| {
            let is_failing = health.outage.is_some() || !health.failed.is_empty();
            (is_root_leader || is_failing) && now >= health.next_probe
        })
    }

    /// Returns the failures that have not ended, at most one for each tier.
    pub(super) fn failures(&self, now: Duration) -> Vec<TierFailure> {
        let mut tiers = self.0.lock();
        let failures = tiers.iter_mut().filter_map(|(tier, health)| {
            health
                .failed
                .retain(|_, (_, at)| now < *at + FAILURE_TIMEOUT);
            let of_outage = health
                .outage
                .as_ref()
                .map(|reason| ("all requests", reason));
            let first = health.failed.first_key_value();
            let of_work = first.map(|(operation, (reason, _))| (requests_of(*operation), reason));
            let (requests, reason) = of_outage.or(of_work)?;
            Some(TierFailure {
                tier: tier.clone(),
                requests: requests.to_owned(),
                reason: reason.clone(),
            })
        });
        failures.collect()
    }
}

/// Returns the text of an error, short enough for a record.
pub(super) fn reason_of(error: &io::Error) -> String {
    let mut reason = error_chain(error);
    reason.truncate(reason.floor_char_boundary(REASON_LEN_MAX));
    reason
}

const fn requests_of(operation: Operation) -> &'static str {
    match operation {
        Operation::Archive => "uploads",
        Operation::Restore => "downloads",
        Operation::Delete => "deletions",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn failing(health: &Health, now: Duration) -> Vec<String> {
        let failures = health.failures(now).into_iter();
        failures.map(|failure| failure.requests).collect()
    }

    #[test]
    fn failing_uploads_outlast_a_good_probe_and_end_with_a_success_or_with_the_work() {
        let health = Health::default();
        let full = io::Error::other("full");
        health.record_failure("cold", Operation::Archive, &full, NOW);
        health.record_probe("cold", None, NOW);
        health.record_success("cold", Operation::Restore);
        assert_eq!(failing(&health, NOW), ["uploads"]);
        health.record_success("cold", Operation::Archive);
        assert!(failing(&health, NOW).is_empty());

        health.record_failure("cold", Operation::Archive, &full, NOW);
        assert!(failing(&health, NOW + FAILURE_TIMEOUT).is_empty());
    }

    #[test]
    fn end_of_an_outage_ends_all_failures() {
        let health = Health::default();
        let away = io::Error::other("away");
        health.record_failure("cold", Operation::Archive, &away, NOW);
        health.record_probe("cold", Some(&away), NOW);
        health.record_failure("cold", Operation::Delete, &away, NOW);
        assert_eq!(failing(&health, NOW), ["all requests"]);
        health.record_probe("cold", None, NOW);
        assert!(failing(&health, NOW).is_empty());
    }

    #[test]
    fn only_the_root_leader_probes_a_healthy_tier_and_a_failure_calls_for_one_probe() {
        let health = Health::default();
        let is_due = |is_root_leader, now| health.is_probe_due("cold", is_root_leader, now);
        assert!(is_due(true, NOW) && !is_due(false, NOW));
        health.record_probe("cold", None, NOW);
        assert!(!is_due(true, NOW) && is_due(true, NOW + PROBE_INTERVAL));
        assert!(!is_due(false, NOW + PROBE_INTERVAL));

        let full = io::Error::other("full");
        health.record_failure("cold", Operation::Archive, &full, NOW);
        assert!(is_due(false, NOW));
        health.record_probe("cold", None, NOW);
        health.record_failure("cold", Operation::Archive, &full, NOW);
        assert!(!is_due(false, NOW));
    }
}
