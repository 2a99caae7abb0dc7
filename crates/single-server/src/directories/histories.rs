//! Keeps two histories of one store apart: finds them among the directories, and applies the operator's choice.

use std::cmp::Reverse;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use cairn_admin_api::units::Time;
use cairn_runtime::Mutex;
use cairn_startup::system::paths::canonical;
use cairn_storage::config::Admission;

use super::DISK;
use super::discovery::Contents;
use super::origin::is_late_copy;
use super::roster::{self, Roster};
use crate::replicas::move_aside;

/// Relation of a directory's roster to the one that a server goes on with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The directory has no changes of its own. It may lack some.
    Included,
    /// The directory is from before an operator accepted outdated replicas.
    Superseded,
    /// The directory may have changes of its own, which an operator has given up, or which its original still has.
    GivenUp,
    /// The directory has gone on separately.
    Diverged,
}

/// Times of a history other than the server's, in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fork {
    /// Last time that both histories are known to share.
    parted_ms: Option<u64>,
    /// Last use of the other history.
    used_ms: u64,
}

/// Histories that the directories of a start hold, the likeliest first.
pub(super) struct Histories<'a> {
    found: &'a [Contents],
    sides: Vec<Side<'a>>,
}

/// Newest roster of a history.
#[derive(Clone, Copy)]
struct Side<'a> {
    path: &'a Path,
    roster: &'a Roster,
    /// Whether this machine's witness shows the same state.
    is_own: bool,
}

/// One history in the directories of a stopped server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HistorySide {
    /// Directory with the newest state of the history.
    pub(crate) path: PathBuf,
    /// Time of the last use in milliseconds since 1970.
    pub(crate) used_ms: u64,
    /// Whether this machine's witness shows the same state.
    pub(crate) is_own: bool,
    /// Whether the directories have at least half of the history's replicas.
    pub(crate) suffices: bool,
}

/// Roster of a running server, by which it judges the directories that an operator adds.
#[derive(Debug, Clone, Default)]
pub(super) struct SharedRoster(pub(super) Arc<Mutex<Roster>>);

impl Relation {
    pub(super) fn of(found: &Roster, own: &Roster) -> Self {
        if own.has_given_up(found) {
            return Self::GivenUp;
        }
        let have_revisions = own.lineage.is_settled() && found.lineage.is_settled();
        let is_earlier = own.lineage.continues(&found.lineage)
            || (!have_revisions && is_earlier_by_era(found, own));
        if !is_earlier || found.has_given_up(own) {
            Self::Diverged
        } else if found.era < own.era {
            Self::Superseded
        } else {
            Self::Included
        }
    }

    /// Relates the roster `found` in `directory` to `own`, and also considers whether the files there are a copy. Blocks.
    fn at(directory: &Path, found: &Roster, own: &Roster) -> Self {
        match Self::of(found, own) {
            Self::Diverged if is_late_copy(directory, found, own) => Self::GivenUp,
            relation => relation,
        }
    }
}

/// Compares rosters of which one is from a release without revisions.
fn is_earlier_by_era(found: &Roster, own: &Roster) -> bool {
    if found.lineage.is_copy() || own.lineage.is_copy() {
        return false;
    }
    let has_gone_on = !found.holders.is_empty() && found.holders.is_disjoint(&own.holders);
    // With the same witness, the operator was shown these changes before giving them up.
    found.era == own.era || (found.era < own.era && (!has_gone_on || found.witness == own.witness))
}

impl Fork {
    /// Returns the times of the history in a directory, if it has diverged from `own`. Blocks.
    pub(super) fn find(directory: &Path, own: &Roster) -> Option<Self> {
        let found = Roster::read(directory).filter(|found| found.cluster == own.cluster)?;
        (Relation::at(directory, &found, own) == Relation::Diverged).then(|| Self {
            parted_ms: own.lineage.parted_ms(&found.lineage),
            used_ms: used_ms(directory),
        })
    }

    /// Describes the conflict between the directory `other` and a running server, with the way out.
    pub(crate) fn describe(self, other: &Path, own: &Roster) -> String {
        let present = own.directories.iter().find(|one| one.is_present());
        let own = present.map_or(Path::new("DIR"), |one| &one.path).display();
        let other = other.display();
        let parted = parted(self.parted_ms);
        format!(
            "{other} (last used {}) and {own} (in use now) hold two histories of this store{parted}, so the server leaves \
             {other} untouched: `cairn recover` gives up the changes that only {other} has, and \
             `cairn recover --keep {other}` gives up the server's",
            Time(self.used_ms)
        )
    }
}

