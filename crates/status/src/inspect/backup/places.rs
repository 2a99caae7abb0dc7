//! Findings about places of the backup that the settings no longer name.

use cairn_admin_api::backup::describe_place;
use cairn_admin_api::printable::quote;
use cairn_admin_api::status::{Finding, FindingKind, STATUS_TIMEOUT, Subject};
use cairn_admin_api::units::Time;
use cairn_census::backup_places::{BackupPlaces, KnownPlace};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, WorkRecords};
use cairn_config::store_wide::Area;

use super::views;
use crate::inspect::metadata::report::MetadataReport;
use crate::inspect::settings::is_comparable;

/// Returns the record of the places; `None` if the root group does not reply in time.
pub async fn read(meta: &MetaClient) -> Option<BackupPlaces> {
    let records = WorkRecords::new(meta.clone());
    let loaded = tokio::time::timeout(STATUS_TIMEOUT, BackupPlaces::load(&records)).await;
    loaded.ok()?.ok()
}

/// Returns the problem of a store whose nodes all run without the destination that it had, although no operator has
/// unset it.
pub fn check_destination(places: &BackupPlaces, metadata: &MetadataReport) -> Option<Finding> {
    let mut running = metadata.nodes().iter().filter(|node| node.replicas.is_ok());
    // A node that has not applied the store's settings yet may be about to get the destination.
    let is_settled = running.clone().next().is_some()
        && running.all(|node| is_comparable(metadata, node, Area::Backup));
    let is_lost = is_settled && views::combine(metadata).is_none();
    places.present.as_ref().filter(|_| is_lost).map(lost)
}

/// Returns that problem, and a warning for each former place or history that keeps deleted objects in the cold tiers.
pub(crate) fn check(
    places: &BackupPlaces,
    layout: &Layout,
    metadata: &MetadataReport,
) -> Vec<Finding> {
    // A quiet store neither backs up nor deletes, and has a warning of its own.
    if layout.controls().is_quiet {
        return Vec::new();
    }
    let mut findings = Vec::from_iter(check_destination(places, metadata));
    findings.extend(check_former(places.clone(), metadata));
    findings
}

/// Keeps the configured destination from counting as a former place before the first look at it.
pub fn assume_destination(places: &mut BackupPlaces, metadata: &MetadataReport) {
    if let Some(full) = views::combine(metadata) {
        places.assume_destination(&full.location);
    }
}

/// Warns of each former place and outlived history if the store has a tier. One that no class is mapped to may still have objects.
fn check_former(mut places: BackupPlaces, metadata: &MetadataReport) -> Vec<Finding> {
    let nodes = metadata.nodes().iter();
    let mut settings = nodes.filter_map(|node| node.settings.as_ref());
    if settings.all(|view| view.tiers.is_empty()) {
        return Vec::new();
    }
    assume_destination(&mut places, metadata);
    let mut findings: Vec<_> = places.former.iter().map(holding).collect();
    let retention_ms = views::combine(metadata).and_then(|full| full.retention_ms);
    if let Some((place, retention_ms)) = places.present.as_ref().zip(retention_ms) {
        findings.extend(check_histories(place, retention_ms));
    }
    findings
}

/// Warns of each other history whose points are all older than the retention, counted from the place's newest point.
fn check_histories(place: &KnownPlace, retention_ms: u64) -> impl Iterator<Item = Finding> {
    let histories = place.other_histories.iter();
    let outlived = histories
        .filter(move |(_, newest)| newest.saturating_add(retention_ms) < place.newest_point);
    outlived.map(|(folder, newest)| {
        let path = format!("{}/{folder}", place.location);
        let cause = format!(
            "deleted objects stay in the cold tiers for the points of an earlier history, which end at {} and never \
             expire",
            Time(*newest)
        );
        let cure = format!(
            "when neither you nor a copy of the store needs those points, and no lock holds them, delete the folder {path}"
        );
        FindingKind::BackupHolding
            .about(Subject::Place(path), cause)
            .cure(cure)
    })
}

fn lost(place: &KnownPlace) -> Finding {
    let location = &place.location;
    let cause = format!(
        "the store has backed up to {location}, but now runs without backup.destination, so it makes no backups of \
         its objects, and deletes nothing from cold tiers"
    );
    FindingKind::BackupMisconfigured
        .about(Subject::Place(location.clone()), cause)
        .cure(
            "bring back the variable or the line that named it, or set it with `cairn admin config set`; if no \
             backup is needed, run `cairn admin config unset backup.destination`",
        )
}

fn holding(place: &KnownPlace) -> Finding {
    let cause = format!(
        "deleted objects stay in the cold tiers for a former place of the backup, with {}",
        describe_place(place)
    );
    let location = &place.location;
    let command = format!("cairn admin backup forget --place {}", quote(location));
    FindingKind::BackupHolding
        .about(Subject::Place(location.clone()), cause)
        .cure_with("when you no longer need that backup, give it up", command)
}

#[cfg(test)]
mod tests {
    use cairn_admin_api::status::BackupView;
    use cairn_settings::SettingsView;

    use super::*;
    use crate::inspect::metadata::report::MetaNodeReport;
    use crate::inspect::metadata::report::example::report;

    #[test]
    fn former_place_is_a_warning_with_any_tier_unless_it_is_the_unseen_destination() {
        let mut places = BackupPlaces::default();
        places.former.push(KnownPlace {
            is_outdated: true,
            ..KnownPlace::at("/a")
        });
        for (tier, location, count) in [(None, "/b", 0), (Some("c"), "/b", 1), (Some("c"), "/a", 0)]
        {
            let node = MetaNodeReport {
                settings: Some(SettingsView {
                    tiers: Vec::from_iter(tier.map(str::to_owned)),
                    ..SettingsView::default()
                }),
                full_backup: Some(BackupView {
                    location: location.to_owned(),
                    ..BackupView::default()
                }),
                ..report(1, None)
            };
            let findings = check_former(places.clone(), &MetadataReport::new(vec![node]));
            assert_eq!(findings.len(), count, "{tier:?} {location}");
        }
    }

    #[test]
    fn earlier_history_is_a_warning_once_the_retention_has_passed_its_last_point() {
        let place = KnownPlace {
            newest_point: 100,
            other_histories: [("old".to_owned(), 10), ("recent".to_owned(), 80)].into(),
            ..KnownPlace::at("/a")
        };
        let findings: Vec<_> = check_histories(&place, 30).collect();
        assert_eq!(findings.len(), 1);
        assert!(findings[0].message.contains("/a/old"), "{findings:?}");
    }

    #[test]
    fn lost_destination_is_a_problem_until_it_is_back_or_unwanted() {
        let is_problem = |places: &BackupPlaces, full_backup| {
            let node = MetaNodeReport {
                replicas: Ok(Vec::new()),
                full_backup,
                ..report(1, None)
            };
            let finding = check_destination(places, &MetadataReport::new(vec![node]));
            finding.is_some_and(|finding| !finding.warning)
        };
        let mut places = BackupPlaces::default();
        assert!(!is_problem(&places, None));
        places.present = Some(KnownPlace::at("/a"));
        assert!(is_problem(&places, None));
        assert!(!is_problem(&places, Some(BackupView::default())));
        places.leave();
        assert!(!is_problem(&places, None));
    }
}
