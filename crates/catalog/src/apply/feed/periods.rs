//! Keeps the rules that a consumer had for each part of its feed.

use bytes::Bytes;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::feed::ConsumerPeriod;

use crate::apply::limits;

/// Maximum length of all periods of a consumer, in bytes. With a page of entries, they fit into one message.
const MAX_LEN: usize = 2 << 20;

/// Length up to which periods that the consumer has passed are kept for replays, in bytes.
const MAX_KEPT_LEN: usize = 64 * 1024;

/// Bytes that each period is counted with beside its rules.
const PERIOD_OVERHEAD: usize = 32;

/// Makes `rules` hold for the entries after `after`. A last period without entries is replaced.
pub(super) fn begin(periods: &mut Vec<ConsumerPeriod>, after: u64, rules: Option<&Bytes>) {
    periods.pop_if(|last| last.after == after);
    if periods.last().and_then(|last| last.rules.as_ref()) != rules {
        let rules = rules.cloned();
        periods.push(ConsumerPeriod { after, rules });
    }
}

/// Removes the periods before the feed's tail, and those before the cursor that take too much space. Refuses the
/// change if the remaining ones are too long.
pub(super) fn prune(
    periods: &mut Vec<ConsumerPeriod>,
    tail: u64,
    cursor: u64,
) -> Result<(), Refusal> {
    let len_of =
        |period: &ConsumerPeriod| PERIOD_OVERHEAD + period.rules.as_ref().map_or(0, Bytes::len);
    let mut len: usize = periods.iter().map(len_of).sum();
    let mut kept = periods.as_slice();
    while let [first, rest @ ..] = kept
        && let Some(next) = rest.first()
        && (next.after <= tail || next.after <= cursor && len > MAX_KEPT_LEN)
    {
        len -= len_of(first);
        kept = rest;
    }
    *periods = kept.to_vec();
    limits::require(
        len <= MAX_LEN,
        "a destination has undelivered entries of too many earlier configurations; let it catch up first",
    )
}
