//! The type configuration and the settings of openraft.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use cairn_runtime::millis;
use cairn_types::namespace::{Refusal, Reply};
use openraft::alias::{
    EntryOf, InstantOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
    WatchReceiverOf,
};
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftDataMetrics;
use openraft::{BasicNode, Config, ConfigError, SnapshotPolicy};

use crate::state::{SnapshotData, StateMachine};

openraft::declare_raft_types!(
    /// Type parameters for openraft. Votes are ordered by term and then by node id. Unlike in standard Raft,
    /// a node can therefore vote a second time in the same term, if the new candidate has a higher id.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Answer,
        NodeId = u64,
        Node = BasicNode,
);

pub(crate) type GroupRaft = openraft::Raft<TypeConfig, StateMachine>;
pub(crate) type Entry = EntryOf<TypeConfig>;
/// Reading of the clock that openraft's timers use.
pub(crate) type RaftInstant = InstantOf<TypeConfig>;
/// Term, node and index of a log entry.
pub(crate) type LogId = LogIdOf<TypeConfig>;
/// This node's vote: the term, the candidate that it voted for, and whether that candidate won.
pub(crate) type Vote = VoteOf<TypeConfig>;
/// Members of a group, with the id of the log entry that set them.
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
/// Voters and learners of a group, with their addresses.
pub(crate) type Membership = openraft::Membership<u64, BasicNode>;
/// Last log entry and membership that a snapshot covers.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
/// Snapshot that is being sent or received.
pub(crate) type Snapshot = SnapshotOf<TypeConfig, SnapshotData>;

/// Progress of a group's log. openraft publishes an entry here after it has offered the entry for replication.
pub(crate) type LogProgress = WatchReceiverOf<TypeConfig, RaftDataMetrics<TypeConfig>>;

/// Waits until the last entry of the log meets a condition, or the group has stopped. Cancel safe.
pub(crate) async fn wait_for_log(mut log: LogProgress, is_met: impl Fn(Option<LogId>) -> bool) {
    while !is_met(log.borrow_and_update().last_log) && log.changed().await.is_ok() {}
}

/// Encoded `Command`, decoded only when it is applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proposal(pub(crate) Bytes);

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.0.len())
    }
}

/// Result of applying a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The entry was not a command, or nobody waits for its result.
    Nothing,
    /// Result of a command; refusals are results, too.
    Applied(Result<Reply, Refusal>),
}

/// Timeouts and snapshot interval of a group's Raft.
#[derive(Debug, Clone)]
pub(crate) struct RaftSettings {
    /// Shortest time without a leader after which a node stands for election.
    pub(crate) election_min: Duration,
    /// Longest time without a leader after which a node stands for election.
    pub(crate) election_max: Duration,
    /// Number of log entries after which the group takes a new snapshot.
    pub(crate) snapshot_entries: u64,
}

impl RaftSettings {
    /// Returns openraft's configuration.
    ///
    /// # Errors
    /// When the timeouts contradict each other.
    pub(crate) fn config(&self) -> Result<Config, ConfigError> {
        Config {
            cluster_name: "cairn".to_owned(),
            // `node_heartbeats` sends the heartbeats of all groups together.
            enable_heartbeat: false,
            // openraft still uses this value as the timeout of a heartbeat.
            heartbeat_interval: millis(self.election_min * 3 / 4),
            election_timeout_min: millis(self.election_min),
            election_timeout_max: millis(self.election_max),
            // The log reader already limits the size of a message in bytes, so this count matters only for
            // tiny entries.
            max_payload_entries: 1024,
            // Limits one write to the log to about 16 MiB: 256 entries with up to 64 KiB of inline data each.
            max_append_entries: Some(256),
            api_batch_capacity: Some(256),
            // After a start, openraft reads all entries that wait to be applied into memory. This limits them to 64
            // advances of the commit position, each of which can hold a window of appends.
            state_machine_channel_size: Some(64),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            // Disables openraft's own purging, because `housekeeping` purges the log based on its size in
            // bytes.
            max_in_snapshot_log_to_keep: u64::MAX,
            // Limits the whole transfer; the sender has a timeout of its own for each message.
            install_snapshot_timeout: 3_600_000,
            enable_pre_vote: Some(true),
            // A restarted leader waits like a follower, so that it does not disturb its successor.
            enable_leader_restore: Some(false),
            // A follower whose log has shrunk has lost entries that it acknowledged, so it must not catch up
            // under its old id. Such a node either refuses to start (see `watermark`) or rejoins under a new
            // id (see `label`).
            allow_log_reversion: None,
            ..Config::default()
        }
        .validate()
    }
}
