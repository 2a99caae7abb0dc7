//! Findings about a quiet store, and about the places that it shares with copies of itself. Does no I/O.

use cairn_admin_api::printable::quote;
use cairn_admin_api::status::{ClusterStatus, Finding, FindingKind, Subject};
use cairn_admin_api::units::{Time, counted};
use cairn_census::history::{Cause, History, PlaceObstacle};
use cairn_types::namespace::feed::ConsumerKind;

/// Explanation for the backup of a quiet store.
pub const NO_BACKUP_WHILE_QUIET: &str = "a quiet store writes nothing to the place of its backup: if this is the real one, run `cairn recover --real`";

const PROMOTE_COMMAND: &str = "cairn recover --real";

/// Adds the findings of `history` to all others, and removes those that only follow from them.
pub(crate) fn add(findings: &mut Vec<Finding>, history: &History, is_quiet: bool) {
    for (name, place) in &history.places {
        let Some(obstacle) = place.obstacle else {
            continue;
        };
        let kind = match obstacle {
            // A quiet store does not look at its places, so these may have ended.
            PlaceObstacle::Missing | PlaceObstacle::Noted if is_quiet => continue,
            PlaceObstacle::Missing => FindingKind::PlaceMissing,
            _ if place.promoted_ms == history.promoted_ms => FindingKind::OtherCopy,
            _ => continue,
        };
        let message = obstacle.message(name, place);
        if name == "backup" {
            findings.retain(|finding| !follows_from_unusable_backup(finding));
        }
        let action = if kind == FindingKind::PlaceMissing && place.empty_location.is_some() {
            format!(
                "set the address that has the objects, or copy them; only if they are lost for good, run `cairn admin \
                 accept-place {}`",
                quote(name)
            )
        } else if kind == FindingKind::PlaceMissing {
            format!(
                "mount or restore the place; only if it is meant to be new, run `cairn admin accept-place {}`",
                quote(name)
            )
        } else {
            format!("run `{PROMOTE_COMMAND}` only on the real copy, and stop the one that is not")
        };
        findings.push(kind.about(name, message).repeat_cure(action));
    }
    if is_quiet {
        findings.retain(|finding| !follows_from_quiet(finding));
        let message = format!(
            "the store is quiet, because {}: it expires nothing, and holds back replication, events, imports, cold \
             tiers and backups",
            reason(history)
        );
        let finding = FindingKind::Quiet.about_store(message);
        findings.push(finding.cure_with("if it is the real one, promote it", PROMOTE_COMMAND));
    } else {
        findings.extend(check_inherited(history));
    }
}

/// Warns of each usable tier in which inherited copies wait for their deletion.
fn check_inherited(history: &History) -> impl Iterator<Item = Finding> {
    history.waiting.iter().filter_map(|name| {
        let place = history.places.get(name)?;
        let tier = name.strip_prefix("tiers.")?;
        (place.obstacle.is_none() && !history.has_to_itself(name)).then(|| {
            let cause = format!(
                "deleted objects that were archived before the last promotion stay in the cold tier {tier}, because \
                 another copy of this store may need them"
            );
            FindingKind::TierKeepsSpace.about(name, cause).cure_with(
                format!(
                    "only if no other copy will ever use {} again, confirm that",
                    place.location
                ),
                format!("cairn admin accept-place {}", quote(name)),
            )
        })
    })
}

/// Returns the problem of a quiet store that has taken a client's write, if it holds back a backup or deliveries. A
/// backup is due at once, because a new history has none.
pub(crate) fn check_use(status: &ClusterStatus) -> Option<Finding> {
    let place = status.full_backup.as_ref().map(|backup| &backup.location);
    let mut held = Vec::from_iter(place.map(|place| format!("the backup to {place}")));
    if let Some(pending @ 1..) = status.feeds.map(|feeds| feeds.pending_changes) {
        let changes = counted(pending, "change");
        held.push(format!("{changes} for replication or notifications"));
    }
    (!held.is_empty()).then(|| {
        let message = format!(
            "clients have written to this store, but it is quiet, and holds back {}",
            held.join(" and ")
        );
        FindingKind::QuietInUse.about_store(message).cure_with(
            "if it is a trial, keep the clients away from it; if it is the real one, promote it",
            PROMOTE_COMMAND,
        )
    })
}

