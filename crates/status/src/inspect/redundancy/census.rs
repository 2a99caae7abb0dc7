//! State and problems of the data's redundancy: the last census, repair and moves.

use std::time::Duration;

use cairn_admin_api::status::{
    CensusStatus, ClusterStatus, DiskStatus, Finding, FindingKind, RepairStatus, Subject,
};
use cairn_admin_api::units::counted;
use cairn_census::conversion::{self, Conversion, Conversions, Journal};
use cairn_census::history::History;
use cairn_census::reports::{CENSUS_RECORD, REPAIR_RECORD};
use cairn_census::restore::RestoreState;
use cairn_census::tiers::TierState;
use cairn_census::{Census, RepairReport};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{MetaClient, QueryError, WorkRecords};
use cairn_types::cluster::DiskHealth;
use cairn_types::id::DiskId;
use cairn_types::time::Timestamp;

use crate::inspect::backup::gaps;
use crate::inspect::tiers;

/// Time after the start of a process in which it does not report that there is no census yet.
const FIRST_CENSUS_GRACE: Duration = Duration::from_mins(1);

/// Age above which a census no longer vouches for the data: one day.
const MAX_CENSUS_AGE_MS: u64 = 24 * 60 * 60 * 1000;

const RESUME_COMMAND: &str = "cairn admin repair resume";

/// Results that the coordinator has published.
#[derive(Debug)]
pub(crate) struct Records {
    pub(crate) census: Option<Census>,
    pub(crate) repair: Option<RepairReport>,
    pub(crate) conversions: Vec<Conversion>,
    pub(crate) journal: Journal,
    pub(crate) tiers: TierState,
}

/// Returns the coordinator's records, the history and the last restore; `None` if the root group has no leader.
pub(crate) async fn read_records(
    meta: &MetaClient,
    is_root_led: bool,
) -> Result<Option<(Records, History, Option<RestoreState>)>, QueryError> {
    if !is_root_led {
        return Ok(None);
    }
    let records = WorkRecords::new(meta.clone());
    let (census, repair, conversions, history, restore, tiers) = futures::try_join!(
        records.get(CENSUS_RECORD),
        records.get(REPAIR_RECORD),
        Conversions::load(&records),
        History::load(&records),
        RestoreState::load(&records),
        TierState::load(&records)
    )?;
    let records = Records {
        census: census.and_then(|record| Census::from_record(&record)),
        repair: repair.and_then(|record| RepairReport::from_record(&record)),
        conversions: conversions.unfinished(),
        journal: conversions.journal,
        tiers,
    };
    Ok(Some((records, history, restore)))
}

/// Adds the finding that the records could not be read, unless the status has a problem already.
pub(crate) fn add_unknown(status: &mut ClusterStatus) {
    if !has_problems(status) {
        let finding = FindingKind::CensusOutdated.about_store("the last census could not be read");
        let cure = "repeat the command; if this lasts, check the load of the disks with metadata";
        status.findings.push(finding.cure(cure));
    }
}

/// Adds the census, the repair, and their findings and those of the cold tiers to a status that has all other findings.
pub(crate) fn add(status: &mut ClusterStatus, layout: &Layout, records: Records, now: Timestamp) {
    if let (Some(census), []) = (&records.census, records.conversions.as_slice())
        && !records
            .journal
            .outdates(census, layout.topology().write_pool)
    {
        status.hints.extend(conversion::offer(layout, census));
    }
    status.conversions = records.conversions;
    if let Some(census) = &records.census {
        excuse_given_up_cells(status, census);
    }
    let is_behind = predates_dead_disk(layout, records.census.as_ref());
    let has_losses = has_known_losses(status);
    let census = records.census.map(|census| CensusStatus {
        is_outdated: is_behind || (has_losses && census.counts.is_whole()),
        age_ms: now.as_millis().saturating_sub(census.started_ms),
        started_ms: census.started_ms,
        finished_ms: census.finished_ms,
        counts: census.counts,
    });
    let report = records.repair.unwrap_or_default().as_of(layout);
    let repair = repair_status(layout, &status.disks, report);
    let short = census.as_ref().filter(|census| !census.counts.is_whole());
    if let Some(census) = short {
        status.findings.extend(check_census(census, &repair));
    } else if is_behind && !has_problems(status) {
        let cause = "a disk was lost after the last census began";
        status
            .findings
            .push(FindingKind::CensusOutdated.about_store(cause).cure_with(
                "wait for the next census, or count now",
                "cairn admin census",
            ));
    }
    status.findings.extend(check_controls(layout, &repair));
    status.census = census;
    status.repair = Some(repair);
    tiers::add(status, &records.tiers);
    if status.full_backup.is_some() {
        gaps::add_compared_tiers(&mut status.not_covered, layout, &records.tiers);
    }
}

