//! Chooses the way that loses least. Does no I/O.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::ffi::OsString;
use std::path::PathBuf;

use cairn_cli::arguments::RecoverArguments;
use cairn_startup::system::paths::canonical;

use super::facts::{CopyHealth, DirectoryState, Facts, MetadataCopy, MetadataState, StoreContents};
use crate::directories::HistorySide;

/// Time in milliseconds by which a backup of everything must be newer than the disks to be proposed instead. Its restore
/// rewrites all objects, which a gain of seconds does not justify.
const BACKUP_LEAD_MS: u64 = 10 * 60 * 1000;

/// Decisions that the operator has made in advance.
#[derive(Debug, Clone, Default)]
pub(super) struct Wishes {
    pub(super) backup: BackupWish,
    /// Directory of `--keep`, without links.
    pub(super) kept: Option<PathBuf>,
    pub(super) is_key_lost: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum BackupWish {
    #[default]
    Unnamed,
    /// `--from`: the operator expects that a backup may be needed.
    Offered,
    /// `--point`.
    Demanded,
}

/// Change after which the server starts. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Way {
    /// A start, which replaces a minority of damaged copies, and gives up any other history.
    Start,
    /// A start with copies that may lack the changes after this time.
    AcceptOutdated(u64),
    /// A salvage of the only copy, in this directory, that loses nothing.
    Salvage(PathBuf),
    /// A restore of the metadata from the copy in this directory.
    RestoreCopy(PathBuf),
    /// A restore of the metadata from its backup on the disks.
    RestoreFromDisks,
    RestoreBackup,
    ContinueRestore,
}

/// Reason why no way is proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    LackingKey,
    /// The service has the key of its store, and the operator has named another one.
    WrongKeyCopy,
    /// Only a backup would help, and none was found.
    NoBackup,
    /// The metadata is there, but the objects lack disks, and no backup was found.
    TooFewDisks,
    /// Only a backup would help, and the one at the place is of another store.
    OtherStore,
    /// A restore would fill directories whose disks may only be unmounted.
    Unmounted,
    /// An unfinished restore would go on in such directories.
    UnmountedInRestore,
}

impl Wishes {
    /// Resolves the links in the path of `--keep`. Blocks.
    pub(super) fn of(arguments: &RecoverArguments) -> Self {
        Self {
            backup: match (&arguments.point, &arguments.from) {
                (Some(_), _) => BackupWish::Demanded,
                (None, Some(_)) => BackupWish::Offered,
                (None, None) => BackupWish::Unnamed,
            },
            kept: arguments.keep.as_deref().map(canonical),
            is_key_lost: arguments.key_is_lost,
        }
    }
}

/// Returns the way that loses least.
pub(super) fn choose(facts: &Facts, wishes: &Wishes) -> Result<Way, Obstacle> {
    if facts.contents == StoreContents::UnfinishedRestore {
        // --from and --point allow nothing here, because the same command is repeated after a reboot.
        if !facts.paths(DirectoryState::Missing).is_empty() {
            return Err(Obstacle::UnmountedInRestore);
        }
        return Ok(Way::ContinueRestore);
    }
    let backup = facts.backup.found();
    if wishes.backup == BackupWish::Demanded {
        let number = backup.ok_or(Obstacle::NoBackup)?.point.number;
        let mut voters = facts.intact_voters().into_iter();
        // The same command is repeated after an interruption.
        if !voters.any(|copy| copy.restored_point == Some(number)) {
            return Ok(Way::RestoreBackup);
        }
    }
    if facts.has_wrong_key_copy {
        return Err(Obstacle::WrongKeyCopy);
    }
    if facts.lacking_key.is_some() && !wishes.is_key_lost {
        return Err(Obstacle::LackingKey);
    }
    let Some((way, state)) = best_on_disks(facts) else {
        return by_backup(facts, wishes);
    };
    if wishes.kept.is_some() {
        return Ok(way);
    }
    if !state.has_enough_disks {
        return backup.map_or(Err(Obstacle::TooFewDisks), |_| by_backup(facts, wishes));
    }
    let is_backup_newer = backup.is_some_and(|backup| {
        !backup.is_of_other_store
            && backup.point.unreadable_blobs == 0
            && backup.point.time_ms > state.until_ms.saturating_add(BACKUP_LEAD_MS)
    });
    if is_backup_newer && !matches!(way, Way::Start | Way::Salvage(_)) {
        return by_backup(facts, wishes);
    }
    Ok(way)
}

