//! Notices directories that disappear, return or hang while the server runs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_runtime::threads;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::Directories;
use super::histories::{Fork, set_given_up_aside};
use super::roster::{Directory, Presence, Roster};

/// Time for which the server waits for a directory to store or return a small file.
pub(super) const FILE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for which requests wait for sleeping disks. A hard disk needs up to 15 s, and some enclosures start their
/// disks one after another.
const SPIN_UP_TIMEOUT: Duration = Duration::from_secs(45);

/// Lock for each directory that is held during an access, so that a directory that hangs blocks only one thread.
pub(super) type AccessLocks = BTreeMap<PathBuf, Arc<Mutex<()>>>;

impl Directories {
    /// Updates the presence of the directories by their labels and rosters. Returns those that have come back.
    pub(crate) async fn look_again(&mut self) -> Vec<Directory> {
        let roster = Arc::new(self.roster.clone());
        let is_known = |directory: &Directory| directory.is_watched() && directory.has_label();
        let found = self
            .in_each(is_known, move |directory| look_at(directory, &roster))
            .await;
        let mut returned = Vec::new();
        let listed = self.roster.directories.iter_mut();
        for directory in listed.filter(|directory| is_known(directory)) {
            let Some(found) = found.get(&directory.path) else {
                continue;
            };
            let before = std::mem::replace(directory, found.clone()).presence;
            if !directory.is_present() {
                self.copies.forget(&directory.path);
            }
            let path = directory.path.display();
            match (before, directory.presence) {
                _ if directory.is_removed => {}
                (Presence::Present, Presence::Present)
                | (Presence::Diverged(_), Presence::Diverged(_)) => {}
                (_, Presence::Present) => {
                    tracing::info!(%path, "a directory is back");
                    returned.push(directory.clone());
                }
                (_, Presence::Diverged(_)) => warn_of_other_history(directory),
                (Presence::Present, _) => tracing::warn!(%path, "a directory is missing"),
                _ => {}
            }
        }
        returned
    }

    /// Whether an access to a directory has timed out, and has still not ended.
    pub(crate) fn hangs(&self, directory: &Directory) -> bool {
        let lock = self.locks.get(&directory.path);
        lock.is_some_and(|lock| lock.try_lock().is_err())
    }

    /// Writes to all present directories at the same time, and waits until their disks have responded.
    pub(crate) async fn spin_up(&mut self) {
        self.in_each_within(SPIN_UP_TIMEOUT, Directory::is_present, rewrite_roster)
            .await;
    }

    /// Runs blocking `work` for the selected directories at the same time. Returns the results that arrive in time.
    pub(crate) async fn in_each<T: Send + 'static>(
        &mut self,
        is_selected: impl Fn(&Directory) -> bool,
        work: impl Fn(&Directory) -> Option<T> + Clone + Send + 'static,
    ) -> BTreeMap<PathBuf, T> {
        self.in_each_within(FILE_TIMEOUT, is_selected, work).await
    }

    async fn in_each_within<T: Send + 'static>(
        &mut self,
        timeout: Duration,
        is_selected: impl Fn(&Directory) -> bool,
        work: impl Fn(&Directory) -> Option<T> + Clone + Send + 'static,
    ) -> BTreeMap<PathBuf, T> {
        let mut jobs = Vec::new();
        for directory in self
            .roster
            .directories
            .iter()
            .filter(|directory| is_selected(directory))
        {
            let lock = Arc::clone(self.locks.entry(directory.path.clone()).or_default());
            let directory = directory.clone();
            let work = work.clone();
            let job = threads::spawn_blocking(move || {
                let _guard = lock.try_lock().ok()?;
                work(&directory).map(|result| (directory.path, result))
            });
            jobs.push(tokio::time::timeout(timeout, job));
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

/// Writes a directory's copy of the roster again, unless its medium has been exchanged. Blocks.
fn rewrite_roster(listed: &Directory) -> Option<()> {
    listed
        .read_again()
        .filter(|found| found.is_same_as(listed))?;
    Roster::read(&listed.path)?.write(&listed.path).ok()
}

pub(super) fn warn_of_other_history(directory: &Directory) {
    tracing::warn!(path = %directory.path.display(), "a directory holds another history of this store, and is left untouched: see `cairn admin status`");
}

/// Returns a directory's entry as it is now; `None` if the directory cannot be read. Blocks.
fn look_at(listed: &Directory, roster: &Roster) -> Option<Directory> {
    let with = |presence, directory| Directory {
        presence,
        ..directory
    };
    let found = listed.read_again()?;
    if !found.is_same_as(listed) {
        return Some(with(Presence::Missing, listed.clone()));
    }
    let is_unchanged = listed.is_present() && found.inode.is_some() && found.inode == listed.inode;
    if !is_unchanged && let Some(fork) = Fork::find(&listed.path, roster) {
        return Some(with(Presence::Diverged(fork), listed.clone()));
    }
    let mut found = with(Presence::Present, found);
    if !listed.is_present() {
        listed.wait_for_medium();
        set_given_up_aside(&listed.path, roster).ok()?;
        found = found.read_again()?;
    }
    // A directory whose label is lost is still known by its replica.
    found.disk.clone_from(&listed.disk);
    Some(found)
}
