//! Metadata replicas of a single server: as many as the directories allow, which call each other within the process.
//!
//! `voters` decides which replicas should vote. The keeper of `cairn_meta` then changes the groups.
//!
//! If a directory was lost and is empty again, it gets a new replica with a new node id. The old id is not
//! used again, because a replica that lost acknowledged log entries must never vote under its old id.
//!
//! Replicas are not registered in the root group, because the directories themselves show which replicas
//! exist. Registrations could be wrong: directories may be moved, or used by another release for a while.

mod opener;
mod unusable;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cairn_config::{Config, values};
use cairn_crypto::KeyRing;
use cairn_meta::{BackupStore, ClusterIdentity, Meta};
use cairn_process::backup::Backup;
use cairn_process::clients::Clients;
use cairn_process::context::ProcessContext;
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::InProcess;
use cairn_runtime::{Tasks, random, threads};
use cairn_types::id::{ClusterId, GroupId, NodeId};
use futures::StreamExt;
use futures::future::join_all;

use crate::directories::Directories;

use opener::Opener;
pub use opener::move_aside;
use unusable::Unusable;
pub(crate) use voters::VoterChange;

/// Timeout for an election when less than half of the voters are present. Such an election can still succeed if
/// the last run ended during a membership change that was not committed.
const MINORITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to wait after a failed election. If a failing replica was the cause, this gives it time to report its
/// own error.
const FAILURE_GRACE: Duration = Duration::from_millis(200);

/// Time for which a stop waits for the backup.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for which a stop waits for the followers of a group, whose disks may hang.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of data groups: one suffices on one machine.
const DATA_GROUPS: u16 = 1;

/// Running metadata replicas of this process.
#[derive(Clone)]
pub(crate) struct Replicas {
    cluster: ClusterId,
    running: Vec<Replica>,
    opener: Arc<Opener>,
    backup: Arc<Backup>,
}

#[derive(Clone)]
struct Replica {
    node: NodeId,
    dir: PathBuf,
    meta: Arc<Meta>,
    connector: InProcess,
    /// Task that serves the replica to the others.
    service: Tasks,
}

