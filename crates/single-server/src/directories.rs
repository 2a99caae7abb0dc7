//! Directories of a single server.
//!
//! A data directory `D` holds a disk in `D/disk`. Replicas of the metadata are in `D/meta`: in the directories of
//! `serve.meta_directories`, or else in as many data directories as `replica_count` returns.
//!
//! Each directory has a copy of the `roster`, which lists all of them. At a start, `discovery` reads the directories,
//! `histories` chooses among their rosters, `origin` recognizes copied files, and `merging` matches the directories with
//! the roster's entries. `doubt` judges whether the replicas have all changes. While the server runs, `records` stores
//! the roster, and `presence` notices directories that come and go.

mod discovery;
mod doubt;
pub mod ellipsis;
mod histories;
mod lineage;
mod master_key;
mod merging;
mod origin;
mod presence;
mod records;
mod roster;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use cairn_admin_api::Medium;
use cairn_config::Config;
use cairn_meta::{LabelError, identify};
use cairn_runtime::io_fault::is_disk_fault;
use cairn_startup::refusal::RefusalCause;
use cairn_startup::system::paths::canonical;
use cairn_storage::memory::Memory;
use cairn_types::id::{ClusterId, NodeId};
use cairn_types::mode::Mode;

use discovery::Contents;
pub(crate) use discovery::other_store;
use histories::Histories;
pub(crate) use histories::HistorySide;
pub use histories::check_one_history;
pub(crate) use merging::check_apart_from_stores;
use records::Copies;
use roster::Roster;
pub(crate) use roster::{Directory, NewHistory, Presence};

/// Subdirectory that holds the disk.
pub(crate) const DISK: &str = "disk";

/// Directories of a server, with the replicas that they had at its start.
#[derive(Debug, Default)]
pub(crate) struct Directories {
    /// Id of the cluster that the existing replicas belong to; `None` if there are no replicas.
    pub(crate) cluster: Option<ClusterId>,
    /// Existing metadata replicas: node id and path.
    pub(crate) replicas: Vec<(NodeId, PathBuf)>,
    /// Metadata replicas with a damaged or missing label. Their node ids are unknown.
    pub(crate) damaged: Vec<PathBuf>,
    /// Paths at which to create metadata replicas, one for each missing replica.
    pub(crate) vacant: Vec<PathBuf>,
    /// Whether any disk was in use before.
    pub(crate) has_disks: bool,
    /// Memory that holds the object data instead of the disks, if the server runs with `--in-memory`.
    pub(crate) memory: Option<Memory>,
    /// Whether the server runs with `--accept-outdated`.
    pub(crate) accepts_outdated: bool,
    /// Whether this is the start that `cairn recover` makes, whose root keys are valid only for that start.
    pub(crate) is_for_recovery: bool,
    /// Directory that is to hold the only replica, if the server runs with `--hand-over`.
    pub(crate) hand_over: Option<PathBuf>,
    /// All directories, the configured ones first.
    pub(crate) roster: Roster,
    /// New, empty directories of the start that are not used, because known ones are missing.
    left_alone: Vec<Directory>,
    copies: Copies,
    locks: presence::AccessLocks,
}

/// Returns the number of replicas for a number of directories. Half of the replicas may be lost, which is at least
/// as many as any erasure profile for these directories can lose.
pub(crate) const fn replica_count(directory_count: usize) -> usize {
    match directory_count {
        0..=4 => directory_count,
        5..=11 => 5,
        _ => 9,
    }
}

