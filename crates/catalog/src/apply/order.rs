//! Chooses the order of a new version: its place among the versions of its key.
//!
//! Up to apply version 7, the order counts the commits of a key range. From version 8 on, it is a hybrid logical
//! clock (Kulkarni et al. 2014), so that the versions of two buckets that replicate to each other form one list:
//!
//! | bits | content |
//! |---|---|
//! | 43 | milliseconds since 1970 |
//! | 7 | counter, which carries into the milliseconds |
//! | 14 | tag, which a key range draws once; it separates the orders of different buckets |
//!
//! From version 10 on, the time is the version's date also while the group's clock catches up after a stop. That
//! date may be wrong, so a range returns from the future when its clock does. Only the keys that were written
//! meanwhile stay there, because a new version must be above the earlier ones of its key.

use cairn_types::id::Order;
use cairn_types::namespace::{DATED_ORDER_VERSION, FEED_VERSION};

use super::context::CommandContext;
use super::replication::replica;
use crate::record::bucket::RangeRow;

const TAG_BITS: u32 = 14;

/// Advances the range, and returns an order above `newest`, which is the highest one of the key.
pub(super) fn next(context: &CommandContext<'_>, range: &mut RangeRow, newest: Order) -> Order {
    if range.order_tag.is_none() && context.apply_version() >= FEED_VERSION {
        let tag = u16::try_from(context.random() % (1 << TAG_BITS));
        range.order_tag = Some(tag.expect("a tag has 14 bits"));
    }
    let Some(tag) = range.order_tag.map(u64::from) else {
        range.order = Order::new(range.order.get() + 1);
        return range.order;
    };
    let after = |last: Order| Order::new((((last.get() >> TAG_BITS) + 1) << TAG_BITS) | tag);
    let is_dated = context.apply_version() >= DATED_ORDER_VERSION;
    let time = if is_dated {
        context.order_time()
    } else {
        context.clock()
    };
    let by_time = Order::new(Order::first_at(time).get() | tag);
    range.order = if is_dated && replica::is_from_future(range.order, context.date()) {
        by_time
    } else {
        by_time.max(after(range.order))
    };
    range.order.max(after(newest))
}
