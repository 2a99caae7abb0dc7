//! Follows the directories of a running single server as they come and go, and keeps replicas of the metadata,
//! copies of the master key and the roster on them.
//!
//! No step waits for the metadata, because it may need this module to get a leader again. `pool` does the rest.

pub(crate) mod pool;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_admin::Medium;
use cairn_admin::status::{DirectoryStatus, ServerStatus};
use cairn_client::{MetaClient, TopologyCache};
use cairn_process::keys::master_key::Secrets;
use cairn_runtime::threads;
use cairn_storage::Storage;
use cairn_types::id::{DiskId, NodeId};
use tokio::sync::watch;

use crate::directories::{Directories, Directory, Presence, replica_count};
use crate::replicas::{Replicas, VoterChange};

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// Number of rounds in which a disk or a replica is opened again after its return. Its files may still be closing.
const ATTEMPTS: u32 = 20;

/// Number of rounds between two checks for directories that hang.
const PROBE_ROUNDS: u64 = 10;

/// Directories of a server, with the roles that use them.
pub(crate) struct Supervisor {
    pub(crate) directories: Directories,
    pub(crate) replicas: Replicas,
    pub(crate) storage: Storage,
    pub(crate) meta: MetaClient,
    pub(crate) topology: TopologyCache,
    /// State after the last round.
    pub(crate) status: watch::Sender<ServerStatus>,
    /// Replicas after the last round.
    pub(crate) running: watch::Sender<Replicas>,
    pub(crate) progress: Progress,
}

/// State that is carried over from one round to the next.
#[derive(Default)]
pub(crate) struct Progress {
    rounds: u64,
    voters: VoterChange,
    /// Number of failed attempts to open a replica, by its path.
    replica_failures: BTreeMap<PathBuf, u32>,
    /// Number of attempts that are left to open a disk that has returned, by its path.
    returned_disks: BTreeMap<PathBuf, u32>,
    /// Disks that are being drained, or have then left the topology and may still be open.
    drained_disks: BTreeSet<DiskId>,
}

impl Supervisor {
    /// Runs rounds until the server has to stop, and returns the reason. Cancel safe if the server then stops.
    pub(crate) async fn supervise(&mut self, secrets: &Secrets) -> anyhow::Error {
        loop {
            tokio::time::sleep(ROUND_INTERVAL).await;
            if let Err(error) = self.run_round(secrets).await {
                return error;
            }
        }
    }

    /// Runs rounds until only the replica in the directory of `--hand-over` is left, and returns its path.
    pub(crate) async fn gather_metadata(&mut self, secrets: &Secrets) -> Result<PathBuf> {
        let path = self
            .places()
            .first()
            .context("no directory can take the metadata")?
            .meta_path();
        while !self
            .replicas
            .nodes()
            .into_iter()
            .eq(self.replicas.node_in(&path))
        {
            ensure!(
                self.progress.replica_failures.get(&path) < Some(&ATTEMPTS),
                "cannot create the metadata in {}: see the log",
                path.display()
            );
            tokio::time::sleep(ROUND_INTERVAL).await;
            self.run_round(secrets).await?;
        }
        Ok(path)
    }

    /// Brings replicas, roster and status in line with the directories.
    ///
    /// # Errors
    /// When too few replicas are left, or the witness cannot be updated.
    pub(crate) async fn run_round(&mut self, secrets: &Secrets) -> Result<()> {
        let before = self.replicas.nodes();
        let failed = self.replicas.remove_failed()?.into_iter();
        self.progress
            .replica_failures
            .extend(failed.map(|dir| (dir, ATTEMPTS)));
        self.record_contents();
        for returned in self.directories.look_again().await {
            if !returned.is_for_metadata {
                self.progress
                    .returned_disks
                    .insert(returned.disk_path(), ATTEMPTS);
            }
        }
        self.progress.rounds += 1;
        if before.len() > 1 && self.progress.rounds.is_multiple_of(PROBE_ROUNDS) {
            self.directories.probe().await;
        }
        self.close_lost_replicas();
        self.replicas.break_ties(&mut self.directories).await?;
        self.reopen_disks().await;
        self.record_removals();
        self.place_replicas(secrets).await;
        if self.replicas.nodes() != before {
            self.meta.set_channels(self.replicas.channels());
            self.running.send_replace(self.replicas.clone());
        }
        self.directories.store_roster().await?;
        self.publish(secrets).await;
        Ok(())
    }

