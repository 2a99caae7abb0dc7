//! Describes what has happened, what a way does, and what it loses. Does no I/O.

use std::path::Path;

use cairn_admin_api::units::{Size, Time, objects_or_parts};
use cairn_backup::restore::REPLACED_FOLDER;
use cairn_config::{Keep, Period};

use super::choice::{BackupWish, Obstacle, Way, Wishes};
use super::dialog::{Need, Proposal};
use super::facts::{
    Backup, CopyHealth, DirectoryState, Facts, Lookup, MetadataState, StoreContents,
};

/// Note for an operator who has named a backup that is not needed.
pub(super) const UNUSED_BACKUP: &str =
    "The backup is not used. To restore it in place of this store, add --point latest.";

const KEEP_OLD_COPIES: &str =
    "Move the other copies aside. The server then copies the metadata anew.";

/// Proposes a way for a stopped server.
pub(super) fn proposal(way: &Way, facts: &Facts, wishes: &Wishes, is_service: bool) -> Proposal {
    let mut proposal = match way {
        Way::RestoreBackup => restore_backup(facts),
        Way::ContinueRestore => continue_restore(facts),
        _ => on_disks(way, facts, wishes),
    };
    proposal.findings = findings(facts);
    if facts.contents == StoreContents::Store && !proposal.losses.is_empty() {
        for path in facts.paths(DirectoryState::Missing) {
            proposal.warnings.push(format!(
                "If the disk of {} still works, mount it first and repeat this command, which may then lose nothing.",
                path.display()
            ));
        }
    }
    if let Some(file) = &facts.key_target {
        let step = format!("Write your master key to {}.", file.display());
        proposal.steps.push(step);
    }
    proposal.steps.push(if is_service {
        "Start the service.".to_owned()
    } else {
        "Start the server for a check, without clients.".to_owned()
    });
    proposal
}

/// Proposes to stop a service that has these problems.
pub(super) fn stop(reasons: Vec<String>) -> Proposal {
    Proposal {
        findings: reasons,
        ..Proposal::new(
            "stop",
            "Stop the service, and examine its files. A way back that loses anything needs another yes.",
        )
    }
}

/// Proposes to write the master key of a running server to its file.
pub(super) fn save_key(reason: &str) -> Proposal {
    Proposal {
        findings: vec![format!(
            "The server has its master key only in memory, so do not stop it: {reason}."
        )],
        ..Proposal::new("save-key", "Let the server write its key file again.")
    }
}

/// Proposes to use the empty directory `path` in place of a lost disk. `sharing` describes another directory on its disk.
pub(super) fn replace_disk(path: &Path, sharing: Option<String>) -> Proposal {
    let path = path.display();
    let mut losses = vec!["The lost disk is given up, even if it turns up again.".to_owned()];
    losses.extend(sharing.map(|sharing| format!("{sharing}.")));
    Proposal {
        findings: vec![format!("A disk is lost, and {path} is an empty one.")],
        losses,
        ..Proposal::new(
            "replace-disk",
            &format!("Use {path} in its place, and rebuild its data from the other disks."),
        )
    }
}

/// Describes what has happened, and what the operator has to supply.
pub(super) fn obstacle(obstacle: Obstacle, facts: &Facts) -> String {
    let advice = match obstacle {
        Obstacle::LackingKey => {
            "Name your copy of the key with --master-key-file. If there is none anywhere, see --key-is-lost."
        }
        Obstacle::WrongKeyCopy => {
            "Leave out --master-key-file. To restore the backup of another store in place of this one, add --point latest."
        }
        Obstacle::NoBackup => {
            "Mount any disks that are missing. If they are lost, name the backup with --from, and your copy of the \
             master key with --master-key-file."
        }
        Obstacle::TooFewDisks => {
            "Mount the missing disks. If they are lost, name the backup with --from. Without one, --keep DIR goes on \
             with the names of the objects, and with the small ones."
        }
        Obstacle::OtherStore => {
            "That backup is of another store. Correct --from, or add --point to restore it in place of this one."
        }
        Obstacle::UnmountedInRestore => {
            "The missing disks may only be unmounted. Mount them. To go on with an empty directory that has no disk of \
             its own, add --new-disk DIR."
        }
        Obstacle::Unmounted => {
            "The missing disks may only be unmounted. Mount them, or new ones in their place. To restore the backup \
             into the directories as they are, add --point latest."
        }
    };
    format!("{}\n{advice}", findings(facts).join("\n"))
}

/// Returns what the description of an obstacle requires the operator to supply.
pub(super) fn needs(obstacle: Obstacle, facts: &Facts) -> Vec<Need> {
    match obstacle {
        Obstacle::LackingKey => vec![Need::MasterKey],
        Obstacle::WrongKeyCopy => Vec::new(),
        Obstacle::OtherStore => vec![Need::Backup],
        Obstacle::NoBackup | Obstacle::TooFewDisks => {
            let mut all = missing_disks(facts);
            all.push(Need::Backup);
            all
        }
        Obstacle::Unmounted | Obstacle::UnmountedInRestore => missing_disks(facts),
    }
}

