//! Keeps the registration of a node's disks in line with the disks that the node has.

use std::sync::Arc;

use anyhow::Result;
use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_config::DiskClasses;
use cairn_storage::{DiskInfo, Storage};
use cairn_types::cluster::{Disk, StorageNode};
use cairn_types::id::DiskId;
use cairn_types::namespace::RootMutation;
use futures::future::BoxFuture;

use super::registration;
use super::sites::DiskSites;

/// Running storage node, with its last registration.
pub struct RegisteredStorage {
    /// Open disks of the node.
    pub storage: Arc<Storage>,
    /// Client through which the registration is committed.
    pub client: MetaClient,
    /// Cached topology, which shows the disks that were removed from the cluster.
    pub topology: TopologyCache,
    /// The node as it is to be registered.
    pub row: StorageNode,
    /// Configured class of each disk, by its path.
    pub classes: DiskClasses,
    /// Disks of the last registration that the cluster accepted.
    pub accepted_disks: Vec<DiskId>,
    /// Disks that were sent in the last registration, whether or not the cluster accepted it.
    pub registered_disks: Vec<DiskInfo>,
    /// Directories and devices of the working disks.
    pub sites: DiskSites,
}

impl RegisteredStorage {
    /// Registers the disks like [`Self::register`], and supersedes earlier runs whose registrations were committed late.
    ///
    /// # Errors
    /// When the cluster rejects the registration permanently.
    pub fn register_at_start(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            while let Err(error) = self.register().await {
                let layout = registration::load_topology(&self.client).await.current();
                let known = layout.node(self.row.id).into_iter();
                let own = known
                    .filter(|known| known.address == self.row.address)
                    .map(|own| own.incarnation);
                self.row.incarnation =
                    registration::after_late_run(own, self.row.incarnation).ok_or(error)?;
            }
            Ok(())
        })
    }

    /// Registers all disks whose labels have been read, including those that are out of service.
    ///
    /// # Errors
    /// When the cluster rejects the registration permanently.
    pub fn register(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.update_sites().await;
            let labelled = self.storage.disks();
            let disks = labelled.iter().map(|disk| Disk {
                id: disk.id,
                node: self.row.id,
                capacity_bytes: disk.capacity_bytes,
                class: self.classes.of(&disk.path).to_owned(),
                site: self.sites.of(disk.id),
            });
            let mutation = RootMutation::RegisterStorage {
                node: self.row.clone(),
                disks: disks.collect(),
            };
            let registered = registration::register(&self.client, mutation).await;
            if registered.is_ok() {
                self.accepted_disks = labelled.iter().map(|disk| disk.id).collect();
            }
            // The disks are recorded even if they were rejected, because a retry would be rejected too.
            self.registered_disks = labelled;
            self.sites.mark_registered();
            registered
        })
    }

    /// Closes the disks that were removed from the cluster, and registers the others again if they have
    /// changed since the last registration.
    ///
    /// # Errors
    /// When the cluster rejects the registration permanently.
    pub fn register_changes(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.update_sites().await;
            let cached = self.topology.current();
            let mut accepted = self.accepted_disks.iter();
            let are_all_known = accepted.all(|disk| cached.disk(*disk).is_some());
            if are_all_known && self.is_up_to_date() {
                return Ok(());
            }
            // Only a topology from after the registration shows that a disk was removed. Without one, the next
            // call tries again.
            let Ok(layout) = self.topology.refresh().await else {
                return Ok(());
            };
            let is_removed = |disk: &mut DiskId| layout.disk(*disk).is_none();
            let removed: Vec<DiskId> = self.accepted_disks.extract_if(.., is_removed).collect();
            // A node that was removed as a whole keeps its disks, and joins again at its next start.
            if layout.node(self.row.id).is_some() {
                for disk in removed {
                    self.storage.retire(disk).await;
                    self.registered_disks.retain(|info| info.id != disk);
                }
            }
            if self.is_up_to_date() {
                return Ok(());
            }
            self.register().await
        })
    }

    async fn update_sites(&mut self) {
        self.sites
            .update(&self.storage, &self.client, &self.topology)
            .await;
    }

    /// Whether another registration would repeat the last one.
    fn is_up_to_date(&self) -> bool {
        self.storage.disks() == self.registered_disks && !self.sites.need_registration()
    }
}
