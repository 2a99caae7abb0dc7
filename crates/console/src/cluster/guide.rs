//! Meaning of each kind of finding, for an operator who does not have the manual at hand.

use cairn_admin::status::FindingKind;

use crate::text;

/// Explanation of a kind of finding.
pub(super) struct Guide {
    pub(super) title: &'static str,
    pub(super) rank: Rank,
    pub(super) consequence: &'static str,
    pub(super) remedy: Remedy,
    /// Arguments of the `cairn admin` command to run next.
    pub(super) command: &'static str,
}

/// Place of a finding on the page, the most important first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Requests fail.
    Outage,
    /// A part has failed.
    Cause,
    /// The problem usually follows from another one.
    Effect,
    /// The cluster is healthy.
    Warning,
}

/// Way in which a finding ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Repair rebuilds the data.
    Repair,
    /// Other background work ends the finding.
    Automatic,
    /// The finding ends with its cause.
    Resumes,
    /// Only an operator can end the finding.
    Operator,
}

impl Rank {
    /// Returns the class of the color in the stylesheet.
    pub(super) const fn tone(self) -> &'static str {
        match self {
            Self::Outage => "bad",
            Self::Cause | Self::Effect => "warn",
            Self::Warning => "info",
        }
    }

    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Outage => text::health::outage(),
            Self::Cause | Self::Effect => text::health::problem(),
            Self::Warning => text::health::warning(),
        }
    }
}

macro_rules! guides {
    ($($kind:ident => $title:ident, $rank:ident, $consequence:ident, $remedy:ident, $command:literal;)*) => {
        /// Returns the explanation of a kind.
        pub(super) const fn guide(kind: FindingKind) -> Guide {
            match kind {
                $(FindingKind::$kind => Guide {
                    title: text::finding::$title(),
                    rank: Rank::$rank,
                    consequence: text::consequence::$consequence(),
                    remedy: Remedy::$remedy,
                    command: $command,
                },)*
            }
        }
    };
}

