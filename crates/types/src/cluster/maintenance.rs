//! State that changes while a cluster is repaired, grows or shrinks: conditions of disks, moves of members,
//! and the operator's controls. It exists since apply version 5.

use crate::id::{DiskId, PlacementGroupId};
use crate::time::Timestamp;

/// Part of the topology that repair and the operator's commands change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Maintenance {
    /// Conditions in the order of their disks. A disk that is not listed has [`DiskCondition::initial`].
    pub conditions: Vec<DiskCondition>,
    /// Open moves in the order of placement group and shard.
    pub moves: Vec<MemberMove>,
    /// Settings of background work.
    pub controls: Controls,
}

/// Ability of a disk to serve reads and writes, as its node or the coordinator has observed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum DiskHealth {
    /// The disk serves reads and writes.
    #[default]
    In,
    /// The disk is much slower than its peers.
    Slow,
    /// The disk has no room for new shards, but serves reads and removals.
    Full,
    /// The disk serves only reads.
    ReadOnly,
    /// The disk has failed and is out of service.
    Failed,
    /// The disk has vanished, or its node does not reply.
    Gone,
}

impl DiskHealth {
    /// All values, from the best to the worst.
    pub const ALL: [Self; 6] = [
        Self::In,
        Self::Slow,
        Self::Full,
        Self::ReadOnly,
        Self::Failed,
        Self::Gone,
    ];

    /// Returns the name in JSON, metrics and the output of commands.
    pub const fn name(self) -> &'static str {
        match self {
            Self::In => "in",
            Self::Slow => "slow",
            Self::Full => "full",
            Self::ReadOnly => "readonly",
            Self::Failed => "failed",
            Self::Gone => "gone",
        }
    }
}

/// Health of a disk, and the operator's decisions about the disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskCondition {
    /// Registered disk.
    pub disk: DiskId,
    /// Health as last recorded.
    pub health: DiskHealth,
    /// Cause of `health` for a human reader, at most [`Self::MAX_REASON_LEN`] bytes; may be empty.
    pub reason: String,
    /// Time at which `health` last changed, by the root group's clock; 0 if it never has.
    pub since: Timestamp,
    /// Time at which the operator started to drain the disk; `None` if the disk is not draining.
    pub draining_since: Option<Timestamp>,
    /// Share of the disk's capacity that placement assumes, 1 to [`Self::MAX_WEIGHT_PERCENT`].
    pub weight_percent: u16,
}

impl DiskCondition {
    /// Weight of a disk unless the operator changes it.
    pub const DEFAULT_WEIGHT_PERCENT: u16 = 100;
    /// Highest weight of a disk.
    pub const MAX_WEIGHT_PERCENT: u16 = 1_000;
    /// Maximum length of `reason` in bytes. Longer reasons are cut when they are stored.
    pub const MAX_REASON_LEN: usize = 255;
    /// Reason of a failed disk whose place another disk has taken.
    pub const REPLACED: &'static str = "replaced";

    /// Returns the condition of a disk about which nothing has been recorded.
    pub const fn initial(disk: DiskId) -> Self {
        Self {
            disk,
            health: DiskHealth::In,
            reason: String::new(),
            since: Timestamp::from_millis(0),
            draining_since: None,
            weight_percent: Self::DEFAULT_WEIGHT_PERCENT,
        }
    }

    /// Whether another disk has taken the place of this one, so that it never returns.
    pub fn is_replaced(&self) -> bool {
        self.health == DiskHealth::Failed && self.reason == Self::REPLACED
    }

    /// Whether the operator is draining the disk.
    pub const fn is_draining(&self) -> bool {
        self.draining_since.is_some()
    }

    /// Returns the state that operators see. A draining disk that is failed or gone is shown as such, because its
    /// shards cannot be read.
    pub const fn state(&self) -> DiskState {
        match self.health {
            DiskHealth::Failed => DiskState::Failed,
            DiskHealth::Gone => DiskState::Gone,
            _ if self.is_draining() => DiskState::Draining,
            DiskHealth::In => DiskState::In,
            DiskHealth::Slow => DiskState::Slow,
            DiskHealth::Full => DiskState::Full,
            DiskHealth::ReadOnly => DiskState::ReadOnly,
        }
    }
}

crate::words! {
    /// State of a disk that operators see: its [`DiskHealth`], unless it is being drained.
    pub enum DiskState {
        /// The disk serves reads and writes.
        In = "in",
        /// The disk is much slower than its peers.
        Slow = "slow",
        /// The disk has no room for new shards.
        Full = "full",
        /// The disk serves only reads.
        ReadOnly = "readonly",
        /// The disk is out of service after an error.
        Failed = "failed",
        /// The disk has vanished, or its node does not reply.
        Gone = "gone",
        /// The disk is readable, and its shards move to other disks at an operator's request.
        Draining = "draining",
    }
}

/// Move of one member of a placement group. The group already lists the new member, which may still lack
/// shards that the sources hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberMove {
    /// Placement group whose member moves.
    pub group: PlacementGroupId,
    /// Index of the member in the group.
    pub shard: u8,
    /// Earlier members at this index, oldest first; never empty.
    pub sources: Vec<DiskId>,
    /// Time at which the member last changed, by the root group's clock.
    pub since: Timestamp,
}

/// Settings of background work that the operator changes while the cluster runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches")]
pub struct Controls {
    /// Share of a disk's time that repair may use while clients use the disk, 1 to 100.
    pub repair_share_percent: u8,
    /// Whether repair and conversion are paused.
    pub is_repair_paused: bool,
    /// Whether moves that only improve the balance are paused.
    pub is_rebalancing_paused: bool,
    /// Whether the collector is switched off.
    pub is_collector_off: bool,
    /// Whether the store may be a copy of one that runs elsewhere. Until an operator promotes it, it expires
    /// nothing, and neither sends nor deletes anything outside itself.
    pub is_quiet: bool,
    /// Time within which each disk is scrubbed once, in milliseconds; `None` means each node's own setting.
    pub scrub_period_ms: Option<u64>,
    /// Time of the latest request to scrub all disks at once, by the root group's clock.
    pub scrub_requested: Option<Timestamp>,
}

impl Default for Controls {
    fn default() -> Self {
        Self {
            repair_share_percent: 30,
            is_repair_paused: false,
            is_rebalancing_paused: false,
            is_collector_off: false,
            is_quiet: false,
            scrub_period_ms: None,
            scrub_requested: None,
        }
    }
}
