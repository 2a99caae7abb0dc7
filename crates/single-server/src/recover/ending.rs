//! The end of every recovery, on a store that runs: lost disks are replaced, and the operator decides whether the store is
//! the real one. All functions block.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin::history::Promotion;
use cairn_admin::restore::RestoreStatus;
use cairn_admin_api::status::{ClusterStatus, ConsumerStatus, DiskStatus, FindingKind};
use cairn_admin_api::units::{Time, counted};
use cairn_census::tiers::TierCounts;
use cairn_runtime::SystemClock;
use cairn_types::namespace::feed::ConsumerKind;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::dialog::{Dialog, Need};
use super::new_disks::is_new_disk;
use super::server::Server;
use super::wording;
use crate::service::admin::LocalAdmin;
use crate::service::checks::shared_disk;

/// Findings that only the operator's decision ends.
const UNDECIDED: [FindingKind; 3] = [
    FindingKind::Quiet,
    FindingKind::OtherCopy,
    FindingKind::CollectorOff,
];

/// Time for which replication may take to catch up, before the collector is left off.
const REPLICATION_TIMEOUT: Duration = Duration::from_mins(1);

/// Interval at which replication is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const PREVIEW: [&str; 4] = ["admin", "promote", "--dry-run", "--json"];

/// Part of the result of `cairn admin fsck`.
#[derive(Deserialize)]
struct Counts {
    versions: u64,
    unreadable_versions: u64,
    #[serde(default)]
    given_up_blobs: u64,
    #[serde(default)]
    tiers: Vec<TierCounts>,
    tiers_error: Option<String>,
}

impl Counts {
    /// Returns the reasons why archived versions may be unreadable although they are not counted as such.
    fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::from_iter(self.tiers_error.clone());
        for counts in &self.tiers {
            let tier = &counts.tier;
            if let Some(error) = &counts.error {
                doubts.push(format!("tier {tier}: {error}"));
            }
            if counts.offline_versions > 0 {
                let versions = counted(counts.offline_versions, "version");
                doubts.push(format!(
                    "tier {tier} has {versions} in its server's own archive"
                ));
            }
        }
        doubts
    }

    fn has_given_up(&self) -> bool {
        self.given_up_blobs > 0 || self.tiers.iter().any(|tier| tier.given_up_versions > 0)
    }
}

/// Ends the recovery of a server on this machine.
pub(super) fn on_server(
    server: &Server<'_>,
    admin: &LocalAdmin,
    dialog: &mut Dialog<'_>,
) -> Result<()> {
    let status = admin.status()?;
    if dialog.is_uneventful() && server.arguments.from.is_some() && !has(&status, &UNDECIDED) {
        dialog.show(wording::UNUSED_BACKUP);
    }
    replace_disks(server, admin, &status, dialog)?;
    settle(admin, &status, dialog)
}

/// Ends the recovery of a cluster, or of a server whose directories are not known.
pub(super) fn without_files(admin: &LocalAdmin, dialog: &mut Dialog<'_>) -> Result<()> {
    let mut status = admin.status().context(
        "found no store that responds. For a stopped server, give this command the directories and options of `cairn \
         serve`. For a cluster, run `cairn-cluster recover`",
    )?;
    if has(&status, &[FindingKind::Restoring]) {
        if dialog.arguments.dry_run {
            dialog.leave_open(
                "The objects are being restored. Without --dry-run, this command waits for that.",
            );
            return Ok(());
        }
        // The count of the objects below shows what the backup has lacked.
        let mut wait = admin.command(&["admin", "restore", "--wait"]);
        wait.stdout(io::stderr()).status()?;
        status = admin.status()?;
    }
    settle(admin, &status, dialog)
}

/// Proposes to replace each lost disk that has a successor.
fn replace_disks(
    server: &Server<'_>,
    admin: &LocalAdmin,
    status: &ClusterStatus,
    dialog: &mut Dialog<'_>,
) -> Result<()> {
    let Some(own) = &status.server else {
        return Ok(());
    };
    let present = own
        .directories
        .iter()
        .filter(|directory| directory.is_present);
    let present: Vec<_> = present
        .map(|directory| Path::new(&directory.path))
        .collect();
    let lost = status
        .disks
        .iter()
        .filter(|disk| !disk.is_in_service() && !disk.is_replaced());
    for disk in lost {
        let name = match own.directory_of(disk.disk) {
            Some(directory) if directory.other_history.is_some() => continue,
            Some(directory) => directory.new_path.as_deref().unwrap_or(&directory.path),
            None => disk.recorded_path.strip_suffix("/disk").unwrap_or_default(),
        };
        let path = Path::new(name);
        let has_successor = |other: &DiskStatus| other.is_in_service() && other.directory == name;
        if name.is_empty() || status.disks.iter().any(has_successor) {
            continue;
        }
        if !is_new_disk(path, &present, server.arguments) {
            request_disk(name, present.contains(&path), dialog);
            continue;
        }
        let others = present.iter().filter(|other| **other != path);
        let sharing = others
            .map(|other| [other.to_path_buf(), path.to_path_buf()])
            .find_map(|pair| shared_disk(&pair));
        let consent = sharing.is_some().then_some("--yes");
        if dialog.propose(wording::replace_disk(path, sharing))? {
            server.create_directory(path)?;
            let old = disk.disk.to_string();
            let mut command = vec!["admin", "disk", "replace", &old, "--path", name, "--json"];
            command.extend(consent);
            admin.query::<IgnoredAny>(&command)?;
            dialog.show("The disk is replaced. `cairn admin repair --wait` follows the rebuild.");
        }
    }
    Ok(())
}