impl Directories {
    /// Creates the new directories, and finds the replicas. Blocks.
    ///
    /// # Errors
    /// When the directories cannot be used, or do not form one store.
    pub(crate) fn prepare(mut self) -> Result<Self> {
        for directory in &self.left_alone {
            tracing::warn!(path = %directory.path.display(), "a new, empty directory is not used, because a known one is missing: see `cairn admin status`");
        }
        for directory in self.roster.directories.clone() {
            let path = directory.path.display();
            if directory.is_removed {
                tracing::info!(%path, "skipped a directory whose disk was removed");
            }
            if matches!(directory.presence, Presence::Diverged(_)) && !directory.is_removed {
                presence::warn_of_other_history(&directory);
            }
            if directory.is_present() {
                fs::create_dir_all(&directory.path)
                    .with_context(|| format!("cannot use the directory {path}"))?;
                discovery::warn_of_foreign_files(&directory);
                histories::set_given_up_aside(&directory.path, &self.roster)
                    .with_context(|| format!("cannot move the metadata in {path} aside"))?;
                self.add_replica(&directory.meta_path())?;
            }
        }
        self.refuse_disks_of_other_stores()?;
        let disk = self.disk_paths().find(|disk| has_entries(disk));
        let has_metadata = self.cluster.is_some() || !self.damaged.is_empty();
        if let (false, Some(disk)) = (has_metadata, &disk) {
            let missing = self.missing(&BTreeSet::new());
            let missing = missing.map(|missing| format!("or restore {missing}"));
            let message = format!(
                "{} holds a disk of a store, but none of the directories holds its metadata: add {}. If the \
                 metadata is lost, run `cairn recover`",
                disk.parent().unwrap_or(disk).display(),
                missing
                    .as_deref()
                    .unwrap_or("the directories that contain `meta`")
            );
            return Err(RefusalCause::Metadata.error(message));
        }
        self.has_disks = disk.is_some();
        let places: Vec<_> = self.for_metadata().map(Directory::meta_path).collect();
        let existing = self
            .replicas
            .iter()
            .map(|(_, dir)| dir)
            .chain(&self.damaged);
        let existing = existing.filter(|dir| places.contains(dir)).count();
        self.vacant.retain(|dir| places.contains(dir));
        self.vacant
            .truncate(replica_count(places.len()).saturating_sub(existing));
        Ok(self)
    }

    /// Reads the directories like `discover_keeping`, for an operator who has chosen no history.
    pub(crate) fn discover(config: &Config) -> Result<Self> {
        Self::discover_keeping(config, None)
    }

    /// Detects what each directory contains, reads the roster and its witness, and changes nothing. If there are several
    /// histories, `kept` is a directory of the one that the operator has chosen. Blocks.
    ///
    /// # Errors
    /// When a directory cannot be used, a known store is not found, or the operator has to choose a history.
    pub(crate) fn discover_keeping(config: &Config, kept: Option<&Path>) -> Result<Self> {
        let state = config.state_directory();
        let replaces_lost = config.storage.replace_lost;
        let mut found = read_all(config, replaces_lost)?;
        let mut roster = Histories::among(&found, state.as_deref()).choose(kept)?;
        discovery::keep_out_other_histories(&mut found, &roster);
        let copies = Copies::new(config, &mut roster, &found);
        let merged = merging::merge(&roster, &found, replaces_lost)?;
        roster.directories = merged.directories;
        let mut directories = Self {
            roster,
            left_alone: merged.left_alone,
            copies,
            ..Self::default()
        };
        directories.separate_copy(config.mode());
        Ok(directories)
    }

    /// Prepares the data directories at `paths` with the default settings and without a witness.
    #[cfg(test)]
    pub(crate) fn at(paths: &[PathBuf]) -> Result<Self> {
        let mut config = Config::default();
        config.set_data_directories(paths.to_vec());
        config.storage.replace_lost = true;
        let mut directories = Self::discover(&config)?.prepare()?;
        directories.forgo_witness();
        Ok(directories)
    }

    /// Whether the directories hold no store yet.
    pub(crate) fn are_new(&self) -> bool {
        self.cluster.is_none() && !self.has_disks
    }

    /// Records that this start gives up changes for `cairn recover`. Must precede `prepare`, after which nothing shows
    /// the other history any more. Blocks.
    pub(crate) fn record_giving_up(&mut self) {
        self.roster.must_stop_collector = true;
        for directory in self.of_own_history() {
            if let Some(mut stored) = Roster::read(&directory.path) {
                stored.must_stop_collector = true;
                // A directory that fails gets it with the next roster.
                let _ = stored.write(&directory.path);
            }
        }
    }

    /// Whether this start gives up changes for `cairn recover`, or follows an interrupted one that did.
    pub(crate) fn recovery_gives_up_changes(&self) -> bool {
        let is_due = self.roster.due_history == Some(NewHistory::AcceptedOutdated);
        self.roster.must_stop_collector || (self.is_for_recovery && is_due)
    }

    /// Returns the present directories, except for those whose history an operator has given up. Blocks.
    pub(crate) fn of_own_history(&self) -> impl Iterator<Item = &Directory> {
        let listed = self.roster.directories.iter();
        listed.filter(|one| one.is_present() && !histories::is_given_up(&one.path, &self.roster))
    }

