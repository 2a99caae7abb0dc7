//! Problems and warnings.

use serde::{Deserialize, Serialize};

/// Problem or warning, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// Machine-readable name of the kind, such as `disk-full`. Releases may add kinds.
    pub kind: String,
    /// Group, node, disk or pool that the finding is about; empty if it is about the whole cluster.
    pub subject: String,
    /// `true` for a warning, which leaves the cluster healthy; `false` for a problem.
    pub warning: bool,
    /// One-line description of what is wrong, usually with the action to take.
    pub message: String,
    /// Time at which the reporting process first noticed the finding, in milliseconds since 1970.
    pub since_ms: Option<u64>,
}

/// Kind of a problem or warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FindingKind {
    /// A Raft group has no reachable leader.
    NoLeader,
    /// A metadata node does not respond.
    MetaNodeUnreachable,
    /// A metadata node is still catching up.
    NotVoter,
    /// A replica has stopped after an error.
    ReplicaStopped,
    /// Replicas have different contents at the same index.
    ReplicasDiffer,
    /// The disk of a metadata node has only its reserve left.
    MetaDiskFull,
    /// A metadata node runs with damaged files.
    MetadataDamaged,
    /// The backup of the metadata lacks changes that it should have by now.
    BackupStale,
    /// Warning: a metadata node cannot write or verify the backup.
    BackupFailing,
    /// A storage node does not respond.
    StorageNodeUnreachable,
    /// A running node cannot find one of its disks.
    DiskMissing,
    /// A disk was replaced, and some blobs had a shard on it.
    DiskReplaced,
    /// A disk or a configured directory cannot be used.
    DiskOutOfService,
    /// A disk has almost no space left for shards.
    DiskFull,
    /// Reads or the scrub have found damaged cells on a disk.
    DamagedCells,
    /// Blobs were written without some of their shards.
    DegradedBlobs,
    /// Blobs have too many shards on unavailable disks.
    UnreadableBlobs,
    /// New blobs cannot be written with all of their shards.
    PoolDegraded,
    /// New blobs cannot be written.
    NoWriteQuorum,
    /// The process cannot decrypt some access keys or cluster keys.
    MasterKey,
    /// Warning: a disk for shards or metadata will be full soon.
    DiskNearlyFull,
    /// Warning: the root keys of a metadata node differ from those of this process.
    RootKeysDiffer,
    /// Warning: the next metadata format is not active yet.
    UpgradeWaiting,
    /// A disk serves only reads.
    DiskReadOnly,
    /// The last census has found versions or parts with missing shards.
    UnderReplicated,
    /// The last census has found versions or parts that cannot be read.
    UnreadableVersions,
    /// No census shows the state after the loss of a disk.
    CensusOutdated,
    /// Warning: a disk is much slower than its peers.
    DiskSlow,
    /// Warning: repair or a move needs an operator.
    RepairStuck,
    /// Warning: an operator has paused repair.
    RepairPaused,
    /// Warning: the collector is switched off.
    CollectorOff,
    /// Warning: the disks hold data that no census has counted within a day.
    CensusMissing,
    /// Warning: no process has the master key of some versions of cluster keys.
    MasterKeyLost,
    /// Warning: the gateways differ in their master keys or in `encryption.enabled`.
    EncryptionDiffers,
    /// Warning: a storage class is mapped to a tier that a metadata node lacks.
    TierMissing,
    /// Warning: a target, a destination or a log bucket does not accept its entries.
    ConsumerFailing,
    /// Warning: notifications or replication are far behind, without an error.
    ConsumerLagging,
    /// Warning: a feed has removed entries that a consumer had not handled.
    ConsumerMissed,
    /// Warning: a destination has refused versions.
    ReplicationRefused,
}

