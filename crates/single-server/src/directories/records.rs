//! Keeps the copies of the roster up to date, and decides by them whether half of the replicas may go on alone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use cairn_config::Config;
use cairn_runtime::{SystemClock, random, threads};
use cairn_storage::config::Admission;
use cairn_types::id::NodeId;
use cairn_types::mode::Mode;
use cairn_types::time::Timestamp;

use super::Directories;
use super::discovery::Contents;
use super::doubt::{Doubt, is_old_copy, partial_copy};
use super::histories::{Fork, SharedRoster};
use super::origin;
use super::presence::FILE_TIMEOUT;
use super::roster::{Directory, NewHistory, Roster};

/// Copies of the roster that exist.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Copies {
    /// Directory of the witness.
    state: Option<PathBuf>,
    /// Whether a witness is kept also while the number of replicas is odd.
    always_keeps_witness: bool,
    /// Witness as it was last read or written.
    witness: Option<Roster>,
    /// Content of the newest copy.
    newest: Vec<u8>,
    /// Roster as it was last stored.
    shared: SharedRoster,
    /// Whether a directory is at another path than the roster had.
    has_moved: bool,
    /// Whether the next revision is the first of a copied store.
    is_new_copy: bool,
    /// Whether the directories are where the store has run before, so that they are no trial beside it.
    is_in_usual_place: bool,
    /// Participants at the last revision; `None` if a revision is due even without a change of participants.
    last_revision: Option<Participants>,
    /// Generation of the last attempt to write the witness.
    attempted: u64,
    /// Generation of the copy in each directory, if it is known.
    generations: BTreeMap<PathBuf, u64>,
}

/// Parts of a store that receive its changes.
#[derive(Debug, PartialEq, Eq)]
struct Participants {
    /// Path and disk of each present directory.
    directories: Vec<(PathBuf, Option<String>)>,
    holders: BTreeSet<u64>,
}

impl Copies {
    /// Reads the witness of the roster that a start has chosen, and finds out whether the store is a copy. Blocks.
    pub(super) fn new(config: &Config, roster: &mut Roster, found: &[Contents]) -> Self {
        let state = config.state_directory();
        let has_moved = origin::has_moved(roster, found);
        let is_copy = origin::are_copies(roster, found, state.as_deref());
        let witness = state.as_ref().and_then(|state| roster.read_witness(state));
        let is_in_usual_place = match (&state, &witness) {
            (Some(state), _) if is_copy => origin::are_in_usual_place(roster, found, state),
            (_, Some(witness)) => !origin::has_moved(witness, found),
            (_, None) => false,
        };
        // A witness does not count if it has missed a revision, or if it describes the original in another place.
        let witness = witness.filter(|witness| {
            let is_behind = roster.lineage.is_settled()
                && !witness.lineage.continues(&roster.lineage)
                && (!witness.lineage.is_settled() || roster.lineage.continues(&witness.lineage));
            !(is_behind || (is_copy && has_moved))
        });
        let copies = Self {
            state,
            always_keeps_witness: config.mode().relies_on_witness() || roster.witness != 0,
            newest: roster.encode(),
            has_moved,
            is_new_copy: is_copy,
            is_in_usual_place,
            witness,
            ..Self::default()
        };
        if copies.witness.is_none() {
            roster.witness = 0;
        }
        roster.is_stopped = false;
        let witnessed = copies
            .witness
            .as_ref()
            .map_or(0, |witness| witness.generation);
        roster.generation = roster.generation.max(witnessed);
        copies
    }

    /// Forgets the copy in a directory that is away, so that it is stored again when the directory returns.
    pub(super) fn forget(&mut self, directory: &Path) {
        self.generations.remove(directory);
    }
}

impl Directories {
    /// Separates the store from its original, if its directories are copies or have all been put back to an older state.
    pub(super) fn separate_copy(&mut self, mode: Mode) {
        let is_whole = self.expected().all(Directory::is_present);
        let is_put_back = |witness: &mut Roster| is_whole && is_old_copy(&self.roster, witness);
        self.copies.is_new_copy |= self.copies.witness.take_if(is_put_back).is_some();
        if self.copies.is_new_copy {
            self.roster.witness = 0;
            if mode.gives_copies_own_history() {
                let is_put_back =
                    self.copies.is_in_usual_place && self.roster.due_history.is_none();
                self.roster.due_history = Some(if is_put_back {
                    NewHistory::PutBack
                } else {
                    NewHistory::Copied
                });
            }
        }
    }

