//! Findings about the backup of everything. Does no I/O.

use cairn_admin_api::status::{
    ClusterStatus, Finding, FindingKind, FullBackup, ServerStatus, Subject,
};
use cairn_admin_api::units::{Seconds, Size, Time, counted, listed, span};

/// Time in milliseconds by which a backup may be later than two intervals.
const GRACE_MS: u64 = 60 * 60 * 1000;

/// Time in milliseconds before which a full place is announced.
const FORECAST_MS: u64 = 14 * 24 * 60 * 60 * 1000;

const BACKUP_COMMAND: &str = "cairn admin backup now --wait";

const SPACE_CURE: &str = "enlarge the place, delete points with `cairn admin backup forget`, or lower backup.retention or \
                          backup.keep and run `cairn admin backup prune --shorten`";

const SHORTENING_CURE: &str = "enlarge the place, or give the existing points the present, shorter retention with \
                               `cairn admin backup prune --shorten`, which makes enough room";

/// Returns the findings of the status: those of the backup itself, and whether one disk holds all copies.
pub(crate) fn check(status: &ClusterStatus, now_ms: u64) -> Vec<Finding> {
    // Without a node that writes the backup, only its location is known.
    let is_known = |backup: &&FullBackup| backup.node.is_some() || !status.lacks_root_leader();
    let backup = status.full_backup.as_ref().filter(is_known);
    let mut findings = backup.map_or_else(Vec::new, |backup| check_state(backup, now_ms));
    let Some(server) = &status.server else {
        return findings;
    };
    // Where a failure has used up the redundancy, that failure is reported instead.
    let is_degraded =
        server.directories.len() > 1 && status.findings.iter().any(|one| !one.warning);
    let survives = status
        .survives
        .filter(|_| server.mode.advises_full_backup() && !is_degraded);
    findings.extend(survives.and_then(|survives| check_exposure(server, survives.disks)));
    findings
}

/// Returns the findings about the state of the backup.
pub fn check_state(backup: &FullBackup, now_ms: u64) -> Vec<Finding> {
    // A quiet store has a warning of its own.
    if backup.is_quiet {
        return Vec::new();
    }
    let place = &backup.location;
    if let Some(obstacle) = &backup.obstacle {
        let message = format!("the backup at {place} cannot begin: {obstacle}");
        return vec![
            FindingKind::BackupMisconfigured.about(Subject::Place(place.clone()), message),
        ];
    }
    let mut findings = Vec::from_iter(check_point(backup, now_ms));
    findings.extend(check_archived(backup));
    // A defect, and nothing else in these findings, may quote the error of the last attempt.
    let is_reported = |error: &&String| {
        backup
            .defect
            .as_ref()
            .is_some_and(|defect| defect.contains(*error))
    };
    if let Some(error) = backup.error.as_ref().filter(|error| !is_reported(error)) {
        let cause = format!("the backup at {place} has failed: {error}");
        let finding = FindingKind::BackupStale.about(Subject::Place(place.clone()), cause);
        findings.push(if backup.shortening_makes_room {
            finding.cure(SHORTENING_CURE)
        } else if backup.is_full {
            finding.cure(SPACE_CURE)
        } else {
            finding.repeat_cure_with("remove the cause, and make a new backup", BACKUP_COMMAND)
        });
    }
    if let Some(error) = backup.verify_error.as_ref().filter(|_| findings.is_empty()) {
        let cause = format!("the backup at {place} cannot be read back: {error}");
        findings.push(
            FindingKind::BackupFailing
                .about(Subject::Place(place.clone()), cause)
                .cure_with(
                    "check the place, and verify the backup again",
                    "cairn admin backup verify --wait",
                ),
        );
    }
    if findings.is_empty() {
        findings.extend(check_mark(backup));
    }
    findings.extend(check_older_points(backup));
    if let Some(obstacle) = &backup.lock_obstacle {
        let message = match backup.locked_until_ms {
            Some(_) => format!("the backup at {place} is locked, but {obstacle}"),
            None => format!("the backup at {place} is not locked: {obstacle}"),
        };
        let finding = FindingKind::BackupLock.about(Subject::Place(place.clone()), message);
        findings.push(
            finding.repeat_cure_with("remove the cause, and make a new backup", BACKUP_COMMAND),
        );
    }
    findings.extend(check_retention(backup));
    findings.extend(check_space(backup));
    findings
}

