//! Restores of a whole store.
//!
//! - `cairn restore` makes a new server or cluster of a point. `source` installs the metadata, for a `new_server` in its
//!   `directories` or for a `new_node` of a cluster, guarded by a `marker`. The `job` then writes the blobs.
//! - `cairn admin restore-metadata` replaces the metadata: `metadata`, with `disks`, `stopped_server`, `copies` and
//!   `report`.
//! - `cairn salvage` rebuilds damaged metadata from its own files: [`salvage`].
//! - `cairn recover` chooses among these ways by their `preview`.
//!
//! All but the job work on the directories of a stopped store and block, so they need a runtime of their own.
//! `cairn_meta` builds the databases.

mod copies;
mod directories;
mod disks;
mod job;
mod marker;
mod metadata;
mod new_node;
mod new_server;
mod preview;
mod report;
pub mod salvage;
mod source;
mod stopped_server;
mod target;
#[cfg(test)]
mod tests;

pub use cairn_census::restore::ReplacedStore;
pub use copies::ReadableCopies;
pub use directories::{NewDirectories, REPLACED_FOLDER, check_complete};
pub use disks::TooFewDisks;
pub use job::{OpenPlace, RestoreJob, last_restore};
pub use metadata::{MetadataDraft, Outcome};
pub use new_node::NodeContents;
pub use new_server::ServerRestore;
pub use preview::{DraftPreview, PointPreview, are_enough_disks};
pub use report::Restored;
pub use source::RestoreSource;
pub use stopped_server::StoppedServer;
pub use target::{new_target, unchanged};
