//! Executes the mutations of feeds.
//!
//! Commands of apply versions 1 to 7 write entries too, but only to a feed that a later version has switched
//! on. Older logs therefore keep their effect and their state hash.

pub(super) mod changes;
pub(super) mod cleanup;
pub(super) mod consumers;
mod entries;
mod periods;

use std::time::Duration;

use cairn_types::namespace::feed::{ChangeKind, FeedId, FeedMutation, LEASE_TIME, Payload, Stream};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::time::Timestamp;

use self::entries::Feed;
use super::context::CommandContext;
use super::limits;
use crate::error::Error;
use crate::key;

/// Maximum length of the lines in one entry, in bytes.
const MAX_LINES_LEN: usize = 256 * 1024;

/// Maximum length of the lines or keys that one command appends, in bytes.
const MAX_APPEND_LEN: usize = 1 << 20;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &FeedMutation,
) -> Result<DataReply, Error> {
    match mutation {
        FeedMutation::Append { feed, payloads } => append(context, *feed, payloads)?,
        FeedMutation::Save {
            id,
            revision,
            progress,
        } => {
            let revision = consumers::save(context, id, *revision, progress)?;
            return Ok(DataReply::Saved { revision });
        }
        FeedMutation::Shorten { feed, max_bytes } => {
            let mut feed = Feed::read(context, *feed)?;
            feed.shorten(context, *max_bytes)?;
            feed.write(context);
        }
        FeedMutation::Lease { holder } => {
            let now = context.clock();
            let mut row = context.get(&key::feed::group())?.unwrap_or_default();
            if matches!(row.lease, Some((other, end)) if other != *holder && now < end) {
                return Err(Refusal::PreconditionFailed.into());
            }
            row.lease = Some((*holder, later_by(now, LEASE_TIME)));
            context.put(key::feed::group(), &row);
        }
        FeedMutation::Release { holder } => {
            let mut row = context.get(&key::feed::group())?.unwrap_or_default();
            if row.lease.take_if(|(stored, _)| stored == holder).is_some() {
                context.put(key::feed::group(), &row);
            }
        }
    }
    Ok(DataReply::Done)
}

fn append(context: &mut CommandContext<'_>, id: FeedId, payloads: &[Payload]) -> Result<(), Error> {
    limits::check_item_count(payloads.len())?;
    let lens = payloads.iter().map(|one| checked_len(id.stream, one));
    let len = lens.sum::<Result<usize, _>>()?;
    limits::require(len <= MAX_APPEND_LEN, "a request can append at most 1 MiB")?;
    let mut feed = Feed::read(context, id)?;
    if feed.row.limits.is_some() {
        for payload in payloads {
            feed.push(context, payload.clone())?;
        }
        feed.write(context);
    }
    Ok(())
}

/// Checks that a gateway may append the payload, and returns the length of its lines or its key.
fn checked_len(stream: Stream, payload: &Payload) -> Result<usize, Refusal> {
    match (stream, payload) {
        (Stream::Requests, Payload::Lines(lines)) => {
            let reason = "an entry can have at most 256 KiB of lines";
            limits::require(lines.len() <= MAX_LINES_LEN, reason)?;
            Ok(lines.len())
        }
        (Stream::Changes, Payload::Change(change)) => {
            let is_read = matches!(change.kind, ChangeKind::Get | ChangeKind::Head);
            let reason = "only reads can be appended to a change feed";
            limits::require(is_read && change.copies.is_empty(), reason)?;
            limits::check_origin(change.origin.as_ref())?;
            Ok(change.key.as_str().len())
        }
        _ => Err(limits::malformed("the entry is for another kind of feed")),
    }
}

/// Advances the group's stamp, which wakes long polls, and returns it.
fn next_stamp(context: &mut CommandContext<'_>) -> u64 {
    let row = context.group_row();
    row.feed_stamp += 1;
    row.feed_stamp
}

fn later_by(time: Timestamp, duration: Duration) -> Timestamp {
    time.plus_millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}
