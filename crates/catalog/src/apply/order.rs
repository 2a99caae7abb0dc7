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

use cairn_types::id::Order;
use cairn_types::namespace::FEED_VERSION;

use super::context::CommandContext;
use crate::record::bucket::RangeRow;
use crate::store::Store;

const TAG_BITS: u32 = 14;

/// Returns an order above all that the range has ever had, and records it in the range.
pub(super) fn next<S: Store>(context: &CommandContext<'_, S>, range: &mut RangeRow) -> Order {
    if range.order_tag.is_none() && context.apply_version() >= FEED_VERSION {
        let tag = u16::try_from(context.random() % (1 << TAG_BITS));
        range.order_tag = Some(tag.expect("a tag has 14 bits"));
    }
    let last = range.order.get();
    range.order = Order::new(match range.order_tag {
        None => last + 1,
        Some(tag) => {
            let by_counter = ((last >> TAG_BITS) + 1) << TAG_BITS;
            by_counter.max(Order::first_at(context.clock()).get()) | u64::from(tag)
        }
    });
    range.order
}