impl<'a> Histories<'a> {
    /// Compares the rosters of the directories with each other, and with the witnesses in `state`. Blocks.
    pub(super) fn among(found: &'a [Contents], state: Option<&Path>) -> Self {
        let cluster = found.iter().find_map(|contents| contents.cluster);
        let cluster = cluster.map(|cluster| cluster.to_string());
        let all = found.iter().filter_map(|contents| {
            let roster = contents.roster.as_ref()?;
            let cluster = cluster.as_ref()?;
            (roster.cluster.is_empty() || roster.cluster == *cluster).then(|| Side {
                path: &contents.directory.path,
                roster,
                is_own: state.is_some_and(|state| is_witnessed(roster, state)),
            })
        });
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|side| Reverse((side.roster.era, side.roster.generation)));
        let mut sides: Vec<Side<'a>> = Vec::new();
        for side in &all {
            if !sides.iter().any(|newer| newer.covers(side)) {
                sides.retain(|older| !side.covers(older));
                sides.push(*side);
            }
        }
        if let [newest] = sides[..] {
            // This machine's directories may have had changes since their last revision, which the newest lack.
            let overtaken = |side: &&Side<'a>| {
                side.is_own
                    && !side.covers(&newest)
                    && !is_late_copy(side.path, side.roster, newest.roster)
            };
            let is_doubtful = |own: &&Side<'a>| {
                let count = all.iter().filter(overtaken).count();
                own.roster.era != newest.roster.era || (!newest.is_own && 2 * count >= all.len())
            };
            sides.extend(all.iter().find(overtaken).filter(is_doubtful));
        }
        sides.sort_by_key(|side| !side.is_own);
        Self { found, sides }
    }

    /// Returns the newest roster of each history.
    pub(super) fn rosters(&self) -> impl Iterator<Item = &'a Roster> {
        self.sides.iter().map(|side| side.roster)
    }

    /// Describes each history. Blocks.
    pub(super) fn describe(&self) -> Vec<HistorySide> {
        let describe = |side: &Side<'_>| HistorySide {
            path: side.path.to_owned(),
            used_ms: used_ms(side.path),
            is_own: side.is_own,
            suffices: self.suffices(side),
        };
        self.sides.iter().map(describe).collect()
    }

    /// Returns the roster to go on with; an empty one for a new store. `kept` is the operator's choice among several
    /// histories. Blocks.
    ///
    /// # Errors
    /// When the operator has to choose, or has chosen a history that cannot go on.
    pub(super) fn choose(&self, kept: Option<&Path>) -> Result<Roster> {
        let [first, others @ ..] = self.sides.as_slice() else {
            return Ok(Roster::default());
        };
        let Some(second) = others.first() else {
            return Ok(first.roster.clone());
        };
        if let Some(kept) = kept {
            return self.keep(&canonical(kept));
        }
        let is_foreign = |other: &Side<'_>| !other.is_own && !other.covers(first);
        ensure!(
            first.is_own && others.iter().all(is_foreign) && self.suffices(first),
            "{}, and nothing was changed: `cairn recover` keeps one history, and gives up the changes that only the other has",
            first.contrast(second)
        );
        Ok(first.roster.clone())
    }

    /// Returns the roster of the history in the directory `kept`, with all other histories given up.
    fn keep(&self, kept: &Path) -> Result<Roster> {
        let named = self.found.iter().find(|one| one.directory.path == kept);
        let named = named.and_then(|one| one.roster.as_ref());
        let name = kept.display();
        let named = named.with_context(|| {
            format!("cannot keep {name}, which is not among the directories of the store")
        })?;
        let includes = |own, found| Relation::of(found, own) == Relation::Included;
        let mut sides = self.sides.clone();
        sides.retain(|side| includes(side.roster, named));
        if sides.len() > 1 {
            sides.retain(|side| includes(named, side.roster));
        }
        let [side] = sides[..] else {
            bail!("{name} is older than both histories: name another directory to keep");
        };
        ensure!(
            self.suffices(&side),
            "the history in {name} has less than half of its copies of the metadata here, and nothing was changed: add \
             its other directories, or keep the other history"
        );
        let mut roster = side.roster.clone();
        for other in self.sides.iter().filter(|other| other.path != side.path) {
            roster.give_up(other.roster);
        }
        Ok(roster)
    }

    /// Whether the directories of a history have at least half of its replicas.
    fn suffices(&self, side: &Side<'_>) -> bool {
        let holders = &side.roster.holders;
        let members = self.found.iter().filter(|one| {
            let replica = one.directory.replica;
            replica.is_some_and(|node| holders.contains(&node))
                && (one.roster.as_ref())
                    .is_none_or(|found| Relation::of(found, side.roster) != Relation::Diverged)
        });
        2 * members.count() >= holders.len()
    }
}

