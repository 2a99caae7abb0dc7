//! Keeps all feeds together within a share of the metadata disk.
//!
//! No quota counts feeds, so one tenant could otherwise fill the disk with them. The largest feeds lose their
//! oldest entries, as they do at their own limits.

use cairn_catalog::StoreError;
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{FeedId, FeedMutation, FeedQuery, FeedView};
use cairn_types::namespace::{DataMutation, DataQuery, DataView, Mutation, Query, View};

use crate::group::Group;
use crate::node::Node;

/// Maximum number of commands per feed and call.
const COMMANDS_MAX: usize = 100;

/// Upper bound on the stored size of an entry. The largest entries have 256 KiB of lines.
const ENTRY_BYTES_MAX: u64 = 257 * 1024;

/// Sums over all data groups, from the last time that all feeds were read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FeedTotals {
    stamps: u64,
    bytes: u64,
}

impl FeedTotals {
    /// Returns the largest size that all feeds can have at a later sum of stamps. Each entry advances a stamp.
    fn max_bytes_at(self, stamps: u64) -> u64 {
        // A restore raises the stamps so far that their sum may wrap.
        let entries = stamps.wrapping_sub(self.stamps);
        self.bytes
            .saturating_add(entries.saturating_mul(ENTRY_BYTES_MAX))
    }
}

/// Shortens the largest feeds in the groups that this node leads, if all feeds exceed `budget` bytes.
///
/// Cost: one row per group; one per feed if the entries added since `totals` could have filled the budget.
pub(crate) async fn limit_feeds(
    node: &Node,
    budget: u64,
    totals: &mut FeedTotals,
) -> Result<(), StoreError> {
    let mut groups = node.groups();
    let mut stamps = 0_u64;
    groups.retain(|group| group.id() != GroupId::ROOT);
    // Stamps before sizes: an entry that arrives in between is counted twice, and never missed.
    for group in &groups {
        stamps = stamps.wrapping_add(cairn_catalog::feed_stamp(&group.tables().freeze())?);
    }
    if totals.max_bytes_at(stamps) <= budget {
        return Ok(());
    }
    let mut feeds = Vec::new();
    for group in &groups {
        let sizes = cairn_catalog::feed_sizes(&group.tables().freeze())?;
        feeds.extend(sizes.into_iter().map(|(feed, len)| (group, feed, len)));
    }
    let bytes = feeds.iter().map(|(_, _, len)| *len).sum();
    *totals = FeedTotals { stamps, bytes };
    let Some(max_bytes) = common_limit(feeds.iter().map(|(_, _, len)| *len).collect(), budget)
    else {
        return Ok(());
    };
    for (group, feed, len) in feeds {
        if len > max_bytes && group.is_leader() {
            shorten(node, group, feed, max_bytes).await;
        }
    }
    Ok(())
}

async fn shorten(node: &Node, group: &Group, feed: FeedId, max_bytes: u64) {
    let mutation = Mutation::Data(DataMutation::Feed(FeedMutation::Shorten {
        feed,
        max_bytes,
    }));

    let query = Query::Data(DataQuery::Feed(FeedQuery::Entries {
        feed,
        after: 0,
        limit: 0,
    }));
    for _ in 0..COMMANDS_MAX {
        // After a failure, the next call or the next leader goes on.
        if !matches!(node.propose_own(group, mutation.clone()).await, Ok(Ok(_))) {
            return;
        }
        match cairn_catalog::query(&group.tables().freeze(), group.id(), &query) {
            // A busy feed has grown again by now, which the next call handles.
            Ok(Ok(View::Data(DataView::Feed(FeedView::Entries(page)))))
                if page.stored_bytes > max_bytes + max_bytes / 64 => {}
            _ => return,
        }
    }
}

/// Returns the highest limit on each size that keeps the sum within `budget`; `None` if no limit is needed.
fn common_limit(mut sizes: Vec<u64>, mut budget: u64) -> Option<u64> {
    sizes.sort_unstable();
    for (size, count) in sizes.iter().zip((1..=sizes.len() as u64).rev()) {
        if *size > budget / count {
            return Some(budget / count);
        }
        budget -= size;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::{ENTRY_BYTES_MAX, FeedTotals, common_limit};

    #[test]
    fn size_is_bounded_by_the_new_entries_unless_the_stamps_go_back() {
        let totals = FeedTotals {
            stamps: 7,
            bytes: 100,
        };
        assert_eq!(totals.max_bytes_at(7), 100);
        assert_eq!(totals.max_bytes_at(9), 100 + 2 * ENTRY_BYTES_MAX);
        assert_eq!(totals.max_bytes_at(6), u64::MAX);
    }

    #[test]
    fn only_the_largest_feeds_are_limited() {
        assert_eq!(common_limit(vec![], 0), None);
        assert_eq!(common_limit(vec![90, 10], 100), None);
        assert_eq!(common_limit(vec![500, 10, 0], 100), Some(90));
        assert_eq!(common_limit(vec![500, 10, 60], 100), Some(45));
    }
}
