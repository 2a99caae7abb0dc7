//! Keeps the copies of the roster up to date, and decides by them whether half of the replicas may go on alone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_runtime::{random, threads};
use cairn_types::id::NodeId;
use cairn_types::time::Timestamp;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::Directories;
use super::roster::{Directory, Presence, Roster};
use crate::replicas::move_aside;

/// Time for which the server waits for a directory to store or return a small file.
pub(super) const FILE_TIMEOUT: Duration = Duration::from_secs(10);

/// Copies of the roster that exist.
#[derive(Debug, Default)]
pub(super) struct Copies {
    /// Directory of the witness.
    pub(super) state: Option<PathBuf>,
    /// Whether a witness is kept also while the number of replicas is odd.
    pub(super) always_keeps_witness: bool,
    /// Witness as it was last read or written.
    pub(super) witness: Option<Roster>,
    /// Content of the newest copy.
    pub(super) newest: Vec<u8>,
    /// Generation of the last attempt to write the witness.
    attempted: u64,
    /// Generation of the copy in each directory, if it is known.
    generations: BTreeMap<PathBuf, u64>,
    /// Held during an access to a directory, so that one that hangs blocks only one thread.
    turns: BTreeMap<PathBuf, Arc<Mutex<()>>>,
}

impl Directories {
    /// Whether a start with only half of the directories can find out that they are up to date.
    pub(crate) fn has_witness(&self) -> bool {
        self.copies.witness.is_some()
    }

    /// Keeps this process from writing a witness.
    pub(crate) fn forgo_witness(&mut self) {
        self.copies.state = None;
    }

    /// Checks that the `running` replicas have all changes. `is_half` is set if they are only half of the voters.
    ///
    /// # Errors
    /// When they are or may be outdated, unless the operator accepts that.
    pub(crate) fn check_up_to_date(
        &mut self,
        running: &BTreeSet<NodeId>,
        is_half: bool,
        now: Timestamp,
    ) -> Result<()> {
        let ids: BTreeSet<u64> = running.iter().map(|node| node.get()).collect();
        let Some(doubt) = doubt(&self.roster, self.copies.witness.as_ref(), &ids, is_half) else {
            return Ok(());
        };
        let missing = self
            .missing(running)
            .unwrap_or_else(|| "other directories".to_owned());
        ensure!(
            self.accepts_outdated,
            "{doubt} {missing}: make that available again. If it is lost for good, start once with --accept-outdated, \
             which gives up all changes that only it has"
        );
        tracing::warn!(
            missing,
            "starting with metadata that may be outdated, as requested"
        );
        let newest = self
            .copies
            .witness
            .take()
            .map_or(0, |witness| witness.era)
            .max(self.roster.era);
        (self.roster.era, self.roster.holders) = (now.as_millis().max(newest + 1), ids);
        Ok(())
    }

    /// Records that the next changes reach only the `running` replicas.
    pub(crate) fn narrow_holders(&mut self, running: &BTreeSet<NodeId>) {
        let holders = &mut self.roster.holders;
        holders.retain(|node| running.contains(&NodeId::new(*node)));
        if holders.is_empty() {
            holders.extend(running.iter().map(|node| node.get()));
        }
    }