    /// Returns the check of the directories that an operator adds.
    pub(crate) fn admission(&self) -> Arc<dyn Admission> {
        Arc::new(self.copies.shared.clone())
    }

    /// Whether a start with only half of the directories can find out that they are up to date.
    pub(crate) fn has_witness(&self) -> bool {
        self.copies.witness.is_some()
    }

    /// Keeps this process from writing a witness.
    pub(crate) fn forgo_witness(&mut self) {
        self.copies.state = None;
    }

    /// Whether a start with the `running` replicas would be refused, because they are or may be outdated.
    pub(crate) fn doubts(&self, running: &BTreeSet<u64>, is_half: bool) -> bool {
        Doubt::find(&self.roster, self.copies.witness.as_ref(), running, is_half).is_some()
    }

    /// Checks that the `running` replicas have all changes. `is_half` is set if they are only half of the voters.
    ///
    /// # Errors
    /// When the replicas are or may be outdated, unless the operator accepts that.
    pub(crate) fn check_up_to_date(
        &mut self,
        running: &BTreeSet<NodeId>,
        is_half: bool,
        now: Timestamp,
    ) -> Result<()> {
        let ids: BTreeSet<u64> = running.iter().map(|node| node.get()).collect();
        let witness = self.copies.witness.as_ref();
        let Some(doubt) = Doubt::find(&self.roster, witness, &ids, is_half) else {
            // The replicas have the changes of all revisions, even if their directories have failed to store some.
            if let Some(witness) = &self.copies.witness
                && witness.lineage.continues(&self.roster.lineage)
                && !self.roster.lineage.continues(&witness.lineage)
                && !self.roster.has_given_up(witness)
            {
                self.roster.lineage.clone_from(&witness.lineage);
            }
            return Ok(());
        };
        let missing = self
            .missing(running)
            .unwrap_or_else(|| "other directories".to_owned());
        if !self.accepts_outdated {
            return Err(doubt.refusal(&missing, self.copies.is_new_copy));
        }
        tracing::warn!(
            missing,
            "starting with metadata that may be outdated, as requested"
        );
        let witness = self.copies.witness.take().unwrap_or_default();
        if self.copies.has_moved {
            // The other directories may be in use on this machine, with that witness.
            self.roster.witness = 0;
        } else {
            self.roster.lineage.give_up(&witness.lineage);
        }
        self.roster.era = now.as_millis().max(witness.era.max(self.roster.era) + 1);
        self.roster.holders = ids;
        self.roster.due_history = Some(NewHistory::AcceptedOutdated);
        self.copies.last_revision = None;
        Ok(())
    }

    /// Fails if the `running` replicas, which are too few, are those of a copy that lacks directories. The usual advice
    /// would send the operator to the directories of the original.
    pub(crate) fn refuse_partial_copy(&self, running: &BTreeSet<NodeId>) -> Result<()> {
        match self.missing(running) {
            Some(missing) if self.copies.is_new_copy => bail!(partial_copy(&missing)),
            _ => Ok(()),
        }
    }

    /// Records that the next changes reach only the `running` replicas.
    pub(crate) fn narrow_holders(&mut self, running: &BTreeSet<NodeId>) {
        let holders = &mut self.roster.holders;
        holders.retain(|node| running.contains(&NodeId::new(*node)));
        if holders.is_empty() {
            holders.extend(running.iter().map(|node| node.get()));
        }
    }

    /// Stores the roster wherever it is not up to date, with a revision if other directories or replicas are in use
    /// now. A directory that fails gets it from a later call.
    ///
    /// # Errors
    /// When an outdated witness can be neither replaced nor removed.
    pub(crate) async fn store_roster(&mut self) -> Result<()> {
        if self.memory.is_some() {
            return Ok(());
        }
        let present = self
            .roster
            .directories
            .iter()
            .filter(|directory| directory.is_present());
        let used = Some(Participants {
            directories: present
                .map(|directory| (directory.path.clone(), directory.disk.clone()))
                .collect(),
            holders: self.roster.holders.clone(),
        });
        if used != self.copies.last_revision {
            let is_copy = std::mem::take(&mut self.copies.is_new_copy);
            let now = SystemClock::shared().now();
            let revision = self.roster.lineage.advance(now, is_copy);
            self.store_copies().await?;
            for directory in &mut self.roster.directories {
                let stored = self.copies.generations.get(&directory.path);
                if directory.is_present() && stored == Some(&self.roster.generation) {
                    directory.revision = Some(revision);
                }
            }
            let received = self
                .roster
                .directories
                .iter()
                .filter_map(|directory| directory.revision);
            self.roster.lineage.settle(&received.collect());
            self.copies.last_revision = used;
        }
        self.store_copies().await
    }

