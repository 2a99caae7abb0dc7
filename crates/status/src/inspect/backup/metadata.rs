//! State of the metadata's backup, combined from the views of the metadata nodes.

use cairn_admin_api::json;
use cairn_admin_api::status::{
    BackupActivity, BackupGap, BackupSpace, BackupSummary, Finding, FindingKind, ReadBack,
};
use cairn_admin_api::units::Size;
use cairn_census::backup_places::KnownPlace;
use cairn_cluster_client::meta::MetaBackup;
use cairn_types::word::Extensible;
use serde::{Deserialize, Serialize};

use crate::inspect::metadata::report::{MetaNodeReport, MetadataReport};

/// Time in milliseconds for which a backup on the disks may be late without a warning, as while a cluster starts.
const DISKS_GRACE_MS: u64 = 30_000;

/// Explanation for a cluster without a backup.
pub const NO_BACKUP: &str = "the metadata has no backup: provide the master key and leave backup.on_disks on, or set backup.destination";

/// State of the backup, in the format of `cairn admin backup --json`. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Backup {
    /// Path or URL; `None` if no reachable metadata node has one.
    pub location: Option<String>,
    /// Whether this is the backup of everything.
    pub is_of_everything: bool,
    /// Whether the state of the backup of everything is not known yet, as after a start or an election.
    pub is_starting: bool,
    /// Whether the backup is on the cluster's own disks.
    pub is_on_disks: bool,
    /// Bytes that the backup takes on the cluster's disks.
    pub stored_bytes: u64,
    /// Number of the backup's files that are not on all members of a placement group.
    pub weak_files: u64,
    /// Metadata node that writes the backup.
    pub node: Option<String>,
    /// Present time on the node that writes the backup.
    pub now_ms: u64,
    /// Time before which every acknowledged change can be restored; `None` if there is no such time, or the
    /// node has not been able to determine it.
    pub restorable_ms: Option<u64>,
    /// Time of the newest snapshot.
    pub snapshot_ms: Option<u64>,
    /// Stored size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// Time of the last successful trial restore of the newest snapshot.
    pub verified_ms: Option<u64>,
    /// Checks of all points of the backup of everything.
    pub read_back: Option<ReadBack>,
    /// Work in progress.
    #[serde(default, with = "json")]
    pub activity: Option<Extensible<BackupActivity>>,
    /// Bytes that the work in progress has written or read.
    pub activity_bytes: u64,
    /// Estimate of the bytes of all of the work in progress; 0 if there is none.
    pub activity_total_bytes: u64,
    /// Estimate of the time that the work in progress still takes, in milliseconds.
    pub time_left_ms: Option<u64>,
    /// Time of the last backup of everything that has replaced a damaged one, while earlier ones are kept.
    pub mended_ms: Option<u64>,
    /// Time before which Object Lock keeps anybody from deleting the newest backup of everything; `None` if that is
    /// not locked.
    pub locked_until_ms: Option<u64>,
    /// Age in milliseconds at which a point is deleted; `None` if the writer has not reported it.
    pub retention_ms: Option<u64>,
    /// Description of the points that stay for longer, such as `14 daily, 12 monthly`.
    pub keep: Option<String>,
    /// Use of the place by the backup of everything; `None` until it is measured.
    pub space: Option<BackupSpace>,
    /// Bytes that this place still takes; `None` if that is unknown.
    pub free_bytes: Option<u64>,
    /// Time in milliseconds after which no backup fits into this place; `None` if that is not in sight.
    pub full_in_ms: Option<u64>,
    /// Whether the last backup has failed in a full place, and would fit without the points that only their own, longer
    /// retention keeps.
    pub shortening_makes_room: bool,
    /// Whether an operator's order to delete points has not ended yet.
    pub is_pruning: bool,
    /// Failure of the last such order.
    pub pruning_error: Option<String>,
    /// Time of the last request that the node has received.
    pub requested_ms: Option<u64>,
    /// Whether the work for the last request has not ended yet.
    pub is_requested: bool,
    /// Failure of the work for the last request.
    pub request_error: Option<String>,
    /// Failure of the last attempt to ship the log.
    pub log_error: Option<String>,
    /// Size of the old copies that are kept until the backup has their replacements.
    pub held_bytes: u64,
    /// Value of `held_bytes` above which conversions and transitions wait.
    pub max_held_bytes: u64,
    /// Former places of the backup of everything, whose points still keep archived objects and master keys.
    #[serde(default)]
    pub former_places: Vec<KnownPlace>,
    /// Parts of the store that no backup covers.
    pub not_covered: Vec<BackupGap>,
    /// Problems and warnings, as in `cairn admin status`.
    pub findings: Vec<Finding>,
}

