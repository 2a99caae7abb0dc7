//! Table of the kinds of findings. The status takes its titles and consequences from it, and the manual its page
//! `docs/reference/findings.md`. The cure in a status comes from the check, which has the paths and names for it.

use std::fmt::Write;

/// Effect of a kind of finding on the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    /// Problem during which requests fail.
    Outage,
    /// Problem during which requests are served.
    Problem,
    /// The store stays healthy.
    Warning,
}

/// Explanation of a kind of finding. Backticks enclose commands and settings.
pub(super) struct Row {
    pub(super) severity: Severity,
    pub(super) title: &'static str,
    meaning: &'static str,
    pub(super) consequence: &'static str,
    /// Action that ends any finding of the kind.
    cure: &'static str,
    page: Page,
}

/// Name of the manual's page for a task, and its path in the manual.
type Page = (&'static str, &'static str);

const ALERTS: Page = ("Alerts", "operate/alerts.md");
const BACKUPS: Page = ("Backups", "operate/backup.md");
const BACKUP_SPACE: Page = ("How long backups stay", "operate/backup-space.md");
const CERTIFICATES: Page = ("Certificates", "operate/certificates.md");
const CLOCKS: Page = ("Clocks", "operate/clocks.md");
const CLUSTER: Page = ("Set up a cluster", "operate/cluster.md");
const COPIES: Page = ("Restored and copied stores", "operate/copies.md");
const DISKS: Page = ("Disks and nodes", "operate/disks-and-nodes.md");
const EMERGENCIES: Page = ("Emergencies", "operate/emergencies.md");
const ENCRYPTION: Page = ("Encryption at rest", "use/encryption.md");
const EVENTS: Page = ("Events", "use/events.md");
const IMPORTS: Page = ("Imports", "reference/import.md");
const LOCKED_BACKUP: Page = (
    "A backup that cannot be destroyed",
    "operate/locked-backup.md",
);
const MASTER_KEY: Page = ("The master key", "operate/master-key.md");
const ONE_SERVER: Page = ("A single server", "operate/one-server.md");
const POLICIES: Page = ("Policies", "use/policies.md");
const PROVISIONING: Page = ("Provisioning", "reference/provisioning.md");
const REPLICATION: Page = ("Replication", "use/replication.md");
const SECURITY: Page = ("Security", "reference/security.md");
const SETTINGS: Page = ("Settings", "reference/settings.md");
const STORAGE_CLASSES: Page = ("Storage classes", "use/storage-classes.md");
const TROUBLESHOOTING: Page = ("Troubleshooting", "operate/troubleshooting.md");
const UPGRADES: Page = ("Upgrades", "operate/upgrades.md");

const READS_FAIL: &str = "Downloads of the affected objects fail. Do not wipe any disk.";
const UPLOADS_FAIL: &str = "Uploads above 16 KiB fail. Downloads and deletions are not affected.";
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