impl FindingKind {
    pub(crate) const ALL: &[Self] = &[
        Self::NoLeader,
        Self::MetaNodeUnreachable,
        Self::NotVoter,
        Self::ReplicaStopped,
        Self::ReplicasDiffer,
        Self::MetaDiskFull,
        Self::MetadataDamaged,
        Self::BackupStale,
        Self::BackupFailing,
        Self::StorageNodeUnreachable,
        Self::DiskMissing,
        Self::DiskReplaced,
        Self::DiskOutOfService,
        Self::DiskFull,
        Self::DamagedCells,
        Self::DegradedBlobs,
        Self::UnreadableBlobs,
        Self::PoolDegraded,
        Self::NoWriteQuorum,
        Self::MasterKey,
        Self::DiskNearlyFull,
        Self::RootKeysDiffer,
        Self::UpgradeWaiting,
        Self::DiskReadOnly,
        Self::UnderReplicated,
        Self::UnreadableVersions,
        Self::CensusOutdated,
        Self::DiskSlow,
        Self::RepairStuck,
        Self::RepairPaused,
        Self::CollectorOff,
        Self::CensusMissing,
        Self::MasterKeyLost,
        Self::EncryptionDiffers,
        Self::TierMissing,
        Self::ConsumerFailing,
        Self::ConsumerLagging,
        Self::ConsumerMissed,
        Self::ReplicationRefused,
    ];

    /// Returns the kind of a finding; `None` if a later release has created the finding.
    pub fn of(finding: &Finding) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| kind.name() == finding.kind)
    }

    /// Returns the name that identifies this kind in JSON and in metric labels.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::NoLeader => "no-leader",
            Self::MetaNodeUnreachable => "meta-node-unreachable",
            Self::NotVoter => "not-voter",
            Self::ReplicaStopped => "replica-stopped",
            Self::ReplicasDiffer => "replicas-differ",
            Self::MetaDiskFull => "meta-disk-full",
            Self::MetadataDamaged => "metadata-damaged",
            Self::BackupStale => "backup-stale",
            Self::BackupFailing => "backup-failing",
            Self::StorageNodeUnreachable => "storage-node-unreachable",
            Self::DiskMissing => "disk-missing",
            Self::DiskReplaced => "disk-replaced",
            Self::DiskOutOfService => "disk-out-of-service",
            Self::DiskFull => "disk-full",
            Self::DamagedCells => "damaged-cells",
            Self::DegradedBlobs => "degraded-blobs",
            Self::UnreadableBlobs => "unreadable-blobs",
            Self::PoolDegraded => "pool-degraded",
            Self::NoWriteQuorum => "no-write-quorum",
            Self::MasterKey => "master-key",
            Self::DiskNearlyFull => "disk-nearly-full",
            Self::RootKeysDiffer => "root-keys-differ",
            Self::UpgradeWaiting => "upgrade-waiting",
            Self::DiskReadOnly => "disk-read-only",
            Self::UnderReplicated => "under-replicated-versions",
            Self::UnreadableVersions => "unreadable-versions",
            Self::CensusOutdated => "census-outdated",
            Self::DiskSlow => "disk-slow",
            Self::RepairStuck => "repair-stuck",
            Self::RepairPaused => "repair-paused",
            Self::CollectorOff => "collector-off",
            Self::CensusMissing => "census-missing",
            Self::MasterKeyLost => "master-key-lost",
            Self::EncryptionDiffers => "encryption-differs",
            Self::TierMissing => "tier-missing",
            Self::ConsumerFailing => "consumer-failing",
            Self::ConsumerLagging => "consumer-lagging",
            Self::ConsumerMissed => "consumer-missed-changes",
            Self::ReplicationRefused => "replication-refused",
        }
    }

    pub(crate) const fn is_warning(self) -> bool {
        matches!(
            self,
            Self::DiskNearlyFull
                | Self::DiskSlow
                | Self::RepairStuck
                | Self::RepairPaused
                | Self::CollectorOff
                | Self::CensusMissing
                | Self::RootKeysDiffer
                | Self::UpgradeWaiting
                | Self::BackupFailing
                | Self::MasterKeyLost
                | Self::EncryptionDiffers
                | Self::TierMissing
                | Self::ConsumerFailing
                | Self::ConsumerLagging
                | Self::ConsumerMissed
                | Self::ReplicationRefused
        )
    }

    /// Creates a finding of this kind, without a time.
    pub(crate) fn about(
        self,
        subject: impl std::fmt::Display,
        message: impl Into<String>,
    ) -> Finding {
        Finding {
            kind: self.name().to_owned(),
            subject: subject.to_string(),
            warning: self.is_warning(),
            message: message.into(),
            since_ms: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_explains_every_kind() {
        let manual = include_str!("../../../../docs/operate/monitoring.md");
        for kind in FindingKind::ALL {
            assert!(
                manual.contains(&format!("| `{}` |", kind.name())),
                "{kind:?}"
            );
        }
    }
}