    /// Adds the last revision of a run, by which its end differs from a snapshot that was made during it.
    pub(crate) async fn record_stop(&mut self) {
        self.copies.last_revision = None;
        self.roster.is_stopped = true;
        if let Err(error) = self.store_roster().await {
            tracing::warn!(error = format!("{error:#}"), "failed to record the stop");
        }
    }

    /// Stores the roster first in the directories, then as the witness.
    async fn store_copies(&mut self) -> Result<()> {
        let holders = self.roster.holders.len();
        let needs_witness =
            self.copies.always_keeps_witness || (holders > 0 && holders.is_multiple_of(2));
        if self.roster.witness == 0 && needs_witness {
            self.roster.witness = random::u64().max(1);
        }
        if self.roster.encode() != self.copies.newest {
            self.roster.generation += 1;
            self.copies.newest = self.roster.encode();
        }
        self.copies.shared.0.lock().clone_from(&self.roster);
        let roster = Arc::new(self.roster.clone());
        let known = self.copies.generations.clone();
        let is_due = |directory: &Directory| {
            directory.is_present() && known.get(&directory.path) != Some(&roster.generation)
        };
        let copy = Arc::clone(&roster);
        let write = move |directory: &Directory| {
            // The medium may just have been unmounted or exchanged.
            directory
                .read_again()
                .filter(|found| found.is_same_as(directory))?;
            if Fork::find(&directory.path, &copy).is_some() {
                return None;
            }
            let is_stored = Roster::read(&directory.path)
                .is_some_and(|stored| stored.encode() == copy.encode());
            (is_stored || copy.write(&directory.path).is_ok()).then_some(copy.generation)
        };
        let written = self.in_each(is_due, write).await;
        self.copies.generations.extend(written);
        self.store_witness(roster).await
    }

    async fn store_witness(&mut self, roster: Arc<Roster>) -> Result<()> {
        let is_due = roster.witness != 0 && self.copies.attempted != roster.generation;
        let Some(state) = self.copies.state.clone().filter(|_| is_due) else {
            return Ok(());
        };
        let name = state.display().to_string();
        let generation = roster.generation;
        let failure = threads::spawn_blocking(move || roster.write_witness(&state)).await?;
        let failure = failure.with_context(|| {
            format!("cannot update the list of disks in {name} (serve.state_directory)")
        })?;
        self.copies.attempted = generation;
        self.copies.witness = failure.is_none().then(|| self.roster.clone());
        if let Some(error) = failure {
            tracing::warn!(directory = name, %error, "failed to write to serve.state_directory: a start with half of the disks will need `cairn recover`");
        }
        Ok(())
    }

    /// Writes the copy of the roster in each directory with a replica again, so that a medium that hangs is noticed.
    /// A copy or a witness that has been lost or put back becomes due for `store_roster`.
    pub(crate) async fn probe(&mut self) {
        let has_replica =
            |directory: &Directory| directory.is_present() && directory.replica.is_some();
        let rewrite = |directory: &Directory| match Roster::read(&directory.path) {
            Some(stored) => stored
                .write(&directory.path)
                .ok()
                .map(|()| stored.generation),
            None => Some(0),
        };
        let stored = self.in_each(has_replica, rewrite).await;
        let generations = &mut self.copies.generations;
        generations.retain(|path, known| stored.get(path).is_none_or(|found| *found >= *known));

        let (Some(state), Some(known)) = (self.copies.state.clone(), self.copies.witness.clone())
        else {
            return;
        };
        let is_outdated = threads::spawn_blocking(move || {
            let found = known.read_witness(&state);
            found.is_none_or(|found| found.generation < known.generation)
        });
        if let Ok(Ok(true)) = tokio::time::timeout(FILE_TIMEOUT, is_outdated).await {
            self.copies.attempted = 0;
        }
    }
}
