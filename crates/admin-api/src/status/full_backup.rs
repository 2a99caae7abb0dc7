//! State of the backup of everything, and the parts of a store that no backup covers.

use cairn_crypto::KeyId;
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use super::backup_space::BackupSpace;
use crate::json;
use crate::medium::Medium;
use crate::units::listed;

/// Backup of everything, as the process that writes it reports it. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct FullBackup {
    /// Path or URL.
    pub location: String,
    /// Metadata node that writes the backup; `None` on a single server, and during an election.
    pub node: Option<String>,
    /// Reason why no backup can begin.
    pub obstacle: Option<String>,
    /// Storage below the place; `None` for a bucket.
    #[serde(skip)]
    pub medium: Option<Medium>,
    /// Time between two backups in milliseconds.
    pub interval_ms: u64,
    /// Time in milliseconds for which each new point stays; `None` if it is unknown.
    pub retention_ms: Option<u64>,
    /// Description of the points that stay for longer, such as `14 daily, 12 monthly`.
    pub keep: Option<String>,
    /// Use of the place; `None` until it is measured.
    pub space: Option<BackupSpace>,
    /// Free space of the place's file system; `None` for a bucket.
    pub available_bytes: Option<u64>,
    /// Whether the last run has failed because the place is full.
    pub is_full: bool,
    /// Whether that run would fit without the points that only their own, longer retention keeps.
    pub shortening_makes_room: bool,
    /// Whether an operator's order to delete points has not ended yet.
    pub is_pruning: bool,
    /// Failure of the last such order.
    pub pruning_error: Option<String>,
    /// Whether no backup is made, because the store is quiet.
    pub is_quiet: bool,
    /// Time at which the newest point was last read from the place; `None` just after a start.
    pub compared_ms: Option<u64>,
    /// Time of the newest point; `None` if there is none, it has a defect, or the place has archived files.
    pub restorable_ms: Option<u64>,
    /// Reason why the newest point cannot be restored.
    pub defect: Option<String>,
    /// Whether the defect is the place itself, which fails or is not mounted.
    pub is_unreachable: bool,
    /// Whether the place is unreachable because its server refuses the key of the backup.
    pub is_key_refused: bool,
    /// Name of a file that the place has archived, so that a restore cannot read it.
    pub archived_file: Option<String>,
    /// Reason why the store's mark in the place has not been replaced for a long time.
    pub mark_error: Option<String>,
    /// Time of the last point that has replaced a damaged one, while earlier points are kept.
    pub mended_ms: Option<u64>,
    /// Time before which Object Lock keeps anybody from deleting the newest point; `None` if that is not locked.
    pub locked_until_ms: Option<u64>,
    /// Trouble with Object Lock that the last backup has met, such as a lacking permission.
    pub lock_obstacle: Option<String>,
    /// Bytes that a restore of the newest point needs.
    pub len_bytes: u64,
    /// Number of objects in the newest point; `None` if it is unknown.
    pub objects: Option<u64>,
    /// Ids of the master keys that a restore of the newest point needs.
    #[serde(with = "json")]
    pub master_keys: Vec<KeyId>,
    /// Ids of the master keys that only older points at this place need, in any history.
    #[serde(with = "json")]
    pub older_master_keys: Vec<KeyId>,
    /// Number of blobs that the newest point lacks, because the store could not read them.
    pub unreadable_blobs: u64,
    /// Number of further blobs that the newest point lacks, and that an operator has given up.
    pub given_up_blobs: u64,
    /// Buckets that are being imported.
    pub open_imports: Vec<String>,
    /// Buckets whose imports have ended since the newest point.
    pub unsaved_imports: Vec<String>,
    /// Whether a backup is due before its time, as after an import or a rotation of the master key.
    pub is_outdated: bool,
    /// Bytes that the running or the last backup has sent.
    pub sent_bytes: u64,
    /// Time since which every file of the newest point has been read back intact.
    pub verified_ms: Option<u64>,
    /// Checks of all points; `None` unless the newest one can be restored.
    pub read_back: Option<ReadBack>,
    /// Failure of the last attempt to read files back.
    pub verify_error: Option<String>,
    /// Work in progress.
    #[serde(with = "json")]
    pub activity: Option<Extensible<BackupActivity>>,
    /// Bytes that the work in progress has sent or read.
    pub activity_bytes: u64,
    /// Estimate of the bytes of all of the work in progress; 0 if there is none.
    pub activity_total_bytes: u64,
    /// Estimate of the time that the work in progress still takes, in milliseconds.
    pub time_left_ms: Option<u64>,
    /// Time of the last request of an operator.
    pub requested_ms: u64,
    /// Time of the last request for a check.
    pub check_requested_ms: u64,
    /// Value of `requested_ms` at the start of the last run that has ended.
    pub served_ms: u64,
    /// Failure of the last run that has ended.
    pub error: Option<String>,
}

