//! Applies each request exactly once: replies are remembered for as long as a request may be repeated.

use cairn_types::id::RequestId;
use cairn_types::namespace::data::RenameToken;
use cairn_types::namespace::{DataReply, Refusal, Reply};
use cairn_types::time::Timestamp;

use super::context::CommandContext;
use crate::error::Error;
use crate::key;
use crate::record::group::{GroupRow, RequestRow};
use crate::store::{Store, StoreError};

/// Maximum difference between the creation time of a request id and the group's clock, in milliseconds.
/// Requests beyond this limit are refused. The results of all others are remembered for retries.
const MAX_REQUEST_AGE_MS: u64 = 10 * 60 * 1000;

/// Time to wait after a request expires before searching for expired requests, in milliseconds. More requests
/// expire in the meantime, so one seek finds several.
const EXPIRY_INTERVAL_MS: u64 = 1_000;

/// Refuses a request whose id was created too long ago or too far in the future. For an old id, the stored
/// reply may already be deleted. For a future id, the reply would have to be stored for too long.
pub(super) fn check_time(clock: Timestamp, id_created_at: Timestamp) -> Result<(), Refusal> {
    if clock.millis_since(id_created_at) > MAX_REQUEST_AGE_MS {
        return Err(Refusal::RequestTooOld { clock });
    }
    if id_created_at.millis_since(clock) > MAX_REQUEST_AGE_MS {
        return Err(Refusal::RequestTooNew { clock });
    }
    Ok(())
}

/// Returns the result of a request that was applied or refused before.
///
/// Expired rows are ignored even if they still exist, so that no reply depends on the progress of the
/// cleanup.
pub(super) fn find_reply(
    context: &CommandContext<'_>,
    id: RequestId,
) -> Result<Option<Result<Reply, Refusal>>, StoreError> {
    let clock = context.clock();
    let row = context.get(&key::request(id))?;
    let row = row.filter(|row| row.remembered_until >= clock);
    Ok(row.map(|row| row.result))
}

/// Remembers the result of a request. A refusal is remembered too: once the client has received it, a
/// repetition must not succeed.
///
/// The explanatory text of a refusal is not stored: it may differ between releases, and replicas of different
/// releases must write the same rows.
pub(super) fn remember(
    context: &mut CommandContext<'_>,
    id: RequestId,
    id_created_at: Timestamp,
    result: &Result<Reply, Refusal>,
) {
    let applied = context.clock();
    // The client's clock may be up to ten minutes ahead of the group's. Retries then pass `check_time` for
    // longer, so the result must be remembered for longer too. Otherwise, a late retry could be applied again.
    let remembered_until = applied.max(id_created_at).plus_millis(MAX_REQUEST_AGE_MS);
    let row = RequestRow {
        applied,
        remembered_until,
        result: result.clone().map_err(Refusal::without_reason),
    };
    context.put(key::request(id), &row);
    context.put_index_row(key::request_expiry(remembered_until, id));
}

/// Returns the reply to an earlier request with a client's token. Refuses if that request had other parameters.
pub(super) fn find_token(
    context: &CommandContext<'_>,
    token: RenameToken,
) -> Result<Option<DataReply>, Error> {
    if find_reply(context, RequestId::new(token.id))?.is_none() {
        return Ok(None);
    }
    match find_reply(context, RequestId::new(token.parameters))? {
        Some(Ok(Reply::Data(reply))) => Ok(Some(reply)),
        _ => Err(Refusal::TokenMismatch.into()),
    }
}

/// Remembers a reply under both hashes of a token, as if they were request ids.
pub(super) fn remember_token(
    context: &mut CommandContext<'_>,
    token: RenameToken,
    reply: &DataReply,
) -> Result<(), StoreError> {
    let now = context.clock();
    let result = Ok(Reply::Data(reply.clone()));
    for id in [token.id, token.parameters].map(RequestId::new) {
        // Unlike a request id, a token can be used again before the cleanup has reached its expired row.
        if let Some(expired) = context.get(&key::request(id))? {
            context.delete(key::request_expiry(expired.remembered_until, id));
        }
        remember(context, id, now, &result);
    }
    Ok(())
}

/// Whether [`expire`] would delete the stored result of any request at `now`.
pub(super) fn has_expired(
    store: &dyn Store,
    row: &GroupRow,
    now: Timestamp,
) -> Result<bool, StoreError> {
    if now < row.next_request_expiry {
        return Ok(false);
    }
    let found = find_expired(store, row.requests_expired_before, now, 1)?;
    Ok(!found.expired.is_empty())
}

/// Deletes the stored results of at most `limit` expired requests. This is safe, because a retry would be
/// refused as too old.
pub(super) fn expire(context: &mut CommandContext<'_>, limit: usize) -> Result<(), StoreError> {
    let clock = context.clock();
    if clock < context.group_row().next_request_expiry {
        return Ok(());
    }
    let from = context.group_row().requests_expired_before;
    let found = find_expired(context.rows(), from, clock, limit)?;
    for (until, id) in &found.expired {
        context.delete(key::request(*id));
        context.delete(key::request_expiry(*until, *id));
    }
    let row = context.group_row();
    if let Some((until, _)) = found.expired.last() {
        row.requests_expired_before = *until;
    }
    // A new request cannot expire sooner than this.
    let first_new = clock.plus_millis(MAX_REQUEST_AGE_MS);
    row.next_request_expiry = match found.next {
        Some(until) if until < clock => row.next_request_expiry,
        // A clock that was set back leaves requests that expire long after the new ones.
        Some(until) if row.watch.is_none() || until < first_new => {
            until.plus_millis(EXPIRY_INTERVAL_MS)
        }
        Some(_) | None => first_new.plus_millis(EXPIRY_INTERVAL_MS),
    };
    Ok(())
}

struct ExpiredRequests {
    expired: Vec<(Timestamp, RequestId)>,
    /// Expiry time of the first request that is not in `expired`.
    next: Option<Timestamp>,
}

/// Finds expired requests with one seek. The search starts where the previous one ended, so it does not have
/// to step over rows that are already deleted.
fn find_expired(
    store: &dyn Store,
    from: Timestamp,
    clock: Timestamp,
    limit: usize,
) -> Result<ExpiredRequests, StoreError> {
    let mut found = ExpiredRequests {
        expired: Vec::new(),
        next: None,
    };
    let mut cursor = store.cursor();
    cursor.seek(&key::request_expiries_from(from))?;
    while let Some((row_key, _)) = cursor.current() {
        let Some((until, id)) = key::parse_request_expiry(row_key)? else {
            break;
        };
        if until >= clock || found.expired.len() == limit {
            found.next = Some(until);
            break;
        }
        found.expired.push((until, id));
        cursor.next()?;
    }
    Ok(found)
}
