//! Choice of the connections that close when all slots are taken and a further client has arrived.
//!
//! Idle anonymous connections go first. Otherwise the owner with the most connections loses some, so that no tenant can
//! lock out another or a health check. Within that owner, the user and then the key with the most lose them, so that a
//! flood with a leaked key does not lock out the request that revokes the key.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use super::connection_use::ConnectionState;

/// Time in which a new client can send its first request, and a client without a signature its next one.
pub(super) const IDLE_GRACE: Duration = Duration::from_secs(1);

/// One choice closes up to the number of connections divided by this number, because it has to look at all of them.
const BATCH_DIVISOR: usize = 256;

/// No connection in use closes while the number of connections divided by this number are new. So a burst of clients
/// displaces mostly its own earlier members, and older transfers finish.
const NEW_DIVISOR: usize = 8;

/// Returns the positions of the connections to close; none if the new client has to wait.
pub(super) fn choose(open: &[ConnectionState], now: Instant) -> Vec<usize> {
    if open.iter().any(|state| state.is_displaced) {
        return Vec::new();
    }
    let batch_len = open.len().div_ceil(BATCH_DIVISOR);
    let is_idle_and_anonymous = |state: &ConnectionState| {
        state.running == 0 && !state.is_established && state.changed_at + IDLE_GRACE <= now
    };
    let idle = lowest(open, batch_len, |state| {
        is_idle_and_anonymous(state).then_some(state.changed_at)
    });
    let is_new =
        |state: &ConnectionState| state.holder.is_none() && now < state.opened_at + IDLE_GRACE;
    let new_count = open.iter().filter(|state| is_new(state)).count();
    if !idle.is_empty() || new_count >= open.len().div_ceil(NEW_DIVISOR) {
        return idle;
    }

    // The connections without a holder form one group at each level.
    let groups = |state: &ConnectionState| state.holder.map_or([0, 1, 2], |holder| holder.0);
    let mut sizes = HashMap::<u64, usize>::new();
    for group in open.iter().flat_map(groups) {
        *sizes.entry(group).or_default() += 1;
    }
    let sizes_of = |state: &ConnectionState| {
        groups(state).map(|group| sizes.get(&group).copied().unwrap_or_default())
    };
    let largest = open.iter().map(sizes_of).max().unwrap_or_default();
    let [owner_size, ..] = largest;
    lowest(open, batch_len, |state| {
        let is_candidate = owner_size > 1 && sizes_of(state) == largest && !is_new(state);
        is_candidate.then(|| {
            // The newest request has the least work to lose. But without a holder, it may be anybody's.
            let is_in_use = state.running > 0 && state.holder.is_some();
            let newest_first = is_in_use.then_some(Reverse(state.changed_at));
            (newest_first, state.changed_at)
        })
    })
}

/// Returns the positions of up to `count` connections with the lowest ranks, among those that have a rank.
fn lowest<R: Ord>(
    open: &[ConnectionState],
    count: usize,
    rank: impl Fn(&ConnectionState) -> Option<R>,
) -> Vec<usize> {
    let positions = open.iter().enumerate();
    let mut ranked: Vec<_> = positions
        .filter_map(|(position, state)| Some((rank(state)?, position)))
        .collect();
    if ranked.len() > count {
        ranked.select_nth_unstable(count);
        ranked.truncate(count);
    }
    ranked.into_iter().map(|(_, position)| position).collect()
}

#[cfg(test)]
mod tests {
    use cairn_runtime::timer_now;

    use super::*;
    use crate::listen::Holder;

    /// Returns the choice among connections that are listed from the oldest to the newest. Each is a word with a letter
    /// for its owner, its user and its key, or `?` without a holder. `.` marks it as idle, and `!` as new.
    fn choice(words: &str) -> Vec<usize> {
        let start = timer_now();
        let now = start + Duration::from_hours(1);
        let state = |(word, seconds): (&str, u64)| {
            let earlier = start + Duration::from_secs(seconds);
            let time = if word.ends_with('!') { now } else { earlier };
            let holder = match word.as_bytes() {
                [owner @ b'a'..=b'z', user, key, ..] => Some(Holder::new(owner, user, key)),
                _ => None,
            };
            ConnectionState {
                opened_at: time,
                changed_at: time,
                running: (!word.contains('.')).into(),
                is_established: holder.is_some(),
                holder,
                is_displaced: false,
            }
        };
        let open: Vec<_> = words.split(' ').zip(0..).map(state).collect();
        choose(&open, now)
    }

    #[test]
    fn idle_anonymous_connections_give_way_and_then_those_of_the_largest_holder() {
        for (words, expected) in [
            ("aaa aaa ? ?. ?.", Some(3)),
            ("aaa aaa aaa bbb. bbb", Some(2)),
            ("aaa aaa. aaa. aaa bbb", Some(1)),
            // An owner gains nothing by many users, nor a user by many keys.
            ("aaa abb acc bbb bbb", Some(2)),
            ("aaa aab aac abb abb", Some(2)),
            ("aaa aaa aab", Some(1)),
            ("aaa ? ? ?", Some(1)),
            ("aaa aaa aaa!", Some(2)),
            ("aaa aaa ?.!", None),
            ("aaa bbb ccc", None),
        ] {
            assert_eq!(choice(words), expected.as_slice(), "{words}");
        }
    }
}