/// Returns the disks that may only be unmounted.
pub(super) fn missing_disks(facts: &Facts) -> Vec<Need> {
    let paths = facts.paths(DirectoryState::Missing).into_iter();
    paths
        .map(|path| Need::Disk {
            path: path.display().to_string(),
        })
        .collect()
}

/// Describes what has happened, one sentence each.
fn findings(facts: &Facts) -> Vec<String> {
    let mut lines = match facts.contents {
        StoreContents::Nothing => vec!["The directories hold no store.".to_owned()],
        StoreContents::UnfinishedRestore => vec!["A restore was interrupted.".to_owned()],
        StoreContents::Store => store_findings(facts),
    };
    if facts.contents == StoreContents::UnfinishedRestore {
        for path in facts.paths(DirectoryState::Missing) {
            lines.push(format!("{} is missing.", path.display()));
        }
    }
    if facts.has_wrong_key_copy {
        lines.push(
            "The server has the master key of its present store, and your file has another one."
                .to_owned(),
        );
    } else if let Some(key) = &facts.lacking_key {
        lines.push(format!("The master key {key} is missing."));
    } else if facts.key_target.is_some() {
        lines.push("The server lacks your master key.".to_owned());
    }
    match &facts.backup {
        Lookup::Skipped => {}
        Lookup::Failed(reason) => lines.push(format!("No backup can be used: {reason}")),
        Lookup::Found(backup) => lines.push(format!(
            "The backup at {} has the state of {}.",
            backup.place,
            Time(backup.point.time_ms)
        )),
    }
    lines
}

fn store_findings(facts: &Facts) -> Vec<String> {
    let mut lines = Vec::new();
    for path in facts.paths(DirectoryState::Missing) {
        lines.push(format!("{} is missing.", path.display()));
    }
    for path in facts.paths(DirectoryState::NewDisk) {
        lines.push(format!("{} is an empty disk.", path.display()));
    }
    if let [kept, other, ..] = facts.histories.as_slice() {
        lines.push(format!(
            "{} (last used {}) and {} (last used {}) have gone on apart from each other.",
            kept.path.display(),
            Time(kept.used_ms),
            other.path.display(),
            Time(other.used_ms)
        ));
    }
    lines.extend(metadata_findings(facts));
    lines
}

fn metadata_findings(facts: &Facts) -> Vec<String> {
    let mut lines = Vec::new();
    let damaged = facts
        .copies
        .iter()
        .filter(|copy| copy.health != CopyHealth::Intact);
    for path in damaged.map(|copy| &copy.directory).chain(&facts.unreadable) {
        lines.push(format!("The metadata in {} is damaged.", path.display()));
    }
    let intact = facts.intact_voters().len();
    let newest = facts.newest_copy().map(|copy| &copy.state);
    lines.push(newest.map_or_else(
        || "No copy of the metadata is readable.".to_owned(),
        |state| {
            format!(
                "Intact copies of the metadata: {intact} of {}. The newest readable change is of {}.",
                facts.voter_count(),
                Time(state.until_ms)
            )
        },
    ));
    if facts.is_doubted {
        lines.push("The server may have gone on without these copies.".to_owned());
    }
    lines.extend(
        facts
            .refusal
            .iter()
            .map(|message| format!("The server does not start: {message}")),
    );
    match &facts.on_disks {
        Lookup::Found(state) => lines.push(format!(
            "The disks have a backup of the metadata up to {}.",
            Time(state.until_ms)
        )),
        Lookup::Failed(reason) if 2 * intact <= facts.voter_count() => {
            lines.push(format!(
                "The disks have no usable backup of the metadata: {reason}"
            ));
        }
        Lookup::Failed(_) | Lookup::Skipped => {}
    }
    if newest.is_some_and(|state| !state.has_enough_disks) {
        lines.push("Too few disks are left to read the objects.".to_owned());
    }
    lines
}

/// Proposes a way that keeps the objects on the disks.
fn on_disks(way: &Way, facts: &Facts, wishes: &Wishes) -> Proposal {
    let newest = facts.newest_copy().map(|copy| &copy.state);
    let (mut proposal, state) = match way {
        Way::AcceptOutdated(until_ms) => {
            let step = "Go on with the copies of the metadata that are left.";
            (
                Proposal::new("accept-outdated", step).going_back_to(*until_ms),
                newest,
            )
        }
        Way::Salvage(directory) => {
            let step = format!("Mend the metadata in {}.", directory.display());
            (Proposal::new("salvage", &step), newest)
        }
        Way::RestoreCopy(directory) => {
            let step = format!(
                "Rebuild the metadata from the copy in {}.",
                directory.display()
            );
            let copy = facts
                .copies
                .iter()
                .find(|copy| copy.directory == *directory);
            let state = copy.map(|copy| &copy.state);
            (rebuild("restore-copy", &step, state), state)
        }
        Way::RestoreFromDisks => {
            let step = "Rebuild the metadata from its backup on the disks.";
            let state = facts.on_disks.found();
            (rebuild("restore-metadata", step, state), state)
        }
        Way::Start | Way::RestoreBackup | Way::ContinueRestore => {
            (Proposal::named("start"), newest)
        }
    };
    add_decisions(&mut proposal, state, facts, wishes);
    proposal
}