    /// Enters the open disks and replicas in the roster. `cairn admin` adds disks through the storage role.
    pub(crate) fn record_contents(&mut self) {
        let mut has_new_disks = false;
        let listed = &mut self.directories.roster.directories;
        for info in self.storage.disks() {
            let is_here = |one: &Directory| one.is_watched() && one.disk_path() == info.path;
            if listed
                .iter()
                .any(|one| is_here(one) && one.disk_id() == Some(info.id) && !one.is_removed)
            {
                continue;
            }
            let directory = Directory {
                path: info.path.parent().unwrap_or(&info.path).to_owned(),
                disk: Some(info.id.to_string()),
                is_added: listed
                    .iter()
                    .find(|one| is_here(one))
                    .is_none_or(|one| one.is_added),
                presence: Presence::Present,
                ..Directory::default()
            };
            self.progress
                .replica_failures
                .remove(&directory.meta_path());
            for moved in listed.extract_if(.., |one| !is_here(one) && one.disk == directory.disk) {
                self.storage.forget(&moved.disk_path());
            }
            match listed.iter_mut().find(|one| is_here(one)) {
                Some(former) => *former = directory,
                None => listed.push(directory),
            }
            has_new_disks = true;
        }
        for directory in listed.iter_mut().filter(|one| one.is_present()) {
            let running = self.replicas.node_in(&directory.meta_path());
            directory.replica = running.map(NodeId::get).or(directory.replica);
        }
        if has_new_disks {
            self.reserve_space();
        }
    }

    /// Marks the directories whose disks were removed or replaced, and forgets those that the server no longer has.
    fn record_removals(&mut self) {
        let layout = self.topology.current();
        let open = self.storage.disks();
        let drained = &mut self.progress.drained_disks;
        drained.retain(|disk| layout.disk(*disk).is_none());
        let disks = open.iter().map(|info| info.id);
        drained.extend(disks.filter(|disk| layout.condition(*disk).is_draining()));
        let voters = self.replicas.voters();
        self.directories.roster.directories.retain_mut(|directory| {
            let has_left = directory.disk_id().map(|disk| {
                open.iter().all(|info| info.id != disk)
                    && (layout.disk(disk).is_none() || layout.condition(disk).is_replaced())
            });
            if directory.presence == Presence::Omitted && has_left == Some(true) {
                directory.presence = Presence::GivenUp;
                self.storage.forget(&directory.disk_path());
            }
            if directory.presence == Presence::GivenUp {
                let has_vote = directory
                    .replica
                    .is_some_and(|node| voters.contains(&NodeId::new(node)));
                return has_vote
                    || directory
                        .disk_id()
                        .is_some_and(|disk| layout.disk(disk).is_some());
            }
            if has_left == Some(true) && !directory.is_for_metadata {
                directory.is_removed = true;
                self.storage.forget(&directory.disk_path());
            }
            true
        });
    }

    /// Closes the replicas whose files are gone or whose disks have failed, as long as half of the voters remain.
    fn close_lost_replicas(&mut self) {
        let listed = self.directories.roster.directories.iter();
        let lost = listed.filter(|one| one.is_watched()).filter_map(|one| {
            let node = self.replicas.node_in(&one.meta_path())?;
            (!self.works(one) || one.replica != Some(node.get())).then_some(node)
        });
        let lost: BTreeSet<NodeId> = lost.collect();
        if !lost.is_empty() && self.replicas.has_half(&(&self.replicas.nodes() - &lost)) {
            for node in lost {
                self.replicas.close_one(node, false);
            }
        }
    }

    async fn reopen_disks(&mut self) {
        for (path, attempts) in std::mem::take(&mut self.progress.returned_disks) {
            let is_present = self
                .directories
                .data()
                .any(|one| one.is_present() && one.disk_path() == path);
            if is_present && self.storage.reopen(&path).await {
                self.reserve_space();
            } else if attempts > 1 {
                self.progress.returned_disks.insert(path, attempts - 1);
            }
        }
    }

    fn reserve_space(&self) {
        for (path, bytes) in self.directories.space_for_metadata() {
            self.storage.leave_free(&path, bytes);
        }
    }

    /// Opens the replicas that are lacking, makes them voters, and then closes all others.
    async fn place_replicas(&mut self, secrets: &Secrets) {
        let voters = self.replicas.voters();
        let mut places = self.places();
        let count = replica_count(places.len());
        // Replicas that vote or exist have less to catch up with.
        places.sort_by_key(|one| {
            std::cmp::Reverse(one.replica.map(|node| voters.contains(&NodeId::new(node))))
        });
        let running = |replicas: &Replicas| -> BTreeSet<NodeId> {
            places
                .iter()
                .filter_map(|one| replicas.node_in(&one.meta_path()))
                .collect()
        };
        for place in &places {
            if !self.works(place) {
                // The replica gets new attempts when its directory works again.
                self.progress.replica_failures.remove(&place.meta_path());
            } else if running(&self.replicas).len() < count && !self.replicas.has_stand_ins() {
                self.open_replica(place, secrets).await;
            }
        }
        let eligible = running(&self.replicas);
        let change = &mut self.progress.voters;
        if !self.replicas.adjust_voters(&eligible, count, change) {
            return;
        }
        let voters = self.replicas.voters();
        let holders = &mut self.directories.roster.holders;
        let ids: BTreeSet<u64> = voters.iter().map(|node| node.get()).collect();
        if *holders == ids || holders.is_empty() || self.replicas.are_voters_up_to_date(change) {
            *holders = ids;
            *change = VoterChange::default();
            for node in &self.replicas.nodes() - &voters {
                if !eligible.contains(&node) || voters.len() >= count {
                    self.replicas.close_one(node, !eligible.contains(&node));
                }
            }
        }
    }