    /// Stores the roster wherever it is not up to date: first in the directories, then as the witness. A directory
    /// that fails gets it from a later call.
    ///
    /// # Errors
    /// When an outdated witness can be neither replaced nor removed.
    pub(crate) async fn store_roster(&mut self) -> Result<()> {
        if self.memory.is_some() {
            return Ok(());
        }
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
        let (roster, known) = (
            Arc::new(self.roster.clone()),
            self.copies.generations.clone(),
        );
        let is_due =
            |one: &Directory| one.is_present() && known.get(&one.path) != Some(&roster.generation);
        let copy = Arc::clone(&roster);
        let write = move |one: &Directory| {
            // The medium may just have been unmounted.
            one.read_again().filter(|found| found.is_same_as(one))?;
            let is_stored =
                Roster::read(&one.path).is_some_and(|stored| stored.encode() == copy.encode());
            (is_stored || copy.write(&one.path).is_ok()).then_some(copy.generation)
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
        let (name, generation) = (state.display().to_string(), roster.generation);
        let failure = threads::spawn_blocking(move || roster.write_witness(&state)).await?;
        let failure = failure.with_context(|| {
            format!("cannot update the list of disks in {name} (serve.state_directory)")
        })?;
        self.copies.attempted = generation;
        self.copies.witness = failure.is_none().then(|| self.roster.clone());
        if let Some(error) = failure {
            tracing::warn!(directory = name, %error, "failed to write to serve.state_directory: a start with half of the disks will need --accept-outdated");
        }
        Ok(())
    }

    /// Updates the presence of the directories by their labels. Returns those that have come back.
    pub(crate) async fn look_again(&mut self) -> Vec<Directory> {
        let roster = Arc::new(self.roster.clone());
        let read = move |one: &Directory| {
            if !one.is_present() && one.read_again()?.is_same_as(one) {
                one.wait_for_medium();
                set_superseded_aside(one, &roster).ok()?;
            }
            one.read_again()
        };
        let is_known = |one: &Directory| {
            one.presence != Presence::Omitted && (one.disk.is_some() || one.replica.is_some())
        };
        let found = self.in_each(is_known, read).await;
        let mut returned = Vec::new();
        for directory in self
            .roster
            .directories
            .iter_mut()
            .filter(|one| is_known(one))
        {
            let Some(found) = found.get(&directory.path) else {
                continue;
            };
            let (was_present, path) = (directory.is_present(), directory.path.display());
            if found.is_same_as(directory) {
                (directory.presence, directory.replica) = (Presence::Present, found.replica);
                if !was_present && !directory.is_removed {
                    tracing::info!(%path, "a directory is back");
                    returned.push(directory.clone());
                }
            } else {
                directory.presence = Presence::Missing;
                self.copies.generations.remove(&directory.path);
                if was_present && !directory.is_removed {
                    tracing::warn!(%path, "a directory has disappeared");
                }
            }
        }
        returned
    }

    /// Writes the copy of the roster in each directory with a replica again, so that a medium that hangs is noticed.
    pub(crate) async fn probe(&mut self) {
        let has_replica = |one: &Directory| one.is_present() && one.replica.is_some();
        let rewrite = |one: &Directory| Roster::read(&one.path)?.write(&one.path).ok();
        self.in_each(has_replica, rewrite).await;
    }

    /// Whether an access to a directory has timed out, and has still not ended.
    pub(crate) fn hangs(&self, directory: &Directory) -> bool {
        let turn = self.copies.turns.get(&directory.path);
        turn.is_some_and(|turn| turn.try_lock().is_err())
    }

    /// Runs blocking `work` for the selected directories at the same time. Returns the results that arrive in time.
    pub(crate) async fn in_each<T: Send + 'static>(
        &mut self,
        is_selected: impl Fn(&Directory) -> bool,
        work: impl Fn(&Directory) -> Option<T> + Clone + Send + 'static,
    ) -> BTreeMap<PathBuf, T> {
        let mut jobs = Vec::new();
        for directory in self
            .roster
            .directories
            .iter()
            .filter(|one| is_selected(one))
        {
            let turn = Arc::clone(self.copies.turns.entry(directory.path.clone()).or_default());
            let (directory, work) = (directory.clone(), work.clone());
            let job = threads::spawn_blocking(move || {
                let _turn = turn.try_lock().ok()?;
                work(&directory).map(|result| (directory.path, result))
            });
            jobs.push(tokio::time::timeout(FILE_TIMEOUT, job));
        }
        join_all(jobs)
            .await
            .into_iter()
            .flatten()
            .flatten()
            .flatten()
            .collect()
    }
}

/// Moves a replica aside that was away when an operator accepted outdated ones. Blocks.
pub(super) fn set_superseded_aside(directory: &Directory, roster: &Roster) -> Result<()> {
    let meta = directory.meta_path();
    let is_of_earlier_era = Roster::read(&directory.path)
        .is_some_and(|own| own.cluster == roster.cluster && own.era < roster.era);
    let is_holder = directory
        .replica
        .is_some_and(|node| roster.holders.contains(&node));
    if is_of_earlier_era && !is_holder && meta.exists() {
        let aside =
            move_aside(&meta).with_context(|| format!("cannot move {} aside", meta.display()))?;
        tracing::warn!(aside = %aside.display(), "set aside a copy of the metadata that --accept-outdated has given up");
    }
    Ok(())
}

/// Returns the reason to doubt that the `running` replicas have all changes, worded to precede the missing directories.
fn doubt(
    roster: &Roster,
    witness: Option<&Roster>,
    running: &BTreeSet<u64>,
    is_half: bool,
) -> Option<&'static str> {
    let excludes =
        |copy: &Roster| is_half && !copy.holders.is_empty() && copy.holders.is_disjoint(running);
    if excludes(roster)
        || witness.is_some_and(|witness| witness.era > roster.era || excludes(witness))
    {
        return Some(
            "the metadata in these directories is outdated, because the server went on without them on",
        );
    }
    // A majority shares a directory with any half that has gone on alone, and so has the roster of that half.
    let known = || {
        roster
            .directories
            .iter()
            .filter(|one| !one.is_removed && (one.disk.is_some() || one.replica.is_some()))
    };
    let is_majority = 2 * known().filter(|one| one.is_present()).count() > known().count();
    let has_gone_on = !roster.holders.is_empty() && roster.holders.is_subset(running);
    (is_half && witness.is_none() && !is_majority && !has_gone_on).then_some(
        "serve.state_directory has no record of this store, so the server may have gone on without these directories on",
    )
}