/// Whether the result of `choose` may depend on the backup of everything, whose place may be slow or cost money.
pub(super) fn needs_backup(facts: &Facts, wishes: &Wishes) -> bool {
    !matches!(
        choose(facts, wishes),
        Ok(Way::Start | Way::Salvage(_) | Way::ContinueRestore)
            | Err(Obstacle::LackingKey | Obstacle::WrongKeyCopy | Obstacle::UnmountedInRestore)
    )
}

/// Orders several histories, the one to keep first: this machine's, or else the one that was used last.
pub(super) fn rank_histories(histories: &mut [HistorySide]) {
    histories.sort_by_key(|side| Reverse((side.suffices, side.is_own, side.used_ms)));
}

/// Returns the flags of `cairn serve` for the first start after a way.
pub(super) fn start_flags(way: &Way, facts: &Facts, wishes: &Wishes) -> Vec<OsString> {
    let mut flags = Vec::new();
    if matches!(way, Way::RestoreBackup | Way::ContinueRestore) {
        return flags;
    }
    if let Some(side) = facts.histories.first() {
        let mut flag = OsString::from("--accept-outdated=");
        flag.push(wishes.kept.as_deref().unwrap_or(&side.path));
        flags.push(flag);
    } else if !matches!(way, Way::Start | Way::Salvage(_)) {
        // The witness may show changes that the operator has just agreed to lose.
        flags.push("--accept-outdated".into());
    }
    if !facts.new_metadata_directories().is_empty() {
        flags.push("--replace-lost".into());
    }
    flags
}

fn by_backup(facts: &Facts, wishes: &Wishes) -> Result<Way, Obstacle> {
    let backup = facts.backup.found().ok_or(Obstacle::NoBackup)?;
    if backup.is_of_other_store {
        return Err(Obstacle::OtherStore);
    }
    let may_be_unmounted = !facts.paths(DirectoryState::Missing).is_empty();
    if may_be_unmounted && wishes.backup == BackupWish::Unnamed {
        return Err(Obstacle::Unmounted);
    }
    Ok(Way::RestoreBackup)
}

/// Returns the best way that keeps the objects on the disks, with the metadata that it leads to.
fn best_on_disks(facts: &Facts) -> Option<(Way, &MetadataState)> {
    let on_disks = facts.on_disks.found();
    let from_disks = on_disks.map(|state| (Way::RestoreFromDisks, state));
    let is_overtaken =
        |copies: &[&MetadataCopy]| on_disks.is_some_and(|state| is_ahead(state, copies));
    let voters = facts.intact_voters();
    let has_half = 2 * voters.len() >= facts.voter_count() && facts.refusal.is_none();
    let newest_voter = voters.iter().copied().max_by_key(|copy| copy.progress());
    let newest_voter = newest_voter.filter(|_| has_half);
    if let Some(copy) = newest_voter.filter(|_| !facts.is_doubted && !is_overtaken(&voters)) {
        return Some((Way::Start, &copy.state));
    }
    let rank = |copy: &&MetadataCopy| (copy.health != CopyHealth::Holed, copy.progress());
    let Some(best) = facts.copies.iter().max_by_key(rank) else {
        return from_disks;
    };
    if is_overtaken(&[best]) || (best.health == CopyHealth::Holed && on_disks.is_some()) {
        return from_disks;
    }
    if let Some(copy) = newest_voter.filter(|copy| copy.progress() >= best.progress()) {
        return Some((Way::AcceptOutdated(copy.state.until_ms), &copy.state));
    }
    let is_only_voter = best.voters.iter().eq([&best.node]);
    let way = if is_only_voter && best.state.losses.is_empty() {
        Way::Salvage
    } else {
        Way::RestoreCopy
    };
    Some((way(best.directory.clone()), &best.state))
}

/// Whether the backup on the disks has a change that none of the copies has.
fn is_ahead(backup: &MetadataState, copies: &[&MetadataCopy]) -> bool {
    let states = || copies.iter().map(|copy| &copy.state);
    let mut groups = backup.last_indexes.iter().enumerate();
    states().all(|state| state.until_ms < backup.until_ms)
        && groups
            .any(|(group, index)| states().all(|state| state.last_indexes.get(group) < Some(index)))
}