    async fn open_replica(&mut self, place: &Directory, secrets: &Secrets) {
        let dir = place.meta_path();
        let failures = self
            .progress
            .replica_failures
            .entry(dir.clone())
            .or_default();
        if *failures >= ATTEMPTS || self.replicas.node_in(&dir).is_some() {
            return;
        }
        let secrets = secrets.clone();
        let directory = place.path.clone();
        let opening = async {
            // The key is durable before the replica can be the only one.
            threads::spawn_blocking(move || secrets.copy_master_key_to(&directory)).await??;
            self.replicas.open(&dir, &self.directories).await
        };
        if let Err(error) = Box::pin(opening).await {
            *failures += 1;
            if *failures == ATTEMPTS {
                tracing::warn!(error = format!("{error:#}"), dir = %dir.display(), "failed to open a metadata replica");
            }
        }
    }

    /// Returns the directories that should hold replicas, including the missing ones.
    fn places(&self) -> Vec<Directory> {
        let layout = self.topology.current();
        let stays = |one: &&Directory| {
            !one.disk_id().is_some_and(|disk| {
                layout.condition(disk).is_draining() || self.progress.drained_disks.contains(&disk)
            })
        };
        self.directories
            .for_metadata()
            .filter(stays)
            .filter(|one| {
                self.directories
                    .hand_over
                    .as_ref()
                    .is_none_or(|only| *only == one.path)
            })
            .cloned()
            .collect()
    }

    fn works(&self, directory: &Directory) -> bool {
        directory.is_present()
            && !self.directories.hangs(directory)
            && !self.storage.has_lost(&directory.disk_path())
    }

    /// Publishes the state for `cairn admin` and for `pool`.
    pub(crate) async fn publish(&mut self, secrets: &Secrets) {
        let published = self.status.borrow().directories.clone();
        // The rounds begin only after the master key has been checked against the metadata.
        let keys = secrets.clone();
        let may_write = self.progress.rounds > 0;
        let read = move |one: &Directory| {
            Some((
                medium_of(&one.path, &published)?,
                one.tend_master_key(&keys, may_write),
            ))
        };
        let facts = self.directories.in_each(Directory::is_present, read).await;
        secrets.forget_absent_copies(|path| facts.contains_key(path));
        let voters = self.replicas.voters();
        let holders = &self.directories.roster.holders;
        let is_current = |node: NodeId| {
            voters.contains(&node) && (holders.is_empty() || holders.contains(&node.get()))
        };
        let directories = self.directories.expected().map(|one| DirectoryStatus {
            path: one.path.to_string_lossy().into_owned(),
            disk: one.disk.clone(),
            is_for_metadata: one.is_for_metadata,
            is_present: one.is_present(),
            is_omitted: one.presence == Presence::Omitted,
            other_history: match one.presence {
                Presence::Diverged(fork) => {
                    Some(fork.describe(&one.path, &self.directories.roster))
                }
                _ => None,
            },
            has_metadata: one.is_present()
                && self
                    .replicas
                    .node_in(&one.meta_path())
                    .is_some_and(is_current),
            has_master_key: facts.get(&one.path).is_some_and(|facts| facts.1),
            master_key_warning: secrets.master_key_warning(&one.path),
            ..facts
                .get(&one.path)
                .map_or_else(DirectoryStatus::default, |facts| facts.0.clone().into())
        });
        let directories: Vec<_> = directories.collect();
        self.status.send_modify(|status| {
            status.directories = directories;
            status.metadata_copies_needed = voters.len().div_ceil(2);
            status.metadata_copies_wanted = replica_count(self.places().len());
            status.has_witness = self.directories.has_witness();
            status.master_key_source = secrets.master_key_source();
            status.master_key_error = secrets.master_key_error();
        });
    }
}

/// Returns the medium of a directory. Looks up its disks again only if its device has changed. Blocks.
fn medium_of(path: &Path, published: &[DirectoryStatus]) -> Option<Medium> {
    let device = std::fs::metadata(path).ok()?.dev();
    let known = published
        .iter()
        .find(|one| one.file_system == Some(device) && Path::new(&one.path) == path);
    known
        .map(DirectoryStatus::medium)
        .or_else(|| Medium::of(path))
}