/// Defines `FindingKind` and the `Row` of each kind.
macro_rules! kinds {
    ($($kind:ident = $name:literal, $severity:ident, $title:literal { $($field:ident: $value:expr,)* })*) => {
        cairn_types::words! {
            /// Kind of a problem or warning.
            pub enum FindingKind {
                $(#[doc = $title] $kind = $name,)*
            }
        }

        impl FindingKind {
            const fn usual_row(self) -> Row {
                match self {
                    $(Self::$kind => Row {
                        severity: Severity::$severity,
                        title: $title,
                        $($field: $value,)*
                    },)*
                }
            }
        }
    };
}

kinds! {
    NoLeader = "no-leader", Outage, "Metadata without a leader" {
        meaning: "Too few copies of the metadata are running, so requests fail.",
        consequence: "Requests that need this metadata wait, and then fail.",
        cure: "Bring back the missing disks, or in a cluster the metadata nodes. If they are lost for good, run `cairn recover`.",
        page: EMERGENCIES,
    }
    FormatTooOld = "format-too-old", Outage, "Metadata format too old" {
        meaning: "The store has an old metadata format, and some processes hold back the new one.",
        consequence: "No S3 request is served, and no background work runs.",
        cure: "Start the named processes with this release, or go on without a node that is gone.",
        page: UPGRADES,
    }
    NoGateway = "no-gateway", Outage, "No gateway" {
        meaning: "No gateway is reporting to the metadata nodes, so no client is served.",
        consequence: "No S3 request is served.",
        cure: "Start the gateways, or read their logs.",
        page: CLUSTER,
    }
    Restoring = "restoring", Outage, "Backup is being restored" {
        meaning: "A restore has not written all objects yet, so gateways respond with 503.",
        consequence: "No S3 request is served until all objects are back. The restore goes on after a restart.",
        cure: "Wait, or remove the obstacle that the message names.",
        page: EMERGENCIES,
    }
    NotChecked = "not-checked", Problem, "Status incomplete" {
        meaning: "The metadata nodes did not list the running processes in time, so the status may lack problems.",
        consequence: UNKNOWN_STATE,
        cure: "Repeat the command. If this lasts, check the load of the metadata nodes.",
        page: TROUBLESHOOTING,
    }
    CheckPending = "check-pending", Warning, "Not checked yet" {
        meaning: "The message names something that could not be checked yet, as just after a start.",
        consequence: UNKNOWN_STATE,
        cure: "Repeat the command.",
        page: TROUBLESHOOTING,
    }
    RestartBlocked = "restart-blocked", Problem, "A restart would fail" {
        meaning: "A process runs, but could not start again: its configuration file has become invalid, a file that it needs is gone or unusable, or its `cluster.members` is outdated.",
        consequence: "The process works for now, but would stay down after a stop or a reboot.",
        cure: "Follow the message before you stop the process.",
        page: SETTINGS,
    }
    ConfigNotLoaded = "config-not-loaded", Warning, "Configuration not loaded" {
        meaning: "The named settings were edited in a process's configuration file after its start. Comments do not count, nor do `cluster.members` and a single server's list of directories. Or a gateway cannot use the store's settings, as when it lacks a `ca_file`.",
        consequence: "The process still uses its earlier settings. A restart, planned or not, applies an edited file.",
        cure: "Restart the process, or undo the change. For a gateway, remove the named cause.",
        page: SETTINGS,
    }
    CertificateExpiring = "certificate-expiring", Problem, "Certificate at its end" {
        meaning: "A certificate is about to expire, or has expired.",
        consequence: CONNECTIONS_REFUSED,
        cure: "Renew the certificate that the message names: for HTTPS, for a website, or between the roles of a cluster.",
        page: CERTIFICATES,
    }
    CertificateRenewalDue = "certificate-renewal-due", Warning, "Certificate due for renewal" {
        meaning: "A certificate should have been renewed by now.",
        consequence: CONNECTIONS_REFUSED,
        cure: "Run the command in the message, or find out why the automatic renewal has failed.",
        page: CERTIFICATES,
    }
    MetaNodeUnreachable = "meta-node-unreachable", Problem, "Metadata node unreachable" {
        meaning: "A metadata node does not respond.",
        consequence: FEWER_COPIES,
        cure: "Start it, or remove it.",
        page: DISKS,
    }
    MetaNodeIll = "meta-node-ill", Problem, "Metadata node ill" {
        meaning: "The disk of a copy of the metadata hangs, or a metadata node cannot be called or cannot call. The other copies lead in its place if they are a majority.",
        consequence: FEWER_COPIES,
        cure: "Check the disk, or the firewall of the named machine. The problem ends ten seconds after the cause, or some minutes after a cause that keeps returning.",
        page: DISKS,
    }
    NotVoter = "not-voter", Problem, "Metadata voters changing" {
        meaning: "A metadata node is joining or leaving.",
        consequence: FEWER_COPIES,
        cure: "Wait, and stop no other metadata node.",
        page: DISKS,
    }
    ReplicaBehind = "replica-behind", Problem, "Metadata replica catching up" {
        meaning: "A metadata node lacks many changes, or is copying the metadata anew.",
        consequence: FEWER_COPIES,
        cure: "Wait, and stop no other metadata node.",
        page: DISKS,
    }
    ReplicaStopped = "replica-stopped", Problem, "Metadata replica stopped" {
        meaning: "A copy of the metadata has stopped after an error.",
        consequence: FEWER_COPIES,
        cure: "Correct the cause that the log shows, and restart the server or node.",
        page: EMERGENCIES,
    }
    ReplicasDiffer = "replicas-differ", Outage, "Copies of the metadata differ" {
        meaning: "Copies of the metadata disagree. This is a bug in Cairn.",
        consequence: "Results may depend on the copy that responds.",
        cure: "Keep all data directories, and report it.",
        page: EMERGENCIES,
    }
    HistoriesDiffer = "histories-differ", Problem, "A directory holds another history" {
        meaning: "A directory has gone on apart from the others, so the server leaves it untouched.",
        consequence: FEWER_COPIES,
        cure: "Stop the server, and choose the history to keep with `cairn recover`.",
        page: EMERGENCIES,
    }
    MetaDiskFull = "meta-disk-full", Outage, "Metadata disk full" {
        meaning: "A disk with metadata is full. Reads and deletions still work.",
        consequence: "Writes that add data are refused. Downloads and deletions are not affected.",
        cure: "Delete objects, or enlarge the disk.",
        page: DISKS,
    }
    MetadataDamaged = "metadata-damaged", Problem, "Metadata damaged" {
        meaning: "A copy of the metadata has damaged files.",
        consequence: FEWER_COPIES,
        cure: "On a single server, run `cairn recover`. In a cluster, restart the damaged node while the others run.",
        page: EMERGENCIES,
    }
    BackupStale = "backup-stale", Problem, "Backup out of date" {
        meaning: "The backup has failed, is overdue, or is damaged or gone.",
        consequence: OLD_BACKUP,
        cure: "Run `cairn admin backup`, which shows why.",
        page: BACKUPS,
    }
    BackupMisconfigured = "backup-misconfigured", Problem, "Backup not set up" {
        meaning: "The store has lost its `backup.destination`. Or the metadata nodes differ in `[backup]`, so no backup is deleted. Or one of them could not write the backup, or an upgrade is unfinished.",
        consequence: "Backups may not be made, go to another place, or pile up.",
        cure: "Run `cairn admin config show`. Bring a lost destination back, or unset it to end the backups. Give all metadata nodes the same release and the same lines or none, and mount the same directory on each.",
        page: BACKUPS,
    }
    PlaceMissing = "place-missing", Problem, "Backup place or tier is missing" {
        meaning: "`backup.destination` or a cold tier lacks the mark that the store left there. Or a file or variable has given a tier an address without its objects.",
        consequence: "Nothing is written to that place, and its earlier contents may be gone.",
        cure: "Mount it, or correct the address. If it was emptied or replaced on purpose, run `cairn admin accept-place`.",
        page: COPIES,
    }
    OtherCopy = "other-copy", Problem, "Another copy of this store" {
        meaning: "Another copy of this store was promoted, or uses `backup.destination` or a cold tier. Nothing is deleted there.",
        consequence: "Nothing is deleted in the shared place, because the other copy may need it.",
        cure: "Promote the real one, and stop the other.",
        page: COPIES,
    }
    QuietInUse = "quiet-in-use", Problem, "Clients write to a quiet store" {
        meaning: "Clients have written to a quiet store, which holds back a backup, replication or notifications.",
        consequence: "Their changes reach no backup, replica or receiver of notifications.",
        cure: "If it is the real one, promote it. If it is a trial, keep the clients away from it.",
        page: COPIES,
    }
    EmptyStore = "empty-store", Warning, "New, empty store beside another one" {
        meaning: "A single server has created a new store, although its state directory or `backup.destination` shows another one.",
        consequence: "If the directories were mistyped, clients do not find their objects.",
        cure: "Correct the directories if they are mistyped. Otherwise the warning ends with the first object.",
        page: ONE_SERVER,
    }
    BackupFailing = "backup-failing", Warning, "Backup failing" {
        meaning: "The backup cannot be written or verified.",
        consequence: OLD_BACKUP,
        cure: "Check its place and its settings, or bring back the disks that hold it.",
        page: BACKUPS,
    }
    BackupMissing = "backup-missing", Warning, "No current backup" {
        meaning: "No backup can restore the present metadata, or none was made since an import ended.",
        consequence: OLD_BACKUP,
        cure: "Run `cairn admin backup`, which shows why.",
        page: BACKUPS,
    }
    NoBackup = "no-backup", Warning, "No backup of the objects" {
        meaning: "A single server would lose objects with one disk, and has no backup of them.",
        consequence: "Objects that are lost with their disks cannot be restored.",
        cure: "Set `backup.destination`.",
        page: BACKUPS,
    }
    BackupDamaged = "backup-damaged", Warning, "Older backups are damaged" {
        meaning: "Older points of the backup have missing or damaged files, or were deleted from the place. The newest one is intact.",
        consequence: "Files that only these backups have may not come back. The newest backup is intact.",
        cure: "Check the backup's disk. `cairn admin backup list` marks the points: let them expire, or forget them. Forget those that it no longer lists.",
        page: BACKUPS,
    }
    BackupHolding = "backup-holding", Warning, "Old copies kept for the backup" {
        meaning: "Old data is kept for a backup that is behind, for the points at a former `backup.destination`, or for those from before a recovery.",
        consequence: "Converted objects take their space twice, or deleted objects stay in the cold tiers, so that a restore can still read them.",
        cure: "Make the backup work again. Give up a former place with `cairn admin backup forget --place`. Delete the folder of an earlier history.",
        page: BACKUPS,
    }
    BackupLock = "backup-lock", Warning, "The backup's lock needs attention" {
        meaning: "The backup cannot use the Object Lock of its bucket fully, or somebody has tried to destroy it.",
        consequence: "Whoever has the backup's key may be able to delete it, or old backups may keep their space.",
        cure: "Follow the message, and run `cairn admin backup now --wait`.",
        page: LOCKED_BACKUP,
    }
    BackupRetention = "backup-retention", Warning, "Backups are kept only briefly" {
        meaning: "`backup.retention` is shorter than `backup.full_interval`, so only the two newest backups stay.",
        consequence: "A mistake that is noticed after two more backups cannot be undone.",
        cure: "Set a longer retention, such as `30d`.",
        page: BACKUP_SPACE,
    }
    BackupSpace = "backup-space", Warning, "The backup's place is filling up" {
        meaning: "The next backup may not fit into its place, or none will within 14 days.",
        consequence: "Once it is full, no new backup can be made.",
        cure: "Enlarge the place, or free space.",
        page: BACKUP_SPACE,
    }
    StorageNodeUnreachable = "storage-node-unreachable", Problem, "Storage node unreachable" {
        meaning: "A storage node does not respond. Its data is read from the parity on the others.",
        consequence: LESS_REDUNDANCY,
        cure: "Start it, or remove it.",
        page: DISKS,
    }
    StorageNodeCutOff = "storage-node-cut-off", Problem, "Storage node cut off" {
        meaning: "A storage node runs, but cannot reach the leading metadata node.",
        consequence: "The node misses changes to the cluster, so repair and the scrub may stall.",
        cure: "Check its network, and its setting `cluster.members`.",
        page: CLUSTER,
    }
    DiskMissing = "disk-missing", Problem, "Disk missing" {
        meaning: "A disk has been missing since the start of the server or node.",
        consequence: LESS_REDUNDANCY,
        cure: "Mount it, or replace it. In a cluster, restart its node after mounting.",
        page: DISKS,
    }
    DiskReplaced = "disk-replaced", Problem, "Replaced disk not rebuilt yet" {
        meaning: "The shards of a replaced disk are being rebuilt.",
        consequence: LESS_REDUNDANCY,
        cure: "Wait.",
        page: DISKS,
    }
    DiskOutOfService = "disk-out-of-service", Problem, "Disk failed" {
        meaning: "A disk has failed, hangs or has gone missing while in use, or a directory is unusable.",
        consequence: LESS_REDUNDANCY,
        cure: "Check its mount, its permissions, `dmesg` and SMART. Then restart the server or node, or replace the disk.",
        page: DISKS,
    }
    DiskFull = "disk-full", Problem, "Disk full" {
        meaning: "A disk has no room for more shards.",
        consequence: NO_NEW_DATA,
        cure: "Delete objects or add disks.",
        page: DISKS,
    }
    DamagedCells = "damaged-cells", Problem, "Damaged data on a disk" {
        meaning: "Bytes on a disk do not match their checksums, or a file with data is missing or too short.",
        consequence: LESS_REDUNDANCY,
        cure: "Repair rewrites them. Those that belong to no object are removed instead, unless the collector is off. If this recurs, replace the disk.",
        page: DISKS,
    }
    RedundancyUnconfirmed = "redundancy-unconfirmed", Problem, "Redundancy not confirmed" {
        meaning: "A disk had damage, and the scrub is searching it for more.",
        consequence: UNKNOWN_LOSSES,
        cure: "Wait, and take no other disk away.",
        page: DISKS,
    }
    DegradedBlobs = "degraded-blobs", Problem, "Data written with less redundancy" {
        meaning: "Objects were written while a disk was away, so they lack a shard.",
        consequence: LESS_REDUNDANCY,
        cure: "Bring the disk back. Repair then adds the shards.",
        page: DISKS,
    }
    UnreadableBlobs = "unreadable-blobs", Outage, "Data unavailable" {
        meaning: "So many disks are missing that some objects cannot be read.",
        consequence: READS_FAIL,
        cure: "Bring the disks back, and wipe none of them.",
        page: EMERGENCIES,
    }
    PoolDegraded = "pool-degraded", Problem, "New objects get less redundancy" {
        meaning: "New objects get less parity than usual.",
        consequence: "Objects that are uploaded now survive fewer failures until they are repaired.",
        cure: "Bring disks back, or add some.",
        page: DISKS,
    }
    NoWriteQuorum = "no-write-quorum", Outage, "Too few disks accept writes" {
        meaning: "Too few disks are left, so uploads above 16 KiB fail.",
        consequence: UPLOADS_FAIL,
        cure: "Bring disks or storage nodes back, or add some.",
        page: DISKS,
    }
    WritesRefused = "writes-refused", Outage, "Writes refused" {
        meaning: "Cairn regularly writes a test object and reads it back. That has failed, and no other problem explains it.",
        consequence: UPLOADS_FAIL,
        cure: "Follow the message, which names the cause.",
        page: TROUBLESHOOTING,
    }
    MasterKey = "master-key", Outage, "Wrong master key" {
        meaning: "The named process has the wrong master key. A metadata node with it makes no backups.",
        consequence: KEYS_FAIL,
        cure: "Put the right key back, and restart the process.",
        page: MASTER_KEY,
    }
    VaultTokenRejected = "vault-token-rejected", Outage, "No valid token for Vault" {
        meaning: "The token for Vault has ended, or its file is unreadable.",
        consequence: VAULT_FAILS,
        cure: "Put a new one into `vault.token_file`.",
        page: ENCRYPTION,
    }
    DiskNearlyFull = "disk-nearly-full", Warning, "Disk nearly full" {
        meaning: "Less than 15 % of a disk is free. Or a metadata disk is filling quickly, or will soon lack the room to verify its backup.",
        consequence: "Uploads and repair fail when too few disks have room.",
        cure: "Delete objects, add disks, or enlarge the metadata's disk.",
        page: DISKS,
    }
    UploadsAbandoned = "uploads-abandoned", Warning, "Abandoned uploads" {
        meaning: "Unfinished uploads that have long had no new part hold much space, and nothing aborts them.",
        consequence: "The parts of these uploads keep their space, although no listing of objects shows them.",
        cure: "Set `cluster.abort_uploads_after`, or give the buckets a lifecycle rule.",
        page: DISKS,
    }
    RootKeysDiffer = "root-keys-differ", Warning, "Root keys differ" {
        meaning: "The processes have different root keys.",
        consequence: "Some processes refuse the root key of the others.",
        cure: "Start them all with the same keys.",
        page: CLUSTER,
    }
    UpgradeWaiting = "upgrade-waiting", Warning, "Upgrade not finished" {
        meaning: "Some processes hold back a new metadata format.",
        consequence: "Features that need the new metadata format are not available yet.",
        cure: "Upgrade or start the named processes.",
        page: UPGRADES,
    }
    DiskReadOnly = "disk-read-only", Problem, "Disk read-only" {
        meaning: "A disk's file system refuses writes.",
        consequence: NO_NEW_DATA,
        cure: "Check the file system, or replace the disk.",
        page: DISKS,
    }
    UnderReplicated = "under-replicated-versions", Problem, "Objects with less redundancy" {
        meaning: "The census found objects that lack shards, but are readable.",
        consequence: LESS_REDUNDANCY,
        cure: "Wait for repair, and take no other disk away.",
        page: DISKS,
    }
    UnreadableVersions = "unreadable-versions", Outage, "Objects unreadable" {
        meaning: "The census found objects that cannot be read, or a cold tier has lost some.",
        consequence: READS_FAIL,
        cure: "Bring the disks back. If they are lost, `cairn admin fsck` lists the objects: restore them, upload them again, or delete them. To accept the loss, give them up with `cairn admin fsck --give-up`.",
        page: EMERGENCIES,
    }
    CensusOutdated = "census-outdated", Problem, "Losses not counted yet" {
        meaning: "A disk was lost after the last census.",
        consequence: UNKNOWN_LOSSES,
        cure: "Run `cairn admin census`.",
        page: DISKS,
    }
    ClockStepped = "clock-stepped", Problem, "The system clock made a step" {
        meaning: "The system clock has jumped.",
        consequence: EXPIRY_HELD,
        cure: "Run `cairn admin clock`. Correct the clock if it is wrong, and otherwise confirm the step.",
        page: CLOCKS,
    }
    ClockCatchingUp = "clock-catching-up", Warning, "Catching up after a stop" {
        meaning: "The clock is far ahead of the last run. This is normal after a long stop.",
        consequence: EXPIRY_HELD,
        cure: "Check the date. If it is wrong, correct it while this warning is still shown.",
        page: CLOCKS,
    }
    ImportHeld = "import-held", Problem, "Source of an import lacks many objects" {
        meaning: "The source of an import lacks much of a bucket, so Cairn's copies may be the only ones.",
        consequence: "Cairn keeps and serves its copies, which may be the only ones. The import cannot finish.",
        cure: "Bring the source's disks back, or run `cairn admin import refuse-removal BUCKET`. If the objects were deleted on purpose, run `confirm-removal`.",
        page: IMPORTS,
    }
    DisksShared = "disks-shared", Warning, "Directories share a disk" {
        meaning: "Several directories are on one physical disk, so they would fail together. That includes its partitions, logical volumes, btrfs subvolumes, and the datasets of one ZFS pool. A cluster reports this only if it therefore survives fewer losses. Or the backup is on the disk that has the only copy of the objects.",
        consequence: "These directories fail together, so fewer disks may be lost than is shown.",
        cure: "Give each directory, and the backup, its own disk.",
        page: DISKS,
    }
    DiskSlow = "disk-slow", Warning, "Disk slow" {
        meaning: "A disk is much slower than the others.",
        consequence: "Requests avoid the disk, which puts more load on the others.",
        cure: "If this lasts, check the disk, and remove it.",
        page: DISKS,
    }
    RepairStuck = "repair-stuck", Warning, "Repair stuck" {
        meaning: "Repair cannot go on.",
        consequence: NO_REPAIR,
        cure: "Follow the message. Repair resumes by itself.",
        page: DISKS,
    }
    RepairPaused = "repair-paused", Warning, "Repair paused" {
        meaning: "Somebody has paused repair, so missing shards are not rebuilt.",
        consequence: NO_REPAIR,
        cure: "Run `cairn admin repair resume`.",
        page: DISKS,
    }
    CollectorOff = "collector-off", Warning, "Collector off" {
        meaning: "Unused shards are not removed, as after a restore of the metadata.",
        consequence: "Orphaned data and forgotten uploads keep their space.",
        cure: "Finish the restore with `cairn recover`. If you have turned the collector off yourself, run `cairn admin collector on`.",
        page: EMERGENCIES,
    }
    Quiet = "quiet", Warning, "Store is quiet" {
        meaning: "The store was restored, copied or rolled back, or another copy was promoted. It expires nothing, and sends or deletes nothing elsewhere.",
        consequence: "Nothing expires. Replication, notifications, imports, cold tiers and backups elsewhere wait.",
        cure: "If it is the real one, promote it.",
        page: COPIES,
    }
    CensusMissing = "census-missing", Warning, "No recent census" {
        meaning: "No census has been completed for a day.",
        consequence: UNKNOWN_LOSSES,
        cure: "Run `cairn admin census`. If it fails, read the log. In a cluster, that is the log of the node that `cairn admin metadata-group list` shows as the leader of group 0.",
        page: DISKS,
    }
    MasterKeyLost = "master-key-lost", Warning, "Master key lost" {
        meaning: "Some objects need a master key that is lost.",
        consequence: KEYS_FAIL,
        cure: "Add that key again if you find it. The warning stays until then.",
        page: MASTER_KEY,
    }
    MasterKeyCopy = "master-key-copy", Warning, "Master key file needs attention" {
        meaning: "A change of `master.key` in a directory was undone, or the file cannot be written.",
        consequence: "The server keeps the master key that it had, which may not be the one that you expect.",
        cure: "Follow the message.",
        page: MASTER_KEY,
    }
    KeyFileReadable = "key-file-readable", Warning, "Key file readable" {
        meaning: "Every user of the machine may read a file with the master key, the root's secret key, or the private key for HTTPS or between nodes. In a cluster, only the responding process checks its files. Mounted secrets of Kubernetes and Docker do not count.",
        consequence: "Anybody with an account on the machine may be able to copy the key.",
        cure: "Run the `chmod` command in the message. Replace the key if somebody may have copied it.",
        page: SECURITY,
    }
    ProvisioningIncomplete = "provisioning-incomplete", Warning, "Provisioning file not fully applied" {
        meaning: "A server's provisioning file has changes that need consent, or cannot be applied.",
        consequence: "Users, keys or buckets differ from the file.",
        cure: "Correct the file, or review and confirm its changes with `cairn admin provision FILE`.",
        page: PROVISIONING,
    }
    JobFailing = "job-failing", Warning, "Background job keeps failing" {
        meaning: "Every run of a periodic job has failed for ten minutes or more, and no other finding names a cause.",
        consequence: "The work of that job is not done, such as freeing space or applying lifecycle rules.",
        cure: "Remove the cause of the error in the message. `cairn admin activity` shows it in full. The job is repeated each minute, and the warning ends with its success.",
        page: TROUBLESHOOTING,
    }
    DenyIneffective = "deny-ineffective", Warning, "Deny without effect" {
        meaning: "A `Deny` in a stored policy can never match, for example because an action is misspelt.",
        consequence: "Requests that the policy is meant to deny succeed if anything allows them.",
        cure: "Correct the policy, and store it with the command in the message.",
        page: POLICIES,
    }
    VaultTokenExpiring = "vault-token-expiring", Warning, "Token for Vault ends soon" {
        meaning: "The token for Vault ends soon, and cannot be renewed.",
        consequence: VAULT_FAILS,
        cure: "Put a new one into `vault.token_file`.",
        page: ENCRYPTION,
    }
    EncryptionDiffers = "encryption-differs", Warning, "Encryption settings differ" {
        meaning: "The gateways have no common master key, or do not all encrypt.",
        consequence: "Uploads may be refused, or stored unencrypted.",
        cure: "Give them the same master key, and the same `encryption.enabled`.",
        page: ENCRYPTION,
    }
    TierMissing = "tier-missing", Warning, "Cold tier not configured" {
        meaning: "A storage class uses a cold tier that is not set, a node cannot use the tiers, or the metadata nodes differ in them.",
        consequence: "Some objects are neither moved to the tier nor restored from it.",
        cure: "Run `cairn admin config show`, and set or correct the tier.",
        page: STORAGE_CLASSES,
    }
    TierFailing = "tier-failing", Problem, "Cold tier failing" {
        meaning: "A cold tier does not respond, rejects requests, or has moved objects to an archive of its own.",
        consequence: "Archived objects may not be restorable, and objects that are due for the tier stay on the disks.",
        cure: "Check its server, and `cairn admin config show`.",
        page: STORAGE_CLASSES,
    }
    TierKeepsSpace = "tier-keeps-space", Warning, "Cold tier frees no space" {
        meaning: "The bucket of a cold tier has versioning, and keeps the versions that Cairn deletes. Or the store was promoted, and another copy of it may need the objects from before.",
        consequence: "Deleted objects keep their space in the tier, and may be billed.",
        cure: "Give the bucket a lifecycle rule that expires all noncurrent versions, and let the tier's key read it. After a promotion, run `cairn admin accept-place` once no other copy uses the tier.",
        page: STORAGE_CLASSES,
    }
    ConsumerFailing = "consumer-failing", Warning, "Delivery failing" {
        meaning: "Events, access logs or replicated objects cannot be delivered. They wait in the bucket's feed, which drops changes when it is full.",
        consequence: LATE_CHANGES,
        cure: "Remove the cause. To gain time, enlarge the feed with `cairn admin bucket feed BUCKET --max-bytes SIZE`.",
        page: EVENTS,
    }
    ConsumerLagging = "consumer-lagging", Warning, "Delivery behind" {
        meaning: "The delivery of events or replicated objects is far behind, without an error.",
        consequence: LATE_CHANGES,
        cure: "Speed up the receiver. In a cluster, check that a gateway runs.",
        page: EVENTS,
    }
    ConsumerMissed = "consumer-missed-changes", Warning, "Changes not delivered" {
        meaning: "A bucket's feed was full, and has dropped changes that were not delivered.",
        consequence: LOST_CHANGES,
        cure: "Let the receiver list the bucket to catch up. Then run `cairn admin events acknowledge BUCKET`.",
        page: EVENTS,
    }
    ReplicationRefused = "replication-refused", Warning, "Replication refused" {
        meaning: "The destination of a replication has refused objects.",
        consequence: LOST_CHANGES,
        cure: "Remove the cause that `cairn admin replication status` shows. Then run `cairn admin replication resync`.",
        page: REPLICATION,
    }
    AlertsFailing = "alerts-failing", Warning, "Alerts not delivered" {
        meaning: "Mail, a webhook or the heartbeat of the alerts cannot be delivered.",
        consequence: "A problem may go unnoticed. Cairn keeps trying, and then sends what was missed.",
        cure: "Remove the cause, and run `cairn admin alerts test`.",
        page: ALERTS,
    }
    AlertsMisconfigured = "alerts-misconfigured", Warning, "Alerts set up unevenly" {
        meaning: "The metadata nodes differ in `[alerts]`, one cannot use these settings, or only other roles have that section.",
        consequence: "Alerts may not be sent at all, or not when the processes with the settings fail.",
        cure: "Run `cairn admin config show`, and correct the settings that differ or fail.",
        page: ALERTS,
    }
}

impl FindingKind {
    /// Whether the store stays healthy with a finding of this kind.
    pub const fn is_warning(self) -> bool {
        matches!(self.usual_row().severity, Severity::Warning)
    }

    /// Returns the explanation, in the words for a single server or for a cluster.
    pub(super) const fn row(self, is_one_server: bool) -> Row {
        let row = self.usual_row();
        let title = match self {
            _ if !is_one_server => row.title,
            Self::NoLeader => "Metadata unavailable",
            Self::MetaNodeUnreachable => "Copy of the metadata missing",
            Self::MetaNodeIll => "Copy of the metadata hangs",
            Self::NotVoter | Self::ReplicaBehind => "Copy of the metadata catching up",
            Self::ReplicaStopped => "Copy of the metadata stopped",
            _ => row.title,
        };
        Row { title, ..row }
    }
}

/// Returns the place of the section about the kind with this name, as a path in the manual with an anchor.
pub(super) fn manual_section(kind: &str) -> String {
    format!("reference/findings.md#{kind}")
}

/// Formats a section for each kind as Markdown: first the problems and then the warnings, each ordered by name.
pub fn findings_markdown() -> String {
    let mut kinds = FindingKind::ALL.to_vec();
    kinds.sort_by_key(|kind| kind.name());
    let mut text = String::new();
    for (heading, is_warning) in [("Problems", false), ("Warnings", true)] {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "## {heading}\n");
        for kind in kinds.iter().filter(|kind| kind.is_warning() == is_warning) {
            let row = kind.usual_row();
            let (page, path) = row.page;
            let _ = writeln!(
                text,
                "### `{kind}`\n\n**{}.** {}\n\nWhat to do: {}\nSee [{page}](../{path}).\n",
                row.title, row.meaning, row.cure
            );
        }
    }
    text
}
