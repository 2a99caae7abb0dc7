//! The metadata of buckets and objects as a deterministic state machine: the same commands produce
//! the same rows on every replica.
//!
//! [`apply`] applies one command of a group's log to the group's rows, and [`query`] reads them.
//! The rows are in a [`Store`] that the caller provides: RocksDB in `meta`, memory in tests. The
//! catalog itself uses no clock, randomness, disk or network: the node that proposes a command adds
//! the time and the random bits.
//!
//! # Modules
//!
//! - `apply` applies commands to the rows, with one file for each subject of mutations.
//! - `query` answers queries from the rows, with one file for each subject.
//! - `key` defines where each row is stored, and why.
//! - `record` defines the content of each row and its encoding.
//! - `store` is the interface to the ordered key-value store that holds the rows.
//! - `clock` derives a group's time from the clocks in its commands, and handles their jumps.
//! - `hash` keeps a running hash of all writes, by which replicas detect that they have diverged.
//! - `restore` edits the rows of a cluster that is rebuilt from a backup or from one replica.
//! - `audit` checks that all rows are consistent. Only tests call it.
//! - `error` defines the error of mutations and queries.

mod apply;
#[cfg(feature = "audit")]
mod audit;
mod clock;
mod error;
mod hash;
mod key;
mod query;
mod record;
mod restore;
mod store;

pub use apply::{
    APPLY_VERSION, Applied, ApplyError, adapt_to_version, apply, has_pending_cleanup, read_ahead,
};
#[cfg(feature = "audit")]
pub use audit::{Inconsistency, audit};
pub use clock::{NextClock, next_clock};
pub use hash::{controls, group_clock, group_founding, replaced_bytes, state_hash, topology_epoch};
pub use key::FIRST_FREE_TAG;
pub use key::data::listed_range;
pub use query::archived::refers_to_copy;
pub use query::feed::{feed_head, feed_sizes, feed_stamp};
pub use query::identity::{identity_growth, identity_version};
pub use query::{query, query_guarded};
pub use record::blob::ReplacedBytes;
pub use record::cluster::GroupFounding;
pub use restore::feed::restore_feeds;
pub use restore::quota::restore_shares;
pub use restore::storage::forget_storage;
pub use restore::{RestoredRoot, StoredBucket, restore_root, stored_buckets};
pub use store::{BoxedCursor, Cursor, Overlay, Store, StoreError, Txn, Writes};
