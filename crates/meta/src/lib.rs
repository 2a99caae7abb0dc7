//! The metadata role: Raft groups in one process, each a replicated `catalog`, over one RocksDB database.
//!
//! Path of a mutation:
//! 1. `service` receives it, and `node` turns it into a command with a time and random bits.
//! 2. `group` proposes the command to openraft.
//! 3. `log` makes the log entry durable, with one sync for the entries of all groups.
//! 4. Once a majority has the entry, `state` applies it through the catalog, without a sync.
//! 5. `service` responds.
//!
//! The result of a query counts only if a majority confirms that this node leads (`group::reads`).
//!
//! Invariants:
//! - A log entry is durable before it is acknowledged (`log::writer`).
//! - A shortened log is detected (`watermark`).
//! - The effects of an entry are written together with its log position (`state::tables`).
//! - A leader that restarts must be elected again (`consensus`).
//! - A node with a fatal failure stops (`failure`).
//! - New data leaves room for deletions, elections and a restart (`space`).
//! - Damaged files are moved aside, never removed (`recovery`, `damage`, `salvage`).
//! - Damage is found even if no request reads it (`scrub`).
//! - A barrier is reached only when no gateway can use older identities (`leases`).
//! - A backup has only committed changes (`backup`), and a restore reuses no id or epoch (`restore`).

mod backup;
mod blocking;
mod config;
mod consensus;
mod damage;
mod database;
mod failure;
mod frontier;
mod group;
mod growth;
mod hold;
mod housekeeping;
mod identify;
mod keeper;
mod label;
mod leases;
mod log;
mod meta;
mod monitor;
mod node;
mod node_heartbeats;
mod open;
mod read_threads;
mod recovery;
mod restore;
mod salvage;
mod scrub;
mod service;
mod skew;
mod space;
mod spacing;
mod stand_ins;
mod starter;
mod state;
mod upgrade;
mod watermark;

pub use backup::{
    BackupConfig, BackupError, BackupStore, DiskUpkeep, FileVersion, FileVersions, FrozenMetadata,
    LockSupport, UpkeepReport, VersionLock, VersionedFile,
};
pub use config::{Dial, MeasureMemory, MetaConfig};
pub use damage::{recorded_damage, set_aside};
pub use database::{DatabaseError, Resources};
pub use failure::Failure;
pub use frontier::Frontiers;
pub use identify::{identify, node_of};
pub use label::{ClusterIdentity, LabelError};
pub use meta::{GenesisError, GroupMembers, Meta};
pub use open::OpenError;
pub use restore::{
    Restore, RestoreReport, RestoreTarget, SavedGroup, SavedHistory, SavedRows, is_superseded,
};
pub use salvage::{Salvage, SalvageReport};
pub use service::{
    GroupStatus, HostedService, MetadataServer, MetadataService, RaftService, RecodeHandler,
    ReplicationServer, ReportServer, ReportService, bootstrap,
};
pub use space::space_to_leave_free;
pub use stand_ins::StandIns;

#[cfg(test)]
mod tests;