    /// Returns the directories that the server uses or waits for.
    pub(crate) fn expected(&self) -> impl Iterator<Item = &Directory> {
        self.roster
            .directories
            .iter()
            .filter(|one| one.is_expected())
    }

    /// Returns the expected directories, except for those that may hang or hold another history.
    pub(crate) fn responsive(&self) -> impl Iterator<Item = &Directory> {
        self.expected().filter(|one| one.responds())
    }

    /// Returns the paths of the disks in the responsive directories.
    fn disk_paths(&self) -> impl Iterator<Item = PathBuf> {
        let data = self
            .responsive()
            .filter(|one| !one.is_for_metadata && !self.hangs(one));
        data.map(Directory::disk_path)
    }

    /// Returns the expected directories that are for disks.
    pub(crate) fn data(&self) -> impl Iterator<Item = &Directory> {
        self.expected().filter(|one| !one.is_for_metadata)
    }

    /// Returns the expected directories that may hold replicas.
    pub(crate) fn for_metadata(&self) -> impl Iterator<Item = &Directory> {
        let is_apart = self.expected().any(|one| one.is_for_metadata);
        self.expected()
            .filter(move |one| one.is_for_metadata == is_apart)
    }

    /// Returns the new path that the server was started with instead of an omitted directory, if there is one. Several
    /// are assigned in their order.
    pub(crate) fn new_path_for(&self, omitted: &Directory) -> Option<&Path> {
        let is_like = |other: &&Directory| other.is_for_metadata == omitted.is_for_metadata;
        let is_unused = |new: &&Directory| self.expected().all(|used| used.path != new.path);
        let index = self
            .expected()
            .filter(|listed| listed.presence == Presence::Omitted)
            .filter(is_like)
            .position(|listed| listed.path == omitted.path)?;
        let mut unused = self.left_alone.iter().filter(is_like).filter(is_unused);
        unused.nth(index).map(|new| new.path.as_path())
    }