/// Warns of a place that is about to be full. Once a backup has failed for that reason, its failure is reported.
fn check_space(backup: &FullBackup) -> Option<Finding> {
    let space = backup.space?;
    let full_in_ms = backup.full_in_ms().filter(|ms| *ms < FORECAST_MS)?;
    if backup.is_unreachable || (backup.is_full && backup.error.is_some()) {
        return None;
    }
    let place = &backup.location;
    let free = Size(backup.free_bytes()?);
    let cause = match full_in_ms {
        0 => format!(
            "the next backup may not fit into {place}: {free} are free, and a backup adds about {}",
            Size(space.backup_bytes)
        ),
        _ => format!(
            "{place} will be full in about {}: {free} are free, and the backups grow by {} a day",
            Seconds(full_in_ms / 1000),
            Size(space.growth_bytes_per_day)
        ),
    };
    let finding = FindingKind::BackupSpace.about(Subject::Place(place.clone()), cause);
    Some(finding.cure(SPACE_CURE))
}

/// Reports files that the bucket lists as usual, but does not hand out.
fn check_archived(backup: &FullBackup) -> Option<Finding> {
    let place = &backup.location;
    let cause = format!(
        "the backup at {place} cannot be restored now, because its bucket has archived files such as {}",
        backup.archived_file.as_ref()?
    );
    let cure = "at the bucket's server, remove the rule that moves files to GLACIER or DEEP_ARCHIVE, and restore them first";
    let finding = FindingKind::BackupStale.about(Subject::Place(place.clone()), cause);
    Some(finding.cure(cure))
}

/// Warns of a mark that cannot be replaced, although backups succeed.
fn check_mark(backup: &FullBackup) -> Option<Finding> {
    let place = &backup.location;
    let cause = format!(
        "the file `mark` at {place} cannot be replaced, so a clone of this store would go unnoticed: {}",
        backup.mark_error.as_ref()?
    );
    let cure =
        "if the bucket has versioning, give it a lifecycle rule that expires noncurrent versions";
    let finding = FindingKind::BackupFailing.about(Subject::Place(place.clone()), cause);
    Some(finding.cure(cure))
}

/// Warns of damage that no new backup can mend.
fn check_older_points(backup: &FullBackup) -> Option<Finding> {
    let place = &backup.location;
    let damaged = &backup.read_back.as_ref()?.damaged_points;
    let cause = format!(
        "{} at {place} cannot be restored completely, the latest from {}",
        counted(damaged.len() as u64, "older backup"),
        Time(*damaged.last()?)
    );
    let cure =
        "check the place's disk, forget those that are no longer listed, and look up the others";
    let finding = FindingKind::BackupDamaged.about(Subject::Place(place.clone()), cause);
    Some(finding.cure_with(cure, "cairn admin backup list"))
}

/// Warns of a retention that keeps no point by itself, so that only the two newest stay.
fn check_retention(backup: &FullBackup) -> Option<Finding> {
    let retention_ms = backup.retention_ms?;
    (retention_ms < backup.interval_ms && backup.keep.is_none()).then(|| {
        let cause = format!(
            "backup.retention ({}) is shorter than backup.full_interval ({}), so only the two newest backups stay",
            Seconds(retention_ms / 1000),
            Seconds(backup.interval_ms / 1000)
        );
        FindingKind::BackupRetention
            .about(Subject::Place(backup.location.clone()), cause)
            .cure("set backup.retention to the time for which backups should stay, such as 30d (m means minutes)")
    })
}

