//! Problems and warnings.

use cairn_types::id::{DiskId, GroupId};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::word::{Extensible, Word};
use serde::{Deserialize, Serialize};

use super::advice::Advice;
use super::subject::Subject;

/// Problem or warning, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "JsonFinding", into = "JsonFinding")]
pub struct Finding {
    /// Category for scripts and metrics, such as `disk-full`. Releases may add kinds.
    pub kind: Extensible<FindingKind>,
    /// Group, node, disk or other part that the finding is about.
    pub subject: Subject,
    /// `true` for a warning, which leaves the exit code at 0; `false` for a problem.
    pub warning: bool,
    /// One-line description of what is wrong, usually with the action to take.
    pub message: String,
    /// Time at which the reporting process first noticed the finding, in milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// Explanation as the server has sent it; `None` from earlier releases. See `ClusterStatus::advice`.
    pub advice: Option<Advice>,
    /// Parts of `message`, if the check has given a cure. JSON has them in `advice`.
    pub(super) cure: Option<Cure>,
}

/// Action that ends a finding, and the part of the message that comes before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cure {
    pub(super) cause: String,
    pub(super) action: String,
    pub(super) command: Option<String>,
}

impl Finding {
    /// Returns the part of the message that describes what is wrong.
    pub fn cause(&self) -> &str {
        self.cure.as_ref().map_or(&self.message, |cure| &cure.cause)
    }

    /// Appends the action to take to a message that describes what is wrong.
    #[must_use]
    pub fn cure(mut self, action: impl Into<String>) -> Self {
        let action = action.into();
        let cause = self.message.clone();
        self.message = format!("{cause}: {action}");
        self.cure = Some(Cure {
            cause,
            action,
            command: None,
        });
        self
    }

    /// Like [`Self::cure`], for an action whose last step is this complete command line. Operators paste it without
    /// reading, so a last resort that gives up a node or data belongs in the text of the action instead.
    #[must_use]
    pub fn cure_with(self, action: impl Into<String>, command: impl Into<String>) -> Self {
        let command = command.into();
        let mut finding = self.cure(action);
        finding.message = format!("{} with `{command}`", finding.message);
        if let Some(cure) = &mut finding.cure {
            cure.command = Some(command);
        }
        finding
    }

    /// Like [`Self::cure`], but leaves the message as it is, because that names the action already.
    #[must_use]
    pub fn repeat_cure(mut self, action: String) -> Self {
        self.cure = Some(Cure {
            cause: self.message.clone(),
            action,
            command: None,
        });
        self
    }

    /// Like [`Self::cure_with`], but leaves the message as it is, because that names the action already.
    #[must_use]
    pub fn repeat_cure_with(mut self, action: &str, command: impl Into<String>) -> Self {
        self.cure = Some(Cure {
            cause: self.message.clone(),
            action: action.to_owned(),
            command: Some(command.into()),
        });
        self
    }

    /// Returns whether the finding is of one of these kinds.
    pub fn is_among(&self, kinds: &[FindingKind]) -> bool {
        self.kind.known().is_some_and(|kind| kinds.contains(&kind))
    }
}

/// Values of `Finding::warning`.
const PROBLEM: bool = false;
const WARNING: bool = true;