impl Backup {
    /// Combines the views of all nodes.
    pub fn of(metadata: &MetadataReport) -> Self {
        let nodes = metadata.nodes().iter();
        let mut views = nodes.filter_map(|node| node.backup.as_ref());
        let is_on_disks = views.clone().any(|view| view.is_on_disks);
        let location = views.next().map(|view| view.location.clone());
        let Some((index, view)) = writer(metadata) else {
            let findings = location
                .iter()
                .flat_map(|_| unconfigured(metadata))
                .collect();
            return Self {
                location,
                is_on_disks,
                findings,
                ..Self::default()
            };
        };
        let time = |ms: u64| (ms > 0).then_some(ms);
        let text = |text: &String| (!text.is_empty()).then(|| text.clone());
        let is_requested = view.requested_ms > view.served_ms;
        Self {
            location: Some(view.location.clone()),
            node: metadata.nodes().get(index).map(MetaNodeReport::name),
            is_on_disks: view.is_on_disks,
            stored_bytes: view.stored_bytes,
            weak_files: view.weak_files,
            now_ms: view.now_ms,
            restorable_ms: time(view.restorable_ms),
            snapshot_ms: time(view.snapshot_ms),
            snapshot_bytes: view.snapshot_bytes,
            verified_ms: time(view.verified_ms),
            activity: text(&view.activity).map(|word| Extensible::from_word(&word)),
            activity_bytes: view.done_bytes,
            requested_ms: time(view.requested_ms),
            is_requested,
            request_error: text(&view.served_error).filter(|_| !is_requested),
            log_error: text(&view.log_error),
            held_bytes: view.held_bytes,
            max_held_bytes: view.max_held_bytes,
            findings: findings(metadata, view),
            ..Self::default()
        }
    }

    /// Returns the summary for the status of the cluster; `None` if there is no backup.
    pub(crate) fn summary(&self) -> Option<BackupSummary> {
        Some(BackupSummary {
            location: self.location.clone()?,
            age_ms: self
                .restorable_ms
                .map(|time| self.now_ms.saturating_sub(time)),
            is_on_disks: self.is_on_disks,
        })
    }

    /// Drops the warning about missing redundancy, for a store whose backup of everything has the metadata too. The
    /// disk that causes it has a finding of its own.
    pub(crate) fn ignore_weak_files(&mut self) {
        let ignored = weak_files_warning();
        self.findings.retain(|finding| *finding != ignored);
    }

    /// Whether the backup can restore the metadata, and only its lock, retention, space or older points draw warnings.
    pub fn is_sound(&self) -> bool {
        let harmless = [
            FindingKind::BackupDamaged,
            FindingKind::BackupLock,
            FindingKind::BackupRetention,
            FindingKind::BackupSpace,
        ];
        let mut findings = self.findings.iter();
        self.restorable_ms.is_some() && findings.all(|finding| finding.is_among(&harmless))
    }

    /// Whether the node that writes the backup has received the request that returned `begun`.
    pub fn has_request_of(&self, begun: &Self) -> bool {
        // The writers of the backup of everything pass their requests on.
        (self.is_of_everything || self.node == begun.node)
            && self.requested_ms >= begun.requested_ms
    }
}

/// Returns the position and the view of the node that began last to write the backup.
pub fn writer(metadata: &MetadataReport) -> Option<(usize, &MetaBackup)> {
    let nodes = metadata.nodes().iter().enumerate();
    let views = nodes.filter_map(|(index, node)| Some((index, node.backup.as_ref()?)));
    views
        .filter(|(_, view)| view.writing_since_ms > 0)
        .max_by_key(|(_, view)| view.writing_since_ms)
}

fn findings(metadata: &MetadataReport, writer: &MetaBackup) -> Vec<Finding> {
    let mut findings = unconfigured(metadata);
    let lag_ms = writer.now_ms.saturating_sub(match writer.restorable_ms {
        0 => writer.writing_since_ms,
        restorable_ms => restorable_ms,
    });
    findings.extend(check_disks(writer, lag_ms));
    if writer.held_bytes > 0 && (writer.restorable_ms == 0 || !findings.is_empty()) {
        findings.push(holding(writer));
    }
    findings
}

