//! Choice of the connections that give way when all slots are taken and a further client has arrived.
//!
//! A connection with a place never does, and `places` leaves some slots to the others. The grace periods set the pace at
//! which these slots turn over. A faster pace would use up the retries of clients, and a slower one would delay a
//! health check in the socket's backlog.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::connection_use::ConnectionState;
use super::places::Group;

/// Grace period of an idle anonymous connection, and of the first attempt of a request that waits for a place.
pub(super) const SHORT_GRACE: Duration = Duration::from_secs(1);

/// Grace period of any other connection without a place.
const LONG_GRACE: Duration = Duration::from_secs(3);

/// Grace period of a signed request that is exempt from waiting, and may be a revocation.
const EXEMPT_GRACE: Duration = Duration::from_secs(20);

/// The number of connections divided by this number may have `EXEMPT_GRACE`. That is half of the slots without a place.
const EXEMPT_DIVISOR: usize = 16;

/// One choice takes up to the number of connections divided by this number, because it has to look at all of them.
const BATCH_DIVISOR: usize = 256;

/// Kinds of connections without a place, in the order in which they give way.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Candidate {
    IdleAnonymous,
    IdleSigned,
    Waiting,
    WaitingRetry,
    /// The request has no holder yet, or is exempt from waiting.
    Unfinished,
}

/// Returns the positions of the connections that give way; none if the new client has to wait.
pub(super) fn choose(open: &[ConnectionState], now: Instant) -> Vec<usize> {
    let spared = spared(open, now);
    let rank = |(position, state): (usize, &ConnectionState)| {
        let candidate = Candidate::of(state)?;
        let is_due = state.changed_at + candidate.grace() <= now;
        let gives_way = is_due && !spared.contains(&position);
        gives_way.then_some((candidate, state.changed_at, position))
    };
    let mut ranked: Vec<_> = open.iter().enumerate().filter_map(rank).collect();
    let batch_len = open.len().div_ceil(BATCH_DIVISOR);
    if ranked.len() > batch_len {
        ranked.select_nth_unstable(batch_len);
        ranked.truncate(batch_len);
    }
    ranked.into_iter().map(|(.., position)| position).collect()
}

/// Returns the group with the most connections that have no place; `None` for the connections without a holder. Those
/// with a place do not count, because their next response may be hours away.
pub(super) fn largest_group(open: &[ConnectionState]) -> Option<Group> {
    let mut counts = BTreeMap::<_, usize>::new();
    for state in open.iter().filter(|state| !state.has_place) {
        *counts.entry(state.group()).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count)?.0
}

/// Returns the positions of the connections that have `EXEMPT_GRACE`: the oldest ones, and one per holder at most.
fn spared(open: &[ConnectionState], now: Instant) -> BTreeSet<usize> {
    let mut exempt = Vec::new();
    for (position, state) in open.iter().enumerate() {
        if Candidate::of(state) == Some(Candidate::Unfinished)
            && matches!(state.group(), Some(Group::Signers(_)))
            && now < state.changed_at + EXEMPT_GRACE
        {
            exempt.push((state.changed_at, position, state.holder));
        }
    }
    exempt.sort_unstable();
    let mut holders = BTreeSet::new();
    exempt.retain(|(.., holder)| holders.insert(*holder));
    exempt.truncate(open.len().div_ceil(EXEMPT_DIVISOR));
    exempt.iter().map(|(_, position, _)| *position).collect()
}

impl Candidate {
    fn of(state: &ConnectionState) -> Option<Self> {
        (!state.has_place).then_some(match (state.requests, state.waiting, state.group()) {
            (0, _, Some(Group::Signers(_))) => Self::IdleSigned,
            (0, ..) => Self::IdleAnonymous,
            (_, 0, _) => Self::Unfinished,
            _ if state.is_retry => Self::WaitingRetry,
            _ => Self::Waiting,
        })
    }

    fn grace(&self) -> Duration {
        match self {
            Self::IdleAnonymous | Self::Waiting => SHORT_GRACE,
            Self::IdleSigned | Self::WaitingRetry | Self::Unfinished => LONG_GRACE,
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_runtime::timer_now;

    use super::*;
    use crate::listen::Holder;

    /// Returns the choice among connections. Each is a letter and its age in seconds: `a`nonymous or `s`igned and idle,
    /// `w`aiting, `r`etrying, `u`nfinished, `e`xempt, or with a `p`lace.
    fn choice(words: &str) -> Vec<usize> {
        let now = timer_now() + Duration::from_mins(1);
        let state = |word: &str| {
            let (kind, age) = word.split_at(1);
            ConnectionState {
                changed_at: now - Duration::from_secs(age.parse().unwrap()),
                requests: "wruep".contains(kind).into(),
                waiting: "wr".contains(kind).into(),
                is_retry: kind == "r",
                holder: "swrep".contains(kind).then(|| Holder::of_signer(&0, &0)),
                has_place: kind == "p",
                is_displaced: false,
            }
        };
        choose(&words.split(' ').map(state).collect::<Vec<_>>(), now)
    }

    #[test]
    fn connections_without_a_place_give_way_in_order_after_their_grace_periods() {
        for (words, expected) in [
            ("p9 u9 r9 w9 s9 a1 a2", Some(6)),
            ("p9 u9 r9 w9 s4 s3 a0", Some(4)),
            ("p9 u9 r9 w1 s2", Some(3)),
            ("p9 u9 r3 w0", Some(2)),
            ("p9 u3 r2", Some(1)),
            ("p9 u2", None),
            ("p9 e19", None),
            ("p9 e20", Some(1)),
            ("p9 e4 e9", Some(1)),
        ] {
            assert_eq!(choice(words), expected.as_slice(), "{words}");
        }
    }
}