/// Requests the disk of the directory `name`, which is not in service. One that is mounted may work after a restart.
fn request_disk(name: &str, is_mounted: bool, dialog: &mut Dialog<'_>) {
    let needs = &mut dialog.report.needs;
    if is_mounted && !needs.contains(&Need::Restart) {
        needs.push(Need::Restart);
    }
    needs.push(Need::Disk {
        path: name.to_owned(),
    });
    let first = if is_mounted {
        "Restart the server to try it again"
    } else {
        "Mount it again"
    };
    dialog.leave_open(&format!(
        "The disk of {name} is not in service. {first}, or mount an empty one there and repeat this command. For an \
         empty directory without a disk of its own, add --new-disk {name}."
    ));
}

/// Checks the objects of a store that was changed or is quiet, and lets the operator decide whether it is the real one.
fn settle(admin: &LocalAdmin, status: &ClusterStatus, dialog: &mut Dialog<'_>) -> Result<()> {
    let arguments = dialog.arguments;
    let has_changed = dialog.agreed_count() > 0;
    let is_open = has(status, &UNDECIDED);
    if !has_changed && !arguments.real {
        report_findings(status, is_open, dialog);
        if !is_open {
            dialog.report.is_real = Some(true);
            return Ok(());
        }
    }
    let promotion: Promotion = admin.query(&PREVIEW)?;
    let is_open = is_open || promotion.was_quiet || promotion.is_collector_off;
    dialog.report.is_real = Some(!is_open);
    if has_changed || !arguments.real {
        count_objects(admin, dialog);
    }
    if !is_open && has_changed {
        if dialog.is_complete() {
            dialog.show("Recovered.");
        }
        return Ok(());
    }
    let restore: Option<RestoreStatus> = admin.query(&["admin", "restore", "--json"]).ok();
    dialog.show(&effects(
        &promotion,
        restore.and_then(|restore| restore.source).as_deref(),
    ));
    if arguments.dry_run {
        dialog.leave_open("This was not decided.");
    } else if arguments.real || (!arguments.yes && dialog.confirm("Is this now the real store?")?) {
        make_real(admin, &promotion, dialog)?;
    } else {
        dialog.show("Until then, it only serves reads and writes. To decide, repeat this command in a terminal, or add --real.");
    }
    Ok(())
}

/// Reports what this command cannot end. The problems of a store that is undecided leave the exit code alone.
fn report_findings(status: &ClusterStatus, is_undecided: bool, dialog: &mut Dialog<'_>) {
    dialog.report.findings.clone_from(&status.findings);
    let list = |is_warning: bool| {
        let lines = status.findings.iter().filter(|finding| {
            finding.warning == is_warning
                && !finding.is_among(&UNDECIDED)
                && !finding.is_among(&[FindingKind::QuietInUse])
        });
        let lines: Vec<_> = lines.map(|finding| finding.message.as_str()).collect();
        lines.join("\n  ")
    };
    let problems = list(false);
    if !problems.is_empty() {
        let text = format!("The store runs, with these problems:\n  {problems}");
        if is_undecided {
            dialog.show(&text);
        } else {
            dialog.leave_open(&text);
        }
    } else if !is_undecided && dialog.is_uneventful() {
        dialog.show("The store is healthy. There is nothing to recover.");
    }
    let warnings = list(true);
    if !warnings.is_empty() {
        dialog.show(&format!("The status has these warnings:\n  {warnings}"));
    }
}