/// Cost and results of reading back all points of the store's present history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReadBack {
    /// Number of the points.
    pub points: u64,
    /// Bytes of their intact files, each of which counts once.
    pub len_bytes: u64,
    /// Time in milliseconds in which `len_bytes` are read once; `None` if files are read only on request.
    pub period_ms: Option<u64>,
    /// Time since which all of `len_bytes` have been read, in milliseconds since 1970; `None` if some never were.
    pub verified_ms: Option<u64>,
    /// Numbers of the points that have missing or damaged files, or have vanished, the oldest first.
    pub damaged_points: Vec<u64>,
    /// Number of the points that are not read, because the store lacks their master key.
    pub points_without_key: u64,
}

/// Part of a store that a restore from its backups would lack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupGap {
    /// Category for scripts. Releases may add kinds.
    #[serde(with = "json")]
    pub kind: Extensible<BackupGapKind>,
    /// Cold tiers or buckets that the gap consists of; empty for the other kinds.
    pub names: Vec<String>,
    /// Noun phrase that describes the part, usually followed by the action to take.
    pub message: String,
}

/// One metadata node's view of the backup of everything, which travels in the node's status as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupView {
    /// Value of `backup.destination` on the node.
    pub location: String,
    /// Reason why the node could not continue the backup as the leader.
    pub fault: Option<String>,
    /// Term in which the node leads the root group, and so writes the backup.
    pub term: u64,
    /// State of the backup; `None` unless the node writes it.
    pub state: Option<FullBackup>,
    /// Value of `FullBackup::medium`, which the JSON of `state` omits.
    pub medium: Option<Medium>,
}

cairn_types::words! {
    /// Kind of a [`BackupGap`].
    pub enum BackupGapKind {
        /// The store has no backup at all.
        Metadata = "metadata",
        /// Only the metadata has a backup, which includes the inline objects.
        Objects = "objects",
        /// Objects in cold tiers are not copied.
        ColdTiers = "cold-tiers",
        /// Objects that an import has not copied yet are only at its source.
        OpenImports = "open-imports",
        /// The newest point lacks blobs that could not be read.
        UnreadableBlobs = "unreadable-blobs",
        /// The master key, the root keys and the configuration files are never part of a backup.
        KeysAndSettings = "keys-and-settings",
    }
}

cairn_types::words! {
    /// Work that the writer of a backup is doing.
    pub enum BackupActivity {
        /// A new backup is being written.
        Snapshot = "snapshot",
        /// Files of the backup are being read back.
        Verify = "verify",
    }
}

impl FullBackup {
    /// Whether the work for the last request has not ended yet.
    pub fn is_requested(&self) -> bool {
        self.requested_ms > self.served_ms
    }

    /// Returns the bytes that the place still takes; `None` if that is unknown.
    pub fn free_bytes(&self) -> Option<u64> {
        self.space?.free_bytes(self.available_bytes)
    }

    /// Returns the time in milliseconds after which no backup fits any more; `None` if that is not in sight.
    pub fn full_in_ms(&self) -> Option<u64> {
        self.space?.full_in_ms(self.free_bytes()?)
    }

    /// Replaces the failure of the last run by a request, because its cause has ended.
    pub fn repeat_failed(&mut self, now_ms: u64) {
        if self.error.take().is_some() {
            self.requested_ms = now_ms.max(self.requested_ms + 1);
        }
    }

    /// Describes the objects from before its time that the newest point lacks; `None` if it has all.
    pub fn lack(&self) -> Option<String> {
        let mut parts = Vec::new();
        if self.unreadable_blobs > 0 {
            parts.push("the objects that could not be read".to_owned());
        }
        if self.given_up_blobs > 0 {
            parts.push("the lost objects that were given up".to_owned());
        }
        let imports = [self.open_imports.as_slice(), &self.unsaved_imports].concat();
        if !imports.is_empty() {
            let buckets = listed(&imports);
            parts.push(format!(
                "the objects that the import of {buckets} had not copied yet"
            ));
        }
        (!parts.is_empty()).then(|| parts.join(" and "))
    }
}
