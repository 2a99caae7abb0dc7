//! Choice of the connections that give way when all slots are taken and a further client has arrived.
//!
//! A connection with a place never does, and `places` leaves some slots to the others. The grace periods set the pace at
//! which these slots turn over. A faster pace would use up the retries of clients, and a slower one would delay a
//! health check in the socket's backlog.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::connection_use::ConnectionState;
use super::places::Holder;

/// Grace period of an idle anonymous connection, and of the first attempt of a request that waits for a place.
pub(super) const SHORT_GRACE: Duration = Duration::from_secs(1);

/// Grace period of any other connection without a place.
const LONG_GRACE: Duration = Duration::from_secs(3);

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
    let rank = |(position, state): (usize, &ConnectionState)| {
        let candidate = Candidate::of(state)?;
        let is_due = state.changed_at + candidate.grace() <= now;
        is_due.then_some((candidate, state.changed_at, position))
    };
    let mut ranked: Vec<_> = open.iter().enumerate().filter_map(rank).collect();
    let batch_len = open.len().div_ceil(BATCH_DIVISOR);
    if ranked.len() > batch_len {
        ranked.select_nth_unstable(batch_len);
        ranked.truncate(batch_len);
    }
    ranked.into_iter().map(|(.., position)| position).collect()
}

/// Returns the holder with the most connections; `None` for the connections without a holder.
pub(super) fn largest_holder(open: &[ConnectionState]) -> Option<Holder> {
    let mut counts = BTreeMap::<_, usize>::new();
    for state in open {
        *counts.entry(state.holder).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count)?.0
}

impl Candidate {
    fn of(state: &ConnectionState) -> Option<Self> {
        (!state.has_place).then_some(match (state.requests, state.waiting, state.holder) {
            (0, _, Some(Holder::Signers(_))) => Self::IdleSigned,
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

    /// Returns the choice among connections. Each is a letter and its age in seconds: `a`nonymous or `s`igned and idle,
    /// `w`aiting, `r`etrying, `u`nfinished, or with a `p`lace.
    fn choice(words: &str) -> Vec<usize> {
        let now = timer_now() + Duration::from_mins(1);
        let state = |word: &str| {
            let (kind, age) = word.split_at(1);
            ConnectionState {
                changed_at: now - Duration::from_secs(age.parse().unwrap()),
                requests: "wrup".contains(kind).into(),
                waiting: "wr".contains(kind).into(),
                is_retry: kind == "r",
                holder: "swrp".contains(kind).then_some(Holder::Signers(0)),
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
        ] {
            assert_eq!(choice(words), expected.as_slice(), "{words}");
        }
    }
}