/// Checks a backup on the disks. It causes only warnings, because the steps of an upgrade wait for a cluster without
/// problems.
fn check_disks(writer: &MetaBackup, lag_ms: u64) -> Option<Finding> {
    let mut errors = [&writer.log_error, &writer.snapshot_error].into_iter();
    let error = errors.find(|error| !error.is_empty());
    let is_settled = writer.now_ms.abs_diff(writer.writing_since_ms) > DISKS_GRACE_MS;
    let is_late = writer.restorable_ms == 0 || lag_ms > DISKS_GRACE_MS + writer.interval_ms;
    let (kind, message) = match error {
        _ if !is_settled => return None,
        _ if is_late => (
            FindingKind::BackupMissing,
            format!(
                "no backup of the metadata is current: {}",
                error.map_or("see `cairn admin backup`", String::as_str)
            ),
        ),
        Some(error) => (
            FindingKind::BackupFailing,
            format!("the backup of the metadata fails: {error}"),
        ),
        None if writer.weak_files > 0 => return Some(weak_files_warning()),
        None => return None,
    };
    Some(kind.about_store(message))
}

/// Warns about a backup on the disks that is current, but has fewer pieces than it should.
fn weak_files_warning() -> Finding {
    let message = "the backup of the metadata lacks redundancy until all of its disks take writes";
    FindingKind::BackupFailing
        .about_store(message)
        .cure("bring back or replace the missing and failed disks")
}

/// Returns a warning if metadata nodes respond, and none of them has a backup.
pub(crate) fn check_exists(metadata: &MetadataReport) -> Option<Finding> {
    let nodes = metadata.nodes();
    let has_none = nodes.iter().any(|node| node.replicas.is_ok())
        && nodes.iter().all(|node| node.backup.is_none());
    has_none.then(|| FindingKind::BackupMissing.about_store(NO_BACKUP))
}

fn holding(writer: &MetaBackup) -> Finding {
    let when = if writer.is_hold_full {
        "are waiting, because that exceeds"
    } else {
        "will wait above"
    };
    let message = format!(
        "{} of old copies are kept until the backup of the metadata has caught up; conversions and transitions \
         {when} {} (backup.max_held_bytes)",
        Size(writer.held_bytes),
        Size(writer.max_held_bytes)
    );
    FindingKind::BackupHolding.about_store(message)
}

/// Returns a finding for each running node that would not continue the backup as the leader.
fn unconfigured(metadata: &MetadataReport) -> Vec<Finding> {
    let nodes = metadata.nodes().iter();
    nodes
        .filter(|node| node.replicas.is_ok() && node.backup.is_none())
        .map(|node| {
            let name = node.name();
            let message =
                format!("there is no backup while {name} leads group 0: give it the master key and the [backup] of the others");
            FindingKind::BackupFailing.about(name, message)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_on_the_disks_causes_a_warning_once_it_is_late_or_weak() {
        let kind = |now_ms: u64, restorable_ms, weak_files| {
            let writer = MetaBackup {
                now_ms,
                restorable_ms,
                weak_files,
                writing_since_ms: 1,
                interval_ms: 10_000,
                ..MetaBackup::default()
            };
            check_disks(&writer, now_ms - restorable_ms)?.kind.known()
        };
        assert_eq!(kind(20_000, 0, 0), None);
        assert_eq!(kind(35_000, 0, 0), Some(FindingKind::BackupMissing));
        assert_eq!(kind(90_000, 60_000, 0), None);
        assert_eq!(kind(90_000, 60_000, 1), Some(FindingKind::BackupFailing));
        assert_eq!(kind(90_000, 45_000, 0), Some(FindingKind::BackupMissing));
    }

    #[test]
    fn old_copies_cause_a_warning_only_while_the_backup_is_not_current() {
        let message = |restorable_ms, is_hold_full| {
            let writer = MetaBackup {
                now_ms: 200_000,
                restorable_ms,
                writing_since_ms: 1,
                held_bytes: 1,
                is_hold_full,
                ..MetaBackup::default()
            };
            let mut found = findings(&MetadataReport::default(), &writer).into_iter();
            let holding = found.find(|finding| finding.kind == FindingKind::BackupHolding);
            holding.map(|finding| finding.message)
        };
        assert_eq!(message(200_000, true), None);
        assert!(message(1, false).unwrap().contains("will wait"));
        assert!(message(0, true).unwrap().contains("are waiting"));
    }
}
