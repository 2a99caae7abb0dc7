//! Title and consequence of each kind of finding. The cure comes from the check that creates the finding, which has
//! the paths and names for it.

use crate::status::FindingKind;

/// Cure of a finding whose check has given none.
pub(super) const USUAL_CURE: &str =
    "remove the cause; Cairn keeps checking, and notices when it is gone";

/// Explanation of a kind of finding.
pub(super) struct Row {
    pub(super) title: &'static str,
    /// Whether requests fail.
    pub(super) is_outage: bool,
    pub(super) consequence: &'static str,
}

/// Values of `Row::is_outage`.
const OUTAGE: bool = true;
const SERVING: bool = false;

const READS_FAIL: &str = "Downloads of the affected objects fail. Do not wipe any disk.";
const UPLOADS_FAIL: &str = "Uploads above 16 KiB fail. Downloads and deletions are not affected.";
pub(super) const NODE_MAKES_NO_BACKUP: &str = "A node whose keys open no secret makes no backups. They go on only while another metadata node has the key.";
const KEYS_FAIL: &str = "Requests fail if their access key or object depends on that master key.";
const VAULT_FAILS: &str =
    "Without a valid token, objects with keys in Vault can be neither read nor written.";
const FEWER_COPIES: &str = "The metadata has fewer working copies. It needs a majority of them, so take no other copy away.";
const OLD_BACKUP: &str = "A restore may lose recent changes, or fail.";
const EXPIRY_HELD: &str = "Lifecycle rules act late, and locks end late.";
const LESS_REDUNDANCY: &str = "Objects survive fewer further failures, so take no other disk away. They stay readable as long as parity makes up for the loss.";
const CONNECTIONS_REFUSED: &str =
    "Once the certificate has expired, clients or other processes refuse to connect.";
const UNKNOWN_STATE: &str = "Something may be wrong that the status does not show.";
const NO_NEW_DATA: &str = "The disk serves reads, but takes no new data.";
const UNKNOWN_LOSSES: &str = "More objects may lack redundancy than is shown.";
const NO_REPAIR: &str = "Lost redundancy is not rebuilt, and data does not move between disks.";
const LATE_CHANGES: &str =
    "Notifications, replicas or logs arrive late. Nothing is lost until the change feed is full.";
const LOST_CHANGES: &str = "The receiver lacks some changes.";

/// Returns the explanation of a kind.
pub(super) const fn row(kind: FindingKind, is_one_server: bool) -> Row {
    let row = usual_row(kind);
    let title = match kind {
        _ if !is_one_server => row.title,
        FindingKind::NoLeader => "Metadata unavailable",
        FindingKind::MetaNodeUnreachable => "Copy of the metadata missing",
        FindingKind::NotVoter | FindingKind::ReplicaBehind => "Copy of the metadata catching up",
        FindingKind::ReplicaStopped => "Copy of the metadata stopped",
        _ => row.title,
    };
    Row { title, ..row }
}

/// Defines `usual_row` from rows `Kind => OUTAGE or SERVING, title, consequence;`.
macro_rules! rows {
    ($($kind:ident => $is_outage:ident, $title:literal, $consequence:expr;)*) => {
        const fn usual_row(kind: FindingKind) -> Row {
            match kind {
                $(FindingKind::$kind => Row {
                    title: $title,
                    is_outage: $is_outage,
                    consequence: $consequence,
                },)*
            }
        }
    };
}

