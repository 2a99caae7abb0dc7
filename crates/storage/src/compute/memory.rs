//! Memory budget of a node's reductions.

use std::time::Duration;

use cairn_runtime::metrics::{Gauge, gauge_value};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::ComputeError;

/// Bytes per permit of the semaphore.
const UNIT: u64 = 1024;

/// Time for which a small call waits for memory.
const WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Memory for accumulators, results and decoding.
///
/// No call gets more than half of it. A call that needs more than a sixteenth does not wait, because all small
/// calls would queue behind it.
#[derive(Debug)]
pub(super) struct ComputeMemory {
    units: Semaphore,
    total_units: u32,
    used: Gauge,
}

/// Reserved memory. Dropping this value releases it.
pub(super) struct ReservedMemory<'a> {
    _permit: SemaphorePermit<'a>,
    bytes: i64,
    used: &'a Gauge,
}

impl ComputeMemory {
    pub(super) fn new(bytes: u64, used: Gauge) -> Self {
        let total_units = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX);
        Self {
            units: Semaphore::new(total_units as usize),
            total_units,
            used,
        }
    }

    pub(super) async fn reserve(&self, bytes: u64) -> Result<ReservedMemory<'_>, ComputeError> {
        let permit = match u32::try_from(bytes.div_ceil(UNIT)) {
            Ok(units) if units <= self.total_units / 16 => {
                let waiting = tokio::time::timeout(WAIT_TIMEOUT, self.units.acquire_many(units));
                waiting.await.ok().and_then(Result::ok)
            }
            Ok(units) if units <= self.total_units / 2 => self.units.try_acquire_many(units).ok(),
            Ok(_) | Err(_) => None,
        };
        let reserved = ReservedMemory {
            _permit: permit.ok_or(ComputeError::Busy(bytes))?,
            bytes: gauge_value(bytes),
            used: &self.used,
        };
        self.used.inc_by(reserved.bytes);
        Ok(reserved)
    }
}

impl Drop for ReservedMemory<'_> {
    fn drop(&mut self) {
        self.used.dec_by(self.bytes);
    }
}
