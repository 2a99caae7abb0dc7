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

/// Defines `FindingKind` from rows `Variant = "name"`.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// Kind of a problem or warning.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum FindingKind {
            $($(#[$doc])* $kind,)*
        }

        impl FindingKind {
            pub(crate) const ALL: &[Self] = &[$(Self::$kind,)*];

            /// Returns the name in JSON and in metrics.
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }
        }
    };
}

kinds! {
    /// A Raft group has no reachable leader.
    NoLeader = "no-leader",
    /// A metadata node does not respond.
    MetaNodeUnreachable = "meta-node-unreachable",
    /// A metadata node is still catching up.
    NotVoter = "not-voter",
    /// A replica has stopped after an error.
    ReplicaStopped = "replica-stopped",
    /// Replicas have different contents at the same index.
    ReplicasDiffer = "replicas-differ",
    /// The disk of a metadata node has only its reserve left.
    MetaDiskFull = "meta-disk-full",
    /// A metadata node runs with damaged files.
    MetadataDamaged = "metadata-damaged",
    /// The backup of the metadata lacks changes that it should have by now.
    BackupStale = "backup-stale",
    /// Warning: a metadata node cannot write or verify the backup.
    BackupFailing = "backup-failing",
    /// A storage node does not respond.
    StorageNodeUnreachable = "storage-node-unreachable",
    /// A running node cannot find one of its disks.
    DiskMissing = "disk-missing",
    /// A disk was replaced, and some blobs had a shard on it.
    DiskReplaced = "disk-replaced",
    /// A disk or a configured directory cannot be used.
    DiskOutOfService = "disk-out-of-service",
    /// A disk has almost no space left for shards.
    DiskFull = "disk-full",
    /// Reads or the scrub have found damaged cells on a disk.
    DamagedCells = "damaged-cells",
    /// Blobs were written without some of their shards.
    DegradedBlobs = "degraded-blobs",
    /// Blobs have too many shards on unavailable disks.
    UnreadableBlobs = "unreadable-blobs",
    /// New blobs cannot be written with all of their shards.
    PoolDegraded = "pool-degraded",
    /// New blobs cannot be written.
    NoWriteQuorum = "no-write-quorum",
    /// The process cannot decrypt some access keys or cluster keys.
    MasterKey = "master-key",
    /// Warning: a disk for shards or metadata will be full soon.
    DiskNearlyFull = "disk-nearly-full",
    /// Warning: the root keys of a metadata node differ from those of this process.
    RootKeysDiffer = "root-keys-differ",
    /// Warning: the next metadata format is not active yet.
    UpgradeWaiting = "upgrade-waiting",
    /// A disk serves only reads.
    DiskReadOnly = "disk-read-only",
    /// The last census has found versions or parts with missing shards.
    UnderReplicated = "under-replicated-versions",
    /// The last census has found versions or parts that cannot be read.
    UnreadableVersions = "unreadable-versions",
    /// No census shows the state after the loss of a disk.
    CensusOutdated = "census-outdated",
    /// Warning: a disk is much slower than its peers.
    DiskSlow = "disk-slow",
    /// Warning: repair or a move needs an operator.
    RepairStuck = "repair-stuck",
    /// Warning: an operator has paused repair.
    RepairPaused = "repair-paused",
    /// Warning: the collector is switched off.
    CollectorOff = "collector-off",
    /// Warning: the disks hold data that no census has counted within a day.
    CensusMissing = "census-missing",
    /// Warning: no process has the master key of some versions of cluster keys.
    MasterKeyLost = "master-key-lost",
    /// Warning: the gateways differ in their master keys or in `encryption.enabled`.
    EncryptionDiffers = "encryption-differs",
    /// Warning: a storage class is mapped to a tier that a metadata node lacks.
    TierMissing = "tier-missing",
    /// Warning: a target, a destination or a log bucket does not accept its entries.
    ConsumerFailing = "consumer-failing",
    /// Warning: notifications or replication are far behind, without an error.
    ConsumerLagging = "consumer-lagging",
    /// Warning: a feed has removed entries that a consumer had not handled.
    ConsumerMissed = "consumer-missed-changes",
    /// Warning: a destination has refused versions.
    ReplicationRefused = "replication-refused",
}

impl FindingKind {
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

    /// Returns the kind of a finding; `None` if a later release has created the finding.
    pub fn of(finding: &Finding) -> Option<Self> {
        Self::ALL
            .iter()
            .copied()
            .find(|kind| kind.name() == finding.kind)
    }

    /// Creates a finding of this kind, without a time.
    pub fn about(self, subject: impl std::fmt::Display, message: impl Into<String>) -> Finding {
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
        let manual = include_str!("../../../../../docs/operate/monitoring.md");
        for kind in FindingKind::ALL {
            assert!(
                manual.contains(&format!("| `{}` |", kind.name())),
                "{kind:?}"
            );
        }
    }
}