fn check_point(backup: &FullBackup, now_ms: u64) -> Option<Finding> {
    let place = &backup.location;
    let age = backup.restorable_ms.map(|time| now_ms.saturating_sub(time));
    let (kind, cause, cure) = match (&backup.defect, age) {
        (Some(defect), _) if backup.is_key_refused => (
            FindingKind::BackupStale,
            format!("the server of {place} refuses the backup's key: {defect}"),
            "correct backup.access_key and backup.secret_key, or the key's permissions there, and make a new backup",
        ),
        (Some(defect), _) if backup.is_unreachable => (
            FindingKind::BackupStale,
            format!("the backups are gone from {place}, or cannot be reached: {defect}"),
            "bring the place back, and make a new backup",
        ),
        (Some(defect), _) => (
            FindingKind::BackupStale,
            format!("the newest backup at {place} cannot be restored: {defect}"),
            "a new one starts by itself, so wait for it",
        ),
        (None, None) if backup.archived_file.is_some() => return None,
        (None, None) => (
            FindingKind::BackupMissing,
            format!("no backup at {place} is known yet"),
            "wait for the first one",
        ),
        (None, Some(age)) if age > 2 * backup.interval_ms + GRACE_MS => (
            FindingKind::BackupStale,
            format!("the backup at {place} is {} old", span(age)),
            "make a new one",
        ),
        (None, Some(_)) if !backup.unsaved_imports.is_empty() => (
            FindingKind::BackupMissing,
            format!(
                "the backup at {place} is from before the import of {} ended",
                listed(&backup.unsaved_imports)
            ),
            "keep the source until you have made a new backup",
        ),
        // The failure of that backup reports the same, but only until a restart or an election.
        (None, Some(_)) if backup.unreadable_blobs > 0 && backup.error.is_none() => (
            FindingKind::BackupStale,
            format!("the newest backup at {place} lacks objects that could not be read"),
            "restore, delete or give up those that `cairn admin fsck` lists, and make a new backup",
        ),
        (None, Some(_)) => return None,
    };
    Some(
        kind.about(Subject::Place(place.clone()), cause)
            .cure_with(cure, BACKUP_COMMAND),
    )
}

