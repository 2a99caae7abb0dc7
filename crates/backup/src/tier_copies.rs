//! Finds the points that refer to freed copies in cold tiers. A point has no bytes of an archived version, so it needs
//! the copy for as long as it exists. The points of a place that is out of sight may need any copy.
//!
//! The order of the reads closes the gap before a commit. The caller has read the freed copies, then the agenda is
//! read, and then the points are listed. So a point that was frozen before a copy was freed is either unfinished in
//! the agenda, or listed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use cairn_census::backup_places::BackupPlaces;
use cairn_census::deletion::{Evidence, Hold, Item};
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_crypto::KeyRing;
use cairn_meta::BackupStore;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::UnreferencedCopy;
use cairn_workers::{BackupPoints, CopyHolder};
use futures::future::BoxFuture;

use crate::archive::Archive;
use crate::error::Error;
use crate::points::{LastPoint, PointReader};
use crate::schedule::is_saving;

/// Difference between the clocks of two metadata nodes that a comparison of dates allows for, in milliseconds.
const CLOCK_GRACE_MS: u64 = 60_000;

/// Points of a running store, as the deletion of remote copies sees them. Only reads the place.
pub struct TierCopyHolders {
    /// Place of the backup, and the master keys of this process; `None` if it makes no backup of everything.
    pub destination: Option<(Arc<dyn BackupStore>, KeyRing)>,
    /// Client of the records of the backup.
    pub meta: MetaClient,
    /// Source of the store's id.
    pub topology: TopologyCache,
}

impl TierCopyHolders {
    /// Returns the points of all histories with their numbers, the newest first. Fails if the place lacks the last one
    /// that was written there, as an empty mount point does.
    async fn points(&self) -> Result<Vec<(u64, Archive)>> {
        let Some((store, keys)) = &self.destination else {
            return Ok(Vec::new());
        };
        // The record is written after its point, so it is read before the points are listed.
        let last = LastPoint::load(&self.meta).await?;
        let last = last.and_then(|last| last.id_at(&store.location()));
        let cluster = self.topology.current().topology().cluster;
        let mut points = Vec::new();
        for archive in Archive::find(store, keys).await? {
            if archive.cluster == cluster {
                let numbers = archive.numbers().await?.into_iter();
                points.extend(numbers.map(|number| (number, archive.clone())));
            }
        }
        let has_last = last.is_none_or(|last| {
            let mut all = points.iter();
            all.any(|(number, archive)| {
                archive.history_ms == last.history_ms && *number >= last.number
            })
        });
        ensure!(has_last, "its place lacks the newest point");
        points.sort_by_key(|(number, _)| std::cmp::Reverse(*number));
        Ok(points)
    }

    /// Returns the points at the destination, and the newest one of each other place that may need any copy.
    async fn points_in_and_out_of_sight(&self) -> Result<(Vec<(u64, Archive)>, Vec<u64>)> {
        let places = BackupPlaces::load(&WorkRecords::new(self.meta.clone())).await?;
        let points = self.points().await?;
        let listed = points.iter().map(|(number, _)| *number).collect();
        let location = self.destination.as_ref().map(|(store, _)| store.location());
        let evidence = Evidence {
            places: Some(&places),
            destination: location.as_deref(),
            listed: Some(&listed),
            ..Evidence::default()
        };
        let unseen = match evidence.may_go(Item::ArchivedObject) {
            Ok(()) => Vec::new(),
            Err(Hold::Places(unseen)) => unseen.iter().map(|place| place.newest_point).collect(),
            Err(Hold::Unknown | Hold::NotDue) => bail!("its places are unknown"),
        };
        Ok((points, unseen))
    }

    async fn find_holders(
        &self,
        group: GroupId,
        freed: &[UnreferencedCopy],
    ) -> Result<BTreeMap<u128, CopyHolder>> {
        let is_saving = self.has_destination() && is_saving(&self.meta).await?;
        let (points, unseen) = self.points_in_and_out_of_sight().await?;
        if let Some(&number) = unseen.first() {
            let held = |row: &UnreferencedCopy| (row.copy.id, CopyHolder::Point(number));
            return Ok(freed.iter().map(held).collect());
        }
        let mut holders = BTreeMap::new();
        // The last point before the deletion of a version usually has it, and later ones have it only after a step of
        // the clock or in another history.
        for takes_earlier in [true, false] {
            for (number, archive) in &points {
                let mut open = Vec::new();
                for row in freed {
                    if may_precede(*number, row) == takes_earlier
                        && !holders.contains_key(&row.copy.id)
                    {
                        open.push(row.copy.id);
                    }
                }
                if open.is_empty() {
                    continue;
                }
                let held = match referenced(archive, *number, group, open.clone()).await? {
                    Some(held) => held,
                    None if takes_earlier => open,
                    None => Vec::new(),
                };
                holders.extend(held.into_iter().map(|id| (id, CopyHolder::Point(*number))));
            }
        }
        if is_saving {
            // A store that backs up without a pause can still delete what was freed before its newest point.
            let now_ms = self.meta.clock().now().as_millis();
            let newest = points.first().map(|(number, _)| *number);
            let newest = newest.filter(|number| *number <= now_ms);
            for row in freed {
                if newest.is_none_or(|number| may_precede(number, row)) {
                    let entry = holders.entry(row.copy.id);
                    entry.or_insert(CopyHolder::UnfinishedPoint);
                }
            }
        }
        Ok(holders)
    }
}

impl BackupPoints for TierCopyHolders {
    fn has_destination(&self) -> bool {
        self.destination.is_some()
    }

    fn numbers(&self) -> BoxFuture<'_, io::Result<BTreeSet<u64>>> {
        Box::pin(async move {
            let found = self.points_in_and_out_of_sight().await;
            let (points, unseen) = found.map_err(|error| as_io(&error))?;
            let listed = points.into_iter().map(|(number, _)| number);
            Ok(listed.chain(unseen).collect())
        })
    }

    fn holders<'a>(
        &'a self,
        group: GroupId,
        freed: &'a [UnreferencedCopy],
    ) -> BoxFuture<'a, io::Result<BTreeMap<u128, CopyHolder>>> {
        Box::pin(async move {
            let found = self.find_holders(group, freed).await;
            found.map_err(|error| as_io(&error))
        })
    }
}

/// Whether the point with this number may be from before a copy was freed.
fn may_precede(number: u64, freed: &UnreferencedCopy) -> bool {
    number <= freed.since.as_millis().saturating_add(CLOCK_GRACE_MS)
}

/// Returns those of `copies` that a point refers to. Returns `None` if its rows cannot be read here: the point is
/// damaged, needs another master key, or is from an earlier release.
async fn referenced(
    archive: &Archive,
    number: u64,
    group: GroupId,
    copies: Vec<u128>,
) -> Result<Option<Vec<u128>>, Error> {
    let looked_up = async {
        match PointReader::open(archive, &archive.point(number).await?) {
            Some(reader) => reader.referenced_copies(group, copies).await.map(Some),
            None => Ok(None),
        }
    };
    match looked_up.await {
        Err(Error::Damaged(_) | Error::Key(_) | Error::Rows(_)) => Ok(None),
        result => result,
    }
}

fn as_io(error: &anyhow::Error) -> io::Error {
    io::Error::other(format!("{error:#}"))
}
