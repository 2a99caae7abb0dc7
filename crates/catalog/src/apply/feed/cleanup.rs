//! Trims the feeds that are due, at the end of every command.

use cairn_types::namespace::feed::FeedId;
use cairn_types::time::Timestamp;

use super::consumers;
use super::entries::Feed;
use crate::apply::context::CommandContext;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Number of rows that the seeks for one feed count as.
const VISIT_COST: usize = 16;

/// Deletes about `limit` rows of due feeds, and removes the draining consumers whose deadline has passed.
///
/// Cost: no read unless a feed is due.
pub(in crate::apply) fn run(
    context: &mut CommandContext<'_>,
    limit: usize,
) -> Result<(), StoreError> {
    let now = context.clock();
    let mut budget = limit;
    while budget > 0
        && let Some(from) = context.group_row().first_due_feed
        && from <= now
    {
        let first = first_due(context.rows(), from)?;
        context.group_row().first_due_feed = first.map(|(due, _)| due);
        if let Some((_, id)) = first.filter(|(due, _)| *due <= now) {
            let mut feed = Feed::read(context, id)?;
            feed.trim(context, &mut budget)?;
            feed.write(context);
            consumers::remove_overdue(context, id)?;
            budget = budget.saturating_sub(VISIT_COST);
        }
    }
    Ok(())
}

/// Returns the feed that is due first. The search starts at `from`, after the rows that earlier cleanups deleted.
fn first_due(
    store: &dyn Store,
    from: Timestamp,
) -> Result<Option<(Timestamp, FeedId)>, StoreError> {
    let cursor = record::table_cursor_at(store, &key::feed::due_at(from))?;
    let row = cursor.current();
    row.map_or(Ok(None), |(row_key, _)| key::feed::parse_due(row_key))
}
