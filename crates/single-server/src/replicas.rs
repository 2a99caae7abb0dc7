//! Metadata replicas of a single server: as many as the directories allow, which call each other within the process.
//!
//! `voters` decides which replicas should vote. The keeper of `cairn_meta` then changes the groups.
//!
//! If a directory was lost and is empty again, it gets a new replica with a new node id. The old id is not
//! used again, because a replica that lost acknowledged log entries must never vote under its old id.
//!
//! Replicas are not registered in the root group, because the directories themselves show which replicas
//! exist. Registrations could be wrong: directories may be moved, or used by another release for a while.

mod open_directory;
mod opener;
mod start;
mod unusable;
mod voters;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_backup::metadata::MetadataBackup;
use cairn_backup::schedule::LocalNode;
use cairn_backup::service::BackupService;
use cairn_config::{Config, values};
use cairn_crypto::KeyRing;
use cairn_meta::{ClusterIdentity, Meta};
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::InProcess;
use cairn_runtime::{Tasks, random, threads};
use cairn_startup::alerts::AlertService;
use cairn_startup::clients::Clients;
use cairn_startup::store_settings::SettingsService;
use cairn_types::id::{ClusterId, NodeId};
use futures::future::join_all;

use crate::directories::Directories;

use open_directory::OpenDirectory;
use opener::Opener;
pub use opener::move_aside;
pub(crate) use voters::VoterChange;

/// Time for which a stop waits for the backup.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for which a stop waits for the followers of a group, whose disks may hang.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of data groups of a new store: one suffices on one machine. The backup of a cluster brings more.
const DATA_GROUPS: u16 = 1;

/// Running metadata replicas of this process.
#[derive(Clone)]
pub(crate) struct Replicas {
    cluster: ClusterId,
    running: Vec<Replica>,
    opener: Arc<Opener>,
    backup: Arc<MetadataBackup>,
}

#[derive(Clone)]
struct Replica {
    node: NodeId,
    dir: PathBuf,
    /// `None` if a deletion of `dir` cannot be noticed.
    open_dir: Option<Arc<OpenDirectory>>,
    meta: Arc<Meta>,
    connector: InProcess,
    /// Task that serves the replica to the others.
    service: Tasks,
}

impl Replicas {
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
        if let Some(keys) = keys {
            self.backup.connect(
                &clients.meta,
                &clients.topology,
                &clients.shards,
                keys,
                tasks,
            );
        }
        for replica in &self.running {
            replica.meta.keep_backup();
        }
    }

    /// Returns the backup of everything, whose calls all replicas accept.
    pub(crate) fn full_backup(&self) -> &Arc<BackupService> {
        &self.opener.full_backup
    }

    /// Returns the alerts, as all replicas serve them.
    pub(crate) fn alerts(&self) -> &Arc<AlertService> {
        &self.opener.alerts
    }

    /// Returns the backup of the metadata.
    pub(crate) const fn metadata_backup(&self) -> &Arc<MetadataBackup> {
        &self.backup
    }

    /// Returns the store's settings, as all replicas show them.
    pub(crate) fn settings(&self) -> &SettingsService {
        &self.opener.settings
    }

    /// Returns the running replicas, for the backup of everything.
    pub(crate) fn local_nodes(&self) -> Vec<LocalNode> {
        let describe = |replica: &Replica| LocalNode {
            meta: Arc::clone(&replica.meta),
            directory: replica.dir.clone(),
        };
        self.running.iter().map(describe).collect()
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

    /// Whether a replica runs in a directory, and its disk hangs or did so lately.
    pub(crate) fn is_ill(&self, dir: &Path) -> bool {
        let mut replicas = self.running.iter();
        replicas.any(|replica| replica.dir == dir && replica.meta.is_ill())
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
        let mut replicas = self.running.iter();
        let joined = replicas.find_map(|replica| replica.meta.cluster_identity());
        ClusterIdentity {
            id: self.cluster,
            data_groups: joined.map_or(DATA_GROUPS, |joined| joined.data_groups),
        }
    }

    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.running.iter().map(|replica| replica.node).collect()
    }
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