/// Warns if the disks hold data that no recent census has counted. `uptime` is that of this process.
pub(crate) fn check_age(status: &ClusterStatus, uptime: Duration) -> Option<Finding> {
    let is_missing = match &status.census {
        Some(census) => census.age_ms > MAX_CENSUS_AGE_MS,
        None => status.repair.is_some() && uptime > FIRST_CENSUS_GRACE,
    };
    let has_data = status.disks.iter().any(|disk| disk.live_bytes > 0);
    let cause = "no census has counted the data within a day, so losses may be unknown";
    (is_missing && has_data).then(|| {
        let finding = FindingKind::CensusMissing.about_store(cause);
        finding.cure_with("count now", "cairn admin census")
    })
}

/// Withdraws the damage of each disk whose damaged cells all belong to blobs that an operator has given up.
fn excuse_given_up_cells(status: &mut ClusterStatus, census: &Census) {
    for disk in &mut status.disks {
        let given_up = census.given_up_cells.get(&disk.disk.to_string());
        if given_up.is_some_and(|cells| disk.damaged_cells <= *cells) {
            disk.damaged_cells = 0;
            let subject = Subject::from(disk.disk);
            status.findings.retain(|finding| {
                finding.kind != FindingKind::DamagedCells || finding.subject != subject
            });
        }
    }
}

fn has_problems(status: &ClusterStatus) -> bool {
    status.findings.iter().any(|finding| !finding.warning)
}

/// Returns whether a disk has failed or gone since the census began.
fn predates_dead_disk(layout: &Layout, census: Option<&Census>) -> bool {
    let topology = layout.topology();
    // With equal epochs, the census has seen every condition, whatever the clocks show.
    if census.is_some_and(|census| census.topology_epoch >= topology.epoch.get()) {
        return false;
    }
    let started_ms = census.map_or(0, |census| census.started_ms);
    topology.maintenance.conditions.iter().any(|condition| {
        matches!(condition.health, DiskHealth::Failed | DiskHealth::Gone)
            && condition.since.as_millis() > started_ms
    })
}

/// Returns whether disks or data groups report that shards are missing now, or may be.
fn has_known_losses(status: &ClusterStatus) -> bool {
    status.blobs_on_unavailable_disks != Some(0)
        || status.has_finding(&[FindingKind::RedundancyUnconfirmed])
        || status.disks.iter().any(|disk| disk.damaged_cells > 0)
        || status.has_degraded_blobs()
}

/// Returns the disks that repair waits for, although no disk in service could take any of their data afterwards.
fn without_spare(layout: &Layout, disks: &[DiskStatus], report: &RepairReport) -> Vec<DiskId> {
    let has_spare = |lost: &DiskStatus| {
        let mut groups = layout.groups_on(lost.disk);
        groups.any(|(group, _)| {
            let mut others = disks
                .iter()
                .filter(|disk| !group.members.contains(&disk.disk));
            others.any(|disk| disk.is_in_service() && disk.class == lost.class)
        })
    };
    let is_awaited = |disk: &&DiskStatus| report.grace_ends_ms.contains_key(&disk.disk.to_string());
    let awaited = disks.iter().filter(is_awaited);
    let stranded = awaited.filter(|disk| layout.is_in_use(disk.disk) && !has_spare(disk));
    stranded.map(|disk| disk.disk).collect()
}

fn repair_status(layout: &Layout, disks: &[DiskStatus], mut report: RepairReport) -> RepairStatus {
    let controls = layout.controls();
    report.open_moves = layout.topology().maintenance.moves.len() as u64;
    let is_running =
        report.pending_bytes > 0 && !controls.is_repair_paused && report.stuck.is_empty();
    RepairStatus {
        seconds_left: report
            .seconds_for(report.pending_bytes)
            .filter(|_| is_running),
        is_paused: controls.is_repair_paused,
        is_rebalancing_paused: controls.is_rebalancing_paused,
        disks_without_spare: without_spare(layout, disks, &report),
        report,
    }
}

fn check_census(census: &CensusStatus, repair: &RepairStatus) -> Vec<Finding> {
    let counts = &census.counts;
    let amount = |versions, parts| match (versions, parts) {
        (_, 0) => counted(versions, "version"),
        (0, _) => format!("{} of open uploads", counted(parts, "part")),
        _ => format!(
            "{} and {} of open uploads",
            counted(versions, "version"),
            counted(parts, "part")
        ),
    };
    let is_all_unreadable = counts.under_replicated_versions == counts.unreadable_versions
        && counts.under_replicated_parts == counts.unreadable_parts;
    let short = amount(
        counts.under_replicated_versions,
        counts.under_replicated_parts,
    );
    let cause = format!("the last census found {short} with less redundancy");
    let finding = FindingKind::UnderReplicated.about_store(cause);
    let mut findings = vec![match repair.report.stuck.first() {
        _ if is_all_unreadable => {
            finding.cure("too little is left for repair, so bring back the disks")
        }
        _ if repair.is_paused => finding.cure_with("resume repair", RESUME_COMMAND),
        Some(obstacle) => finding.cure(&obstacle.advice),
        None if !repair.report.grace_ends_ms.is_empty() => {
            finding.cure("bring back or replace the missing disks")
        }
        None => finding.cure_with(
            "repair rebuilds them by itself, so wait for it",
            "cairn admin repair --wait",
        ),
    }];
    if counts.unreadable_versions + counts.unreadable_parts > 0 {
        let unreadable = amount(counts.unreadable_versions, counts.unreadable_parts);
        let cause = format!("the last census found {unreadable} that cannot be read");
        findings.push(FindingKind::UnreadableVersions.about_store(cause).cure_with(
            "bring back the missing and failed disks, and wipe none; if they are lost for good, list the objects to \
             restore, delete or give up",
            "cairn admin fsck",
        ));
    }
    findings
}