/// Warns if the loss of one disk would leave neither the objects nor a backup of them.
fn check_exposure(server: &ServerStatus, spare_disks: usize) -> Option<Finding> {
    let Some(backup) = &server.backup else {
        let cause = "one failing disk would lose objects, and they have no backup";
        let cure = "set backup.destination to a directory on another disk or to a bucket, with `cairn admin config set`";
        return (spare_disks == 0).then(|| FindingKind::NoBackup.about_store(cause).cure(cure));
    };
    let place = &backup.location;
    let medium = backup.medium.as_ref()?;
    let beside = server
        .directories
        .iter()
        .filter(|one| one.medium().fails_with(medium));
    let beside: Vec<_> = beside.map(|one| one.path.clone()).collect();
    (beside.len() > spare_disks && !backup.is_unreachable).then(|| {
        let message = format!(
            "the backup at {place} is on the same disk as {}, so the loss of that disk would take both the objects and their \
             backup",
            listed(&beside)
        );
        FindingKind::DisksShared.about(Subject::Place(place.clone()), message).cure("set backup.destination to another disk or to a bucket")
    })
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{BackupSpace, DirectoryStatus, ReadBack, example};

    use super::*;

    #[test]
    fn backup_is_not_called_missing_while_no_leader_reports_it() {
        for (leader, is_missing) in [(Some("meta-1"), true), (None, false)] {
            let mut status = example();
            status.server = None;
            status.full_backup = Some(FullBackup::default());
            status.groups[0].group = cairn_types::id::GroupId::ROOT;
            status.groups[0].leader = leader.map(str::to_owned);
            status.findings = check(&status, 0);
            let found = status.has_finding(&[FindingKind::BackupMissing]);
            assert_eq!(found, is_missing, "{leader:?}");
        }
    }

    #[test]
    fn point_that_lacks_blobs_is_one_finding_with_and_without_the_error_of_its_run() {
        let kinds = |unreadable_blobs, error: Option<&str>| -> Vec<_> {
            let backup = FullBackup {
                restorable_ms: Some(1000),
                unreadable_blobs,
                error: error.map(str::to_owned),
                ..FullBackup::default()
            };
            let findings = check_state(&backup, 2000).into_iter();
            findings.filter_map(|one| one.kind.known()).collect()
        };
        assert_eq!(kinds(0, None), []);
        assert_eq!(kinds(1, None), [FindingKind::BackupStale]);
        assert_eq!(kinds(1, Some("unreadable")), [FindingKind::BackupStale]);
    }

    #[test]
    fn each_end_of_protection_has_a_finding() {
        let intact = FullBackup {
            restorable_ms: Some(1000),
            ..FullBackup::default()
        };
        let refused = FullBackup {
            defect: Some("403".to_owned()),
            is_unreachable: true,
            is_key_refused: true,
            ..FullBackup::default()
        };
        let archived = FullBackup {
            archived_file: Some("packs/1".to_owned()),
            ..intact.clone()
        };
        let unmarked = FullBackup {
            mark_error: Some("too many versions".to_owned()),
            ..intact.clone()
        };
        let damaged = FullBackup {
            read_back: Some(ReadBack {
                damaged_points: vec![1, 2],
                ..ReadBack::default()
            }),
            ..intact
        };
        for (backup, kind, text) in [
            (refused, FindingKind::BackupStale, "backup.secret_key"),
            (archived, FindingKind::BackupStale, "restore them first"),
            (unmarked, FindingKind::BackupFailing, "too many versions"),
            (damaged, FindingKind::BackupDamaged, "2 older backups"),
        ] {
            let findings = check_state(&backup, 2000);
            assert_eq!(findings.len(), 1, "{text}");
            assert_eq!(findings[0].kind.known(), Some(kind));
            assert!(findings[0].message.contains(text), "{text}");
        }
    }

    #[test]
    fn cure_for_a_full_place_depends_on_whether_shortening_makes_room() {
        for (shortening_makes_room, expected) in [(true, SHORTENING_CURE), (false, SPACE_CURE)] {
            let backup = FullBackup {
                restorable_ms: Some(1000),
                error: Some("no space".to_owned()),
                is_full: true,
                shortening_makes_room,
                ..FullBackup::default()
            };
            let findings = check_state(&backup, 2000);
            let message = &findings[0].message;
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn retention_below_the_interval_draws_a_warning() {
        for (retention_ms, warns) in [(Some(999), true), (Some(1000), false), (None, false)] {
            let backup = FullBackup {
                interval_ms: 1000,
                retention_ms,
                ..FullBackup::default()
            };
            assert_eq!(check_retention(&backup).is_some(), warns);
        }
    }

    #[test]
    fn place_is_announced_as_full_two_weeks_before_a_backup_no_longer_fits() {
        for (available_bytes, capacity_bytes, growth_bytes_per_day, expected) in [
            (Some(150), None, 10, Some("full in about 5 days")),
            (Some(150), None, 1, None),
            (Some(150), None, 0, None),
            (Some(99), None, 0, Some("may not fit")),
            (None, None, 10, None),
            (None, Some(1200), 10, Some("full in about 10 days")),
            (Some(9999), Some(900), 0, Some("may not fit")),
        ] {
            let space = BackupSpace {
                used_bytes: 1000,
                backup_bytes: 100,
                capacity_bytes,
                growth_bytes_per_day,
                ..BackupSpace::default()
            };
            let backup = FullBackup {
                space: Some(space),
                available_bytes,
                ..FullBackup::default()
            };
            let message = check_space(&backup).map(|finding| finding.message);
            assert_eq!(message.is_some(), expected.is_some(), "{message:?}");
            let message = message.unwrap_or_default();
            assert!(message.contains(expected.unwrap_or_default()), "{message}");
        }
    }

    #[test]
    fn warning_appears_if_one_disk_has_all_copies() {
        let kind = |devices: &[u64], spare_disks, backup_device: Option<u64>| {
            let directory = |device: &u64| DirectoryStatus {
                file_system: Some(*device),
                ..DirectoryStatus::default()
            };
            let server = ServerStatus {
                directories: devices.iter().map(directory).collect(),
                backup: backup_device.map(|device| FullBackup {
                    medium: Some(directory(&device).medium()),
                    ..FullBackup::default()
                }),
                ..ServerStatus::default()
            };
            check_exposure(&server, spare_disks)?.kind.known()
        };
        assert_eq!(kind(&[1], 0, None), Some(FindingKind::NoBackup));
        assert_eq!(kind(&[1], 0, Some(1)), Some(FindingKind::DisksShared));
        assert_eq!(kind(&[1], 0, Some(2)), None);
        assert_eq!(kind(&[1, 2], 1, None), None);
        assert_eq!(kind(&[1, 2], 1, Some(2)), None);
    }
}
