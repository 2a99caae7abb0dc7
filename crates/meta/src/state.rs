//! Applied state of a group: tables, the state machine that changes them, and snapshots.

mod apply_threads;
mod incoming;
mod listing;
mod machine;
mod pinned;
mod preparation;
mod row_cache;
mod shared_effects;
mod snapshot;
mod staging;
mod tables;

pub(crate) use apply_threads::ApplyThreads;
pub(crate) use incoming::{IncomingSnapshot, RESUME_TIMEOUT};
pub(crate) use listing::ListingView;
pub(crate) use machine::StateMachine;
pub(crate) use pinned::PinnedTables;
pub(crate) use shared_effects::SharedEffects;
pub(crate) use snapshot::{SnapshotBatch, SnapshotData, SnapshotRows, applied_hash, read_rows};
pub(crate) use staging::{StageError, Staging};
pub(crate) use tables::{Applied, ReadCounters, Tables};

#[cfg(test)]
mod tests;
