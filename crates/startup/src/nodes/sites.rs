//! Finds the directory and the devices of each working disk. The root group keeps them, so that the status can name a
//! disk when the disk or its whole node is gone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_admin_api::Medium;
use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_runtime::threads;
use cairn_storage::Storage;
use cairn_types::cluster::DiskSite;
use cairn_types::id::DiskId;
use cairn_types::namespace::PREVIOUS_RELEASE_VERSION;
use tokio::time::timeout;

/// Timeout of a look at a disk, and of the query for the format. Neither may hold up the registration for long.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Sites of the working disks of a node.
#[derive(Debug, Default)]
pub struct DiskSites {
    /// Result of the one lookup since each disk came into service.
    found: BTreeMap<DiskId, Option<DiskSite>>,
    /// Whether `found` has a site that no registration has contained.
    has_news: bool,
}

impl DiskSites {
    /// Looks up the disks that have come into service since the last call.
    pub(super) async fn update(
        &mut self,
        storage: &Storage,
        client: &MetaClient,
        topology: &TopologyCache,
    ) {
        // A storage node also registers while the metadata format is too old, and adds the sites later.
        let has_format = timeout(LOOKUP_TIMEOUT, client.has_format(PREVIOUS_RELEASE_VERSION));
        if !matches!(has_format.await, Ok(Ok(true))) {
            return;
        }
        let mut disks = storage.disks();
        disks.retain(|disk| !storage.has_lost(&disk.path));
        // A disk may return as another device.
        self.found
            .retain(|id, _| disks.iter().any(|disk| disk.id == *id));
        disks.retain(|disk| !self.found.contains_key(&disk.id));
        let lookups = disks.iter().map(|disk| look_up_in_time(disk.path.clone()));
        let sites = futures::future::join_all(lookups).await;
        let layout = topology.current();
        for (disk, site) in disks.iter().zip(sites) {
            let recorded = layout.disk(disk.id).and_then(|disk| disk.site.as_ref());
            self.has_news |= site.is_some() && site.as_ref() != recorded;
            self.found.insert(disk.id, site);
        }
    }

    /// Whether a registration would record a new site.
    pub(super) const fn need_registration(&self) -> bool {
        self.has_news
    }

    /// Returns the site for a registration; `None` leaves the recorded one in place.
    pub(super) fn of(&self, disk: DiskId) -> Option<DiskSite> {
        self.found.get(&disk)?.clone()
    }

    /// Notes that a registration has been sent with the results of [`Self::of`].
    pub(super) const fn mark_registered(&mut self) {
        self.has_news = false;
    }
}

async fn look_up_in_time(path: PathBuf) -> Option<DiskSite> {
    let lookup = threads::spawn_blocking(move || look_up(&path));
    timeout(LOOKUP_TIMEOUT, lookup).await.ok()?.ok()?
}

/// Returns `None` for a disk in memory, and for one that has just vanished. Blocks.
fn look_up(path: &Path) -> Option<DiskSite> {
    let label = path.join(cairn_storage::label::FILE_NAME);
    let devices = Medium::of(path)?.devices();
    // Without its label, the path leads to the disk that has the mount point.
    let site = label.exists().then(|| DiskSite {
        path: path.display().to_string(),
        devices,
    });
    site.filter(DiskSite::is_within_limits)
}
