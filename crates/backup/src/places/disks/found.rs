//! Backup on disks whose metadata is lost.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::topology::Layout;
use cairn_crypto::{KeyId, KeyRing};
use cairn_meta::BackupStore;
use cairn_storage::OfflineDisk;
use cairn_types::cluster::Topology;
use cairn_types::id::{BlobId, DiskId};
use cairn_types::time::Timestamp;
use futures::future::join_all;
use tokio::sync::Mutex;

use super::inventory::Inventory;
use super::placement::{LOCATION, Placement};
use super::service::{Action, Disks, PieceReply, PieceRequest, call};

/// Disks that a restore has found. They are only read.
pub struct FoundDisks {
    disks: Arc<dyn Disks>,
    listed: BTreeSet<DiskId>,
    unknown_keys: BTreeSet<KeyId>,
    inventory: Mutex<Inventory>,
}

/// Reason why files of the backup may be out of sight.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("cannot read the folder meta-backup of a disk ({0})")]
    Unreadable(String),
    /// No file has enough pieces on the disks that were found.
    #[error("a backup exists, but needs {needed} of its disks, and only {found} were found")]
    TooFew { found: usize, needed: usize },
}

impl FoundDisks {
    /// Lists disks of this machine. Blocks, as do all later calls of the result.
    pub(crate) async fn local(disks: Vec<OfflineDisk>, keys: KeyRing) -> Self {
        let ids: Vec<_> = disks.iter().map(OfflineDisk::id).collect();
        Self::scan(Arc::new(disks), &ids, keys).await
    }

    pub(crate) async fn scan(disks: Arc<dyn Disks>, ids: &[DiskId], keys: KeyRing) -> Self {
        let inventory = Inventory::scan(Arc::clone(&disks), ids, keys).await;
        let files = inventory.files.iter();
        let unreadable = files.filter(|(file, _)| inventory.current(file).is_none());
        let editions = unreadable.flat_map(|(_, editions)| editions);
        let complete = editions.filter(|(edition, holders)| holders.len() >= edition.profile.k());
        Self {
            disks,
            listed: inventory.working.clone(),
            unknown_keys: complete.map(|(edition, _)| edition.key).collect(),
            inventory: Mutex::new(inventory),
        }
    }

    /// Returns the disks that could be listed.
    pub(crate) fn ids(&self) -> &BTreeSet<DiskId> {
        &self.listed
    }

    /// Returns the master keys that files need, but that were not given. Listings leave those files out.
    pub(crate) fn unknown_keys(&self) -> &BTreeSet<KeyId> {
        &self.unknown_keys
    }

    /// Returns the reason why files may be out of sight, if there is one.
    pub(crate) async fn obstacle(&self) -> Option<Obstacle> {
        let inventory = self.inventory.lock().await;
        if let Some(failure) = &inventory.failure {
            return Some(Obstacle::Unreadable(failure.clone()));
        }
        let editions = inventory.files.values().flatten();
        let counts = editions.map(|(edition, holders)| (holders.len(), edition.profile.k()));
        let (found, needed) = counts.max().filter(|(found, needed)| found < needed)?;
        Some(Obstacle::TooFew { found, needed })
    }

    /// Returns the disks of a topology that were not found, and whether they could hide whole files.
    pub(crate) fn missing(&self, topology: &Topology) -> (Vec<DiskId>, bool) {
        let placement = Placement(Arc::new(Layout::new(topology.clone())));
        let mut missing = placement.disks();
        missing.retain(|disk| !self.listed.contains(disk));
        (missing, !placement.is_covered_by(&self.listed))
    }

    /// Returns the blobs that were created since a time, and whether the disks certainly have no others.
    pub(crate) async fn blobs_since(&self, time: Timestamp) -> (BTreeSet<BlobId>, bool) {
        let request = |disk: &DiskId| {
            call(
                self.disks.as_ref(),
                *disk,
                String::new(),
                Action::BlobsSinceMs(time.as_millis()),
            )
        };
        let replies = join_all(self.listed.iter().map(request)).await;
        let are_all = replies
            .iter()
            .all(|reply| reply.as_ref().is_ok_and(|reply| !reply.has_more));
        let blobs = replies.iter().flatten().flat_map(|reply| &reply.blobs);
        (
            blobs
                .filter_map(|blob| cairn_rpc::bytes::blob(blob).ok())
                .collect(),
            are_all,
        )
    }
}

#[tonic::async_trait]
impl BackupStore for FoundDisks {
    fn location(&self) -> String {
        LOCATION.to_owned()
    }

    async fn put(&self, _: &str, _: Bytes) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.inventory.lock().await.read(name).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        Ok(self.inventory.lock().await.list(folder))
    }

    async fn delete(&self, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}

#[tonic::async_trait]
impl Disks for Vec<OfflineDisk> {
    async fn send(&self, disk: DiskId, request: PieceRequest) -> io::Result<PieceReply> {
        let disk = self.iter().find(|found| found.id() == disk);
        Ok(disk.ok_or(io::ErrorKind::NotFound)?.answer(&request))
    }
}
