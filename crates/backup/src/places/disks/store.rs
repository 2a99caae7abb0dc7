//! Place of the backup in a running cluster.

mod upkeep;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::{ShardClient, TopologyCache};
use cairn_crypto::KeyRing;
use cairn_master_key::KeyGuard;
use cairn_meta::{BackupStore, DiskUpkeep};
use cairn_runtime::{Mutex, SharedClock};
use tokio::sync::{MappedMutexGuard, MutexGuard};

use super::inventory::Inventory;
use super::placement::{LOCATION, Placement};
use super::service::Disks;
use upkeep::LastRun;

/// Time for which the store waits if so many disks are away that files may be out of sight. After that, the missing
/// files count as lost, and the backup begins anew on the other disks.
const ABSENCE_GRACE: Duration = Duration::from_secs(45);

/// Backup on the disks of a running cluster. All calls fail until it is connected.
#[derive(Default)]
pub(crate) struct DiskStore {
    pub(crate) cluster: OnceLock<Cluster>,
    /// Set only on a metadata node of a cluster.
    pub(crate) key_guard: OnceLock<KeyGuard>,
    /// `None` if the disks have to be listed. Stays locked during each operation on a file.
    inventory: tokio::sync::Mutex<Option<Inventory>>,
    /// Monotonic time since which too many disks are away.
    absent_since: Mutex<Option<Duration>>,
    /// Monotonic time since which each unreadable file has been so.
    unreadable_since: Mutex<BTreeMap<String, Duration>>,
    last_run: Mutex<LastRun>,
}

pub(crate) struct Cluster {
    pub(crate) disks: Arc<dyn Disks>,
    pub(crate) topology: TopologyCache,
    pub(crate) keys: KeyRing,
    pub(crate) clock: SharedClock,
}

impl DiskStore {
    /// Gives the store its clients, which exist only once the metadata is open. Later calls have no effect.
    pub(crate) fn connect(
        &self,
        shards: ShardClient,
        topology: TopologyCache,
        keys: KeyRing,
        clock: SharedClock,
    ) {
        let disks = Arc::new(shards);
        self.cluster.get_or_init(|| Cluster {
            disks,
            topology,
            keys,
            clock,
        });
    }

    /// Removes all files from the disks that respond.
    ///
    /// # Errors
    /// Too many disks are away.
    pub(crate) async fn discard(&self) -> io::Result<()> {
        self.forget().await;
        let mut inventory = self.inventory().await?;
        while let Some(file) = inventory.files.keys().next_back().cloned() {
            inventory.remove(&file, &|_, _| true).await;
        }
        Ok(())
    }

    fn cluster(&self) -> io::Result<&Cluster> {
        self.cluster
            .get()
            .ok_or_else(|| io::Error::other("the server is starting"))
    }

    fn placement(&self) -> io::Result<Placement> {
        Ok(Placement(self.cluster()?.topology.current()))
    }

    /// Locks the inventory, and lists the disks if necessary.
    async fn inventory(&self) -> io::Result<MappedMutexGuard<'_, Inventory>> {
        match MutexGuard::try_map(self.inventory.lock().await, Option::as_mut) {
            Ok(inventory) => Ok(inventory),
            Err(empty) => {
                let scanned = self.scan().await?;
                Ok(MutexGuard::map(empty, |slot| slot.insert(scanned)))
            }
        }
    }

    async fn scan(&self) -> io::Result<Inventory> {
        let cluster = self.cluster()?;
        let placement = Placement(cluster.topology.refresh().await.map_err(io::Error::other)?);
        // Each new writer and each upkeep begins with a scan. With wrong keys, all files would look like leftovers.
        if let Some(guard) = self.key_guard.get() {
            guard.check().await.map_err(io::Error::other)?;
        }
        let inventory = Inventory::scan(
            Arc::clone(&cluster.disks),
            &placement.disks(),
            cluster.keys.clone(),
        )
        .await;
        let now = cluster.clock.monotonic();
        let mut since = self.absent_since.lock();
        if inventory.working.is_empty() {
            // The grace begins with the first disk of a cluster that starts.
            *since = None;
            return Err(inventory.too_few_disks());
        }
        if placement.is_covered_by(&inventory.working) {
            *since = None;
        } else if now < *since.get_or_insert(now) + ABSENCE_GRACE {
            return Err(inventory.too_few_disks());
        }
        Ok(inventory)
    }

    async fn write(&self, inventory: &mut Inventory, file: &str, content: Bytes) -> io::Result<()> {
        let placement = self.placement()?;
        let disks = self.cluster()?.disks.as_ref();
        // Each failure leaves fewer working disks.
        while let Some(target) = placement.target(&inventory.working, disks) {
            if inventory.write(file, content.clone(), &target).await? {
                remove_superseded(inventory, &placement, file).await;
                return Ok(());
            }
        }
        Err(inventory.too_few_disks())
    }
}

#[tonic::async_trait]
impl BackupStore for DiskStore {
    fn location(&self) -> String {
        LOCATION.to_owned()
    }

    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let mut inventory = self.inventory().await?;
        let len = content.len();
        let written = self.write(&mut inventory, name, content).await;
        self.last_run
            .lock()
            .count_write(len, inventory.failure.is_some());
        drop(inventory);
        if written.is_err() {
            self.forget().await;
        }
        written
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.inventory().await?.read(name).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        Ok(self.inventory().await?.list(folder))
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.inventory().await?.remove(name, &|_, _| true).await;
        self.last_run.lock().count_deletion();
        Ok(())
    }

    fn disks(&self) -> Option<&dyn DiskUpkeep> {
        Some(self)
    }
}

/// Removes the editions of a file that are older than the current one, and not better protected.
async fn remove_superseded(inventory: &mut Inventory, placement: &Placement, file: &str) {
    if let Some((current, holders)) = inventory.current(file) {
        let strength = placement.strength(current.profile, holders);
        inventory
            .remove(file, &|edition, holders| {
                edition < current && placement.strength(edition.profile, holders) <= strength
            })
            .await;
    }
}
