//! Record in the metadata of the newest point that the server's state includes.
//!
//! The record shows that a place has lost that point. It also passes into copies and restores of the server, and so
//! names the point from which a new history has begun.

use anyhow::{Context, Result};
use cairn_census::backup_places::LAST_POINT_RECORD;
use cairn_cluster_client::{MetaClient, WorkRecords};
use serde::{Deserialize, Serialize};

use crate::archive::Archive;
use crate::archive::point::{Point, PointId};

#[derive(Serialize, Deserialize)]
pub(crate) struct LastPoint {
    /// Path or URL of the point's place.
    location: String,
    id: PointId,
    /// Point from which the history of `id` has begun.
    parent: Option<PointId>,
    /// End of the point's lock, for `BackupPlaces`: 0 without one, and `None` from earlier releases.
    locked_until_ms: Option<u64>,
}

impl LastPoint {
    /// Records a point that was written or restored.
    pub(crate) async fn record(meta: &MetaClient, archive: &Archive, point: &Point) -> Result<()> {
        let value = serde_json::to_vec(&Self {
            location: archive.location(),
            id: archive.id_of(point.number),
            parent: point.lineage.parent,
            locked_until_ms: Some(point.lock.until_ms.unwrap_or(0)),
        })?;
        let records = WorkRecords::new(meta.clone());
        let stored = records.put(LAST_POINT_RECORD, value.into()).await;
        stored.context("record the backup in the metadata")
    }

    pub(crate) async fn load(meta: &MetaClient) -> Result<Option<Self>> {
        let value = WorkRecords::new(meta.clone()).get(LAST_POINT_RECORD).await;
        let value = value.context("read the record of the last backup")?;
        Ok(value.and_then(|value| serde_json::from_slice(&value).ok()))
    }

    /// Returns the point from which the history of `archive` has begun.
    pub(crate) fn parent_of(&self, archive: &Archive) -> Option<PointId> {
        if self.id.history_ms == archive.history_ms {
            self.parent
        } else {
            Some(self.id)
        }
    }

    /// Returns the name of the point if it was written to the place with this path or URL.
    pub(crate) fn id_at(&self, location: &str) -> Option<PointId> {
        (self.location == location).then_some(self.id)
    }

    /// Returns the number of the point if it was written to `archive`.
    pub(crate) fn number_in(&self, archive: &Archive) -> Option<u64> {
        (self.id.history_ms == archive.history_ms && self.location == archive.location())
            .then_some(self.id.number)
    }
}