rows! {
    NoLeader => OUTAGE, "Metadata without a leader",
        "Requests that need this metadata wait, and then fail.";
    NoGateway => OUTAGE, "No gateway",
        "No S3 request is served.";
    Restoring => OUTAGE, "Backup is being restored",
        "No S3 request is served until all objects are back. The restore goes on after a restart.";
    UnreadableBlobs => OUTAGE, "Data unavailable", READS_FAIL;
    UnreadableVersions => OUTAGE, "Objects unreadable", READS_FAIL;
    NoWriteQuorum => OUTAGE, "Too few disks accept writes", UPLOADS_FAIL;
    WritesRefused => OUTAGE, "Writes refused", UPLOADS_FAIL;
    MetaDiskFull => OUTAGE, "Metadata disk full",
        "Writes that add data are refused. Downloads and deletions are not affected.";
    MasterKey => OUTAGE, "Wrong master key", KEYS_FAIL;
    VaultTokenRejected => OUTAGE, "No valid token for Vault", VAULT_FAILS;
    ReplicasDiffer => OUTAGE, "Copies of the metadata differ",
        "Results may depend on the copy that responds.";
    HistoriesDiffer => SERVING, "A directory holds another history", FEWER_COPIES;
    MetaNodeUnreachable => SERVING, "Metadata node unreachable", FEWER_COPIES;
    NotVoter => SERVING, "Metadata voters changing", FEWER_COPIES;
    ReplicaBehind => SERVING, "Metadata replica catching up", FEWER_COPIES;
    ReplicaStopped => SERVING, "Metadata replica stopped", FEWER_COPIES;
    MetadataDamaged => SERVING, "Metadata damaged", FEWER_COPIES;
    BackupStale => SERVING, "Backup out of date", OLD_BACKUP;
    BackupMisconfigured => SERVING, "Backup not set up",
        "Backups may not be made, go to another place, or pile up.";
    PlaceMissing => SERVING, "Backup place or tier is missing",
        "Nothing is written to that place, and its earlier contents may be gone.";
    OtherCopy => SERVING, "Another copy of this store",
        "Nothing is deleted in the shared place, because the other copy may need it.";
    QuietInUse => SERVING, "Clients write to a quiet store",
        "Their changes reach no backup, replica or receiver of notifications.";
    ClockStepped => SERVING, "The system clock made a step", EXPIRY_HELD;
    ImportHeld => SERVING, "Source of an import lacks many objects",
        "Cairn keeps and serves its copies, which may be the only ones. The import cannot finish.";
    StorageNodeUnreachable => SERVING, "Storage node unreachable", LESS_REDUNDANCY;
    RestartBlocked => SERVING, "A restart would fail",
        "The process works for now, but would stay down after a stop or a reboot.";
    CertificateExpiring => SERVING, "Certificate at its end", CONNECTIONS_REFUSED;
    NotChecked => SERVING, "Status incomplete", UNKNOWN_STATE;
    StorageNodeCutOff => SERVING, "Storage node cut off",
        "The node misses changes to the cluster, so repair and the scrub may stall.";
    DiskMissing => SERVING, "Disk missing", LESS_REDUNDANCY;
    DiskOutOfService => SERVING, "Disk failed", LESS_REDUNDANCY;
    DiskReplaced => SERVING, "Replaced disk not rebuilt yet", LESS_REDUNDANCY;
    DiskReadOnly => SERVING, "Disk read-only", NO_NEW_DATA;
    DiskFull => SERVING, "Disk full", NO_NEW_DATA;
    DamagedCells => SERVING, "Damaged data on a disk", LESS_REDUNDANCY;
    DegradedBlobs => SERVING, "Data written with less redundancy", LESS_REDUNDANCY;
    RedundancyUnconfirmed => SERVING, "Redundancy not confirmed", UNKNOWN_LOSSES;
    UnderReplicated => SERVING, "Objects with less redundancy", LESS_REDUNDANCY;
    PoolDegraded => SERVING, "New objects get less redundancy",
        "Objects that are uploaded now survive fewer failures until they are repaired.";
    CensusOutdated => SERVING, "Losses not counted yet", UNKNOWN_LOSSES;
    DiskNearlyFull => SERVING, "Disk nearly full",
        "Uploads and repair fail when too few disks have room.";
    DisksShared => SERVING, "Directories share a disk",
        "These directories fail together, so fewer disks may be lost than is shown.";
    DiskSlow => SERVING, "Disk slow",
        "Requests avoid the disk, which puts more load on the others.";
    RepairStuck => SERVING, "Repair stuck", NO_REPAIR;
    RepairPaused => SERVING, "Repair paused", NO_REPAIR;
    CollectorOff => SERVING, "Collector off",
        "Orphaned data and forgotten uploads keep their space.";
    Quiet => SERVING, "Store is quiet",
        "Nothing expires. Replication, notifications, imports, cold tiers and backups elsewhere wait.";
    ClockCatchingUp => SERVING, "Catching up after a stop", EXPIRY_HELD;
    CensusMissing => SERVING, "No recent census", UNKNOWN_LOSSES;
    BackupFailing => SERVING, "Backup failing", OLD_BACKUP;
    BackupMissing => SERVING, "No current backup", OLD_BACKUP;
    EmptyStore => SERVING, "New, empty store beside another one",
        "If the directories were mistyped, clients do not find their objects.";
    NoBackup => SERVING, "No backup of the objects",
        "Objects that are lost with their disks cannot be restored.";
    BackupDamaged => SERVING, "Older backups are damaged",
        "Files that only these backups have may not come back. The newest backup is intact.";
    BackupHolding => SERVING, "Old copies kept for the backup",
        "Converted objects take their space twice, so that a restore can still read them.";
    BackupLock => SERVING, "The backup's lock needs attention",
        "Whoever has the backup's key may be able to delete it, or old backups may keep their space.";
    BackupRetention => SERVING, "Backups are kept only briefly",
        "A mistake that is noticed after two more backups cannot be undone.";
    BackupSpace => SERVING, "The backup's place is filling up",
        "Once it is full, no new backup can be made.";
    ConfigNotLoaded => SERVING, "Configuration not loaded",
        "The process still uses its earlier settings. A restart, planned or not, applies an edited file.";
    CertificateRenewalDue => SERVING, "Certificate due for renewal", CONNECTIONS_REFUSED;
    UploadsAbandoned => SERVING, "Abandoned uploads",
        "The parts of these uploads keep their space, although no listing of objects shows them.";
    CheckPending => SERVING, "Not checked yet", UNKNOWN_STATE;
    RootKeysDiffer => SERVING, "Root keys differ",
        "Some processes refuse the root key of the others.";
    UpgradeWaiting => SERVING, "Upgrade not finished",
        "Features that need the new metadata format are not available yet.";
    MasterKeyLost => SERVING, "Master key lost", KEYS_FAIL;
    MasterKeyCopy => SERVING, "Master key file needs attention",
        "The server keeps the master key that it had, which may not be the one that you expect.";
    KeyFileReadable => SERVING, "Key file readable",
        "Anybody with an account on the machine may be able to copy the key.";
    DenyIneffective => SERVING, "Deny without effect",
        "Requests that the policy is meant to deny succeed if anything allows them.";
    VaultTokenExpiring => SERVING, "Token for Vault ends soon", VAULT_FAILS;
    EncryptionDiffers => SERVING, "Encryption settings differ",
        "New objects may be stored unencrypted.";
    TierMissing => SERVING, "Cold tier not configured",
        "Some objects are neither moved to the tier nor restored from it.";
    TierFailing => SERVING, "Cold tier failing",
        "Archived objects may not be restorable, and objects that are due for the tier stay on the disks.";
    ConsumerFailing => SERVING, "Delivery failing", LATE_CHANGES;
    ConsumerLagging => SERVING, "Delivery behind", LATE_CHANGES;
    ConsumerMissed => SERVING, "Changes not delivered", LOST_CHANGES;
    ReplicationRefused => SERVING, "Replication refused", LOST_CHANGES;
    AlertsFailing => SERVING, "Alerts not delivered",
        "A problem may go unnoticed. Cairn keeps trying, and then sends what was missed.";
    AlertsMisconfigured => SERVING, "Alerts set up unevenly",
        "Alerts may not be sent at all, or not when the processes with the settings fail.";
}
