//! Number of packs that travel at the same time.
//!
//! A request to a bucket has a minute, so on a slow link, several packs at once would all time out. The first pack
//! travels alone, and each one that is quick makes room for one more.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::sealing::PACK_LEN;

/// Duration below which a whole pack is quick. Twice as many packs then still have time to spare.
const QUICK_DURATION: Duration = Duration::from_secs(10);

/// Number of unused slots at which no more are added.
const FREE_SLOTS_MAX: usize = 8;

pub(super) struct PackSlots(Semaphore);

impl PackSlots {
    pub(super) fn new() -> Self {
        Self(Semaphore::new(1))
    }

    /// Runs a transfer in a slot. `len_of` returns the number of bytes that have travelled.
    pub(super) async fn run<T>(
        &self,
        transfer: impl Future<Output = T>,
        len_of: impl FnOnce(&T) -> usize,
    ) -> T {
        let _slot = self.0.acquire().await;
        let mut transfer = pin!(transfer);
        let Ok(result) = tokio::time::timeout(QUICK_DURATION, &mut transfer).await else {
            return transfer.await;
        };
        if len_of(&result) >= PACK_LEN && self.0.available_permits() < FREE_SLOTS_MAX {
            self.0.add_permits(1);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_quick_whole_pack_adds_a_slot() {
        let slots = PackSlots::new();
        for (seconds, len, count) in [(50, PACK_LEN, 1), (1, 100, 1), (1, PACK_LEN, 2)] {
            let transfer = tokio::time::sleep(Duration::from_secs(seconds));
            slots.run(transfer, |()| len).await;
            assert_eq!(slots.0.available_permits(), count);
        }
    }
}