fn count_objects(admin: &LocalAdmin, dialog: &mut Dialog<'_>) {
    dialog.show("Comparing the metadata with the disks and any cold tiers.");
    match admin.query::<Counts>(&["admin", "fsck", "--limit=1", "--json"]) {
        Ok(counts) => {
            dialog.report.unreadable_versions = Some(counts.unreadable_versions);
            let versions = counted(counts.versions, "version");
            let doubts = counts.doubts();
            if counts.unreadable_versions > 0 {
                dialog.leave_open(&format!(
                    "The data of {} of {versions} is lost. `cairn admin fsck` names them.",
                    counts.unreadable_versions
                ));
            } else if doubts.is_empty() {
                let exception = if counts.has_given_up() {
                    ", except for those that were given up"
                } else {
                    ""
                };
                dialog.show(&format!(
                    "The store has {versions} of objects, and none lacks its data{exception}."
                ));
            }
            for doubt in doubts {
                dialog.leave_open(&format!("Archived objects may be unreadable: {doubt}"));
            }
        }
        Err(error) => dialog.leave_open(&format!("The objects could not be checked: {error:#}")),
    }
}

/// Describes what the real store does. `source` is the place from which the store was last restored.
fn effects(promotion: &Promotion, source: Option<&str>) -> String {
    let mut work = Vec::new();
    work.extend(
        promotion
            .backup
            .iter()
            .map(|place| format!("write backups to {place}, and delete old ones there")),
    );
    let buckets = promotion.lifecycle_buckets.iter();
    work.extend(buckets.map(|name| {
        format!("apply the lifecycle rules of bucket {name}, which may delete objects")
    }));
    work.extend(
        promotion
            .tiers
            .iter()
            .map(|name| format!("write to and delete from the tier {name}")),
    );
    work.extend(
        promotion
            .consumers
            .iter()
            .map(|consumer| format!("go on with the {}", consumer.subject())),
    );
    if promotion.is_collector_off {
        work.push("free any data on the disks that belongs to no object now, for good".to_owned());
    }
    work.push("send alerts, and abort forgotten uploads".to_owned());
    let mut lines = vec![format!(
        "If this is the real store, it will:\n  {}",
        work.join("\n  ")
    )];
    if promotion.is_backup_separate {
        lines.push(
            "It has a backup.destination of its own, so the backups of its original go on."
                .to_owned(),
        );
    } else if let Some(place) = &promotion.backup {
        lines.push(format!(
            "Any other copy that uses {place} then stops its backups. So a trial must not become the real store. To keep \
             it as a store of its own, first run `cairn admin config set backup.destination=PLACE`."
        ));
        if let Some(source) =
            source.filter(|source| !place.starts_with(source.trim_end_matches('/')))
        {
            lines.push(format!(
                "Warning: the store was restored from {source}. If it replaces its original, and its backups belong there now, set backup.destination."
            ));
        }
    }
    lines.extend(promotion.effect_on_shared_tiers());
    if let Some(time_ms) = promotion.original_active_ms {
        lines.push(format!(
            "Warning: the original was in use at {}. If that was on another machine, make sure that it has stopped.",
            Time(time_ms)
        ));
    }
    if let Some(other) = &promotion.displaced {
        lines.push(format!(
            "Warning: {other} is the real one so far, and may have uploads that this one lacks."
        ));
    }
    lines.join("\n")
}

/// Promotes the store, and then switches its collector on.
fn make_real(admin: &LocalAdmin, promotion: &Promotion, dialog: &mut Dialog<'_>) -> Result<()> {
    admin.query::<IgnoredAny>(&["admin", "promote", "--json"])?;
    dialog.report.is_real = Some(true);
    dialog.show("This is now the real store.");
    if !promotion.is_collector_off {
        return Ok(());
    }
    // With the collector on, lifecycle rules delete objects, and do not wait until those are replicated.
    let clock = SystemClock::shared();
    let deadline = clock.monotonic() + REPLICATION_TIMEOUT;
    let is_behind = |consumer: &ConsumerStatus| {
        consumer.kind == ConsumerKind::Replication && consumer.pending_changes > 0
    };
    while admin
        .query::<Promotion>(&PREVIEW)?
        .consumers
        .iter()
        .any(is_behind)
    {
        if clock.monotonic() > deadline {
            dialog.leave_open("Replication is behind, so nothing is deleted yet. Repeat this command when it has caught up.");
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    admin
        .query::<IgnoredAny>(&["admin", "collector", "on", "--json"])
        .map(drop)
}

fn has(status: &ClusterStatus, kinds: &[FindingKind]) -> bool {
    status
        .findings
        .iter()
        .any(|finding| finding.is_among(kinds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tier_that_was_not_compared_is_a_doubt() {
        for (rest, count) in [
            ("", 0),
            (r#", "tiers": [{"tier": "cold"}]"#, 0),
            (r#", "tiers": [{"tier": "cold", "error": "timeout"}]"#, 1),
            (r#", "tiers": [{"tier": "cold", "offline_versions": 1}]"#, 1),
            (r#", "tiers_error": "no leader""#, 1),
        ] {
            let json = format!(r#"{{"versions": 3, "unreadable_versions": 0{rest}}}"#);
            let counts: Counts = serde_json::from_str(&json).unwrap();
            assert_eq!(counts.doubts().len(), count, "{rest}");
        }
    }
}