/// Defines `FindingKind` from rows `Variant = "name", PROBLEM` or `WARNING`.
macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal, $is_warning:ident;)*) => {
        cairn_types::words! {
            /// Kind of a problem or warning.
            pub enum FindingKind {
                $($(#[$doc])* $kind = $name,)*
            }
        }

        impl FindingKind {
            /// Whether the store stays healthy with a finding of this kind.
            pub const fn is_warning(self) -> bool {
                match self {
                    $(Self::$kind => $is_warning,)*
                }
            }
        }
    };
}

kinds! {
    /// A Raft group has no reachable leader.
    NoLeader = "no-leader", PROBLEM;
    /// No gateway has called the leader of the root group lately.
    NoGateway = "no-gateway", PROBLEM;
    /// A restore of everything has not written all objects yet.
    Restoring = "restoring", PROBLEM;
    /// A part of the status that may hide problems could not be collected.
    NotChecked = "not-checked", PROBLEM;
    /// A part of the status could not be collected yet.
    CheckPending = "check-pending", WARNING;
    /// A running process could not start again.
    RestartBlocked = "restart-blocked", PROBLEM;
    /// The configuration file of a process has other settings than at its start, or a gateway cannot use the stored ones.
    ConfigNotLoaded = "config-not-loaded", WARNING;
    /// A certificate is about to expire, or has expired.
    CertificateExpiring = "certificate-expiring", PROBLEM;
    /// A certificate should have been renewed by now.
    CertificateRenewalDue = "certificate-renewal-due", WARNING;
    /// A metadata node does not respond.
    MetaNodeUnreachable = "meta-node-unreachable", PROBLEM;
    /// A metadata node is still catching up.
    NotVoter = "not-voter", PROBLEM;
    /// A voter lacks many changes, so that it could not take over.
    ReplicaBehind = "replica-behind", PROBLEM;
    /// A replica has stopped after an error.
    ReplicaStopped = "replica-stopped", PROBLEM;
    /// Replicas have different contents at the same index.
    ReplicasDiffer = "replicas-differ", PROBLEM;
    /// A directory of a single server has gone on apart from the others.
    HistoriesDiffer = "histories-differ", PROBLEM;
    /// The disk of a metadata node has only its reserve left.
    MetaDiskFull = "meta-disk-full", PROBLEM;
    /// A metadata node runs with damaged files.
    MetadataDamaged = "metadata-damaged", PROBLEM;
    /// The backup lacks changes that it should have by now.
    BackupStale = "backup-stale", PROBLEM;
    /// The metadata nodes differ in their settings for the backup, or not all could write it.
    BackupMisconfigured = "backup-misconfigured", PROBLEM;
    /// The backup's place or a cold tier lacks the mark that the store has left there.
    PlaceMissing = "place-missing", PROBLEM;
    /// Another copy of the store uses the backup's place or a cold tier.
    OtherCopy = "other-copy", PROBLEM;
    /// Clients write to a quiet store, which holds back a backup or deliveries.
    QuietInUse = "quiet-in-use", PROBLEM;
    /// A single server has created a new store although another one is known, and has had no object yet.
    EmptyStore = "empty-store", WARNING;
    /// A metadata node cannot write or verify the backup.
    BackupFailing = "backup-failing", WARNING;
    /// No backup is known from which the present metadata can be restored.
    BackupMissing = "backup-missing", WARNING;
    /// A single server survives the loss of no disk, and has no backup of its objects; or a cluster's backup of the
    /// metadata no longer gets the small objects.
    NoBackup = "no-backup", WARNING;
    /// Older points of the backup have missing or damaged files.
    BackupDamaged = "backup-damaged", WARNING;
    /// Old copies of objects are kept for a backup that is behind.
    BackupHolding = "backup-holding", WARNING;
    /// The backup cannot use the Object Lock of its bucket fully, or somebody has tried to destroy it.
    BackupLock = "backup-lock", WARNING;
    /// `backup.retention` is shorter than the time between two backups.
    BackupRetention = "backup-retention", WARNING;
    /// The backup's place is about to be full.
    BackupSpace = "backup-space", WARNING;
    /// A storage node does not respond.
    StorageNodeUnreachable = "storage-node-unreachable", PROBLEM;
    /// A storage node responds, but does not reach the leader of the root group.
    StorageNodeCutOff = "storage-node-cut-off", PROBLEM;
    /// A running node cannot find one of its disks.
    DiskMissing = "disk-missing", PROBLEM;
    /// A disk was replaced, and some blobs had a shard on it.
    DiskReplaced = "disk-replaced", PROBLEM;
    /// A disk or a configured directory cannot be used.
    DiskOutOfService = "disk-out-of-service", PROBLEM;
    /// A disk has almost no space left for shards.
    DiskFull = "disk-full", PROBLEM;
    /// Reads or the scrub have found damaged cells on a disk.
    DamagedCells = "damaged-cells", PROBLEM;
    /// Damage was found on a disk, and the scrub that looks for more has not ended.
    RedundancyUnconfirmed = "redundancy-unconfirmed", PROBLEM;
    /// Blobs were written without some of their shards.
    DegradedBlobs = "degraded-blobs", PROBLEM;
    /// Blobs have too many shards on unavailable disks.
    UnreadableBlobs = "unreadable-blobs", PROBLEM;
    /// New blobs cannot be written with all of their shards.
    PoolDegraded = "pool-degraded", PROBLEM;
    /// New blobs cannot be written.
    NoWriteQuorum = "no-write-quorum", PROBLEM;
    /// The write probe of a gateway fails.
    WritesRefused = "writes-refused", PROBLEM;
    /// The process cannot decrypt some access keys or cluster keys.
    MasterKey = "master-key", PROBLEM;
    /// The process has no token that Vault accepts.
    VaultTokenRejected = "vault-token-rejected", PROBLEM;
    /// A disk for shards or metadata will be full soon.
    DiskNearlyFull = "disk-nearly-full", WARNING;
    /// Old unfinished uploads take space, and nothing aborts them.
    UploadsAbandoned = "uploads-abandoned", WARNING;
    /// The root keys of a metadata node differ from those of this process.
    RootKeysDiffer = "root-keys-differ", WARNING;
    /// The next metadata format is not active yet.
    UpgradeWaiting = "upgrade-waiting", WARNING;
    /// A disk serves only reads.
    DiskReadOnly = "disk-read-only", PROBLEM;
    /// The last census has found versions or parts with missing shards.
    UnderReplicated = "under-replicated-versions", PROBLEM;
    /// The last census has found versions or parts that cannot be read.
    UnreadableVersions = "unreadable-versions", PROBLEM;
    /// No census shows the state after the loss of a disk.
    CensusOutdated = "census-outdated", PROBLEM;
    /// The system clock has made a step that an operator has to correct or confirm.
    ClockStepped = "clock-stepped", PROBLEM;
    /// The system clock has made a step that a downtime explains, and that is not accepted yet.
    ClockCatchingUp = "clock-catching-up", WARNING;
    /// An import holds a removal of many copies until an operator decides.
    ImportHeld = "import-held", PROBLEM;
    /// Directories of a single server or of a storage node are on one physical disk.
    DisksShared = "disks-shared", WARNING;
    /// A disk is much slower than its peers.
    DiskSlow = "disk-slow", WARNING;
    /// Repair or a move needs an operator.
    RepairStuck = "repair-stuck", WARNING;
    /// An operator has paused repair.
    RepairPaused = "repair-paused", WARNING;
    /// The collector is switched off.
    CollectorOff = "collector-off", WARNING;
    /// The store was restored or copied, and no operator has promoted it.
    Quiet = "quiet", WARNING;
    /// The disks hold data that no census has counted within a day.
    CensusMissing = "census-missing", WARNING;
    /// No process has the master key of some versions of cluster keys.
    MasterKeyLost = "master-key-lost", WARNING;
    /// A copy of the master key cannot be repaired, or its change was undone.
    MasterKeyCopy = "master-key-copy", WARNING;
    /// Every user of the machine may read a file with a secret key.
    KeyFileReadable = "key-file-readable", WARNING;
    /// A `Deny` in a stored policy can never match.
    DenyIneffective = "deny-ineffective", WARNING;
    /// The token for Vault ends soon, and cannot be renewed.
    VaultTokenExpiring = "vault-token-expiring", WARNING;
    /// The gateways differ in their master keys or in `encryption.enabled`.
    EncryptionDiffers = "encryption-differs", WARNING;
    /// The metadata nodes differ in their tiers, or one lacks the tier of a storage class.
    TierMissing = "tier-missing", WARNING;
    /// A cold tier that is in use does not respond, rejects requests, or cannot return its copies.
    TierFailing = "tier-failing", PROBLEM;
    /// A target, a destination or a log bucket does not accept its entries.
    ConsumerFailing = "consumer-failing", WARNING;
    /// Notifications or replication are far behind, without an error.
    ConsumerLagging = "consumer-lagging", WARNING;
    /// A feed has removed entries that a consumer had not handled.
    ConsumerMissed = "consumer-missed-changes", WARNING;
    /// A destination has refused versions.
    ReplicationRefused = "replication-refused", WARNING;
    /// Mail, a webhook or the heartbeat cannot be delivered.
    AlertsFailing = "alerts-failing", WARNING;
    /// The metadata nodes differ in their settings for alerts, or only other roles have them.
    AlertsMisconfigured = "alerts-misconfigured", WARNING;
}

impl FindingKind {
    /// Creates a finding of this kind, without a time. `subject` is a [`Subject`], the id of a disk, or a name.
    pub fn about(self, subject: impl Into<Subject>, message: impl Into<String>) -> Finding {
        Finding {
            kind: self.into(),
            subject: subject.into(),
            warning: self.is_warning(),
            message: message.into(),
            since_ms: None,
            advice: None,
            cure: None,
        }
    }

    /// Creates a finding of this kind about the whole cluster or server, without a time.
    pub fn about_store(self, message: impl Into<String>) -> Finding {
        self.about(Subject::Store, message)
    }

    /// Returns the subject that has this text in a finding of this kind; `None` if the text is only a name.
    fn read_subject(self, text: &str) -> Option<Subject> {
        if let Ok(disk) = DiskId::parse(text) {
            return Some(Subject::Disk(disk));
        }
        match self {
            Self::DiskOutOfService => {
                let (node, path) = text.split_once(':')?;
                Some(Subject::Directory {
                    node: node.to_owned(),
                    path: path.to_owned(),
                })
            }
            Self::ReplicaStopped => {
                let (node, group) = text.split_once(':')?;
                Some(Subject::Replica {
                    node: node.to_owned(),
                    group: GroupId::new(group.parse().ok()?),
                })
            }
            Self::ConsumerFailing
            | Self::ConsumerLagging
            | Self::ConsumerMissed
            | Self::ImportHeld
            | Self::ReplicationRefused => Some(Subject::Consumer {
                kind: ConsumerKind::from_word(text.split_once(' ')?.0)?,
                description: text.to_owned(),
            }),
            _ => text.contains('/').then(|| Subject::Place(text.to_owned())),
        }
    }
}

/// Form of a finding in JSON. The meaning of `subject` depends on `kind`, so the two are read together.
#[derive(Serialize, Deserialize)]
struct JsonFinding {
    kind: String,
    subject: String,
    warning: bool,
    message: String,
    since_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    advice: Option<Advice>,
}

impl From<JsonFinding> for Finding {
    fn from(json: JsonFinding) -> Self {
        let kind = Extensible::<FindingKind>::from_word(&json.kind);
        let subject = kind
            .known()
            .and_then(|kind| kind.read_subject(&json.subject));
        Self {
            kind,
            subject: subject.unwrap_or_else(|| json.subject.into()),
            warning: json.warning,
            message: json.message,
            since_ms: json.since_ms,
            advice: json.advice,
            cure: None,
        }
    }
}

impl From<Finding> for JsonFinding {
    fn from(finding: Finding) -> Self {
        Self {
            kind: finding.kind.to_string(),
            subject: finding.subject.to_string(),
            warning: finding.warning,
            message: finding.message,
            since_ms: finding.since_ms,
            advice: finding.advice,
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
