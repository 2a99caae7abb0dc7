//! Records the points of all histories at the destination in the metadata, as `BackupPlaces`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_census::backup_places::{BackupPlaces, KnownPlace};
use cairn_cluster_client::WorkRecords;

use super::kept::KeptPoints;
use crate::error::Error;
use crate::site::Site;

/// Points of the place beyond those of the present history.
#[derive(Default)]
pub(super) struct Register {
    /// Points of each other history, by its beginning. The file of each is read once.
    histories: BTreeMap<u64, KeptPoints>,
    /// Number of the last point of each other history that has one, by its folder.
    newest_points: BTreeMap<String, u64>,
    /// Ids of the master keys that the points of all histories need.
    pub(super) master_keys: BTreeSet<String>,
}

impl Register {
    /// Lists the other histories, and enters them with `kept`, the points of the history `present_ms`. `places` was
    /// loaded before those were listed. After a failure, the next look repeats this.
    pub(super) async fn update(
        &mut self,
        site: &Site,
        mut places: BackupPlaces,
        present_ms: u64,
        kept: &KeptPoints,
    ) {
        let mut found = KnownPlace::at(&site.store.location());
        if let Err(error) = Box::pin(self.read_histories(site, present_ms)).await {
            tracing::debug!(%error, "failed to read the backups of other histories");
            found.has_unread_points = true;
        }
        let mut listed = BTreeSet::new();
        for points in self.histories.values().chain([kept]) {
            points.add_to(&mut found, &mut listed);
        }
        found.other_histories.clone_from(&self.newest_points);
        found.points = listed.len() as u64;
        found.newest_point = listed.last().copied().unwrap_or(0);
        self.master_keys.clone_from(&found.master_keys);
        places.enter(found, &listed, site.now_ms());
        let records = WorkRecords::new(site.meta.clone());
        if let Err(error) = places.store(&records).await {
            tracing::debug!(%error, "failed to record the points of the backup's place");
        }
    }

    async fn read_histories(&mut self, site: &Site, present_ms: u64) -> Result<(), Error> {
        let mut archives = site.archives().await?;
        archives.retain(|archive| archive.history_ms != present_ms);
        let exists = |history_ms: u64| archives.iter().any(|one| one.history_ms == history_ms);
        self.histories.retain(|history_ms, _| exists(*history_ms));
        let mut newest_points = BTreeMap::new();
        for archive in &archives {
            let numbers = archive.numbers().await?;
            let newest = numbers.iter().max();
            newest_points.extend(newest.map(|number| (archive.folder(), *number)));
            let points = self.histories.entry(archive.history_ms).or_default();
            let reading = points.update(archive, &numbers, Duration::ZERO, Duration::ZERO);
            reading.await?;
        }
        self.newest_points = newest_points;
        Ok(())
    }
}