    /// Returns the directories that are away, or whose replicas are not among `running`, separated by commas.
    pub(crate) fn missing(&self, running: &BTreeSet<NodeId>) -> Option<String> {
        let is_stopped = |node| !running.contains(&NodeId::new(node));
        let used = self.roster.directories.iter().filter(|one| !one.is_removed);
        let missing = used.filter(|one| !one.is_present() || one.replica.is_some_and(is_stopped));
        let names: Vec<_> = missing.map(|one| one.path.to_string_lossy()).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Returns the number of metadata replicas that may share their free space with `part`, which is the path
    /// of a replica or a disk. Blocks, but not on a directory that is known to hang.
    pub(crate) fn replicas_beside(&self, part: &Path) -> u64 {
        let own = Medium::of(part).unwrap_or_default();
        let places = self
            .for_metadata()
            .filter(|one| one.is_present() && !self.hangs(one));
        let media = places.filter_map(|one| Medium::of(&one.path));
        let beside = media.filter(|one| one.shares_space_with(&own)).count();
        beside.min(replica_count(self.for_metadata().count())) as u64
    }

    /// For each disk that shares its free space with a metadata replica, returns the number of bytes that the
    /// disk must leave free for the metadata.
    pub(crate) fn space_for_metadata(&self) -> BTreeMap<PathBuf, u64> {
        let shared = self
            .disk_paths()
            .filter(|disk| self.replicas_beside(disk) > 0);
        let reserves = shared.filter_map(|disk| {
            let bytes = cairn_meta::space_to_leave_free(disk.parent()?).ok()?;
            Some((disk, bytes))
        });
        reserves.collect()
    }

    /// Fails if a directory holds a disk of another store. Otherwise the roster would be written beside that disk, or
    /// could list it in place of a missing one. Blocks.
    fn refuse_disks_of_other_stores(&self) -> Result<()> {
        for directory in self.data().filter(|one| one.is_present()) {
            let label = cairn_storage::identify(&directory.disk_path());
            if let (Ok(Some((found, ..))), Some(own)) = (label, self.cluster)
                && found != own
            {
                bail!(
                    "{} holds a disk of another store ({found}, not {own}): correct the path, or mount the right disk",
                    directory.path.display()
                );
            }
        }
        Ok(())
    }

    /// Enters the replica at `dir` as existing, damaged or vacant. Fails if it contradicts the other replicas. Blocks.
    fn add_replica(&mut self, dir: &Path) -> Result<()> {
        let (cluster, node) = match identify(dir) {
            Ok(Some(identity)) => identity,
            Ok(None) if cairn_meta::node_of(dir)?.is_none() && dir.join("db/CURRENT").exists() => {
                self.damaged.push(dir.to_owned());
                return Ok(());
            }
            Ok(None) => {
                self.vacant.push(dir.to_owned());
                return Ok(());
            }
            Err(LabelError::Damaged { .. }) => {
                self.damaged.push(dir.to_owned());
                return Ok(());
            }
            Err(LabelError::Io { source, .. }) if is_disk_fault(&source) => {
                tracing::warn!(dir = %dir.display(), error = %source, "failed to open a copy of the metadata; starting without it");
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        if let Some((_, first)) = self.replicas.first()
            && self.cluster != Some(cluster)
        {
            let first = first.display();
            let second = dir.display();
            bail!(
                "{first} and {second} hold the metadata of different stores: start a separate server for each"
            );
        }
        self.cluster = Some(cluster);
        let duplicate = self.replicas.iter().find(|(known, _)| *known == node);
        if let Some((_, first)) = duplicate {
            let first = first.display();
            let second = dir.display();
            bail!("{second} is a copy of {first}: leave one of them out");
        }
        self.replicas.push((node, dir.to_owned()));
        Ok(())
    }
}

/// Reads the configured directories, and those that were added to their server. Blocks.
///
/// # Errors
/// When a directory cannot be used. Unless the directories `may_be_empty`, also when a known store is not found.
fn read_all(config: &Config, may_be_empty: bool) -> Result<Vec<Contents>> {
    let state = config.state_directory();
    let mut found = Contents::of_configured(config)?;
    if let Some(state) = state.as_ref().filter(|_| config.mode().relies_on_witness()) {
        let added = discovery::add_from_witness(&mut found, state);
        added.or_else(|refusal| if may_be_empty { Ok(()) } else { Err(refusal) })?;
    }
    let all = found.iter().map(|one| &one.directory);
    if all.clone().all(|one| one.presence == Presence::Missing) {
        for directory in all {
            check_apart_from_stores(&directory.path)?;
        }
    }
    discovery::add_unconfigured(&mut found, state.as_deref());
    Ok(found)
}

/// Returns the histories of the store in the directories of a configuration; `None` if they hold nothing of a store.
/// Changes nothing. Blocks.
pub(crate) fn find_histories(config: &Config) -> Result<Option<Vec<HistorySide>>> {
    let found = read_all(config, true)?;
    let is_missing = |contents: &Contents| contents.directory.presence == Presence::Missing;
    let histories = Histories::among(&found, config.state_directory().as_deref());
    Ok((!found.iter().all(is_missing)).then(|| histories.describe()))
}

/// Whether an entry of a directory with this name is part of a store. Master keys are not: they outlive a restore.
pub(crate) fn is_of_store(name: &str) -> bool {
    matches!(name, DISK | "meta" | roster::FILE) || name.starts_with("meta.damaged-")
}

/// Returns the directories that a configuration names, with those that were added to its server. Those in use come
/// first. Changes nothing. Blocks.
pub fn with_added(config: &Config) -> Vec<PathBuf> {
    let mut config = config.clone();
    let found = config
        .set_mode(Mode::Serve)
        .ok()
        .and_then(|()| Directories::discover(&config).ok());
    let used = found
        .iter()
        .flat_map(Directories::expected)
        .filter(|one| one.is_present());
    let mut paths: Vec<PathBuf> = used.map(|one| one.path.clone()).collect();
    let named = config
        .data_directories()
        .iter()
        .chain(&config.serve.meta_directories);
    let others: Vec<&PathBuf> = named
        .filter(|path| !paths.contains(&canonical(path)))
        .collect();
    paths.extend(others.into_iter().cloned());
    paths
}

/// Returns the names of the empty directories in a data directory, except for those that Cairn created. Blocks.
pub(crate) fn foreign_empty_directories(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let empty = entries.filter(|entry| is_empty_directory(&entry.path()));
    let names = empty.filter_map(|entry| entry.file_name().into_string().ok());
    let is_own = |name: &str| matches!(name, "disk" | "meta") || name.starts_with("meta.");
    names.filter(|name| !is_own(name)).collect()
}

fn is_empty_directory(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

/// Whether a path is a directory with at least one entry.
pub(crate) fn has_entries(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some())
}