impl Replicas {
    /// Opens all replicas, and creates the cluster if there is none yet. Returns when all groups have
    /// leaders.
    ///
    /// A damaged replica may have lost log entries, so it must not vote. It is moved aside and replaced. A
    /// replica that cannot be accessed is left out until the next start. For other errors, or if the
    /// remaining replicas may lack changes, the start fails.
    pub(crate) async fn start(
        config: &Config,
        directories: &mut Directories,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Result<Self> {
        let cluster = directories
            .cluster
            .unwrap_or_else(|| ClusterId::new(random::u128()));
        // `backup.url` is the place for the backup of everything, which builds on this one.
        let backup = Arc::new(Backup::new(
            &config.backup,
            None,
            directories.memory.is_none(),
        ));
        let opener = Arc::new(Opener::new(config, backup.config.clone(), context, tasks));
        directories.roster.cluster = cluster.to_string();
        let locations = locations(directories);
        // Waits for all replicas even if one fails, because opening must not be interrupted.
        let opening = locations
            .iter()
            .map(|(node, dir)| opener.open(*node, dir, directories));
        let results = join_all(opening).await;
        let mut replicas = Self {
            cluster,
            running: Vec::new(),
            opener,
            backup,
        };
        let mut unusable: Vec<Unusable> = Vec::new();
        for ((_, dir), result) in locations.into_iter().zip(results) {
            match result {
                Ok(replica) => replicas.running.push(replica),
                Err(error) => unusable.push(Unusable::unopened(dir, error)?),
            }
        }
        replicas.refuse_node_of_cluster()?;
        let unlabelled = directories.damaged.iter();
        unusable.extend(
            unlabelled.map(|dir| Unusable::damaged(dir, "the label NODE is invalid or missing")),
        );
        unusable.extend(replicas.close_superseded().await);
        let present = replicas.nodes();
        unusable.extend(replicas.known_as_damaged());
        let missing = directories.missing(&present);
        replicas.continue_without(directories, unusable).await?;
        // Some damage is found only when a new leader reads its log.
        while let Some(failed) = replicas
            .elect_or_find_failure(directories.has_disks, missing.as_deref())
            .await?
        {
            replicas.continue_without(directories, vec![failed]).await?;
        }
        if let Some(missing) = missing {
            tracing::warn!(
                missing,
                "directories of the last start are missing, empty or unusable"
            );
        }
        Ok(replicas)
    }

    /// Fails if a replica has peers on other machines, which may have gone on without it.
    fn refuse_node_of_cluster(&self) -> Result<()> {
        for replica in &self.running {
            let mut members = replica.meta.members().into_iter();
            if members.any(|(node, address)| node != replica.node && !address.is_empty()) {
                bail!(
                    "{} belongs to a cluster of several metadata nodes: start it with `cairn meta`",
                    replica.dir.display()
                );
            }
        }
        Ok(())
    }

    /// Elects the leaders. If a replica fails meanwhile, returns that replica instead.
    async fn elect_or_find_failure(
        &self,
        has_disks: bool,
        missing: Option<&str>,
    ) -> Result<Option<Unusable>> {
        let electing = async {
            let config = &self.opener.config;
            let region = self.region(config);
            let mut elected = self.elect_leaders(region.clone(), has_disks, missing).await;
            // After a crash, the recorded region may become readable only once a leader has applied the log.
            if elected.is_err() && self.region(config) != region {
                elected = self
                    .elect_leaders(self.region(config), has_disks, missing)
                    .await;
            }
            if elected.is_err() {
                tokio::time::sleep(FAILURE_GRACE).await;
            }
            elected
        };
        let mut failures = self.failures();
        tokio::select! {
            biased;
            Some(failed) = failures.next() => Ok(Some(failed)),
            elected = electing => elected.map(|()| None),
        }
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the region of the store. This is `s3.region`, with one exception: in some modes, an existing
    /// store keeps the region that it was created with, unless `s3.region` is set explicitly.
    pub(crate) fn region(&self, config: &Config) -> String {
        let keeps_region = config.mode().keeps_stored_region() && !config.is_set("s3.region");
        let replicas = self.running.iter().filter(|_| keeps_region);
        let mut recorded = replicas.filter_map(|replica| replica.meta.region());
        recorded
            .find(|region| values::is_plain_name(region))
            .unwrap_or_else(|| config.s3.region.clone())
    }

    /// Returns a channel to each replica.
    pub(crate) fn channels(&self) -> Vec<(NodeId, Channel)> {
        let channels = self.running.iter();
        channels
            .map(|replica| (replica.node, replica.connector.channel()))
            .collect()
    }

    /// Whether at least one replica is ready, which requires that every group has a leader.
    pub(crate) fn is_ready(&self) -> bool {
        self.running.iter().any(|replica| replica.meta.is_ready())
    }

    /// Starts the backup of the metadata.
    pub(crate) fn keep_backup(&self, clients: &Clients, keys: Option<&KeyRing>, tasks: &Tasks) {
        self.backup.connect(clients, keys, tasks);
        for replica in &self.running {
            replica.meta.keep_backup();
        }
    }

    /// Returns the files of the metadata's backup.
    pub(crate) fn backup_store(&self) -> Option<Arc<dyn BackupStore>> {
        Some(Arc::clone(&self.backup.config.as_ref()?.store))
    }

    /// Returns the directory of the root group's leader, and the time at which the history began or 0.
    pub(crate) fn leader(&self) -> Option<(PathBuf, u64)> {
        let leader = self
            .running
            .iter()
            .find(|replica| replica.meta.leads(GroupId::ROOT))?;
        Some((leader.dir.clone(), leader.meta.history_ms()?))
    }

    /// Tries for a moment to add the newest changes to the backup, so that a restore after a stop loses nothing.
    pub(crate) async fn flush_backup(&self) {
        let ready = self
            .running
            .iter()
            .filter(|replica| replica.meta.is_ready());
        let flushing = join_all(ready.map(|replica| replica.meta.flush_backup()));
        if tokio::time::timeout(FLUSH_TIMEOUT, flushing).await.is_err() {
            tracing::info!("the backup of the metadata lacks the last changes for now");
        }
    }

    /// Tries for a moment to get the newest changes into every voter's log, so that each copy is complete after
    /// a stop. The replicas must still serve each other.
    pub(crate) async fn wait_for_followers(&self) {
        let nodes = self.nodes();
        for replica in &self.running {
            replica
                .meta
                .wait_for_followers(&nodes, FOLLOWER_TIMEOUT)
                .await;
        }
    }

    pub(crate) async fn close(&self) {
        join_all(self.running.iter().map(|replica| replica.meta.close())).await;
    }

    /// Returns the node id of the replica that runs in a directory.
    pub(crate) fn node_in(&self, dir: &Path) -> Option<NodeId> {
        let replica = self.running.iter().find(|replica| replica.dir == dir);
        replica.map(|replica| replica.node)
    }

    /// Opens the replica in a directory while the others run, or creates one there. Call this after `keep_backup`.
    pub(crate) async fn open(&mut self, dir: &Path, directories: &Directories) -> Result<()> {
        let replica = self.opener.open(new_node(), dir, directories).await?;
        let meta = Arc::clone(&replica.meta);
        self.running.push(replica);
        if let Err(error) = meta.join(self.identity()).await {
            self.close_one(meta.node(), false);
            return Err(error.into());
        }
        if !self.close_superseded().await.is_empty() {
            bail!("it is from before the last restore: restart the server to replace it");
        }
        meta.keep_backup();
        Ok(())
    }

    /// Closes a replica in the background, because its disk may hang. Then deletes its files if `deletes` is set.
    pub(crate) fn close_one(&mut self, node: NodeId, deletes: bool) {
        for replica in self.running.extract_if(.., |replica| replica.node == node) {
            self.opener.context.tasks.spawn_until_done("close a replica", async move {
                replica.service.stop();
                replica.meta.close().await;
                // The replica disappears in one step, so that an interruption leaves no damaged one.
                let delete = move || std::fs::remove_dir_all(move_aside(&replica.dir)?);
                if deletes && let Ok(Err(error)) = threads::spawn_blocking(delete).await {
                    tracing::warn!(%error, %node, "failed to delete an unused copy of the metadata");
                }
            });
        }
    }

    fn identity(&self) -> ClusterIdentity {
        ClusterIdentity {
            id: self.cluster,
            data_groups: DATA_GROUPS,
        }
    }

    /// Returns the replica with the longest logs among `members`, or any replica if none of `members` runs.
    fn most_advanced(&self, members: &BTreeSet<NodeId>) -> Result<&Replica> {
        let mut most = self.running.first().context("no metadata replica runs")?;
        let mut most_entries = None;
        for replica in &self.running {
            let groups = replica.meta.status().unwrap_or_default();
            let entries: u64 = groups.iter().map(|group| group.last_log_index).sum();
            if members.contains(&replica.node) && most_entries < Some(entries) {
                most = replica;
                most_entries = Some(entries);
            }
        }
        Ok(most)
    }

    /// Elects the leaders of an existing cluster. If there is no cluster yet, creates it, or continues an
    /// interrupted creation. `missing` lists the directories to name if there are too few replicas.
    async fn elect_leaders(
        &self,
        region: String,
        has_disks: bool,
        missing: Option<&str>,
    ) -> Result<()> {
        let missing = missing
            .map(|missing| format!(" {missing}"))
            .unwrap_or_default();
        for replica in &self.running {
            replica.meta.join(self.identity()).await?;
        }
        let mut members = self.voters();
        let is_new = members.is_empty();
        if is_new {
            if has_disks {
                // A new, empty cluster would remove everything on the disks as orphaned data.
                bail!(
                    "the directories hold disks of a cluster, but none of its metadata: add the missing directories{missing}"
                );
            }
            members = self.nodes();
        }
        let present = members.intersection(&self.nodes()).count();
        let count = members.len();
        let first = self.most_advanced(&members)?;
        if members.len() > 1 {
            first.meta.stand_for_election().await;
        }
        // Safe to repeat, so an interrupted creation continues here.
        let members = with_addresses(&members);
        let starting = first.meta.genesis(self.cluster, region, members);
        if is_new || self.has_half(&self.nodes()) {
            return Ok(starting.await?);
        }
        let Ok(started) = tokio::time::timeout(MINORITY_TIMEOUT, starting).await else {
            bail!(
                "found {present} of the {count} copies of the metadata, but {} are needed: add the missing directories{missing}. \
                 If only their metadata is lost, run `cairn admin restore-metadata --from-disks` with all directories. \
                 If the disks themselves are lost, restore a backup with `cairn restore`",
                count.div_ceil(2)
            );
        };
        Ok(started?)
    }

    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.running.iter().map(|replica| replica.node).collect()
    }
}

/// Returns the node id and directory of each replica to open. These are the existing replicas that have an
/// intact label, and the new ones.
fn locations(directories: &Directories) -> Vec<(NodeId, PathBuf)> {
    let mut locations = directories.replicas.clone();
    let is_new = locations.is_empty();
    for (number, dir) in (1..).zip(&directories.vacant) {
        let node = if is_new {
            NodeId::new(number)
        } else {
            new_node()
        };
        locations.push((node, dir.clone()));
    }
    locations
}

/// Generates a node id that no replica has used. It has 32 random bits: enough to be unique, but short enough
/// for people to compare.
fn new_node() -> NodeId {
    NodeId::new(u64::from(random::u32()) | 1 << 32)
}

/// Gives each node an empty address: nodes in the same process need no address.
fn with_addresses(nodes: &BTreeSet<NodeId>) -> BTreeMap<NodeId, String> {
    nodes.iter().map(|node| (*node, String::new())).collect()
}

#[cfg(test)]
mod tests;
