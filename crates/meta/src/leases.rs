//! Leases of gateways on their copies of the identities, and the barrier that writers wait for.
//!
//! A holder relies on a lease for `LEASE_TIMEOUT` from the start of the call that renewed it. A barrier for a
//! committed version is reached when no lease can cover an older copy:
//!
//! - A lease is entered here before its linearizable read. So a barrier either finds the entry, and waits for
//!   an acknowledgement or the expiry, or the read returns the barrier's version or a later one.
//! - Leases of earlier leaders are unknown, but their calls began before this node was elected. So no barrier
//!   is reached until `LEASE_GRACE` after the first confirmation of a term.
//! - A barrier starts with a confirmation by a majority. So a deposed leader reports nothing, and leases of
//!   later leaders include the version.
//!
//! Nothing is stored: a node that restarts is elected in a new term. The replicas of `cairn dev` share one
//! table and do not wait after elections, because no holder outlives their process.

use std::collections::HashMap;
use std::time::Duration;

use cairn_runtime::SharedClock;
use cairn_types::namespace::identity::{IdentityVersion, LEASE_GRACE};
use tokio::sync::watch;

/// Maximum number of running leases. Each gateway has one.
const MAX_LEASES: usize = 10_000;

/// Leases that were renewed at this node. Clones share them. All times are on the monotonic clock.
#[derive(Debug, Clone, Default)]
pub(crate) struct IdentityLeases {
    table: watch::Sender<LeaseTable>,
    /// Newest version that a barrier has waited for.
    required: watch::Sender<IdentityVersion>,
}

#[derive(Debug, Default)]
struct LeaseTable {
    leases: HashMap<u64, Lease>,
    /// Newest term in which this node was confirmed as the leader.
    term: Option<u64>,
    /// Time at which the leases of all earlier terms have expired.
    complete_at: Duration,
}

#[derive(Debug, Default)]
struct Lease {
    published: IdentityVersion,
    expires_at: Duration,
}

impl IdentityLeases {
    /// Starts or extends a lease. Returns `false` if there are too many leases.
    pub(crate) fn renew(&self, id: u64, published: IdentityVersion, now: Duration) -> bool {
        self.table.send_if_modified(|table| {
            if !table.leases.contains_key(&id) {
                table.leases.retain(|_, lease| lease.expires_at > now);
                if table.leases.len() >= MAX_LEASES {
                    return false;
                }
            }
            let lease = table.leases.entry(id).or_default();
            lease.expires_at = lease.expires_at.max(now + LEASE_GRACE);
            advance(&mut lease.published, published);
            true
        })
    }

    /// Records the version that a holder has published, without extending its lease.
    pub(crate) fn acknowledge(&self, id: u64, published: IdentityVersion) {
        self.table.send_if_modified(|table| {
            let lease = table.leases.get_mut(&id);
            lease.is_some_and(|lease| advance(&mut lease.published, published))
        });
    }

    pub(crate) fn end(&self, id: u64) {
        self.table
            .send_if_modified(|table| table.leases.remove(&id).is_some());
    }

    /// Records that a majority has confirmed this node as the leader in `term`.
    pub(crate) fn record_term(&self, term: u64, now: Duration) {
        self.table.send_if_modified(|table| {
            let is_new = Some(term) > table.term;
            if is_new {
                table.term = Some(term);
                table.complete_at = now + LEASE_GRACE;
            }
            is_new
        });
    }

    /// Waits until a barrier requires a change that `published` lacks. Cancel safe.
    pub(crate) async fn outdated(&self, published: IdentityVersion) {
        let mut required = self.required.subscribe();
        let waiting = required.wait_for(|required| !published.includes(*required));
        waiting.await.expect("self holds the sender");
    }

    /// Wakes the holders that lack `version`, and waits until no lease covers an older copy. Cancel safe.
    pub(crate) async fn barrier(&self, version: IdentityVersion, clock: &SharedClock) {
        self.required
            .send_if_modified(|required| advance(required, version));
        let mut table = self.table.subscribe();
        loop {
            let now = clock.monotonic();
            let remaining = table
                .borrow_and_update()
                .reached_at(version)
                .saturating_sub(now);
            if remaining.is_zero() {
                return;
            }
            // Both a change and the timeout lead to another check.
            let _ = tokio::time::timeout(remaining, table.changed()).await;
        }
    }
}

impl LeaseTable {
    /// Returns the time from which no lease covers a copy without `version`, if no holder calls again.
    fn reached_at(&self, version: IdentityVersion) -> Duration {
        let leases = self.leases.values();
        let behind = leases.filter(|lease| !lease.published.includes(version));
        behind.fold(self.complete_at, |at, lease| at.max(lease.expires_at))
    }
}

/// Replaces `version` if `other` is newer, since calls may overtake each other. Returns whether it did.
fn advance(version: &mut IdentityVersion, other: IdentityVersion) -> bool {
    let is_newer = !version.includes(other);
    if is_newer {
        *version = other;
    }
    is_newer
}

#[cfg(test)]
mod tests {
    use cairn_types::id::Epoch;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn version(records: u64) -> IdentityVersion {
        IdentityVersion {
            accounts: Epoch::new(1),
            records: Epoch::new(records),
        }
    }

    fn reached_at(leases: &IdentityLeases, records: u64) -> Duration {
        leases.table.borrow().reached_at(version(records))
    }

    #[test]
    fn each_lease_delays_a_barrier_until_it_is_acknowledged_ended_or_expired() {
        let leases = IdentityLeases::default();
        assert!(leases.renew(1, version(4), SECOND) && leases.renew(2, version(4), 2 * SECOND));
        assert_eq!(reached_at(&leases, 4), Duration::ZERO);
        assert_eq!(reached_at(&leases, 5), 2 * SECOND + LEASE_GRACE);
        leases.acknowledge(2, version(5));
        leases.acknowledge(2, version(4));
        assert_eq!(reached_at(&leases, 5), SECOND + LEASE_GRACE);
        leases.end(1);
        leases.acknowledge(1, version(4));
        assert_eq!(reached_at(&leases, 5), Duration::ZERO);
    }

    #[test]
    fn each_new_term_waits_for_the_leases_of_other_leaders() {
        let leases = IdentityLeases::default();
        for (term, now, since) in [(1, 10, 10), (1, 20, 10), (3, 30, 30), (1, 40, 30)] {
            leases.record_term(term, now * SECOND);
            assert_eq!(reached_at(&leases, 0), since * SECOND + LEASE_GRACE);
        }
    }

    #[test]
    fn full_table_refuses_new_leases_until_others_expire() {
        let leases = IdentityLeases::default();
        let lease = |id| {
            (
                id,
                Lease {
                    published: version(0),
                    expires_at: SECOND,
                },
            )
        };
        let running = (1..).take(MAX_LEASES).map(lease);
        leases
            .table
            .send_modify(|table| table.leases.extend(running));
        assert!(!leases.renew(0, version(0), Duration::ZERO));
        assert!(leases.renew(1, version(0), Duration::ZERO));
        assert!(leases.renew(0, version(0), SECOND));
    }
}
