//! Keeps replicas of the metadata in the directories that should have them, and closes the other replicas.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use cairn_runtime::threads;
use cairn_startup::keys::master_key::Secrets;
use cairn_types::id::NodeId;

use super::{ATTEMPTS, ROUND_INTERVAL, Supervisor};
use crate::directories::{Directory, replica_count};
use crate::replicas::{Replicas, VoterChange};

impl Supervisor {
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

    /// Closes the replicas whose files are gone or whose disks have failed, as long as half of the voters remain.
    pub(super) fn close_lost_replicas(&mut self) {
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

    /// Opens the replicas that are lacking, makes them voters, and then closes all others.
    pub(super) async fn place_replicas(&mut self, secrets: &Secrets) {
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
            } else if running(&self.replicas).len() < count && !self.replicas.has_assumed_voters() {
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

    /// Opens or creates the replica in `place`, unless it runs or has failed in `ATTEMPTS` rounds.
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
                tracing::warn!(error = format!("{error:#}"), dir = %dir.display(), "failed to open a copy of the metadata");
            }
        }
    }

    /// Returns the directories that should hold replicas, including the missing ones.
    pub(super) fn places(&self) -> Vec<Directory> {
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

    /// Whether a directory is present and responds, and its disk has not failed.
    fn works(&self, directory: &Directory) -> bool {
        directory.is_present()
            && !self.directories.hangs(directory)
            && !self.storage.has_lost(&directory.disk_path())
    }
}