impl Side<'_> {
    /// Whether the other side's directories can join this history. Blocks.
    fn covers(&self, other: &Self) -> bool {
        Relation::at(other.path, other.roster, self.roster) != Relation::Diverged
    }

    /// Describes this history and `other`, for an operator who has to choose. Blocks.
    fn contrast(&self, other: &Self) -> String {
        format!(
            "{} (last used {}) and {} (last used {}) hold two histories of this store{}",
            self.path.display(),
            Time(used_ms(self.path)),
            other.path.display(),
            Time(used_ms(other.path)),
            parted(self.roster.lineage.parted_ms(&other.roster.lineage))
        )
    }
}

impl Admission for SharedRoster {
    fn admit(&self, directory: &Path, is_dry_run: bool) -> io::Result<()> {
        let own = self.0.lock().clone();
        if let Some(fork) = Fork::find(directory, &own) {
            return Err(io::Error::other(format!(
                "{}; the directory must be among the server's for that",
                fork.describe(directory, &own)
            )));
        }
        if is_dry_run {
            return Ok(());
        }
        set_given_up_aside(directory, &own)
    }
}

/// Checks the directories of a stopped server. Blocks.
///
/// # Errors
/// When they hold several histories of the store.
pub fn check_one_history(paths: &[PathBuf]) -> Result<()> {
    let found: Vec<_> = paths.iter().map(|path| Contents::at(path, false)).collect();
    let histories = Histories::among(&found, None);
    if let [first, second, ..] = histories.sides.as_slice() {
        bail!(
            "{}, and nothing was changed: name only the directories of the one to keep",
            first.contrast(second)
        );
    }
    Ok(())
}

/// Moves everything aside by which a directory of a given-up history would contradict `own`: its replica, its pieces
/// of the metadata's backup, and the epochs that its disk demands of writers. Its shards stay in use. Blocks.
#[expect(
    clippy::disallowed_methods,
    reason = "followed by a sync of the directory"
)]
pub(super) fn set_given_up_aside(directory: &Path, own: &Roster) -> io::Result<()> {
    if !is_given_up(directory, own) {
        return Ok(());
    }
    let disk = directory.join(DISK);
    let meta = directory.join("meta");
    fs::create_dir_all(&meta)?;
    for name in [
        cairn_storage::BACKUP_DIRECTORY,
        cairn_storage::epochs::FILE_NAME,
    ] {
        if disk.join(name).try_exists()? {
            fs::rename(disk.join(name), meta.join(name))?;
            fs::File::open(&disk)?.sync_all()?;
        }
    }
    let aside = move_aside(&meta)?;
    // The roster goes last, so that the next start completes an interrupted move.
    fs::rename(directory.join(roster::FILE), aside.join(roster::FILE))?;
    fs::File::open(directory)?.sync_all()?;
    tracing::warn!(aside = %aside.display(), "set aside a copy of the metadata from another history of the store");
    Ok(())
}

/// Whether a directory has a history of the store that was given up in favour of `own`. Blocks.
pub(super) fn is_given_up(directory: &Path, own: &Roster) -> bool {
    let Some(found) = Roster::read(directory).filter(|found| found.cluster == own.cluster) else {
        return false;
    };
    let replica = cairn_meta::node_of(&directory.join("meta")).ok().flatten();
    match Relation::at(directory, &found, own) {
        Relation::GivenUp => true,
        Relation::Superseded => replica.is_none_or(|node| !own.holders.contains(&node.get())),
        Relation::Included | Relation::Diverged => false,
    }
}

/// Whether this machine's witness shows the same state as a roster. Blocks.
pub(super) fn is_witnessed(roster: &Roster, state: &Path) -> bool {
    roster.read_witness(state).is_some_and(|witness| {
        let includes = |own, found| Relation::of(found, own) == Relation::Included;
        includes(roster, &witness)
            && includes(&witness, roster)
            && (roster.lineage.is_settled() || witness.generation <= roster.generation)
    })
}

/// Returns the time at which a server last wrote the roster in a directory. Blocks.
fn used_ms(directory: &Path) -> u64 {
    let file = fs::metadata(directory.join(roster::FILE));
    file.map_or(0, |file| file.mtime().unsigned_abs().saturating_mul(1000))
}

fn parted(parted_ms: Option<u64>) -> String {
    parted_ms.map_or_else(String::new, |time| {
        format!(", which parted after {}", Time(time))
    })
}
