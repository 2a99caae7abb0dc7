//! The metadata role: Raft groups in one process, each a replicated `catalog`, over one RocksDB
//! database.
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
//! - An ill node leads no group that the others can take over (`health`, `group::abstention`).
//! - New data leaves room for deletions, elections and a restart (`space`).
//! - Damaged files are moved aside, never removed (`recovery`, `damage`, `salvage`).
//! - Damage is found even if no request reads it (`scrub`).
//! - A barrier is reached only when no gateway can use older identities (`leases`).
//! - A backup has only committed changes (`backup`), and a restore reuses no id or epoch
//!   (`restore`).
//!
//! # Modules
//!
//! The node:
//!
//! - `meta` is the public interface of a node, with its start, its stop and changes of members.
//! - `config` defines a node's configuration.
//! - `open` opens a node from its directory.
//! - `label` reads and writes the file with the ids of the node and its cluster.
//! - `identify` reads the identity of a directory without opening the database.
//! - `starter` starts the node's Raft groups.
//! - `node` holds the state that the node's services share.
//! - `service` has the gRPC services for gateways and operators, and for Raft between nodes.
//! - `read_threads` has the threads for the queries that requests wait for.
//! - `blocking` runs blocking work on the threads of Raft's runtime.
//! - `failure` records a fatal failure, after which the process must stop.
//!
//! Raft:
//!
//! - `group` runs one Raft group, with its proposals, linearizable reads and members.
//! - `consensus` configures openraft.
//! - `log` stores the Raft log of a group.
//! - `state` applies the log to a group's tables, and makes and installs snapshots.
//! - `spacing` decides how soon a batch may follow one that is still in flight.
//! - `node_heartbeats` sends the heartbeats of all groups on one timer.
//! - `frontier` makes reads linearizable without messages, if all replicas run in one process.
//! - `assumed_voters` lets exactly half of the voters act for a group, if all replicas run in one
//!   process.
//!
//! The disk:
//!
//! - `database` opens and tunes the RocksDB database of all groups.
//! - `watermark` records how much of each log is durable, so that a shortened log is detected.
//! - `space` keeps a reserve of free space, and refuses new data while the disk is full.
//! - `scrub` verifies the checksums of all files periodically.
//! - `recovery` distinguishes the effects of a power cut from damage, when the database is opened.
//! - `damage` records damage, and moves the files of a damaged node aside.
//! - `salvage` rebuilds a damaged node from its own files.
//! - `survey` describes the files of a stopped node, for the choice among several copies.
//!
//! The cluster:
//!
//! - `keeper` keeps the members and voters of each group as chosen, and spreads the leaders.
//! - `growth` adds data groups to a running cluster.
//! - `upgrade` activates a newer apply version once every process supports it.
//! - `leases` tracks the gateways' leases on identities, so that a change can wait for all of them.
//! - `health` judges whether this node's disk hangs, or its calls work in one direction only.
//! - `skew` compares this node's clock with those of its peers.
//! - `monitor` logs when peers fail or return, and when groups lose or regain their leaders.
//! - `housekeeping` periodically checks clocks, expires records and purges logs.
//! - `backup` writes the metadata's backup, and captures all groups at one instant for a backup of
//!   everything.
//! - `hold` delays proposals briefly, so that a busy store has such an instant.
//! - `restore` rebuilds the metadata from a backup or from one replica, after the loss of a
//!   majority.

mod assumed_voters;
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
mod health;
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
mod starter;
mod state;
mod survey;
mod upgrade;
mod watermark;

pub use assumed_voters::AssumedVoters;
pub use backup::{
    BackupConfig, BackupError, BackupStore, DiskUpkeep, FileVersion, FileVersions, FrozenMetadata,
    LockSupport, UpkeepReport, VersionLock, VersionedFile,
};
pub use config::{Dial, MeasureMemory, MetaConfig};
pub use damage::{record as record_damage, recorded_damage, set_aside};
pub use database::{DatabaseError, Resources};
pub use failure::Failure;
pub use frontier::Frontiers;
pub use identify::{identify, node_of};
pub use label::{ClusterIdentity, LabelError};
pub use meta::{GenesisError, GroupMembers, Meta};
pub use open::OpenError;
pub use restore::{
    DraftReader, Restore, RestoreReport, RestoreTarget, SavedGroup, SavedHistory, SavedRows,
    is_superseded,
};
pub use salvage::{Salvage, SalvageReport};
pub use service::{
    GroupStatus, HostedService, MetadataServer, MetadataService, RaftService, RecodeHandler,
    ReplicationServer, ReportServer, ReportService, bootstrap,
};
pub use space::space_to_leave_free;
pub use survey::ReplicaSurvey;

#[cfg(test)]
mod tests;