guides! {
    NoLeader => no_leader, Outage, requests_fail, Resumes, "groups";
    NoGateway => no_gateway, Outage, no_clients, Operator, "nodes";
    Restoring => restoring, Outage, restore_runs, Automatic, "restore --wait";
    UnreadableBlobs => unreadable_blobs, Outage, reads_fail, Resumes, "fsck";
    UnreadableVersions => unreadable_versions, Outage, reads_fail, Operator, "fsck";
    NoWriteQuorum => no_write_quorum, Outage, uploads_fail, Resumes, "disks";
    WritesRefused => writes_refused, Outage, uploads_fail, Resumes, "status";
    MetaDiskFull => meta_disk_full, Outage, writes_fail, Resumes, "bucket list";
    MasterKey => master_key, Outage, keys_fail, Operator, "status --all";
    VaultTokenRejected => vault_token_rejected, Outage, vault_fails, Operator, "status";
    ReplicasDiffer => replicas_differ, Outage, results_differ, Operator, "groups";
    HistoriesDiffer => histories_differ, Cause, fewer_copies, Operator, "status";
    MetaNodeUnreachable => meta_node_unreachable, Cause, fewer_copies, Resumes, "nodes";
    NotVoter => not_voter, Cause, fewer_copies, Automatic, "groups";
    ReplicaBehind => replica_behind, Cause, fewer_copies, Automatic, "groups";
    ReplicaStopped => replica_stopped, Cause, fewer_copies, Operator, "activity";
    MetadataDamaged => metadata_damaged, Cause, fewer_copies, Operator, "scrub";
    BackupStale => backup_stale, Cause, old_backup, Resumes, "backup";
    BackupMisconfigured => backup_misconfigured, Cause, unsure_backup, Operator, "backup";
    PlaceMissing => place_missing, Cause, place_unused, Resumes, "status";
    OtherCopy => other_copy, Cause, two_copies, Operator, "promote --dry-run";
    ClockStepped => clock_stepped, Cause, expiry_held, Operator, "clock status";
    ImportHeld => import_held, Cause, copies_kept, Operator, "import status";
    StorageNodeUnreachable => storage_node_unreachable, Cause, fewer_shards, Repair, "census";
    RestartBlocked => restart_blocked, Cause, stays_down, Operator, "status";
    CertificateExpiring => certificate_expiring, Cause, connections_refused, Operator, "status";
    NotChecked => not_checked, Effect, unknown_state, Resumes, "status";
    StorageNodeCutOff => storage_node_cut_off, Cause, old_topology, Operator, "nodes";
    DiskMissing => disk_missing, Cause, fewer_shards, Repair, "census";
    DiskOutOfService => disk_out_of_service, Cause, fewer_shards, Repair, "disks";
    DiskReplaced => disk_replaced, Cause, fewer_shards, Repair, "repair --wait";
    DiskReadOnly => disk_read_only, Cause, no_new_data, Repair, "repair --wait";
    DiskFull => disk_full, Cause, no_new_data, Resumes, "bucket list";
    DamagedCells => damaged_cells, Cause, fewer_shards, Repair, "scrub";
    DegradedBlobs => degraded_blobs, Effect, fewer_shards, Repair, "repair --wait";
    RedundancyUnconfirmed => redundancy_unconfirmed, Effect, unknown_losses, Automatic, "scrub";
    UnderReplicated => under_replicated, Effect, fewer_shards, Repair, "census --wait";
    PoolDegraded => pool_degraded, Effect, weaker_writes, Resumes, "placement-groups";
    CensusOutdated => census_outdated, Effect, unknown_losses, Automatic, "census";
    DiskNearlyFull => disk_nearly_full, Warning, soon_full, Operator, "capacity";
    DisksShared => disks_shared, Warning, fail_together, Operator, "status";
    DiskSlow => disk_slow, Warning, slower, Resumes, "disks";
    RepairStuck => repair_stuck, Warning, no_repair, Resumes, "repair";
    RepairPaused => repair_paused, Warning, no_repair, Operator, "repair resume";
    CollectorOff => collector_off, Warning, orphans_stay, Operator, "fsck";
    Quiet => quiet, Warning, work_held, Operator, "promote --dry-run";
    ClockCatchingUp => clock_catching_up, Warning, expiry_held, Automatic, "clock status";
    CensusMissing => census_missing, Warning, unknown_losses, Operator, "census";
    BackupFailing => backup_failing, Warning, old_backup, Resumes, "backup";
    BackupMissing => backup_missing, Warning, old_backup, Resumes, "backup";
    EmptyStore => empty_store, Warning, wrong_store, Operator, "status";
    NoBackup => no_backup, Warning, only_copy, Operator, "backup";
    BackupHolding => backup_holding, Warning, old_copies, Resumes, "backup";
    BackupLock => backup_lock, Warning, exposed_backup, Operator, "backup";
    CertificateRenewalDue => certificate_renewal_due, Warning, connections_refused, Operator, "status";
    UploadsAbandoned => uploads_abandoned, Warning, uploads_stay, Operator, "bucket list";
    CheckPending => check_pending, Warning, unknown_state, Resumes, "status";
    RootKeysDiffer => root_keys_differ, Warning, root_refused, Operator, "nodes";
    UpgradeWaiting => upgrade_waiting, Warning, old_format, Resumes, "nodes";
    MasterKeyLost => master_key_lost, Warning, keys_fail, Operator, "status --all";
    MasterKeyCopy => master_key_copy, Warning, key_differs, Operator, "status --all";
    KeyFileReadable => key_file_readable, Warning, key_exposed, Operator, "status";
    DenyIneffective => deny_ineffective, Warning, not_denied, Operator, "status";
    VaultTokenExpiring => vault_token_expiring, Warning, vault_fails, Operator, "status";
    EncryptionDiffers => encryption_differs, Warning, unencrypted, Operator, "status --all";
    TierMissing => tier_missing, Warning, no_transitions, Operator, "storage-class list";
    ConsumerFailing => consumer_failing, Warning, late_changes, Resumes, "events status";
    ConsumerLagging => consumer_lagging, Warning, late_changes, Resumes, "events status";
    ConsumerMissed => consumer_missed, Warning, lost_changes, Operator, "events status";
    ReplicationRefused => replication_refused, Warning, lost_changes, Operator, "replication status";
}
