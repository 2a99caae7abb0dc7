//! Change of a place's path or URL. A command checks the new place of a tier first, but a file or a variable cannot.

use std::io;
use std::time::Duration;

use anyhow::Result;
use cairn_census::GivenUp;
use cairn_census::history::{PlaceObstacle, PlaceRecord};
use cairn_census::tiers::TierInventory;
use cairn_types::archive::RemoteCopy;

use super::{ADVANCE_INTERVAL, Access, Connection, Kind, Place, Progress};

/// Number of copies that are looked up at the new location of a tier. The comparison of the tier covers the others.
const SAMPLE_LEN: usize = 16;

/// Number of failed lookups after which a tier counts as away.
const FAILURES_MAX: usize = 3;

/// Names of some copies of a tier, each with whether it is required: a version refers to it, and is not given up.
pub(super) struct Sample {
    /// Monotonic time.
    taken_at: Duration,
    copies: Vec<(String, bool)>,
}

/// Result of looking for the sample of a tier.
enum Presence {
    /// The tier has all copies that it must have.
    Whole,
    /// No required copy is missing, but some are unreadable, or none was found.
    Doubtful,
    /// A lookup has failed, and none has found its copy or shown a loss.
    Unknown(io::Error),
    /// A required copy is missing.
    Incomplete,
}

impl Place {
    /// Enters the present location in `record`, and returns whether the store may use it. The record of a tier keeps
    /// its former location for as long as a sample of its copies is not found at the new one. A promoted store does not
    /// take over a tier that lacks one of them either, because the tier may have moved since the restored point.
    pub(super) async fn enter_location(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        access: Access,
        takes_over: bool,
        record: &mut PlaceRecord,
    ) -> Result<bool> {
        let has_moved = record.location != self.location;
        if let Kind::Tier(tier) = &self.kind
            && (has_moved || takes_over)
            && !record.location.is_empty()
            && record.agreed_location.as_ref() != Some(&self.location)
        {
            // Only the regular check repeats the lookups.
            let is_known =
                access != Access::Watch && record.empty_location.as_ref() == Some(&self.location);
            let lacks_copies = is_known
                || match self.look_for_copies(connection, progress, tier).await? {
                    Presence::Whole => false,
                    Presence::Doubtful => has_moved,
                    Presence::Unknown(error) if !has_moved => return Err(error.into()),
                    Presence::Unknown(_) | Presence::Incomplete => true,
                };
            if lacks_copies {
                record.empty_location = Some(self.location.clone());
                record.obstacle = Some(PlaceObstacle::Missing);
                return Ok(false);
            }
        }
        record.empty_location = None;
        (record.agreed_location).take_if(|agreed| has_moved || *agreed == self.location);
        if has_moved {
            record.location.clone_from(&self.location);
            record.exclusive_ms = 0;
            record.mark = None;
            record.obstacle = None;
        }
        Ok(true)
    }

    /// Looks for a sample of the copies that the metadata places in the tier.
    async fn look_for_copies(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        tier: &str,
    ) -> Result<Presence> {
        let meta = &connection.meta;
        let now = meta.clock().monotonic();
        // Clients may have deleted sampled versions since.
        (progress.sample).take_if(|sample| now >= sample.taken_at + ADVANCE_INTERVAL);
        if progress.sample.is_none() {
            let layout = connection.topology.current();
            let mut inventory = TierInventory::take(meta, &layout).await?;
            if inventory.is_empty(meta, &layout, tier).await? {
                return Ok(Presence::Whole);
            }
            let contents = inventory.tiers.remove(tier).unwrap_or_default();
            let given_up = GivenUp::load(meta).await?;
            let copies = contents.sample.into_iter().map(|(id, len)| {
                let name = RemoteCopy {
                    id,
                    tier: tier.to_owned(),
                }
                .name();
                let is_required = len.is_some() && !given_up.contains(&format!("{tier}/{name}"));
                (name, is_required)
            });
            let mut copies: Vec<_> = copies.collect();
            copies.sort_by_key(|(_, is_required)| !is_required);
            copies.truncate(SAMPLE_LEN);
            progress.sample = Some(Sample {
                taken_at: now,
                copies,
            });
        }
        let mut has_found_one = false;
        let mut has_missed_one = false;
        let mut failures = Vec::new();
        for (name, is_required) in progress.sample.iter().flat_map(|sample| &sample.copies) {
            match self.files.get_range(name, 0..1).await {
                Ok(Some(_)) => has_found_one = true,
                // A copy without a version may never have been written.
                Ok(None) => has_missed_one |= is_required,
                Err(error) => failures.push(error),
            }
            if failures.len() == FAILURES_MAX {
                break;
            }
        }
        // The probe of the tier reports a failure.
        Ok(match (has_found_one, has_missed_one, failures.pop()) {
            (_, true, _) => Presence::Incomplete,
            (true, false, None) => Presence::Whole,
            (false, false, Some(error)) => Presence::Unknown(error),
            _ => Presence::Doubtful,
        })
    }
}
