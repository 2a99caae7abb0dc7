//! Verifies the cells again that stay listed as damaged, because a read error may be temporary.
//!
//! Repair reads no listed cell. So it cannot restore a stripe with too many of them, even if all are intact by now.

use std::time::Duration;

use crate::shards::damage::{CellId, DamagedCells};
use crate::shards::{Core, OutOfService, ReadError, reader};

/// Time that repair has before a round through the list, and shortest pause after a cell that is still damaged. At this
/// rate, the failed reads alone cannot take a disk out of service.
const PAUSE_MIN: Duration = Duration::from_secs(30);

/// Factor between the time of a failed read and the pause after it. A hard disk spends seconds on a bad sector.
const PAUSE_PER_READ_TIME: u32 = 100;

/// Position in the list of damaged cells.
#[derive(Debug, Default)]
pub(super) struct Recheck {
    last: Option<CellId>,
    /// Time of the next read on the monotonic clock; `None` between two rounds.
    due_at: Option<Duration>,
}

impl Recheck {
    /// Moves on to the next cell and returns it, if that is due.
    pub(super) fn next_due(&mut self, damaged: &DamagedCells, now: Duration) -> Option<CellId> {
        if now < self.due_at.unwrap_or_default() {
            return None;
        }
        let next = damaged.next_after(self.last);
        if next.is_none() {
            *self = Self::default();
        } else if self.due_at.is_none() {
            self.due_at = Some(now + PAUSE_MIN);
        } else {
            self.last = next;
        }
        self.last
    }
}

/// Reads a cell, which takes it off the list if it is intact. Returns the pause before the scrub's next step. Blocks.
pub(super) fn verify(
    core: &Core,
    cell: CellId,
    share_percent: u8,
) -> Result<Duration, OutOfService> {
    let operation = core.begin_background();
    match reader::verify_on_medium(core, cell) {
        Err(ReadError::Damaged { .. }) => {
            let pause = PAUSE_MIN.max(operation.elapsed() * PAUSE_PER_READ_TIME);
            core.scrub.lock().recheck.due_at = Some(core.clock.monotonic() + pause);
        }
        Err(ReadError::OutOfService(reason)) => return Err(OutOfService(reason)),
        // The other errors mean that the shard was removed or replaced meanwhile.
        Ok(()) | Err(ReadError::Missing | ReadError::OutOfRange) => {}
    }
    Ok(operation.finish_throttled(share_percent))
}
