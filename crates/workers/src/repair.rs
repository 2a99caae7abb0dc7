//! Restores shards that are missing or damaged.
//!
//! Repair is reconciliation: each member of a placement group must list its shard of every referenced blob,
//! undamaged and with the committed root. Three searches find the shards for which that does not hold:
//!
//! - `degraded` reads the blobs that were committed without some shards.
//! - `damaged` reads the damage that reads and the scrub have found.
//! - `census` compares all metadata with all disks. It puts the placement groups that need work into the
//!   `queue`, which runs a `pass` over each of them. New members first get a `sweep`.
//!
//! All of them call `restore`, which makes the storage nodes fetch or decode the shards. No shard passes
//! through this process.

mod admission;
mod census;
mod damaged;
mod degraded;
mod pass;
mod progress;
mod queue;
mod restore;
mod sweep;
mod transfer;

use std::time::Duration;

use cairn_census::BlobSurvey;
pub(crate) use cairn_census::schedule::Urgency;
use cairn_runtime::timer_now;

use crate::coordinator::Term;
pub(crate) use admission::Admission;
pub(crate) use census::CensusState;
pub(crate) use progress::Progress;
pub(crate) use queue::Queue;
pub(crate) use restore::by_data_group;
pub(crate) use transfer::{Transfer, transfer, transfer_uncommitted};

/// Ratio of the pause after a search that achieved nothing to the duration of the search.
pub(crate) const PAUSE_PER_SEARCH_TIME: u32 = 10;

/// Shards that are still to be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Backlog {
    shards: u64,
    bytes: u64,
    /// Urgency of the worst blob.
    urgency: Urgency,
}

impl Backlog {
    /// Adds one shard of a blob.
    fn add(&mut self, blob: &BlobSurvey) {
        self.merge(Self {
            shards: 1,
            bytes: blob.shard_len(),
            urgency: urgency_of(blob),
        });
    }

    fn merge(&mut self, other: Self) {
        self.shards += other.shards;
        self.bytes += other.bytes;
        self.urgency = self.urgency.min(other.urgency);
    }
}

fn urgency_of(blob: &BlobSurvey) -> Urgency {
    Urgency::new(blob.lost(), blob.entry.extent.profile.m())
}

/// Runs all parts of repair, forever.
pub(crate) async fn run(term: &Term<'_>) {
    tokio::join!(
        degraded::run(term),
        damaged::run(term),
        census::run(term),
        queue::run(term),
        progress::run(term),
    );
}

/// Waits until `must_wait`, which is checked at each `interval`, returns `false`, or until `timeout` has passed.
async fn wait_while(must_wait: impl Fn() -> bool, interval: Duration, timeout: Duration) {
    let deadline = timer_now() + timeout;
    while timer_now() < deadline && must_wait() {
        tokio::time::sleep(interval).await;
    }
}
