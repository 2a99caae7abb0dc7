//! Queries for accounts and their access keys.

use cairn_types::account::{CanonicalId, IdentityPage};
use cairn_types::id::Epoch;
use cairn_types::namespace::RootView;

use super::check_limit;
use crate::error::Error;
use crate::record::account::{AccountRow, IdentitiesRow};
use crate::store::Store;
use crate::{key, record};

/// Maximum number of accounts per page. A page fits into one message even if all accounts and keys have their
/// maximum size.
const MAX_PAGE_LEN: u32 = 500;

/// Returns a page of accounts, ordered by id. `known` is the epoch of the client's cached copy. If that epoch
/// is still current, returns `None` at the cost of one point read.
pub(super) fn identities(
    store: &dyn Store,
    known: Epoch,
    after: Option<&CanonicalId>,
    limit: u32,
) -> Result<RootView, Error> {
    let limit = check_limit(limit, 1, MAX_PAGE_LEN)?;
    let row: IdentitiesRow = record::get(store, &key::root::identities())?.unwrap_or_default();
    if row.epoch == known {
        return Ok(RootView::Identities(None));
    }
    let table = key::root::accounts();
    let mut from = table.clone();
    if let Some(after) = after {
        // Ids contain no zero byte, so this is the smallest key after `after`.
        from.extend(after.as_str().as_bytes());
        from.push(0);
    }
    let mut rows = record::scan(store, &table, &from, limit.saturating_add(1))?;
    let truncated = rows.len() > limit;
    rows.truncate(limit);
    let entries = rows.into_iter().map(|(_, AccountRow(entry))| entry);
    Ok(RootView::Identities(Some(IdentityPage {
        epoch: row.epoch,
        entries: entries.collect(),
        truncated,
    })))
}
