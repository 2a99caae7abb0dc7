//! Follows the directories of a running single server as they come and go, and keeps replicas of the metadata,
//! copies of the master key and the roster on them.
//!
//! No step waits for the metadata, because the metadata may need this module to get a leader again. The work that
//! does wait for the metadata is in `pool`.

mod placement;
pub(crate) mod pool;
mod sleep;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::status::ServerStatus;
use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_startup::keys::master_key::Secrets;
use cairn_status::monitor::Monitor;
use cairn_storage::Storage;
use cairn_types::id::{DiskId, NodeId};
use tokio::sync::watch;

use self::sleep::IdleTimer;
use crate::directories::{Directories, Directory, Presence};
use crate::replicas::{Replicas, VoterChange};

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// Number of rounds in which a disk or a replica is opened again after its return. Its files may still be closing.
const ATTEMPTS: u32 = 20;

/// Number of rounds between two checks for directories that hang.
const PROBE_ROUNDS: u64 = 10;

/// Directories of a server, with the roles that use them. Each round brings these in line with each other.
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
    /// Runs rounds until the server has to stop, and returns the reason. Between two rounds, the disks of an idle
    /// server sleep for up to `disk_sleep`. Cancel safe if the server then calls `end_sleep` and stops.
    pub(crate) async fn supervise(
        &mut self,
        secrets: &Secrets,
        monitor: &Monitor,
        disk_sleep: Option<Duration>,
    ) -> anyhow::Error {
        let mut idle = IdleTimer::start();
        let mut fatal = None;
        let job = Job::new(
            "check the directories",
            Interval::Beat(ROUND_INTERVAL),
            NoGroups,
            DiskNeed::None,
        );
        job.repeat_locally(std::future::pending::<()>, async |_| {
            if let Err(error) = self.run_round(secrets).await {
                fatal = Some(error);
                return Ok(Outcome::Finished);
            }
            if let Some(longest) = disk_sleep
                && idle.has_expired()
                && self.may_sleep(monitor)
            {
                self.sleep(longest).await;
                idle = IdleTimer::start();
            }
            Ok(Outcome::Done)
        })
        .await;
        fatal.expect("the job finishes only after an error")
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
        // A store with one copy is often temporary, and deleted just before its server is stopped.
        if before.len() > 1 {
            self.replicas.ensure_not_deleted()?;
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

    /// Tries to open the disks that have returned, each in up to `ATTEMPTS` rounds.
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

    /// Makes each disk that shares its space with a replica leave room for the metadata.
    fn reserve_space(&self) {
        for (path, bytes) in self.directories.space_for_metadata() {
            self.storage.leave_free(&path, bytes);
        }
    }
}