/// Whether a finding is about work that a quiet store holds back.
pub fn follows_from_quiet(finding: &Finding) -> bool {
    let is_log = matches!(
        finding.subject,
        Subject::Consumer {
            kind: ConsumerKind::Journal | ConsumerKind::AccessLog,
            ..
        }
    );
    finding.is_among(&[FindingKind::BackupStale, FindingKind::ConsumerLagging])
        || (finding.kind == FindingKind::ConsumerFailing && !is_log)
}

/// Whether a finding is about a backup that fails or is behind. The failing backup on the store's own disks has no
/// subject, and needs no place.
fn follows_from_unusable_backup(finding: &Finding) -> bool {
    finding.kind == FindingKind::BackupStale
        || (finding.kind == FindingKind::BackupFailing && finding.subject != Subject::Store)
}

fn reason(history: &History) -> String {
    let mut places = history.places.values();
    let is_taken_over = places.any(|place| place.obstacle == Some(PlaceObstacle::TakenOver));
    let event = match history.cause {
        _ if is_taken_over => return "another copy was promoted".to_owned(),
        Some(Cause::Restored) => "it was restored",
        Some(Cause::RestoredMetadata) => "its metadata was restored",
        Some(Cause::Salvaged) => "its metadata was salvaged",
        Some(Cause::AcceptedOutdated) => "it went on with outdated disks",
        Some(Cause::Copied) => "it was started from copied directories",
        Some(Cause::PutBack) => {
            "it was started from directories that were put back, or copied without an orderly stop,"
        }
        Some(Cause::Forked) => "it noticed another copy of itself",
        None => return "it may be a copy".to_owned(),
    };
    format!("{event} at {}", Time(history.began_ms))
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::{FeedsSummary, FullBackup, example};
    use cairn_census::history::PlaceRecord;

    use super::*;

    #[test]
    fn use_of_a_quiet_store_is_a_problem_only_if_something_is_held_back() {
        for (has_destination, pending_changes, held) in [
            (false, 0, None),
            (true, 0, Some("holds back the backup to /all:")),
            (false, 2, Some("holds back 2 changes for replication")),
            (true, 1, Some("/all and 1 change for replication")),
        ] {
            let status = ClusterStatus {
                full_backup: has_destination.then(|| FullBackup {
                    location: "/all".to_owned(),
                    ..FullBackup::default()
                }),
                feeds: Some(FeedsSummary {
                    pending_changes,
                    ..FeedsSummary::default()
                }),
                ..example()
            };
            let finding = check_use(&status);
            assert_eq!(finding.is_some(), held.is_some(), "{finding:?}");
            if let Some((finding, held)) = finding.zip(held) {
                assert!(
                    !finding.warning && finding.message.contains(held),
                    "{finding:?}"
                );
            }
        }
    }

    #[test]
    fn inherited_objects_are_a_warning_until_the_tier_is_confirmed_as_exclusive() {
        for (exclusive_ms, count) in [(0, 1), (7, 0)] {
            let place = PlaceRecord {
                exclusive_ms,
                ..PlaceRecord::default()
            };
            let history = History {
                promoted_ms: 7,
                places: [("tiers.cold".to_owned(), place)].into(),
                waiting: ["tiers.cold".to_owned()].into(),
                ..History::default()
            };
            assert_eq!(check_inherited(&history).count(), count);
        }
    }

    #[test]
    fn quiet_replaces_findings_about_held_work_and_a_promotion_ends_those_about_copies() {
        use PlaceObstacle::{Forked, Missing, Noted};
        for (obstacle, promoted_ms, is_quiet, expected) in [
            (None, 0, true, &["quiet"][..]),
            (Some(Forked), 0, true, &["other-copy", "quiet"]),
            (Some(Missing), 0, true, &["quiet"]),
            (Some(Forked), 9, false, &["consumer-lagging"]),
            (Some(Noted), 0, false, &["consumer-lagging", "other-copy"]),
            (
                Some(Missing),
                9,
                false,
                &["consumer-lagging", "place-missing"],
            ),
        ] {
            let place = PlaceRecord {
                obstacle,
                ..PlaceRecord::default()
            };
            let history = History {
                promoted_ms,
                places: [("backup".to_owned(), place)].into(),
                ..History::default()
            };
            let mut findings = vec![FindingKind::ConsumerLagging.about_store("")];
            add(&mut findings, &history, is_quiet);
            let kinds: Vec<_> = findings.iter().map(|one| one.kind.to_string()).collect();
            assert_eq!(kinds, expected, "{obstacle:?}");
        }
    }
}
