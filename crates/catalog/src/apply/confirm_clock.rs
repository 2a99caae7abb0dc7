//! Accepts a step of the system clock at the request of an operator.

use cairn_types::namespace::DataReply;
use cairn_types::time::Timestamp;

use super::context::CommandContext;
use super::lifecycle::{scan, schedule};
use super::limits;
use crate::error::Error;
use crate::key;
use crate::record::bucket::Scheduling;
use crate::record::group::Correction;
use crate::restore::stored_buckets;
use crate::store::StoreError;

const HOUR_MS: u64 = 3_600_000;

/// Start of 2026. No release is older, so an earlier clock was wrong.
const EARLIEST_RIGHT_TIME: Timestamp = Timestamp::from_millis(1_767_225_600_000);

/// Maximum number of corrections of one group.
const MAX_CORRECTIONS: usize = 64;

/// Executes `DataMutation::ConfirmClock`.
pub(super) fn confirm(
    context: &mut CommandContext<'_>,
    today: Timestamp,
    was_behind: bool,
) -> Result<DataReply, Error> {
    let from = context.clock();
    let Some(step) = context.group_row().step() else {
        return Ok(DataReply::Done);
    };
    let to = step.system_time;
    // A date begins 14 hours earlier in the first time zone, and ends 12 hours later in the last.
    let is_today = today.millis_since(to) <= 14 * HOUR_MS && to.millis_since(today) <= 36 * HOUR_MS;
    let reason = "the system clock of the metadata shows another date: correct that clock first";
    limits::require(is_today, reason)?;
    let row = context.group_row();
    row.accept_step();
    if to < from {
        rewind(context)?;
    } else if let Some(watch) = &mut row.watch
        && (was_behind || from < EARLIEST_RIGHT_TIME)
    {
        let reason = "the clock was corrected 64 times, which is the limit";
        limits::require(watch.corrections.len() < MAX_CORRECTIONS, reason)?;
        watch.corrections.push(Correction { from, to });
    }
    Ok(DataReply::Done)
}

/// Returns what the wrong clock has left in the future to the group's clock.
fn rewind(context: &mut CommandContext<'_>) -> Result<(), StoreError> {
    // No lower than the clock: blobs of running writes may have been condemned without a row, and removed.
    let now = context.clock();
    let collection = context.collection()?;
    collection.horizon = collection.horizon.min(now);

    if let Some(mut row) = context.get(&key::feed::group())? {
        row.lease = None;
        context.put(key::feed::group(), &row);
    }

    schedule::rewind_start(context)?;
    for stored in stored_buckets(context.rows(), context.group())? {
        let row = context.get(&key::data::bucket(stored.bucket))?;
        if row.is_some_and(|row| row.scheduling != Scheduling::Unused) {
            scan::start(context, stored.bucket)?;
        }
    }
    Ok(())
}