fn check_controls(layout: &Layout, repair: &RepairStatus) -> Vec<Finding> {
    let obstacles = repair.report.stuck.iter();
    let mut findings: Vec<Finding> = obstacles
        .map(|obstacle| {
            FindingKind::RepairStuck
                .about_store(&obstacle.reason)
                .cure(&obstacle.advice)
        })
        .collect();
    if repair.is_paused {
        let cause = "repair is paused, so lost redundancy stays lost";
        let finding = FindingKind::RepairPaused.about_store(cause);
        findings.push(finding.cure_with("resume it", RESUME_COMMAND));
    }
    if layout.controls().is_collector_off {
        let cause = "the collector is off, so orphaned data stays";
        findings.push(FindingKind::CollectorOff.about_store(cause).cure(
            "check with `cairn admin fsck` what it would remove, and then turn it on with `cairn admin collector on`",
        ));
    }
    findings
}

#[cfg(test)]
mod tests {
    use cairn_testkit::topology::empty_topology;
    use cairn_types::cluster::{DiskCondition, Maintenance, Topology};
    use cairn_types::id::Epoch;

    use super::*;

    /// Returns the status at the time 3000 and topology epoch 5, where a disk has been gone since the time 1000.
    fn status_with(census: Option<Census>) -> ClusterStatus {
        let gone = DiskCondition {
            health: DiskHealth::Gone,
            since: Timestamp::from_millis(1000),
            ..DiskCondition::initial(DiskId::new(1))
        };
        let layout = Layout::new(Topology {
            epoch: Epoch::new(5),
            maintenance: Maintenance {
                conditions: vec![gone],
                ..Maintenance::default()
            },
            ..empty_topology()
        });
        let mut status = cairn_admin_api::status::example();
        let records = Records {
            census,
            repair: None,
            conversions: Vec::new(),
            journal: Journal::default(),
            tiers: TierState::default(),
        };
        add(&mut status, &layout, records, Timestamp::from_millis(3000));
        status
    }

    fn kinds(census: Option<Census>) -> Vec<String> {
        status_with(census)
            .findings
            .into_iter()
            .map(|finding| finding.kind.to_string())
            .collect()
    }

    #[test]
    fn data_without_a_recent_census_causes_a_warning() {
        let mut status = cairn_admin_api::status::example();
        let warns = |status: &ClusterStatus, seconds| {
            check_age(status, Duration::from_secs(seconds)).is_some()
        };
        status.repair = Some(RepairStatus {
            report: RepairReport::default(),
            seconds_left: None,
            is_paused: false,
            is_rebalancing_paused: false,
            disks_without_spare: Vec::new(),
        });
        assert!(!warns(&status, 61), "no data");
        status.disks[0].live_bytes = 1;
        assert!(!warns(&status, 59) && warns(&status, 61));
        for (age_ms, is_old) in [(MAX_CENSUS_AGE_MS, false), (MAX_CENSUS_AGE_MS + 1, true)] {
            status.census = Some(CensusStatus {
                counts: cairn_census::reports::Counts::default(),
                started_ms: 0,
                finished_ms: 0,
                age_ms,
                is_outdated: false,
            });
            assert_eq!(warns(&status, 0), is_old);
        }
    }

    #[test]
    fn resumed_census_is_as_old_as_its_first_counts() {
        let resumed = Census {
            started_ms: 500,
            finished_ms: 3000,
            ..Census::default()
        };
        let shown = status_with(Some(resumed)).census.unwrap();
        assert_eq!((shown.age_ms, shown.is_outdated), (2500, true));
    }

    #[test]
    fn whole_census_from_before_a_loss_proves_nothing() {
        let whole = |started_ms, topology_epoch| Census {
            started_ms,
            topology_epoch,
            ..Census::default()
        };
        assert_eq!(kinds(None), ["census-outdated"]);
        assert_eq!(kinds(Some(whole(999, 4))), ["census-outdated"]);
        assert!(kinds(Some(whole(999, 5))).is_empty());
        assert!(kinds(Some(whole(1001, 4))).is_empty());
    }
}
