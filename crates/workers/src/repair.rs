//! Restores shards that are missing or damaged.
//!
//! Repair is reconciliation: each member of a placement group must list its shard of every referenced blob,
//! undamaged and with the committed root. Three searches find the shards for which that does not hold:
//!
//! - `degraded` reads the blobs that were committed without some shards.
//! - `damaged` reads the damage that reads and the scrub have found.
//! - `census` compares all metadata with all disks. It puts the placement groups that need work into the
//!   `queue`, which runs a `pass` over each of them.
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

use cairn_census::BlobSurvey;

use crate::coordinator::Term;
pub(crate) use admission::Admission;
pub(crate) use census::CensusState;
pub(crate) use progress::Progress;
pub(crate) use queue::Queue;
pub(crate) use restore::{Transfer, by_data_group, transfer};

/// Ratio of the pause after a search that achieved nothing to the duration of the search.
pub(crate) const PAUSE_PER_SEARCH_TIME: u32 = 10;

/// Rank of work. Less is more urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Urgency {
    /// Shards are lost, and this many more can be lost without a loss of data.
    Spare(usize),
    /// No shard is lost.
    #[default]
    Whole,
}

/// Shards that are still to be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Backlog {
    shards: u64,
    bytes: u64,
    /// Urgency of the worst blob.
    urgency: Urgency,
}

impl Urgency {
    /// Returns the urgency if `lost` shards are lost of a profile with `parity` parity shards.
    fn new(lost: usize, parity: usize) -> Self {
        match lost {
            0 => Self::Whole,
            _ => Self::Spare(parity.saturating_sub(lost)),
        }
    }

    fn of(blob: &BlobSurvey) -> Self {
        Self::new(blob.lost(), blob.entry.extent.profile.m())
    }
}

impl Backlog {
    /// Adds one shard of a blob.
    fn add(&mut self, blob: &BlobSurvey) {
        self.merge(Self {
            shards: 1,
            bytes: blob.shard_len(),
            urgency: Urgency::of(blob),
        });
    }

    fn merge(&mut self, other: Self) {
        self.shards += other.shards;
        self.bytes += other.bytes;
        self.urgency = self.urgency.min(other.urgency);
    }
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
