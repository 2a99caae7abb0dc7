//! Change of a place's path or URL. A command checks the new place of a tier first, but a file or a variable cannot.

use anyhow::Result;
use cairn_census::history::{PlaceObstacle, PlaceRecord};
use cairn_census::tiers::TierInventory;
use cairn_types::archive::RemoteCopy;

use super::{Access, Connection, Kind, Place, Progress};

/// Number of copies that are looked up at the new location of a tier. The comparison of the tier covers the others.
const SAMPLE_LEN: usize = 16;

impl Place {
    /// Enters the present location in `record`, and returns whether the store may use it. The record of a tier keeps
    /// its former location for as long as a sample of its copies is not found at the new one.
    pub(super) async fn enter_location(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        access: Access,
        record: &mut PlaceRecord,
    ) -> Result<bool> {
        if record.location == self.location {
            record.empty_location = None;
            return Ok(true);
        }
        if let Kind::Tier(tier) = &self.kind
            && !record.location.is_empty()
            && record.agreed_location.as_ref() != Some(&self.location)
        {
            // Only the regular check repeats the lookups.
            let is_known =
                access != Access::Watch && record.empty_location.as_ref() == Some(&self.location);
            if is_known || self.lacks_copies(connection, progress, tier).await? {
                record.empty_location = Some(self.location.clone());
                record.obstacle = Some(PlaceObstacle::Missing);
                return Ok(false);
            }
        }
        record.location.clone_from(&self.location);
        record.empty_location = None;
        record.agreed_location = None;
        record.exclusive_ms = 0;
        record.mark = None;
        record.obstacle = None;
        Ok(true)
    }

    /// Whether the metadata places copies in the tier, and the lookups miss one of a sample.
    async fn lacks_copies(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        tier: &str,
    ) -> Result<bool> {
        if progress.sample.is_none() {
            let meta = &connection.meta;
            let layout = connection.topology.current();
            let mut inventory = TierInventory::take(meta, &layout).await?;
            if inventory.is_empty(meta, &layout, tier).await? {
                return Ok(false);
            }
            let contents = inventory.tiers.remove(tier).unwrap_or_default();
            let mut sample = Vec::from_iter(contents.sample);
            sample.sort_by_key(|(_, len)| len.is_none());
            let names = sample.into_iter().take(SAMPLE_LEN).map(|(id, len)| {
                let tier = tier.to_owned();
                (RemoteCopy { id, tier }.name(), len.is_some())
            });
            progress.sample = Some(names.collect());
        }
        let mut has_found_one = false;
        for (name, has_version) in progress.sample.iter().flatten() {
            match self.files.get_range(name, 0..1).await {
                Ok(Some(_)) => has_found_one = true,
                // A copy without a version may never have been written.
                Ok(None) if !has_version => {}
                // The probe of the tier reports a failure.
                Ok(None) | Err(_) => return Ok(true),
            }
        }
        Ok(!has_found_one)
    }
}