/// Adds what a way gives up besides the time. `state` is the metadata that it leads to.
fn add_decisions(
    proposal: &mut Proposal,
    state: Option<&MetadataState>,
    facts: &Facts,
    wishes: &Wishes,
) {
    if let Some((kept, others)) = facts.histories.split_first() {
        let kept = kept.path.display();
        proposal.steps.insert(
            0,
            format!("Keep the history in {kept}, and move the other one's metadata aside."),
        );
        proposal.losses.extend(others.iter().map(|other| {
            let other = other.path.display();
            format!("The changes that only {other} has. To keep those instead, add --keep {other}.")
        }));
    }
    if state.is_some_and(|state| !state.has_enough_disks) {
        proposal
            .losses
            .push("The contents of the objects that were on the missing disks.".to_owned());
    }
    for path in facts.new_metadata_directories() {
        proposal.steps.push(format!(
            "Use {} for a copy of the metadata.",
            path.display()
        ));
    }
    if wishes.is_key_lost {
        proposal
            .steps
            .push("Go on with a new master key.".to_owned());
        let loss = "All that the lost key has encrypted: the contents of objects, the users' secret keys and the backups.";
        proposal.losses.push(loss.to_owned());
    }
    let is_restored = facts
        .copies
        .iter()
        .any(|copy| copy.restored_point.is_some());
    if wishes.backup == BackupWish::Offered && !is_restored {
        proposal.warnings.push(UNUSED_BACKUP.to_owned());
    }
}

fn rebuild(way: &'static str, step: &str, state: Option<&MetadataState>) -> Proposal {
    let mut proposal = Proposal::new(way, step);
    proposal.steps.push(KEEP_OLD_COPIES.to_owned());
    if let Some(state) = state {
        proposal = proposal.going_back_to(state.until_ms);
        if state.newer_blobs > 0 {
            let uploads = objects_or_parts(state.newer_blobs as u64);
            proposal
                .losses
                .push(format!("The disks show {uploads} from after that time."));
        }
        proposal
            .losses
            .extend(state.losses.iter().map(|loss| format!("Also, {loss}.")));
    }
    proposal
}

fn continue_restore(facts: &Facts) -> Proposal {
    let mut proposal = Proposal::new("continue-restore", "Go on with the restore.");
    if let Some(until_ms) = facts.restore_until_ms {
        return proposal.going_back_to(until_ms);
    }
    let loss = "Any changes after the time of the backup.";
    proposal.losses.push(loss.to_owned());
    proposal
}

/// Returns the steps by which a restored store takes over the places and the retention of the present one.
fn carried_over(backup: &Backup) -> Vec<String> {
    let replaced = &backup.replaced;
    let mut places = replaced.places.clone().into_others(&backup.place);
    places.retain(|place| !place.is_at(&backup.place));
    let mut steps = Vec::from_iter(places.iter().map(|place| {
        let location = &place.location;
        format!("Remember {location} as a former place of the backup.")
    }));
    let [daily, weekly, monthly] = replaced.kept_periods;
    let keep = Keep {
        daily,
        weekly,
        monthly,
    };
    if let Some(retention_ms) = replaced.retention_ms {
        let retention = Period::from_secs(retention_ms / 1000);
        steps.push(format!("Keep backup.retention at {retention} or more."));
    }
    if keep != Keep::default() {
        steps.push(format!("Keep backup.keep at {keep} or more."));
    }
    steps
}

fn restore_backup(facts: &Facts) -> Proposal {
    let mut proposal = Proposal::named("restore-backup");
    if facts.contents == StoreContents::Store {
        proposal.steps.push(format!(
            "Move the present store to the folder `{REPLACED_FOLDER}` of each directory, where it still takes its space."
        ));
    }
    proposal.warnings.extend(
        facts
            .shared_disk
            .iter()
            .map(|warning| format!("{warning}.")),
    );
    let Some(backup) = facts.backup.found() else {
        return proposal;
    };
    let point = &backup.point;
    let paths = facts
        .directories
        .iter()
        .map(|one| one.path.to_string_lossy());
    proposal.steps.push(format!(
        "Restore {} from the backup into {}.",
        Size(point.len_bytes),
        paths.collect::<Vec<_>>().join(", ")
    ));
    proposal.steps.extend(carried_over(backup));
    proposal = proposal.going_back_to(point.time_ms);
    if backup.is_of_other_store {
        proposal
            .losses
            .push("The present store, which is another one than that of the backup.".to_owned());
    }
    if point.unreadable_blobs > 0 {
        let lacking = objects_or_parts(point.unreadable_blobs);
        proposal.losses.push(format!(
            "The backup lacks {lacking}. An earlier one from --list may be complete."
        ));
    }
    proposal
        .losses
        .extend(point.lacks.iter().map(|lack| format!("The backup {lack}.")));
    proposal
}
